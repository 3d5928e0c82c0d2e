//! Appends the functions, globals and data of one module, the glue, to another.
//!
//! Imports come first among the functions. If the glue adds or implements one, the functions of the
//! module are renumbered. Otherwise its code is copied.

use std::collections::BTreeMap;

use wasm_encoder::{
    CodeSection, DataCountSection, DataSection, ElementSection, ExportSection, FunctionSection,
    GlobalSection, Module, NameMap, NameSection, RawSection, StartSection, TypeSection,
    reencode::{self, Reencode},
};
use wasmparser::{
    DataKind, ExternalKind, Import, KnownCustom, Name, NameSectionReader, Parser, Payload, TypeRef,
};

use crate::{Result, WASI, bodies, describes_code, fail, key};

/// A function body without locals that executes `unreachable`.
const TRAP: [u8; 3] = [0x00, 0x00, 0x0b];

pub(crate) struct Glue<'m> {
    payloads: Vec<Payload<'m>>,
    /// The imports of the result.
    pub(crate) imports: Vec<Import<'m>>,
    /// The types of the imports that become traps.
    traps: Vec<u32>,
    module: Indices,
    glue: Indices,
    /// The globals of the result. They are written before the exports, which every module has.
    globals: GlobalSection,
    has_data_section: bool,
    /// The number of data segments of the glue.
    segments: u32,
    is_renumbered: bool,
}

/// The index in the result for each index in the module or the glue. `None` changes nothing.
#[derive(Default)]
struct Indices {
    first_type: u32,
    first_data: u32,
    functions: Vec<u32>,
    tables: Option<Vec<u32>>,
    memories: Option<Vec<u32>>,
    globals: Option<Vec<u32>>,
    tags: Option<Vec<u32>>,
}

type Index = std::result::Result<u32, reencode::Error<std::io::Error>>;

fn get(indices: Option<&Vec<u32>>, kind: &str, index: u32) -> Index {
    let Some(indices) = indices else { return Ok(index) };
    let unknown = || std::io::Error::other(format!("there is no {kind} {index}"));
    indices.get(index as usize).copied().ok_or_else(|| reencode::Error::UserError(unknown()))
}

impl Reencode for Indices {
    type Error = std::io::Error;

    fn type_index(&mut self, index: u32) -> Index {
        Ok(self.first_type.saturating_add(index))
    }

    fn data_index(&mut self, index: u32) -> Index {
        Ok(self.first_data.saturating_add(index))
    }

    fn function_index(&mut self, index: u32) -> Index {
        get(Some(&self.functions), "function", index)
    }

    fn table_index(&mut self, index: u32) -> Index {
        get(self.tables.as_ref(), "table", index)
    }

    fn memory_index(&mut self, index: u32) -> Index {
        get(self.memories.as_ref(), "memory", index)
    }

    fn global_index(&mut self, index: u32) -> Index {
        get(self.globals.as_ref(), "global", index)
    }

    fn tag_index(&mut self, index: u32) -> Index {
        get(self.tags.as_ref(), "tag", index)
    }
}

/// The parts of a module that linking depends on.
#[derive(Default)]
struct Interface<'m> {
    types: u32,
    imports: Vec<Import<'m>>,
    exports: BTreeMap<&'m str, (ExternalKind, u32)>,
    /// The number of functions that are not imported.
    bodies: u32,
    /// The number of globals that are not imported.
    globals: u32,
    segments: Option<u32>,
}

