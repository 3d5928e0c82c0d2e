//! Children and pipes for modules that import only WASI (SPEC §7.13). Such a module also runs on
//! other engines, where its requests fail.

use super::{End, Guest, Memory, RIGHT_WRITE, Target};

/// `fd_advise` for this descriptor is a request.
const DESCRIPTOR: u64 = i32::MAX as u64;

/// The numbers of the requests. Lower ones belong to installed programs.
const PROBE: u64 = 64;
const SPAWN: u64 = 65;
const PIPE: u64 = 66;
const DUPLICATE: u64 = 67;
const PIPE_STATE: u64 = 68;
const EXPECT_END: u64 = 69;

/// The answer to [`PROBE`]. No error number is this large.
const PRESENT: u32 = 1 << 16;

#[derive(Debug)]
pub enum Request {
    Answered(u32),
    /// The engine must call `process_spawn` with these arguments.
    Spawn([u32; 6]),
}

/// Lets a guest and its descendants make requests.
pub fn enable(guest: &mut Guest) {
    guest.has_requests = true;
}

/// Returns `None` unless these arguments of `fd_advise` are a request.
pub fn take(
    guest: &mut Guest,
    memory: &dyn Memory,
    arguments: &[u64],
) -> Result<Option<Request>, End> {
    let (true, &[DESCRIPTOR, number, argument, _]) = (guest.has_requests, arguments) else {
        return Ok(None);
    };
    let low = argument as u32;
    Ok(Some(Request::Answered(match number {
        PROBE => PRESENT,
        SPAWN if memory.contains(low, 24) => {
            let bytes = memory.get(low, 24);
            let word = |n: usize| u32::from_le_bytes(bytes.as_chunks().0[n]);
            return Ok(Some(Request::Spawn(std::array::from_fn(word))));
        }
        SPAWN => return Err(super::abort("out of bounds memory access".into())),
        PIPE => guest.pipe_open(argument).map(|ends| (ends | ends >> 16) as u32)?,
        DUPLICATE => duplicate(guest, low).unwrap_or(u32::MAX),
        PIPE_STATE => pipe_state(guest, low),
        EXPECT_END => {
            guest.world.log.set_alarm(low);
            0
        }
        _ => return Ok(None),
    })))
}

fn duplicate(guest: &mut Guest, fd: u32) -> Option<u32> {
    let mut copy = guest.descriptor(fd).ok()?.clone();
    copy.preopen = None;
    guest.open(copy).ok()
}

/// Returns 0 unless `fd` is a pipe. Otherwise, bit 0 is set. Bit 1 means that the guest has a
/// descriptor for writing to the pipe, and bit 2 that the pipe has unread data.
fn pipe_state(guest: &mut Guest, fd: u32) -> u32 {
    let Ok(Target::Pipe(pipe)) = guest.descriptor(fd).map(|descriptor| descriptor.target.clone())
    else {
        return 0;
    };
    let mut writers = guest
        .descriptors
        .iter()
        .flatten()
        .filter(|descriptor| descriptor.rights & RIGHT_WRITE != 0);
    let has_writer = writers.any(|writer| writer.target.held() == Some(pipe.file));
    1 | u32::from(has_writer) << 1 | u32::from(pipe.unread(guest) > 0) << 2
}
