//! Tests of groups and mirrors, with real web servers and buckets on the loopback interface.

/// Makes two tests of each function: one with nginx, and one with MinIO.
macro_rules! on_each_host {
    ($($test:ident),*) => {$(
        mod $test {
            use $crate::groups::{club::Club, servers::Host};

            #[test]
            #[ignore = "run `.ci/test tests/groups`"]
            fn nginx() {
                super::$test(&Club::new(Host::nginx("")));
            }

            #[test]
            #[ignore = "run `.ci/test tests/groups`"]
            fn minio() {
                super::$test(&Club::new(Host::minio()));
            }
        }
    )*};
}

mod addresses;
mod agreement;
mod authors;
mod bounds;
mod branches;
mod builders;
mod caches;
mod clones;
pub(crate) mod club;
mod commits;
mod crates;
mod crowds;
mod duties;
mod evaluation;
mod hints;
mod lies;
mod long_feeds;
mod nodes;
mod ordinary_path;
mod results;
pub(crate) mod servers;
mod serving;
mod sets;
mod several;
mod threats;
mod tools;
mod typed;
mod upkeep;
mod versions;
mod web;
