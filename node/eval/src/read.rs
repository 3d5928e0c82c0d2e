//! Reads and checks the fields of Jsonnet objects. Each error names the field and describes the
//! value that was found.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use jrsonnet_evaluator::{IStr, ObjValue, Result, Val};
use protocol::{
    glob::Glob,
    name::{GuestPath, Name},
    spelling::nearest,
};

use super::{
    error::{Fault, clean},
    handle,
    session::Session,
};

/// Describes a value for use in messages.
pub(super) fn describe(val: &Val) -> String {
    if let Ok(Some(token)) = handle::token(val) {
        return token.described();
    }
    match val {
        Val::Null => "null".into(),
        Val::Bool(flag) => format!("the boolean {flag}"),
        Val::Num(n) => format!("the number {n}"),
        Val::Str(_) => "a string".into(),
        Val::Arr(_) => "an array".into(),
        Val::Obj(_) => "an object".into(),
        Val::Func(_) => "a function".into(),
    }
}

/// Returns an object's `name` field, or `None` if the field is not a string or cannot be evaluated.
pub(super) fn name_of(object: &ObjValue) -> Option<String> {
    match object.get("name".into()) {
        Ok(Some(Val::Str(name))) => Some(clean(&name.into_flat())),
        _ => None,
    }
}

/// An object whose fields are read and checked.
pub(super) struct Fields<'a> {
    session: &'a Session,
    /// The kind of object, for use in messages.
    kind: Cow<'a, str>,
    /// The object whose `name` is shown in messages. For a nested object, this is the outermost
    /// object.
    named: Option<ObjValue>,
    /// The path from `named` to this object. It is either empty or ends with a dot.
    prefix: String,
    object: ObjValue,
}

impl<'a> Fields<'a> {
    /// Wraps an object. Fails if it has fields that are not in `known`.
    pub(super) fn new(
        session: &'a Session,
        kind: impl Into<Cow<'a, str>>,
        object: ObjValue,
        known: &[&str],
    ) -> Result<Self> {
        let this = Self::checked(session, kind, object, known);
        this.check_known(known)?;
        Ok(this)
    }

    /// Wraps an object whose fields [`Fields::new`] has already checked against the same `known`
    /// fields.
    pub(super) fn checked(
        session: &'a Session,
        kind: impl Into<Cow<'a, str>>,
        object: ObjValue,
        known: &[&str],
    ) -> Self {
        let named = known.contains(&"name").then(|| object.clone());
        Self { session, kind: kind.into(), named, prefix: String::new(), object }
    }

    /// Wraps the object `val`, which is at `path` inside this one.
    fn inside(&self, path: &str, val: &Val, known: &[&str]) -> Result<Self> {
        let Val::Obj(object) = val else {
            return Err(self.type_error(path, "an object", val));
        };
        let prefix = format!("{}{path}.", self.prefix);
        let kind = self.kind.clone();
        let named = self.named.clone();
        let this = Self { session: self.session, kind, named, prefix, object: object.clone() };
        this.check_known(known)?;
        Ok(this)
    }

    /// Describes the object by its kind, and by its name if it has one.
    fn description(&self) -> String {
        match self.named.as_ref().and_then(name_of) {
            Some(name) => format!("{} `{name}`", self.kind),
            None => self.kind.clone().into_owned(),
        }
    }

    fn check_known(&self, known: &[&str]) -> Result<()> {
        let unknown = &mut |_, _, field: IStr, _| !known.contains(&field.as_str());
        if !self.object.enum_fields(Default::default(), unknown) {
            return Ok(());
        }
        // `fields_ex` returns the fields in a fixed order, so the error always names the same
        // field.
        for field in self.object.fields_ex(true) {
            if !known.contains(&field.as_str()) {
                return Err(self.session.fail(Fault::UnknownField {
                    object: self.description(),
                    nearest: nearest(&field, known.iter().copied())
                        .map(|name| format!("{}{name}", self.prefix)),
                    field: format!("{}{field}", self.prefix),
                    known: known.iter().map(|name| (*name).to_owned()).collect(),
                }));
            }
        }
        Ok(())
    }

