//! Measures how long it takes to compare two outputs, and how much memory the comparison needs
//! beyond the outputs themselves.
//!
//! ```text
//! cargo bench --workspace --bench difference [-- NAME...]
//! ```

use std::{
    fs,
    hint::black_box,
    time::{Duration, Instant},
};

use difference::{self, Difference};
use protocol::nar::{Writer, dump_file};

/// The description of a comparison, and a function that returns the two archives to compare.
type Bench = (&'static str, fn() -> Pair);

type Pair = (Vec<u8>, Vec<u8>);

const BENCHES: &[Bench] = &[
    ("one instruction changed in 100 MB, with names", || {
        modules(NAMED, &|n| i32::from(n == LAST), 0)
    }),
    ("one instruction changed in 100 MB, without names", || {
        modules(UNNAMED, &|n| i32::from(n == LAST), 0)
    }),
    ("a function inserted into 100 MB, with names", || modules(NAMED, &|_| 0, 1)),
    ("a function inserted into 100 MB, without names", || modules(UNNAMED, &|_| 0, 1)),
    ("every function changed in 100 MB", || modules(UNNAMED, &|n| n as i32 + 1, 0)),
    ("a million functions with one instruction each", || modules_of_tiny_functions(1_000_000)),
    ("a million lines, all changed", || {
        texts(&|n| format!("left {n}\n"), &|n| format!("right {n}\n"))
    }),
    ("a million lines, every other one changed", || {
        texts(&|n| format!("{}\n", 2 * n), &|n| format!("{}\n", 2 * n + n % 2))
    }),
    ("a million lines with only ten different texts", || {
        texts(&|n| format!("{}\n", n * n % 10), &|n| format!("{}\n", n * n / 7 % 10))
    }),
    ("one byte changed in 1 GiB", || (zeros(1 << 30, 0), zeros(1 << 30, 1))),
    ("one of four million entries changed", || (entries(0), entries(1))),
];

fn main() {
    // Ignore `--bench`, which Cargo adds.
    let wanted: Vec<_> = std::env::args().skip(1).filter(|arg| !arg.starts_with("--")).collect();
    for (name, make) in BENCHES {
        if wanted.is_empty() || wanted.iter().any(|wanted| name.contains(wanted.as_str())) {
            let (left, right) = make();
            let Measurement { found, time, memory_mib } = measure(&left, &right);
            let json = serde_json::to_string(&found).unwrap().len();
            let text = found.to_string().len();
            println!("{name}: {time:.2?}, {memory_mib} MiB; {json} bytes of JSON, {text} of text");
            black_box(found);
        }
    }
}

struct Measurement {
    found: Difference,
    time: Duration,
    /// The increase in peak memory usage.
    memory_mib: u64,
}

/// Compares two archives.
fn measure(left: &[u8], right: &[u8]) -> Measurement {
    // Reset the peak memory that the kernel reports.
    fs::write("/proc/self/clear_refs", "5").unwrap();
    let before = peak();
    let start = Instant::now();
    let found = difference::compare(left, right).unwrap();
    Measurement { found, time: start.elapsed(), memory_mib: peak() - before }
}

/// Returns this process's peak memory usage in MiB.
fn peak() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<u64>().unwrap() >> 10
}

fn archive(content: &[u8]) -> Vec<u8> {
    dump_file(Vec::new(), false, content.len() as u64, content).unwrap()
}

const NAMED: bool = true;
const UNNAMED: bool = false;

/// Number of functions in a 100 MB module, at 2 kB per function.
const FUNCTIONS: u32 = 50_000;
const LAST: u32 = FUNCTIONS - 1;

