//! Global variables, functions and aliases.

use std::{
    cell::{Cell, RefCell},
    io::{self, Write},
};

use rustc_hash::{FxHashMap, FxHashSet};

use crate::{
    attribute::{Attributes, FUNCTION, RESULT},
    ffi::{Bool, HANDLE, RustString, Text, Unused},
    metadata::Attachments,
    module::{self, DISCARDS_NAMES},
    syntax::{convention, identifier, keyword, list, quoted},
    types::{Shape, Type},
    value::{self, Block, Kind, Value},
};

/// The spelling of each `LLVMLinkage`. `-` marks an obsolete number.
#[rustfmt::skip]
const LINKAGES: [&str; 15] = [
    "external", "available_externally", "linkonce", "linkonce_odr", "-", "weak", "weak_odr",
    "appending", "internal", "private", "-", "-", "extern_weak", "-", "common",
];

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Class {
    Variable,
    Function,
    Alias,
}

pub(crate) struct Global {
    pub(crate) name: &'static str,
    class: Class,
    pub(crate) content: Type,
    settings: RefCell<Settings>,
    pub(crate) align: Cell<u32>,
    pub(crate) attributes: Attributes,
    pub(crate) attachments: Attachments,
    parameters: Vec<Value>,
    blocks: RefCell<Vec<Value>>,
}

#[derive(Default)]
struct Settings {
    linkage: usize,
    visibility: usize,
    unnamed_address: usize,
    convention: u32,
    is_dso_local: bool,
    is_thread_local: bool,
    is_constant: bool,
    has_comdat: bool,
    is_deleted: bool,
    section: Option<String>,
    /// The value of a variable, or the target of an alias.
    initializer: Option<Value>,
    personality: Option<Value>,
}

thread_local! {
    static GLOBALS: RefCell<Vec<Value>> = RefCell::default();
    static SYMBOLS: RefCell<FxHashMap<&'static str, Value>> = RefCell::default();
}

fn find(name: &str) -> Option<Value> {
    SYMBOLS.with_borrow(|symbols| symbols.get(name).copied())
}

fn add(class: Class, content: Type, name: &str) -> Value {
    let name = match name.is_empty() || find(name).is_some() {
        true => format!("{name}.{}", GLOBALS.with_borrow(Vec::len)).leak(),
        false => name.to_owned().leak(),
    };
    let parameters = if class == Class::Function { content.signature().1 } else { &[] };
    let global = Global {
        name,
        class,
        content,
        settings: RefCell::default(),
        align: Cell::default(),
        attributes: Attributes::default(),
        attachments: Attachments::default(),
        parameters: parameters.iter().map(|ty| value::new(*ty, Kind::Argument, "")).collect(),
        blocks: RefCell::default(),
    };
    let text = identifier('@', global.name).leak();
    let value = value::new(Type::pointer(), Kind::Global(global.into()), text);
    GLOBALS.with_borrow_mut(|globals| globals.push(value));
    SYMBOLS.with_borrow_mut(|symbols| symbols.insert(value.global().name, value));
    value
}

pub(crate) fn find_or_add(class: Class, content: Type, name: &str) -> Value {
    find(name).unwrap_or_else(|| add(class, content, name))
}

fn alias(content: Type, name: &str, target: Value) -> Value {
    let alias = add(Class::Alias, content, name);
    settings(alias).initializer = Some(target);
    alias
}

/// Exports the symbol `target`, if it exists, under a second name.
pub fn add_alias(name: &str, target: &str) {
    if let Some(target) = find(target) {
        alias(target.global().content, name, target);
    }
}

fn settings(value: Value) -> std::cell::RefMut<'static, Settings> {
    value.global().settings.borrow_mut()
}

pub(crate) fn set_personality(function: Value, personality: Value) {
    settings(function).personality = Some(personality);
}

pub(crate) fn write(to: &mut impl Write) -> io::Result<()> {
    for value in GLOBALS.take() {
        match value.global().class {
            _ if settings(value).is_deleted => {}
            Class::Function => value.global().write_function(value, to)?,
            Class::Variable | Class::Alias => value.global().write_variable(value, to)?,
        }
    }
    Ok(())
}

impl Global {
    /// Releases the name for a replacement. Earlier uses keep their spelling, so they then refer to
    /// that replacement. rustc renames globals for no other purpose.
    pub(crate) fn rename(&self, name: &str) {
        assert!(name.is_empty(), "cannot rename `{}` to `{name}`", self.name);
        SYMBOLS.with_borrow_mut(|symbols| symbols.remove(self.name));
    }

    fn is_defined(&self) -> bool {
        self.settings.borrow().initializer.is_some() || !self.blocks.borrow().is_empty()
    }

