//! The terminal of a running program.

use std::os::fd::OwnedFd;

use rustix::{
    io::Result,
    termios::{
        self, InputModes as In, LocalModes as Local, OptionalActions, OutputModes as Out,
        SpecialCodeIndex as Key,
    },
};

/// The input, output and local modes, and the special keys, all numbered as on Linux.
pub type Settings = ([u32; 3], [u8; 16]);

#[rustfmt::skip]
const INPUT: [(u32, In); 12] = [
    (0o1, In::IGNBRK), (0o2, In::BRKINT), (0o10, In::PARMRK), (0o20, In::INPCK), (0o40, In::ISTRIP),
    (0o100, In::INLCR), (0o200, In::IGNCR), (0o400, In::ICRNL), (0o2000, In::IXON),
    (0o4000, In::IXANY), (0o10000, In::IXOFF), (0o40000, In::IUTF8),
];

const OUTPUT: [(u32, Out); 5] = [
    (0o1, Out::OPOST),
    (0o4, Out::ONLCR),
    (0o10, Out::OCRNL),
    (0o20, Out::ONOCR),
    (0o40, Out::ONLRET),
];

#[rustfmt::skip]
const LOCAL: [(u32, Local); 10] = [
    (0o1, Local::ISIG), (0o2, Local::ICANON), (0o10, Local::ECHO), (0o20, Local::ECHOE),
    (0o40, Local::ECHOK), (0o100, Local::ECHONL), (0o200, Local::NOFLSH), (0o400, Local::TOSTOP),
    (0o1000, Local::ECHOCTL), (0o100_000, Local::IEXTEN),
];

#[rustfmt::skip]
const KEYS: [(usize, Key); 15] = [
    (0, Key::VINTR), (1, Key::VQUIT), (2, Key::VERASE), (3, Key::VKILL), (4, Key::VEOF),
    (5, Key::VTIME), (6, Key::VMIN), (8, Key::VSTART), (9, Key::VSTOP), (10, Key::VSUSP),
    (11, Key::VEOL), (12, Key::VREPRINT), (13, Key::VDISCARD), (14, Key::VWERASE), (15, Key::VLNEXT),
];

/// Returns the sum of the bits in `table` whose modes are set.
fn bits<Mode: Copy>(table: &[(u32, Mode)], is_set: impl Fn(Mode) -> bool) -> u32 {
    table.iter().filter(|(_, mode)| is_set(*mode)).map(|(bit, _)| bit).sum()
}

pub fn get(fd: &OwnedFd) -> Result<Settings> {
    let host = termios::tcgetattr(fd)?;
    let modes = [
        bits(&INPUT, |mode| host.input_modes.contains(mode)),
        bits(&OUTPUT, |mode| host.output_modes.contains(mode)),
        bits(&LOCAL, |mode| host.local_modes.contains(mode)),
    ];
    let mut keys = [0; 16];
    KEYS.iter().for_each(|(n, key)| keys[*n] = host.special_codes[*key]);
    Ok((modes, keys))
}

pub fn set(
    fd: &OwnedFd,
    ([input, output, local], keys): Settings,
    discards_input: bool,
) -> Result<()> {
    let mut host = termios::tcgetattr(fd)?;
    INPUT.iter().for_each(|(bit, mode)| host.input_modes.set(*mode, input & bit != 0));
    OUTPUT.iter().for_each(|(bit, mode)| host.output_modes.set(*mode, output & bit != 0));
    LOCAL.iter().for_each(|(bit, mode)| host.local_modes.set(*mode, local & bit != 0));
    KEYS.iter().for_each(|(n, key)| host.special_codes[*key] = keys[*n]);
    let when = if discards_input { OptionalActions::Flush } else { OptionalActions::Drain };
    termios::tcsetattr(fd, when, &host)
}

/// Returns the rows, the columns, and the group in the foreground or 0.
pub fn window(fd: &OwnedFd) -> Result<[i32; 3]> {
    let size = termios::tcgetwinsize(fd)?;
    let group = termios::tcgetpgrp(fd).map_or(0, |id| id.as_raw_nonzero().get());
    Ok([size.ws_row.into(), size.ws_col.into(), group])
}
