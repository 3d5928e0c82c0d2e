//! Selects the caller's variables that are meant for a program.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::File,
    io::Read as _,
    path::Path,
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

/// A package chooses its own name, so that must not be enough to get credentials.
const SECRET: [&str; 12] = [
    "AUTH", "COOKIE", "CRED", "DSN", "KEY", "PASS", "PWD", "SECRET", "SESSION", "TOKEN", "URI",
    "URL",
];

/// Interpreters, with the extensions of their scripts.
const SCRIPTS: [(&str, &str); 5] =
    [("lua", "lua"), ("perl", "pl"), ("python", "py"), ("qjs", "js"), ("ruby", "rb")];

/// Maximum number of bytes of a script that are searched for variables.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;

/// `args` begins with the name of the command. The package's own variables, in `preset`, are
/// replaced only if an argument names them.
pub(super) fn select(all: &Variables, preset: &Variables, args: &[OsString]) -> Variables {
    let command = args.first().map(|it| it.to_string_lossy().to_uppercase().replace('-', "_"));
    let is_own = |name: &str| {
        let rest = command.as_ref().and_then(|it| name.strip_prefix(it));
        rest.is_some_and(|it| {
            it.starts_with('_')
                || ["", "ENV", "LIB", "OPT", "PATH"]
                    .contains(&it.trim_start_matches(char::is_numeric))
        }) && !SECRET.iter().any(|it| name.contains(it))
    };
    let mut named = BTreeSet::new();
    for arg in args.iter().skip(1).filter_map(|it| it.to_str()) {
        // A program could create a file named `env.SECRET` and wait for a glob to match it.
        named.extend(mentions(arg).filter(|_| Path::new(arg).symlink_metadata().is_err()));
    }
    let mut chosen = all.clone();
    chosen.retain(|name, _| {
        COMMON.contains(&name.as_str())
            || name.starts_with("LC_")
            || is_own(name)
            || named.contains(name.as_str())
    });
    // wasi-libc takes every locale except `C` for UTF-8, and also a missing one.
    let locale = ["LC_ALL", "LC_CTYPE", "LANG"]
        .into_iter()
        .find(|it| all.get(*it).is_some_and(|it| !it.is_empty()));
    let is_bytes = |value: &str| {
        value.split_once('.').is_some_and(|(_, it)| !it.to_lowercase().starts_with("utf"))
    };
    if locale.is_none_or(|it| is_bytes(&all[it])) {
        chosen.insert(locale.unwrap_or("LANG").into(), "C".into());
    }
    chosen.retain(|name, _| !preset.contains_key(name) || named.contains(name.as_str()));
    chosen
}

/// Returns the variables that the script in the arguments reads. They are not granted, because the
/// program may have written the script.
pub(super) fn in_script(args: &[OsString]) -> BTreeSet<String> {
    let extension =
        SCRIPTS.iter().find(|(name, _)| args.first().is_some_and(|it| it == name)).map(|it| it.1);
    let is_script = |pair: &&[OsString]| {
        let own = Path::new(&pair[1]).extension();
        pair[0] == "-f"
            || pair[0] == "--from-file"
            || own.is_some_and(|it| it == args[0] || it.to_str() == extension)
    };
    let path =
        args.windows(2).find(is_script).map(|pair| Path::new(&pair[1])).filter(|it| it.is_file());
    let mut text = String::new();
    // The program reports a script that cannot be read.
    let _ = path.map(|it| File::open(it)?.take(SCRIPT_BYTES_MAX).read_to_string(&mut text));
    mentions(&text).map(Into::into).collect()
}

/// Returns the names in forms such as `env.A`, `$ENV{A}`, `ENVIRON["A"]` and `os.getenv('A')`.
fn mentions(code: &str) -> impl Iterator<Item = &str> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let places = ["env", "ENV", "environ", "ENVIRON", "getenv"]
        .into_iter()
        .flat_map(|it| code.match_indices(it));
    places.filter_map(move |(at, word)| {
        let (before, after) = (&code[..at], &code[at + word.len()..]);
        // `.env.A` is a field of jq's input, or the name of a file.
        let is_field = word.len() == 3 && before.ends_with('.') && !before.ends_with("process.");
        let after = [".get(", ".fetch(", ".", "|.", " | .", "[", "{", "(", "\"", "'"]
            .iter()
            .find_map(|it| after.strip_prefix(it))?;
        let name = after.trim_start_matches([' ', '"', '\'']).split(|c| !is_word(c)).next();
        name.filter(|_| !is_field && !before.ends_with(is_word))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(set: &[(&str, &str)], args: &[&str]) -> String {
        let all = set.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let args: Vec<_> = args.iter().map(Into::into).collect();
        select(&all, &[("X_OWN".into(), String::new())].into(), &args)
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
        let set =
            ["GH", "GH_COLOURS", "GH_TOKEN", "GH_URL", "GHOST", "HOME", "TZ"].map(|it| (it, ""));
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
