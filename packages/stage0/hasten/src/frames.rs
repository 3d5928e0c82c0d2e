//! Folds constants, and moves each word of a frame that does not escape into a local. The operands
//! that this makes needless are only dropped, and left to `prune.rs`.

use std::collections::BTreeMap;

use crate::{
    code::{
        Function,
        Instruction::{self, *},
        Type,
    },
    opcode::*,
    values::{Fact, Facts, Value},
};

/// Four bytes of a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Word {
    frame: u8,
    index: i32,
}

/// A load or a store in a frame that is moved.
struct Access {
    /// The locals with its first and its last byte.
    low: u32,
    high: u32,
    /// The position of its first bit in `low`.
    shift: i32,
    size: i32,
    is_i64: bool,
}

struct Mover<'f> {
    function: &'f mut Function,
    words: BTreeMap<Word, u32>,
    /// The local in which a value of 64 bits waits while it is split.
    wide: Option<u32>,
    code: Vec<Instruction>,
}

pub(crate) fn rewrite(function: &mut Function, facts: &Facts) {
    let old = std::mem::take(&mut function.code);
    let code = Vec::with_capacity(2 * old.len());
    let mut mover = Mover { function, words: BTreeMap::new(), wide: None, code };
    let is_moved = |frame: u8| facts.escaped >> frame & 1 == 0;
    for (instruction, Fact { first_operand, result }) in old.into_iter().zip(&facts.by_instruction)
    {
        match (instruction, *first_operand, *result) {
            (_, _, Value::Number(value)) => {
                mover.code.extend((0..instruction.arity().operands).map(|_| Drop));
                mover.code.push(number(value));
            }
            (JumpIf(_), Value::Number(0), _) => mover.code.push(Drop),
            (JumpIf(label), Value::Number(_), _) => mover.code.extend([Drop, Jump(label)]),
            (SetStackPointer, Value::Address { frame, .. }, _) if is_moved(frame) => {
                mover.code.push(Drop)
            }
            (
                Load { opcode, offset } | Store { opcode, offset },
                Value::Address { frame, offset: base },
                _,
            ) if is_moved(frame) => {
                let access = mover.access(opcode, frame, base.wrapping_add_unsigned(offset));
                if matches!(instruction, Load { .. }) {
                    mover.load(&access)
                } else {
                    mover.store(&access)
                }
            }
            _ => mover.code.push(instruction),
        }
    }
    mover.function.set_code(&mover.code);
}

fn number(value: i32) -> Instruction {
    Constant(Type::I32, value)
}

impl Access {
    fn mask(&self) -> i32 {
        (1 << (8 * self.size)) - 1
    }
}

impl Mover<'_> {
    fn access(&mut self, opcode: u8, frame: u8, offset: i32) -> Access {
        let size = access_size(opcode).expect("any other access lets its frame escape");
        let [low, high] = [offset, offset.wrapping_add(size - 1)].map(|byte| {
            let word = self.words.entry(Word { frame, index: byte >> 2 });
            *word.or_insert_with(|| self.function.add_local(Type::I32))
        });
        let is_i64 = size == 8 || matches!(opcode, I64_LOAD32_U | I64_STORE32);
        Access { low, high, shift: 8 * (offset & 3), size, is_i64 }
    }

    fn load(&mut self, access: &Access) {
        self.code.extend([Drop, Get(access.low)]);
        if access.size < 4 {
            self.code.extend([number(access.shift), Binary(I32_SHR_U)]);
            self.code.extend([number(access.mask()), Binary(I32_AND)]);
        }
        self.code.extend(access.is_i64.then_some(Unary(I64_EXTEND_I32_U)));
        if access.size == 8 {
            self.code.extend([Get(access.high), Unary(I64_EXTEND_I32_U)]);
            self.code.extend([Constant(Type::I64, 32), Binary(I64_SHL), Binary(I64_OR)]);
        }
    }

    fn store(&mut self, access: &Access) {
        if access.size == 8 {
            let wide = *self.wide.get_or_insert_with(|| self.function.add_local(Type::I64));
            self.code.extend([Set(wide), Get(wide), Constant(Type::I64, 32), Binary(I64_SHR_U)]);
            self.code.extend([Unary(I32_WRAP_I64), Set(access.high), Get(wide)]);
        }
        self.code.extend(access.is_i64.then_some(Unary(I32_WRAP_I64)));
        if access.size < 4 {
            let others = number(!(access.mask() << access.shift));
            self.code.extend([number(access.mask()), Binary(I32_AND)]);
            self.code.extend([number(access.shift), Binary(I32_SHL)]);
            self.code.extend([Get(access.low), others, Binary(I32_AND), Binary(I32_OR)]);
        }
        self.code.extend([Set(access.low), Drop]);
    }
}
