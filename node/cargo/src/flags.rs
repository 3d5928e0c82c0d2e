//! Reads the options in `rustflags` that also concern the plan, clang or the linker.

#[derive(Clone, Default)]
pub(crate) struct Flags {
    pub(crate) words: Vec<String>,
}

impl Flags {
    /// Returns the values of an option such as `--cfg` or `-C`, whether or not they are attached.
    pub(crate) fn values(&self, option: &str) -> impl Iterator<Item = &str> {
        let mut words =
            self.words.iter().map(|word| if word == "-O" { "-Copt-level=3" } else { word });
        std::iter::from_fn(move || {
            let rest = words.find_map(|word| match word.strip_prefix("--codegen") {
                Some(rest) if option == "-C" => Some(rest),
                _ => word.strip_prefix(option),
            })?;
            if rest.is_empty() { words.next() } else { Some(rest.trim_start_matches('=')) }
        })
    }

    /// Returns `true` if rustc has debug assertions with these flags alone.
    pub(crate) fn keep_debug_assertions(&self) -> bool {
        match self.codegen("debug-assertions").last() {
            Some(value) => ["true", "on", "yes", "y"].contains(&value),
            None => self.codegen("opt-level").last().is_none_or(|level| level == "0"),
        }
    }

    /// Returns the values of `-C NAME=VALUE`. A name alone means `true`.
    pub(crate) fn codegen(&self, name: &str) -> impl Iterator<Item = &str> {
        let pairs =
            self.values("-C").map(|setting| setting.split_once('=').unwrap_or((setting, "true")));
        pairs.filter(move |(key, _)| key.replace('_', "-") == name).map(|(_, value)| value)
    }
}
