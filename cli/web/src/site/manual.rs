//! Turns Markdown files into the pages of a site.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use maud::{DOCTYPE, PreEscaped, html};
use platform::paths::Real as _;
use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};
use report::{
    exit::{CliError, Code},
    file,
};
use url::form_urlencoded::byte_serialize;

use super::MANUAL;

/// Maximum size of one file, in bytes.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// Maximum total size of all files, in bytes.
const TOTAL_BYTES_MAX: usize = 256 << 20;

/// The files of a manual, by their paths in the site.
#[derive(Default)]
pub struct Manual {
    pub first: Option<String>,
    pub files: BTreeMap<String, Vec<u8>>,
}

struct Converter<'c> {
    root: &'c Path,
    title: &'c str,
    /// The packages that have a program.
    programs: &'c [&'c str],
    /// The linked files that are not converted yet.
    queue: Vec<PathBuf>,
}

impl Manual {
    /// Converts a Markdown file, and all files in its directory that links lead to.
    pub fn read(first: &Path, title: &str, programs: &[&str]) -> Result<Self, CliError> {
        let first = first.real()?;
        let root = first.parent().unwrap_or(&first);
        let mut converter = Converter { root, title, programs, queue: vec![first.clone()] };
        let mut manual = Self { first: Some(converter.site_path(&first)), files: BTreeMap::new() };
        let mut total = 0;
        while let Some(path) = converter.queue.pop() {
            let target = converter.site_path(&path);
            if manual.files.contains_key(&target) {
                continue;
            }
            let mut content = file::read(&path, FILE_BYTES_MAX)?;
            if is_markdown(&path) {
                content = converter.page(&path, &protocol::text::decode_lossy(&content)).into();
            }
            total += content.len();
            if total > TOTAL_BYTES_MAX {
                return Err(CliError::new(
                    Code::Failed,
                    format!("the manual exceeds {TOTAL_BYTES_MAX} bytes"),
                ));
            }
            manual.files.insert(target, content);
        }
        Ok(manual)
    }
}

