//! Finds the memory that a function can change, apart from its own stack frame.
//!
//! A call must not go merely because only an assertion reads its result. LLVM has such calls whose
//! effects it needs.

use crate::{
    code::{Function, Instruction::*, Stack},
    opcode::{I32_ADD, I32_SUB},
};

/// Maximum number of parameters that have a bit of their own.
const PARAMETERS_MAX: usize = 31;

/// Maximum constant that counts as the offset of a field. A larger one may be an address.
const OFFSET_MAX: u32 = 0xffff;

/// One bit for each parameter through which a function stores.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct Effects(u32);

impl Effects {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const ANYTHING: Self = Self(!0);

    pub(crate) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

/// Each value is described by the effects that a store through it would have.
pub(crate) fn find(function: &Function, known: &[Effects]) -> Effects {
    let mut assignments = vec![0_u32; function.locals.len()];
    for instruction in &function.code {
        match *instruction {
            Set(local) => assignments[local as usize] += 1,
            Call(callee, _) if known[callee as usize] != Effects::ANYTHING => {}
            Call(..) | CallIndirect(..) | GrowMemory | Trap => return Effects::ANYTHING,
            _ => {}
        }
    }
    let mut locals = vec![Effects::ANYTHING; assignments.len()];
    for parameter in (0..function.parameters.min(PARAMETERS_MAX)).filter(|at| assignments[*at] == 0)
    {
        locals[parameter] = Effects(1 << parameter);
    }
    let mut all = Effects::NONE;
    let mut stack = Stack::default();
    let mut follows_offset = false;
    for instruction in &function.code {
        stack.execute(*instruction, |operands: &[Effects]| {
            match *instruction {
                Get(local) => return locals[local as usize],
                GetStackPointer => return Effects::NONE,
                Binary(I32_ADD | I32_SUB) if follows_offset => return operands[0],
                Set(local)
                    if assignments[local as usize] == 1
                        && local as usize >= function.parameters =>
                {
                    locals[local as usize] = operands[0];
                }
                Store { .. } | CopyMemory | FillMemory => all.0 |= operands[0].0,
                Call(callee, _) => {
                    let arguments = operands.iter().take(PARAMETERS_MAX).enumerate();
                    let changed =
                        arguments.filter(|(at, _)| known[callee as usize].0 >> at & 1 == 1);
                    changed.for_each(|(_, argument)| all.0 |= argument.0);
                }
                _ => {}
            }
            Effects::ANYTHING
        });
        follows_offset =
            matches!(instruction, Constant(_, value) if value.unsigned_abs() <= OFFSET_MAX);
    }
    all
}
