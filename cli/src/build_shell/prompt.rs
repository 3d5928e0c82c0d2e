//! Shows the output of a build's shell, and reads lines for it, with a history and completion.

use std::{
    collections::VecDeque,
    io::{self, BufRead as _, IsTerminal as _, Read as _},
};

use node::machine::build::shell::{Event, Input, Session};
use report::output;
use rustyline::{
    CompletionType, Config, Editor, completion::Completer, error::ReadlineError,
    highlight::Highlighter, hint::Hinter, history::DefaultHistory, validate::Validator,
};

/// Maximum length of an unfinished line of output that counts as a prompt, in bytes.
const PROMPT_BYTES_MAX: usize = 512;

/// Maximum number of bytes that are read from a pipe at a time.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// The shell's prompt inside a command that has several lines.
const CONTINUATION: &str = "> ";

pub(super) struct Prompt<'s> {
    /// `None` without a terminal.
    editor: Option<Editor<Completion<'s>, DefaultHistory>>,
    /// The beginning of a character whose other bytes have not arrived.
    undecoded: Vec<u8>,
    /// The output since the last line break.
    unfinished: String,
    /// The further lines of a pasted text.
    pasted: VecDeque<String>,
    has_asked_for_editor: bool,
}

impl<'s> Prompt<'s> {
    pub(super) fn new(session: &'s Session) -> io::Result<Self> {
        let config = Config::builder().auto_add_history(true).completion_type(CompletionType::List);
        let has_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
        let editor = has_terminal.then(|| Editor::with_config(config.build()));
        let mut editor = editor.transpose().map_err(io::Error::other)?;
        if let Some(editor) = &mut editor {
            editor.set_helper(Some(Completion(session)));
        }
        Ok(Self {
            editor,
            undecoded: Vec::new(),
            unfinished: String::new(),
            pasted: VecDeque::new(),
            has_asked_for_editor: false,
        })
    }

    pub(super) fn show(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.undecoded.extend(bytes);
        let cut = self.undecoded.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
        let whole = Vec::from_iter(self.undecoded.drain(..self.undecoded.len() - cut));
        let text = output::log_text(&String::from_utf8_lossy(&whole).replace("\r\n", "\n"));
        match text.rsplit_once('\n') {
            Some((_, rest)) => self.unfinished = rest.into(),
            None => self.unfinished += &text,
        }
        if self.unfinished.len() > PROMPT_BYTES_MAX {
            self.unfinished.clear();
        }
        output::raw(text.as_bytes())
    }

    /// Returns `true` if the user's last command names `edit`.
    pub(super) fn has_asked_for_editor(&self) -> bool {
        self.has_asked_for_editor
    }

    pub(super) fn read(&mut self) -> io::Result<Input> {
        let prompt = std::mem::take(&mut self.unfinished);
        let input = self.read_after(&prompt)?;
        let names_edit = matches!(&input, Input::Text(line)
            if line.split(|byte| !byte.is_ascii_alphanumeric()).any(|word| word == b"edit"));
        self.has_asked_for_editor =
            names_edit || self.has_asked_for_editor && prompt == CONTINUATION;
        Ok(input)
    }

    fn read_after(&mut self, prompt: &str) -> io::Result<Input> {
        let Some(editor) = &mut self.editor else {
            let mut line = Vec::new();
            io::stdin().lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
            output::raw(b"\n")?;
            return Ok(Input::Text(line));
        };
        if let Some(line) = self.pasted.front() {
            output::say(line)?;
        } else {
            // The editor draws the prompt again.
            output::raw(b"\r")?;
            match editor.readline(prompt) {
                Ok(text) => self.pasted.extend(text.split('\n').map(String::from)),
                // Only the end of the input makes the shell drop an unfinished command.
                Err(ReadlineError::Interrupted) if prompt != CONTINUATION => {
                    return Ok(Input::Interrupt);
                }
                // Without its terminal, the shell ends as usual, and saves the patch.
                Err(_) => {}
            }
        }
        Ok(Input::Text(self.pasted.pop_front().map_or(Vec::new(), |line| (line + "\n").into())))
    }
}

struct Completion<'s>(&'s Session);

impl Completer for Completion<'_> {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let is_separator = |character| " \t;|&<>()='\"".contains(character);
        let start = line[..cursor].rfind(is_separator).map_or(0, |separator| separator + 1);
        let before = line[..start].trim_end();
        let is_command = before.is_empty() || before.ends_with([';', '|', '&', '(']);
        self.0.keyboard().send(&Input::Complete { word: line[start..cursor].into(), is_command });
        let Event::Completions(mut names) = self.0.next_event()? else {
            return Ok((start, Vec::new()));
        };
        // A foreign name must not become a command.
        let is_plain =
            |character: char| character.is_alphanumeric() || "_-+./,@:".contains(character);
        names.retain(|name| name.chars().all(is_plain));
        Ok((start, names))
    }
}

impl Hinter for Completion<'_> {
    type Hint = String;
}

impl Highlighter for Completion<'_> {}

impl Validator for Completion<'_> {}

impl rustyline::Helper for Completion<'_> {}
