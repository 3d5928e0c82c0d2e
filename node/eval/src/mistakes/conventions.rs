//! The fields whose meaning the manual defines for packages. They are listed here, and not in the
//! package set, so that a project that has pinned an earlier set is checked too.

use std::fmt;

use jrsonnet_evaluator::Val;

use crate::{handle, read::describe};

/// The fields that only some commands read, or the packages that depend on this one.
const FOR_OTHERS: &[&str] = &[
    "access",
    "billOfMaterials",
    "check",
    "description",
    "headers",
    "homepage",
    "library",
    "license",
    "mainProgram",
    "name",
    "pkgConfig",
    "pkgConfigVersion",
    "prebuilt",
    "updates",
    "version",
    "whyIgnored",
];

/// The type of a field.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Boolean,
    Text,
    Script,
    Texts,
    Object,
    Tree,
    Patches,
    Libraries,
    Programs,
    Inputs,
    Variables,
}

pub(super) fn kind(field: &str) -> Option<Kind> {
    Some(match field {
        "allowSignatureMismatch" | "exceptions" | "hasTopDirectory" | "setjmp" | "sockets" => {
            Kind::Boolean
        }
        "buildSystem" | "description" | "homepage" | "library" | "license" | "mainProgram"
        | "name" | "pkgConfig" | "pkgConfigVersion" | "prebuilt" | "version" => Kind::Text,
        "preparePhase" | "configurePhase" | "buildPhase" | "checkPhase" | "installPhase"
        | "finishPhase" => Kind::Script,
        "configureFlags" | "exclude" | "files" | "flags" | "include" | "makeFlags" | "only"
        | "public" => Kind::Texts,
        "access" | "archive" | "config" | "copies" | "edits" | "limits" => Kind::Object,
        "src" => Kind::Tree,
        "patches" => Kind::Patches,
        "dependencies" => Kind::Libraries,
        "commands" => Kind::Programs,
        "add" | "data" | "generators" | "inputs" => Kind::Inputs,
        "env" => Kind::Variables,
        _ => return None,
    })
}

pub(super) fn is_for_others(field: &str) -> bool {
    FOR_OTHERS.contains(&field)
}

/// Returns the names that a package can have without inheriting them.
pub(super) fn optional_names() -> impl Iterator<Item = &'static str> {
    FOR_OTHERS.iter().copied().chain(["archive", "debianRevision", "hasTopDirectory"])
}

impl Kind {
    /// Describes the value unless it has this type.
    pub(super) fn mismatch(self, value: &Val) -> Option<String> {
        match (self, value) {
            // Null leaves an optional field out.
            (Self::Text | Self::Object, Val::Null)
            | (Self::Boolean, Val::Bool(_))
            | (Self::Text | Self::Script, Val::Str(_)) => None,
            (Self::Tree, _) if is_handle(value) => None,
            (Self::Texts | Self::Patches | Self::Libraries | Self::Programs, Val::Arr(array)) => {
                let wrong = array.iter().flatten().find(|member| !self.can_contain(member))?;
                Some(format!("an array with {}", describe(&wrong)))
            }
            (Self::Object, Val::Obj(_)) if !is_handle(value) => None,
            (Self::Inputs | Self::Variables, Val::Obj(object)) if !is_handle(value) => {
                object.iter().find_map(|(name, member)| {
                    let wrong = member.ok().filter(|member| !self.can_contain(member))?;
                    Some(format!("an object whose `{name}` is {}", describe(&wrong)))
                })
            }
            _ => Some(describe(value)),
        }
    }

    fn can_contain(self, member: &Val) -> bool {
        match (self, member) {
            (Self::Texts | Self::Variables, _) => matches!(member, Val::Str(_)),
            (Self::Libraries, Val::Obj(library)) => {
                let has = |field: &str| matches!(library.get(field.into()), Ok(Some(_)));
                has("headers") && (has("library") || !is_handle(member))
            }
            _ => is_handle(member),
        }
    }
}

fn is_handle(value: &Val) -> bool {
    matches!(value, Val::Obj(object) if handle::is_handle(object))
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Boolean => "a boolean",
            Self::Text | Self::Script => "a string",
            Self::Texts => "an array of strings",
            Self::Object => "a plain object",
            Self::Tree => "a source or a derivation, such as `assize.source('src')`",
            Self::Patches => "an array of sources, such as `[assize.source('fix.patch')]`",
            Self::Libraries => "an array of libraries, such as `[packages.zlib]`",
            Self::Programs => "an array of packages, such as `[packages.busybox]`",
            Self::Inputs => "an object of sources or packages, such as `{ perl: packages.perl }`",
            Self::Variables => "an object of strings",
        })
    }
}
