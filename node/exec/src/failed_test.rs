//! Finds the output of the first failed test in a log. A test suite ends with its totals, so the
//! last lines rarely show the cause.

use std::collections::VecDeque;

/// Maximum number of lines that are kept from each end of a test's output.
const END_LINES_MAX: usize = 12;

/// Maximum length of a kept line, in bytes.
const LINE_BYTES_MAX: usize = 512;

/// The line that stands for omitted ones.
const GAP: &str = "…";

/// The form of a report. A later variant is more certain to have the test's own output.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Form {
    /// A verdict, with the output somewhere around it.
    Verdict,
    /// A heading, below which Automake, CTest, muon or Python prints the output.
    Section,
}

struct Excerpt {
    form: Form,
    first: Vec<String>,
    last: VecDeque<String>,
    has_gap: bool,
    is_complete: bool,
}

/// Reads the log of one step, with a bounded amount of memory.
#[derive(Default)]
pub(crate) struct Finder {
    partial: Vec<u8>,
    recent: VecDeque<String>,
    found: Option<Excerpt>,
}

impl Finder {
    pub(crate) fn append(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.partial.extend(piece.iter().take(LINE_BYTES_MAX - self.partial.len()));
            if piece.ends_with(b"\n") {
                let line = String::from_utf8_lossy(&self.partial).trim_end().to_owned();
                self.partial.clear();
                self.add_line(line);
            }
        }
    }

    fn add_line(&mut self, line: String) {
        let known = self.found.as_ref().map(|excerpt| excerpt.form);
        let previous = self.recent.back().map_or("", String::as_str);
        if known < Some(Form::Section)
            && let Some(lines) = section_start(previous, &line)
        {
            self.found = Some(Excerpt::new(Form::Section, lines));
        } else if let Some(excerpt) = &mut self.found {
            excerpt.add_line(&line);
        } else if is_verdict(&line) {
            let lines = self.recent.iter().chain([&line]).cloned().collect();
            self.found = Some(Excerpt::new(Form::Verdict, lines));
        }
        if self.recent.len() > END_LINES_MAX {
            self.recent.pop_front();
            self.recent[0] = GAP.into();
        }
        self.recent.push_back(line);
    }

    /// Returns the last lines of the log, after the failed test's output unless they include it.
    pub(crate) fn prepend_to(&self, tail: String) -> String {
        let Some(excerpt) = &self.found else { return tail };
        let gap = excerpt.has_gap.then(|| String::from(GAP));
        let lines = excerpt.first.iter().chain(&gap).chain(&excerpt.last).map(String::as_str);
        let lines = Vec::from_iter(lines.filter(|line| !line.is_empty()));
        if lines.iter().all(|line| *line == GAP || tail.contains(line)) {
            return tail;
        }
        format!(
            "assize: the first failed test:\n{}\nassize: the end of the log:\n{tail}",
            lines.join("\n")
        )
    }
}

impl Excerpt {
    fn new(form: Form, first: Vec<String>) -> Self {
        Self { form, first, last: VecDeque::new(), has_gap: false, is_complete: false }
    }

    fn add_line(&mut self, line: &str) {
        let is_full = self.last.len() == END_LINES_MAX;
        self.is_complete |= match self.form {
            Form::Verdict => is_full,
            Form::Section => begins_next_section(line),
        };
        if self.is_complete {
            return;
        }
        if self.form == Form::Section && self.first.len() < END_LINES_MAX {
            self.first.push(line.into());
        } else {
            self.has_gap |= is_full && self.last.pop_front().is_some();
            self.last.push_back(line.into());
        }
        // Automake ends each test's log with this line.
        self.is_complete = line.contains(" (exit status: ");
    }
}

fn is_verdict(line: &str) -> bool {
    let mut words = line.split(|character: char| !character.is_alphanumeric() && character != '_');
    // Totals begin with `#`, and TAP marks an expected failure with `# TODO`.
    !line.contains("# ")
        && (line.starts_with("not ok") || words.any(|word| matches!(word, "FAIL" | "FAILED")))
}

fn is_underlined_verdict(previous: &str, line: &str) -> bool {
    let is_underline = |mark| line.len() >= previous.len() && line.bytes().all(|byte| byte == mark);
    ["FAIL: ", "ERROR: ", "XPASS: "].iter().any(|verdict| previous.starts_with(verdict))
        && (is_underline(b'=') && line.len() == previous.len() || is_underline(b'-'))
}

/// Returns the first lines of a failed test's section, if one begins here.
fn section_start(previous: &str, line: &str) -> Option<Vec<String>> {
    let is_from_ctest = line.contains(" Test ") && line.contains("***");
    let is_from_muon = line.starts_with("stdout: '") || line.starts_with("stderr: '");
    if is_underlined_verdict(previous, line) {
        Some(vec![previous.into()])
    } else if is_from_muon && previous.starts_with("fail ") {
        Some(vec![previous.into(), line.into()])
    } else {
        let has_run = || !line.contains("***Skipped") && !line.contains("(Disabled)");
        (is_from_ctest && has_run()).then(|| vec![line.into()])
    }
}

fn begins_next_section(line: &str) -> bool {
    line.starts_with("  ") && line.trim_start().starts_with("Start ")
        || line.contains("% tests passed, ")
        || line.starts_with("fail   ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excerpt(log: &str) -> String {
        let mut finder = Finder::default();
        log.as_bytes().chunks(7).for_each(|piece| finder.append(piece));
        let text = finder.prepend_to(String::new());
        Vec::from_iter(text.lines().filter(|line| !line.starts_with("assize: "))).join("\n")
    }

    #[test]
    fn section_of_first_failed_test_replaces_its_verdict() {
        let automake = "PASS: a\nFAIL: b\nFAIL: c\n==========\n# FAIL:  2\n\nSKIP: d\n=======\n\n\
            FAIL: b\n=======\n\n1 is not 2\nFAIL b (exit status: 1)\n\nFAIL: c\n=======\n\nlater\n";
        assert_eq!(excerpt(automake), "FAIL: b\n1 is not 2\nFAIL b (exit status: 1)");
        let ctest =
            "1/3 Test #1: a ...***Skipped\n2/3 Test #2: b ...***Failed\nwhy\n    Start 3: c\n";
        assert_eq!(excerpt(ctest), "2/3 Test #2: b ...***Failed\nwhy");
        let muon =
            "fail    0.00s a\nok      0.00s b\nfail    0.00s a\nstderr: 'why'\nfail    0.00s c\n";
        assert_eq!(excerpt(muon), "fail    0.00s a\nstderr: 'why'");
    }

    #[test]
    fn long_output_keeps_both_ends() {
        let numbers = String::from_iter((1..=100).map(|number| format!("<{number}>\n")));
        let found = excerpt(&format!("FAIL: b\n=======\n{numbers}"));
        assert!(found.contains("<11>\n…\n<89>") && found.ends_with("<100>"), "{found}");
        let found = excerpt(&format!("{numbers}not ok 3\n{numbers}"));
        assert!(found.starts_with("…\n<89>") && found.ends_with("<12>"), "{found}");
        assert_eq!(excerpt(&format!("FAIL {}\n", "x".repeat(9999))).len(), LINE_BYTES_MAX);
    }

    #[test]
    fn expected_failures_and_totals_are_no_verdicts() {
        assert_eq!(excerpt("XFAIL: a\n# FAIL:  0\nnot ok 1 # TODO\ncc -DMAY_FAIL a.c\n"), "");
    }
}
