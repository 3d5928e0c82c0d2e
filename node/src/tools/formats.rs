//! Parses and formats the files of pinned tools.
//!
//! Git reports a conflict whenever two branches insert lines at one place of a file. Format 2
//! therefore has a file for each tool, with all that the tool needs, and a constant [`super::FILE`].

use std::{collections::BTreeMap, io};

use protocol::{format::Format, id::NarHash, name::Name};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Source, Tool, Tools, newest_link};
use crate::sets::Pin;

const FORMAT: Format = Format { name: "tools", version: 2 };

/// The whole content of [`super::FILE`] in format 2.
pub(super) const MARKER: &str = "{\n  \"version\": 2\n}\n";

/// Maximum number of characters that a file's name takes from the name of its tool.
const STEM_CHARS_MAX: usize = 64;

/// A tool with its attribute.
#[derive(Clone, PartialEq)]
pub(super) struct Named {
    pub(super) name: String,
    pub(super) tool: Tool,
}

/// The content of [`super::FILE`].
pub(super) enum Top {
    /// Format 1.
    Whole(Vec<Named>),
    /// Format 2.
    Marker,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Whole {
    version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    set: Pin,
    tools: BTreeMap<String, Build>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Build {
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Name>,
    nar: NarHash,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ToolFile {
    name: String,
    version: Option<Name>,
    nar: NarHash,
    set: Pin,
    #[serde(default)]
    exact: bool,
    group: Option<String>,
}

pub(super) fn parse_top(text: &str) -> io::Result<Top> {
    FORMAT.check_json(text)?;
    let value: serde_json::Value = protocol::json::from_str(text)?;
    if value["version"] == FORMAT.version {
        if value != json!({ "version": FORMAT.version }) {
            return Err(io::Error::other("format 2 has no field other than `version`"));
        }
        return Ok(Top::Marker);
    }

    let Whole { group, set, tools, .. } = protocol::json::from_str(text)?;
    let source = Source { set, group, is_exact: false };
    let named = tools.into_iter().map(|(name, Build { version, nar })| Named {
        name,
        tool: Tool { version, nar, source: source.clone() },
    });
    Ok(Top::Whole(named.collect()))
}

pub(super) fn parse_tool(text: &str) -> io::Result<Named> {
    let ToolFile { name, version, nar, set, exact, group } = protocol::json::from_str(text)?;
    let source = Source { set, group, is_exact: exact };
    Ok(Named { name, tool: Tool { version, nar, source } })
}

/// Returns the file in format 1, if all tools are from one set.
pub(super) fn format_whole(tools: &Tools) -> Option<String> {
    let set = &tools.tools.values().next()?.source.set;
    let mut builds = BTreeMap::new();
    for (name, Tool { version, nar, source }) in &tools.tools {
        if source.set != *set {
            return None;
        }
        builds.insert(name.clone(), Build { version: version.clone(), nar: *nar });
    }

    let group = newest_link(tools.tools.values()).cloned();
    let whole = Whole { version: 1, group, set: set.clone(), tools: builds };
    Some(serde_json::to_string_pretty(&whole).ok()? + "\n")
}

/// Returns a tool's file. The set has one line, directly below the hash. Git thus never combines the
/// hash of one branch with the set of another.
pub(super) fn format_tool(name: &str, Tool { version, nar, source }: &Tool) -> String {
    let fields = [
        ("name", json!(name)),
        ("version", json!(version)),
        ("nar", json!(nar)),
        ("set", json!(source.set)),
        ("exact", json!(source.is_exact.then_some(true))),
        ("group", json!(source.group)),
    ];

    let present = fields.iter().filter(|(_, value)| !value.is_null());
    let lines = Vec::from_iter(present.map(|(key, value)| format!("  \"{key}\": {value}")));
    format!("{{\n{}\n}}\n", lines.join(",\n"))
}

/// Returns the name of a tool's file, which is valid and unique on every file system.
pub(super) fn file_name(name: &str) -> String {
    let is_plain =
        name.chars().all(|character| matches!(character, 'a'..='z' | '0'..='9' | '-' | '_' | '.'));
    let first = name.split('.').next().unwrap_or_default();
    // Windows reserves these names, with any extension.
    let is_device = matches!(first, "con" | "prn" | "aux" | "nul")
        || first.len() == 4 && matches!(first.trim_end_matches(char::is_numeric), "com" | "lpt");
    if is_plain && !first.is_empty() && !is_device && name.len() <= STEM_CHARS_MAX {
        return format!("{name}.json");
    }

    let letters = name.chars().filter(char::is_ascii_alphanumeric).take(STEM_CHARS_MAX);
    let hash = blake3::hash(name.as_bytes()).to_hex();
    format!("{}+{hash:.16}.json", String::from_iter(letters).to_lowercase())
}
