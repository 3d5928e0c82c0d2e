//! Formats instructions in a form similar to WebAssembly's text format, including the names of the
//! parts that they refer to.

use std::fmt::Write as _;

use protocol::plain;
use wasmparser::{
    BlockType, BrTable, HeapType, Ieee32, Ieee64, MemArg, MemArgTarget, Operator, Ordering,
    RefType, ResumeTable, TryTable, V128, ValType,
};

use super::{limits, module::Module};

/// Maximum number of targets that are shown for a branch table.
const SHOWN_TARGETS_MAX: usize = 8;

/// Prefixes that are followed by a dot, as in `i32.add`. Other names, such as `br_if`, keep their
/// underscore.
const PREFIXES: [&str; 24] = [
    "i32", "i64", "f32", "f64", "v128", "i8x16", "i16x8", "i32x4", "i64x2", "f32x4", "f64x2",
    "i31", "local", "global", "table", "memory", "data", "elem", "ref", "struct", "array", "any",
    "extern", "atomic",
];

/// Returns the text of an instruction, escaped and truncated to [`limits::INSTRUCTION_BYTES_MAX`].
pub(super) fn text(op: &Operator<'_>, module: &Module<'_>) -> String {
    let mut text = String::new();
    write_operator(op, module, &mut text);
    shortened(&text)
}

/// Escapes text and truncates it to [`limits::INSTRUCTION_BYTES_MAX`].
pub(super) fn shortened(text: &str) -> String {
    let end = text.floor_char_boundary(limits::INSTRUCTION_BYTES_MAX);
    let cut = if end < text.len() { "…" } else { "" };
    plain::escape_line(&text[..end]) + cut
}

/// Writes the name of an instruction, for example `i32.add` for `visit_i32_add`.
fn write_name(visit: &str, to: &mut String) {
    let name = visit.trim_prefix("visit_");
    match name.split_once('_') {
        Some((space, rest)) if PREFIXES.contains(&space) => {
            // Atomic instructions have a second prefix, as in `i32.atomic.load`.
            let rest =
                rest.strip_prefix("atomic_").map_or(rest.into(), |rest| format!("atomic.{rest}"));
            let _ = write!(to, "{space}.{rest}");
        }
        _ => to.push_str(name),
    }
}

macro_rules! write_operators {
    ($(@$proposal:ident $op:ident $({ $($arg:ident: $ty:ty),* })? => $visit:ident ($($ann:tt)*))*) => {
        fn write_operator(op: &Operator<'_>, module: &Module<'_>, to: &mut String) {
            match op {
                $(Operator::$op $({ $($arg),* })? => {
                    write_name(stringify!($visit), to);
                    $($($arg.write(stringify!($arg), module, to);)*)?
                })*
                // Newer versions of `wasmparser` may have additional instructions.
                _ => to.push_str("unknown"),
            }
        }
    };
}

wasmparser::for_each_operator!(write_operators);

/// An operand of an instruction.
trait Operand {
    /// Writes a space and the operand. `role` is the name of the operand in `wasmparser`.
    fn write(&self, role: &str, module: &Module<'_>, to: &mut String);
}

impl Operand for u32 {
    fn write(&self, role: &str, module: &Module<'_>, to: &mut String) {
        let _ = match role {
            "function_index" => write!(to, " {}", module.function_label(*self)),
            "global_index" => write!(to, " {}", module.global_label(*self)),
            "type_index" => write!(to, " (type {self})"),
            // An index of 0 is omitted, because nearly all modules have only one memory or table.
            "mem" | "table_index" | "dst_mem" | "src_mem" if *self == 0 => Ok(()),
            _ => write!(to, " {self}"),
        };
    }
}

macro_rules! write_as {
    ($($ty:ty: $format:literal),*) => {$(
        impl Operand for $ty {
            fn write(&self, _: &str, _: &Module<'_>, to: &mut String) {
                let _ = write!(to, $format, self);
            }
        }
    )*};
}

write_as!(i32: " {}", i64: " {}", u8: " {}", ValType: " {}", RefType: " {}", HeapType: " {:?}", Ordering: " {:?}",
    [u8; 16]: " {:?}", Vec<ValType>: " {:?}", TryTable: " {:?}", ResumeTable: " {:?}");

impl Operand for Ieee32 {
    fn write(&self, _: &str, _: &Module<'_>, to: &mut String) {
        let value = f32::from_bits(self.bits());
        let _ = if value.is_nan() {
            write!(to, " nan:{:#x}", self.bits())
        } else {
            write!(to, " {value:?}")
        };
    }
}

impl Operand for Ieee64 {
    fn write(&self, _: &str, _: &Module<'_>, to: &mut String) {
        let value = f64::from_bits(self.bits());
        let _ = if value.is_nan() {
            write!(to, " nan:{:#x}", self.bits())
        } else {
            write!(to, " {value:?}")
        };
    }
}

impl Operand for V128 {
    fn write(&self, _: &str, _: &Module<'_>, to: &mut String) {
        let _ = write!(to, " {:#034x}", self.i128());
    }
}

impl Operand for BlockType {
    fn write(&self, _: &str, module: &Module<'_>, to: &mut String) {
        let _ = match self {
            Self::Empty => Ok(()),
            Self::Type(ty) => write!(to, " (result {ty})"),
            Self::FuncType(ty) => write!(to, " {}", module.function_type(*ty)),
        };
    }
}

impl Operand for MemArg {
    fn write(&self, _: &str, _: &Module<'_>, to: &mut String) {
        let _ = match self.target {
            MemArgTarget::Memory(0) => Ok(()),
            MemArgTarget::Memory(index) => write!(to, " {index}"),
            MemArgTarget::Array(index) => write!(to, " (type {index})"),
        };
        if let Some(ordering) = self.ordering {
            let _ = write!(to, " {ordering:?}");
        }
        if self.offset != 0 {
            let _ = write!(to, " offset={}", self.offset);
        }
        if self.align != self.max_align {
            let _ = write!(to, " align=2^{}", self.align);
        }
    }
}

impl Operand for BrTable<'_> {
    fn write(&self, _: &str, _: &Module<'_>, to: &mut String) {
        for target in self.targets().take(SHOWN_TARGETS_MAX).map_while(Result::ok) {
            let _ = write!(to, " {target}");
        }
        if let Some(more @ 1..) = (self.len() as usize).checked_sub(SHOWN_TARGETS_MAX) {
            let _ = write!(to, " [… {more} more …]");
        }
        let _ = write!(to, " {}", self.default());
    }
}
