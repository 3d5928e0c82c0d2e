use std::{env, fs, path::PathBuf};

use simulations::figures::{Extent, Figure};

use super::{repository, simulate};

fn expected_path(figure: Figure) -> PathBuf {
    repository().join("simulations/tests/figures").join(figure.name()).with_extension("svg")
}

/// Checks that the small figures match their snapshots. To update the snapshots, set
/// `SIMULATE_KEEP=1`.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn small_figures_match_stored_ones() {
    for figure in Figure::ALL.into_iter().filter(|figure| *figure != Figure::Commitments) {
        let drawn = figure.draw(Extent::Small).unwrap().svg();
        if env::var_os("SIMULATE_KEEP").is_some() {
            fs::write(expected_path(figure), &drawn).unwrap();
        }
        let expected = fs::read_to_string(expected_path(figure)).unwrap();
        assert!(drawn == expected, "{} differs from the stored figure", figure.name());
    }
}

/// Checks that the manual contains the complete version of each figure, and that `simulate figure`
/// produces the same output as the library.
#[test]
#[ignore = "run `.ci/test tests/simulations`"]
fn figures_are_in_manual() {
    let manual = fs::read_to_string(repository().join("docs/contributing/simulations.md")).unwrap();
    for figure in Figure::ALL.into_iter().filter(|figure| *figure != Figure::Commitments) {
        let name = figure.name();
        let whole =
            fs::read_to_string(repository().join(format!("docs/figures/{name}.svg"))).unwrap();
        assert!(whole.starts_with("<svg ") && !whole.contains("<script"), "{name}");
        assert!(manual.contains(&format!("](../figures/{name}.svg)")), "{name} is not shown");
    }
    let drawn = simulate(&["figure", "liars", "--small"]);
    let plot = Figure::Liars.draw(Extent::Small).unwrap();
    assert_eq!(String::from_utf8(drawn.stdout).unwrap(), plot.to_string());
    assert_eq!(simulate(&["figure", "nothing"]).status.code(), Some(2));
}
