//! Changes one instruction of a module, as an attacker on a build server could.

use wasmparser::{FunctionBody, Operator, Parser, Payload};

const I32_SUB: u8 = 0x6b;

/// Turns one addition into a subtraction, which leaves the module valid and its size unchanged.
/// Returns `None` if the bytes are no module with an addition.
pub(super) fn change_instruction(module: &mut [u8]) -> Option<()> {
    let mut functions = Vec::new();
    for payload in Parser::new(0).parse_all(module) {
        if let Payload::CodeSectionEntry(body) = payload.ok()? {
            functions.push(body);
        }
    }

    // The largest function usually belongs to the program itself, and not to its C library.
    functions.sort_by_key(|body| body.as_bytes().len());
    let offset = functions.iter().rev().find_map(first_addition)?;
    module[offset] = I32_SUB;
    Some(())
}

fn first_addition(function: &FunctionBody<'_>) -> Option<usize> {
    let mut instructions = function.get_operators_reader().ok()?;
    loop {
        if let (Operator::I32Add, offset) = instructions.read_with_offset().ok()? {
            return offset.try_into().ok();
        }
    }
}
