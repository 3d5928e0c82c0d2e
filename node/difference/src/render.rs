//! Formats a difference as rows for display, and renders the rows as text.
//!
//! A [`Difference`] contains only escaped text from the archives, and this module adds only fixed
//! text. The rows are therefore safe to print on a terminal.

use std::fmt::{self, Display};

use super::{
    Bytes, Change, Code, Content, Detail, Difference, Field, Hunk, Item, ItemKind, Kind, LineKind,
    MemberChange, Members, Section, Side, Sides, Text, Wasm, Window, elf,
};

/// The kind of a row in a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowKind {
    /// A heading or a note.
    Heading,
    /// Content that is in both archives.
    Common,
    /// Content that is only in the first archive.
    Left,
    /// Content that is only in the second archive.
    Right,
}

/// A row of a difference, for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Indentation level.
    pub depth: usize,
    pub kind: RowKind,
    /// Text of the row, without line breaks.
    pub text: String,
}

impl Difference {
    /// Returns the whole difference as rows, in order.
    pub fn rows(&self) -> Vec<Row> {
        let mut page = RowWriter { rows: Vec::new(), depth: 0 };
        page.difference(self);
        page.rows
    }
}

impl Display for Difference {
    /// Writes at least one line for each entry, followed by indented details.
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows().iter().try_for_each(|row| {
            let indent = row.depth * 2;
            let sign = match row.kind {
                RowKind::Heading => "",
                RowKind::Common => " ",
                RowKind::Left => "-",
                RowKind::Right => "+",
            };
            writeln!(to, "{:indent$}{sign}{}", "", row.text)
        })
    }
}

struct RowWriter {
    rows: Vec<Row>,
    depth: usize,
}

impl RowWriter {
    fn line(&mut self, line: impl Display) {
        self.row(RowKind::Heading, line);
    }

    fn row(&mut self, kind: RowKind, text: impl Display) {
        self.rows.push(Row { depth: self.depth, kind, text: text.to_string() });
    }

    fn inside(&mut self, write: impl FnOnce(&mut Self)) {
        self.depth += 1;
        write(self);
        self.depth -= 1;
    }

    fn difference(&mut self, difference: &Difference) {
        for entry in &difference.entries {
            self.line(&entry.path);
            self.inside(|page| entry.changes.iter().for_each(|change| page.change(change)));
        }
        self.omitted(difference.omitted, "entries that differ");
    }

    fn omitted(&mut self, count: u64, items: &str) {
        if count > 0 {
            self.line(format_args!("… and {count} more {items}"));
        }
    }

    fn change(&mut self, change: &Change) {
        match change {
            Change::Only { side, kind, size } => {
                let size = match kind {
                    Kind::File | Kind::Symlink => bytes(*size),
                    Kind::Directory => format!("{size} entries below it"),
                };
                self.line(format_args!("only on the {}: a {}, {size}", side, noun(*kind)));
            }
            Change::Kind(Sides { left, right }) => {
                self.line(format_args!(
                    "a {} on the left, a {} on the right",
                    noun(*left),
                    noun(*right)
                ));
            }
            Change::Target(targets) => self.sides("symlink to ", targets),
            Change::Executable(Sides { left, .. }) => {
                let side = if *left { Side::Left } else { Side::Right };
                self.line(format_args!("executable only on the {}", side));
            }
            Change::Content(content) => self.content(content),
        }
    }

    fn sides(&mut self, prefix: &str, Sides { left, right }: &Sides<String>) {
        self.row(RowKind::Left, format_args!(" {prefix}{left}"));
        self.row(RowKind::Right, format_args!(" {prefix}{right}"));
    }

    fn content(&mut self, content: &Content) {
        match content {
            Content::Text(text) => self.text(text),
            Content::Wasm(wasm) => self.wasm(wasm),
            Content::Members(members) => self.members(members),
            Content::Tree(difference) => {
                self.line("nested archives differ:");
                self.inside(|page| page.difference(difference));
            }
            Content::Bytes(found) => self.bytes(found),
            Content::Unopened { lengths } => {
                self.line(format_args!(
                    "contents differ, {}; not compared in detail",
                    both(lengths)
                ));
            }
        }
    }

