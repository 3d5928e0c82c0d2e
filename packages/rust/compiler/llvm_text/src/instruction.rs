//! Instructions, and the settings that rustc changes after it has built them.

use std::{
    cell::{Cell, OnceCell, RefCell},
    fmt::{self, Display, Formatter, Write as _},
};

use crate::{
    attribute::{Attributes, FUNCTION, RESULT},
    ffi::{Array, Bool},
    metadata::{Attachments, Metadata},
    syntax::{convention, list},
    types::{Shape, Type},
    value::Value,
};

/// The keywords that can follow an opcode, in the order that LLVM requires.
#[rustfmt::skip]
const FLAGS: [&str; 14] = [
    "atomic", "weak", "volatile", "inbounds", "nusw", "nuw", "nsw", "exact", "disjoint", "fast",
    "reassoc", "nsz", "arcp", "contract",
];

/// The spelling of each `LLVMAtomicOrdering`.
pub(crate) const ORDERINGS: [&str; 8] =
    ["", "unordered", "monotonic", "-", "acquire", "release", "acq_rel", "seq_cst"];

pub(crate) struct Instruction {
    pub(crate) opcode: &'static str,
    /// The text after the opcode and its flags, with these placeholders:
    ///
    /// | | |
    /// |---|---|
    /// | `$` | the next operand with its type |
    /// | `%` | the next operand without its type |
    /// | `T` | only the type of the next operand |
    /// | `R` | the type of the result |
    /// | `*` | all remaining operands with their types |
    /// | `S` | all remaining operands, as the cases of a `switch` |
    /// | `P` | all remaining operands, as the sources of a `phi` |
    /// | `C` | a call, whose type, callee and arguments are the remaining operands |
    /// | `<` | the last operand with its type, which then does not count as remaining |
    template: &'static str,
    pub(crate) operands: RefCell<Vec<Value>>,
    flags: Cell<u16>,
    align: Cell<u32>,
    location: Option<Metadata>,
    pub(crate) attachments: Attachments,
    details: OnceCell<Box<Details>>,
}

/// The settings that only calls, landing pads and atomic instructions have.
#[derive(Default)]
pub(crate) struct Details {
    pub(crate) attributes: Attributes,
    convention: Cell<u32>,
    tail: Cell<&'static str>,
    pub(crate) funclet: Cell<Option<Value>>,
    /// The text after the operands: atomic orderings, or the clauses of a landing pad.
    pub(crate) suffix: RefCell<String>,
}

impl Instruction {
    pub(crate) fn new(
        opcode: &'static str,
        template: &'static str,
        operands: &[Value],
        location: Option<Metadata>,
    ) -> Self {
        Self {
            opcode,
            template,
            operands: operands.to_vec().into(),
            flags: Cell::default(),
            align: Cell::default(),
            location,
            attachments: Attachments::default(),
            details: OnceCell::new(),
        }
    }

    pub(crate) fn details(&self) -> &Details {
        self.details.get_or_init(Box::default)
    }

    /// Displays the instruction that defines `result`.
    pub(crate) fn display(&self, result: Value) -> impl Display {
        fmt::from_fn(move |f| {
            if !matches!(result.ty.shape(), Shape::Void) {
                write!(f, "{result} = ")?;
            }
            let details = self.details.get();
            write!(f, "{}{} ", details.map_or("", |it| it.tail.get()), self.opcode)?;
            let mut flags = (0..).zip(FLAGS).filter(|(bit, _)| self.flags.get() >> bit & 1 == 1);
            flags.try_for_each(|(_, flag)| write!(f, "{flag} "))?;
            self.write_operands(result.ty, f)?;
            details.map_or(Ok(()), |details| f.write_str(&details.suffix.borrow()))?;
            if self.align.get() != 0 {
                write!(f, ", align {}", self.align.get())?;
            }
            self.location.map_or(Ok(()), |location| write!(f, ", !dbg {location}"))?;
            self.attachments.after(", ").fmt(f)
        })
    }

    fn write_operands(&self, result: Type, f: &mut Formatter<'_>) -> fmt::Result {
        let operands = self.operands.borrow();
        let trailing = self.template.bytes().filter(|byte| *byte == b'<').count();
        let (mut rest, mut last) = operands.split_at(operands.len() - trailing);
        let next = |from: &mut &[Value]| *from.split_off_first().expect("the template fits");
        self.template.chars().try_for_each(|placeholder| match placeholder {
            '$' => next(&mut rest).typed().fmt(f),
            '%' => next(&mut rest).fmt(f),
            'T' => next(&mut rest).ty.fmt(f),
            '<' => next(&mut last).typed().fmt(f),
            'R' => result.fmt(f),
            '*' => list(rest.iter().map(|it| it.typed())).fmt(f),
            'S' => {
                rest.chunks(2).try_for_each(|it| write!(f, "{}, {} ", it[0].typed(), it[1].typed()))
            }
            'P' => list(rest.chunks(2).map(|it| format!("[{}, {}]", it[0], it[1]))).fmt(f),
            'C' => self.details().write_call(rest[0].ty, rest[1], &rest[2..], f),
            other => f.write_char(other),
        })
    }
}