    fn write_linkage(&self, to: &mut impl Write) -> io::Result<()> {
        let Settings { linkage, visibility, is_dso_local, .. } = *self.settings.borrow();
        let linkage = LINKAGES[linkage];
        write!(to, "{}", keyword(linkage != "external" || !self.is_defined(), linkage))?;
        if matches!(linkage, "internal" | "private") {
            return Ok(());
        }
        let visibility = ["", "hidden ", "protected "][visibility];
        write!(to, "{}{visibility}", keyword(is_dso_local, "dso_local"))
    }

    fn unnamed_address(&self) -> &str {
        ["", "local_unnamed_addr ", "unnamed_addr "][self.settings.borrow().unnamed_address]
    }

    fn write_placement(&self, separator: &str, to: &mut impl Write) -> io::Result<()> {
        let settings = self.settings.borrow();
        if let Some(section) = &settings.section {
            write!(to, "{separator}section {}", quoted(section.as_bytes()))?;
        }
        if settings.has_comdat {
            write!(to, "{separator}comdat")?;
        }
        match self.align.get() {
            0 => Ok(()),
            bytes => write!(to, "{separator}align {bytes}"),
        }
    }

    fn write_variable(&self, value: Value, to: &mut impl Write) -> io::Result<()> {
        let Settings { is_thread_local, is_constant, initializer, .. } = *self.settings.borrow();
        write!(to, "{value} = ")?;
        self.write_linkage(to)?;
        write!(to, "{}{}", keyword(is_thread_local, "thread_local"), self.unnamed_address())?;
        let kind = if is_constant { "constant" } else { "global" };
        match initializer {
            Some(target) if self.class == Class::Alias => {
                return writeln!(to, "alias {}, {}", self.content, target.typed());
            }
            Some(initializer) => write!(to, "{kind} {}", initializer.typed())?,
            None => write!(to, "{kind} {}", self.content)?,
        }
        self.write_placement(", ", to)?;
        writeln!(to, "{}", self.attachments.after(", "))
    }

    fn write_function(&self, value: Value, to: &mut impl Write) -> io::Result<()> {
        self.name_locals();
        match self.is_defined() {
            true => write!(to, "define ")?,
            false => write!(to, "declare{} ", self.attachments.after(" "))?,
        }
        self.write_linkage(to)?;
        let settings = self.settings.borrow();
        let (result, _, is_variadic) = self.content.signature();
        let parameters = (1..).zip(&self.parameters);
        let parameters =
            parameters.map(|(n, it)| format!("{} {}{it}", it.ty, self.attributes.at(n)));
        write!(
            to,
            "{}{}{result} {value}({}) {}{}",
            convention(settings.convention),
            self.attributes.at(RESULT),
            list(parameters.chain(is_variadic.then(|| "...".into()))),
            self.unnamed_address(),
            self.attributes.at(FUNCTION),
        )?;
        self.write_placement(" ", to)?;
        if !self.is_defined() {
            return writeln!(to);
        }
        if let Some(personality) = settings.personality {
            write!(to, " personality {}", personality.typed())?;
        }
        writeln!(to, "{} {{", self.attachments.after(" "))?;
        for block in self.blocks.borrow().iter() {
            writeln!(to, "{}:", &block.to_string()[1..])?;
            for value in block.block().instructions.borrow().iter() {
                writeln!(to, "{}", value.instruction().expect("it is in a block").display(value))?;
            }
        }
        writeln!(to, "}}")
    }

    /// Numbers the local values in order, and makes their names unique.
    fn name_locals(&self) {
        let mut numbers = 0..;
        let mut suffixes = 1..;
        let mut names = FxHashSet::default();
        let mut name = |value: &Value| match value.text.get() {
            _ if matches!(value.ty.shape(), Shape::Void) => {}
            "" => value.number.set(numbers.next().expect("the range is endless")),
            wanted => {
                let others = suffixes.by_ref().map(|suffix| format!("{wanted}{suffix}"));
                let free = [wanted.to_owned()]
                    .into_iter()
                    .chain(others)
                    .find(|it| names.insert(it.clone()));
                value.text.set(identifier('%', &free.expect("the range is endless")).leak());
            }
        };
        self.parameters.iter().for_each(&mut name);
        for block in self.blocks.borrow().iter() {
            name(block);
            block.block().instructions.borrow().iter().for_each(&mut name);
        }
    }
}

