//! The worker's own access to the files of the build.

use sandbox::{
    errno::{CallError, Errno},
    vfs::{FileType, Id, ROOT, Vfs},
};

use super::{messages::FILE_BYTES_MAX, steps::STATE};

/// The build's files, by their absolute paths.
pub(super) struct Files<'v> {
    pub(super) vfs: &'v mut Vfs,
    pub(super) now: u64,
}

impl Files<'_> {
    pub(super) fn find(&self, path: &str) -> Result<Id, Errno> {
        self.vfs.find(ROOT, format!(".{path}").as_bytes(), true)
    }

    pub(super) fn read(&self, path: &str) -> Result<Vec<u8>, String> {
        let id = self.find(path).map_err(|error| error.to_string())?;
        if self.vfs.len(id) > FILE_BYTES_MAX {
            return Err(format!("it has more than {FILE_BYTES_MAX} bytes"));
        }
        Ok(self.vfs.read_all(id).map_err(|_| "it is not a file")?.into())
    }

    pub(super) fn write(&mut self, path: &str, content: &[u8]) -> Result<(), CallError> {
        let place = self.vfs.resolve(ROOT, format!(".{path}").as_bytes(), true)?;
        let id = place.node.map_or_else(|| self.vfs.create(&place, self.now), Ok)?;
        self.vfs.resize(id, 0, self.now)?;
        self.vfs.write(id, 0, content, self.now)
    }

    pub(super) fn state(&self, name: &str) -> String {
        String::from_utf8_lossy(&self.read(&format!("{STATE}/{name}")).unwrap_or_default()).into()
    }

    pub(super) fn take_request(&mut self) -> Option<String> {
        let request = Some(self.state("request")).filter(|request| !request.is_empty())?;
        self.write(&format!("{STATE}/request"), b"").ok().map(|()| request)
    }

    /// Returns the entries of a directory. Those that are directories end with `/`.
    pub(super) fn list(&self, directory: &str) -> Vec<String> {
        let entries = self.find(directory).into_iter().flat_map(|id| self.vfs.entries(id, None));
        Vec::from_iter(entries.map(|(name, id)| {
            let slash = if self.vfs.file_type(id) == FileType::Directory { "/" } else { "" };
            format!("{}{slash}", String::from_utf8_lossy(name))
        }))
    }

    /// Returns a line for each file below `old` that has another content below `new`, or none.
    pub(super) fn differing(&self, old: &str, new: &str) -> Vec<u8> {
        let mut lines = Vec::new();
        let new = self.find(new);
        let mut remaining = Vec::from_iter(self.find(old).map(|top| (Vec::new(), top)));
        while let Some((directory, id)) = remaining.pop() {
            for (name, entry) in self.vfs.entries(id, None) {
                let path = [&directory, name].concat();
                let is_equal = |other| {
                    self.vfs.len(other) == self.vfs.len(entry)
                        && self.vfs.read_all(other).ok() == self.vfs.read_all(entry).ok()
                };
                let other = new.and_then(|top| self.vfs.find(top, &path, false));
                match self.vfs.file_type(entry) {
                    FileType::Directory => remaining.push(([&path[..], b"/"].concat(), entry)),
                    FileType::Regular if !other.is_ok_and(is_equal) => {
                        lines.extend([&path[..], b"\n"].concat());
                    }
                    _ => {}
                }
            }
        }
        lines
    }
}
