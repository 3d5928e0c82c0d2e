//! The user's directories. No service manager asks for reports.

use std::{env, io, path::PathBuf, time::Duration};

use crate::types::{Directories, Service};

/// `APPDATA` would copy the key to the user's other machines.
pub fn directories() -> io::Result<Directories> {
    let local = env::var_os("LOCALAPPDATA").map(PathBuf::from).filter(|path| path.is_absolute());
    let local = local.or_else(|| Some(env::home_dir()?.join(r"AppData\Local")));
    let top = local.ok_or_else(|| io::Error::other("`LOCALAPPDATA` is not set"))?.join("assize");
    Ok(Directories {
        store: top.join("store"),
        cache: top.join("cache"),
        config: top.join("config"),
    })
}

pub fn service_timeout() -> Option<Duration> {
    None
}

pub fn report(_: Service) {}
