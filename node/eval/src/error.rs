//! Errors that can occur during an evaluation. There is one variant for each rule, and most errors
//! have a location in the author's files.
//!
//! Most errors are created in the worker and sent to the parent as JSON. Only a few are created in
//! the parent, such as those for a timeout or a worker crash.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A location in a project file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceLocation {
    /// The file, relative to the project's root.
    pub file: String,
    /// The one-based line number, or 0 for the whole file.
    pub line: u32,
    /// The one-based column, in characters, or 0 for the whole file.
    pub column: u32,
}

impl SourceLocation {
    /// Returns the location of the byte at offset `byte` of `text`.
    pub(super) fn from_byte_offset(file: String, text: &str, byte: usize) -> Self {
        let mut location = Self { file, line: 1, column: 1 };
        location.advance(&text[..text.floor_char_boundary(byte)]);
        location
    }

    /// Moves to the end of the text that begins at this location.
    pub(super) fn advance(&mut self, text: &str) {
        for character in text.chars() {
            if character == '\n' {
                self.line = self.line.saturating_add(1);
                self.column = 1;
            } else {
                self.column = self.column.saturating_add(1);
            }
        }
    }

    /// Returns the location of a whole file.
    pub(super) fn whole_file(file: impl Into<String>) -> Self {
        Self { file: file.into(), line: 0, column: 0 }
    }
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if self.line == 0 { Ok(()) } else { write!(f, ":{}:{}", self.line, self.column) }
    }
}

/// An error with its location.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvalError {
    /// The innermost location in a project file that is related to the error.
    pub at: Option<SourceLocation>,
    pub fault: Box<Fault>,
    /// The calls that led to the error, innermost first, as `file:line:column: description`.
    pub trace: Vec<String>,
}

impl EvalError {
    /// Returns `true` if the file is valid, but lacks what was requested.
    pub fn is_missing(&self) -> bool {
        matches!(*self.fault, Fault::MissingAttribute { .. } | Fault::NoDerivations { .. })
    }

    /// Returns a hint, if any, on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        self.fault.hint()
    }

    /// Removes all control characters, because they could manipulate the user's terminal.
    pub(super) fn cleaned(self) -> Self {
        fn clean_all(value: &mut serde_json::Value) {
            match value {
                serde_json::Value::String(text) => *text = clean(text),
                serde_json::Value::Array(values) => values.iter_mut().for_each(clean_all),
                serde_json::Value::Object(fields) => fields.values_mut().for_each(clean_all),
                _ => {}
            }
        }
        let Ok(mut value) = serde_json::to_value(&self) else {
            return self;
        };
        clean_all(&mut value);
        serde_json::from_value(value).unwrap_or(self)
    }
}

/// Removes control characters except newlines and tabs.
pub(super) fn clean(text: &str) -> String {
    text.chars()
        .filter(|character| !character.is_control() || matches!(character, '\n' | '\t'))
        .collect()
}

impl fmt::Display for EvalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(at) = &self.at {
            write!(f, "{at}: ")?;
        }
        fmt::Display::fmt(&self.fault, f)
    }
}

impl std::error::Error for EvalError {}

impl From<Fault> for EvalError {
    fn from(fault: Fault) -> Self {
        Self { at: None, fault: Box::new(fault), trace: Vec::new() }
    }
}

