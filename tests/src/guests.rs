//! Generates guests that make arbitrary WASI calls, and use the instructions in which engines may
//! differ.

/// The paths that guests use. Each has 16 bytes of memory, from address 0.
const PATHS: [&str; 12] = [
    "out/a", "out/b", "out/d", "out/d/a", "tmp/a", "out", "in/guest", "dev/null", "..", "a", ".",
    "out/d/",
];

/// The address of four buffers for reads and writes.
const VECTORS: u32 = 256;

/// The address at which the results of instructions are collected.
const RESULTS: usize = 4096;

/// Zero, one, infinity and NaNs, as both `f32` lanes and as `f64`.
const FLOATS: [u64; 8] = [
    0,
    0x3f80_0000_3f80_0000,
    0x7f80_0000_ff80_0000,
    0x7fc0_1234_ff80_0001,
    0x3ff << 52,
    0xbff << 52,
    0xfff << 52,
    0xfff << 52 | 1,
];

macro_rules! signatures {
    ($($name:ident($($argument:ident: $type:ty),*);)*) => {
        /// Each function, with the name and the size of each argument.
        const FUNCTIONS: &[(&str, &[(&str, usize)])] =
            &[$((stringify!($name), &[$((stringify!($argument), size_of::<$type>())),*])),*];
    };
}

sandbox::with_functions!(signatures);

struct Dice(blake3::OutputReader);

impl Dice {
    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        let mut bytes = [0; 2];
        self.0.fill(&mut bytes);
        items[usize::from(u16::from_le_bytes(bytes)) % items.len()]
    }

    fn is_rare(&mut self) -> bool {
        self.pick(&std::array::from_fn::<_, 50, _>(|n| n == 0))
    }

    fn float(&mut self, shape: &str, depth: u8) -> String {
        let one = self.pick(&FLOATS);
        let other = self.pick(&FLOATS);
        if depth == 0 {
            return match shape {
                "f32" => format!("(f32.reinterpret_i32 (i32.const {}))", one as u32),
                "f64" => format!("(f64.reinterpret_i64 (i64.const {one}))"),
                _ => format!("(v128.const i64x2 {one} {other})"),
            };
        }
        let (conversion, from, sign) = match shape {
            "f32" => ("demote_f64", "f64", "copysign"),
            "f64" => ("promote_f32", "f32", "copysign"),
            "f32x4" => ("demote_f64x2_zero", "f64x2", "pmin"),
            _ => ("promote_low_f32x4", "f32x4", "pmax"),
        };
        // Vectors can be read with other lanes.
        let inner = if shape.contains('x') { self.pick(&[shape, from]) } else { shape };
        let unary = self.pick(&["abs", "neg", "sqrt", "ceil", "floor", "trunc", "nearest"]);
        let binary = self.pick(&["add", "sub", "mul", "div", "min", "max", sign]);
        match self.pick(&[0, 1, 1, 2, 2, 2]) {
            0 => format!("({shape}.{conversion} {})", self.float(from, depth - 1)),
            1 => format!("({shape}.{unary} {})", self.float(inner, depth - 1)),
            _ => format!(
                "({shape}.{binary} {} {})",
                self.float(inner, depth - 1),
                self.float(shape, depth - 1)
            ),
        }
    }

    fn call(&mut self) -> String {
        let common = self.pick(&["path_open", "fd_write", "fd_read", "", "", ""]);
        let any = self.pick(FUNCTIONS);
        let (name, arguments) = FUNCTIONS.iter().find(|(name, _)| *name == common).unwrap_or(&any);
        let mut length = None;
        let argument = |(argument, bytes): &(&str, usize)| {
            let value = length.take().unwrap_or_else(|| match *argument {
                _ if *bytes == 4 && self.is_rare() => -2,
                "path" | "new_path" | "target" => {
                    let path = self.pick(&PATHS);
                    length = Some(path.len() as i64);
                    16 * PATHS.iter().position(|known| *known == path).unwrap_or(0) as i64
                }
                "fd" | "new_fd" if name.starts_with("path") => self.pick(&[3, 3, 3, 5]),
                "fd" | "from" => self.pick(&[0, 2, 4, 4, 5, 5, 6, 7]),
                "rights" | "inheriting" => self.pick(&[-1, -1, -1, 2]),
                "vectors" => VECTORS.into(),
                "to" if *name == "fd_renumber" => 6,
                "to" | "table" | "data" | "buffer" | "events" | "bytes" => self.pick(&[1024, 2048]),
                "subscriptions" => 3072,
                "len" | "room" | "size" | "at" | "by" => self.pick(&[0, 1, 30, 500]),
                "how" => self.pick(&[0, 1, 1, 2, 9]),
                _ => self.pick(&[0, 1, 1, 2, 4]),
            });
            format!("(i{}.const {value})", bytes * 8)
        };
        format!("(drop (call ${name} {}))\n", arguments.iter().map(argument).collect::<String>())
    }
}

/// Returns a module that writes the results of its instructions to stdout, and then makes calls.
pub fn generate(seed: u64) -> Vec<u8> {
    let mut dice = Dice(blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof());
    let mut text = String::from("(module");
    for (name, arguments) in FUNCTIONS {
        let types: String = arguments.iter().map(|(_, bytes)| format!(" i{}", bytes * 8)).collect();
        text += &format!(
            "(import \"wasi_snapshot_preview1\" \"{name}\" (func ${name} (param{types}) (result i32)))"
        );
    }
    let mut results = String::new();
    for at in (RESULTS..RESULTS + 3200).step_by(16) {
        let shape = dice.pick(&["f32", "f64", "f32x4", "f64x2", ""]);
        let delta = dice.pick(&[0, 1, 3, -1]);
        let (kind, value) = match (shape, dice.pick(&[0, 1, 2])) {
            ("", 0) => ("i32", format!("(memory.grow (i32.const {delta}))")),
            ("", 1) => ("i64", format!("(memory.grow $wide (i64.const {}))", delta & 7)),
            ("", _) => ("i32", format!("(table.grow (ref.null func) (i32.const {delta}))")),
            (_, depth) => {
                (if shape.contains('x') { "v128" } else { shape }, dice.float(shape, depth + 1))
            }
        };
        results += &format!("({kind}.store (i32.const {at}) {value})\n");
    }
    let paths: String = PATHS.iter().map(|path| format!("{path:16}")).collect();
    let buffers = [RESULTS as u32, 3200, 512, 7, 0, 0, 65_530, 70_000].map(u32::to_le_bytes);
    let buffers: String =
        buffers.as_flattened().iter().map(|byte| format!("\\{byte:02x}")).collect();
    let [early, late] = [20, 300].map(|count| (0..count).map(|_| dice.call()).collect::<String>());
    text += &format!(
        r#"(import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
        (memory (export "memory") 1 9) (memory $wide i64 1 9) (table 1 9 funcref)
        (data (i32.const 0) "{paths}") (data (i32.const {VECTORS}) "{buffers}")
        (func $early {results}
          (drop (call $fd_write (i32.const 1) (i32.const {VECTORS}) (i32.const 1) (i32.const 1024)))
          {early})
        (start $early)
        (func (export "_start") {late}
          (block (try_table (catch_all 0) (call $exit (i32.const 0))))
          (drop (call $sched_yield))))"#
    );
    wat::parse_str(text).expect("a valid module")
}
