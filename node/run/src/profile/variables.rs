//! Selects the caller's variables that are meant for a program.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    ffi::OsString,
    path::Path,
};

use crate::{
    script::{looks_secret, mentions},
    view::questions::OWN_VARIABLE,
};

pub(super) type Variables = BTreeMap<String, String>;

/// Settings for all programs, apart from those that begin with `LC_`.
const COMMON: [&str; 14] = [
    "CLICOLOR",
    "CLICOLOR_FORCE",
    "COLORTERM",
    "COLUMNS",
    "FORCE_COLOR",
    "LANG",
    "LANGUAGE",
    "LINES",
    "LS_COLORS",
    "NO_COLOR",
    "POSIXLY_CORRECT",
    "SOURCE_DATE_EPOCH",
    "TERM",
    "TZ",
];

/// The variables that ordinary Makefiles and scripts read, and that hold no secret.
const HARMLESS: &str = "AR ARFLAGS AS ASFLAGS CC CFLAGS CI CPP CPPFLAGS CXX CXXFLAGS DEBUG DESTDIR \
    GITHUB_ACTIONS GITLAB_CI HOSTNAME LD LDFLAGS LDLIBS LIBS LOGNAME NM OBJCOPY OS PKG_CONFIG \
    PKG_CONFIG_PATH PREFIX RANLIB SHLVL STRIP USER USERNAME V VERBOSE";

/// Returns the variables of this process that are UTF-8.
pub(super) fn from_environment() -> Variables {
    env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
        .collect()
}

/// Returns the variables that a program gets without a permission. `args` begins with the name of
/// the command. The package's own variables, in `preset`, are replaced only if an argument names them.
pub(super) fn select(
    all: &Variables,
    preset: &Variables,
    args: &[OsString],
    is_trusted: bool,
) -> Variables {
    let command = args.first().map(|name| name.to_string_lossy().to_uppercase().replace('-', "_"));
    let is_own = |name: &str| command.as_ref().is_some_and(|command| is_setting(command, name));
    let mut named = BTreeSet::new();
    for arg in args.iter().skip(1).filter_map(|arg| arg.to_str()) {
        // A program could create a file named `env.SECRET` and wait for a glob to match it.
        named.extend(mentions(arg).filter(|_| Path::new(arg).symlink_metadata().is_err()));
    }
    let mut chosen = all.clone();
    chosen.retain(|name, _| {
        (is_trusted && can_be_granted(name))
            || COMMON.contains(&name.as_str())
            || HARMLESS.split(' ').any(|harmless| harmless == name)
            || name.starts_with("LC_")
            || is_own(name)
            || named.contains(name.as_str())
    });
    // wasi-libc takes every locale except `C` for UTF-8, and also a missing one.
    let locale = ["LC_ALL", "LC_CTYPE", "LANG"]
        .into_iter()
        .find(|name| all.get(*name).is_some_and(|value| !value.is_empty()));
    let is_bytes = |value: &str| {
        value
            .split_once('.')
            .is_some_and(|(_, encoding)| !encoding.to_lowercase().starts_with("utf"))
    };
    if locale.is_none_or(|name| is_bytes(&all[name])) {
        chosen.insert(locale.unwrap_or("LANG").into(), "C".into());
    }
    chosen.retain(|name, _| !preset.contains_key(name) || named.contains(name.as_str()));
    chosen
}

/// Adds all of the caller's variables for which neither the run nor the package has a value.
pub(super) fn add_rest(chosen: &mut Variables, all: &Variables, preset: &Variables) {
    for (name, value) in all {
        if can_be_granted(name) && name != OWN_VARIABLE && !preset.contains_key(name) {
            chosen.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
}

/// Returns `true` for a variable such as `JQ_COLORS` or `PERL5LIB`, which is named after `command`
/// and does not look like a credential. `command` must be in upper case.
fn is_setting(command: &str, name: &str) -> bool {
    let Some(suffix) = name.strip_prefix(command) else { return false };
    let without_version = suffix.trim_start_matches(char::is_numeric);
    let is_usual = suffix.starts_with('_')
        || ["", "ENV", "FLAGS", "LEVEL", "LIB", "OPT", "PATH"].contains(&without_version);
    // A package chooses the name of its command, so that name must not be enough to get a credential.
    is_usual && !looks_secret(name)
}

/// Returns `false` for the variables that a user cannot pass on. `PWD` is a package's choice, because
/// it changes the paths that a program passes. Each shell has its own `_`.
pub(super) fn can_be_granted(name: &str) -> bool {
    !name.starts_with("ASSIZE_") && name != "PWD" && name != "_"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(set: &[(&str, &str)], args: &[&str]) -> String {
        let all = set.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let args: Vec<_> = args.iter().map(Into::into).collect();
        select(&all, &[("X_OWN".into(), String::new())].into(), &args, false)
            .iter()
            .map(|(name, value)| format!("{name}={value} "))
            .collect()
    }

    #[test]
    fn only_code_that_reads_a_variable_names_it() {
        let gets = |code| selected(&[("A", "1")], &["x", code]).contains("A=1");
        for code in [
            "env.A",
            "$ENV.A+1",
            "env | .A",
            "$ENV{A}",
            "ENVIRON[ \"A\" ]",
            "os.getenv'A'",
            "os.environ.get('A')",
            "process.env.A",
        ] {
            assert!(gets(code), "{code}");
        }
        for code in ["A", "$A", "env A", "env.AB", ".env.A", "venv.A", "env"] {
            assert!(!gets(code), "{code}");
        }
    }

    #[test]
    fn name_of_command_grants_no_credentials() {
        let set = ["GH", "GH_COLOURS", "GH_TOKEN", "GH_URL", "GHOST", "HOME", "TZ"]
            .map(|name| (name, ""));
        assert_eq!(selected(&set, &["gh"]), "GH= GH_COLOURS= LANG=C TZ= ");
    }

    #[test]
    fn only_an_argument_replaces_a_variable_of_the_package() {
        let set = [("X_OWN", "1"), ("X5LIB", "")];
        assert_eq!(selected(&set, &["x"]), "LANG=C X5LIB= ");
        assert_eq!(selected(&set, &["x", "env.X_OWN"]), "LANG=C X5LIB= X_OWN=1 ");
    }

    #[test]
    fn other_encodings_are_bytes() {
        assert_eq!(selected(&[("LC_ALL", "de_DE.ISO-8859-1")], &["x"]), "LC_ALL=C ");
        assert_eq!(
            selected(&[("LC_ALL", ""), ("LANG", "de_DE.utf8")], &["x"]),
            "LANG=de_DE.utf8 LC_ALL= "
        );
    }
}
