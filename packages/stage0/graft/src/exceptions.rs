//! Translates legacy exception instructions to `try_table` and `throw_ref`.
//!
//! Each handler gets a block, which `try_table` branches out of:
//!
//! ```text
//! try            block $end
//!                  block $all
//!                    block $tag
//!                      try_table (catch $t $tag) (catch_all $all)
//!   BODY                 BODY
//!                      end
//!                      br $end
//! catch $t           end
//!   FIRST            FIRST
//!                    br $end
//! catch_all        end
//!   SECOND         SECOND
//! end            end
//! ```
//!
//! A handler that is the target of a `rethrow` keeps its exception in a new local. `delegate`
//! branches to a *pad*: a block around the body of the target, followed by `throw_ref`.

use std::collections::BTreeMap;

use wasm_encoder::{
    BlockType, Catch, CodeSection, Encode as _, InstructionSink, Module, RawSection, TypeSection,
    ValType,
    reencode::{Reencode as _, RoundtripReencoder},
};
use wasmparser::{CompositeInnerType, FuncType, FunctionBody, Operator, Payload, TypeRef};

use crate::{Result, bodies, contents, describes_code, fail, sections};

/// Maximum number of values in all block types. A handler of two bytes can need thousands.
const TYPE_VALUES_MAX: usize = 10_000_000;

/// Returns the translated module, or `None` if it has no legacy instructions.
pub(crate) fn translate(module: &[u8]) -> Result<Option<Vec<u8>>> {
    let sections = sections(module)?;
    let mut types = Types::from_sections(&sections)?;
    let Some(code) = translate_code(module, &sections, &mut types)? else { return Ok(None) };
    let mut result = Module::new();
    for section in &sections {
        let Some(raw) = contents(module, section) else { continue };
        match section {
            Payload::TypeSection(_) => result.section(&types.section),
            Payload::CodeSectionStart { .. } => result.section(&code),
            Payload::CustomSection(custom) if describes_code(custom.name()) => continue,
            _ => result.section(&raw),
        };
    }
    Ok(Some(result.finish()))
}

