//! Uses the things that WebAssembly lacks, and prints a line for each.

use std::{
    arch::{asm, global_asm},
    backtrace::Backtrace,
    cell::Cell,
    ffi::c_char,
    hint::black_box,
    io::{self, Write as _},
    net::{TcpListener, TcpStream},
    panic,
    process::Command,
    sync::atomic::{AtomicU64, Ordering},
    thread,
};

#[repr(C)]
#[derive(Debug)]
struct Pair(f64, i64);

unsafe extern "C" {
    safe fn add(left: Pair, right: Pair) -> Pair;
    safe fn answer() -> i32;
    fn parse(text: *const c_char) -> i32;
    safe static SEVEN: u32;
}

global_asm!(".pushsection .rodata", ".balign 4", ".globl SEVEN", "SEVEN: .long 7", ".popsection");

// Crates such as `inventory` register their items in this way.
#[used]
#[unsafe(link_section = ".init_array")]
static CONSTRUCTOR: extern "C" fn() = announce;

extern "C" fn announce() {
    println!("before main {SEVEN}");
}

struct Guard;

impl Drop for Guard {
    fn drop(&mut self) {
        println!("dropped");
    }
}

fn count_in_threads() -> u64 {
    thread_local!(static OWN: Cell<u64> = const { Cell::new(0) });
    let total = AtomicU64::new(0);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                (0..1000).for_each(|_| OWN.set(black_box(OWN.get()) + 1));
                total.fetch_add(OWN.get(), Ordering::SeqCst);
            });
        }
    });
    total.into_inner()
}

#[cfg(target_arch = "x86_64")]
unsafe fn with_assembly(mut number: u64) -> u64 {
    use std::arch::x86_64::*;
    unsafe {
        _mm_prefetch::<_MM_HINT_T0>((&raw const number).cast());
        asm!("add {0}, 2", inout(reg) number);
        asm!("jmp {}", label { number *= 2 });
        number + u64::from(_mm_movemask_epi8(_mm_set1_epi8(black_box(-1))).count_ones())
    }
}

#[cfg(target_arch = "aarch64")]
unsafe fn with_assembly(mut number: u64) -> u64 {
    use std::arch::aarch64::*;
    unsafe {
        asm!("add {0}, {0}, 2", inout(reg) number);
        asm!("b {}", label { number *= 2 });
        number + u64::from(vaddvq_u8(vdupq_n_u8(black_box(1))))
    }
}

/// Returns a step of CRC-32C, from an instruction that the default processor lacks.
#[cfg_attr(target_arch = "x86_64", target_feature(enable = "sse4.2"))]
#[cfg_attr(target_arch = "aarch64", target_feature(enable = "crc"))]
fn checksum(state: u32, byte: &u8) -> u32 {
    #[cfg(target_arch = "x86_64")]
    return std::arch::x86_64::_mm_crc32_u8(state, *byte);
    #[cfg(target_arch = "aarch64")]
    return std::arch::aarch64::__crc32cb(state, *byte);
}

fn main() -> io::Result<()> {
    println!("threads {}", count_in_threads());
    println!("assembly {} {}", unsafe { with_assembly(1) }, answer());
    let digits = black_box(b"123456789").iter();
    println!("checksum {:x}", !digits.fold(!0, |state, byte| unsafe { checksum(state, byte) }));
    println!("C {:?}", add(Pair(0.5, 1 << 40), Pair(1.0, 1)));
    println!("C++ {:?}", [c"7", c"x"].map(|text| unsafe { parse(text.as_ptr()) }));
    println!("wide {}", black_box(u128::MAX) / black_box(usize::MAX) as u128);
    println!("child {}", Command::new("sh").args(["-c", "exit 3"]).status()?);

    let server = TcpListener::bind("127.0.0.1:0")?;
    TcpStream::connect(server.local_addr()?)?.write_all(b"socket")?;
    println!("{}", io::read_to_string(server.accept()?.0)?);

    let caught = panic::catch_unwind(|| {
        let _guard = Guard;
        panic!("on purpose");
    });
    println!("caught {}", caught.is_err());
    println!("backtrace {}", Backtrace::force_capture().to_string().contains("features::main"));
    Ok(())
}
