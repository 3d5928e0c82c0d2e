//! Finds the first instruction that differs between two functions, and shows it with the
//! instructions around it.

use std::collections::VecDeque;

use serde::Serialize;
use wasmparser::{
    BinaryReader, Element, ElementItems, ElementKind, FunctionBody, Operator, OperatorsReader,
    ValType,
};

use super::{Detail, Sides, bytes, instruction, limits, matching::Matching, module::Module};

/// The difference between the instructions of two functions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Code {
    /// Lengths of the functions, in bytes.
    pub lengths: Sides<u64>,
    /// Number of leading instructions that match, including local variable declarations.
    pub common: u64,
    /// Number of common instructions at the beginning of each window.
    pub shown: u64,
    /// The instructions around the first difference.
    pub windows: Sides<Vec<Instruction>>,
}

/// An instruction, or a declaration of locals.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Instruction {
    /// Offset in the module.
    pub at: u64,
    /// Text of the instruction, escaped by `protocol::plain`.
    pub text: String,
}

/// Compares two functions that are defined in the modules. The result is empty if the functions are
/// equivalent. If `disassemble` is `false`, only the lengths of differing functions are reported.
pub(super) fn compare(
    left: &Module<'_>,
    right: &Module<'_>,
    matching: &Matching,
    (l, r): (u32, u32),
    disassemble: bool,
) -> Vec<Detail> {
    let mut details = Vec::new();
    if !matching.same_signature(left, right, l, r) {
        let ty = |module: &Module<'_>, at: u32| match module.function_types.get(at as usize) {
            Some(ty) => module.function_type(*ty),
            None => String::new(),
        };
        details.push(Detail::Declared(Sides { left: ty(left, l), right: ty(right, r) }));
    }
    let (Some(a), Some(b)) = (left.body(l), right.body(r)) else { return details };
    let (x, y) = (left.body_bytes(l), right.body_bytes(r));
    let same = match matching.renumbered {
        true => matching.same_body((left, &a), (right, &b)).unwrap_or(x == y),
        false => x == y,
    };
    if same {
        return details;
    }
    if !disassemble {
        details.push(Detail::Length(bytes::lengths(x, y)));
    } else if let Ok(Some(common)) = count_common(&a, &b, matching) {
        let windows = Sides { left: window(&a, common, left), right: window(&b, common, right) };
        let shown = common.min(limits::INSTRUCTIONS_BEFORE as u64);
        details.push(Detail::Code(Code { lengths: bytes::lengths(x, y), common, shown, windows }));
    } else {
        // One of the functions is corrupted, or equal instructions have different encodings.
        details.extend(bytes::compare(x, y).map(Detail::Bytes));
    }
    details
}

/// Returns the number of leading instructions that match, or `None` if all instructions are
/// equal.
fn count_common(
    left: &FunctionBody<'_>,
    right: &FunctionBody<'_>,
    matching: &Matching,
) -> wasmparser::Result<Option<u64>> {
    let (mut left, mut right) = (Steps::new(left)?, Steps::new(right)?);
    let mut common = 0;
    loop {
        let same = match (left.next()?, right.next()?) {
            (None, None) => return Ok(None),
            (Some((_, Step::Operator(l))), Some((_, Step::Operator(r)))) => {
                matching.same_operator(&l, &r)
            }
            (Some((_, l)), Some((_, r))) => l == r,
            _ => false,
        };
        if !same {
            return Ok(Some(common));
        }
        common += 1;
    }
}

/// Returns the instructions around the first one that differs.
fn window(body: &FunctionBody<'_>, common: u64, module: &Module<'_>) -> Vec<Instruction> {
    let Ok(mut steps) = Steps::new(body) else { return Vec::new() };
    let mut window = VecDeque::new();
    for n in 0..common + limits::INSTRUCTIONS_AFTER as u64 {
        let Ok(Some(step)) = steps.next() else { break };
        if n < common && window.len() == limits::INSTRUCTIONS_BEFORE {
            window.pop_front();
        }
        window.push_back(step);
    }
    let shown = window.into_iter().map(|(at, step)| Instruction { at, text: step.text(module) });
    shown.collect()
}

/// A step of a function's body: a declaration of locals, or an instruction.
#[derive(PartialEq)]
enum Step<'a> {
    /// Number and type of the declared locals.
    Locals(u32, ValType),
    Operator(Operator<'a>),
}

