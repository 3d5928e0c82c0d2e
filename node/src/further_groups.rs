//! The groups that a user has joined beside the first one.
//!
//! Each has a complete store of its own, in a directory below `groups/`, with no key, roster or
//! peer. Its votes and archives thus cannot meet those of another group. All groups share the
//! settings, the cache and the installed programs of the store that owns them.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use attest::group::GroupFile;
use local::records::Records;
use protocol::id::{GroupId, bare};
use trust::group::Document;

const DIRECTORY: &str = "groups";

/// The file with a further group's id and label.
const ENTRY: &str = "further.json";

/// The mark of a store in which this machine has executed something.
const EXECUTED: &str = "executed";

/// The words that already mean something else before a colon.
const RESERVED: [&str; 12] =
    ["act", "assize", "crate", "drv", "group", "grp", "http", "https", "key", "nar", "peer", "stm"];

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FurtherGroup {
    /// The id of the group's first version.
    pub id: GroupId,
    /// The name before the colon in `public:jq`. It stays if the admins rename the group.
    pub label: String,
    pub home: PathBuf,
}

/// Returns the store that owns a further group's store. Any other store owns itself.
pub fn owner(home: &Path) -> &Path {
    let groups =
        home.parent().filter(|parent| parent.ends_with(DIRECTORY) && home.join(ENTRY).exists());
    groups.and_then(Path::parent).unwrap_or(home)
}

/// Returns the further groups of a store, in the order of their labels.
pub fn list(owner: &Path) -> io::Result<Vec<FurtherGroup>> {
    let entries = match fs::read_dir(owner.join(DIRECTORY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };

    let mut groups = Vec::new();
    for entry in entries {
        let home = entry?.path();
        // An interrupted `join` leaves a directory without a document.
        if GroupFile::new(&home).path().exists()
            && let Some((label, id)) = Records(home.join(ENTRY)).read()?.pop_first()
        {
            groups.push(FurtherGroup { id, label, home });
        }
    }
    groups.sort_by(|one, other| one.label.cmp(&other.label));
    Ok(groups)
}

/// Returns the name that tells a group from its namesakes, such as `club-ab2cde`.
pub fn long_name(group: &Document) -> String {
    format!("{}-{:.6}", group.terms().name, bare(&group.first()))
}

/// Returns `true` for a word that cannot name a group before a colon.
pub(crate) fn is_reserved(word: &str) -> bool {
    // A single letter would look like a drive of Windows.
    word.len() < 2 || RESERVED.iter().any(|reserved| reserved.eq_ignore_ascii_case(word))
}

/// Returns the first name for a group that is free. A group chooses its own name and id, so even
/// its long name may be taken.
pub(crate) fn choose_label(group: &Document, taken: &[String]) -> String {
    let is_free = |label: &String| {
        !is_reserved(label) && !taken.iter().any(|other| other.eq_ignore_ascii_case(label))
    };

    let long = long_name(group);
    let numbered = (2..).map(|number| format!("{long}-{number}"));
    let mut labels = [group.terms().name.to_string(), long.clone()].into_iter().chain(numbered);
    labels.find(is_free).expect("the numbers do not end")
}

/// Makes the directory of a group that is about to be joined.
pub(crate) fn create(owner: &Path, id: GroupId, label: String) -> io::Result<FurtherGroup> {
    // The store's socket needs a short path.
    let home = owner.join(DIRECTORY).join(&blake3::hash(id.as_bytes()).to_hex()[..16]);
    store::create_home(&home).map_err(io::Error::other)?;
    Records(home.join(ENTRY)).change(|entry| *entry = [(label.clone(), id)].into())?;
    Ok(FurtherGroup { id, label, home })
}

/// Returns a store from which a link can be opened without revealing the user's node.
pub(crate) fn scratch(owner: &Path) -> io::Result<tempfile::TempDir> {
    store::create_home(&owner.join(DIRECTORY)).map_err(io::Error::other)?;
    let home = tempfile::Builder::new().prefix("new-").tempdir_in(owner.join(DIRECTORY))?;
    Records(home.path().join(ENTRY)).change::<GroupId, _>(|_| {})?;
    Ok(home)
}

/// Returns the owner of a store, and the stores of all its further groups.
pub(crate) fn all_stores(home: &Path) -> io::Result<Vec<PathBuf>> {
    let owner = owner(home);
    let further = list(owner)?.into_iter().map(|group| group.home);
    Ok([owner.to_owned()].into_iter().chain(further).collect())
}

/// Tells the other groups that a store has executions, which can prove their programs false.
pub(crate) fn note_execution(home: &Path) -> io::Result<()> {
    let mark = home.join(EXECUTED);
    if owner(home).join(DIRECTORY).exists() && !mark.exists() {
        fs::write(mark, [])?;
    }
    Ok(())
}

pub(crate) fn other_stores_with_executions(home: &Path) -> io::Result<Vec<PathBuf>> {
    let mut stores = all_stores(home)?;
    stores.retain(|other| other != home && other.join(EXECUTED).exists());
    Ok(stores)
}
