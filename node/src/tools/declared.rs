//! The access that a project declares for its pinned tools, in `assize-tools/access.txt`.
//!
//! Each line has a command, an option of `assize allow`, and its value, as in `make env STAGE`. No
//! program can write to that directory, and earlier versions of Assize read only its JSON files.

use std::{
    collections::BTreeMap,
    env, fs, io,
    path::{Component, Path, PathBuf},
};

use access::{Access, Meaning, Permission};
use local::document;
use platform::paths::{Real as _, from_program, to_program, with_slashes};
use protocol::{format::Format, name::Name};

use super::{
    DIRECTORY,
    reading::{damaged, read_file},
};

pub const FILE: &str = "access.txt";
const FORMAT: Format = Format { name: "list of access", version: 1 };

/// Begins the line with the version. A file without that line has version 1.
const HEADER: &str = "assize access ";

/// Maximum number of permissions. A colleague must be able to review all of them.
const PERMISSIONS_MAX: usize = 256;

/// Maximum length of a path, in bytes.
const PATH_BYTES_MAX: usize = 4096;

/// Maximum effort for resolving all paths of a file. Each lookup costs its path's length and
/// [`LOOKUP_EFFORT`]. The shell's hook reads the file of any checkout, which may have long chains of
/// symlinks.
const EFFORT_MAX: usize = 4 << 20;
const LOOKUP_EFFORT: usize = 256;

/// The permissions of each command. Their paths are those on this machine, without symlinks.
pub type Declared = BTreeMap<Name, Access>;

struct Line {
    command: Name,
    permission: Permission,
}

pub fn path(project: &Path) -> PathBuf {
    project.join(DIRECTORY).join(FILE)
}

fn read_text(project: &Path) -> io::Result<Option<String>> {
    // With pinned tools in format 1, nothing else has checked the directory.
    if !project.join(DIRECTORY).symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
        return Ok(None);
    }
    read_file(&path(project))
}

pub(super) fn read(project: &Path) -> io::Result<Declared> {
    let text = read_text(project)?.unwrap_or_default();
    parse(project, &text).map_err(damaged(&path(project)))
}

fn parse(project: &Path, text: &str) -> io::Result<Declared> {
    let mut declared = Declared::new();
    let mut count = 0;
    let mut effort = 0;
    for (text, number) in protocol::text::unix_lines(text).lines().zip(1..) {
        let line = parse_line(project, text, &mut effort)
            .map_err(|why| io::Error::other(format!("line {number}: {why}")))?;
        let Some(Line { command, permission }) = line else { continue };

        count += 1;
        if count > PERMISSIONS_MAX {
            return Err(io::Error::other(format!(
                "it has more than {PERMISSIONS_MAX} permissions"
            )));
        }
        declared.entry(command).or_default().insert(permission);
    }
    Ok(declared)
}

fn parse_line(project: &Path, text: &str, effort: &mut usize) -> Result<Option<Line>, String> {
    let text = text.trim();
    if text.is_empty() || text.starts_with('#') {
        return Ok(None);
    }
    if let Some(Ok(version)) = text.strip_prefix(HEADER).map(str::parse) {
        return FORMAT.check(version).map(|_| None).map_err(|error| error.to_string());
    }
    if text.starts_with("<<<<<<<") {
        return Err(
            "remove the markers of this merge conflict, and keep the lines of both sides".into()
        );
    }

    let incomplete = "expected a command, a kind of access and a value, as in `make env STAGE`";
    let (command, rest) = text.split_once(char::is_whitespace).ok_or(incomplete)?;
    let (option, value) = rest.trim_start().split_once(char::is_whitespace).ok_or(incomplete)?;
    let command = Name::new(command).map_err(|error| error.to_string())?;

    // People copy these from a hint, with its dashes and its quotes.
    let option = option.trim_start_matches("--");
    let value = parse_value(value.trim_start())?;
    if option == "env" && value.starts_with("ASSIZE_") {
        return Err("a project cannot ask for Assize's own variables".into());
    }

    let permission = if option == "read" || option == "write" {
        let path = access::expand(value, env::home_dir().as_deref())
            .ok_or("you have no home directory")?;
        Permission::from_option(
            option,
            &resolve(&project.join(path), effort).map_err(|error| error.to_string())?,
        )?
    } else {
        Permission::from_option(option, value)?
    };
    Ok(Some(Line { command, permission }))
}

/// Returns the value at the start of `text` without its quotes. Only a comment may follow.
fn parse_value(text: &str) -> Result<&str, &'static str> {
    let quoted =
        ['\'', '"'].into_iter().find_map(|quote| text.strip_prefix(quote)?.split_once(quote));
    let (value, rest) = quoted.or(text.split_once(char::is_whitespace)).unwrap_or((text, ""));

    if value.contains('$') && !text.starts_with('\'') {
        return Err(
            "variables are not expanded; write `~` for the home directory, or use single quotes",
        );
    }
    if !rest.is_empty() && !rest.trim_start().starts_with('#') {
        return Err("write one value in each line, and put quotes around a value with spaces");
    }
    Ok(value)
}

/// Returns a path as a permission has it. Symlinks are resolved now, because the user agrees to what
/// they lead to now. The path may lie in directories that do not exist yet.
pub fn real_path(path: &Path) -> io::Result<String> {
    resolve(path, &mut 0)
}

