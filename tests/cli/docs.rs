//! Tests that the links, file names and commands in this repository's documentation are valid.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::Mutex,
};

use tests::{Sandbox, repository};

/// A Markdown document.
struct Document {
    /// The targets of all links.
    links: Vec<String>,
    /// The anchors of all headings, as GitHub generates them.
    anchors: BTreeSet<String>,
    /// The code spans, and the lines of code blocks.
    code: Vec<String>,
}

impl Document {
    fn parse(text: &str) -> Self {
        let mut document = Self { links: vec![], anchors: BTreeSet::new(), code: vec![] };
        let mut headings = BTreeMap::new();
        let mut prose = String::new();
        let mut in_block = false;
        for line in text.lines() {
            if line.trim_start().starts_with("```") {
                in_block = !in_block;
            } else if in_block {
                document.code.push(line.to_owned());
            } else {
                if let Some(heading) = line.strip_prefix('#') {
                    let anchor = anchor(heading.trim_start_matches('#').trim());
                    let count: &mut usize = headings.entry(anchor.clone()).or_default();
                    let unique = if *count == 0 { anchor } else { format!("{anchor}-{count}") };
                    document.anchors.insert(unique);
                    *count += 1;
                }
                // A code span or a link may continue on the next line.
                prose.push_str(line);
                prose.push(' ');
            }
        }
        assert!(!in_block, "a code block does not end");
        document.code.extend(prose.split('`').skip(1).step_by(2).map(str::to_owned));
        let targets = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        document.links = targets.map(str::to_owned).collect();
        document
    }

    /// Returns the words in the document's code spans and code blocks, with punctuation stripped.
    fn words(&self) -> BTreeSet<&str> {
        let is_separator =
            |character: char| character.is_whitespace() || "'\"(),;:".contains(character);
        let words = self.code.iter().flat_map(|line| line.split(is_separator));
        // A comment may end with a file name and a full stop.
        words.map(|word| word.trim_end_matches('.')).filter(|word| !word.is_empty()).collect()
    }
}

/// Returns the anchor of a heading.
fn anchor(heading: &str) -> String {
    let kept = heading
        .chars()
        .filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// Returns all files and directories in the repository, relative to its root.
fn files() -> BTreeSet<PathBuf> {
    let root = repository();
    let mut files = BTreeSet::new();
    let mut directories = vec![root.clone()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.ends_with(".git") || path.ends_with("target") {
                continue;
            }
            files.insert(path.strip_prefix(&root).expect("below the root").to_owned());
            if path.is_dir() {
                directories.push(path);
            }
        }
    }
    files
}

/// Returns the paths of all documents.
fn documents(files: &BTreeSet<PathBuf>) -> Vec<&Path> {
    let all = files.iter().map(PathBuf::as_path);
    let documents: Vec<_> =
        all.filter(|path| path.extension().is_some_and(|extension| extension == "md")).collect();
    assert!(documents.len() > 15, "only {documents:?}");
    documents
}

fn read(path: &Path) -> Document {
    Document::parse(&fs::read_to_string(repository().join(path)).expect("a document"))
}

