//! The layout of all pages, and the elements that several pages share.
//!
//! [`maud`] escapes all text. Untrusted text passes through [`output::plain`] first, which makes
//! control characters visible.

use difference::{Row, RowKind};
use maud::{DOCTYPE, Markup, PreEscaped, Render, html};
use protocol::{id::ActionId, name::Name};
use report::{
    exit::CliError,
    findings::Finding,
    output::{self, Line, Style},
};

pub(super) const STYLE: &str = themed!("style.css");
pub(super) const SCRIPT: &str = include_str!("live.js");
pub(super) const ICON: &str = include_str!("../../../page/web/icon.svg");

/// The entries in the navigation bar, each with its path and title.
const PAGES: [(&str, &str); 7] = [
    ("/", "Overview"),
    ("/packages", "Packages"),
    ("/disagreements", "Disagreements"),
    ("/attesters", "Builders"),
    ("/builds", "Builds"),
    ("/policy", "Policy"),
    ("/peers", "Peers"),
];

/// Maximum length of untrusted text, in characters. The rest is not shown.
const TEXT_CHARS_MAX: usize = 4096;

/// Maximum number of problems on a page.
const PROBLEMS_MAX: usize = 10;

/// Untrusted text, which is truncated and escaped when it is rendered.
pub struct Plain<T>(pub T);

impl<T: AsRef<str>> Render for Plain<T> {
    fn render_to(&self, buffer: &mut String) {
        let text = self.0.as_ref();
        let cut = text.char_indices().nth(TEXT_CHARS_MAX).map_or(text.len(), |(at, _)| at);
        output::plain(&text[..cut]).render_to(buffer);
        if cut < text.len() {
            buffer.push('…');
        }
    }
}

/// Maximum length of an id in a sentence, in characters. Its title has all of it.
const ID_CHARS_MAX: usize = 16;

/// Renders a message that was written for a terminal. Ids and the parts in backticks become code.
pub(super) fn prose(text: &str) -> Markup {
    let is_id = |word: &str| {
        word.len() > 50 && word.split_once(':').is_some_and(|(prefix, _)| prefix.len() == 3)
    };
    let start: String = text.chars().take(TEXT_CHARS_MAX).collect();
    html! {
        @for (n, part) in start.split('`').enumerate() {
            @if n % 2 == 1 { code { (Plain(part)) } } @else {
                @for word in part.split_inclusive(' ') {
                    @match word.get(..ID_CHARS_MAX).filter(|_| is_id(word)) {
                        Some(short) => {
                            @let id = word.trim_end_matches([' ', ':', ',', ';', '.', ')']);
                            code title=(Plain(id)) { (Plain(short)) "…" } (word[id.len()..])
                        },
                        None => (Plain(word)),
                    }
                }
            }
        }
        @if start.len() < text.len() { "…" }
    }
}

/// Returns the name of a step for a title.
pub(super) fn title(finding: &Finding) -> String {
    match finding.part_of.is_none() && finding.disagreement.package == Name::unknown() {
        true => "an unnamed build".into(),
        false => output::plain(&finding.title()),
    }
}

/// Renders a page. `section` is the path of its entry in the navigation bar. If `live` is set, the
/// page refreshes itself.
pub(super) fn frame(title: &str, section: &str, live: bool, body: &Markup) -> Markup {
    let machine = platform::host::name();
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Assize" }
                link rel="icon" href="/icon.svg";
                link rel="stylesheet" href="/style.css";
                @if live { script src="/live.js" defer {} }
            }
            body {
                a.skip href="#content" { "Skip to the content" }
                header {
                    nav aria-label="Pages" {
                        strong { "Assize" @if let Some(name) = machine { small { " on " (Plain(name)) } } }
                        @for (address, name) in PAGES {
                            a href=(address) aria-current=[(address == section).then_some("page")] { (name) }
                        }
                    }
                }
                main id="content" tabindex="-1" data-live[live] {
                    h1 { (title) }
                    (body)
                }
            }
        }
    }
}

/// Renders a page as a single file without external resources.
pub fn standalone(title: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style { (PreEscaped(STYLE)) }
            }
            body { main { h1 { (title) } (body) } }
        }
    }
}

/// Renders an error with its hint.
pub(super) fn failed(error: &CliError) -> Markup {
    let (what, hint) = error.summary();
    html! {
        p.error role="alert" { (prose(&what)) }
        @if let Some(hint) = hint { p.sentence { (prose(hint)) } }
    }
}

/// Renders the conditions that `assize node status` lists, or says that there are none.
pub(super) fn problems(all: &[String]) -> Markup {
    html! {
        @if all.is_empty() { p.health { (styled(Style::Good, "✔")) " This machine has no problems." } } @else {
            section.problems.card aria-label="Problems" {
                h2 { (output::count(all.len(), "problem")) }
                ul { @for text in all.iter().take(PROBLEMS_MAX) { li { (styled(Style::Error, "✘")) " " (prose(text)) } } }
                @if all.len() > PROBLEMS_MAX { p { "The others are in the list of " a href="/disagreements" { "disagreements" } "." } }
            }
        }
    }
}

