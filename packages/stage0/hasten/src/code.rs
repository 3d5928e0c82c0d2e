//! A function in a form that is easy to change: labels have numbers, and blocks have no results.

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

pub(crate) type Label = u32;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Type {
    I32,
    I64,
    F32,
    F64,
}

/// The numbers of values that an instruction takes and leaves.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Arity {
    pub(crate) operands: u8,
    pub(crate) has_result: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Instruction {
    Block(Label),
    EndBlock(Label),
    Loop(Label),
    EndLoop(Label),
    Jump(Label),
    JumpIf(Label),
    /// A `br_table`, by its position in [`Function::switches`].
    Switch(u32),
    Return {
        has_value: bool,
    },
    /// An `unreachable` of the original, such as that of `abort`.
    Trap,
    /// A place that is assumed not to be reached.
    Impossible,
    Call(u32, Arity),
    CallIndirect(u32, Arity),
    Drop,
    Select,
    Get(u32),
    Set(u32),
    GetStackPointer,
    SetStackPointer,
    Constant(Type, i32),
    /// An instruction without effects, by its bytes in the original module.
    Verbatim {
        start: u32,
        length: u8,
        operands: u8,
    },
    Unary(u8),
    Binary(u8),
    Load {
        opcode: u8,
        offset: u32,
    },
    Store {
        opcode: u8,
        offset: u32,
    },
    CopyMemory,
    FillMemory,
    GrowMemory,
}

use Instruction::*;

impl Instruction {
    #[inline(always)]
    pub(crate) fn arity(self) -> Arity {
        let (operands, has_result) = match self {
            Block(_) | EndBlock(_) | Loop(_) | EndLoop(_) | Jump(_) | Trap | Impossible => {
                (0, false)
            }
            JumpIf(_) | Switch(_) | Drop | Set(_) | SetStackPointer => (1, false),
            Return { has_value } => (has_value.into(), false),
            Call(_, arity) | CallIndirect(_, arity) => return arity,
            Get(_) | GetStackPointer | Constant(..) => (0, true),
            Verbatim { operands, .. } => (operands, true),
            Unary(_) | Load { .. } | GrowMemory => (1, true),
            Binary(_) => (2, true),
            Select => (3, true),
            Store { .. } => (2, false),
            CopyMemory | FillMemory => (3, false),
        };
        Arity { operands, has_result }
    }
}

#[derive(Clone, Default)]
pub(crate) struct Function {
    pub(crate) parameters: usize,
    /// The parameters, followed by the other locals.
    pub(crate) locals: Vec<Type>,
    pub(crate) result: Option<Type>,
    pub(crate) code: Vec<Instruction>,
    pub(crate) switches: Vec<Vec<Label>>,
    pub(crate) labels: Label,
}

impl Function {
    pub(crate) fn callees(&self) -> impl Iterator<Item = usize> {
        self.code.iter().filter_map(|instruction| match instruction {
            Call(callee, _) => Some(*callee as usize),
            _ => None,
        })
    }

    pub(crate) fn has_frame(&self) -> bool {
        self.code.iter().any(|instruction| matches!(instruction, GetStackPointer))
    }

    pub(crate) fn add_local(&mut self, ty: Type) -> u32 {
        self.locals.push(ty);
        self.locals.len() as u32 - 1
    }

    /// Returns the labels to which an instruction can jump.
    pub(crate) fn targets<'f>(&'f self, instruction: &'f Instruction) -> &'f [Label] {
        match instruction {
            Jump(label) | JumpIf(label) => std::slice::from_ref(label),
            Switch(switch) => &self.switches[*switch as usize],
            _ => &[],
        }
    }

    /// Replaces the code, without what nothing reaches, and without the labels that nothing uses.
    pub(crate) fn set_code(&mut self, code: &[Instruction]) {
        let mut uses = vec![0_u32; self.labels as usize];
        let mut kept = Vec::with_capacity(code.len());
        let mut is_dead = false;
        for instruction in code {
            match *instruction {
                EndBlock(label) | EndLoop(label) if uses[label as usize] == 0 => continue,
                // Validation takes the place after a loop for reachable.
                EndLoop(_) if is_dead => {
                    kept.extend([*instruction, Impossible]);
                    continue;
                }
                EndBlock(label) => {
                    is_dead = false;
                    let needless = kept.pop_if(|last| matches!(last, Jump(to) if *to == label));
                    uses[label as usize] -= u32::from(needless.is_some());
                    if uses[label as usize] == 0 {
                        continue;
                    }
                }
                _ if is_dead => continue,
                Jump(_) | JumpIf(_) | Switch(_) => {
                    self.targets(instruction).iter().for_each(|label| uses[*label as usize] += 1);
                    is_dead = !matches!(instruction, JumpIf(_));
                }
                Trap | Impossible | Return { .. } => is_dead = true,
                _ => {}
            }
            kept.push(*instruction);
        }
        kept.retain(
            |kept| !matches!(kept, Block(label) | Loop(label) if uses[*label as usize] == 0),
        );
        self.code = kept;
    }
}

/// The operand stack during an analysis, with a description of each value.
#[derive(Default)]
pub(crate) struct Stack<T> {
    values: Vec<T>,
    /// The heights at which the open blocks have begun.
    heights: Vec<usize>,
}

impl<T> Stack<T> {
    /// Replaces the operands of an instruction by what `describe` makes of them.
    #[inline(always)]
    pub(crate) fn execute(&mut self, instruction: Instruction, describe: impl FnOnce(&[T]) -> T) {
        let arity = instruction.arity();
        let rest = self.values.len() - usize::from(arity.operands);
        let result = describe(&self.values[rest..]);
        self.values.truncate(rest);
        match instruction {
            _ if arity.has_result => self.values.push(result),
            Block(_) | Loop(_) => self.heights.push(rest),
            EndBlock(_) | EndLoop(_) => self.values.truncate(self.heights.pop().unwrap_or(0)),
            _ => {}
        }
    }
}
