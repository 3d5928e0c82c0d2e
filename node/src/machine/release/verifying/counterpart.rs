//! Finds the part of a source's outputs that corresponds to a subject.

use std::{cmp::Reverse, collections::BTreeSet, path::Path};

use protocol::nar::Node;
use store::{Archive, Store};

use super::{
    npm, sha256,
    subject::{Entry, Files, Form, Subject, is_packed, text},
};
use crate::{
    archives::files,
    machine::{PackageError, RequestedOutput, Result, error::extra::ExtraError},
};

/// The first bytes of a module or a component.
pub(super) const MODULE_START: &[u8] = b"\0asm";

/// A file or a directory in an output, and the form of the subject that it is compared with.
pub struct Counterpart {
    pub output: RequestedOutput,
    pub path: String,
    pub expected: Form,
    pub found: Form,
    /// The files that a package lacks because npm leaves them out. `expected` lacks them too.
    pub omitted: Vec<String>,
}

impl Counterpart {
    pub fn is_equal(&self) -> bool {
        match &self.found {
            Form::Digest(digest) => self.expected.sha256().as_ref() == Some(digest),
            found => *found == self.expected,
        }
    }
}

/// The resemblance of a part to the subject. Fields are compared in their order. The path counts
/// first, so that one output cannot pass as another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likeness {
    /// The number of equal components at the end of both paths.
    common_components: usize,
    equal_files: usize,
    /// The number of common paths. For a file, 1 if the first four bytes are equal, which usually
    /// tell its type.
    similar_files: usize,
    size_difference: Reverse<usize>,
}

struct Part {
    likeness: Likeness,
    path: String,
    form: Form,
}

/// Compares the content of an archive, unless an output has that very archive.
pub(super) fn find(
    store: &Store,
    outputs: &[RequestedOutput],
    subject: &Subject,
    path: &Path,
) -> Result<Counterpart> {
    let mut archives = Vec::new();
    for output in outputs {
        store.check_nar(&output.nar)?;
        archives.push(store.open_nar(&output.nar)?);
    }
    let mut found: Option<Counterpart> = None;
    let has_brotli = path.extension().is_some_and(|extension| extension == "br");
    let mut path = path.to_owned();
    for form in &subject.forms {
        let parts = outputs.iter().zip(&archives);
        let parts =
            parts.filter_map(|(output, archive)| Some((output, best(archive, form, &path)?)));
        let part = parts.max_by(|(_, left), (_, right)| left.likeness.cmp(&right.likeness));
        if let Some((output, part)) = part
            && !found.as_ref().is_some_and(Counterpart::is_equal)
        {
            found = Some(counterpart(output.clone(), part, form.clone())?);
        }
        path.set_extension("");
        if path.extension().is_some_and(|extension| extension == "tar") {
            path.set_extension("");
        }
    }
    let found = found.ok_or(PackageError::NoOutputs)?;
    // Packed bytes differ from the built ones in any case, which says nothing about their content.
    if let [Form::File(content)] = &subject.forms[..]
        && (has_brotli || is_packed(content))
        && !found.is_equal()
        && !found.path.ends_with(".br")
        && !matches!(&found.expected, Form::File(built) if is_packed(built))
    {
        return Err(ExtraError::NotUnpacked.into());
    }
    Ok(found)
}

fn counterpart(output: RequestedOutput, part: Part, found: Form) -> Result<Counterpart> {
    let Part { path, form: mut expected, .. } = part;
    let mut omitted = Vec::new();
    if let (Form::Files(built), Form::Files(given)) = (&mut expected, &found)
        && built.keys().any(|path| !given.contains_key(path))
    {
        let left_out = match npm::left_out(built) {
            Ok(paths) => paths,
            // A changed or an added file is a difference, whatever npm would have packed.
            Err(_) if given.iter().any(|(path, entry)| built.get(path) != Some(entry)) => {
                BTreeSet::new()
            }
            Err(npm::UnknownPattern(pattern)) => return Err(ExtraError::NpmPattern(pattern).into()),
        };
        let absent = built
            .extract_if(.., |path, _| !given.contains_key(path) && left_out.contains(&text(path)));
        omitted.extend(absent.map(|(path, _)| text(&path)));
    }
    Ok(Counterpart { output, path, expected, found, omitted })
}

fn best(archive: &Archive, form: &Form, subject_path: &Path) -> Option<Part> {
    let common_components = |path: &str| {
        let components = Path::new(path).iter().rev().zip(subject_path.iter().rev());
        components.take_while(|(built, given)| built == given).count()
    };
    if let Form::Files(given) = form {
        return best_directory(archive, given, common_components);
    }
    let likeness = |path: &str, content: &[u8]| match form {
        Form::File(given) => Likeness {
            common_components: common_components(path),
            equal_files: usize::from(content == given),
            similar_files: usize::from(content.first_chunk::<4>() == given.first_chunk()),
            size_difference: Reverse(content.len().abs_diff(given.len())),
        },
        _ => Likeness {
            common_components: 0,
            equal_files: usize::from(form.sha256() == Some(sha256(content))),
            similar_files: usize::from(content.starts_with(MODULE_START)),
            size_difference: Reverse(0),
        },
    };
    let rated = files(archive).map(|(path, content)| (likeness(&path, content), path, content));
    let (likeness, path, content) = rated.max_by(|left, right| left.0.cmp(&right.0))?;
    Some(Part { likeness, path, form: Form::File(content.into()) })
}

/// A part of a package must not pass as the package. A directory therefore counts only if it has
/// all files of its output, or the name of the subject.
fn best_directory(
    archive: &Archive,
    given: &Files,
    common_components: impl Fn(&str) -> usize,
) -> Option<Part> {
    let all = entries(archive);
    let mut directories = BTreeSet::from([&[][..]]);
    for path in all.keys() {
        let slashes = path.iter().enumerate().filter(|(_, byte)| **byte == b'/');
        directories.extend(slashes.map(|(position, _)| &path[..=position]));
    }
    let is_eligible = |directory: &&[u8]| {
        common_components(&text(directory)) > 0
            || all.keys().all(|path| path.starts_with(directory))
    };
    let part = |directory: &[u8]| {
        let inside = |(path, entry): (&Vec<u8>, &Entry)| {
            Some((path.strip_prefix(directory)?.to_vec(), entry.clone()))
        };
        let built = Files::from_iter(all.iter().filter_map(inside));
        let likeness = Likeness {
            common_components: common_components(&text(directory)),
            equal_files: given
                .iter()
                .filter(|(path, entry)| built.get(*path) == Some(entry))
                .count(),
            similar_files: given.keys().filter(|path| built.contains_key(*path)).count(),
            size_difference: Reverse(built.len().abs_diff(given.len())),
        };
        Part { likeness, path: text(directory), form: Form::Files(built) }
    };
    let parts = directories.into_iter().filter(is_eligible).map(part);
    parts.max_by(|left, right| left.likeness.cmp(&right.likeness))
}

/// An output that is a single file gets a name, so that a tree can be compared with it.
fn entries(archive: &Archive) -> Files {
    let index = archive.index();
    let entry = |(path, id): (Vec<u8>, _)| {
        let content = index.content(id, archive.bytes())?.to_vec();
        let path = if path.is_empty() { b"out".to_vec() } else { path };
        match index.node_of(id) {
            Node::Symlink { .. } => Some((path, Entry::Symlink(content))),
            _ => Some((path, Entry::File(content))),
        }
    };
    index.walk(archive.bytes()).into_iter().filter_map(entry).collect()
}
