//! Items that only the other crates of Assize need. Any release may change them.

pub mod probe {
    pub use crate::probe::*;
}

pub mod shell {
    pub use crate::shell::{
        Keyboard, Opening, Session,
        messages::{Event, FILE_BYTES_MAX, Input},
        steps::{Script, describe, phase, shell_input},
        worker::main as worker_main,
    };
}
