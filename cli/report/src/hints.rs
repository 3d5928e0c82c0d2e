//! Adds the project and packages from the command line to the commands that hints suggest, so that
//! the user can paste those commands unchanged.

/// The suggested commands that evaluate a project, each with the maximum number of packages to pass
/// to it.
const COMMANDS: [(&str, usize); 10] = [
    ("assize info", 1),
    ("assize audit diff", 1),
    ("assize audit reproduce", 1),
    ("assize audit show", 1),
    ("assize build", usize::MAX),
    ("assize eval", 0),
    ("assize fetch", usize::MAX),
    ("assize log", 1),
    ("assize show", 1),
    ("assize why", 1),
];

/// The parts of the command line that are copied into hints. Each word is quoted, and begins with a
/// space.
#[derive(Debug, Clone, Default)]
pub struct Hints {
    pub project: String,
    pub packages: Vec<String>,
}

impl Hints {
    /// Adds the missing arguments to each command enclosed in backticks.
    pub fn complete(&self, hint: &str) -> String {
        let parts = hint.split('`').map(|part| self.command(part).unwrap_or_else(|| part.into()));
        parts.collect::<Vec<_>>().join("`")
    }

    fn command(&self, text: &str) -> Option<String> {
        let (name, max) = COMMANDS.into_iter().find(|(name, _)| text.starts_with(name))?;
        let rest = &text[name.len()..];
        if rest.contains(" act:") {
            return None;
        }
        let has_package = rest.split_whitespace().any(|word| !word.starts_with('-'));
        let is_usable = |package: &&String| name != "assize build" || !package.starts_with(" act:");
        let packages =
            self.packages.iter().filter(is_usable).take(if has_package { 0 } else { max });
        // Put the packages first. Otherwise, an option such as `--wait` would consume a package
        // name as its value.
        Some(format!("{name}{}{}{rest}", self.project, packages.cloned().collect::<String>()))
    }
}
