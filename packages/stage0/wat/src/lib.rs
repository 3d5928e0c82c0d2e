//! `wat IN.wat OUT.wasm`: converts WebAssembly text to binary, or binary to text with `--print`.
//!
//! The binary has a `name` section if the text contains names. It has other custom sections only if
//! the text contains them.
//!
//! Components are deliberately not supported, because no build can run them. Modules are not
//! validated, because the engine validates them before running them anyway.

#![forbid(unsafe_code)]

use std::error::Error;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use stage0::command::Failure;
use stage0::tree::{self, TreeError};
use wast::Wat;
use wast::parser::{self, ParseBuffer};

const USAGE: &str = "wat IN.wat OUT.wasm\n       wat --print IN.wasm OUT.wat";

/// An error that can occur while converting a module.
#[derive(Debug)]
pub enum AssemblyError {
    /// A file could not be read or written.
    Tree(TreeError),

    /// The text is not UTF-8.
    NotUtf8(PathBuf),

    /// The text is not a module.
    Text {
        /// The path of the text file.
        file: PathBuf,
        /// The position and the description of the error.
        error: TextError,
    },

    /// The binary is not a module.
    Binary {
        /// The path of the binary file.
        file: PathBuf,
        /// The error message, with the offset in bytes.
        message: String,
    },
}

/// An error returned when text cannot be parsed as a WebAssembly module.
#[derive(Debug, PartialEq, Eq)]
pub struct TextError {
    /// The one-based line number.
    pub line: usize,
    /// The one-based column number, counted in bytes.
    pub column: usize,
    /// The error message.
    pub message: String,
}

impl From<TreeError> for AssemblyError {
    fn from(error: TreeError) -> Self {
        Self::Tree(error)
    }
}

impl fmt::Display for AssemblyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tree(error) => error.fmt(f),
            Self::NotUtf8(file) => write!(f, "{}: not UTF-8", file.display()),
            Self::Text { file, error } => write!(f, "{}:{error}", file.display()),
            Self::Binary { file, message } => write!(f, "{}: {message}", file.display()),
        }
    }
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.message)
    }
}

impl Error for AssemblyError {}

/// Runs the tool with the given arguments.
///
/// # Errors
///
/// Returns [`Failure::Usage`] if the arguments are invalid, or [`Failure::Failed`] with the message
/// of an [`AssemblyError`].
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["--print", from, to] => Ok(print_file(Path::new(from), Path::new(to))?),
        [from, to] if !from.starts_with("--") => Ok(assemble_file(Path::new(from), Path::new(to))?),
        _ => Err(Failure::Usage(USAGE)),
    }
}

/// Converts a module from text to binary.
///
/// # Errors
///
/// Returns a [`TextError`] with the position of the error.
///
/// # Example
///
/// ```
/// assert_eq!(assembler::assemble("(module)").unwrap(), b"\0asm\x01\0\0\0");
/// assert_eq!(assembler::assemble("(module").unwrap_err().column, 8);
/// ```
pub fn assemble(text: &str) -> Result<Vec<u8>, TextError> {
    let located = |error: wast::Error| {
        let (line, column) = error.span().linecol_in(text);
        TextError { line: line + 1, column: column + 1, message: error.message() }
    };
    let buffer = ParseBuffer::new(text).map_err(located)?;
    let mut module: Wat<'_> = parser::parse(&buffer).map_err(located)?;
    module.encode().map_err(located)
}

fn assemble_file(from: &Path, to: &Path) -> Result<(), AssemblyError> {
    let text = stage0::text::decode(fs::read(from).map_err(TreeError::at(from))?);
    let text = String::from_utf8(text).map_err(|_| AssemblyError::NotUtf8(from.to_owned()))?;
    let binary =
        assemble(&text).map_err(|error| AssemblyError::Text { file: from.to_owned(), error })?;
    write(to, &binary)
}

fn print_file(from: &Path, to: &Path) -> Result<(), AssemblyError> {
    let binary = fs::read(from).map_err(TreeError::at(from))?;
    let text = wasmprinter::print_bytes(binary).map_err(|error| AssemblyError::Binary {
        file: from.to_owned(),
        message: format!("{error:#}"),
    })?;
    write(to, text.as_bytes())
}

fn write(to: &Path, content: &[u8]) -> Result<(), AssemblyError> {
    tree::make_parent(to)?;
    Ok(fs::write(to, content).map_err(TreeError::at(to))?)
}
