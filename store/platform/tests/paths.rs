//! The contracts about the spellings of paths.

use std::path::Path;

use platform::paths::{self, Real as _};

#[test]
fn names_that_windows_would_misread_are_refused() {
    for name in [
        &b"nar:a"[..],
        b"a\\b",
        b"aux.c",
        b"Nul .txt",
        b"com1",
        "lpt²".as_bytes(),
        b"a.",
        b"a ",
        b"a\n",
        b"a?",
        b"\xe9",
    ] {
        assert!(paths::windows_name(name).is_err(), "{name:?}");
    }
    for name in ["nar-a", "auxiliary.c", "com10", "com", ".a", "a b", "grün"] {
        assert_eq!(paths::windows_name(name.as_bytes()), Ok(name));
    }
}

#[test]
fn every_spelling_leads_to_the_stored_one() {
    let directory = tempfile::tempdir().unwrap();
    let top = directory.path().real().unwrap();
    let [stored, other] = ["Schlüssel", "SCHLÜSSEL"].map(|name| top.join(name));
    platform::files::create_pointer(Path::new("absent"), &stored).unwrap();
    assert_eq!(paths::as_stored(&stored).as_ref(), Some(&stored));
    assert_eq!(paths::folded(&stored), paths::folded(&other));
    assert_eq!(paths::as_stored(&other), paths::IGNORES_CASE.then_some(stored));
}

#[test]
fn program_sees_slashes_and_reaches_no_other_machine() {
    let real = Path::new(".").real().unwrap();
    let shown = paths::to_program(&real).into_os_string().into_string().unwrap();
    assert!(shown.starts_with('/') && !shown.contains('\\'));
    assert_eq!(paths::from_program(shown.as_bytes()), Some(real));
    for text in
        ["//server/share/a", r"\\server\share", r"\\.\pipe\a", r"\\?\UNC\a\b", r"\??\UNC\a\b"]
    {
        assert!(
            paths::from_program(text.as_bytes()).is_none_or(|path| paths::is_local(&path)),
            "{text}"
        );
    }
}
