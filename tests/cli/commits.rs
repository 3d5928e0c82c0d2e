//! `--commit` gives the same answers as a clean checkout.

use tests::Sandbox;

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

const PROGRAM: &str = r#"(module (memory (export "memory") 1) (func (export "_start")))"#;
const COMMIT: &str = "git add -A; git -c user.name=a -c user.email=a@example.org commit -qm next";

/// Creates a repository with the package `tool`, and its clone `../clone`.
fn repository() -> Sandbox {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write_program("tool", &wat::parse_str(PROGRAM).unwrap());
    sandbox.script(&format!("git init -q; {COMMIT}; git clone -q . ../clone"));
    sandbox
}

#[test]
fn commit_in_a_changed_clone_equals_a_clean_checkout() {
    let sandbox = repository();
    sandbox.script("assize build tool --commit; echo changed >../clone/program.wasm");

    for command in [
        "assize build",
        "assize build tool",
        "assize build tool --all",
        "assize build tool --dry-run",
        "assize build tool --rebuild",
        "assize build tool --check 2",
        "assize build tool --no-substitute",
        "assize build tool --share",
        "assize fetch tool",
        "assize why tool",
        "assize why tool --all",
    ] {
        let checkout = sandbox.script(command);
        let commit = sandbox.script(&format!("cd ../clone; {command} --commit"));
        assert!(!commit.is_empty(), "{command}");
        assert_eq!(commit, checkout, "{command}");
    }
}

#[test]
fn commit_does_not_apply_to_a_package_set() {
    let sandbox = Sandbox::new(ASSIZE);
    sandbox.fails(&["build", "hello", "--commit"], 4, &["no Git repository"]);
}