impl Details {
    fn write_call(
        &self,
        ty: Type,
        callee: Value,
        arguments: &[Value],
        f: &mut Formatter<'_>,
    ) -> fmt::Result {
        let (result, _, is_variadic) = ty.signature();
        let arguments = (1..).zip(arguments).map(|(n, it)| {
            fmt::from_fn(move |f| write!(f, "{} {}{it}", it.ty, self.attributes.at(n)))
        });
        write!(
            f,
            "{}{}{} {callee}({}) {}",
            convention(self.convention.get()),
            self.attributes.at(RESULT),
            if is_variadic { ty } else { result },
            list(arguments),
            self.attributes.at(FUNCTION),
        )?;
        self.funclet.get().map_or(Ok(()), |pad| write!(f, "[\"funclet\"({})]", pad.typed()))
    }
}

/// Sets or clears keywords from [`FLAGS`].
pub(crate) fn set_flags(value: Value, keywords: &[&str], is_set: bool) {
    let Some(Instruction { flags, .. }) = value.instruction() else { return };
    for keyword in keywords {
        let bit = 1 << FLAGS.iter().position(|it| it == keyword).expect("the flag is known");
        flags.update(|old| if is_set { old | bit } else { old & !bit });
    }
}

pub(crate) fn details(value: Value) -> &'static Details {
    value.instruction().expect("only arithmetic is folded").details()
}

fn align(value: Value) -> &'static Cell<u32> {
    value.instruction().map_or_else(|| &value.global().align, |instruction| &instruction.align)
}

fn operands(value: Value) -> std::cell::RefMut<'static, Vec<Value>> {
    value.instruction().expect("only arithmetic is folded").operands.borrow_mut()
}

api! {
    fn LLVMGetAlignment(value: Value) -> u32 { align(value).get() }
    fn LLVMSetAlignment(value: Value, bytes: u32) { align(value).set(bytes) }
    fn LLVMSetNUW(value: Value, new: Bool) { set_flags(value, &["nuw"], new.get()) }
    fn LLVMSetNSW(value: Value, new: Bool) { set_flags(value, &["nsw"], new.get()) }
    fn LLVMSetIsDisjoint(value: Value, new: Bool) { set_flags(value, &["disjoint"], new.get()) }
    fn LLVMSetVolatile(value: Value, new: Bool) { set_flags(value, &["volatile"], new.get()) }
    fn LLVMSetWeak(value: Value, new: Bool) { set_flags(value, &["weak"], new.get()) }
    fn LLVMRustSetFastMath(value: Value) { set_flags(value, &["fast"], true) }
    fn LLVMRustSetNoSignedZeros(value: Value) { set_flags(value, &["nsz"], true) }
    fn LLVMRustSetAllowReassoc(value: Value) { set_flags(value, &["reassoc"], true) }

    fn LLVMRustSetAlgebraicMath(value: Value) {
        set_flags(value, &["reassoc", "nsz", "arcp", "contract"], true)
    }

    fn LLVMSetOrdering(value: Value, ordering: usize) {
        set_flags(value, &["atomic"], true);
        details(value).suffix.replace(format!(" {}", ORDERINGS[ordering]));
    }

    fn LLVMSetInstructionCallConv(call: Value, new: u32) { details(call).convention.set(new) }

    fn LLVMSetTailCall(call: Value, new: Bool) {
        details(call).tail.set(if new.get() { "tail " } else { "" })
    }

    fn LLVMSetTailCallKind(call: Value, kind: usize) {
        details(call).tail.set(["", "tail ", "musttail ", "notail "][kind])
    }

    fn LLVMAddCase(switch: Value, value: Value, to: Value) { operands(switch).extend([value, to]) }

    fn LLVMAddIncoming(phi: Value, values: Array<Value>, blocks: Array<Value>, len: usize) {
        let sources = values.get(len).iter().zip(blocks.get(len));
        operands(phi).extend(sources.flat_map(|(value, block)| [*value, *block]))
    }

    fn LLVMAddHandler(switch: Value, handler: Value) {
        let mut operands = operands(switch);
        let has_unwind_block = switch.instruction().is_some_and(|it| it.template.ends_with('<'));
        let at = operands.len() - usize::from(has_unwind_block);
        operands.insert(at, handler);
    }
}
