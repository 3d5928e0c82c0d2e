//! The files that make a mirror work on static hosts and in Git.

use crate::{Destination, PushError};

/// The text by which a page of ours differs from that of the site's owner.
pub const GENERATOR: &str = "written by assize push";

/// Git on Windows would convert the line ends of short files.
const ATTRIBUTES: [&str; 4] =
    ["/heads -text", "/archives/* -text", "/feeds/* -text", "/indexes/* -text"];

pub fn protect_from_git(to: &Destination) -> Result<(), PushError> {
    to.change(".gitattributes", |old| {
        let mut file = old.unwrap_or_default().to_vec();
        for line in ATTRIBUTES {
            if !String::from_utf8_lossy(&file).lines().any(|present| present == line) {
                file.extend(file.last().is_some_and(|byte| *byte != b'\n').then_some(b'\n'));
                file.extend(line.bytes().chain(*b"\n"));
            }
        }
        Ok((file, ()))
    })
}

/// Writes the page that a link opens, unless the mirror is part of another site.
pub fn write_page(to: &Destination, page: &str) -> Result<(), PushError> {
    let is_ours = to.change("index.html", |old| {
        let foreign = old.filter(|content| !String::from_utf8_lossy(content).contains(GENERATOR));
        Ok((foreign.unwrap_or(page.as_bytes()).into(), foreign.is_none()))
    })?;
    // Without these, hosts send the page instead of missing files, or run a generator.
    for (path, text) in
        [("404.html", "<!doctype html><title>Not found</title>Not found\n"), (".nojekyll", "")]
    {
        if is_ours && !to.exists(path)? {
            to.create(path, text.as_bytes())?;
        }
    }
    Ok(())
}