    fn text(&mut self, text: &Text) {
        text.hunks.iter().for_each(|hunk| self.hunk(hunk));
        let Sides { left, right } = text.omitted;
        if left + right > 0 {
            self.line(format_args!(
                "… and {left} more lines only on the left, {right} only on the right"
            ));
        }
        if text.uncompared.left + text.uncompared.right > 0 {
            self.line(format_args!(
                "… the rest of the text was not compared: {}",
                both(&text.uncompared)
            ));
        }
    }

    fn hunk(&mut self, hunk: &Hunk) {
        let count = |other| hunk.lines.iter().filter(|line| line.kind != other).count();
        let (left, right) = (count(LineKind::Right), count(LineKind::Left));
        self.line(format_args!(
            "@@ -{},{left} +{},{right} @@",
            hunk.starts.left, hunk.starts.right
        ));
        for line in &hunk.lines {
            let kind = match line.kind {
                LineKind::Common => RowKind::Common,
                LineKind::Left => RowKind::Left,
                LineKind::Right => RowKind::Right,
            };
            let (mut before, mut after) = (String::new(), String::new());
            if line.before > 0 {
                before = format!("[… {} …] ", bytes(line.before));
            }
            if line.after > 0 {
                after = format!(" [… {} …]", bytes(line.after));
            }
            self.row(kind, format_args!("{before}{}{after}", line.text));
            if !line.ended {
                self.line("\\ no newline at the end of the file");
            }
        }
    }

    fn members(&mut self, members: &Members) {
        let is_executable = members.members.iter().any(|member| {
            member.name.starts_with(elf::FUNCTION) || member.name.starts_with(elf::SECTION)
        });
        let noun = if is_executable { "" } else { "member " };
        let others = if is_executable {
            "functions and sections that differ, perhaps only in addresses"
        } else {
            "members that differ"
        };

        for member in &members.members {
            self.line(format_args!("{noun}{}", member.name));
            self.inside(|page| match &member.change {
                MemberChange::Only { side, size } => {
                    page.line(format_args!("only on the {}, {}", side, bytes(*size)));
                }
                MemberChange::Differs { fields, content } => {
                    for Field { name, values } in fields {
                        page.sides(&format!("{name} "), values);
                    }
                    if let Some(content) = content {
                        page.content(content);
                    }
                }
            });
        }
        self.omitted(members.omitted, others);
        if members.reordered {
            self.line("members are in a different order");
        }
    }

    fn wasm(&mut self, wasm: &Wasm) {
        wasm.sections.iter().for_each(|section| self.section(section));
        self.omitted(wasm.omitted_sections, "sections that differ");
        for tally in &wasm.tallies {
            let of_kind = wasm.items.iter().filter(|item| item.kind == tally.kind);
            let mut shown = 0;
            for item in of_kind {
                self.item(item);
                shown += 1;
            }
            self.omitted(
                tally.count().saturating_sub(shown),
                &format!("{}s that differ", item_noun(tally.kind)),
            );
        }
    }

    fn section(&mut self, section: &Section) {
        let custom = if section.custom { "custom " } else { "" };
        let name = &section.name;
        let lengths = match section.lengths {
            Sides { left: Some(left), right: Some(right) } => both(&Sides { left, right }),
            Sides { left: Some(left), right: None } => format!("only on the left, {}", bytes(left)),
            Sides { left: None, right } => {
                format!("only on the right, {}", bytes(right.unwrap_or(0)))
            }
        };
        let same = if section.renumbered { "; identical except for indices" } else { "" };
        self.line(format_args!("{custom}section {name}: {lengths}{same}"));
        if let Some(found) = &section.bytes {
            self.inside(|page| page.bytes(found));
        }
    }

