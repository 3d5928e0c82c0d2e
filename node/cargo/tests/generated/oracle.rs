//! Asks Cargo and the planner about one workspace.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use cargo_plan::{Locked, Outline, Plan, project};
use protocol::{glob::Glob, nar::Index};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    upstream::{Upstream, to_toml, write},
    workspace::Workspace,
};

const TARGET: &str = "wasm32-unknown-unknown";

pub(crate) struct Oracle {
    top: TempDir,
    pub(crate) upstream: Upstream,
}

fn outline(directory: &Path) -> Outline {
    let mut archive = Vec::new();
    store::pack(directory, &[Glob::new(".git").unwrap()], &mut archive).unwrap();
    Outline::of_archive(&Index::read(&archive).unwrap(), &archive).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Returns the version of a package, with its repository and reference if it has them.
fn identity(source: Option<&str>, version: &str) -> String {
    let repository = source
        .filter(|source| source.starts_with("git+"))
        .and_then(|source| source.split('#').next());
    format!("{version} {}", repository.unwrap_or_default().replace("%2F", "/").replace("/?", "?"))
}

fn units_of_cargo(graph: &Value) -> BTreeSet<String> {
    let units = list(&graph["units"]);
    let name = |unit: &Value| {
        let id = text(&unit["pkg_id"]);
        let version = id.rsplit(['@', '#']).next().unwrap();
        let is_script = unit["target"]["kind"][0] == "custom-build";
        let target = if is_script { "script" } else { text(&unit["target"]["name"]) };
        json!([target, identity(Some(id), version), unit["platform"].is_null(), unit["features"]])
    };
    let describe = |unit: &Value| {
        let edges = list(&unit["dependencies"]).iter();
        let edges = edges.map(|edge| {
            (text(&edge["extern_crate_name"]), &units[edge["index"].as_u64().unwrap() as usize])
        });
        let externs = edges
            .filter(|(_, other)| other["mode"] == "build")
            .map(|(alias, other)| format!("{alias}={}", name(other)));
        let settings = ["opt_level", "debug_assertions", "overflow_checks"]
            .map(|key| unit["profile"][key].to_string().replace('"', ""));
        format!("{} {settings:?} {:?}", name(unit), BTreeSet::from_iter(externs))
    };
    units.iter().filter(|unit| unit["mode"] == "build").map(describe).collect()
}

fn units_of_plan(plan: &Plan) -> BTreeSet<String> {
    let values = |unit: &cargo_plan::Unit, prefix: &str| {
        Vec::from_iter(
            unit.flags.iter().filter_map(|flag| Some(flag.strip_prefix(prefix)?.replace('"', ""))),
        )
    };
    let name = |unit: &cargo_plan::Unit| {
        let Locked { source, version, .. } = &plan.packages[unit.package].locked;
        let target = if unit.kind == cargo_plan::Kind::Script { "script" } else { &unit.name };
        json!([
            target,
            identity(source.as_deref(), version),
            unit.is_host,
            values(unit, "--cfg=feature=")
        ])
    };
    let describe = |unit: &cargo_plan::Unit| {
        let externs = values(unit, "--extern=").into_iter().filter_map(|flag| {
            let (alias, path) = flag.split_once("=/in/")?;
            let other = plan.units.iter().find(|other| path.starts_with(&other.id)).unwrap();
            Some(format!("{alias}={}", name(other)))
        });
        let settings = ["-Copt-level=", "-Cdebug-assertions=", "-Coverflow-checks="]
            .map(|flag| values(unit, flag).concat());
        format!("{} {settings:?} {:?}", name(unit), BTreeSet::from_iter(externs))
    };
    plan.units.iter().map(describe).collect()
}

impl Oracle {
    pub(crate) fn new() -> Self {
        let top = tempfile::tempdir().unwrap();
        let registry = top.path().join("registry");
        let config = json!({ "source": { "crates-io": { "replace-with": "own" }, "own": { "directory": registry } } });
        write(&top.path().join("home/config.toml"), &to_toml(&config));
        Self { upstream: Upstream::create(top.path()), top }
    }

    fn project(&self) -> PathBuf {
        self.top.path().join("project")
    }

    /// Returns the output of Cargo, or its messages if it fails.
    fn cargo(&self, line: &str) -> Result<Vec<u8>, String> {
        let mut command = Command::new(env!("CARGO"));
        command.current_dir(self.project()).args(line.split_whitespace());
        command.env("CARGO_HOME", self.top.path().join("home")).env("RUSTC_BOOTSTRAP", "1");
        let output =
            command.env("CARGO_TARGET_DIR", self.top.path().join("target")).output().unwrap();
        let messages = String::from_utf8_lossy(&output.stderr).into();
        output.status.success().then_some(output.stdout).ok_or(messages)
    }

    /// Writes a workspace with a new lock file. Returns `false` if Cargo finds no solution.
    pub(crate) fn lock(&self, workspace: &Workspace) -> bool {
        let _ = fs::remove_file(self.project().join("Cargo.lock"));
        workspace.write(&self.project());
        self.cargo("generate-lockfile").is_ok()
    }

    fn fetch(&self, package: &Locked) -> Outline {
        let Some((address, commit)) =
            package.source.as_ref().and_then(|source| source.split_once('#'))
        else {
            return outline(
                &self.top.path().join(format!("registry/{}-{}", package.name, package.version)),
            );
        };
        let repository = address.trim_start_matches("git+file://").split('?').next().unwrap();
        let checkout = self.top.path().join(commit);
        if !checkout.exists() {
            let mut git = Command::new("git");
            git.args(["-C", repository, "worktree", "add", "-q"]).arg(&checkout).arg(commit);
            assert!(git.status().unwrap().success());
        }
        outline(&checkout)
    }

    /// Asserts that both plan the same, or that both fail. Returns `false` in the second case.
    pub(crate) fn compare(&self, workspace: &Workspace, label: &str) -> bool {
        workspace.write(&self.project());
        let options = &workspace.options;
        let mut line = format!("build --locked --target {TARGET} --unit-graph -Zunstable-options");
        line += &format!(
            " -p {} --profile {}",
            text(&options["packages"][0]),
            text(&options["profile"])
        );
        line.extend(list(&options["features"]).iter().flat_map(|feature| [" -F ", text(feature)]));
        line += if options["noDefaultFeatures"] == true { " --no-default-features" } else { "" };
        let expected =
            self.cargo(&line).map(|graph| units_of_cargo(&serde_json::from_slice(&graph).unwrap()));

        let mut request = options.clone();
        for (key, value) in
            [("target", json!(TARGET)), ("rules", json!(4)), ("version", json!("1.100.1"))]
        {
            request[key] = value;
        }
        let request = serde_json::from_value(request).unwrap();
        let planned = project::plan(&outline(&self.project()), &request, &mut |package| {
            Some(self.fetch(package))
        });
        let lock = fs::read_to_string(self.project().join("Cargo.lock")).unwrap();
        let context = format!("{label}: cargo {line}\n{workspace}{}", lock.replace('\n', " "));
        match (expected, planned.map(|planned| units_of_plan(&planned.plan))) {
            (Err(_), Err(_)) => return false,
            (Ok(expected), Ok(found)) => {
                let [missing, extra] = [&expected - &found, &found - &expected];
                assert!(
                    found == expected,
                    "only Cargo: {missing:#?}\nonly the plan: {extra:#?}\n{context}"
                );
            }
            (Ok(_), Err(error)) => panic!("only the plan fails: {error}\n{context}"),
            (Err(messages), Ok(_)) => panic!("only Cargo fails: {messages}\n{context}"),
        }
        true
    }
}
