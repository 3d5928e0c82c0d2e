//! `fd_readdir`. A directory is read once, however small the program's buffer is.

use platform::posix::{
    fs,
    io::{Errno, OwnedFd, Result},
};

use super::{Call, attributes::type_number, descriptors::Role};

/// The size of the WASI type `dirent`, which precedes each name.
const HEADER_BYTES: usize = 24;

impl Call<'_> {
    pub(super) fn fd_readdir(
        &mut self,
        fd: u32,
        buffer: u32,
        len: u32,
        cookie: u64,
        to: u32,
    ) -> Result<()> {
        let directory = self.guest.descriptors.get_mut(fd)?;
        let passage = match (&directory.role, &self.guest.view) {
            (Role::File { path, .. }, Some(view)) => {
                view.note_listing(path);
                None
            }
            (Role::Root, Some(view)) if !view.shows(view.current()) => {
                return Err(view.refuse_listing(view.current()));
            }
            (Role::File { .. } | Role::Root, _) => None,
            (Role::Passage(path), Some(view)) if view.lists_settings(path) => Some((path, view)),
            (Role::Passage(path), Some(view)) if view.obtain_listing(path) => None,
            (Role::Passage(path), Some(view)) => return Err(view.refuse_listing(path)),
            _ => return Err(Errno::NOTDIR),
        };
        let is_shown = |name: &[u8]| {
            passage.is_none_or(|(path, view)| {
                platform::paths::from_bytes(name)
                    .is_some_and(|name| view.is_setting(&path.join(name)))
            })
        };
        if cookie == 0 || directory.listing.is_none() {
            directory.listing = Some(list(&directory.fd, is_shown)?);
        }
        let rest = directory
            .listing
            .as_ref()
            .and_then(|listing| listing.get(cookie as usize..))
            .unwrap_or_default();
        let part = &rest[..rest.len().min(len as usize)];
        self.memory.put(buffer, part)?;
        self.memory.put_u32(to, part.len() as u32)
    }
}

/// Returns the entries of a directory in WASI's encoding.
fn list(directory: &OwnedFd, is_shown: impl Fn(&[u8]) -> bool) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    fs::list(directory, |name, inode, file_type| {
        if !is_shown(name) {
            return;
        }
        bytes.extend(((bytes.len() + HEADER_BYTES + name.len()) as u64).to_le_bytes());
        bytes.extend(inode.to_le_bytes());
        bytes.extend((name.len() as u32).to_le_bytes());
        bytes.extend([type_number(file_type), 0, 0, 0]);
        bytes.extend(name);
    })?;
    Ok(bytes)
}
