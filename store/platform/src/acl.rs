//! Access control lists.

use std::fs::File;

/// Gives `to` the list of `from`, if possible. Only Linux needs this to keep a file private,
/// because its modes show the mask of the list in place of the group's rights.
pub fn copy(from: &File, to: &File) {
    cfg_select! {
        target_os = "linux" => {
            use rustix::fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr};
            const NAME: &str = "system.posix_acl_access";
            let mut list = vec![0; 64 << 10];
            let _ = match fgetxattr(from, NAME, &mut list[..]) {
                Ok(len) => fsetxattr(to, NAME, &list[..len], XattrFlags::empty()),
                // A new file has the default list of its directory.
                Err(_) => fremovexattr(to, NAME),
            };
        }
        _ => {
            let _ = (from, to);
        }
    }
}