    /// Returns the error for a value that does not have the `expected` type.
    fn type_error(&self, path: &str, expected: &str, val: &Val) -> jrsonnet_evaluator::Error {
        if let (Ok(Some(token)), "a string") = (handle::token(val), expected) {
            return self.session.fail(Fault::Text { handle: token.described() });
        }
        self.session.fail(Fault::Value {
            object: self.description(),
            field: format!("{}{path}", self.prefix),
            expected: expected.to_owned(),
            found: describe(val),
        })
    }

    /// Returns the error for a value that breaks `rule`.
    pub(super) fn rule_error(
        &self,
        path: &str,
        rule: impl std::fmt::Display,
    ) -> jrsonnet_evaluator::Error {
        self.session.fail(Fault::Rule {
            object: self.description(),
            field: format!("{}{path}", self.prefix),
            rule: rule.to_string(),
        })
    }

    /// Returns the value of a field, or `None` if the field is missing or null.
    pub(super) fn optional(&self, field: &str) -> Result<Option<Val>> {
        let field = IStr::from(field);
        // An object caches the result of every lookup, even for a missing field, so first check
        // that the field exists.
        if !self.object.has_field_include_hidden(field.clone()) {
            self.object.run_assertions()?;
            return Ok(None);
        }
        Ok(self.object.get(field)?.filter(|val| !matches!(val, Val::Null)))
    }

    fn required(&self, field: &str) -> Result<Val> {
        self.optional(field)?.ok_or_else(|| self.missing(field))
    }

    fn missing(&self, field: &str) -> jrsonnet_evaluator::Error {
        let field = format!("{}{field}", self.prefix);
        self.session.fail(Fault::MissingField { object: self.description(), field })
    }

    /// Fails if any of `fields` is missing. Does not evaluate them.
    pub(super) fn check_required(&self, fields: &[String]) -> Result<()> {
        let absent = |field: &&String| !self.object.has_field_include_hidden(field.as_str().into());
        fields.iter().find(absent).map_or(Ok(()), |field| Err(self.missing(field)))
    }

    fn expect_text(&self, path: impl Fn() -> String, val: &Val) -> Result<String> {
        match val {
            Val::Str(text) => Ok(text.clone().into_flat().to_string()),
            other => Err(self.type_error(&path(), "a string", other)),
        }
    }

    pub(super) fn text(&self, field: &str) -> Result<String> {
        self.expect_text(|| field.to_owned(), &self.required(field)?)
    }

    pub(super) fn optional_text(&self, field: &str) -> Result<Option<String>> {
        self.optional(field)?.map(|val| self.expect_text(|| field.to_owned(), &val)).transpose()
    }

    pub(super) fn name(&self, field: &str) -> Result<Name> {
        Name::new(self.text(field)?).map_err(|error| self.rule_error(field, error))
    }

    pub(super) fn path(&self, field: &str) -> Result<GuestPath> {
        GuestPath::new(self.text(field)?).map_err(|error| self.rule_error(field, error))
    }

    pub(super) fn optional_path(&self, field: &str) -> Result<Option<GuestPath>> {
        let text = self.optional_text(field)?;
        text.map(|text| GuestPath::new(text).map_err(|error| self.rule_error(field, error)))
            .transpose()
    }

    pub(super) fn flag(&self, field: &str) -> Result<bool> {
        match self.optional(field)? {
            None => Ok(false),
            Some(Val::Bool(flag)) => Ok(flag),
            Some(other) => Err(self.type_error(field, "true or false", &other)),
        }
    }

    /// Returns the value of `field`, or `None` if the field is missing. The value must be an
    /// integer from 0 to 2^53.
    pub(super) fn number(&self, field: &str) -> Result<Option<u64>> {
        const EXACT: f64 = 9_007_199_254_740_992.0; // 2^53
        let Some(val) = self.optional(field)? else {
            return Ok(None);
        };
        match &val {
            Val::Num(n) if n.get() >= 0.0 && n.get() <= EXACT && n.get().fract() == 0.0 => {
                Ok(Some(n.get() as u64))
            }
            other => Err(self.type_error(field, "a whole number from 0 to 2^53", other)),
        }
    }

