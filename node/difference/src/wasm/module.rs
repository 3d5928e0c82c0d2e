//! Reads a module and locates its parts.
//!
//! Function bodies are not decoded here, so the running time depends on the number of parts rather
//! than the size of the module.

use std::ops::Range;

use wasmparser::{
    BinaryReader, DataKind, Element, Export, ExternalKind, FromReader, FunctionBody, Global,
    KnownCustom, Name, NameMap, Naming, Parser, Payload, SectionLimited, TypeRef,
};

pub(super) use wasmparser::Import;

use super::{ItemKind, limits};

/// Section ids.
const CUSTOM: u8 = 0;
const TYPES: u8 = 1;
const CODE: u8 = 10;
const DATA: u8 = 11;

/// The reason why a module cannot be compared part by part.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Damage {
    #[error("byte {at}: {message}")]
    Format { at: u64, message: String },
    #[error("{announced} functions are declared, but {found} are defined")]
    Functions { announced: usize, found: usize },
    #[error("more than {max} {parts}")]
    TooMany { parts: &'static str, max: usize },
    #[error("{part} of {length} bytes exceeds the limit of {max} bytes")]
    Long { part: &'static str, length: u64, max: usize },
}

impl From<wasmparser::Error> for Damage {
    fn from(error: wasmparser::Error) -> Self {
        Self::Format { at: error.offset(), message: error.message().into() }
    }
}

/// The parts of a module.
#[derive(Default)]
pub(crate) struct Module<'a> {
    bytes: &'a [u8],
    pub(super) sections: Vec<SectionLocation<'a>>,
    pub(super) imports: Vec<Import<'a>>,
    /// Encoding of each type. The types of a recursive group share one encoding, and are
    /// distinguished by their position in the group.
    pub(super) types: Vec<(&'a [u8], u32)>,
    /// Type of each function. Imported functions come first.
    pub(super) function_types: Vec<u32>,
    pub(super) imported_functions: u32,
    bodies: Vec<Range<u32>>,
    pub(super) imported_globals: u32,
    globals: Vec<Global<'a>>,
    pub(super) exports: Vec<Export<'a>>,
    pub(super) elements: Vec<Range<u32>>,
    pub(super) segments: Vec<Segment<'a>>,
    /// Names of functions and of globals, by index.
    function_names: Vec<Option<&'a str>>,
    global_names: Vec<Option<&'a str>>,
}

/// The location of a section.
pub(super) struct SectionLocation<'a> {
    id: u8,
    pub(super) custom: Option<&'a str>,
    range: Range<u64>,
}

/// A data segment.
pub(super) struct Segment<'a> {
    pub(super) kind: DataKind<'a>,
    pub(super) bytes: &'a [u8],
}

impl<'a> Module<'a> {
    /// Reads a module. `bytes` must not contain anything else.
    pub(crate) fn read(bytes: &'a [u8]) -> Result<Self, Damage> {
        check_length("a module", &(0..bytes.len() as u64), limits::MODULE_BYTES_MAX)?;
        let mut module = Self { bytes, ..Self::default() };
        for payload in Parser::new(0).parse_all(bytes) {
            module.read_payload(payload?)?;
        }
        let (announced, found) =
            (module.function_types.len(), module.imported_functions as usize + module.bodies.len());
        if announced != found {
            return Err(Damage::Functions { announced, found });
        }
        module.name_by_exports();
        Ok(module)
    }

