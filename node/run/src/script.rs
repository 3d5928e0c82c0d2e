//! Finds the variables that a program's code reads.
//!
//! make and the shell report each lookup. Most other interpreters copy all variables when they start,
//! so the host never sees their questions, and searches their code instead.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs::File,
    io::Read as _,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

use platform::paths::Real as _;

/// Maximum number of bytes of a script that are searched for variables.
pub(crate) const BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
struct Language {
    commands: &'static [&'static str],
    /// The extensions of its modules, or their names if they have none.
    extensions: &'static [&'static str],
    /// The words with which code gets variables.
    accessors: &'static [&'static str],
}

/// The accessor of the languages in which the variables of a script are also its own.
const SIGIL: &[&str] = &["$"];

const LANGUAGES: [Language; 9] = [
    Language { commands: &["ash", "bash", "sh"], extensions: &["sh"], accessors: SIGIL },
    Language {
        commands: &["make"],
        extensions: &["mk", "GNUmakefile", "Makefile", "makefile"],
        accessors: SIGIL,
    },
    Language { commands: &["awk"], extensions: &["awk"], accessors: &["ENVIRON"] },
    Language { commands: &["jq"], extensions: &["jq"], accessors: &["env", "ENV"] },
    Language { commands: &["lua"], extensions: &["lua"], accessors: &["getenv"] },
    Language { commands: &["perl"], extensions: &["pl", "pm"], accessors: &["ENV"] },
    Language {
        commands: &["python", "python-science"],
        extensions: &["py"],
        accessors: &["environ", "getenv"],
    },
    Language {
        commands: &["qjs", "quickjs"],
        extensions: &["js", "mjs"],
        accessors: &["getenv", "getenviron"],
    },
    Language { commands: &["ruby"], extensions: &["rb"], accessors: &["ENV"] },
];

/// Every session has these variables, so nobody has set them for one run. `_` ends a prefix.
const AMBIENT: &str = "DBUS_ DISPLAY EDITOR HOME OLDPWD PAGER PATH RUST_ SHELL SSH_ TEMP TERM_ TMP VIRTUAL_ENV VISUAL XDG_";

/// Parts of names that suggest a credential.
const SECRET: [&str; 14] = [
    "AUTH", "COOKIE", "CRED", "DSN", "JWT", "KEY", "PASS", "PWD", "SECRET", "SESSION", "TOKEN",
    "URI", "URL", "WEBHOOK",
];

/// Maximum number of scripts that are searched for further variables, once one is needed.
const OPENED_MAX: usize = 32;

/// The withheld variables that some code asks for.
#[derive(Default)]
pub(crate) struct Variables {
    pub(crate) named: BTreeSet<String>,
    /// `true` if the code lists the variables, or computes a name.
    pub(crate) unknown: bool,
    /// `true` if the user's code reads one that the user has probably set for it.
    pub(crate) steer_script: bool,
}

/// The code that an interpreter is about to run, as far as its arguments tell.
#[derive(Debug, Default)]
pub(crate) struct Script {
    language: Option<&'static Language>,
    /// The real path of the main script.
    pub(crate) path: Option<PathBuf>,
    /// The arguments, if the program was started as `bash`.
    bash_arguments: Option<String>,
    /// `true` if the main script comes from stdin.
    pub(crate) is_piped: bool,
    /// The caller's variables that the program does not get.
    withheld: Mutex<BTreeSet<String>>,
    /// The variable that the program has received last, while it asks for all of them.
    last_listed: Mutex<Option<String>>,
    /// `true` if the program reports its lookups. This is known once its module is loaded.
    reports_lookups: OnceLock<bool>,
    /// The files that have been searched for variables.
    searched: Mutex<BTreeSet<PathBuf>>,
    /// The first scripts that this program and its ancestors have opened.
    opened: Mutex<BTreeSet<PathBuf>>,
}

impl Script {
    /// `args` begins with the name of the command.
    pub(crate) fn new(args: &[OsString], withheld: BTreeSet<String>) -> Self {
        Self::in_directory(Path::new(""), args, withheld)
    }

    /// Returns `true` if `bash` runs code with an assignment such as `names=(a b)`.
    pub(crate) fn assigns_bash_array(&self) -> bool {
        let Some(arguments) = &self.bash_arguments else { return false };

        let is_assignment = |word: &str| {
            word.split_once("=(").is_some_and(|(name, _)| {
                !name.is_empty()
                    && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
            })
        };
        self.code(arguments).split([' ', '\t', '\n', ';']).any(is_assignment)
    }