    /// Converts the elements of an array with `read`, whose first argument is a function that
    /// returns the path of the element. Returns an empty vector if the field is missing.
    fn array<T>(
        &self,
        field: &str,
        mut read: impl FnMut(&dyn Fn() -> String, Val) -> Result<T>,
    ) -> Result<Vec<T>> {
        match self.optional(field)? {
            None => Ok(Vec::new()),
            Some(Val::Arr(array)) => {
                let elements = array.iter().enumerate();
                elements.map(|(n, val)| read(&|| format!("{field}[{n}]"), val?)).collect()
            }
            Some(other) => Err(self.type_error(field, "an array", &other)),
        }
    }

    pub(super) fn texts(&self, field: &str) -> Result<Vec<String>> {
        self.array(field, |path, val| self.expect_text(path, &val))
    }

    /// Returns a set of names, or `None` if the field is missing.
    pub(super) fn names(&self, field: &str) -> Result<Option<BTreeSet<Name>>> {
        if self.optional(field)?.is_none() {
            return Ok(None);
        }
        let mut names = BTreeSet::new();
        self.array(field, |path, val| {
            let name = Name::new(self.expect_text(path, &val)?)
                .map_err(|error| self.rule_error(&path(), error))?;
            if !names.insert(name) {
                return Err(self.rule_error(&path(), "duplicate name"));
            }
            Ok(())
        })?;
        Ok(Some(names))
    }

    pub(super) fn globs(&self, field: &str) -> Result<Vec<Glob>> {
        self.array(field, |path, val| {
            Glob::new(self.expect_text(path, &val)?)
                .map_err(|error| self.rule_error(&path(), error))
        })
    }

    /// Returns the visible fields of the object in `field`, or an empty vector if `field` is
    /// missing.
    pub(super) fn entries(&self, field: &str) -> Result<Vec<(IStr, Val)>> {
        let object = match self.optional(field)? {
            None => return Ok(Vec::new()),
            Some(Val::Obj(object)) => object,
            Some(other) => return Err(self.type_error(field, "an object", &other)),
        };
        object.iter().map(|(name, val)| Ok((name, val?))).collect()
    }

    pub(super) fn text_map(&self, field: &str) -> Result<BTreeMap<String, String>> {
        let entries = self.entries(field)?.into_iter();
        let text = |name: &IStr, val: &Val| self.expect_text(|| format!("{field}.{name}"), val);
        entries.map(|(name, val)| Ok((name.to_string(), text(&name, &val)?))).collect()
    }

    /// Returns the objects in an array.
    pub(super) fn objects(&self, field: &str, known: &[&str]) -> Result<Vec<Self>> {
        self.array(field, |path, val| self.inside(&path(), &val, known))
    }

    /// Returns an object with arbitrary fields, or `None` if the field is missing.
    pub(super) fn document(&self, field: &str) -> Result<Option<Val>> {
        match self.optional(field)? {
            Some(val @ Val::Obj(_)) => Ok(Some(val)),
            Some(other) => Err(self.type_error(field, "an object", &other)),
            None => Ok(None),
        }
    }

    /// Returns an object that has only `known` fields, or `None` if the field is missing.
    pub(super) fn object(&self, field: &str, known: &[&str]) -> Result<Option<Self>> {
        self.optional(field)?.map(|val| self.inside(field, &val, known)).transpose()
    }

    /// Returns the token of `val`, which must be a handle.
    pub(super) fn handle(&self, path: impl Fn() -> String, val: &Val) -> Result<handle::Token> {
        let expected = "a derivation, one of its outputs, or a source";
        handle::token(val)?.ok_or_else(|| self.type_error(&path(), expected, val))
    }
}