fn translate_code(
    module: &[u8],
    sections: &[Payload<'_>],
    types: &mut Types,
) -> Result<Option<CodeSection>> {
    let mut code = CodeSection::new();
    let mut is_changed = false;
    for section in sections {
        let Payload::CodeSectionStart { .. } = section else { continue };
        let Some(RawSection { data, .. }) = contents(module, section) else { continue };
        let Some((_, range)) = section.as_section() else { continue };
        for (number, body) in bodies(data, range.start)?.into_iter().enumerate() {
            let body = body?;
            let blocks = survey(&body)?;
            if blocks.iter().any(|it| it.is_legacy) {
                is_changed = true;
                code.raw(&Writer::translate(&body, number, &blocks, types)?);
            } else {
                code.raw(body.as_bytes());
            }
        }
    }
    Ok(is_changed.then_some(code))
}

/// The types of the module, and those that the new blocks need.
#[derive(Default)]
struct Types {
    section: TypeSection,
    /// `None` stands for a struct or an array.
    old: Vec<Option<FuncType>>,
    new: BTreeMap<[Vec<ValType>; 2], u32>,
    values: usize,
    /// The type index of each function that is not imported.
    functions: Vec<u32>,
    /// The type index of each tag.
    tags: Vec<u32>,
}

impl Types {
    fn from_sections(sections: &[Payload<'_>]) -> Result<Self> {
        let mut types = Self::default();
        for section in sections {
            match section {
                Payload::TypeSection(groups) => {
                    RoundtripReencoder.parse_type_section(&mut types.section, groups.clone())?;
                    for group in groups.clone() {
                        types.old.extend(group?.into_types().map(|it| {
                            let CompositeInnerType::Func(ty) = it.composite_type.inner else {
                                return None;
                            };
                            Some(ty)
                        }));
                    }
                }
                Payload::ImportSection(imports) => {
                    for import in imports.clone().into_imports() {
                        let TypeRef::Tag(tag) = import?.ty else { continue };
                        types.tags.push(tag.func_type_idx);
                    }
                }
                Payload::FunctionSection(functions) => {
                    types.functions =
                        functions.clone().into_iter().collect::<wasmparser::Result<_>>()?;
                }
                Payload::TagSection(tags) => {
                    for tag in tags.clone() {
                        types.tags.push(tag?.func_type_idx);
                    }
                }
                _ => {}
            }
        }
        Ok(types)
    }

    fn params(&self, index: u32) -> Result<Vec<ValType>> {
        let Some(Some(ty)) = self.old.get(index as usize) else {
            return fail(format!("there is no function type {index}"));
        };
        Ok(RoundtripReencoder.val_types(ty.params().to_vec())?)
    }

    /// Returns the type of a block that has the parameters of `inner`, and ends in a handler.
    fn handler(&mut self, inner: BlockType, handler: Handler) -> Result<BlockType> {
        let params = match inner {
            BlockType::FunctionType(index) => self.params(index)?,
            BlockType::Empty | BlockType::Result(_) => Vec::new(),
        };
        let mut results = match handler.tag.map(|tag| (tag, self.tags.get(tag as usize))) {
            Some((_, Some(index))) => self.params(*index)?,
            Some((tag, None)) => return fail(format!("there is no tag {tag}")),
            None => Vec::new(),
        };
        results.extend(handler.is_rethrown.then_some(ValType::EXNREF));
        match (&params[..], &results[..]) {
            ([], []) => return Ok(BlockType::Empty),
            ([], [result]) => return Ok(BlockType::Result(*result)),
            _ => self.values += params.len() + results.len(),
        }
        if self.values > TYPE_VALUES_MAX {
            return fail(format!("the handlers have more than {TYPE_VALUES_MAX} values"));
        }
        let next = (self.old.len() + self.new.len()) as u32;
        let index = self.new.entry([params, results]).or_insert_with_key(|[params, results]| {
            self.section.ty().function(params.iter().copied(), results.iter().copied());
            next
        });
        Ok(BlockType::FunctionType(*index))
    }
}

#[derive(Clone, Copy)]
struct Handler {
    /// `None` stands for `catch_all`.
    tag: Option<u32>,
    is_rethrown: bool,
}

const PAD: Handler = Handler { tag: None, is_rethrown: true };

/// The facts about a block that are needed at its beginning, but found later.
#[derive(Default)]
struct Block {
    is_legacy: bool,
    handlers: Vec<Handler>,
    /// The number of the block whose pad receives the exceptions of this one.
    delegate: Option<usize>,
    has_pad: bool,
}

fn at_depth<T>(open: &[T], depth: u32) -> Result<&T> {
    open.iter()
        .nth_back(depth as usize)
        .map_or_else(|| fail(format!("there is no label {depth}")), Ok)
}

/// Returns the blocks of a function in the order of their beginnings. The first is the function.
fn survey(body: &FunctionBody<'_>) -> Result<Vec<Block>> {
    struct Open {
        number: usize,
        /// The number of the innermost block that catches what is thrown here.
        catcher: usize,
    }
    let mut blocks = vec![Block::default()];
    let mut open = vec![Open { number: 0, catcher: 0 }];
    let mut reader = body.get_operators_reader()?;
    while !reader.eof() {
        let operator = reader.read()?;
        let number = blocks.len();
        match operator {
            Operator::Block { .. } | Operator::Loop { .. } | Operator::If { .. } => {
                blocks.push(Block::default());
                open.push(Open { number, catcher: at_depth(&open, 0)?.catcher });
            }
            Operator::Try { .. } | Operator::TryTable { .. } => {
                let is_legacy = matches!(operator, Operator::Try { .. });
                blocks.push(Block { is_legacy, ..Block::default() });
                open.push(Open { number, catcher: number });
            }
            Operator::Catch { .. } | Operator::CatchAll => {
                let tag = if let Operator::Catch { tag_index } = operator {
                    Some(tag_index)
                } else {
                    None
                };
                let number = at_depth(&open, 0)?.number;
                blocks[number].handlers.push(Handler { tag, is_rethrown: false });
                open.pop();
                open.push(Open { number, catcher: at_depth(&open, 0)?.catcher });
            }
            Operator::Rethrow { relative_depth } => {
                let target = at_depth(&open, relative_depth)?.number;
                let Some(handler) = blocks[target].handlers.last_mut() else {
                    return fail(format!("label {relative_depth} of `rethrow` is not a handler"));
                };
                handler.is_rethrown = true;
            }
            Operator::Delegate { relative_depth } => {
                let number = at_depth(&open, 0)?.number;
                open.pop();
                let target = at_depth(&open, relative_depth)?.catcher;
                blocks[number].delegate = Some(target);
                blocks[target].has_pad = true;
            }
            Operator::End => drop(open.pop()),
            _ => {}
        }
    }
    reader.finish()?;
    Ok(blocks)
}

/// A block of the old code that has not ended yet.
#[derive(Clone, Copy)]
struct Frame {
    number: usize,
    /// The level of the new block that branches go to. The function has level 0.
    label: u32,
    /// The number of handlers that have begun.
    handlers: usize,
    /// The number of enclosing handlers that keep an exception, and so the local of this one.
    kept: u32,
}

struct Writer<'f> {
    blocks: &'f [Block],
    types: &'f mut Types,
    code: Vec<u8>,
    open: Vec<Frame>,
    /// The level of the innermost new block.
    level: u32,
    /// The level of the pad of each block that has begun.
    pads: Vec<u32>,
    first_local: u32,
    kept: u32,
    kept_max: u32,
}

impl<'f> Writer<'f> {
    fn translate(
        body: &FunctionBody<'_>,
        number: usize,
        blocks: &'f [Block],
        types: &'f mut Types,
    ) -> Result<Vec<u8>> {
        let Some(ty) = types.functions.get(number) else {
            return fail(format!("function body {number} has no type"));
        };
        let mut first_local = types.params(*ty)?.len() as u32;
        let mut locals = Vec::new();
        for group in body.get_locals_reader()? {
            let (count, ty) = group?;
            first_local = first_local.saturating_add(count);
            locals.push((count, RoundtripReencoder.val_type(ty)?));
        }
        let mut writer = Self {
            blocks,
            types,
            code: Vec::new(),
            open: Vec::new(),
            level: 0,
            pads: Vec::new(),
            first_local,
            kept: 0,
            kept_max: 0,
        };
        writer.begin_body(0, BlockType::Empty)?;
        let mut reader = body.get_operators_reader()?;
        let offset = |position: u64| (position - body.range().start) as usize;
        while !reader.eof() {
            let (operator, start) = reader.read_with_offset()?;
            let bytes = &body.as_bytes()[offset(start)..offset(reader.original_position())];
            writer.write(&operator, bytes)?;
        }
        locals.extend((writer.kept_max > 0).then_some((writer.kept_max, ValType::EXNREF)));
        let mut function = Vec::new();
        locals.len().encode(&mut function);
        for (count, ty) in locals {
            count.encode(&mut function);
            ty.encode(&mut function);
        }
        function.extend(writer.code);
        Ok(function)
    }

    fn sink(&mut self) -> InstructionSink<'_> {
        InstructionSink::new(&mut self.code)
    }

    /// Returns the new depth of an old label.
    fn depth(&self, old: u32) -> Result<u32> {
        Ok(self.level - at_depth(&self.open, old)?.label)
    }

    fn write(&mut self, operator: &Operator<'_>, bytes: &[u8]) -> Result<()> {
        match *operator {
            Operator::Block { .. } | Operator::Loop { .. } | Operator::If { .. } => {
                self.code.extend(bytes);
                self.level += 1;
                self.begin_body(self.level, BlockType::Empty)?;
            }
            Operator::Try { blockty } => self.begin_try(RoundtripReencoder.block_type(blockty)?)?,
            Operator::TryTable { ref try_table } => self.begin_try_table(try_table)?,
            Operator::Catch { .. } | Operator::CatchAll => self.begin_handler()?,
            Operator::Delegate { .. } | Operator::End => {
                self.end_part()?;
                self.end();
            }
            Operator::Rethrow { relative_depth } => {
                let kept = at_depth(&self.open, relative_depth)?.kept;
                let local = self.first_local.saturating_add(kept);
                self.sink().local_get(local).throw_ref();
            }
            Operator::Br { relative_depth } | Operator::BrIf { relative_depth } => {
                self.code.push(bytes[0]);
                self.depth(relative_depth)?.encode(&mut self.code);
            }
            Operator::BrTable { ref targets } => {
                let depths = targets.targets().map(|it| self.depth(it?));
                let depths = depths.collect::<Result<Vec<_>>>()?;
                let default = self.depth(targets.default())?;
                self.sink().br_table(depths, default);
            }
            Operator::BrOnNull { .. }
            | Operator::BrOnNonNull { .. }
            | Operator::BrOnCast { .. }
            | Operator::BrOnCastFail { .. }
            | Operator::BrOnCastDescEq { .. }
            | Operator::BrOnCastDescEqFail { .. }
            | Operator::Resume { .. }
            | Operator::ResumeThrow { .. }
            | Operator::ResumeThrowRef { .. } => {
                return fail(format!("unsupported branch instruction {:#04x}", bytes[0]));
            }
            _ => self.code.extend(bytes),
        }
        Ok(())
    }

    fn begin_try(&mut self, ty: BlockType) -> Result<()> {
        let block = &self.blocks[self.pads.len()];
        let label = self.level + 1;
        let mut catches = Vec::new();
        if let Some(target) = block.delegate {
            catches.push(Catch::AllRef { label: self.level - self.pads[target] });
        } else if !block.handlers.is_empty() {
            self.sink().block(ty);
            for handler in block.handlers.iter().rev() {
                let ty = self.types.handler(ty, *handler)?;
                self.sink().block(ty);
            }
            self.level += 1 + block.handlers.len() as u32;
        }
        catches.extend((0..).zip(&block.handlers).map(|(label, it)| {
            match (it.tag, it.is_rethrown) {
                (Some(tag), false) => Catch::One { tag, label },
                (Some(tag), true) => Catch::OneRef { tag, label },
                (None, false) => Catch::All { label },
                (None, true) => Catch::AllRef { label },
            }
        }));
        self.sink().try_table(ty, catches);
        self.level += 1;
        self.begin_body(label, ty)
    }

    fn begin_try_table(&mut self, table: &wasmparser::TryTable) -> Result<()> {
        let ty = RoundtripReencoder.block_type(table.ty)?;
        let mut catches = Vec::new();
        for catch in &table.catches {
            let mut catch = RoundtripReencoder.catch(*catch)?;
            let (Catch::One { label, .. }
            | Catch::OneRef { label, .. }
            | Catch::All { label }
            | Catch::AllRef { label }) = &mut catch;
            *label = self.depth(*label)?;
            catches.push(catch);
        }
        self.sink().try_table(ty, catches);
        self.level += 1;
        self.begin_body(self.level, ty)
    }

    /// Opens the frame of the next block, and its pad.
    fn begin_body(&mut self, label: u32, ty: BlockType) -> Result<()> {
        let number = self.pads.len();
        if self.blocks[number].has_pad {
            let ty = self.types.handler(ty, PAD)?;
            self.sink().block(ty);
            self.level += 1;
        }
        self.pads.push(self.level);
        self.open.push(Frame { number, label, handlers: 0, kept: self.kept });
        Ok(())
    }

    /// Ends the body or the handler of the innermost frame, and removes the frame.
    fn end_part(&mut self) -> Result<Frame> {
        let frame = *at_depth(&self.open, 0)?;
        if frame.handlers == 0 && self.blocks[frame.number].has_pad {
            let depth = self.depth(0)?;
            self.sink().br(depth);
            self.end();
            self.sink().throw_ref();
        }
        self.kept = frame.kept;
        self.open.pop();
        Ok(frame)
    }

    fn begin_handler(&mut self) -> Result<()> {
        let frame = self.end_part()?;
        if frame.handlers == 0 {
            self.end();
        }
        let depth = self.level - frame.label;
        self.sink().br(depth);
        self.end();
        if self.blocks[frame.number].handlers[frame.handlers].is_rethrown {
            let local = self.first_local.saturating_add(self.kept);
            self.sink().local_set(local);
            self.kept += 1;
            self.kept_max = self.kept_max.max(self.kept);
        }
        self.open.push(Frame { handlers: frame.handlers + 1, ..frame });
        Ok(())
    }

    fn end(&mut self) {
        self.sink().end();
        // The end of the function leaves level 0.
        self.level = self.level.saturating_sub(1);
    }
}
