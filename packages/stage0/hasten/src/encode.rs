//! Writes the body of a function.

use wasm_encoder::{BlockType, Encode as _, InstructionSink, ValType};

use crate::code::{Function, Instruction::*, Label, Type};

/// `original` is the module from which the function was decoded.
pub(crate) fn function(function: &Function, original: &[u8]) -> Vec<u8> {
    let locals = function.locals[function.parameters..].iter().map(|ty| match ty {
        Type::I32 => ValType::I32,
        Type::I64 => ValType::I64,
        Type::F32 => ValType::F32,
        Type::F64 => ValType::F64,
    });
    let mut bytes = wasm_encoder::Function::new_with_locals_types(locals).into_raw_body();
    bytes.reserve(function.code.len() * 5 / 2);
    let mut levels = vec![0; function.labels as usize];
    let mut level = 0;
    let mut code = function.code.iter().peekable();
    while let Some(instruction) = code.next() {
        match *instruction {
            Block(label) | Loop(label) => (level, levels[label as usize]) = (level + 1, level + 1),
            EndBlock(_) | EndLoop(_) => level -= 1,
            _ => {}
        }
        let depth = |label: &Label| level - levels[*label as usize];
        let mut sink = InstructionSink::new(&mut bytes);
        match *instruction {
            Block(_) => _ = sink.block(BlockType::Empty),
            Loop(_) => _ = sink.loop_(BlockType::Empty),
            EndBlock(_) | EndLoop(_) => _ = sink.end(),
            Jump(label) => _ = sink.br(depth(&label)),
            JumpIf(label) => _ = sink.br_if(depth(&label)),
            Switch(_) => {
                let labels = function.targets(instruction);
                let (default, cases) = labels.split_last().expect("a switch has a default");
                sink.br_table(cases.iter().map(depth), depth(default));
            }
            Return { .. } => _ = sink.return_(),
            Trap | Impossible => _ = sink.unreachable(),
            Call(callee, _) => _ = sink.call(callee),
            CallIndirect(ty, _) => _ = sink.call_indirect(0, ty),
            Drop => _ = sink.drop(),
            Select => _ = sink.select(),
            Get(local) => _ = sink.local_get(local),
            Set(local)
                if code.next_if(|next| matches!(next, Get(read) if *read == local)).is_some() =>
            {
                _ = sink.local_tee(local)
            }
            Set(local) => _ = sink.local_set(local),
            GetStackPointer => _ = sink.global_get(0),
            SetStackPointer => _ = sink.global_set(0),
            Constant(Type::I32, value) => _ = sink.i32_const(value),
            Constant(Type::I64, value) => _ = sink.i64_const(value.into()),
            Constant(Type::F32, value) => _ = sink.f32_const((value as f32).into()),
            Constant(Type::F64, value) => _ = sink.f64_const(f64::from(value).into()),
            Verbatim { start, length, .. } => {
                bytes.extend(&original[start as usize..][..length.into()])
            }
            Unary(opcode) | Binary(opcode) => bytes.push(opcode),
            // The alignment is only a hint, which engines do not use.
            Load { opcode, offset } | Store { opcode, offset } => {
                bytes.extend([opcode, 0]);
                offset.encode(&mut bytes);
            }
            CopyMemory => _ = sink.memory_copy(0, 0),
            FillMemory => _ = sink.memory_fill(0),
            GrowMemory => _ = sink.memory_grow(0),
        }
    }
    InstructionSink::new(&mut bytes).end();
    bytes
}
