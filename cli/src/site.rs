//! The files of a site (SPEC §23). `cli/page` has the sources of the page.

pub(crate) mod manual;
pub(crate) mod server;

use std::fmt::Display;

pub(crate) const INDEX: &str = "site.json";
pub(crate) const GRAPH: &str = "graph";
pub(crate) const ARCHIVES: &str = "archives";
pub(crate) const FEEDS: &str = "feeds";
const MANUAL: &str = "manual";
pub(crate) const TRACES: &str = "traces";

macro_rules! embed {
    ($($name:literal)*) => {
        &[$(($name, include_bytes!(concat!("../page/web/", $name)))),*]
    };
}

/// The files of the page, which are the same for all sites.
pub(crate) const PAGE: &[(&str, &[u8])] = embed!(
    "page.wasm" "index.html" "style.css" "icon.svg" "app.js" "builds.js" "dom.js" "host.js"
    "mirrors.js" "package.js" "service.js" "site.js" "storage.js" "terminal.js" "trust.js" "worker.js"
);

/// Returns the path of the file for an id or a key. It omits the prefix, because some file systems
/// do not allow colons.
pub(crate) fn path(directory: &str, id: &impl Display) -> String {
    format!("{directory}/{}", id.to_string().rsplit(':').next().unwrap_or_default())
}
