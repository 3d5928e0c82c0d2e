//! A cluster that fails in the middle of a build.

use super::site::Site;

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn killed_worker_and_restarted_server() {
    Site::buildgrid().ok("killed_worker_and_server");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn restarted_server_has_forgotten_everything() {
    Site::justbuild().ok("forgetful_server");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn evicted_and_damaged_blobs() {
    Site::buildgrid().ok("lost_blobs");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn absent_server_is_named_once() {
    Site::new().ok("absent_server");
}

#[test]
#[ignore = "run `.ci/test tests/cluster`"]
fn broken_stream_interruption_and_unserved_queue() {
    let site = Site::buildgrid();
    site.ok("broken_stream");
    site.ok("interruption");
    site.ok("unserved_queue");
}
