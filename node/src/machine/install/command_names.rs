//! Chooses the name of a new command. A project must not be able to shadow another command, such as
//! `sudo`, unless the user has typed that name.

use platform::shell::find_command;
use protocol::name::Name;
use run::profile::{Installed, Programs};

use super::candidates::Candidate;
use crate::crates::CrateName;
use crate::machine::{AuthorLink, InstallError, Result};

/// The facts that decide whether a new command may shadow another one on the `PATH`.
#[derive(Debug, Clone, Copy)]
struct Situation {
    origin: Origin,
    /// `true` if the user has chosen the command's name explicitly.
    is_chosen: bool,
    /// `true` if the name is the last part of the attribute, as `jq` is in `tools.jq`.
    matches_attribute: bool,
}

#[derive(Debug, Clone, Copy)]
enum Origin {
    BuiltinSet,
    GroupSet,
    Project,
    /// A crate, whose author has chosen the names of its programs.
    Crate,
    /// A signed release whose name the user has typed, as in `alice/tally`.
    NamedRelease,
    /// A signed release in a file, whose name need not be the name of the file.
    ReleaseFile,
}

fn may_shadow(situation: &Situation) -> bool {
    match situation.origin {
        Origin::BuiltinSet | Origin::NamedRelease => true,
        Origin::GroupSet | Origin::Project | Origin::Crate => {
            situation.is_chosen || situation.matches_attribute
        }
        Origin::ReleaseFile => situation.is_chosen,
    }
}

/// Returns the `chosen` name, or else the package's own. Fails if the command would replace another
/// installed package, or would unexpectedly shadow a program on the `PATH`.
pub(super) fn choose(
    chosen: Option<&Name>,
    candidate: &Candidate,
    installed: &Programs,
    has_group: bool,
) -> Result<Name> {
    let name = chosen.cloned().unwrap_or_else(|| candidate.name());
    if let Some(old) = installed.get(&name) {
        if !is_same_package(candidate, old) {
            return Err(InstallError::Installed { name, from: old.from.clone().into() }.into());
        }
        return Ok(name);
    }

    let attribute = &candidate.from.attribute;
    let last_part = match attribute.parse::<CrateName>() {
        Ok(published) => published.name,
        Err(_) => attribute.rsplit('.').next().unwrap_or_default().into(),
    };
    let situation = Situation {
        origin: origin(candidate, has_group),
        is_chosen: chosen.is_some(),
        matches_attribute: last_part == name.as_str(),
    };
    if !may_shadow(&situation)
        && let Some(command) = find_command(name.as_str())
    {
        return Err(InstallError::WouldHide { name, attribute: attribute.clone(), command }.into());
    }
    Ok(name)
}

fn origin(candidate: &Candidate, has_group: bool) -> Origin {
    match (&candidate.release, &candidate.from.file) {
        (Some(_), Some(_)) => Origin::ReleaseFile,
        (Some(_), None) => Origin::NamedRelease,
        (None, Some(_)) => Origin::Project,
        (None, None) if CrateName::is_meant(&candidate.from.attribute) => Origin::Crate,
        (None, None) if has_group => Origin::GroupSet,
        (None, None) => Origin::BuiltinSet,
    }
}

/// Returns `true` if the candidate is any version of an installed program.
fn is_same_package(candidate: &Candidate, old: &Installed) -> bool {
    if let Some(author) = candidate.author() {
        // The attribute parses only if the old program was installed from a link too.
        let link = old.from.attribute.parse::<AuthorLink>();
        return link.is_ok_and(|link| link.key == author.key && link.name == author.name);
    }
    if let Some(found) = &candidate.release {
        return old.from.attribute.split('@').next() == Some(&found.name());
    }
    let unversioned = |attribute: &str| match attribute.parse::<CrateName>() {
        Ok(published) => published.with_version(None).to_string(),
        Err(_) => attribute.into(),
    };
    old.from.file == candidate.from.file
        && unversioned(&old.from.attribute) == unversioned(&candidate.from.attribute)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_expected_name_may_shadow_a_command() {
        for (origin, matches_attribute, expected) in [
            (Origin::BuiltinSet, false, true),
            (Origin::NamedRelease, false, true),
            (Origin::GroupSet, false, false),
            (Origin::GroupSet, true, true),
            (Origin::Project, false, false),
            (Origin::Project, true, true),
            (Origin::Crate, false, false),
            (Origin::Crate, true, true),
            // The attribute comes from inside the file, so the user has not typed it.
            (Origin::ReleaseFile, true, false),
        ] {
            let situation = Situation { origin, matches_attribute, is_chosen: false };
            assert_eq!(may_shadow(&situation), expected, "{situation:?}");
            assert!(may_shadow(&Situation { is_chosen: true, ..situation }), "{situation:?}");
        }
    }
}
