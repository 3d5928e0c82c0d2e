//! Reads the sections of a module, and writes it with new code. All functions keep their numbers.

use wasm_encoder::{CodeSection, RawSection, SectionId};
use wasmparser::{ElementItems, ExternalKind, FunctionBody, Parser, Payload, TypeRef, ValType};

use crate::code::{Arity, Result, Type};

/// The body of a function that nothing calls any more: no locals, `unreachable`, `end`.
const UNUSED: [u8; 3] = [0, 0, 0x0b];

pub(crate) struct Signature {
    pub(crate) parameters: Vec<Type>,
    pub(crate) result: Option<Type>,
}

impl Signature {
    pub(crate) fn arity(&self, further_operands: usize) -> Result<Arity> {
        let operands = (self.parameters.len() + further_operands).try_into();
        let operands = operands.map_err(|_| "a function has too many parameters")?;
        Ok(Arity { operands, has_result: self.result.is_some() })
    }
}

#[derive(Default)]
pub(crate) struct Module<'b> {
    sections: Vec<RawSection<'b>>,
    pub(crate) signatures: Vec<Signature>,
    /// The signature of each function, beginning with the imported ones.
    pub(crate) functions: Vec<u32>,
    pub(crate) imports: usize,
    pub(crate) bodies: Vec<FunctionBody<'b>>,
    /// The functions that the host or a table can reach.
    pub(crate) roots: Vec<usize>,
}

#[derive(Clone)]
pub(crate) struct Body {
    pub(crate) bytes: Vec<u8>,
    pub(crate) callees: Vec<usize>,
}

pub(crate) fn number_type(ty: ValType) -> Result<Type> {
    Ok(match ty {
        ValType::I32 => Type::I32,
        ValType::I64 => Type::I64,
        ValType::F32 => Type::F32,
        ValType::F64 => Type::F64,
        other => return Err(format!("the type {other} is not supported").into()),
    })
}

impl<'b> Module<'b> {
    pub(crate) fn parse(bytes: &'b [u8]) -> Result<Self> {
        let mut module = Self::default();
        for payload in Parser::new(0).parse_all(bytes) {
            let payload = payload?;
            if let Some((id, range)) = payload.as_section() {
                let data = bytes.get(range.start as usize..range.end as usize);
                module.sections.push(RawSection { id, data: data.ok_or("the module is cut off")? });
            }
            module.read(payload)?;
        }
        Ok(module)
    }

    fn read(&mut self, payload: Payload<'b>) -> Result<()> {
        match payload {
            Payload::TypeSection(types) => {
                for ty in types.into_iter_err_on_gc_types() {
                    let ty = ty?;
                    let result = match ty.results() {
                        [] => None,
                        [only] => Some(number_type(*only)?),
                        _ => return Err("several results are not supported".into()),
                    };
                    let parameters = ty.params().iter().map(|ty| number_type(*ty));
                    self.signatures
                        .push(Signature { parameters: parameters.collect::<Result<_>>()?, result });
                }
            }
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    let TypeRef::Func(signature) = import?.ty else {
                        return Err("only functions can be imported".into());
                    };
                    self.functions.push(signature);
                    self.imports += 1;
                }
            }
            Payload::FunctionSection(functions) => {
                for signature in functions {
                    self.functions.push(signature?);
                }
            }
            Payload::ExportSection(exports) => {
                for export in exports {
                    let export = Some(export?).filter(|export| export.kind == ExternalKind::Func);
                    self.roots.extend(export.map(|export| export.index as usize));
                }
            }
            Payload::ElementSection(elements) => {
                for element in elements {
                    let ElementItems::Functions(functions) = element?.items else {
                        return Err("a table with expressions is not supported".into());
                    };
                    for function in functions {
                        self.roots.push(function? as usize);
                    }
                }
            }
            Payload::StartSection { func, .. } => self.roots.push(func as usize),
            Payload::CodeSectionEntry(body) => self.bodies.push(body),
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn signature(&self, function: usize) -> &Signature {
        &self.signatures[self.functions[function] as usize]
    }

    pub(crate) fn write(&self, bodies: &[Option<Body>]) -> Vec<u8> {
        let mut used = vec![None; bodies.len()];
        let mut remaining = self.roots.clone();
        while let Some(index) = remaining.pop() {
            if let (None, Some(body)) = (used[index], &bodies[index]) {
                used[index] = Some(&body.bytes[..]);
                remaining.extend(&body.callees);
            }
        }
        let mut code = CodeSection::new();
        for body in &used[self.imports..] {
            code.raw(body.unwrap_or(&UNUSED));
        }
        let mut module = wasm_encoder::Module::new();
        for section in &self.sections {
            match section.id == SectionId::Code as u8 {
                true => module.section(&code),
                false => module.section(section),
            };
        }
        module.finish()
    }
}
