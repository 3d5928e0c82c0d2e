//! Adapts a module that was made for another host. README.md is the manual.

#![forbid(unsafe_code)]

mod exceptions;
mod glue;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fs, iter,
    path::Path,
    process::ExitCode,
};

use glue::Glue;
use stage0::{
    command::Failure,
    tree::{self, TreeError},
};
use wasm_encoder::{
    ImportSection, Module, RawSection,
    reencode::{Reencode as _, RoundtripReencoder},
};
use wasmparser::{BinaryReader, CodeSectionReader, Import, Parser, Payload};

const USAGE: &str = "graft IN.wasm OUT.wasm [--add GLUE.wasm] [--import MODULE.NAME WASI_NAME]... [--trap MODULE]... [--replace OLD NEW]...";

const WASI: &str = "wasi_snapshot_preview1";

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> ExitCode {
    stage0::command::run("graft", run)
}

fn run(arguments: &[String]) -> std::result::Result<(), Failure> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let Some(([from, to], mut options)) = arguments.split_first_chunk() else {
        return Err(Failure::Usage(USAGE));
    };
    let mut glue = None;
    let mut imports = BTreeMap::new();
    let mut traps = BTreeSet::new();
    let mut module = read(from)?;
    while !options.is_empty() {
        options = match options {
            ["--add", file, rest @ ..] if glue.replace(read(file)?).is_none() => rest,
            ["--import", old, new, rest @ ..] if imports.insert(*old, *new).is_none() => rest,
            ["--trap", host, rest @ ..] if traps.insert(*host) => rest,
            ["--replace", old, new, rest @ ..] => {
                replace(&mut module, old, new).map(|()| rest).map_err(cause)?
            }
            _ => return Err(Failure::Usage(USAGE)),
        };
    }
    if !traps.is_empty() {
        glue.get_or_insert_with(|| Module::new().finish());
    }
    let grafted = graft(&module, glue.as_deref(), &imports, &traps).map_err(cause)?;
    let grafted = exceptions::translate(&grafted).map_err(cause)?.unwrap_or(grafted);
    tree::make_parent(Path::new(to))?;
    Ok(fs::write(to, grafted).map_err(TreeError::at(Path::new(to)))?)
}

/// Reports the innermost error, because the reencoder hides the message of the parser.
fn cause(error: Box<dyn Error>) -> Failure {
    let last = iter::successors(Some(&*error), |it| (*it).source()).last();
    Failure::Failed(last.unwrap_or(&*error).to_string())
}

fn fail<T>(message: impl Into<String>) -> Result<T> {
    Err(message.into().into())
}

fn read(file: &str) -> std::result::Result<Vec<u8>, Failure> {
    let bytes = fs::read(file).map_err(TreeError::at(Path::new(file)))?;
    if !Parser::is_core_wasm(&bytes) {
        return Err(Failure::Failed(format!("{file}: not a WebAssembly module")));
    }
    sections(&bytes).map_err(|error| Failure::Failed(format!("{file}: {error}")))?;
    Ok(bytes)
}

fn sections(module: &[u8]) -> wasmparser::Result<Vec<Payload<'_>>> {
    let payloads = Parser::new(0).parse_all(module);
    payloads.filter(|it| !matches!(it, Ok(Payload::CodeSectionEntry(_)))).collect()
}

fn contents<'m>(module: &'m [u8], section: &Payload<'_>) -> Option<RawSection<'m>> {
    let (id, range) = section.as_section()?;
    Some(RawSection { id, data: module.get(range.start as usize..range.end as usize)? })
}

fn bodies(code: &[u8], offset: u64) -> wasmparser::Result<CodeSectionReader<'_>> {
    CodeSectionReader::new(BinaryReader::new(code, offset))
}

/// Returns `true` if a custom section contains offsets of instructions.
fn describes_code(name: &str) -> bool {
    name.starts_with(".debug_") || name.starts_with("metadata.code.")
}

fn graft(
    module: &[u8],
    glue: Option<&[u8]>,
    redirects: &BTreeMap<&str, &str>,
    traps: &BTreeSet<&str>,
) -> Result<Vec<u8>> {
    let sections = sections(module)?;
    let mut imports = Vec::new();
    for section in &sections {
        let Payload::ImportSection(section) = section else { continue };
        imports = section.clone().into_imports().collect::<wasmparser::Result<_>>()?;
    }
    if let Some(host) = traps.iter().find(|host| imports.iter().all(|it| it.module != **host)) {
        return fail(format!("the module imports nothing from `{host}`"));
    }
    let is_trap = |it: &Import<'_>| traps.contains(it.module) && !redirects.contains_key(&*key(it));
    let mut glue = glue.map(|glue| Glue::link(glue, &sections, is_trap)).transpose()?;
    let imports = redirect(glue.as_ref().map_or(&imports, |glue| &glue.imports), redirects)?;
    let has_imports = sections.iter().any(|it| matches!(it, Payload::ImportSection(_)));
    let mut result = Module::new();
    for section in &sections {
        let Some(raw) = contents(module, section) else { continue };
        if matches!(section, Payload::FunctionSection(_)) && !has_imports && !imports.is_empty() {
            result.section(&imports);
        }
        if let Payload::ImportSection(_) = section {
            result.section(&imports);
        } else if let Some(glue) = &mut glue {
            glue.append(section, raw, &mut result)?;
        } else {
            result.section(&raw);
        }
    }
    Ok(result.finish())
}

/// Returns the name of an import in options and in the exports of the glue.
fn key(import: &Import<'_>) -> String {
    format!("{}.{}", import.module, import.name)
}

fn redirect(imports: &[Import<'_>], redirects: &BTreeMap<&str, &str>) -> Result<ImportSection> {
    let mut unused = redirects.clone();
    let mut section = ImportSection::new();
    for import in imports {
        let ty = RoundtripReencoder.entity_type(import.ty)?;
        let key = key(import);
        unused.remove(&*key);
        match redirects.get(&*key) {
            Some(name) => section.import(WASI, name, ty),
            None => section.import(import.module, import.name, ty),
        };
    }
    match unused.first_key_value() {
        Some((name, _)) => fail(format!("the module does not import `{name}`")),
        None => Ok(section),
    }
}

/// Replaces a string of `char` or `wchar_t` in all data segments.
fn replace(module: &mut [u8], old: &str, new: &str) -> Result<()> {
    if old.is_empty() || old.len() != new.len() || !old.is_ascii() || !new.is_ascii() {
        return fail(format!("`{old}` and `{new}` must be ASCII strings of the same length"));
    }
    let mut ranges = Vec::new();
    for section in sections(module)? {
        let Payload::DataSection(segments) = section else { continue };
        for segment in segments {
            let segment = segment?;
            let end = segment.range.end as usize;
            ranges.push(end - segment.data.len()..end);
        }
    }
    let wide = |text: &str| Vec::from_iter(text.bytes().flat_map(|byte| [byte, 0, 0, 0]));
    let mut is_found = false;
    for [old, new] in [[old, new].map(Vec::from), [old, new].map(wide)] {
        for range in &ranges {
            let mut rest = &mut module[range.clone()];
            while let Some(at) = rest.windows(old.len()).position(|it| it[0] == old[0] && it == old)
            {
                rest[at..at + new.len()].copy_from_slice(&new);
                rest = &mut rest[at + new.len()..];
                is_found = true;
            }
        }
    }
    if is_found { Ok(()) } else { fail(format!("the data of the module does not contain `{old}`")) }
}
