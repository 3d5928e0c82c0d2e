//! The files of a site (SPEC §23). `cli/page` has the sources of the page.

pub mod manual;
pub mod server;
pub mod writer;

use std::fmt::Display;

pub const INDEX: &str = "site.json";
pub const GRAPH: &str = "graph";
pub const ARCHIVES: &str = "archives";
pub const FEEDS: &str = "feeds";
const MANUAL: &str = "manual";
pub const TRACES: &str = "traces";

const STYLE: &str = themed!("../../page/web/style.css");

macro_rules! embed {
    ($($name:literal)*) => {
        &[("style.css", STYLE.as_bytes()), $(($name, include_bytes!(concat!("../../page/web/", $name)))),*]
    };
}

/// The files of the page, which are the same for all sites.
pub const PAGE: &[(&str, &[u8])] = embed!(
    "page.wasm" "index.html" "icon.svg" "app.js" "builds.js" "dom.js" "host.js"
    "mirrors.js" "package.js" "service.js" "site.js" "storage.js" "terminal.js" "trust.js" "worker.js"
);

/// Returns the path of the file for an id or a key. It omits the prefix, because some file systems
/// do not allow colons.
pub fn path(directory: &str, id: &impl Display) -> String {
    format!("{directory}/{}", protocol::id::bare(id))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn service_worker_saves_every_file_of_the_page() {
        let script = include_str!("../../page/web/service.js");
        let list = script.split_once("const FILES = `").unwrap().1.split_once('`').unwrap().0;
        let saved: BTreeSet<_> = list.split_whitespace().chain(["service.js"]).collect();
        assert_eq!(saved, PAGE.iter().map(|(name, _)| *name).chain([INDEX, GRAPH]).collect());
    }
}