fn class(style: Style) -> &'static str {
    match style {
        Style::Error => "error",
        Style::Hint => "hint",
        Style::Good => "good",
        Style::Busy => "busy",
        Style::Dim => "dim",
        Style::Bold => "bold",
    }
}

/// Renders text in the given style.
pub(crate) fn styled(style: Style, text: &str) -> Markup {
    html! { span class=(class(style)) { (prose(text)) } }
}

pub(crate) fn line(line: &Line) -> Markup {
    html! {
        @for (style, text) in &line.parts {
            @match style {
                Some(style) => (styled(*style, text)),
                None => (prose(text)),
            }
        }
    }
}

/// Renders the lines of a report as a list.
pub fn lines<'l>(all: impl IntoIterator<Item = &'l Line>) -> Markup {
    html! {
        ul.lines.card {
            @for one in all { li class={ "d" (one.depth.min(8)) } { (line(one)) } }
        }
    }
}

/// Renders the name of a package.
pub(super) fn package(name: &Name) -> Markup {
    html! { @if *name == Name::unknown() { span.dim { "unnamed" } } @else { (Plain(name.as_str())) } }
}

/// Renders a link to an action's page.
pub(super) fn action(action: &str) -> Markup {
    let short = action.get(..16).unwrap_or(action);
    html! { a href={ "/packages/" (action) } title=(action) { code { (short) "…" } } }
}

/// Parses an action id from a URL.
pub(super) fn parse(text: &str) -> Result<ActionId, CliError> {
    text.parse().map_err(|error: protocol::id::IdError| {
        CliError::from_error(report::exit::Code::NotFound, &error).hint("go back and follow a link")
    })
}

/// Renders a table, unless it is empty. A phone shows its rows as paragraphs, without the heads.
pub(crate) fn table(caption: &str, heads: &[&str], rows: &[Markup]) -> Markup {
    html! { @if !rows.is_empty() { div.stacked { (columns(caption, heads, rows)) } } }
}

fn columns(caption: &str, heads: &[&str], rows: &[Markup]) -> Markup {
    html! {
        div.scroll role="region" aria-label=(caption) tabindex="0" {
            table {
                caption { (caption) }
                thead { tr { @for head in heads { th scope="col" { (head) } } } }
                tbody { @for row in rows { tr { (row) } } }
            }
        }
    }
}

/// Renders the last `lines_max` lines of a log.
pub(super) fn log(name: &str, text: &[u8], lines_max: usize) -> Markup {
    let text = String::from_utf8_lossy(text);
    let lines: Vec<_> = text.lines().collect();
    html! {
        div.log tabindex="0" role="region" aria-label=(name) {
            @for line in &lines[lines.len().saturating_sub(lines_max)..] { (Plain(line)) "\n" }
        }
    }
}

/// Renders links to the previous and the next page of a long list. The page number is appended to
/// `address`.
pub(super) fn parts(address: &str, part: usize, total: usize) -> Markup {
    html! {
        @if total > 1 {
            nav.parts aria-label="Pages of the list" {
                @if part > 1 { a rel="prev" href={ (address) (part - 1) } { "Previous" } }
                span { "Page " (part) " of " (total) }
                @if part < total { a rel="next" href={ (address) (part + 1) } { "Next" } }
            }
        }
    }
}

/// Renders a side-by-side comparison of two archives.
pub fn side_by_side(left: &str, right: &str, rows: &[Row]) -> Markup {
    let mut shown = Vec::new();
    let mut at = 0;
    while let Some(row) = rows.get(at) {
        let side = |place| rows[at..].iter().take_while(move |row| row.kind == place);
        match row.kind {
            RowKind::Heading => {
                shown.push(
                    html! { td.above colspan="2" class={ "d" (row.depth.min(8)) } { (Plain(&row.text)) } },
                );
                at += 1;
            }
            RowKind::Common => {
                shown.push(html! { td { (Plain(&row.text)) } td { (Plain(&row.text)) } });
                at += 1;
            }
            RowKind::Left | RowKind::Right => {
                let lefts: Vec<_> = side(RowKind::Left).collect();
                let rights: Vec<_> = rows[at + lefts.len()..]
                    .iter()
                    .take_while(|row| row.kind == RowKind::Right)
                    .collect();
                for n in 0..lefts.len().max(rights.len()) {
                    let cell = |row: Option<&&Row>, sign: &str, class: &str| {
                        html! {
                            @match row {
                                Some(row) => td class=(class) { span.sign { (sign) } (Plain(&row.text)) },
                                None => td {},
                            }
                        }
                    };
                    shown.push(
                        html! { (cell(lefts.get(n), "−", "left")) (cell(rights.get(n), "+", "right")) },
                    );
                }
                at += lefts.len() + rights.len();
            }
        }
    }
    html! { div.diff { (columns("Side-by-side comparison", &[left, right], &shown)) } }
}
