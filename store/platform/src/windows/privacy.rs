//! Private directories. Files inherit the permissions of their directory.

use std::{
    fs::{self, File, Metadata, OpenOptions},
    io,
    path::Path,
    ptr::null_mut,
};

use windows_sys::Win32::{
    Foundation::{ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, LocalFree},
    Security::{
        Authorization::{
            ConvertSidToStringSidW, ConvertStringSecurityDescriptorToSecurityDescriptorW,
            SDDL_REVISION_1,
        },
        DACL_SECURITY_INFORMATION, GetTokenInformation, SetFileSecurityW, TOKEN_QUERY, TOKEN_USER,
        TokenUser,
    },
    System::Threading::{GetCurrentProcess, OpenProcessToken},
};

use super::{checked, owned, wide};
use crate::types::Exposure;

pub struct PrivateDirectory {
    is_recursive: bool,
}

impl PrivateDirectory {
    pub fn recursive(self, is_recursive: bool) -> Self {
        Self { is_recursive }
    }

    pub fn create(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        if self.is_recursive && (path.is_dir() || path.is_empty()) {
            return Ok(());
        }
        fs::DirBuilder::new().recursive(self.is_recursive).create(path)?;
        make_directory_private(path)
    }
}

pub fn private_directory() -> PrivateDirectory {
    PrivateDirectory { is_recursive: false }
}

pub fn private_file() -> OpenOptions {
    File::options()
}

/// Allows only this user and the system, also for new entries.
pub fn make_directory_private(path: &Path) -> io::Result<()> {
    let rules = wide(format!("D:P(A;OICI;FA;;;{})(A;OICI;FA;;;SY)", user()?));
    let path = wide(path.canonicalize()?);
    let mut descriptor = null_mut();
    // SAFETY: Both texts end in NUL. The descriptor is freed after its last use.
    unsafe {
        checked(ConvertStringSecurityDescriptorToSecurityDescriptorW(
            rules.as_ptr(),
            SDDL_REVISION_1,
            &mut descriptor,
            null_mut(),
        ))?;
        let result =
            checked(SetFileSecurityW(path.as_ptr(), DACL_SECURITY_INFORMATION, descriptor));
        LocalFree(descriptor);
        // A file system such as FAT has no permissions.
        result.or_else(|error| {
            if super::is_any(&error, &[ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED]) {
                Ok(())
            } else {
                Err(error)
            }
        })
    }
}

/// Returns the security identifier of this process's user, as text.
fn user() -> io::Result<String> {
    let mut token = null_mut();
    let mut text = null_mut();
    let mut buffer = [0u64; 32];
    // SAFETY: The buffer is aligned, and the call knows its size. The text is read up to its NUL.
    unsafe {
        checked(OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &mut token))?;
        let _closed = owned(token)?;
        checked(GetTokenInformation(
            token,
            TokenUser,
            buffer.as_mut_ptr().cast(),
            size_of_val(&buffer) as u32,
            &mut 0,
        ))?;
        checked(ConvertSidToStringSidW(
            (*buffer.as_ptr().cast::<TOKEN_USER>()).User.Sid,
            &mut text,
        ))?;
        let units = Vec::from_iter((0..).map(|n| *text.add(n)).take_while(|unit| *unit != 0));
        LocalFree(text.cast());
        Ok(String::from_utf16_lossy(&units))
    }
}

/// The owners and permissions of existing files are not examined, here and below.
pub fn exposure(_: &Metadata) -> Exposure {
    Exposure { foreign_owner: None, is_accessible: false, is_writable: false, mode: 0 }
}

pub fn is_foreign(_: &Metadata) -> bool {
    false
}

pub fn is_administrator() -> bool {
    false
}