/// The kind of an error, with its details.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(tag = "kind", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum Fault {
    /// The file is not valid Jsonnet.
    #[error("syntax error: expected {expected}, found {found}")]
    Parse {
        /// The syntax that would be valid here.
        expected: String,
        /// The text that was found.
        found: String,
    },
    /// Brackets, expressions, values, attributes or derivations are nested too deeply.
    #[error("{items} are nested {found} levels deep; at most {limit} are allowed")]
    TooDeep {
        /// The kind of nested items, in the plural.
        items: String,
        /// The depth that was found.
        found: usize,
        /// The maximum depth.
        limit: usize,
    },
    /// The parser backtracks too much, for example because of nested comprehensions.
    #[error(
        "parsing timed out after {seconds} s; the cause may be nested comprehensions, or a mismatched bracket inside many others"
    )]
    SlowToParse {
        /// The time limit.
        seconds: u64,
    },
    /// An error in the evaluated code, including `error` and `assert`.
    #[error("{message}")]
    Runtime {
        /// The message from the Jsonnet evaluator.
        message: String,
        /// The suggestion from the Jsonnet evaluator.
        hint: Option<String>,
    },
    /// A value depends on itself.
    #[error("infinite recursion{}", .attribute.as_ref().map(|path| format!(" in `{path}`")).unwrap_or_default())]
    InfiniteRecursion {
        /// The attribute that was being evaluated.
        attribute: Option<String>,
    },
    /// Derivations depend on each other in a cycle.
    #[error("{}", cycle(.names))]
    Cycle {
        /// The names of the derivations, each of which depends on the next.
        names: Vec<String>,
    },
    /// Function calls are nested too deeply.
    #[error("more than {limit} nested calls")]
    CallsTooDeep {
        /// The maximum depth.
        limit: usize,
    },
    /// An attribute path is invalid.
    #[error("invalid attribute path `{attribute}`: {why}")]
    Attribute {
        /// The path as the user wrote it.
        attribute: String,
        why: String,
    },
    /// An attribute does not exist.
    #[error("no attribute `{path}`")]
    MissingAttribute {
        /// The path, up to and including the missing name.
        path: String,
        /// The most similar attribute.
        nearest: Option<String>,
        /// Up to 50 of the existing attributes.
        known: Vec<String>,
    },
    /// The path continues past a value that is not an object.
    #[error("no attribute `{path}`: `{parent}` is {found}")]
    NoAttributes {
        /// The path, up to and including the missing name.
        path: String,
        /// The path of the value that is not an object.
        parent: String,
        /// The description of that value.
        found: String,
    },
    /// The selected value is not a derivation.
    #[error("`{attribute}` is {found}, not a derivation")]
    NotADerivation {
        /// The attribute path, or `.` for the whole file.
        attribute: String,
        /// The description of the value.
        found: String,
    },
    /// The selected object contains no derivations.
    #[error("`{attribute}` is an object that contains no derivations")]
    NoDerivations {
        /// The attribute path, or `.` for the whole file.
        attribute: String,
    },
    /// A field is unknown, most likely because of a spelling mistake.
    #[error("{object}: unknown field `{field}`")]
    UnknownField {
        /// A description of the object containing the field.
        object: String,
        field: String,
        /// The most similar known field.
        nearest: Option<String>,
        /// The known fields.
        known: Vec<String>,
    },
    /// A required field is missing.
    #[error("{object}: the field `{field}` is missing")]
    MissingField {
        /// The description of the object.
        object: String,
        field: String,
    },
    /// A value has the wrong type.
    #[error("{object}: `{field}` must be {expected}, but is {found}")]
    Value {
        /// A description of the object containing the field.
        object: String,
        /// The field, with its path inside the object.
        field: String,
        /// The expected type.
        expected: String,
        /// The description of the value.
        found: String,
    },
    /// A value has the right type but breaks a rule.
    #[error("{object}: `{field}`: {rule}")]
    Rule {
        /// A description of the object containing the field.
        object: String,
        /// The field, with its path inside the object.
        field: String,
        /// The rule that the value breaks.
        rule: String,
    },
    /// A derivation breaks a rule of the format.
    #[error("derivation `{name}`: {rule}")]
    Derivation {
        name: String,
        /// The rule that the derivation breaks.
        rule: String,
    },
    /// A handle is used where a string is required.
    #[error("{handle} cannot be converted to a string")]
    Text {
        /// The description of the handle.
        handle: String,
    },
    /// A file cannot be imported.
    #[error("cannot import `{path}`: {why}")]
    Import {
        /// The path as written in the import.
        path: String,
        /// The rule that the import breaks, or the operating system's error message.
        why: String,
    },
    /// A path cannot be used as a source.
    #[error("cannot use `{path}` as a source: {why}")]
    Source {
        /// The path as written, or the file inside it that cannot be archived.
        path: String,
        /// The rule that the path breaks, or the operating system's error message.
        why: String,
    },
    /// A value has no JSON representation.
    #[error("`{path}` is {found}, which JSON cannot represent")]
    NotJson {
        /// The path of the value.
        path: String,
        /// The description of the value.
        found: String,
    },
    /// The result is too long.
    #[error("the result is larger than {limit} bytes")]
    AnswerTooLong {
        /// The maximum length.
        limit: u64,
    },

    /// The evaluation reached its time limit.
    #[error("evaluation timed out after {seconds} s{}", during(.doing))]
    TimedOut {
        /// The time limit.
        seconds: u64,
        /// The last activity that the worker reported.
        doing: Option<String>,
    },
    /// The evaluation reached its memory limit.
    #[error("evaluation needs more than {} MiB of memory{}", .bytes >> 20, during(.doing))]
    OutOfMemory {
        /// The memory limit.
        bytes: u64,
        /// The last activity that the worker reported.
        doing: Option<String>,
    },
    /// The worker overflowed its stack.
    #[error("values are nested too deeply to be evaluated{}", during(.doing))]
    StackOverflow {
        /// The last activity that the worker reported.
        doing: Option<String>,
    },
    /// The worker was killed by a signal for an unknown reason.
    #[error("the evaluator was killed by signal {signal}{}", during(.doing))]
    Crashed {
        signal: i32,
        /// The last activity that the worker reported.
        doing: Option<String>,
    },
    /// The evaluator panicked, which is a bug.
    #[error("the evaluator failed: {message}")]
    Panicked {
        /// The panic message.
        message: String,
    },
    /// The worker could not be started, or communication with it failed.
    #[error("cannot run the evaluator: {why}")]
    Worker { why: String },
    /// The worker's answer is invalid.
    #[error("invalid answer from the evaluator: {why}")]
    Answer { why: String },
}