#[test]
fn links_lead_to_existing_files_and_headings() {
    let mut broken = Vec::new();
    for path in documents(&files()) {
        for link in read(path).links.iter().filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => path.to_owned(),
                _ => path.parent().expect("a file").join(file),
            };
            let is_valid = repository().join(&target).exists()
                && (anchor.is_empty() || read(&target).anchors.contains(anchor));
            if !is_valid {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// A word counts as a file name if it begins with a directory of the repository, or ends in `.rs`.
/// For Rust files, a path suffix is enough.
#[test]
fn named_files_exist() {
    let files = files();
    let is_path = |word: &str| {
        let is_plain = word
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || "_-./".contains(character));
        let first = word.split_once('/').map(|(first, _)| Path::new(first));
        is_plain && (word.ends_with(".rs") || first.is_some_and(|first| files.contains(first)))
    };
    // The name of a test group looks like a path.
    let claims = fs::read_to_string(repository().join("tests/proofs.toml")).unwrap();
    let exists = |word: &str| {
        files.contains(Path::new(word))
            || claims.contains(&format!("[proofs.\"{word}\"]"))
            || word.ends_with(".rs") && files.iter().any(|file| file.ends_with(word))
    };
    let mut missing = Vec::new();
    for path in documents(&files) {
        let document = read(path);
        let words = document.words().into_iter().filter(|word| is_path(word) && !exists(word));
        missing.extend(words.map(|word| format!("{}: {word}", path.display())));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

/// Returns the help text of a command, or `None` if the command does not exist.
fn help(command: &[&str]) -> Option<String> {
    static KNOWN: Mutex<BTreeMap<String, Option<String>>> = Mutex::new(BTreeMap::new());

    let mut known = KNOWN.lock().unwrap();
    let text = known.entry(command.join(" ")).or_insert_with(|| {
        let sandbox = Sandbox::new(env!("CARGO_BIN_EXE_assize"));
        let output = sandbox.run(command.iter().chain(&["--help"]));
        (output.code == 0).then_some(output.out)
    });
    text.clone()
}

/// Returns the first error in a line of code that begins with `assize`: an unknown command or
/// option.
fn command_error(line: &str) -> Option<String> {
    let (_, command) = line.split_once("$ ").unwrap_or(("", line));
    let words: Vec<_> = command.strip_prefix("assize ")?.split_whitespace().collect();
    let words = words.split(|word| ["--", "#", "|", ">"].contains(word)).next()?;
    let is_name = |word: &&str| {
        word.chars().all(|character| character.is_ascii_lowercase() || character == '-')
    };
    // This is not a command but the first line of a file format, such as `assize trace 1`.
    if words.get(1).is_some_and(|word| word.parse::<u32>().is_ok()) {
        return None;
    }
    let name = words.first().filter(|word| is_name(word) && !word.starts_with('-'))?;
    let Some(mut text) = help(&[name]) else { return Some(format!("no command `{name}`")) };
    if let Some(subcommand) =
        words.get(1).filter(|word| is_name(word) && text.contains(" <COMMAND>\n"))
    {
        match help(&[name, subcommand]) {
            Some(help) => text = help,
            None => return Some(format!("no command `{name} {subcommand}`")),
        }
    }
    let options = words.iter().filter(|word| word.starts_with('-') && word.len() > 1);
    let mut options = options.map(|option| option.split('=').next().unwrap_or(option));
    let known: BTreeSet<_> = text
        .split(|character: char| character.is_whitespace() || ",[".contains(character))
        .collect();
    options.find(|option| !known.contains(option)).map(|option| format!("no option `{option}`"))
}

/// Returns the commands inside each `$(...)` of a line, and the line without them.
fn separate_commands(line: &str) -> Vec<String> {
    let mut outer = line.to_owned();
    let mut commands = Vec::new();
    while let Some(start) = outer.rfind("$(") {
        let end = outer[start..].find(')').map_or(outer.len(), |len| start + len + 1);
        commands.push(outer[start + 2..end].trim_end_matches(')').into());
        outer.replace_range(start..end, "VALUE");
    }

    commands.push(outer);
    commands
}

#[test]
fn commands_and_options_exist() {
    let mut errors = Vec::new();
    // Skip the changelog, because it mentions commands that no longer exist.
    for path in documents(&files()).into_iter().filter(|path| !path.ends_with("CHANGELOG.md")) {
        let code: BTreeSet<_> = read(path).code.into_iter().collect();
        let found = code
            .iter()
            .flat_map(|line| line.split([';', '&']))
            .flat_map(separate_commands)
            .filter_map(|line| Some((command_error(line.trim())?, line)));
        errors.extend(found.map(|(error, line)| format!("{}: {error}: {line}", path.display())));
    }
    assert!(errors.is_empty(), "{errors:#?}");
}

#[test]
fn all_kinds_of_json_output_are_documented() {
    let text = |path: &Path| fs::read_to_string(repository().join(path)).unwrap_or_default();
    let code: String =
        files().iter().filter(|path| path.starts_with("cli")).map(|path| text(path)).collect();
    let calls = ["output::json(", "output::envelope("].map(|call| code.split(call).skip(1));
    let kinds: BTreeSet<_> = calls
        .into_iter()
        .flatten()
        .filter_map(|rest| rest.trim_start().strip_prefix('"')?.split('"').next())
        .collect();
    assert!(kinds.len() > 40, "only {kinds:?}");
    let page = text(Path::new("docs/json.md"));
    let missing: Vec<_> =
        kinds.iter().filter(|kind| !page.contains(&format!("\n| `{kind}` |"))).collect();
    assert!(missing.is_empty(), "docs/json.md lacks {missing:?}");
}

#[test]
fn messages_of_the_troubleshooting_page_exist() {
    let text = |path: &Path| std::fs::read_to_string(repository().join(path)).unwrap_or_default();
    let is_source = |path: &PathBuf| {
        !path.starts_with("tests")
            && path.extension().is_some_and(|kind| kind == "rs" || kind == "sh")
    };
    let sources: String = files().into_iter().filter(is_source).map(|path| text(&path)).collect();
    let page = text("docs/troubleshooting.md".as_ref());
    let messages = Vec::from_iter(
        page.lines().filter_map(|line| line.strip_prefix("| \"")?.split('"').next()),
    );
    assert!(messages.len() > 20);
    for message in messages {
        assert!(sources.contains(message), "no program says `{message}`");
    }
}

#[test]
fn anchors_are_those_of_github() {
    assert_eq!(anchor("Run a `node`, and stop it"), "run-a-node-and-stop-it");
    assert_eq!(anchor("7.2.1 Order of fixtures"), "721-order-of-fixtures");
    let document = Document::parse("# A b\n```\n# no heading\n```\n## A b\n[c](d.md#e)\n`f\ng`\n");
    assert_eq!(document.anchors, BTreeSet::from(["a-b".into(), "a-b-1".into()]));
    assert_eq!(document.links, ["d.md#e"]);
    assert_eq!(document.words(), BTreeSet::from(["#", "f", "g", "heading", "no"]));
}

#[test]
fn group_client_cannot_evaluate_or_execute() {
    let mut cargo = std::process::Command::new("cargo");
    cargo.args(["tree", "--offline", "--package=sync", "--edges=normal", "--prefix=none"]);
    cargo.current_dir(repository());
    let tree = tests::run_command(cargo).out;

    let crates = Vec::from_iter(tree.lines().filter_map(|line| line.split(' ').next()));
    assert!(crates.contains(&"trust"), "{tree}");
    for name in ["node", "eval", "exec", "run", "sandbox", "wasmtime", "jrsonnet-evaluator"] {
        assert!(!crates.contains(&name), "`sync` depends on `{name}`");
    }
}

#[test]
fn crates_import_only_later_rows_of_the_architecture() {
    let page = fs::read_to_string(repository().join("docs/contributing/architecture.md")).unwrap();
    let rows =
        Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()));
    let order = [&["tests", "simulations"][..], &rows].concat();
    let mut cargo = std::process::Command::new("cargo");
    cargo.args(["metadata", "--no-deps", "--format-version=1"]).current_dir(repository());
    let metadata: serde_json::Value = serde_json::from_str(&tests::run_command(cargo).out).unwrap();
    let row = |path: &str| {
        let path =
            Path::new(path).strip_prefix(metadata["workspace_root"].as_str().unwrap()).unwrap();
        order
            .iter()
            .position(|directory| Path::new(directory) == path)
            .unwrap_or_else(|| panic!("no row for {path:?}"))
    };
    for package in metadata["packages"].as_array().unwrap() {
        let own = row(package["manifest_path"].as_str().unwrap().trim_end_matches("/Cargo.toml"));
        let needed = package["dependencies"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|dependency| dependency["kind"].is_null());
        for other in needed.filter_map(|dependency| dependency["path"].as_str()).map(row) {
            assert!(own < other, "{} imports {}", order[own], order[other]);
        }
    }
}
