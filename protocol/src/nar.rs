//! The archive format for inputs and outputs: Nix's NAR with strict rules (SPEC §8).
//!
//! ```text
//! read.rs    bytes ──▶ Index: the position of each file, to read files in place
//! write.rs   directories, files and symlinks, in order ──▶ bytes
//! wire.rs    the tokens of the format
//! ```
//!
//! Each directory tree has exactly one archive, which is identical to the output of
//! `nix-store --dump`. The hash of the archive therefore identifies the tree. The reader accepts
//! only archives that the writer could have written.

mod read;
mod wire;
mod write;

pub use read::{Children, Fault, Index, Node, NodeId, ReadError};
pub use write::{WriteError, Writer, dump_file};
