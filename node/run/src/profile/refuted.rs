//! Marks the programs that this machine has proved false. A launcher does not open the store, so each
//! mark is an empty file.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use super::{Installed, Profile};

/// The variable with which the user starts such a program all the same.
pub const INSIST: &str = "ASSIZE_RUN_FALSE";

fn path(home: &Path, fingerprint: &str) -> PathBuf {
    home.join("refuted").join(fingerprint)
}

/// Adds or removes the mark of the program with this [`Installed::fingerprint`].
pub fn set(home: &Path, fingerprint: &str, is_refuted: bool) -> io::Result<()> {
    let path = path(home, fingerprint);
    match (path.exists(), is_refuted) {
        (false, true) => {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            fs::write(path, [])
        }
        (true, false) => local::cache::remove(&path),
        _ => Ok(()),
    }
}

#[doc(hidden)]
impl Installed {
    /// Returns a name for the files about this program. Another package with the same output has
    /// another one.
    pub fn fingerprint(&self) -> String {
        let file = self.from.file.as_ref().map(|file| file.to_string_lossy());
        let identity =
            serde_json::json!([self.nar, file, self.from.qualified(&self.from.attribute)]);
        blake3::hash(identity.to_string().as_bytes()).to_string()
    }
}

#[doc(hidden)]
impl Profile {
    /// Returns `true` if a program is proved false, and the user does not insist on it.
    pub fn refuses(&self, program: &Installed) -> bool {
        path(&self.home, &program.fingerprint()).exists()
            && env::var_os(INSIST).is_none_or(|value| value != "1")
    }
}