    fn item(&mut self, item: &Item) {
        let name = if item.name.is_empty() { String::new() } else { format!(" ${}", item.name) };
        let (noun, name) = (item_noun(item.kind), &name);
        match item.indices {
            Sides { left: Some(left), right: Some(right) } if left == right => {
                self.line(format_args!("{noun} {left}{name}"));
            }
            Sides { left: Some(left), right: Some(right) } => {
                self.line(format_args!("{noun} {left}{name}, {right} on the right"));
            }
            Sides { left: Some(left), right: None } => {
                self.line(format_args!("{noun} {left}{name}: only on the left"));
            }
            Sides { left: None, right } => {
                self.line(format_args!("{noun} {}{name}: only on the right", right.unwrap_or(0)));
            }
        }
        self.inside(|page| item.details.iter().for_each(|detail| page.detail(detail)));
    }

    fn detail(&mut self, detail: &Detail) {
        match detail {
            Detail::Declared(said) => self.sides("", said),
            Detail::Bytes(found) => self.bytes(found),
            Detail::Code(code) => self.code(code),
            Detail::Length(lengths) => {
                self.line(format_args!("{}; not disassembled", both(lengths)))
            }
        }
    }

    fn code(&mut self, code: &Code) {
        let number = code.common.saturating_add(1);
        self.line(format_args!(
            "{}; first difference at instruction {number}",
            both(&code.lengths)
        ));
        let shown = code.shown as usize;
        let (before, left) = code.windows.left.split_at(shown.min(code.windows.left.len()));
        let (_, right) = code.windows.right.split_at(shown.min(code.windows.right.len()));
        // Equal instructions after the differing ones are shown as context.
        let pairs = left.iter().rev().zip(right.iter().rev());
        let after = pairs.take_while(|(left, right)| left.text == right.text).count();
        let (left, after) = left.split_at(left.len() - after);
        let right = &right[..right.len() - after.len()];
        let all = [
            (RowKind::Common, before),
            (RowKind::Left, left),
            (RowKind::Right, right),
            (RowKind::Common, after),
        ];
        for (kind, instructions) in all {
            for instruction in instructions {
                self.row(kind, format_args!(" {:#08x}  {}", instruction.at, instruction.text));
            }
        }
    }

    fn bytes(&mut self, found: &Bytes) {
        if let Some(reason) = &found.unread {
            self.line(format_args!("compared as bytes: {reason}"));
        }
        self.line(format_args!(
            "{}; first difference at byte {:#x}",
            both(&found.lengths),
            found.first
        ));
        for (kind, window) in
            [(RowKind::Left, &found.windows.left), (RowKind::Right, &found.windows.right)]
        {
            self.window(kind, window);
        }
    }

    /// Adds rows of 16 bytes, in hexadecimal and as ASCII.
    fn window(&mut self, kind: RowKind, window: &Window) {
        let (digits, _) = window.hex.as_bytes().as_chunks::<2>();
        let bytes: Vec<u8> = digits
            .iter()
            .filter_map(|two| u8::from_str_radix(str::from_utf8(two).ok()?, 16).ok())
            .collect();
        for (n, row) in bytes.chunks(16).enumerate() {
            let hex: Vec<_> = row.iter().map(|byte| format!("{byte:02x}")).collect();
            let to_ascii = |byte: &u8| {
                if byte.is_ascii_graphic() || *byte == b' ' { *byte as char } else { '.' }
            };
            let ascii: String = row.iter().map(to_ascii).collect();
            let at = window.at + 16 * n as u64;
            self.row(kind, format_args!(" {at:#08x}  {:47}  {ascii}", hex.join(" ")));
        }
    }
}

fn noun(kind: Kind) -> &'static str {
    match kind {
        Kind::File => "file",
        Kind::Symlink => "symlink",
        Kind::Directory => "directory",
    }
}

fn item_noun(kind: ItemKind) -> &'static str {
    match kind {
        ItemKind::Import => "import",
        ItemKind::Function => "function",
        ItemKind::Global => "global",
        ItemKind::Export => "export",
        ItemKind::Element => "element segment",
        ItemKind::Data => "data segment",
    }
}

fn bytes(count: u64) -> String {
    format!("{count} bytes")
}

fn both(Sides { left, right }: &Sides<u64>) -> String {
    if left == right {
        format!("{left} bytes on both sides")
    } else {
        format!("{left} and {right} bytes")
    }
}
