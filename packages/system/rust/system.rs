//! Replaces the functions of `std` that panic or lose a file's mode on WASI.
//!
//! The linker sends their calls here. system.libsonnet has the names of their symbols.

use std::{
    env,
    fs::File,
    io,
    path::{Path, PathBuf},
};

unsafe extern "C" {
    safe fn getpid() -> u32;
}

#[unsafe(export_name = env!("TEMP_DIR"))]
pub fn temp_dir() -> PathBuf {
    env::var_os("TMPDIR").map_or_else(|| "/tmp".into(), PathBuf::from)
}

#[unsafe(export_name = env!("PROCESS_ID"))]
pub fn process_id() -> u32 {
    getpid()
}

#[unsafe(export_name = env!("COPY"))]
pub fn copy(from: &Path, to: &Path) -> io::Result<u64> {
    let mut original = File::open(from)?;
    let metadata = original.metadata()?;
    if !metadata.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let mut copy = File::create(to)?;
    if copy.metadata()?.is_file() {
        copy.set_permissions(metadata.permissions())?;
    }
    io::copy(&mut original, &mut copy)
}
