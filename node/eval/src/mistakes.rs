//! Finds the fields in a project's files that have no effect, or a wrong type.
//!
//! A package can have any fields, so no list can tell the wrong ones. Instead, `probes.rs` makes the
//! project's objects record what the evaluation reads. A mistake never fails an evaluation that would
//! succeed, because released build files must keep working.

mod conventions;
mod probes;
pub(super) mod watching;

use jrsonnet_evaluator::{IStr, ObjValue, Val};
use protocol::spelling::nearest;

use crate::{
    error::{EvalError, Fault, SourceLocation},
    handle::{self, Token},
    read::name_of,
    record::{Field, Layer, Record},
    session::{Session, span_location},
    warning,
};

/// Maximum number of warnings for one evaluation.
const WARNINGS_MAX: usize = 20;

/// Maximum number of fields in an object that is examined. Each field is compared with all others,
/// and a larger object is a package set, whose fields are no settings.
const FIELDS_MAX: usize = 256;

/// Minimum length of the beginning that a suggestion shares with a name that is otherwise different.
const PREFIX_CHARS_MIN: usize = 3;

/// Warns of the mistakes in a successful evaluation.
pub(super) fn warn(session: &Session) {
    let record = session.close();
    let warnings = settings(&record).filter_map(|setting| match setting.field.is_read {
        true => match setting.wrong_type() {
            Some(fault) => Some(setting.warning(&fault.to_string())),
            None => setting.warning_from_package(),
        },
        false => setting.is_ignored().then(|| setting.warning_of_no_effect()),
    });
    send(warnings);
}

/// Returns the error in terms of the project's field that has caused it, if there is one.
pub(super) fn blame(session: &Session, error: EvalError) -> EvalError {
    let is_about_value = matches!(
        *error.fault,
        Fault::Runtime { .. }
            | Fault::Value { .. }
            | Fault::Rule { .. }
            | Fault::Text { .. }
            | Fault::UnknownField { .. }
    );
    if !is_about_value {
        return error;
    }
    let record = session.close();
    let mut read = settings(&record).filter(|setting| setting.field.is_read);
    if let Some((at, fault)) = read.find_map(|setting| Some((setting.at(), setting.wrong_type()?)))
    {
        return EvalError { at, fault: fault.into(), trace: vec![error.to_string()] };
    }
    let message = error.fault.to_string();
    let is_named = |name: &str| message.contains(&format!("`{name}`"));
    let is_in_project = |at: &SourceLocation| session.request.set_key(at.file.as_ref()).is_empty();
    let is_cause = |setting: &Setting<'_>| {
        let field = &setting.field.name;
        let is_owner_named = || name_of(&setting.layer.object).is_some_and(|name| is_named(&name));
        (is_named(field) || message.contains(&format!("`{field}.")))
            && (setting.is_unknown() || setting.field.is_read && is_owner_named())
    };
    if !error.at.as_ref().is_some_and(is_in_project)
        && let Some(named) = settings(&record).find(is_cause)
    {
        return EvalError { at: named.at(), trace: Vec::new(), ..error };
    }
    let misspelt = settings(&record).filter(|setting| {
        setting.is_unknown() && setting.suggestion().is_some_and(|name| is_named(&name))
    });
    send(misspelt.map(|setting| setting.warning_of_no_effect()));
    error
}

/// One object can be a part of many others, so each place in a file gets only one warning.
fn send(warnings: impl Iterator<Item = Warning>) {
    let mut places = Vec::new();
    for Warning { at, text } in warnings {
        if places.len() < WARNINGS_MAX && !places.contains(&at) {
            warning::send(&at.as_ref().map_or(text.clone(), |at| format!("{at}: {text}")));
            places.push(at);
        }
    }
}

struct Warning {
    at: Option<SourceLocation>,
    text: String,
}

/// A field that the project has set in an object.
struct Setting<'r> {
    record: &'r Record,
    layer: &'r Layer,
    /// The field's position in its literal.
    position: usize,
    field: &'r Field,
}

fn settings(record: &Record) -> impl Iterator<Item = Setting<'_>> {
    let is_small = |layer: &&Layer| {
        record.parts(&layer.object).map(|part| part.size).sum::<usize>() <= FIELDS_MAX
    };
    record.layers.iter().filter(is_small).flat_map(move |layer| {
        let fields = record.literals[layer.literal].fields.iter().enumerate();
        fields.map(move |(position, field)| Setting { record, layer, position, field })
    })
}

