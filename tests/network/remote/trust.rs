//! A cluster's result is no vote, and is never signed. The cluster lies here, so a mistake would show.

use super::site::Site;

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn result_is_neither_signed_nor_a_vote() {
    Site::justbuild().ok("no_vote");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn result_needs_consent_and_yields_to_any_vote() {
    Site::justbuild().ok("consent");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn sample_finds_a_planted_result_and_voids_all_others() {
    Site::justbuild().ok("sample");
}
