//! Creates the key of a member that has no disk of its own.

use std::{fs, io::Write as _, path::Path};

use attest::key::KeyFile;
use mirror::diskless;
use platform::paths::Real as _;
use protocol::key::AttesterKey;

use crate::machine::{Machine, MemberError, Result};

impl Machine {
    /// Creates the key of a builder without a disk, and makes `place` its home.
    pub fn create_builder(&self, place: &Path, key_file: &Path) -> Result<AttesterKey> {
        let store = self.store()?;
        let to = self.destination(&store, place)?;
        let failed = |error| MemberError::KeyFile(key_file.into(), error);
        let directory =
            std::path::absolute(key_file)?.with_file_name(".").real().map_err(failed)?;
        if place.real().is_ok_and(|place| directory.starts_with(place)) {
            return Err(MemberError::KeyInMirror(key_file.into()).into());
        }
        let key = KeyFile::generate()?;
        let mut file = platform::files::temporary_in(&directory, platform::files::Readers::Owner)
            .and_then(|temporary| Ok(temporary.persist_noclobber(key_file)?))
            .map_err(failed)?;
        file.write_all(key.to_text().as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
        diskless::create(&to, key.attester()).inspect_err(|_| _ = fs::remove_file(key_file))?;
        Ok(key.attester())
    }
}