api! {
    fn LLVMAddGlobal(_: Unused, ty: Type, name: Text) -> Value {
        add(Class::Variable, ty, name.until_nul())
    }

    fn LLVMAddFunction(_: Unused, name: Text, ty: Type) -> Value {
        add(Class::Function, ty, name.until_nul())
    }

    fn LLVMAddAlias2(_: Unused, ty: Type, _space: Unused, target: Value, name: Text) -> Value {
        alias(ty, name.until_nul(), target)
    }

    fn LLVMRustGetOrInsertGlobal(_: Unused, name: Text, len: usize, ty: Type) -> Value {
        find_or_add(Class::Variable, ty, name.str(len))
    }

    fn LLVMRustGetOrInsertFunction(_: Unused, name: Text, len: usize, ty: Type) -> Value {
        find_or_add(Class::Function, ty, name.str(len))
    }

    fn LLVMRustGetNamedValue(_: Unused, name: Text, len: usize) -> Option<Value> {
        find(name.str(len))
    }

    fn LLVMGetNamedGlobal(_: Unused, name: Text) -> Option<Value> {
        find(name.until_nul()).filter(|value| value.global().class == Class::Variable)
    }

    fn LLVMGetNamedFunction(_: Unused, name: Text) -> Option<Value> {
        find(name.until_nul()).filter(|value| value.global().class == Class::Function)
    }

    fn LLVMIsAGlobalVariable(value: Value) -> Option<Value> {
        matches!(&value.kind, Kind::Global(it) if it.class == Class::Variable).then_some(value)
    }

    fn LLVMRustIsNonGVFunctionPointerTy(value: Value) -> bool {
        value.ty == Type::pointer()
            && !matches!(&value.kind, Kind::Global(it) if it.class == Class::Function)
    }

    fn LLVMReplaceAllUsesWith(old: Value, new: Value) { assert_eq!(old.text, new.text) }
    fn LLVMDeleteGlobal(value: Value) { settings(value).is_deleted = true }
    fn LLVMRustGetMangledName(value: Value, to: RustString) { to.write(value.global().name) }
    fn LLVMGlobalGetValueType(value: Value) -> Type { value.global().content }
    fn LLVMIsDeclaration(value: Value) -> Bool { (!value.global().is_defined()).into() }
    fn LLVMGetLinkage(value: Value) -> usize { settings(value).linkage }
    fn LLVMSetLinkage(value: Value, new: usize) { settings(value).linkage = new }
    fn LLVMGetVisibility(value: Value) -> usize { settings(value).visibility }
    fn LLVMSetVisibility(value: Value, new: usize) { settings(value).visibility = new }
    fn LLVMGetInitializer(value: Value) -> Option<Value> { settings(value).initializer }
    fn LLVMSetInitializer(value: Value, new: Value) { settings(value).initializer = Some(new) }
    fn LLVMIsThreadLocal(value: Value) -> Bool { settings(value).is_thread_local.into() }
    fn LLVMSetThreadLocalMode(value: Value, new: u32) { settings(value).is_thread_local = new != 0 }
    fn LLVMIsGlobalConstant(value: Value) -> Bool { settings(value).is_constant.into() }
    fn LLVMSetGlobalConstant(value: Value, new: Bool) { settings(value).is_constant = new.get() }
    fn LLVMRustSetDSOLocal(value: Value, new: bool) { settings(value).is_dso_local = new }
    fn LLVMSetUnnamedAddress(value: Value, new: usize) { settings(value).unnamed_address = new }
    fn LLVMSetSection(value: Value, new: Text) {
        settings(value).section = Some(new.until_nul().into())
    }
    fn LLVMSetFunctionCallConv(value: Value, new: u32) { settings(value).convention = new }
    fn LLVMSetPersonalityFn(value: Value, new: Value) { set_personality(value, new) }
    fn LLVMCountParams(function: Value) -> usize { function.global().parameters.len() }
    fn LLVMGetParam(function: Value, index: usize) -> Value { function.global().parameters[index] }
    fn LLVMGetFirstBasicBlock(function: Value) -> Value { function.global().blocks.borrow()[0] }
    fn LLVMGetBasicBlockParent(block: Value) -> Value { block.block().function }

    // rustc names each comdat after its only member.
    fn LLVMSetComdat(value: Value, _: Unused) { settings(value).has_comdat = true }

    fn LLVMGetOrInsertComdat(_: Unused, name: Text) -> Unused {
        module::declare(format!("{} = comdat any", identifier('$', name.until_nul())));
        HANDLE
    }

    fn LLVMAppendBasicBlockInContext(_: Unused, function: Value, name: Text) -> Value {
        let name = if DISCARDS_NAMES.get() { "" } else { name.until_nul().to_owned().leak() };
        let block = Block { function, instructions: RefCell::default() };
        let block = value::new(Shape::Label.intern(), Kind::Block(block), name);
        function.global().blocks.borrow_mut().push(block);
        block
    }
}
