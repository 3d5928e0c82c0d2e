//! Systems for which no process sandbox has been tested.

use std::path::Path;

#[derive(Debug, thiserror::Error)]
#[error("Assize has no process sandbox for this system")]
pub struct Unsupported;

pub type ConfineError = std::convert::Infallible;

pub const REMEDY: Option<&str> = None;

pub fn check() -> Result<(), Unsupported> {
    Err(Unsupported)
}

pub fn confine<P: AsRef<Path>>(
    _: impl IntoIterator<Item = P>,
    _: Option<&Path>,
) -> Result<(), ConfineError> {
    Ok(())
}
