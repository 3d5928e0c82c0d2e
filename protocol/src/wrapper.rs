//! Wrappers (SPEC §7.9): files that start a module with its arguments, variables and data.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{limits, name::GuestPath};

/// The top-level directories that a build can have, apart from those of further outputs.
const RESERVED: [&str; 5] = ["build", "dev", "in", "out", "tmp"];

/// A program that consists of a module and other files of the same archive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wrapper {
    /// The path of the module in the archive.
    pub module: String,
    /// The arguments that follow the program's name.
    #[serde(default)]
    pub args: Vec<String>,
    /// The variables that are set unless the caller sets them.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The directories of the archive, by the paths at which the program sees them.
    #[serde(default)]
    pub mounts: BTreeMap<String, String>,
}

/// The reason why a wrapper is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid wrapper: {0}")]
pub struct WrapperError(String);

impl Wrapper {
    /// Parses a program's file. Returns `None` if it is not meant to be a wrapper.
    pub fn parse(file: &[u8]) -> Result<Option<Self>, WrapperError> {
        if file.first() != Some(&b'{') {
            return Ok(None);
        }
        if file.len() > limits::WRAPPER_BYTES_MAX {
            return Err(WrapperError(format!("it exceeds {} bytes", limits::WRAPPER_BYTES_MAX)));
        }
        let invalid = |why: String| WrapperError(why.escape_debug().take(300).collect());
        let wrapper: Self = serde_json::from_slice(file).map_err(|e| invalid(e.to_string()))?;
        wrapper.check().map_err(invalid)?;
        Ok(Some(wrapper))
    }

    fn check(&self) -> Result<(), String> {
        if self.mounts.len() > limits::MOUNTS_MAX {
            return Err(format!("it has more than {} mounts", limits::MOUNTS_MAX));
        }
        for path in self.mounts.values().chain([&self.module]) {
            if path.is_empty() || GuestPath::new(format!("/{path}")).is_err() {
                return Err(format!("`{path}` is not a relative path without `.` and `..`"));
            }
        }
        for path in self.mounts.keys() {
            let guest = GuestPath::new(path.as_str()).map_err(|e| e.to_string())?;
            let is_free = |top: &str| !RESERVED.contains(&top) && !top.starts_with("out-");
            if !guest.components().next().is_some_and(is_free) {
                return Err(format!("the path `{path}` is reserved, and cannot be mounted"));
            }
        }
        let name = self.env.keys().find(|name| name.is_empty() || name.contains(['=', '\0']));
        let text = self.args.iter().chain(self.env.values()).find(|text| text.contains('\0'));
        name.or(text).map_or(Ok(()), |invalid| {
            Err(format!("`{invalid}` is not a valid argument or variable"))
        })
    }

    /// Returns the module's arguments for the caller's, which begin with the program's name.
    pub fn arguments(&self, given: &[String]) -> Vec<String> {
        let name = given.first().unwrap_or(&self.module);
        [name].into_iter().chain(&self.args).chain(given.iter().skip(1)).cloned().collect()
    }

    /// Returns the module's variables for the caller's, in ascending order.
    pub fn variables(
        &self,
        given: impl IntoIterator<Item = (String, String)>,
    ) -> Vec<(String, String)> {
        let mut all = self.env.clone();
        all.extend(given);
        all.into_iter().collect()
    }
}