fn is_markdown(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

impl Converter<'_> {
    fn site_path(&self, path: &Path) -> String {
        let path = if is_markdown(path) { path.with_extension("html") } else { path.into() };
        format!("{MANUAL}/{}", platform::paths::with_slashes(path.trim_prefix(self.root)).display())
    }

    /// Returns the new form of a link, and queues its file. Returns `None` if the file is missing,
    /// hidden, or outside the manual.
    fn link(&mut self, page: &Path, top: &str, link: &str) -> Option<String> {
        let (path, fragment) = link.split_at(link.find('#').unwrap_or(link.len()));
        if path.is_empty() || path.contains(':') {
            return Some(link.into());
        }
        let mut path = page
            .parent()?
            .join(platform::paths::from_program(path.replace("%20", " ").as_bytes())?);
        if path.is_dir() {
            path.push("README.md");
        }
        let path = path.real().ok().filter(|path| path.is_file())?;
        if path
            .strip_prefix(self.root)
            .ok()?
            .iter()
            .any(|name| name.as_encoded_bytes().starts_with(b"."))
        {
            return None;
        }
        let link = format!("{top}{}{fragment}", self.site_path(&path));
        self.queue.push(path);
        Some(link)
    }

    /// Converts a Markdown file to HTML, and queues the files that it links to.
    fn page(&mut self, path: &Path, markdown: &str) -> String {
        let top = "../".repeat(self.site_path(path).matches('/').count());
        let options = Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH;
        let events: Vec<_> = Parser::new_ext(markdown, options).collect();
        let mut ids = BTreeMap::<String, usize>::new();
        let mut heading = None;
        // The frames that follow the current code block.
        let mut examples = String::new();
        // `false` inside a link that is left out.
        let mut has_link = false;
        let mut converted = Vec::new();
        for (n, mut event) in events.iter().cloned().enumerate() {
            match &mut event {
                Event::Start(Tag::Heading { id, .. }) => {
                    let text = text_of(&events[n..]);
                    let name = anchor(&text);
                    let count =
                        ids.entry(name.clone()).and_modify(|count| *count += 1).or_default();
                    *id = Some(if *count == 0 { name } else { format!("{name}-{count}") }.into());
                    heading.get_or_insert(text);
                }
                Event::Start(Tag::Image { dest_url, .. }) => {
                    *dest_url = self.link(path, &top, dest_url).unwrap_or_default().into();
                }
                Event::Start(Tag::Link { dest_url, .. }) => {
                    let link = self.link(path, &top, dest_url);
                    has_link = link.is_some();
                    let Some(link) = link else { continue };
                    *dest_url = link.into();
                }
                Event::End(TagEnd::Link) if !has_link => continue,
                Event::Start(Tag::CodeBlock(kind)) => {
                    if matches!(kind, CodeBlockKind::Fenced(language) if matches!(&**language, "console" | "sh"))
                    {
                        examples = text_of(&events[n..])
                            .lines()
                            .flat_map(|line| self.example(&top, line))
                            .collect();
                    }
                    // Keyboards can scroll only elements that have the focus.
                    event = Event::Html("<pre tabindex=\"0\"><code>".into());
                }
                Event::End(TagEnd::CodeBlock) => {
                    event = Event::Html(
                        format!("</code></pre>\n{}", std::mem::take(&mut examples)).into(),
                    );
                }
                Event::Start(Tag::Table(_)) => {
                    converted.push(Event::Html("<div class=\"scroll\" tabindex=\"0\">".into()))
                }
                Event::End(TagEnd::Table) => {
                    converted.push(std::mem::replace(&mut event, Event::Html("</div>".into())))
                }
                _ => {}
            }
            converted.push(event);
        }
        let mut body = String::new();
        pulldown_cmark::html::push_html(&mut body, converted.into_iter());
        self.layout(&top, heading.as_deref().unwrap_or("Manual"), &body)
    }

    /// Renders a whole page around its body.
    fn layout(&self, top: &str, heading: &str, body: &str) -> String {
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    meta http-equiv="Content-Security-Policy" content="script-src 'none'; object-src 'none'";
                    title { (heading) " – " (self.title) }
                    link rel="stylesheet" href={ (top) "style.css" };
                    link rel="icon" href={ (top) "icon.svg" };
                }
                body {
                    header { nav { strong { (self.title) } a href={ (top) "index.html" } { "Packages" } a href={ (top) "index.html#/trust" } { "Trust" } } }
                    main.manual { (PreEscaped(body)) }
                }
            }
        }
        .into()
    }

    /// Returns a frame that runs a command in the tab, if the command needs no shell and no files.
    fn example(&self, top: &str, line: &str) -> Option<String> {
        let command = line.trim_start_matches("$ ").strip_prefix("assize run ")?;
        let (name, args) = command.split_once(" -- ").unwrap_or((command, ""));
        let mut unquoted = args.split('\'').step_by(2);
        if !self.programs.contains(&name)
            || unquoted.any(|part| part.contains(['|', '<', '>', '$', '&', ';', '#', '\\']))
        {
            return None;
        }
        let [name, args] =
            [name, args].map(|text| byte_serialize(text.as_bytes()).collect::<String>());
        let frame = html! {
            details.example {
                summary { "Try " code { (command) } " in this tab" }
                iframe loading="lazy" title=(command) src={ (top) "index.html?embed#/package?name=" (name) "&args=" (args) } {}
            }
        };
        Some(frame.into())
    }
}

/// Returns the text of the heading or the code block that begins with the first event.
fn text_of(events: &[Event<'_>]) -> String {
    let inside = events
        .iter()
        .take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_) | TagEnd::CodeBlock)));
    inside
        .filter_map(|event| {
            if let Event::Text(text) | Event::Code(text) = event { Some(&**text) } else { None }
        })
        .collect()
}

/// Returns the id that Git forges give to a heading.
fn anchor(heading: &str) -> String {
    let kept = heading
        .chars()
        .filter(|character| character.is_alphanumeric() || matches!(character, ' ' | '-' | '_'));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}