    fn read_payload(&mut self, payload: Payload<'a>) -> Result<(), Damage> {
        self.locate_section(&payload)?;
        match payload {
            Payload::TypeSection(section) => self.read_types(section)?,
            Payload::ImportSection(section) => {
                for import in section.into_imports() {
                    self.add_import(import?)?;
                }
            }
            Payload::FunctionSection(section) => {
                for ty in section {
                    push_limited(
                        &mut self.function_types,
                        ty?,
                        "functions",
                        limits::FUNCTIONS_MAX,
                    )?;
                }
            }
            Payload::CodeSectionEntry(body) => {
                check_length("a function", &body.range(), limits::FUNCTION_BYTES_MAX)?;
                push_limited(
                    &mut self.bodies,
                    to_u32_range(body.range()),
                    "functions",
                    limits::FUNCTIONS_MAX,
                )?;
            }
            Payload::GlobalSection(section) => collect(&mut self.globals, section, "globals")?,
            Payload::ExportSection(section) => collect(&mut self.exports, section, "exports")?,
            Payload::ElementSection(section) => {
                for element in section {
                    push_limited(
                        &mut self.elements,
                        to_u32_range(element?.range),
                        "element segments",
                        limits::ITEMS_MAX,
                    )?;
                }
            }
            Payload::DataSection(section) => {
                for data in section {
                    let data = data?;
                    let segment = Segment { kind: data.kind, bytes: data.data };
                    push_limited(&mut self.segments, segment, "data segments", limits::ITEMS_MAX)?;
                }
            }
            Payload::CustomSection(section) => {
                if let KnownCustom::Name(names) = section.as_known() {
                    // Names are optional, so everything after a corrupted name is ignored.
                    for name in names.map_while(Result::ok) {
                        match name {
                            Name::Function(map) => collect_names(&mut self.function_names, map),
                            Name::Global(map) => collect_names(&mut self.global_names, map),
                            _ => {}
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Records the location of a section. Does nothing if `payload` is not a section.
    fn locate_section(&mut self, payload: &Payload<'a>) -> Result<(), Damage> {
        let Some((id, range)) = payload.as_section() else { return Ok(()) };
        let (custom, range) = match payload {
            Payload::CustomSection(custom) => {
                (Some(custom.name()), custom.data_offset()..range.end)
            }
            _ => (None, range),
        };
        match id {
            CUSTOM | CODE | DATA => {}
            TYPES => check_length("a type section", &range, limits::TYPES_BYTES_MAX)?,
            _ => check_length("a section", &range, limits::SECTION_BYTES_MAX)?,
        }
        push_limited(
            &mut self.sections,
            SectionLocation { id, custom, range },
            "sections",
            limits::SECTIONS_MAX,
        )
    }

    fn add_import(&mut self, import: Import<'a>) -> Result<(), Damage> {
        match import.ty {
            TypeRef::Func(ty) | TypeRef::FuncExact(ty) => {
                self.imported_functions += 1;
                push_limited(&mut self.function_types, ty, "functions", limits::FUNCTIONS_MAX)?;
            }
            TypeRef::Global(_) => self.imported_globals += 1,
            TypeRef::Table(_) | TypeRef::Memory(_) | TypeRef::Tag(_) => {}
        }
        push_limited(&mut self.imports, import, "imports", limits::ITEMS_MAX)
    }

    fn read_types(&mut self, section: wasmparser::TypeSectionReader<'a>) -> Result<(), Damage> {
        let range = section.range();
        let mut before: Option<(u64, u32)> = None;
        for group in section.into_iter_with_offsets() {
            let (at, group) = group?;
            self.add_types(before, at)?;
            before = Some((at, group.types().count() as u32));
        }
        self.add_types(before, range.end)
    }

    /// Adds the types in `group`, if given. `group` is the offset of the group and the number of
    /// types in it.
    fn add_types(&mut self, group: Option<(u64, u32)>, end: u64) -> Result<(), Damage> {
        let Some((at, count)) = group else { return Ok(()) };
        let bytes = self.slice(at..end);
        for nth in 0..count {
            push_limited(&mut self.types, (bytes, nth), "types", limits::ITEMS_MAX)?;
        }
        Ok(())
    }

    /// Gives unnamed functions and globals the names under which they are exported.
    fn name_by_exports(&mut self) {
        for export in &self.exports {
            let names = match export.kind {
                ExternalKind::Func | ExternalKind::FuncExact => &mut self.function_names,
                ExternalKind::Global => &mut self.global_names,
                ExternalKind::Table | ExternalKind::Memory | ExternalKind::Tag => continue,
            };
            set_name(names, Naming { index: export.index, name: export.name });
        }
    }

    pub(super) fn function_name(&self, index: u32) -> Option<&'a str> {
        self.function_names.get(index as usize).copied().flatten()
    }

    pub(super) fn global_name(&self, index: u32) -> Option<&'a str> {
        self.global_names.get(index as usize).copied().flatten()
    }

    /// Returns the name and the index of each function in `functions` that has a name.
    pub(super) fn functions_by_name(&self, functions: Vec<u32>) -> Vec<(&'a str, u32)> {
        functions.into_iter().filter_map(|at| Some((self.function_name(at)?, at))).collect()
    }

    /// Returns the name and the index of each global in `globals` that has a name.
    pub(super) fn globals_by_name(&self, globals: Vec<u32>) -> Vec<(&'a str, u32)> {
        globals.into_iter().filter_map(|at| Some((self.global_name(at)?, at))).collect()
    }

    /// Returns the body of a function that the module defines.
    pub(super) fn body(&self, index: u32) -> Option<FunctionBody<'a>> {
        let range = self.bodies.get(index.checked_sub(self.imported_functions)? as usize)?;
        Some(FunctionBody::new(self.reader(range)))
    }

    /// Returns the bytes of a function's body. The result is empty if the module does not define
    /// the function.
    pub(super) fn body_bytes(&self, index: u32) -> &'a [u8] {
        self.body(index).map(|body| self.slice(body.range())).unwrap_or_default()
    }

    pub(super) fn global(&self, index: u32) -> Option<&Global<'a>> {
        self.globals.get(index.checked_sub(self.imported_globals)? as usize)
    }

    /// Returns the number of globals, including imports.
    pub(super) fn global_count(&self) -> u32 {
        self.imported_globals + self.globals.len() as u32
    }

    pub(super) fn element(&self, index: u32) -> Option<Element<'a>> {
        // The segment has already been parsed once, so this cannot fail.
        Element::from_reader(&mut self.reader(self.elements.get(index as usize)?)).ok()
    }

