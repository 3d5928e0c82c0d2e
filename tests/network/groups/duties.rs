//! The services of a node across restarts.

use tests::reserve_address;

use super::{club::Club, servers::Host};

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn restart_names_the_ended_duties_and_keeps_those_in_the_settings() {
    let club = Club::new(Host::plain());
    let [http, metrics, dashboard] = [(); 3].map(|()| reserve_address());
    let options = [
        format!("--http {http}"),
        format!("--metrics {metrics}"),
        format!("--dashboard {dashboard}"),
        "--watch".into(),
    ];
    let start = format!("alice node start {}; alice node stop", options.join(" "));
    club.ok(&format!("{start}; {start}")).lacks("warning");

    let restarted = club.ok("alice node start; alice node stop");
    for option in &options {
        restarted.has(&format!("the last node ran with `{option}`"));
    }
    club.ok("cat alice/node.log").has("the last node ran with `--watch`");
    club.ok("alice node start; alice node stop").lacks("warning");

    // Each warning has the setting to add.
    let settings = restarted.text.split('`').filter_map(|part| part.strip_prefix("node: "));
    let settings = Vec::from_iter(settings).join(" + ");
    club.sandbox.write(
        "alice/config.jsonnet",
        format!("{{ network: {{ listen: [], mdns: false }}, node: {settings} }}"),
    );
    club.ok(&format!(
        "{start}; alice node start; curl -f http://{http}/heads -o heads; curl -f http://{metrics}/health
        alice --json dashboard | grep {dashboard}"
    ))
    .lacks("the last node");
}
