//! Lets a part of the program take over Ctrl-C for some time.
//!
//! Tokio never removes its handler, and drops a signal for which nothing waits. After a download,
//! for example, Ctrl-C would no longer end a question. The handler here ends the process then.
#![allow(unsafe_code)]

use std::{
    io,
    sync::{
        Once,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use nix::sys::signal::{SigHandler, Signal::SIGINT, sigaction};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{children, signals};

/// The exit code with which a shell reports Ctrl-C.
const INTERRUPTED: u8 = 130;

static LISTENERS: AtomicUsize = AtomicUsize::new(0);

/// A listener for Ctrl-C. While none exists, Ctrl-C ends the process.
pub struct CtrlC(Signal);

impl CtrlC {
    /// Begins to listen. The caller must be in a tokio runtime.
    pub fn listen() -> io::Result<Self> {
        static INSTALLED: Once = Once::new();
        INSTALLED.call_once(install_fallback);

        let signal = signal(SignalKind::interrupt())?;
        LISTENERS.fetch_add(1, SeqCst);
        Ok(Self(signal))
    }

    pub async fn pressed(&mut self) {
        self.0.recv().await;
    }
}

impl Drop for CtrlC {
    fn drop(&mut self) {
        LISTENERS.fetch_sub(1, SeqCst);
    }
}

/// Tokio's handler calls the one that it has replaced, so this must run before tokio installs it.
fn install_fallback() {
    let before = signals::set_handler(SIGINT, SigHandler::Handler(exit_unless_heard));

    // The caller may ignore the signal, or a running program may have taken it over.
    if let Ok(before) = before
        && !matches!(before.handler(), SigHandler::SigDfl)
    {
        // SAFETY: The action has been in place before.
        let _ = unsafe { sigaction(SIGINT, &before) };
    }
}

extern "C" fn exit_unless_heard(_: i32) {
    if LISTENERS.load(SeqCst) == 0 {
        children::exit(INTERRUPTED);
    }
}
