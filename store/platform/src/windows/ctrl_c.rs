//! Windows itself ends the process if nothing waits for Ctrl-C.

use std::io;

use tokio::signal::windows;

pub struct CtrlC(windows::CtrlC);

impl CtrlC {
    pub fn listen() -> io::Result<Self> {
        windows::ctrl_c().map(Self)
    }

    pub async fn pressed(&mut self) {
        self.0.recv().await;
    }
}
