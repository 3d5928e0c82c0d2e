//! The features of processors, and those that they imply.
//!
//! Each table has a line `FEATURE: IMPLIED…` for every feature that rustc knows. A star marks the
//! unstable ones, for which rustc sets no condition. A test compares the tables with rustc.

use std::collections::BTreeSet;

use super::Platform;

pub(super) struct Table(&'static str);

struct Row {
    name: &'static str,
    is_stable: bool,
    implied: &'static str,
}

impl Table {
    pub(super) fn new(platform: Platform) -> Self {
        Self(match platform {
            Platform::X86_64Linux => include_str!("x86_64.txt"),
            Platform::Aarch64Linux => include_str!("aarch64.txt"),
            _ => include_str!("wasm32.txt"),
        })
    }

    fn row(&self, feature: &str) -> Option<Row> {
        let lines = self.0.lines().filter_map(|line| line.split_once(':'));
        let mut rows = lines.map(|(label, implied)| Row {
            name: label.trim_end_matches('*'),
            is_stable: !label.ends_with('*'),
            implied,
        });
        rows.find(|row| row.name == feature)
    }

    /// Returns a feature with all that it implies.
    pub(super) fn closure(&self, feature: &str) -> BTreeSet<String> {
        let implied = self.row(feature).into_iter().flat_map(|row| row.implied.split_whitespace());
        implied.flat_map(|other| self.closure(other)).chain([feature.into()]).collect()
    }

    /// Returns `true` if `cfg(target_feature = …)` can test for a feature.
    pub(super) fn is_condition(&self, feature: &str) -> bool {
        feature == "crt-static" || self.row(feature).is_some_and(|row| row.is_stable)
    }
}
