//! Replaces calls by the code of their callees.

use crate::code::{
    Function,
    Instruction::{self, *},
    Type,
};

/// The locals that all inlined bodies share, by type.
type Pool = [Vec<u32>; 4];

/// Inlines the functions that `small` has. Returns `false` if none of them is called.
pub(crate) fn calls(function: &mut Function, small: &[Option<Function>]) -> bool {
    if function.callees().all(|callee| small[callee].is_none()) {
        return false;
    }
    let mut pool = Pool::default();
    let mut code = Vec::with_capacity(2 * function.code.len());
    for instruction in std::mem::take(&mut function.code) {
        match instruction {
            Call(callee, _) if let Some(callee) = &small[callee as usize] => {
                let locals = borrow_locals(function, &mut pool, callee);
                copy_body(function, callee, &locals, &mut code);
            }
            other => code.push(other),
        }
    }
    function.set_code(&code);
    true
}

/// Returns a local of the caller for each of the callee's, and last one for its result.
fn borrow_locals(caller: &mut Function, pool: &mut Pool, callee: &Function) -> Vec<u32> {
    let mut taken = [0; 4];
    let borrow = |ty: &Type| {
        let (shared, taken) = (&mut pool[*ty as usize], &mut taken[*ty as usize]);
        if *taken == shared.len() {
            shared.push(caller.add_local(*ty));
        }
        *taken += 1;
        shared[*taken - 1]
    };
    callee.locals.iter().chain(&callee.result).map(borrow).collect()
}

fn copy_body(
    caller: &mut Function,
    callee: &Function,
    locals: &[u32],
    code: &mut Vec<Instruction>,
) {
    let first = caller.labels;
    let exit = first + callee.labels;
    caller.labels = exit + 1;
    let result = locals.get(callee.locals.len()).copied();
    code.extend(locals[..callee.parameters].iter().rev().map(|local| Set(*local)));
    for (ty, local) in callee.locals.iter().zip(locals).skip(callee.parameters) {
        code.extend([Constant(*ty, 0), Set(*local)]);
    }
    code.push(Block(exit));
    for instruction in &callee.code {
        let copy = match *instruction {
            Block(label) => Block(first + label),
            EndBlock(label) => EndBlock(first + label),
            Loop(label) => Loop(first + label),
            EndLoop(label) => EndLoop(first + label),
            Jump(label) => Jump(first + label),
            JumpIf(label) => JumpIf(first + label),
            Switch(_) => {
                let labels = callee.targets(instruction).iter().map(|label| first + label);
                caller.switches.push(labels.collect());
                Switch(caller.switches.len() as u32 - 1)
            }
            Get(local) => Get(locals[local as usize]),
            Set(local) => Set(locals[local as usize]),
            Return { .. } => {
                code.extend(result.map(Set));
                Jump(exit)
            }
            other => other,
        };
        code.push(copy);
    }
    code.push(EndBlock(exit));
    code.extend(result.map(Get));
}
