//! Finds the values that are constants or addresses in stack frames, and the frames whose addresses
//! escape. After inlining, a function has several frames.

use crate::{
    code::{
        Function,
        Instruction::{self, *},
        Stack, Type,
    },
    opcode::{I32_ADD, I32_EQZ, I32_OR, I32_SUB, access_size, fold},
};

/// A set of frames, with one bit for each. Further frames stay in memory.
pub(crate) type Frames = u32;

/// The alignment of the stack, below which LLVM adds offsets with `or`.
const ALIGNMENT: i32 = 16;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Value {
    Number(i32),
    /// The offset is from the stack pointer before the frame.
    Address {
        frame: u8,
        offset: i32,
    },
    /// Anything, including addresses in these frames.
    Unknown(Frames),
}

use Value::*;

impl Default for Value {
    fn default() -> Self {
        Unknown(0)
    }
}

impl Value {
    fn frames(self) -> Frames {
        match self {
            Number(_) => 0,
            Address { frame, .. } => 1 << frame,
            Unknown(frames) => frames,
        }
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Fact {
    pub(crate) first_operand: Value,
    pub(crate) result: Value,
}

pub(crate) struct Facts {
    pub(crate) by_instruction: Vec<Fact>,
    pub(crate) escaped: Frames,
}

/// The values of the locals, or `None` for a place that is not reached.
type State = Option<Vec<Value>>;

struct Analysis<'f> {
    function: &'f Function,
    state: State,
    at_labels: Vec<State>,
    has_changed: Vec<bool>,
    frames: u8,
    escaped: Frames,
}

pub(crate) fn analyze(function: &Function) -> Facts {
    let initial = Vec::from_iter(function.locals.iter().enumerate().map(|(local, ty)| {
        if local >= function.parameters && *ty == Type::I32 { Number(0) } else { Unknown(0) }
    }));
    let labels = function.labels as usize;
    let mut analysis = Analysis {
        function,
        state: Some(initial),
        at_labels: vec![None; labels],
        has_changed: vec![false; labels],
        frames: 0,
        escaped: 0,
    };
    let mut by_instruction = vec![Fact::default(); function.code.len()];
    let mut stack = Stack::default();
    let mut loop_starts = Vec::new();
    let mut position = 0;
    while let Some(instruction) = function.code.get(position) {
        stack.execute(*instruction, |operands| {
            let first_operand = operands.first().copied().unwrap_or_default();
            let result = analysis.visit(position, operands);
            by_instruction[position] = Fact { first_operand, result };
            result
        });
        position += 1;
        match *instruction {
            Loop(_) => loop_starts.push((position - 1, analysis.frames)),
            EndLoop(label) => {
                let start = loop_starts.pop().expect("each loop has a start");
                // A jump back has brought other values, so the loop is visited again.
                if analysis.has_changed[label as usize] {
                    (position, analysis.frames) = start;
                    analysis.state = None;
                }
            }
            _ => {}
        }
    }
    Facts { by_instruction, escaped: analysis.escaped }
}

/// Returns `true` if `into` has changed.
fn merge(into: &mut State, from: &State) -> bool {
    let Some(new) = from else { return false };
    let Some(old) = into else { return into.replace(new.clone()).is_none() };
    let mut has_changed = false;
    for (old, new) in old.iter_mut().zip(new).filter(|(old, new)| old != new) {
        let either = Unknown(old.frames() | new.frames());
        has_changed |= std::mem::replace(old, either) != either;
    }
    has_changed
}

impl Analysis<'_> {
    /// Returns the result of an instruction.
    fn visit(&mut self, position: usize, operands: &[Value]) -> Value {
        let instruction = &self.function.code[position];
        match (*instruction, operands) {
            (Get(local), _) if let Some(state) = &self.state => {
                if let Unknown(frames) = state[local as usize] {
                    self.escaped |= frames;
                }
                return state[local as usize];
            }
            (Set(local), [value]) => {
                self.state.iter_mut().for_each(|state| state[local as usize] = *value)
            }
            (Constant(Type::I32, value), _) => return Number(value),
            (Unary(I32_EQZ), [Number(value)]) => return Number((*value == 0).into()),
            (Binary(opcode), &[Number(left), Number(right)]) => {
                return fold(opcode, left, right).map_or(Unknown(0), Number);
            }
            (
                Binary(opcode @ (I32_ADD | I32_SUB)),
                &[Address { frame, offset }, Number(change)],
            )
            | (
                Binary(opcode @ I32_OR),
                &[Address { frame, offset }, Number(change @ 0..ALIGNMENT)],
            ) if let Some(offset) = fold(opcode, offset, change) => {
                return Address { frame, offset };
            }
            (
                Load { opcode, offset } | Store { opcode, offset },
                [Address { offset: base, .. }, stored @ ..],
            ) if access_size(opcode)
                .is_some_and(|size| base.wrapping_add_unsigned(offset) % size.min(4) == 0) =>
            {
                self.escape(stored)
            }
            (GetStackPointer, _) if self.begins_frame(position) => {
                self.frames += 1;
                return Address { frame: self.frames - 1, offset: 0 };
            }
            (Drop, _) | (SetStackPointer, [Address { .. }]) | (JumpIf(_), [Number(0)]) => {}
            _ => {
                self.escape(operands);
                self.follow(instruction, operands);
            }
        }
        Unknown(0)
    }

    fn begins_frame(&self, position: usize) -> bool {
        u32::from(self.frames) < Frames::BITS
            && matches!(self.function.code[position + 1..], [Constant(..), Binary(I32_SUB), ..])
    }

    fn escape(&mut self, values: &[Value]) {
        values.iter().for_each(|value| self.escaped |= value.frames());
    }

    /// Carries the state along the flow of control.
    fn follow(&mut self, instruction: &Instruction, operands: &[Value]) {
        match *instruction {
            Loop(label) => {
                self.has_changed[label as usize] = false;
                merge(&mut self.at_labels[label as usize], &self.state);
                self.state.clone_from(&self.at_labels[label as usize]);
            }
            EndBlock(label) => {
                let before =
                    std::mem::replace(&mut self.state, self.at_labels[label as usize].take());
                merge(&mut self.state, &before);
            }
            Jump(_) | JumpIf(_) | Switch(_) => {
                for label in self.function.targets(instruction).iter().map(|label| *label as usize)
                {
                    self.has_changed[label] |= merge(&mut self.at_labels[label], &self.state);
                }
                if !matches!(instruction, JumpIf(_)) || matches!(operands, [Number(_)]) {
                    self.state = None;
                }
            }
            Trap | Impossible | Return { .. } => self.state = None,
            _ => {}
        }
    }
}
