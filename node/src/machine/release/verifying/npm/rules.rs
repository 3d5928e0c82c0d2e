//! One line of an `.npmignore`, as npm reads it.

use globset::{GlobBuilder, GlobMatcher};

/// Maximum length of a pattern, in bytes.
const PATTERN_BYTES_MAX: usize = 512;

/// Maximum number of patterns for which the braces of one can stand.
const FORMS_MAX: usize = 64;

/// A pattern whose meaning to npm is unknown, such as `!(*.test).js`.
#[derive(Debug)]
pub(crate) struct UnknownPattern(pub(crate) String);

pub(super) struct Rule {
    pub(super) includes: bool,
    forms: Vec<Form>,
}

/// A pattern without braces.
struct Form {
    parts: Vec<Part>,
    /// `true` for a single name, which applies at any depth.
    is_name: bool,
    wants_directory: bool,
}

enum Part {
    Name(GlobMatcher),
    /// The part `**`.
    Any,
}

impl Rule {
    pub(super) fn parse(line: &str) -> Result<Self, UnknownPattern> {
        let pattern = line.trim_start_matches('!');
        let is_extended = ["?(", "*(", "+(", "@(", "!("].iter().any(|start| line.contains(start));
        let forms = expand(pattern)
            .filter(|_| !is_extended)
            .and_then(|all| all.iter().map(|form| Form::parse(form)).collect());

        let forms = forms.ok_or_else(|| UnknownPattern(format!("{pattern:.80}")))?;
        Ok(Self { includes: (line.len() - pattern.len()) % 2 == 1, forms })
    }

    /// The path of a directory ends with a slash.
    pub(super) fn matches(&self, path: &str) -> bool {
        self.forms.iter().any(|form| {
            let whole = if form.is_name && !form.wants_directory { last_name(path) } else { path };
            (path.ends_with('/') || !form.wants_directory) && form.is_complete_after(whole)
        })
    }

    /// Returns `true` if the rule matches a directory, or may include something below it.
    pub(super) fn concerns_directory(&self, path: &str) -> bool {
        self.matches(path)
            || self.forms.iter().any(|form| {
                if form.is_name {
                    form.is_complete_after(last_name(path))
                } else {
                    self.includes && !form.positions_after(path).is_empty()
                }
            })
    }
}

fn last_name(path: &str) -> &str {
    path.split_inclusive('/').next_back().unwrap_or(path)
}

impl Form {
    fn parse(pattern: &str) -> Option<Self> {
        let parts = pattern.split('/').filter(|part| !part.is_empty()).map(|part| {
            if part == "**" {
                return Some(Part::Any);
            }
            let glob = GlobBuilder::new(part).case_insensitive(true).backslash_escape(true).build();
            Some(Part::Name(glob.ok()?.compile_matcher()))
        });
        Some(Self {
            parts: parts.collect::<Option<_>>()?,
            is_name: !pattern.trim_end_matches('/').contains('/'),
            wants_directory: pattern.ends_with('/'),
        })
    }

    /// Returns each number of parts that a path can use up.
    fn positions_after(&self, path: &str) -> Vec<usize> {
        let mut positions = vec![0];
        for name in path.split_terminator('/') {
            let mut next = Vec::new();
            for start in positions {
                for (position, part) in self.parts.iter().enumerate().skip(start) {
                    let Part::Name(glob) = part else {
                        next.extend([position, position + 1]);
                        continue;
                    };
                    next.extend(glob.is_match(name).then_some(position + 1));
                    break;
                }
            }
            next.sort_unstable();
            next.dedup();
            positions = next;
        }
        positions
    }

    /// `lib/**` matches the directory `lib`, but no file of that name.
    fn is_complete_after(&self, path: &str) -> bool {
        self.positions_after(path).into_iter().any(|position| match self.parts[position..] {
            [] => true,
            [Part::Any] => path.ends_with('/'),
            _ => false,
        })
    }
}

/// Returns the patterns for which one with braces stands, or `None` if it is too large or has a range.
fn expand(pattern: &str) -> Option<Vec<String>> {
    let mut done = Vec::new();
    let mut open = vec![pattern.to_owned()];
    while let Some(pattern) = open.pop() {
        if pattern.len() > PATTERN_BYTES_MAX || done.len() + open.len() >= FORMS_MAX {
            return None;
        }
        let Some((before, rest)) = pattern.rsplit_once('{') else {
            done.push(pattern);
            continue;
        };

        let (choices, after) = rest.split_once('}').filter(|(choices, _)| choices.contains(','))?;
        open.extend(choices.split(',').map(|choice| format!("{before}{choice}{after}")));
    }
    Some(done)
}
