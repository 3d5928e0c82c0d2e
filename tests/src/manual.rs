//! Commands in the manuals, with the person who runs them and the expected output.

/// A command in a manual.
#[derive(Debug)]
pub struct Command<'m> {
    /// The name of the person who runs the command. In the manual, it comes before `$ `.
    pub person: &'m str,
    /// The command line.
    pub line: &'m str,
    /// The expected output. `…` matches any text within a line; a line with only `…` matches any
    /// number of lines.
    pub expected: Vec<&'m str>,
    /// The expected exit code, from `[exit code N]` on the last line.
    pub code: i32,
}

impl Command<'_> {
    /// Returns `true` if the exit code and the output match the manual.
    pub fn matches(&self, code: i32, out: &str) -> bool {
        let found: Vec<_> = out.lines().collect();
        code == self.code && lines_match(&self.expected, &found)
    }
}

/// Returns the code blocks that are marked with the language `kind`.
pub fn blocks<'m>(manual: &'m str, kind: &str) -> Vec<&'m str> {
    let open = format!("```{kind}\n");
    manual.split(&open).skip(1).map(|rest| rest.split("```").next().unwrap_or_default()).collect()
}

/// Returns the commands that `people` run in a manual's console blocks.
pub fn commands<'m>(manual: &'m str, people: &[&str]) -> Vec<Command<'m>> {
    let mut commands = Vec::new();
    for block in blocks(manual, "console") {
        let first = commands.len();
        for line in block.lines() {
            match line.split_once("$ ").filter(|(person, _)| people.contains(person)) {
                Some((person, line)) => {
                    commands.push(Command { person, line, expected: vec![], code: 0 })
                }
                None => {
                    assert!(
                        commands.len() > first,
                        "the block begins with `{line}`, not with a command"
                    );
                    let command =
                        commands.last_mut().expect("the assertion above ensures a command");
                    let code = line.strip_circumfix("[exit code ", ']');
                    match code.and_then(|code| code.parse().ok()) {
                        Some(code) => command.code = code,
                        None => command.expected.push(line),
                    }
                }
            }
        }
    }
    commands
}

fn lines_match(expected: &[&str], found: &[&str]) -> bool {
    match (expected, found) {
        ([], []) => true,
        (["…", rest @ ..], _) => (0..=found.len()).any(|n| lines_match(rest, &found[n..])),
        ([first, rest @ ..], [line, lines @ ..]) => {
            line_matches(first, line) && lines_match(rest, lines)
        }
        _ => false,
    }
}

fn line_matches(expected: &str, found: &str) -> bool {
    let mut pieces = expected.split('…');
    let Some(mut left) = found.strip_prefix(pieces.next().unwrap_or_default()) else {
        return false;
    };
    let rest: Vec<_> = pieces.collect();
    let Some((last, middle)) = rest.split_last() else { return left.is_empty() };
    for piece in middle {
        match left.find(piece) {
            Some(at) => left = &left[at + piece.len()..],
            None => return false,
        }
    }
    left.ends_with(last)
}
