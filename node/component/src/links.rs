//! Keeps a component from creating links, which could redirect what later commands read and write.

use wasmtime::{
    Result,
    component::{Linker, Resource},
};
use wasmtime_wasi::p2::bindings::sync::filesystem::types::{Descriptor, ErrorCode, PathFlags};

use crate::Guest;

/// The interface, in the version that wasmtime-wasi defines.
const INTERFACE: &str = "wasi:filesystem/types@0.2.12";

type Directory = Resource<Descriptor>;

pub(crate) fn forbid(linker: &mut Linker<Guest>) -> Result<()> {
    let mut interface = linker.allow_shadowing(true).instance(INTERFACE)?;
    let refusal = || Ok((Err::<(), _>(ErrorCode::NotPermitted),));
    interface
        .func_wrap("[method]descriptor.symlink-at", move |_, _: (Directory, String, String)| {
            refusal()
        })?;
    interface.func_wrap(
        "[method]descriptor.link-at",
        move |_, _: (Directory, PathFlags, String, Directory, String)| refusal(),
    )
}
