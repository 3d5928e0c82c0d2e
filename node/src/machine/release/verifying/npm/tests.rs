//! Compares the rules with `npm pack`, on packages that are drawn from a fixed seed.

use std::{fs, process::Command};

use serde_json::json;

use super::*;

const PACKAGES: usize = 250;

const FILES: &str = "README.md readme-old LICENSE COPYING.txt CHANGELOG.md index.js main.js a.wasm a.d.ts a.js.orig .env .npmrc \
    yarn.lock package-lock.json bin/cli.js lib/a.js lib/a.test.js lib/a.js.map lib/README.md lib/.DS_Store lib/deep/b.js lib/deep/b.ts \
    lib/test/c.js dist/A.JS dist/main.js dist/lib/d.js test/e.js";

const PATTERNS: &str = "* ** *.js *.{js,ts} **/*.js **/*.{map,test.js} *.md lib lib/ /lib ./lib lib/* lib/** lib/*.js lib/**/*.js \
    lib/deep lib/a.js lib/deep/b.js {lib,dist} {lib,dist}/** {bin/cli,index}.js dist dist/ test test/ **/test deep a.js main.js a.* ?.wasm [ab].js .env";

struct Dice(blake3::OutputReader);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        let mut byte = [0];
        self.0.fill(&mut byte);
        usize::from(byte[0]) % limit
    }

    fn patterns(&mut self) -> Vec<String> {
        let all = Vec::from_iter(PATTERNS.split(' '));
        (0..=self.below(4))
            .map(|_| format!("{}{}", ["!", "", "", ""][self.below(4)], all[self.below(all.len())]))
            .collect()
    }

    /// Returns the files that have the rules of a package.
    fn rules(&mut self, number: usize) -> BTreeMap<&'static str, String> {
        let mut manifest = json!({ "name": format!("p{number}"), "version": "1.0.0" });
        let choices = [
            ("files", json!(self.patterns())),
            ("main", json!((["main.js", "./main.js", "dist/main.js"][self.below(3)]))),
            (
                "bin",
                [json!("bin/cli.js"), json!({ "cli": "./lib/deep/b.js" })][self.below(2)].clone(),
            ),
        ];
        for (field, value) in choices {
            if self.below(2) == 0 {
                manifest[field] = value;
            }
        }

        let mut rules = BTreeMap::from([("package.json", manifest.to_string())]);
        for name in [".npmignore", ".gitignore", "lib/.npmignore"] {
            if self.below(3) == 0 {
                rules.insert(name, self.patterns().join("\r\n"));
            }
        }
        rules
    }
}

fn with_files(rules: &BTreeMap<&str, String>) -> Files {
    let plain = FILES.split(' ').map(|path| (path, ""));
    let all = plain.chain(rules.iter().map(|(path, text)| (*path, text.as_str())));
    all.map(|(path, content)| (path.into(), Entry::File(content.into()))).collect()
}

#[test]
#[ignore = "run `.ci/test tests/peers`"]
fn npm_packs_the_same_files() {
    let top = tempfile::tempdir().unwrap();
    let mut dice = Dice(blake3::Hasher::new().finalize_xof());
    let packages = Vec::from_iter((0..PACKAGES).map(|number| dice.rules(number)));
    for (number, rules) in packages.iter().enumerate() {
        for (path, entry) in with_files(rules) {
            let path = top.path().join(format!("p{number}")).join(text(&path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, entry.content().unwrap()).unwrap();
        }
    }

    let mut npm = Command::new("npm");
    npm.args(["pack", "--dry-run", "--json", "--offline", "--no-update-notifier", "--cache=cache"]);
    let output = npm
        .args((0..PACKAGES).map(|number| format!("./p{number}")))
        .current_dir(&top)
        .output()
        .unwrap();
    let tarballs: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(tarballs.len(), PACKAGES);

    let mut faults = Vec::new();
    for (rules, tarball) in packages.iter().zip(&tarballs) {
        let files = with_files(rules);
        let left_out = left_out(&files).unwrap();
        for path in files.keys().map(|path| text(path)) {
            let is_packed =
                tarball["files"].as_array().unwrap().iter().any(|file| file["path"] == path);
            if is_packed == left_out.contains(&path) {
                faults.push(format!("npm packs {path}: {is_packed}, with {rules:?}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn unknown_pattern_is_not_guessed() {
    for pattern in ["lib/!(*.test).js", "v{1..3}", &"{a,b}".repeat(40), &"a".repeat(600)] {
        let manifest = json!({ "files": [pattern] }).to_string();
        assert!(left_out(&with_files(&[("package.json", manifest)].into())).is_err(), "{pattern}");
    }
}
