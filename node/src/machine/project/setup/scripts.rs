//! Finds the options with which a project's own scripts build its modules.

use std::path::Path;

use cargo_plan::{Platform, modules::Module};

use super::{quoted, snapshot::Snapshot};

pub(super) const USUAL_HOST: &str = "bundler";

const HOSTS: [&str; 5] = [USUAL_HOST, "web", "nodejs", "no-modules", "deno"];

#[derive(Clone, Copy)]
pub(super) enum Tool {
    Cargo,
    WasmPack,
}

/// The options of one command.
#[derive(Default, Debug, Clone, PartialEq)]
pub(super) struct Command {
    /// The value of `--target`, which is a host for wasm-pack.
    pub(super) target: String,
    pub(super) features: Vec<String>,
    /// Further fields for the build function, as lines of Jsonnet.
    pub(super) fields: String,
}

/// A file, and its first command for each target.
pub(super) struct Script {
    pub(super) path: String,
    pub(super) commands: Vec<Command>,
}

impl Command {
    pub(super) fn platform(&self) -> Option<Platform> {
        // Rust has renamed this target.
        let triple = if self.target == "wasm32-wasi" { "wasm32-wasip1" } else { &self.target };
        serde_json::from_value(triple.into()).ok()
    }
}

/// Returns the script nearest to a package that builds it with a tool. Unless the package
/// `is_alone`, a command outside its directory must name the package or that directory.
pub(super) fn find(
    snapshot: &Snapshot,
    tool: Tool,
    module: &Module,
    is_alone: bool,
) -> Option<Script> {
    let distance = |path: &String| {
        let is_in = |place: &Path| {
            ["", "scripts", ".cargo", ".github/workflows"]
                .iter()
                .any(|below| Path::new(path).parent() == Some(&place.join(below)))
        };
        Path::new(&module.directory).ancestors().position(is_in)
    };
    let scripts = snapshot.paths().filter(|path| is_script(path));
    let mut scripts = Vec::from_iter(scripts.filter_map(|path| Some((distance(&path)?, path))));
    // A workflow often builds for further targets only to test them.
    scripts.sort_by_key(|(distance, path)| (*distance, path.starts_with(".github")));
    scripts.into_iter().find_map(|(distance, path)| {
        let is_meant = |line: &str| {
            let mut words =
                line.split([' ', '=', '"', '\'']).map(|word| word.trim_start_matches("./"));
            let is_in_directory = |word: &str| {
                !module.directory.is_empty() && Path::new(word).starts_with(&module.directory)
            };
            let names_package = line.contains(" -p ") || line.contains("--package");
            (distance == 0 || is_alone) && !names_package
                || words.any(|word| word == module.name || is_in_directory(word))
        };
        let commands = commands(&snapshot.read(&path)?, tool, is_meant);
        (!commands.is_empty()).then_some(Script { path, commands })
    })
}

/// Returns the scripts that run wasm-bindgen or wasm-pack, with whichever options.
pub(super) fn with_bindings(snapshot: &Snapshot) -> impl Iterator<Item = String> {
    snapshot.paths().filter(|path| is_script(path)).filter(|path| {
        let text = snapshot.read(path).unwrap_or_default();
        let mut lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        lines.any(|line| line.contains("wasm-bindgen ") || line.contains("wasm-pack build"))
    })
}

fn is_script(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default().to_lowercase();
    ["config.toml", "justfile", "makefile", "makefile.toml", "package.json"]
        .contains(&name.as_str())
        || [".sh", ".yml", ".yaml"].iter().any(|end| name.ends_with(end))
}

/// Returns the first command for each target, among the lines that are meant.
fn commands(text: &str, tool: Tool, is_meant: impl Fn(&str) -> bool) -> Vec<Command> {
    let text = text.replace("\r\n", "\n").replace("\\\n", " ").replace("\\\"", "'");
    let lines = text.lines().filter(|line| is_meant(line) && !line.trim_start().starts_with('#'));
    let mut found: Vec<Command> = Vec::new();
    for command in
        lines.flat_map(|line| line.split(['&', ';', '|'])).filter_map(|part| parse(part, tool))
    {
        if found.iter().all(|earlier| earlier.target != command.target) {
            found.push(command);
        }
    }
    found
}

/// Returns `None` for another command, a build for developers, or options that a variable chooses.
fn parse(command: &str, tool: Tool) -> Option<Command> {
    let (starts, usual_target): (&[&str], _) = match tool {
        // An alias in Cargo's settings leaves out the name of the tool.
        Tool::Cargo => (&["cargo build", "cargo rustc", "= \"build "], ""),
        Tool::WasmPack => (&["wasm-pack build"], USUAL_HOST),
    };
    let (_, arguments) = starts.iter().find_map(|start| command.split_once(start))?;
    let words = arguments.split([' ', '\t', '=']).map(|word| word.trim_matches(['"', '\'', ',']));
    let mut words = words.filter(|word| !word.is_empty());
    let mut found = Command { target: usual_target.into(), ..Command::default() };
    while let Some(word) = words.next() {
        let mut value = || words.next().filter(|value| !value.contains(['$', '{', '%']));
        match word {
            "--dev" | "--debug" | "--profiling" | "--example" | "--examples" | "--tests" => {
                return None;
            }
            "--target" | "-t" => found.target = value()?.into(),
            "--features" | "-F" => found.features.extend(value()?.split(',').map(String::from)),
            "--profile" => found.fields += &format!("  profile: {},\n", quoted(value()?)),
            "--scope" | "-s" => found.fields += &format!("  scope: {},\n", quoted(value()?)),
            "--out-name" => found.fields += &format!("  outName: {},\n", quoted(value()?)),
            "--no-typescript" => found.fields += "  typescript: false,\n",
            "--no-opt" => found.fields += "  wasmOpt: false,\n",
            "--no-default-features" => found.fields += "  noDefaultFeatures: true,\n",
            _ => {}
        }
    }
    match tool {
        // A workflow builds without optimization only to see that the code compiles.
        Tool::Cargo => {
            let is_release =
                [" --release", " -r ", " --profile"].iter().any(|flag| command.contains(flag));
            (is_release && found.platform().is_some()).then_some(found)
        }
        Tool::WasmPack => HOSTS.contains(&found.target.as_str()).then_some(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_has_its_first_release_command() {
        let text = "# wasm-pack build -t deno\r\n\
            \"dev\": \"wasm-pack build --dev --target web\",\r\n\
            \"all\": \"wasm-pack build --target=nodejs --out-name a && wasm-pack build\",\r\n\
            wasm-pack build --target \"$host\"\r\n\
            wasm-pack build -t nodejs\r\n\
            wasm-pack build \\\r\n  --target web -- --features js,fast";
        let command = |host: &str, features: &[&str], fields: &str| Command {
            target: host.into(),
            features: features.iter().map(ToString::to_string).collect(),
            fields: fields.into(),
        };
        let expected = [
            command("nodejs", &[], "  outName: 'a',\n"),
            command("bundler", &[], ""),
            command("web", &["js", "fast"], ""),
        ];
        assert_eq!(commands(text, Tool::WasmPack, |_| true), expected);
        assert_eq!(commands(text, Tool::Cargo, |_| true), []);
    }
}