impl Setting<'_> {
    fn at(&self) -> Option<SourceLocation> {
        span_location(&self.field.at)
    }

    fn value(&self) -> Option<Val> {
        self.layer.values.get(self.position).ok()?
    }

    fn is_in_package(&self) -> bool {
        handle::is_handle(&self.layer.object)
    }

    fn owner(&self) -> String {
        name_of(&self.layer.object).map_or("package".into(), |name| format!("package `{name}`"))
    }

    /// Returns `true` if another part of the object has a field of this name.
    fn is_inherited(&self) -> bool {
        let mut definitions = 0;
        self.layer.object.enum_fields(Default::default(), &mut |_, _, name: IStr, _| {
            definitions += usize::from(name == self.field.name);
            definitions > 1
        })
    }

    /// Returns `true` if the project's code could read the field, perhaps for another attribute. Many
    /// packages have the conventional names, so for those only the object's own code counts.
    fn is_mentioned(&self) -> bool {
        let name = &self.field.name;
        match conventions::kind(name) {
            Some(_) => {
                self.record.parts(&self.layer.object).any(|part| part.mentions.contains(name))
            }
            None => self.record.mentions.contains(name),
        }
    }

    fn is_overridden(&self) -> bool {
        let mut fields = self.record.parts(&self.layer.object).flat_map(|part| &part.fields);
        fields.any(|other| other.name == self.field.name && other.is_read)
    }

    fn is_unknown(&self) -> bool {
        !self.field.is_read
            && self.is_in_package()
            && conventions::kind(&self.field.name).is_none()
            && !self.is_mentioned()
            && !self.is_inherited()
    }

    /// Returns `true` if a field that the evaluation has not read can have no other purpose.
    fn is_ignored(&self) -> bool {
        let name = &self.field.name;
        if conventions::is_for_others(name) || self.is_mentioned() || self.is_overridden() {
            return false;
        }
        if !self.is_in_package() {
            // A set or a compiler has many fields that one evaluation does not need.
            let is_hidden = |name: String| !self.layer.object.has_field(name.into());
            let is_option = || !matches!(self.value(), None | Some(Val::Obj(_) | Val::Func(_)));
            return self.layer.extends_another(self.record)
                && !self.is_inherited()
                && (self.field.appends || self.suggestion().is_some_and(is_hidden) && is_option());
        }
        is_resolved(&self.layer.object)
            && (self.field.appends
                || conventions::kind(name).is_some()
                || self.suggestion().is_some()
                || self.value().is_some_and(|value| !can_be_selected(&value)))
    }

    fn wrong_type(&self) -> Option<Fault> {
        let kind = conventions::kind(&self.field.name)?;
        if !self.is_in_package() || self.is_mentioned() {
            return None;
        }
        let found = kind.mismatch(&self.value()?)?;
        let field = self.field.name.to_string();
        Some(Fault::Value { object: self.owner(), field, expected: kind.to_string(), found })
    }

    /// Returns the name that the author may have meant.
    fn suggestion(&self) -> Option<String> {
        if self.is_inherited() {
            return None;
        }
        let own = &self.record.literals[self.layer.literal].fields;
        let present = self.layer.object.fields_ex(true);
        let optional = conventions::optional_names().filter(|_| self.is_in_package());
        let mut known = Vec::from_iter(present.iter().map(|name| &**name));
        optional.for_each(|name| known.push(name));
        known.retain(|name| {
            handle::is_public(name) && own.iter().all(|field| *field.name != **name)
        });
        similar(&self.field.name, &known)
    }

    fn warning(&self, text: &str) -> Warning {
        Warning { at: self.at(), text: text.into() }
    }

    /// Asks the package whether its build ignores the field, although it has read it.
    fn warning_from_package(&self) -> Option<Warning> {
        if !self.is_in_package() || self.is_mentioned() {
            return None;
        }
        let name = &self.field.name;
        let reasons = self.layer.object.get("whyIgnored".into()).ok()??.as_obj()?;
        let reason = reasons.get(name.clone()).ok()??.as_str()?;
        Some(self.warning(&format!("`{name}` has no effect, because {reason}")))
    }

    fn warning_of_no_effect(&self) -> Warning {
        let name = &self.field.name;
        let reason = match self.is_in_package() {
            true => format!("the build of {} does not read it", self.owner()),
            false => "the object that it changes has no such field".into(),
        };
        let suggestion = self.suggestion().map(|name| format!("; did you mean `{name}`?"));
        self.warning(&format!(
            "`{name}` has no effect, because {reason}{}",
            suggestion.unwrap_or_default()
        ))
    }
}

/// Returns `true` if the evaluation has read all that a package's build needs.
fn is_resolved(package: &ObjValue) -> bool {
    let is_done = |value: Val| matches!(handle::token(&value), Ok(Some(Token::Derivation(node))) if node.is_resolved());
    is_done(Val::Obj(package.clone()))
        || package.get("build".into()).ok().flatten().is_some_and(is_done)
}

/// Returns `true` for a value that a command can build as `PACKAGE.FIELD`.
fn can_be_selected(value: &Val) -> bool {
    let is_build = |value: &Val| matches!(handle::token(value), Ok(Some(Token::Derivation(node))) if !node.is_fetch());
    match value {
        Val::Obj(object) if !handle::is_handle(object) => {
            object.iter().any(|(_, member)| member.is_ok_and(|member| is_build(&member)))
        }
        Val::Func(_) => true,
        _ => is_build(value),
    }
}

/// Besides slips of the keyboard, finds names with the same first half or the same last word.
fn similar(name: &str, known: &[&str]) -> Option<String> {
    let lowercase = name.to_lowercase();
    let shared = |other: &str| {
        let other = other.to_lowercase();
        lowercase.chars().zip(other.chars()).take_while(|(own, theirs)| own == theirs).count()
    };
    let by_start = known.iter().copied().max_by_key(|other| shared(other));
    let by_start = by_start.filter(|other| shared(other) >= PREFIX_CHARS_MIN.max(name.len() / 2));
    let by_end = known.iter().copied().filter(|other| other.len() > PREFIX_CHARS_MIN);
    let by_end = by_end.filter(|other| lowercase.ends_with(&other.to_lowercase()));
    nearest(name, known.iter().copied())
        .or_else(|| by_end.max_by_key(|other| other.len()).or(by_start).map(Into::into))
}