fn resolve(path: &Path, effort: &mut usize) -> io::Result<String> {
    let path = std::path::absolute(path)?;
    if path.as_os_str().len() > PATH_BYTES_MAX {
        return Err(io::Error::other(format!("the path is longer than {PATH_BYTES_MAX} bytes")));
    }

    let mut found = None;
    for start in path.ancestors() {
        let real = run::real_path_while(start, |visited| {
            *effort += LOOKUP_EFFORT + visited.as_os_str().len();
            *effort <= EFFORT_MAX
        });
        if *effort > EFFORT_MAX {
            return Err(io::Error::other("the paths lead through too many directories"));
        }
        if let (Ok(real), Ok(rest)) = (real, path.strip_prefix(start)) {
            found = Some(real.iter().chain(rest).collect::<PathBuf>());
            break;
        }
    }

    let real = to_program(&found.ok_or(io::ErrorKind::NotFound)?).into_os_string();
    real.into_string().map_err(|_| io::Error::other("the path is not UTF-8"))
}

/// Returns a path in the form that is right on a colleague's machine too.
fn portable(project: &Path, real: &str) -> Option<String> {
    let path = from_program(real.as_bytes())?;
    let home = env::home_dir().and_then(|home| home.real().ok());
    // A directory beside the checkout is usually another checkout, unless both are directly in the home.
    let parent = project
        .parent()
        .filter(|parent| home.as_ref().is_none_or(|home| !home.starts_with(parent)));

    let starts = [
        (Some(project), Component::CurDir.as_os_str()),
        (parent, "..".as_ref()),
        (home.as_deref(), "~/".as_ref()),
    ];
    let short = starts.into_iter().find_map(|(directory, name)| {
        Some(Path::new(name).join(path.strip_prefix(directory?).ok()?))
    })?;
    with_slashes(&short).to_str().map(String::from)
}

fn format_path(project: &Path, real: &str) -> String {
    let path = portable(project, real).unwrap_or(real.into());
    if parse_value(&path) == Ok(&path) && !path.ends_with(char::is_whitespace) {
        return path;
    }

    let quote = if path.contains('\'') { '"' } else { '\'' };
    format!("{quote}{path}{quote}")
}

fn format_line(project: &Path, command: &Name, permission: &Permission) -> io::Result<String> {
    let rest = match permission.meaning() {
        Meaning::Read(path) => format!("read {}", format_path(project, path)),
        Meaning::Write(path) => format!("write {}", format_path(project, path)),
        Meaning::Variable(name) => format!("env {name}"),
        Meaning::AllVariables => "env *".into(),
        Meaning::Without(command) => format!("without {command}"),
        Meaning::Listen(address) => format!("listen {address}"),
        Meaning::Connect(destination) => format!("connect {destination}"),
        Meaning::Settings(_) | Meaning::Everything | Meaning::CurrentDirectory => {
            return Err(io::Error::other(format!("a project cannot ask to {permission}")));
        }
    };
    Ok(format!("{command} {rest}"))
}

/// Changes the permissions of one command. Comments and all other lines stay as they are.
pub(crate) fn change(
    project: &Path,
    command: &Name,
    change: impl FnOnce(&mut Access),
) -> io::Result<()> {
    // Some shared file systems have no locks, so the change goes ahead without one.
    let _turn = platform::locks::hold(project);
    let mut missing = read(project)?.remove(command).unwrap_or_default();
    change(&mut missing);

    let old = read_text(project)?.unwrap_or(format!("{HEADER}{}", FORMAT.version));
    let mut lines = Vec::from_iter(protocol::text::unix_lines(&old).lines().map(String::from));
    lines.retain(|text| match parse_line(project, text, &mut 0) {
        Ok(Some(line)) if line.command == *command => missing.remove(&line.permission),
        _ => true,
    });
    for permission in &missing {
        lines.push(format_line(project, command, permission)?);
    }

    let text = lines.join("\n") + "\n";
    parse(project, &text).map_err(damaged(&path(project)))?;
    let directory = project.join(DIRECTORY);
    if !directory.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
        fs::create_dir(&directory).map_err(damaged(&directory))?;
    }
    document::write_source(&path(project), &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn effort_for_all_paths_is_limited() {
        let directory = tempfile::tempdir().unwrap();
        let project = directory.path().real().unwrap();
        let file = |depth, lines| format!("make read {}\n", "a/".repeat(depth)).repeat(lines);
        let error = |text: String| parse(&project, &text).unwrap_err().to_string();

        assert!(parse(&project, &file(20, PERMISSIONS_MAX)).is_ok());
        assert!(error(file(120_000, 1)).contains("longer than 4096 bytes"));
        assert!(error(file(1000, 100)).contains("too many directories"));
    }

    #[test]
    fn lines_are_read_as_people_type_them() {
        let directory = tempfile::tempdir().unwrap();
        let project = directory.path().real().unwrap();

        for (typed, expected) in [
            ("make  --env\tSTAGE # for deploy", Ok("make env STAGE")),
            ("make env '*'", Ok("make env *")),
            ("make read \"a #b\"", Ok("make read './a #b'")),
            ("make read '$a'", Ok("make read './$a'")),
            ("make read $HOME/a", Err("not expanded")),
            ("make env STAGE REGION", Err("one value")),
            ("make env ASSIZE_LOGINS", Err("own variables")),
        ] {
            match parse_line(&project, typed, &mut 0).transpose().unwrap() {
                Ok(line) => assert_eq!(
                    Ok(&*format_line(&project, &line.command, &line.permission).unwrap()),
                    expected
                ),
                Err(why) => assert!(why.contains(expected.unwrap_err()), "{typed}: {why}"),
            }
        }
    }
}
