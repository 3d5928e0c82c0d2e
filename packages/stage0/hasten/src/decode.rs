//! Reads the instructions that LLVM emits without exceptions and SIMD, and applies the assumptions.

use wasmparser::BinaryReader;

use crate::{
    code::{
        Function,
        Instruction::{self, *},
        Label, Result, Type,
    },
    module::{Module, number_type},
    opcode::{self, I32_EQZ, I32_LOAD8_U},
};

const NO_RESULT: u8 = 0x40;

#[derive(Default)]
pub(crate) struct Assumptions {
    pub(crate) never_called: Vec<u32>,
    /// The addresses of flags that stay off.
    pub(crate) zero_bytes: Vec<u32>,
}

struct OpenBlock {
    label: Label,
    is_loop: bool,
    has_result: bool,
}

struct Decoder<'d> {
    module: &'d Module<'d>,
    assumptions: &'d Assumptions,
    reader: BinaryReader<'d>,
    function: Function,
    code: Vec<Instruction>,
    open: Vec<OpenBlock>,
}

pub(crate) fn function(
    module: &Module<'_>,
    index: usize,
    assumptions: &Assumptions,
) -> Result<Function> {
    let (signature, body) = (module.signature(index), &module.bodies[index - module.imports]);
    let mut function = Function {
        parameters: signature.parameters.len(),
        locals: signature.parameters.clone(),
        result: signature.result,
        ..Function::default()
    };
    for run in body.get_locals_reader()? {
        let (count, ty) = run?;
        function.locals.extend(std::iter::repeat_n(number_type(ty)?, count as usize));
    }
    let reader = body.get_binary_reader_for_operators()?;
    let code = Vec::with_capacity(reader.bytes_remaining());
    let mut decoder = Decoder { module, assumptions, reader, function, code, open: Vec::new() };
    while !decoder.reader.eof() {
        let instruction = decoder.next()?;
        decoder.push(instruction);
    }
    decoder.function.set_code(&decoder.code);
    Ok(decoder.function)
}

impl Decoder<'_> {
    fn next(&mut self) -> Result<Instruction> {
        let start = self.reader.original_position() as u32;
        let opcode = self.reader.read_u8()?;
        let unsupported = || format!("the instruction at {start:#x} is not supported").into();
        Ok(match opcode {
            0x00 => Trap,
            0x02 | 0x03 => self.begin_block(opcode == 0x03)?,
            0x0b => self.end_block()?,
            0x0c => Jump(self.label()?),
            0x0d => JumpIf(self.label()?),
            0x0e => {
                let labels = (0..=self.number()?).map(|_| self.label()).collect::<Result<_>>()?;
                self.function.switches.push(labels);
                Switch(self.function.switches.len() as u32 - 1)
            }
            0x0f => Return { has_value: self.function.result.is_some() },
            0x10 => match self.number()? {
                callee if self.assumptions.never_called.contains(&callee) => Impossible,
                callee => Call(callee, self.module.signature(callee as usize).arity(0)?),
            },
            0x11 => match (self.number()?, self.number()?) {
                (ty, 0) => CallIndirect(ty, self.module.signatures[ty as usize].arity(1)?),
                _ => return Err(unsupported()),
            },
            0x1a => Drop,
            0x1b => Select,
            0x20 => Get(self.number()?),
            0x21 => Set(self.number()?),
            // `local.tee`
            0x22 => Get(self.number().inspect(|local| self.code.push(Set(*local)))?),
            0x23 if self.number()? == 0 => GetStackPointer,
            // No other global can be set.
            0x23 => self.verbatim(start, 0),
            0x24 if self.number()? == 0 => SetStackPointer,
            // A larger alignment selects another memory.
            0x28..=0x35 if self.number()? < 4 => Load { opcode, offset: self.number()? },
            0x36..=0x3e if self.number()? < 4 => Store { opcode, offset: self.number()? },
            0x3f if self.number()? == 0 => self.verbatim(start, 0),
            0x40 if self.number()? == 0 => GrowMemory,
            0x41 => Constant(Type::I32, self.reader.read_var_i32()?),
            0x42 => self.reader.read_var_i64().map(|_| self.verbatim(start, 0))?,
            0x43 => self.reader.read_f32().map(|_| self.verbatim(start, 0))?,
            0x44 => self.reader.read_f64().map(|_| self.verbatim(start, 0))?,
            0x45 | 0x50 | 0x67..=0x69 | 0x79..=0x7b | 0x8b..=0x91 | 0x99..=0x9f | 0xa7..=0xc4 => {
                Unary(opcode)
            }
            0x46..=0xa6 => Binary(opcode),
            0xfc => match self.number()? {
                // The saturating conversions.
                0..=7 => self.verbatim(start, 1),
                10 if self.number()? == 0 && self.number()? == 0 => CopyMemory,
                11 if self.number()? == 0 => FillMemory,
                _ => return Err(unsupported()),
            },
            _ => return Err(unsupported()),
        })
    }

    /// Decides the test of a flag at once, so that the other passes never see the guarded code.
    fn push(&mut self, instruction: Instruction) {
        let [earlier @ .., Constant(_, last)] = &self.code[..] else {
            return self.code.push(instruction);
        };
        let is_flag =
            |offset: u32| self.assumptions.zero_bytes.contains(&offset.wrapping_add_signed(*last));
        let folded = match (instruction, earlier) {
            (Load { opcode: I32_LOAD8_U, offset }, _) if is_flag(offset) => {
                Some(Constant(Type::I32, 0))
            }
            (Unary(I32_EQZ), _) => Some(Constant(Type::I32, (*last == 0).into())),
            (Binary(opcode), [.., Constant(_, left)])
                if let Some(result) = opcode::fold(opcode, *left, *last) =>
            {
                Some(Constant(Type::I32, result))
            }
            (JumpIf(label), _) => (*last != 0).then_some(Jump(label)),
            _ => return self.code.push(instruction),
        };
        self.code.truncate(self.code.len() - usize::from(instruction.arity().operands));
        self.code.extend(folded);
    }

    #[inline(always)]
    fn number(&mut self) -> Result<u32> {
        Ok(self.reader.read_var_u32()?)
    }

    fn verbatim(&self, start: u32, operands: u8) -> Instruction {
        Verbatim { start, length: (self.reader.original_position() as u32 - start) as u8, operands }
    }

    fn label(&mut self) -> Result<Label> {
        let depth = self.number()? as usize;
        let block =
            self.open.iter().nth_back(depth).filter(|block| block.is_loop || !block.has_result);
        Ok(block.ok_or("a jump with a value, or out of the function, is not supported")?.label)
    }

    fn begin_block(&mut self, is_loop: bool) -> Result<Instruction> {
        let label = self.function.labels;
        self.function.labels += 1;
        self.open.push(OpenBlock {
            label,
            is_loop,
            has_result: self.reader.read_u8()? != NO_RESULT,
        });
        Ok(if is_loop { Loop(label) } else { Block(label) })
    }

    fn end_block(&mut self) -> Result<Instruction> {
        let Some(OpenBlock { label, is_loop, has_result }) = self.open.pop() else {
            return Ok(Return { has_value: self.function.result.is_some() });
        };
        // LLVM gives a result only to blocks whose end is not reached.
        if has_result && self.code.last().is_some_and(|last| last.arity().has_result) {
            return Err("a block with a result is not supported".into());
        }
        Ok(if is_loop { EndLoop(label) } else { EndBlock(label) })
    }
}