impl<'m> Interface<'m> {
    fn from_sections(sections: &[Payload<'m>]) -> Result<Self> {
        let mut found = Self::default();
        for section in sections {
            match section {
                Payload::TypeSection(groups) => {
                    for group in groups.clone() {
                        found.types += group?.types().len() as u32;
                    }
                }
                Payload::ImportSection(imports) => {
                    for import in imports.clone().into_imports() {
                        found.imports.push(import?);
                    }
                }
                Payload::ExportSection(exports) => {
                    for export in exports.clone() {
                        let export = export?;
                        found.exports.insert(export.name, (export.kind, export.index));
                    }
                }
                Payload::GlobalSection(globals) => {
                    found.globals = count(globals.clone().into_iter())?;
                }
                Payload::CodeSectionStart { count, .. } => found.bodies = *count,
                Payload::DataSection(segments) => {
                    found.segments = Some(count(segments.clone().into_iter())?);
                }
                _ => {}
            }
        }
        Ok(found)
    }
}

/// Counts the entries of a section. The number in its header may be false.
fn count<T>(mut entries: impl Iterator<Item = wasmparser::Result<T>>) -> wasmparser::Result<u32> {
    entries.try_fold(0, |count, entry| entry.map(|_| count + 1))
}

fn function_type(import: &Import<'_>) -> Option<u32> {
    match import.ty {
        TypeRef::Func(index) | TypeRef::FuncExact(index) => Some(index),
        _ => None,
    }
}

/// Returns the index of the imported function that has the same name as `wanted`.
fn position(imports: &[Import<'_>], wanted: &Import<'_>) -> Option<u32> {
    let mut functions = imports.iter().filter(|it| function_type(it).is_some());
    functions.position(|it| (it.module, it.name) == (wanted.module, wanted.name)).map(|n| n as u32)
}

fn check(payload: &Payload<'_>) -> Result<()> {
    match payload {
        Payload::DataSection(segments)
            if segments
                .clone()
                .into_iter()
                .flatten()
                .all(|it| matches!(it.kind, DataKind::Passive)) => {}
        Payload::Version { .. }
        | Payload::TypeSection(_)
        | Payload::ImportSection(_)
        | Payload::FunctionSection(_)
        | Payload::GlobalSection(_)
        | Payload::ExportSection(_)
        | Payload::DataCountSection { .. }
        | Payload::CodeSectionStart { .. }
        | Payload::CodeSectionEntry(_)
        | Payload::CustomSection(_)
        | Payload::End(_) => {}
        _ => return fail("the glue must define only functions, globals and passive data"),
    }
    Ok(())
}

impl<'m> Glue<'m> {
    /// Resolves the imports of the glue, and those of the module that the glue implements.
    pub(crate) fn link(
        glue: &'m [u8],
        module: &[Payload<'m>],
        mut is_trap: impl FnMut(&Import<'_>) -> bool,
    ) -> Result<Self> {
        let payloads = Parser::new(0).parse_all(glue).collect::<wasmparser::Result<Vec<_>>>()?;
        payloads.iter().try_for_each(check)?;
        let module = Interface::from_sections(module)?;
        let glue = Interface::from_sections(&payloads)?;
        if module.bodies == 0 || module.exports.is_empty() {
            return fail("the module has no code or no exports");
        }
        let implementation = |it: &Import<'_>| {
            let export = glue.exports.get(&*key(it));
            export.filter(|(kind, _)| *kind == ExternalKind::Func).map(|(_, index)| *index)
        };
        let mut is_kept = |it: &Import<'_>| {
            function_type(it).is_none() || implementation(it).is_none() && !is_trap(it)
        };
        let mut imports: Vec<_> = module.imports.iter().copied().filter(&mut is_kept).collect();
        for import in glue.imports.iter().filter(|it| it.module == WASI) {
            if let (Some(ty), None) = (function_type(import), position(&imports, import)) {
                let ty = TypeRef::Func(module.types.saturating_add(ty));
                imports.push(Import { ty, ..*import });
            }
        }

        let first_own = imports.iter().filter_map(function_type).count() as u32;
        let first_glue = first_own + module.bodies;
        let first_trap = first_glue + glue.bodies;
        let mut own = Indices::default();
        let mut kept = 0..;
        let mut traps = Vec::new();
        for import in &module.imports {
            let Some(ty) = function_type(import) else { continue };
            if is_kept(import) {
                own.functions.extend(kept.next());
            } else if let Some(index) = implementation(import) {
                let imported = glue.imports.iter().filter_map(function_type).count() as u32;
                let Some(body) = index.checked_sub(imported).filter(|it| *it < glue.bodies) else {
                    return fail(format!("the glue must define `{}`", key(import)));
                };
                own.functions.push(first_glue + body);
            } else {
                own.functions.push(first_trap + traps.len() as u32);
                traps.push(ty);
            }
        }
        own.functions.extend(first_own..first_glue);

        let mut added = Indices::from_glue(&glue, &module, &own, &imports)?;
        added.functions.extend(first_glue..first_trap);
        Ok(Self {
            payloads,
            imports,
            traps,
            is_renumbered: (0..).zip(&own.functions).any(|(old, new)| old != *new),
            module: own,
            glue: added,
            globals: GlobalSection::new(),
            has_data_section: module.segments.is_some(),
            segments: glue.segments.unwrap_or(0),
        })
    }

    /// Writes a section of the module, followed by the entries of the glue.
    pub(crate) fn append(
        &mut self,
        section: &Payload<'_>,
        raw: RawSection<'_>,
        to: &mut Module,
    ) -> Result<()> {
        match section {
            Payload::TypeSection(old) => {
                let mut types = TypeSection::new();
                self.module.parse_type_section(&mut types, old.clone())?;
                for payload in &self.payloads {
                    let Payload::TypeSection(new) = payload else { continue };
                    self.glue.parse_type_section(&mut types, new.clone())?;
                }
                to.section(&types)
            }
            Payload::FunctionSection(old) => {
                let mut functions = FunctionSection::new();
                self.module.parse_function_section(&mut functions, old.clone())?;
                for payload in &self.payloads {
                    let Payload::FunctionSection(new) = payload else { continue };
                    self.glue.parse_function_section(&mut functions, new.clone())?;
                }
                for ty in &self.traps {
                    functions.function(*ty);
                }
                to.section(&functions)
            }
            Payload::GlobalSection(old) => {
                return Ok(self.module.parse_global_section(&mut self.globals, old.clone())?);
            }
            Payload::ExportSection(old) => {
                for payload in &self.payloads {
                    let Payload::GlobalSection(new) = payload else { continue };
                    self.glue.parse_global_section(&mut self.globals, new.clone())?;
                }
                if !self.globals.is_empty() {
                    to.section(&self.globals);
                }
                let mut exports = ExportSection::new();
                let mut replaced = Vec::new();
                for payload in &self.payloads {
                    let Payload::ExportSection(new) = payload else { continue };
                    self.glue.parse_export_section(&mut exports, new.clone())?;
                    replaced.extend(new.clone().into_iter().flatten().map(|it| it.name));
                }
                for export in old.clone().into_iter().flatten() {
                    if !replaced.contains(&export.name) {
                        self.module.parse_export(&mut exports, export)?;
                    }
                }
                to.section(&exports)
            }
            Payload::DataCountSection { .. } if self.segments > 0 => to,
            Payload::CodeSectionStart { .. } => return self.append_code(raw, to),
            Payload::DataSection(old) if self.segments > 0 => {
                let mut data = DataSection::new();
                self.module.parse_data_section(&mut data, old.clone())?;
                return self.append_data(data, to);
            }
            _ if self.is_renumbered => return self.module.renumber(section, raw, to),
            _ => to.section(&raw),
        };
        Ok(())
    }

    fn append_code(&mut self, raw: RawSection<'_>, to: &mut Module) -> Result<()> {
        if self.segments > 0 {
            to.section(&DataCountSection { count: self.glue.first_data + self.segments });
        }
        let mut code = CodeSection::new();
        for body in bodies(raw.data, 0)? {
            if self.is_renumbered {
                self.module.parse_function_body(&mut code, body?)?;
            } else {
                code.raw(body?.as_bytes());
            }
        }
        for payload in &self.payloads {
            let Payload::CodeSectionEntry(body) = payload else { continue };
            self.glue.parse_function_body(&mut code, body.clone())?;
        }
        for _ in &self.traps {
            code.raw(&TRAP);
        }
        to.section(&code);
        if self.segments > 0 && !self.has_data_section {
            self.append_data(DataSection::new(), to)?;
        }
        Ok(())
    }

    fn append_data(&mut self, mut data: DataSection, to: &mut Module) -> Result<()> {
        for payload in &self.payloads {
            let Payload::DataSection(new) = payload else { continue };
            self.glue.parse_data_section(&mut data, new.clone())?;
        }
        to.section(&data);
        Ok(())
    }
}

impl Indices {
    /// Looks up the imports of the glue in the exports of the module and in `imports`.
    fn from_glue(
        glue: &Interface<'_>,
        module: &Interface<'_>,
        own: &Self,
        imports: &[Import<'_>],
    ) -> Result<Self> {
        let mut functions = Vec::new();
        let [mut tables, mut memories, mut globals, mut tags] = [const { Vec::new() }; 4];
        for import in &glue.imports {
            let (kind, indices) = match import.ty {
                TypeRef::Func(_) | TypeRef::FuncExact(_) => (ExternalKind::Func, &mut functions),
                TypeRef::Table(_) => (ExternalKind::Table, &mut tables),
                TypeRef::Memory(_) => (ExternalKind::Memory, &mut memories),
                TypeRef::Global(_) => (ExternalKind::Global, &mut globals),
                TypeRef::Tag(_) => (ExternalKind::Tag, &mut tags),
            };
            let export = module.exports.get(import.name).filter(|it| it.0 == kind).map(|it| it.1);
            let index = match (import.module, kind) {
                ("self", ExternalKind::Func) => {
                    export.and_then(|index| own.functions.get(index as usize).copied())
                }
                ("self", _) => export,
                (_, ExternalKind::Func) => position(imports, import),
                _ => None,
            };
            let Some(index) = index else {
                let Import { module, name, .. } = import;
                return fail(format!("the glue imports `{module}.{name}`, which the module lacks"));
            };
            indices.push(index);
        }
        let imported = imports.iter().filter(|it| matches!(it.ty, TypeRef::Global(_))).count();
        globals.extend((imported as u32 + module.globals..).take(glue.globals as usize));
        Ok(Self {
            first_type: module.types,
            first_data: module.segments.unwrap_or(0),
            functions,
            tables: Some(tables),
            memories: Some(memories),
            globals: Some(globals),
            tags: Some(tags),
        })
    }

    /// Writes a section to which the glue adds nothing.
    fn renumber(
        &mut self,
        section: &Payload<'_>,
        raw: RawSection<'_>,
        to: &mut Module,
    ) -> Result<()> {
        match section {
            Payload::StartSection { func, .. } => {
                to.section(&StartSection { function_index: self.function_index(*func)? })
            }
            Payload::ElementSection(old) => {
                let mut elements = ElementSection::new();
                self.parse_element_section(&mut elements, old.clone())?;
                to.section(&elements)
            }
            Payload::CustomSection(custom) => match custom.as_known() {
                KnownCustom::Name(names) => to.section(&self.function_names(names)),
                _ if describes_code(custom.name()) => to,
                _ => to.section(&raw),
            },
            _ => to.section(&raw),
        };
        Ok(())
    }

    /// Keeps only the names that backtraces need. Like an engine, stops at the first damaged name.
    fn function_names(&self, old: NameSectionReader<'_>) -> NameSection {
        let mut sorted = BTreeMap::new();
        for subsection in old.map_while(std::result::Result::ok) {
            let Name::Function(names) = subsection else { continue };
            for it in names.into_iter().map_while(std::result::Result::ok) {
                sorted.extend(self.functions.get(it.index as usize).map(|new| (*new, it.name)));
            }
        }
        let mut names = NameMap::new();
        for (index, name) in sorted {
            names.append(index, name);
        }
        let mut section = NameSection::new();
        section.functions(&names);
        section
    }
}