fn cycle(names: &[String]) -> String {
    match names {
        // The last name repeats the first one.
        [name] | [name, _] => format!("derivation `{name}` depends on itself"),
        names => format!("dependency cycle: {}", names.join(" → ")),
    }
}

fn during(doing: &Option<String>) -> String {
    doing.as_ref().map(|activity| format!(", while {activity}")).unwrap_or_default()
}

impl Fault {
    /// Returns a hint, if any, on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Runtime { hint, .. } => hint.clone(),
            Self::MissingAttribute { nearest, known, .. } => did_you_mean(nearest, known, "attributes"),
            Self::UnknownField { nearest, known, .. } => did_you_mean(nearest, known, "fields"),
            Self::CallsTooDeep { .. } => Some("replace the recursion with `std.foldl` or a comprehension".into()),
            Self::Text { .. } => Some(
                "add it to `inputs` and use the path where that input is mounted, such as `/in/NAME`"
                    .into(),
            ),
            Self::NotADerivation { .. } => {
                Some("select a derivation; to print any other value, use `assize eval`".into())
            }
            Self::NoDerivations { .. } => Some(
                "run `assize eval --list` to see the attributes, and see docs/jsonnet.md for how to write packages"
                    .into(),
            ),
            Self::SlowToParse { .. } | Self::Parse { .. } | Self::TooDeep { .. } => {
                Some("check this position, and the comma or bracket before it".into())
            }
            Self::InfiniteRecursion { .. } | Self::Cycle { .. } => {
                Some("break the cycle: nothing can depend on itself, directly or indirectly".into())
            }
            Self::Attribute { attribute, .. } if attribute.contains(['/', '\\']) => {
                Some("to use the project in a directory, add `-f DIRECTORY` and name its attribute".into())
            }
            Self::Attribute { .. } | Self::NoAttributes { .. } => Some(
                "run `assize eval --list` to see the attributes; quote a name that contains a dot: 'a.\"x.y\"'".into(),
            ),
            Self::MissingField { .. }
            | Self::Value { .. }
            | Self::Rule { .. }
            | Self::Derivation { .. }
            | Self::NotJson { .. } => Some("see docs/jsonnet.md for the arguments of each function".into()),
            Self::Import { path, .. } if path.starts_with('@') => {
                Some("check the names in assize.lock; `assize add NAME ORIGIN` adds a set".into())
            }
            Self::Import { .. } | Self::Source { .. } => Some(
                "use files in the project's root directory, or choose a parent directory as the root with `--root`".into(),
            ),
            Self::TimedOut { .. }
            | Self::OutOfMemory { .. }
            | Self::StackOverflow { .. }
            | Self::AnswerTooLong { .. } => {
                Some("check for infinite recursion, endless loops and strings that keep growing".into())
            }
            Self::Crashed { .. } | Self::Panicked { .. } | Self::Worker { .. } | Self::Answer { .. } => {
                Some("run the command again; if the error persists, report it together with the build file".into())
            }
        }
    }
}

fn did_you_mean(nearest: &Option<String>, known: &[String], items: &str) -> Option<String> {
    match nearest {
        Some(nearest) => Some(format!("did you mean `{nearest}`?")),
        None if known.is_empty() => None,
        None => Some(format!("the {items} are {}", known.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_offsets_become_lines_and_columns() {
        let at = |byte| SourceLocation::from_byte_offset("a".into(), "xy\nü€z\n", byte).to_string();
        assert_eq!(at(0), "a:1:1");
        assert_eq!(at(3), "a:2:1");
        assert_eq!(at(8), "a:2:3");
        assert_eq!(at(4), "a:2:1"); // Offset 4 is in the middle of `ü`.
        assert_eq!(at(99), "a:3:1");
    }
}