/// Returns two modules with many functions, each of which calls the next one. The second module
/// begins with `inserted` additional functions. In its function `n`, a constant in the middle is
/// replaced by `changed(n)`.
fn modules(named: bool, changed: &dyn Fn(u32) -> i32, inserted: u32) -> Pair {
    let module = |inserted: u32, changed: &dyn Fn(u32) -> i32| {
        let body = |n: u32| {
            let mut body = vec![0];
            for position in 0..360 {
                let constant = if position == 180 { changed(n) } else { (n * 7 + position) as i32 };
                body.extend([&[0x41][..], &leb128(constant as u32 & 0x1f_ffff), &[0x1a]].concat());
            }
            body.extend([&[0x10][..], &leb128((n + 1) % FUNCTIONS + inserted), &[0x0b]].concat());
            body
        };
        let new = (0..inserted).map(|_| (String::from("new"), vec![0, 0x01, 0x0b]));
        let old = (0..FUNCTIONS)
            .map(|n| (format!("some::module::of::a::program::function_{n}"), body(n)));
        assemble(new.chain(old), named)
    };
    (module(0, &|_| 0), module(inserted, changed))
}

fn modules_of_tiny_functions(functions: u32) -> Pair {
    let module = |shift: u32| {
        let body = |n: u32| {
            [
                &[0, 0x10][..],
                &leb128(((u64::from(n) * 7919 + u64::from(shift)) % u64::from(functions)) as u32),
                &[0x0b],
            ]
            .concat()
        };
        assemble((0..functions).map(|n| (format!("{n}{}", (n + shift) % 2), body(n))), NAMED)
    };
    (module(0), module(1))
}

/// Returns an archive with a module whose functions have the type `func ()`.
fn assemble(functions: impl Iterator<Item = (String, Vec<u8>)>, named: bool) -> Vec<u8> {
    let mut code = Vec::new();
    let mut names = Vec::new();
    let mut count = 0;
    for (name, body) in functions {
        code.extend([leb128(body.len() as u32), body].concat());
        names.extend([leb128(count), leb128(name.len() as u32), name.into_bytes()].concat());
        count += 1;
    }
    let section =
        |id: u8, content: &[u8]| [&[id][..], &leb128(content.len() as u32), content].concat();
    let mut module = [&b"\0asm\x01\0\0\0"[..], &section(1, &[1, 0x60, 0, 0])].concat();
    module.extend(section(3, &[leb128(count), vec![0; count as usize]].concat()));
    module.extend(section(10, &[leb128(count), code].concat()));
    if named {
        let names = section(1, &[leb128(count), names].concat());
        module.extend(section(0, &[&b"\x04name"[..], &names].concat()));
    }
    archive(&module)
}

fn leb128(mut n: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    while n >= 0x80 {
        bytes.push(n as u8 | 0x80);
        n >>= 7;
    }
    bytes.push(n as u8);
    // The number may be decoded as signed, so the sign bit of the last byte must not be set.
    if n & 0x40 != 0 {
        let last = bytes.len() - 1;
        bytes[last] |= 0x80;
        bytes.push(0);
    }
    bytes
}

fn texts(left: &dyn Fn(u64) -> String, right: &dyn Fn(u64) -> String) -> Pair {
    let text = |line: &dyn Fn(u64) -> String| {
        archive((0..1_000_000).map(line).collect::<String>().as_bytes())
    };
    (text(left), text(right))
}

fn zeros(size: usize, last: u8) -> Vec<u8> {
    let mut content = vec![0; size];
    content[size - 1] = last;
    archive(&content)
}

/// Returns an archive with the maximum number of entries, all but one of them empty directories.
fn entries(last: u8) -> Vec<u8> {
    let mut to = Writer::new(Vec::with_capacity(1 << 30));
    to.directory().unwrap();
    for n in 0..protocol::limits::NAR_NODES_MAX - 2 {
        to.entry(format!("{n:07}").as_bytes()).unwrap();
        to.directory().unwrap();
        to.end().unwrap();
    }
    to.entry(b"z").unwrap();
    to.file(false, 1, &[last][..]).unwrap();
    to.end().unwrap();
    to.finish().unwrap()
}