    fn reader(&self, range: &Range<u32>) -> BinaryReader<'a> {
        let (start, end) = (range.start.into(), range.end.into());
        BinaryReader::new(self.slice(start..end), start)
    }

    /// Returns a range of the module's bytes.
    pub(super) fn slice(&self, range: Range<u64>) -> &'a [u8] {
        self.bytes.get(range.start as usize..range.end as usize).unwrap_or_default()
    }

    pub(super) fn section(&self, section: &SectionLocation<'_>) -> &'a [u8] {
        self.slice(section.range.clone())
    }

    pub(super) fn section_keys(&self) -> Vec<(u8, &'a str)> {
        self.sections
            .iter()
            .map(|section| (section.id, section.custom.unwrap_or_default()))
            .collect()
    }

    pub(super) fn import_keys(&self) -> Vec<(&'a str, &'a str)> {
        self.import_keys_of(|_| true)
    }

    /// Returns the names of all imports whose type passes `test`.
    pub(super) fn import_keys_of(&self, test: fn(&TypeRef) -> bool) -> Vec<(&'a str, &'a str)> {
        let imports = self.imports.iter().filter(|import| test(&import.ty));
        imports.map(|import| (import.module, import.name)).collect()
    }

    pub(super) fn export_keys(&self) -> Vec<&'a str> {
        self.exports.iter().map(|export| export.name).collect()
    }
}

impl SectionLocation<'_> {
    /// Returns the name of a custom section, or a description of the contents of any other section.
    pub(super) fn name(&self) -> &str {
        match (self.custom, self.id) {
            (Some(name), _) => name,
            (None, TYPES) => "types",
            (None, 2) => "imports",
            (None, 3) => "function types",
            (None, 4) => "tables",
            (None, 5) => "memories",
            (None, 6) => "globals",
            (None, 7) => "exports",
            (None, 8) => "start",
            (None, 9) => "elements",
            (None, CODE) => "code",
            (None, DATA) => "data",
            (None, 12) => "data count",
            (None, 13) => "tags",
            (None, _) => "unknown",
        }
    }

    /// Returns the kind of parts in this section, or `None` if they are not compared
    /// individually.
    pub(super) fn item_kind(&self) -> Option<ItemKind> {
        match self.id {
            2 => Some(ItemKind::Import),
            3 | CODE => Some(ItemKind::Function),
            6 => Some(ItemKind::Global),
            7 => Some(ItemKind::Export),
            9 => Some(ItemKind::Element),
            DATA => Some(ItemKind::Data),
            _ => None,
        }
    }
}

fn to_u32_range(range: Range<u64>) -> Range<u32> {
    range.start as u32..range.end as u32
}

fn check_length(part: &'static str, range: &Range<u64>, max: usize) -> Result<(), Damage> {
    let length = range.end - range.start;
    if length > max as u64 {
        return Err(Damage::Long { part, length, max });
    }
    Ok(())
}

fn push_limited<T>(
    to: &mut Vec<T>,
    item: T,
    parts: &'static str,
    max: usize,
) -> Result<(), Damage> {
    if to.len() >= max {
        return Err(Damage::TooMany { parts, max });
    }
    to.push(item);
    Ok(())
}

fn collect<'a, T: FromReader<'a>>(
    to: &mut Vec<T>,
    section: SectionLimited<'a, T>,
    parts: &'static str,
) -> Result<(), Damage> {
    section.into_iter().try_for_each(|item| push_limited(to, item?, parts, limits::ITEMS_MAX))
}

fn collect_names<'a>(to: &mut Vec<Option<&'a str>>, names: NameMap<'a>) {
    for naming in names.into_iter().map_while(Result::ok) {
        set_name(to, naming);
    }
}

/// Stores a name, unless the index already has one. Indices beyond the maximum number of functions
/// are ignored.
fn set_name<'a>(names: &mut Vec<Option<&'a str>>, Naming { index, name }: Naming<'a>) {
    let index = index as usize;
    if index >= limits::FUNCTIONS_MAX {
        return;
    }
    if names.len() <= index {
        names.resize(index + 1, None);
    }
    names[index].get_or_insert(name);
}
