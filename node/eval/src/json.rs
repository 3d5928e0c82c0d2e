//! Converts Jsonnet values to JSON, for a step's stdin and for the output of `assize eval`.

use std::fmt::Write;

use jrsonnet_evaluator::{IStr, Result, Val};

use super::{
    attribute::Path,
    error::Fault,
    handle::{self, Token},
    read::describe,
    session::Session,
};

/// Maximum nesting depth of objects and arrays. Many JSON parsers have a limit of 128.
const DEPTH_MAX: usize = 120;

/// A function that returns the fields of the JSON object that represents a handle.
type OnHandle<'a> = &'a mut dyn FnMut(&Token) -> Result<Vec<(&'static str, String)>>;

struct Writer<'a> {
    session: &'a Session,
    on_handle: OnHandle<'a>,
    /// The number of spaces for each level of indentation, or `None` to write everything on one
    /// line.
    indent: Option<usize>,
    out: String,
    /// The path of the value that is being written.
    path: Vec<Part>,
}

enum Part {
    Field(IStr),
    Element(usize),
}

/// Returns the value as JSON. Object fields are sorted bytewise by name.
pub(super) fn write(
    session: &Session,
    val: &Val,
    indent: Option<usize>,
    on_handle: OnHandle<'_>,
) -> Result<String> {
    let mut writer = Writer { session, on_handle, indent, out: String::new(), path: Vec::new() };
    writer.value(val)?;
    Ok(writer.out)
}

/// Returns the value as JSON on one line. Fails if the value contains a handle.
pub(super) fn write_data(session: &Session, val: &Val) -> Result<String> {
    write(session, val, None, &mut |token| {
        Err(session.fail(Fault::Text { handle: token.described() }))
    })
}

impl Writer<'_> {
    fn value(&mut self, val: &Val) -> Result<()> {
        if self.path.len() > DEPTH_MAX {
            let found = self.path.len();
            return Err(self.session.fail(Fault::TooDeep {
                items: "values".into(),
                found,
                limit: DEPTH_MAX,
            }));
        }
        if let Some(token) = handle::token(val)? {
            let fields = (self.on_handle)(&token)?;
            return self.list('{', '}', fields.iter(), |this, (name, value)| {
                this.text(name);
                this.colon();
                this.text(value);
                Ok(())
            });
        }
        match val {
            Val::Null => self.out.push_str("null"),
            Val::Bool(flag) => self.out.push_str(if *flag { "true" } else { "false" }),
            Val::Num(n) => write!(self.out, "{n}").expect("writing to a string never fails"),
            Val::Str(text) => self.text(&text.clone().into_flat()),
            Val::Arr(array) => {
                self.list('[', ']', array.iter().enumerate(), |this, (n, element)| {
                    this.inside(Part::Element(n), &element?)
                })?
            }
            Val::Obj(object) => {
                object.run_assertions()?;
                self.list('{', '}', object.iter(), |this, (name, field)| {
                    this.text(&name);
                    this.colon();
                    this.inside(Part::Field(name), &field?)
                })?;
            }
            Val::Func(_) => {
                let part = |part: &Part| match part {
                    Part::Field(name) => name.to_string(),
                    Part::Element(n) => n.to_string(),
                };
                let path = Path(self.path.iter().map(part).collect()).to_string();
                return Err(self.session.fail(Fault::NotJson { path, found: describe(val) }));
            }
        }
        Ok(())
    }

    fn inside(&mut self, part: Part, val: &Val) -> Result<()> {
        self.path.push(part);
        self.value(val)?;
        self.path.pop();
        Ok(())
    }

    fn list<T>(
        &mut self,
        open: char,
        close: char,
        items: impl Iterator<Item = T>,
        mut write: impl FnMut(&mut Self, T) -> Result<()>,
    ) -> Result<()> {
        self.out.push(open);
        let mut has_items = false;
        for item in items {
            if has_items {
                self.out.push(',');
            }
            has_items = true;
            self.line(1);
            write(self, item)?;
        }
        if has_items {
            self.line(0);
        }
        self.out.push(close);
        Ok(())
    }

    /// Starts a new line, indented `deeper` levels beyond the current value.
    fn line(&mut self, deeper: usize) {
        if let Some(indent) = self.indent {
            self.out.push('\n');
            self.out.extend(std::iter::repeat_n(' ', indent * (self.path.len() + deeper)));
        }
    }

    fn colon(&mut self) {
        self.out.push_str(if self.indent.is_some() { ": " } else { ":" });
    }

    fn text(&mut self, text: &str) {
        if text.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
            self.out.push_str(&serde_json::Value::from(text).to_string());
        } else {
            self.out.push('"');
            self.out.push_str(text);
            self.out.push('"');
        }
    }
}
