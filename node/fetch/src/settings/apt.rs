//! apt's lists of sources.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{FetchError, disk_error, path_variable, read};

pub(crate) const PUBLIC_MIRROR: &str = "https://deb.debian.org/debian/";

/// Returns the addresses of the enabled sources that have the component `main`. Each ends with `/`.
pub(crate) fn sources() -> Result<Vec<String>, FetchError> {
    let config = path_variable("APT_CONFIG").map_or(Ok(String::new()), |path| read(&path))?;
    let get = |name: &str, default| {
        let mut settings = config.lines().rev().filter_map(|line| line.split_once('"'));
        let found = settings.find(|(key, _)| key.trim().eq_ignore_ascii_case(name));
        found.and_then(|(_, rest)| rest.split('"').next()).unwrap_or(default)
    };
    let etc = Path::new(get("Dir", "/")).join(get("Dir::Etc", "etc/apt"));
    let parts = etc.join(get("Dir::Etc::SourceParts", "sources.list.d"));
    let entries =
        parts.is_dir().then(|| fs::read_dir(&parts)).transpose().map_err(disk_error(&parts))?;
    let mut files: Vec<PathBuf> =
        entries.into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    files.retain(|file| {
        file.extension().is_some_and(|extension| extension == "list" || extension == "sources")
    });
    files.sort();
    files.insert(0, etc.join(get("Dir::Etc::SourceList", "sources.list")));
    let mut found = Vec::new();
    for file in files {
        let text = read(&file)?;
        let addresses = match file.extension().is_some_and(|extension| extension == "sources") {
            true => parse_stanzas(&text),
            false => text.lines().filter_map(parse_line).collect(),
        };
        found.extend(addresses.iter().map(|url| format!("{}/", url.trim_end_matches('/'))));
    }
    Ok(found)
}

/// Returns the addresses that a source stands for. Cloud images name a file with a list of them.
pub(crate) fn expand(source: String) -> Result<Vec<String>, FetchError> {
    let Some(path) = source.strip_prefix("mirror+file:") else { return Ok(vec![source]) };
    let path = percent_encoding::percent_decode_str(path.trim_end_matches('/')).decode_utf8_lossy();
    let list = read(Path::new(&*path))?;
    let mut lines = Vec::from_iter(list.lines().map(str::split_whitespace));
    lines.sort_by_key(|words| {
        words
            .clone()
            .find_map(|word| word.strip_prefix("priority:")?.parse().ok())
            .unwrap_or(u32::MAX)
    });
    let addresses =
        lines.iter_mut().filter_map(Iterator::next).filter(|word| !word.starts_with('#'));
    Ok(addresses.map(|address| format!("{}/", address.trim_end_matches('/'))).collect())
}

/// Parses `deb [OPTIONS] ADDRESS SUITE COMPONENT…`.
fn parse_line(line: &str) -> Option<&str> {
    let (kind, rest) = line.split('#').next()?.trim().split_once(char::is_whitespace)?;
    let options = rest.trim_start().strip_prefix('[').and_then(|inside| inside.split_once(']'));
    let mut words = options.map_or(rest, |(_, rest)| rest).split_whitespace();
    words.next().filter(|_| kind.starts_with("deb") && words.any(|word| word == "main"))
}

/// Parses the format deb822.
fn parse_stanzas(text: &str) -> Vec<&str> {
    let lines: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    let is_usable = |stanza: &&[&str]| {
        field(stanza, "Components").contains(&"main")
            && !matches!(field(stanza, "Enabled")[..], ["no" | "false"])
    };
    lines
        .split(|line| line.trim().is_empty())
        .filter(is_usable)
        .flat_map(|stanza| field(stanza, "URIs"))
        .collect()
}

/// Returns the words of a field, which indented lines continue.
fn field<'t>(stanza: &[&'t str], name: &str) -> Vec<&'t str> {
    let mut lines = stanza.iter().copied();
    let first = lines
        .find_map(|line| line.split_once(':').filter(|(key, _)| key.eq_ignore_ascii_case(name)));
    let rest = lines.take_while(|line| line.starts_with([' ', '\t']));
    first.map(|(_, value)| value).into_iter().chain(rest).flat_map(str::split_whitespace).collect()
}