impl Step<'_> {
    fn text(&self, module: &Module<'_>) -> String {
        match self {
            Self::Locals(count, ty) => format!("local {count} × {ty}"),
            Self::Operator(op) => instruction::text(op, module),
        }
    }
}

/// The steps of a function's body, in order.
struct Steps<'a> {
    locals: BinaryReader<'a>,
    /// Number of local variable declarations that have not been read yet.
    declarations_left: u32,
    operators: OperatorsReader<'a>,
}

impl<'a> Steps<'a> {
    fn new(body: &FunctionBody<'a>) -> wasmparser::Result<Self> {
        let mut locals = body.get_binary_reader();
        let left = locals.read_var_u32()?;
        Ok(Self { locals, declarations_left: left, operators: body.get_operators_reader()? })
    }

    /// Returns the next step, with its offset in the module.
    fn next(&mut self) -> wasmparser::Result<Option<(u64, Step<'a>)>> {
        if self.declarations_left > 0 {
            self.declarations_left -= 1;
            let at = self.locals.original_position();
            return Ok(Some((at, Step::Locals(self.locals.read_var_u32()?, self.locals.read()?))));
        }
        if self.operators.eof() {
            return Ok(None);
        }
        let (operator, at) = self.operators.read_with_offset()?;
        Ok(Some((at, Step::Operator(operator))))
    }
}

/// Compares two element segments. Returns `None` if they are equal.
pub(super) fn compare_elements(
    left: &Module<'_>,
    right: &Module<'_>,
    matching: &Matching,
    l: &Element<'_>,
    r: &Element<'_>,
) -> Option<Sides<String>> {
    let location =
        Sides { left: element_location(left, &l.kind), right: element_location(right, &r.kind) };
    if location.left != location.right {
        return Some(location);
    }
    match (&l.items, &r.items) {
        (ElementItems::Functions(l), ElementItems::Functions(r)) => {
            let (l, r) = (
                l.clone().into_iter().map_while(Result::ok),
                r.clone().into_iter().map_while(Result::ok),
            );
            first_different_element(
                l,
                r,
                |l, r| matching.functions.same(*l, *r),
                |function| left.function_label(*function),
                |function| right.function_label(*function),
            )
        }
        (ElementItems::Expressions(s, l), ElementItems::Expressions(t, r)) if s == t => {
            let (l, r) = (
                l.clone().into_iter().map_while(Result::ok),
                r.clone().into_iter().map_while(Result::ok),
            );
            first_different_element(
                l,
                r,
                |l, r| matching.same_expression(l, r),
                |expression| left.expression(expression),
                |expression| right.expression(expression),
            )
        }
        (l, r) => {
            let describe = |items: &ElementItems<'_>| match items {
                ElementItems::Functions(_) => "functions".into(),
                ElementItems::Expressions(ty, _) => format!("expressions of {ty}"),
            };
            Some(Sides { left: describe(l), right: describe(r) })
        }
    }
}

/// Returns the text of the first element that differs.
fn first_different_element<T>(
    mut left: impl Iterator<Item = T>,
    mut right: impl Iterator<Item = T>,
    same: impl Fn(&T, &T) -> bool,
    show_left: impl Fn(&T) -> String,
    show_right: impl Fn(&T) -> String,
) -> Option<Sides<String>> {
    for n in 0u64.. {
        let (l, r) = (left.next(), right.next());
        match (&l, &r) {
            (None, None) => break,
            (Some(l), Some(r)) if same(l, r) => continue,
            _ => {}
        }
        let text = |shown: Option<String>| match shown {
            Some(element) => format!("element {n}: {element}"),
            None => format!("{n} elements"),
        };
        return Some(Sides {
            left: text(l.as_ref().map(show_left)),
            right: text(r.as_ref().map(show_right)),
        });
    }
    None
}

fn element_location(module: &Module<'_>, kind: &ElementKind<'_>) -> String {
    match kind {
        ElementKind::Passive => "passive".into(),
        ElementKind::Declared => "declared".into(),
        ElementKind::Active { table_index, offset_expr } => {
            format!("table {} at {}", table_index.unwrap_or(0), module.expression(offset_expr))
        }
    }
}