    /// Returns the script of a child. `is_passed` tells whether the child gets a variable.
    pub(crate) fn for_child(
        &self,
        directory: &Path,
        args: &[OsString],
        is_passed: impl Fn(&str) -> bool,
    ) -> Self {
        let withheld = self.withheld().iter().filter(|name| !is_passed(name)).cloned().collect();
        Self {
            opened: self.opened().clone().into(),
            ..Self::in_directory(directory, args, withheld)
        }
    }

    fn opened(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.opened.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the command line, and the scripts that have been opened, without their comments.
    fn code(&self, command_line: &str) -> String {
        let mut code = command_line.to_owned();
        for path in self.opened().iter() {
            let text = read_start(path);
            code.extend(
                String::from_utf8_lossy(&text)
                    .lines()
                    .filter(|line| !is_comment(line))
                    .flat_map(|line| ["\n", line]),
            );
        }
        code
    }

    /// Returns the withheld variables that the scripts name, so that one question can cover them all.
    /// A credential may belong to another target of a Makefile, and waits until it is really needed.
    pub(crate) fn likely_variables(&self, command_line: &str) -> BTreeSet<String> {
        let code = self.code(command_line);
        let words = BTreeSet::from_iter(
            code.split(|character: char| !character.is_ascii_alphanumeric() && character != '_'),
        );
        let mut likely = self.withheld().clone();
        likely.retain(|name| {
            words.contains(name.as_str()) && !looks_secret(name) && !is_ambient(name)
        });
        likely
    }

    pub(crate) fn withheld(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.withheld.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the next of some sorted names with each call. After `None`, it begins again.
    pub(crate) fn list_next(&self, names: Vec<String>) -> Option<String> {
        let mut last = self.last_listed.lock().unwrap_or_else(PoisonError::into_inner);
        *last = names.into_iter().find(|name| Some(name) > last.as_ref());
        last.clone()
    }

    /// Notes whether the program reports its lookups. Returns `true` if a search has waited for that.
    pub(crate) fn begin(&self, reports_lookups: bool) -> bool {
        let has_waited = !self.is_searched();
        self.reports_lookups.get_or_init(|| reports_lookups);
        has_waited && self.is_searched()
    }

    pub(crate) fn reports_lookups(&self) -> bool {
        self.reports_lookups.get() == Some(&true)
    }

    /// Returns `true` for make and the shell, but not for the utilities in the same module.
    pub(crate) fn is_exact(&self) -> bool {
        self.reports_lookups() && !self.is_searched()
    }

    pub(crate) fn is_make(&self) -> bool {
        self.language.is_some_and(|language| language.commands == ["make"])
    }

    /// Returns `false` for the code of a make or a shell, unless it is known to report nothing.
    fn is_searched(&self) -> bool {
        self.language.is_none_or(|language| language.accessors != SIGIL)
            || self.reports_lookups.get() == Some(&false)
    }

    /// Returns `true` if a variable is withheld. `None` stands for any that not every session has.
    pub(crate) fn lacks(&self, name: Option<&str>) -> bool {
        let withheld = self.withheld();
        name.map_or_else(
            || !withheld.iter().all(|name| is_ambient(name)),
            |name| withheld.contains(name),
        )
    }

    /// Notes that the script has removed a variable, or all of them. A native one would not see it either.
    pub(crate) fn unset(&self, name: Option<&str>) {
        self.withheld().retain(|withheld| name.is_some_and(|name| name != withheld));
    }

    pub(crate) fn has_language_of(&self, other: &Self) -> bool {
        let commands = |script: &Self| script.language.map(|language| language.commands);
        commands(self) == commands(other)
    }

    fn in_directory(directory: &Path, args: &[OsString], withheld: BTreeSet<String>) -> Self {
        let [command, rest @ ..] = args else { return Self::default() };
        if let [_, utility, ..] = args
            && Path::new(command).ends_with("busybox")
            && !utility.as_encoded_bytes().starts_with(b"-")
        {
            return Self::in_directory(directory, rest, withheld);
        }
        let command = Path::new(command).file_name().unwrap_or_default().to_string_lossy();
        let name = command
            .trim_end_matches(|character: char| character.is_ascii_digit() || character == '.');
        let language = LANGUAGES.iter().find(|language| language.commands.contains(&name));
        let mut script = Self { language, withheld: withheld.into(), ..Self::default() };
        if name == "bash" {
            script.bash_arguments = Some(rest.join(" ".as_ref()).to_string_lossy().into_owned());
        }

        let is_option = |arg: &OsString| matches!(arg.as_encoded_bytes(), [b'-', _, ..]);
        let operand = rest.iter().find(|arg| !is_option(arg));
        script.is_piped = language.is_some()
            && name != "jq"
            && operand.is_none_or(|arg| arg == "-" || arg == "/dev/stdin");
        let after_option = rest
            .windows(2)
            .find(|pair| pair[0] == "-f" || pair[0] == "--from-file")
            .map(|pair| &pair[1]);
        // After code or the name of a module, files are data.
        let has_no_code = |arg: &&OsString| !["-c", "-e", "-m"].iter().any(|flag| arg == flag);
        let module = rest.iter().take_while(has_no_code).find(|arg| script.is_module(arg.as_ref()));
        let module = module.filter(|_| name != "awk" && name != "jq");
        let candidates = [operand.filter(|_| language.is_some()), after_option, module];
        let mut paths = candidates.into_iter().flatten().flat_map(|arg| directory.join(arg).real());
        script.path = paths.find(|path| path.is_file());
        script
    }

    /// Returns `true` if an argument may be code, as after `python -c`.
    fn takes_as_code(&self, argument: &OsString) -> bool {
        self.language.is_some() && self.path.is_none() && !Path::new(argument).exists()
    }

    pub(crate) fn is_module(&self, path: &Path) -> bool {
        let mut extensions = self.language.iter().flat_map(|language| language.extensions);
        extensions
            .any(|extension| path.extension().or(path.file_name()) == Some(extension.as_ref()))
    }

    /// Returns the directory in which an interpreter looks for the script's modules.
    pub(crate) fn directory(&self) -> Option<&Path> {
        self.language.and(self.path.as_ref())?.parent()
    }

    /// Checks a name that the program has passed to `getenv`.
    pub(crate) fn asked(&self, name: &str) -> Variables {
        let named = self.withheld().get(name).filter(|name| !is_ambient(name)).cloned();
        // Other programs, and the libraries of other interpreters, ask for many variables by habit.
        let steer_script = named.is_some()
            && self.language.is_some_and(|language| language.accessors.contains(&"getenv"));
        Variables { named: named.into_iter().collect(), unknown: false, steer_script }
    }

    /// Searches a file for variables, unless it belongs to a library or has been searched before.
    pub(crate) fn in_file(&self, path: &Path) -> Variables {
        if self.opened().len() < OPENED_MAX {
            self.opened().insert(path.into());
        }

        let is_library = path.iter().any(|name| name == "site-packages" || name == "node_modules");
        let is_due = !is_library
            && self.is_searched()
            && path.is_file()
            && self.searched.lock().is_ok_and(|mut searched| searched.insert(path.into()));
        if !is_due {
            return Variables::default();
        }
        self.in_code(&read_start(path), self.path.as_deref() == Some(path))
    }

    /// Searches the main script and the code in the arguments.
    pub(crate) fn at_start(&self, args: &[OsString]) -> Variables {
        let mut all = self.path.as_ref().map(|path| self.in_file(path)).unwrap_or_default();
        for code in args.iter().skip(1).filter(|arg| self.takes_as_code(arg)) {
            let found = self.in_code(code.as_encoded_bytes(), true);
            all.named.extend(found.named);
            all.unknown |= found.unknown;
            all.steer_script |= found.steer_script;
        }
        all
    }

    /// Searches code for variables. `is_main` is `false` for the modules of a script.
    pub(crate) fn in_code(&self, code: &[u8], is_main: bool) -> Variables {
        if !self.is_searched() {
            return Variables::default();
        }
        let text = String::from_utf8_lossy(code);
        let code = Vec::from_iter(text.lines().filter(|line| !is_comment(line))).join("\n");
        let accessors = self.language.map_or(&[][..], |language| language.accessors);
        let mut names = match accessors {
            SIGIL => expansions(&code),
            _ => BTreeSet::from_iter(mentions(&code)),
        };
        let quoted = BTreeSet::from_iter(
            code.split(['"', '\'']).filter(|text| text.ends_with(char::is_alphanumeric)),
        );
        let is_direct = |name: &str| looks_like_variable(name) || quoted.contains(name);
        let is_indirect =
            accessors != SIGIL && uses(&code, accessors).any(|name| !name.is_some_and(is_direct));
        // As in `"A" in os.environ`, or in a call of a function of the script.
        names.extend(quoted.into_iter().filter(|text| is_indirect && looks_like_variable(text)));
        let is_missed =
            |name: &&String| names.contains(name.as_str()) && (is_main || !is_ambient(name));
        let named = BTreeSet::from_iter(self.withheld().iter().filter(is_missed).cloned());
        Variables {
            unknown: is_main && is_indirect && !self.withheld().iter().all(|name| is_ambient(name)),
            steer_script: self.language.is_some() && !named.iter().all(|name| is_ambient(name)),
            named,
        }
    }
}

/// Returns nothing for a script that cannot be read, which the program itself reports.
fn read_start(path: &Path) -> Vec<u8> {
    let mut text = Vec::new();
    if path.is_file() {
        let _ =
            File::open(path).and_then(|file| file.take(BYTES_MAX as u64).read_to_end(&mut text));
    }
    text
}

pub(crate) fn looks_secret(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    name.ends_with("_PAT") || SECRET.iter().any(|part| name.contains(part))
}

fn is_comment(line: &str) -> bool {
    ["#", "-- ", "// "].iter().any(|sign| line.trim_start().starts_with(sign))
}

/// Returns `true` for a whole name such as `DRY_RUN`, and `false` for a prefix such as `APP_`.
fn looks_like_variable(text: &str) -> bool {
    text.ends_with(char::is_alphanumeric) && !text.contains(char::is_lowercase)
}

fn is_ambient(name: &str) -> bool {
    let is_prefix = |pattern: &str| pattern.ends_with('_') && name.starts_with(pattern);
    AMBIENT.split(' ').any(|pattern| pattern == name || is_prefix(pattern))
}

/// Returns the names in forms such as `env.A`, `$ENV{A}`, `ENVIRON["A"]` and `os.getenv('A')`.
pub(crate) fn mentions(code: &str) -> impl Iterator<Item = &str> {
    uses(code, &["env", "ENV", "environ", "ENVIRON", "getenv"]).flatten()
}

/// Returns the names in `$A`, `${A}` and `$(A)`, apart from those to which a line assigns another value.
fn expansions(code: &str) -> BTreeSet<&str> {
    fn first_word(text: &str) -> (&str, &str) {
        text.split_at(
            text.find(|character: char| !character.is_ascii_alphanumeric() && character != '_')
                .unwrap_or(text.len()),
        )
    }
    let after_sigils = code.split('$').skip(1).map(|rest| rest.trim_start_matches(['{', '(']));
    let mut names = BTreeSet::from_iter(after_sigils.map(first_word).map(|(name, _)| name));
    for (name, rest) in code.lines().map(first_word) {
        if rest.trim_start_matches([' ', '\t', ':']).starts_with('=') && !rest.contains(name) {
            names.remove(name);
        }
    }
    names
}

/// Returns each use of an accessor, with the name that follows it.
fn uses<'c>(code: &'c str, accessors: &'c [&str]) -> impl Iterator<Item = Option<&'c str>> {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let matches = accessors.iter().flat_map(|accessor| code.match_indices(accessor));
    matches.filter_map(move |(at, word)| {
        let before = &code[..at];
        let after = &code[at + word.len()..];
        // `.env.A` is a field of jq's input, or the name of a file.
        let is_field = word.len() == 3 && before.ends_with('.') && !before.ends_with("process.");
        let name = [".get(", ".fetch(", ".", "|.", " | .", "[", "{", "(", "\"", "'"]
            .iter()
            .find_map(|opening| after.strip_prefix(opening))
            .and_then(|rest| {
                rest.trim_start_matches([' ', '"', '\''])
                    .split(|character| !is_word(character))
                    .next()
            });
        (!is_field && !before.ends_with(is_word) && !after.starts_with(is_word)).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_and_indirect_uses_are_found() {
        for (command, code, expected) in [
            ("python3", "os.environ.get('DRY')", ("DRY", false, true)),
            ("python", "'DRY' in os.environ", ("DRY", true, true)),
            ("python", "os.environ['HOME'], os.getenv('UNSET'), 'DRY'", ("HOME", false, false)),
            ("python", "# os.environ['DRY']\nenvironment = 1", ("", false, false)),
            ("lua", "os.getenv('APP_' .. name)", ("", true, false)),
            ("perl", "keys %ENV", ("", true, false)),
            ("jq", "env | keys", ("", true, false)),
            ("jq", ".env | keys", ("", false, false)),
            ("/bin/sh", "DRY=${DRY:-0}", ("DRY", false, true)),
            ("make", "DRY ?= 0\nall: $(DRY)", ("DRY", false, true)),
            ("make", "DRY := 0\nall: $(DRY)", ("", false, false)),
            ("grep", "env", ("", false, false)),
        ] {
            let script = Script::new(&[command.into()], ["DRY", "HOME"].map(Into::into).into());
            script.begin(false);
            let found = script.in_code(code.as_bytes(), true);
            let named = String::from_iter(found.named);
            assert_eq!((named.as_str(), found.unknown, found.steer_script), expected, "{code}");
        }
    }
}
