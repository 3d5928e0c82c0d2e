//! Keeps only effects, and the values and branches on which they depend. Assumes that loops end, and
//! that loads and divisions succeed.
//!
//! The pass goes backwards. A branch is needed only if its ways lead to different needed
//! instructions. A way to an impossible place leads to none, so the whole test of an assertion goes.

use crate::{
    code::{
        Function,
        Instruction::{self, *},
        Label, Stack,
    },
    effects::Effects,
};

/// The next needed instruction after a place.
#[derive(Clone, Copy, PartialEq)]
struct Next {
    position: usize,
    /// The number of jumps back on the way there.
    repetitions: u32,
}

const EXIT: Next = Next { position: usize::MAX, repetitions: 0 };

struct LoopEnd {
    position: usize,
    next: Option<Next>,
    live: Vec<u64>,
}

struct Pruner<'p> {
    function: &'p Function,
    effects: &'p [Effects],
    /// For each instruction, the one that takes its result, or else the end of the code.
    users: Vec<u32>,
    is_needed: Vec<bool>,
    /// For each branch, the label to take if the branch is not needed.
    choices: Vec<Option<Label>>,
    next: Option<Next>,
    /// One bit for each local whose value is needed later.
    live: Vec<u64>,
    /// The last two fields, for each label.
    next_at: Vec<Option<Next>>,
    live_at: Vec<u64>,
}

pub(crate) fn prune(function: &mut Function, effects: &[Effects]) {
    let (length, labels) = (function.code.len(), function.labels as usize);
    let words = function.locals.len().div_ceil(64);
    let mut pruner = Pruner {
        function,
        effects,
        users: users(function),
        is_needed: vec![false; length + 1],
        choices: vec![None; length],
        next: None,
        live: vec![0; words],
        next_at: vec![None; labels],
        live_at: vec![0; labels * words],
    };
    pruner.mark();
    function.set_code(&pruner.needed_code());
}

fn users(function: &Function) -> Vec<u32> {
    let mut users = vec![function.code.len() as u32; function.code.len()];
    let mut stack = Stack::default();
    for (position, instruction) in (0..).zip(&function.code) {
        stack.execute(*instruction, |operands| {
            operands.iter().for_each(|operand| users[*operand as usize] = position);
            position
        });
    }
    users
}

impl Pruner<'_> {
    fn mark(&mut self) {
        let mut loop_ends = Vec::new();
        let mut position = self.function.code.len();
        while position > 0 {
            position -= 1;
            let instruction = &self.function.code[position];
            let is_used = self.is_needed[position] | self.is_used(position);
            match *instruction {
                EndLoop(_) => {
                    loop_ends.push(LoopEnd { position, next: self.next, live: self.live.clone() })
                }
                Loop(label) => {
                    let end = loop_ends.pop().expect("each loop has an end");
                    let next =
                        self.next.map(|next| Next { repetitions: next.repetitions + 1, ..next });
                    // The jumps back have seen an outdated state, so the loop is visited again.
                    if self.save(label, next) {
                        (position, self.next, self.live) = (end.position + 1, end.next, end.live);
                    }
                }
                _ if self.visit(position, instruction, is_used) | is_used => {
                    self.is_needed[position] = true;
                    self.next = Some(Next { position, repetitions: 0 });
                }
                _ => {}
            }
        }
    }

    fn is_used(&self, position: usize) -> bool {
        self.is_needed[self.users[position] as usize]
    }

    /// Returns `true` if the instruction is needed for its own sake.
    fn visit(&mut self, position: usize, instruction: &Instruction, is_used: bool) -> bool {
        match *instruction {
            EndBlock(label) => _ = self.save(label, self.next),
            Trap | Impossible | Return { .. } => {
                self.live.fill(0);
                self.next = matches!(instruction, Return { .. }).then_some(EXIT);
                return matches!(instruction, Trap | Return { has_value: true });
            }
            Jump(_) | JumpIf(_) | Switch(_) => return self.visit_branch(position, instruction),
            Get(local) => self.live[local as usize / 64] |= u64::from(is_used) << (local % 64),
            Set(local) => {
                let (word, bit) = (&mut self.live[local as usize / 64], 1 << (local % 64));
                return std::mem::replace(word, *word & !bit) & bit != 0;
            }
            SetStackPointer | Store { .. } | CopyMemory | FillMemory => return self.next.is_some(),
            Call(callee, _) => return self.effects[callee as usize] != Effects::NONE,
            CallIndirect(..) | GrowMemory => return true,
            _ => {}
        }
        false
    }

    /// Records the state at a label. Returns `true` if it has changed.
    fn save(&mut self, label: Label, next: Option<Next>) -> bool {
        let mut has_changed = std::mem::replace(&mut self.next_at[label as usize], next) != next;
        for (saved, word) in
            self.live_at[label as usize * self.live.len()..].iter_mut().zip(&self.live)
        {
            has_changed |= std::mem::replace(saved, *word) != *word;
        }
        has_changed
    }

    fn visit_branch(&mut self, position: usize, branch: &Instruction) -> bool {
        if !matches!(branch, JumpIf(_)) {
            self.live.fill(0);
            self.next = None;
        }
        self.choices[position] = None;
        let mut matters = false;
        for label in self.function.targets(branch) {
            let Some(there) = self.next_at[*label as usize] else { continue };
            let live_there = &self.live_at[*label as usize * self.live.len()..];
            self.live.iter_mut().zip(live_there).for_each(|(word, other)| *word |= other);
            matters |= self.next.is_some_and(|next| next.position != there.position);
            // Of equal ways, the one with the fewest repetitions leaves an empty loop.
            if self.next.is_none_or(|next| there.repetitions < next.repetitions) {
                self.next = Some(there);
                self.choices[position] = Some(*label);
            }
        }
        matters
    }

    fn needed_code(&self) -> Vec<Instruction> {
        let mut code = Vec::with_capacity(self.function.code.len());
        for (position, instruction) in self.function.code.iter().copied().enumerate() {
            if self.is_needed[position] {
                code.push(instruction);
                if !self.is_used(position) && instruction.arity().has_result {
                    code.push(Drop);
                }
                continue;
            }
            match instruction {
                Block(_)
                | EndBlock(_)
                | Loop(_)
                | EndLoop(_)
                | Jump(_)
                | Impossible
                | Return { .. } => code.push(instruction),
                JumpIf(_) => code.extend(self.choices[position].map(Jump)),
                Switch(_) => code.push(self.choices[position].map_or(Impossible, Jump)),
                _ => {}
            }
        }
        code
    }
}
