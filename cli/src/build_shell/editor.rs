//! Opens a copy of a build's file in the user's editor.

use std::{
    env, fs,
    io::{self, Read as _},
    path::Path,
};

use node::machine::build::shell::FILE_BYTES_MAX;
use platform::shell;

/// The editors to try if no variable names one.
const USUAL_EDITORS: [&str; 4] = ["editor", "nano", "vi", "notepad"];

/// Returns the edited content.
pub(super) fn edit(path: &str, content: &[u8]) -> io::Result<Vec<u8>> {
    let words = command()?;
    let directory = tempfile::Builder::new().prefix("assize-").tempdir()?;
    let copy = directory.path().join(harmless_name(path));
    fs::write(&copy, content)?;
    let failed =
        |why: String| io::Error::other(format!("the editor `{}` has failed: {why}", words[0]));
    let status = shell::command(&words[0]).args(&words[1..]).arg(&copy).status();
    match status.map_err(|error| failed(error.to_string()))? {
        status if status.success() => {}
        status => return Err(failed(status.to_string())),
    }
    let mut edited = Vec::new();
    if fs::File::open(&copy)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut edited)? as u64
        > FILE_BYTES_MAX
    {
        let kept = directory.keep();
        return Err(io::Error::other(format!(
            "the file has more than {FILE_BYTES_MAX} bytes, and stays in `{}`",
            kept.display()
        )));
    }
    Ok(edited)
}

/// Returns the editor and its arguments.
fn command() -> io::Result<Vec<String>> {
    let mut chosen = ["VISUAL", "EDITOR"].into_iter().flat_map(env::var);
    let words = match chosen.find(|line| !line.trim().is_empty()) {
        Some(path) if Path::new(&path).is_file() => Some(vec![path]),
        Some(line) => shell_words::split(&line).ok().filter(|words| !words.is_empty()),
        None => {
            let found = USUAL_EDITORS.into_iter().find(|name| shell::find_command(name).is_some());
            found.map(|name| vec![name.into()])
        }
    };
    words.ok_or_else(|| io::Error::other("found no editor; set the variable `EDITOR` to a command"))
}

/// The name tells the editor the language. A hidden file could be taken for the editor's settings.
fn harmless_name(path: &str) -> String {
    let name = path.rsplit('/').next().unwrap_or_default().trim_start_matches('.');
    let is_special = |character: char| !character.is_alphanumeric() && !".+-".contains(character);
    if name.is_empty() { "file".into() } else { name.replace(is_special, "_") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_name_stays_in_its_directory() {
        let names = ["/build/a.c", "/build/..", r"..\..\a", "/.exrc", "C:a b"].map(harmless_name);
        assert_eq!(names, ["a.c", "file", "_.._a", "exrc", "C_a_b"]);
    }
}
