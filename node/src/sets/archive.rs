//! Package sets that come as tar or zip archives. An archive is untrusted, so a build unpacks it.

use std::{collections::BTreeMap, io, path::Path};

use exec::{BuildError, Builder, Limits, Options};
use local::{
    source,
    tree::{self, Tree},
};
use protocol::{
    action::{Action, BuildAction},
    derivation::{Recipe, Step},
    name::{GuestPath, Name},
};
use store::Assembly;

/// Returns the locations at which forges offer the archive of a commit. The second one is GitLab's.
pub fn forge_locations(repository: &str, commit: &str) -> Vec<String> {
    vec![
        format!("{repository}/archive/{commit}.tar.gz"),
        format!("{repository}/-/archive/{commit}/{commit}.tar.gz"),
    ]
}

/// Unpacks `archive` with the stage-0 tool in the file `unpack`. If the archive contains only
/// one directory, that directory becomes the tree.
pub async fn unpack(builder: &Builder, unpack: &Path, archive: &Path) -> io::Result<Tree> {
    Ok(unpack_with(builder, unpack, archive, &FOLDER_SETTINGS).await?.0)
}

/// The tool that unpacks archives, in the built-in packages.
pub(crate) const UNPACK: &str = "stage0/seeds/unpack.wasm";

/// The files that the Finder and the Explorer leave in directories.
pub(crate) const FOLDER_SETTINGS: [&str; 3] = [".DS_Store", "Thumbs.db", "desktop.ini"];

/// Like [`unpack`], and returns the notices. The names in `litter` may stand beside the directory.
pub(crate) async fn unpack_with(
    builder: &Builder,
    unpack: &Path,
    archive: &Path,
    litter: &[&str],
) -> io::Result<(Tree, Vec<String>)> {
    let input = |name, path| -> io::Result<_> {
        let nar = source::hash(path, &[]).map_err(|error| io::Error::other(error.cause))?;
        source::add(builder.store(), path, &[], nar).map_err(io::Error::other)?;
        Ok((Name::new(name).expect("the name is valid"), nar))
    };
    let step = Step {
        run: GuestPath::new("/in/unpack").expect("the path is valid"),
        args: ["unpack", "/in/archive", "/out"].map(String::from).into(),
        stdin: None,
        stdout: None,
        cwd: None,
    };
    let recipe = Recipe {
        abi: Default::default(),
        steps: vec![step],
        env: [].into(),
        stdin: "{}".into(),
        outputs: [Name::out()].into(),
        executable: [].into(),
    };
    let inputs = BTreeMap::from([input("unpack", unpack)?, input("archive", archive)?]);
    let action = BuildAction { recipe, sources: inputs.keys().cloned().collect(), inputs };
    let limits =
        Limits { disk: tree::BYTES_MAX, files: tree::FILES_MAX as u64, ..Limits::default() };
    let built = builder.build(&action, &Options { limits, keep_failed: None }, &|_| {}).await;
    let built = built.map_err(|error| match error {
        BuildError::Failed { tail, .. } if !tail.is_empty() => io::Error::other(tail),
        error => io::Error::other(error),
    })?;
    let output =
        builder.store().open_nar(&built.outputs[&Name::out()].nar).map_err(io::Error::other)?;
    let mut notices = crate::notices::from_log(builder.store(), &Action::Build(action).id());
    let mut files = &Assembly::from(&output);
    if let Assembly::Directory(entries) = files {
        let (beside, entries): (Vec<_>, Vec<_>) = entries
            .iter()
            .partition(|(name, _)| litter.iter().any(|junk| junk.as_bytes() == *name));
        if let [(_, only @ Assembly::Directory(_))] = entries[..] {
            notices
                .extend(beside.iter().map(|(name, _)| format!("left out {}", name.escape_ascii())));
            files = only;
        }
    }
    Ok((Tree::assemble(builder.modules().cache(), files)?, notices))
}
