//! Launchers for a system without scripts: `NAME.exe` is a hard link to one copy of Assize. Like a
//! script, it only starts the current Assize, so the copy may be old.

use std::{collections::BTreeSet, env, fs, io, path::Path, process::Command};

use platform::{
    files,
    paths::Real as _,
    shell::{HAS_SCRIPTS, executable_name},
    trees::host_name,
};
use protocol::name::Name;

use super::{CURRENT, LAUNCH, Profile, TEMPORARY, sync};

/// The file that makes the executables beside it launchers. It names their generation.
const MARKER: &str = ".generation";

/// Returns `None` unless this executable is a launcher. A launcher returns only if it fails.
pub fn forward() -> Option<io::Error> {
    if HAS_SCRIPTS {
        return None;
    }
    let own = env::current_exe().ok()?.real().ok()?;
    let generation = files::read_pointer(own.with_file_name(MARKER)).ok()?;
    let command = own.file_stem().filter(|stem| !stem.eq_ignore_ascii_case("assize"))?;
    // A launcher is either `bin/NAME.exe` or `profile/GENERATION/bin/NAME.exe` in the store.
    let home = own.ancestors().nth(if generation == *CURRENT { 2 } else { 4 })?;
    let Some(assize) = Profile::new(home, &own).linked_executable() else {
        return Some(io::ErrorKind::NotFound.into());
    };
    let mut assize = Command::new(assize);
    assize.arg(LAUNCH).args([home, &generation]).arg(command).args(env::args_os().skip(1));
    Some(platform::process::run_in_place(&mut assize, None))
}

impl Profile {
    /// Makes `bin` have the launchers of exactly these commands.
    pub(super) fn write_copies<'c>(
        &self,
        bin: &Path,
        generation: &str,
        commands: impl Iterator<Item = &'c Name>,
    ) -> io::Result<()> {
        let mut missing =
            BTreeSet::from_iter(commands.map(|command| executable_name(command.as_str())));
        missing.iter().try_for_each(|name| host_name(name.as_bytes()).map(drop))?;
        let staged = tempfile::Builder::new().prefix(TEMPORARY).tempdir_in(&self.directory)?;
        let copy = |from: &Path, to: &Path| {
            let mut file = tempfile::NamedTempFile::new_in(&staged)?;
            io::copy(&mut fs::File::open(from)?, &mut file).and(file.as_file().sync_all())?;
            files::replace(file, to).map(drop)
        };
        let original = self.directory.join("launcher");
        if !original.exists() {
            copy(&self.executable, &original)?;
        }
        fs::create_dir_all(bin)?;
        if !bin.join(MARKER).exists() {
            local::document::write(&bin.join(MARKER), generation.as_bytes())?;
        }
        for entry in fs::read_dir(bin)? {
            let name = entry?.file_name();
            let is_launcher = bin.join(&name).metadata()?.len() == original.metadata()?.len();
            if !missing.remove(&*name.to_string_lossy())
                && is_launcher
                && name != *executable_name("assize")
            {
                // A running executable can be moved, but not removed.
                files::rename(bin.join(&name), staged.path().join(&name))?;
            }
        }
        for path in missing.iter().map(|name| bin.join(name)) {
            fs::hard_link(&original, &path).or_else(|_| copy(&original, &path))?;
        }
        sync(bin)
    }
}
