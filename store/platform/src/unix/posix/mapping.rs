//! Maps files into a program's memory.
#![allow(unsafe_code)]

use std::os::fd::OwnedFd;

use rustix::{
    io::{Errno, Result},
    mm::{MapFlags, ProtFlags, mmap, mmap_anonymous, munmap},
};

/// The size of a page in WebAssembly, which is a multiple of every host's.
const PAGE_BYTES: usize = 1 << 16;

/// Replaces whole pages of a linear memory with zeros, or with a file from an offset on. If the flag
/// is set, changes reach the file.
pub fn replace(pages: &mut [u8], file: Option<(&OwnedFd, u64, bool)>) -> Result<()> {
    let len = pages.len();
    if !len.is_multiple_of(PAGE_BYTES) {
        return Err(Errno::INVAL);
    }
    let access = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: the kernel refuses an address within a page, so exactly the borrowed bytes change.
    // They stay readable and writable, and the engine unmaps them with the rest of the memory. A
    // refused file leaves no hole, because the mapping is tried elsewhere first. The host copies
    // what it checks, so later changes by other processes are harmless. As in a native program,
    // touching a page beyond the end of the file ends the process.
    unsafe {
        let map = |to, place| match file {
            Some((fd, at, true)) => mmap(to, len, access, MapFlags::SHARED | place, fd, at),
            Some((fd, at, false)) => mmap(to, len, access, MapFlags::PRIVATE | place, fd, at),
            None => mmap_anonymous(to, len, access, MapFlags::PRIVATE | place),
        };
        munmap(map(std::ptr::null_mut(), MapFlags::empty())?, len)?;
        match map(pages.as_mut_ptr().cast(), MapFlags::FIXED) {
            // Only the address is checked before the old pages go. The host could reuse a hole.
            Err(error) if error != Errno::INVAL => std::process::abort(),
            result => result.map(drop),
        }
    }
}
