//! Finds the program in a package's output.

use protocol::{
    name::Name,
    nar::Node,
    output::{Output, Outputs},
    wrapper::{Wrapper, WrapperError},
};
use store::Archive;

/// Maximum length of a chain of symlinks, as in a build.
const SYMLINKS_MAX: usize = 40;

/// The reason why a file of an output is not a program.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    #[error("there is no file `{0}`")]
    NoFile(String),
    #[error("the wrapper mounts `{0}`, which is not a directory")]
    NoDirectory(String),
    #[error(transparent)]
    Wrapper(#[from] WrapperError),
}

/// Returns the module that the program at `path` runs, and the program's wrapper if it has one.
pub fn resolve<'a>(
    archive: &'a Archive,
    path: &str,
) -> Result<(&'a [u8], Option<Wrapper>), ProgramError> {
    let read = |path: &str| read(archive, path).ok_or_else(|| ProgramError::NoFile(path.into()));
    let file = read(path)?;
    let Some(wrapper) = Wrapper::parse(file)? else { return Ok((file, None)) };
    for path in wrapper.mounts.values() {
        // Once the archive is unpacked, a symlink could lead to any directory of the host.
        let found = archive.index().lookup(path.as_bytes(), archive.bytes());
        if !found.is_some_and(|id| matches!(archive.index().node_of(id), Node::Directory(_))) {
            return Err(ProgramError::NoDirectory(path.clone()));
        }
    }
    Ok((read(&wrapper.module)?, Some(wrapper)))
}

/// Returns the output `name`, or else `out`, or else the first output.
pub fn choose_output<'o>(outputs: &'o Outputs, name: Option<&Name>) -> Option<&'o Output> {
    outputs.get(name.unwrap_or(&Name::out())).or(outputs.values().next())
}

/// Returns the content of the file at `path`. An empty path refers to the output itself.
pub fn read<'a>(archive: &'a Archive, path: &str) -> Option<&'a [u8]> {
    let found = archive.index().lookup(follow(archive, path)?.as_bytes(), archive.bytes())?;
    match archive.index().node_of(found) {
        Node::File { .. } => archive.index().content(found, archive.bytes()),
        _ => None,
    }
}

/// Returns the path at which a chain of symlinks ends, unless it leaves the output.
pub(crate) fn follow(archive: &Archive, path: &str) -> Option<String> {
    let mut path = path.to_owned();
    for _ in 0..=SYMLINKS_MAX {
        let found = archive.index().lookup(path.as_bytes(), archive.bytes())?;
        let Node::Symlink { .. } = archive.index().node_of(found) else { return Some(path) };
        let target = str::from_utf8(archive.index().content(found, archive.bytes())?).ok()?;
        if target.starts_with('/') {
            return None;
        }
        let mut parts = Vec::from_iter(path.split('/'));
        for part in [".."].into_iter().chain(target.split('/')) {
            match part {
                "" | "." => {}
                ".." => _ = parts.pop()?,
                name => parts.push(name),
            }
        }
        path = parts.join("/");
    }
    None
}

/// Guesses the program's path when the package does not specify one. Tries the following, in order:
/// the output itself if it is a file, `bin/<name>`, `bin/<name>.wasm`, `<name>.wasm`, and the output's sole
/// executable.
pub fn guess(archive: &Archive, name: &str) -> Option<String> {
    let usual =
        [String::new(), format!("bin/{name}"), format!("bin/{name}.wasm"), format!("{name}.wasm")];
    let only = || <[String; 1]>::try_from(executables(archive)).ok().map(|[only]| only);
    usual.into_iter().find(|path| read(archive, path).is_some()).or_else(only)
}

/// Returns the paths of all executables in an output.
pub fn executables(archive: &Archive) -> Vec<String> {
    let nodes = archive.index().walk(archive.bytes());
    let executable = nodes.into_iter().filter(|(_, id)| {
        matches!(archive.index().node_of(*id), Node::File { executable: true, .. })
    });
    executable.map(|(path, _)| String::from_utf8_lossy(&path).into_owned()).collect()
}
