//! The files of a project's pins, and the hook, with the built-in packages.

use tests::Sandbox;

use super::ASSIZE;

const PIN: &str = "assize-tools/numbers.numbers.json";

fn pinned() -> Sandbox {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.ok(["use", "numbers.numbers"]);
    sandbox
}

#[test]
fn file_of_format_1_works_and_stays() {
    let sandbox = Sandbox::warm(ASSIZE);
    let file = include_str!("../data/tools-1.json");
    sandbox.write("assize-tools.json", file);
    assert_eq!(
        sandbox.script("assize use --yes >&2; assize shell -- numbers cubes"),
        "1 8 27 64\n"
    );
    assert_eq!(sandbox.script("cat assize-tools*"), file);
}

#[test]
fn file_of_format_2_works_and_stays() {
    let sandbox = Sandbox::warm(ASSIZE);
    let file = include_str!("../data/tools-2.json");
    sandbox.write("assize-tools.json", r#"{ "version": 2 }"#).write(PIN, file);
    assert_eq!(
        sandbox.script("assize use --yes >&2; assize shell -- numbers cubes"),
        "1 8 27 64\n"
    );
    assert_eq!(sandbox.script(&format!("cat {PIN}")), file);
}

#[test]
fn unknown_version_lists_those_of_the_built_in_sets() {
    let sandbox = Sandbox::warm(ASSIZE);
    let said = sandbox.fails(&["use", "lua@0.1"], 4, &["versions: 5.", "assize use lua@5."]);
    assert!(!said.err.contains("cannot be read"), "{said:?}");
}

#[test]
fn damage_is_named_with_a_hint() {
    let sandbox = pinned();
    sandbox.script("mkdir saved; cp -r assize-tools* saved");
    for (damage, cause) in [
        (format!("echo '{{' >{PIN}"), "numbers.numbers.json"),
        (format!(": >{PIN}"), "numbers.numbers.json"),
        (format!("sed -i '2i<<<<<<< HEAD' {PIN}"), "lacks some of its markers"),
        (format!("ln -sf /dev/zero {PIN}"), "not a regular file"),
        ("echo '[]' >assize-tools.json".into(), "assize-tools.json"),
        ("rm -r assize-tools".into(), "commit `assize-tools`"),
        ("rm -r assize-tools; ln -s saved/assize-tools .".into(), "not a directory"),
        ("touch assize-tools/{1..1000}".into(), "1000 files"),
        ("printf '%250000s' | tee assize-tools/{1..5}.json >/dev/null".into(), "1048576 bytes"),
    ] {
        let output =
            sandbox.shell(&format!("rm -r assize-tools*; cp -r saved/* .; {damage}; assize use"));
        assert!(output.code == 1 && output.err.contains(cause), "{damage}: {output:?}");
        assert!(output.err.contains("hint: "), "{damage}: {output:?}");
    }
}

#[test]
fn foreign_files_in_the_directory_are_kept() {
    let sandbox = Sandbox::warm(ASSIZE);
    sandbox.write("assize-tools/own.json", "{}").fails(
        &["use", "numbers.numbers"],
        1,
        &["own.json"],
    );
    let script = "mv assize-tools/own.{json,txt}; assize use numbers.numbers >&2
        assize use --remove numbers.numbers; ls -A assize-tools";
    assert_eq!(sandbox.script(script), ".keep\nown.txt\n");
}

/// Types lines into an interactive bash with these settings, and returns both of its outputs.
fn in_bash(sandbox: &Sandbox, settings: &str, lines: &str) -> String {
    let settings = settings.replace("HOOK", r#"eval "$(assize hook bash)""#);
    sandbox.write("rc", format!("PS1=; unset HISTFILE\n{settings}\n")).write("typed", lines);
    sandbox.script("bash --rcfile rc -i <typed 2>&1")
}

#[test]
fn hook_wraps_the_functions_of_the_user() {
    let sandbox = pinned();
    let own = r#"cd() { builtin cd "$@" && echo "own function"; }"#;
    let wrapping =
        r#"eval "earlier_$(declare -f cd)"; cd() { earlier_cd "$@" && echo "own function"; }"#;
    let lines = r#"cd .. && echo "outside=$(type -t numbers)."
        cd missing; echo "code=$?"
        cd - && echo "inside=$(type -t numbers)."
        bash --norc -c 'cd .. && echo "child=$?"'
    "#;
    for settings in [
        format!("{own}\nHOOK"),
        format!("HOOK\n{own}"),
        format!("set -u\n{own}\nexport -f cd\nHOOK\nHOOK"),
        format!("HOOK\n{wrapping}\nHOOK"),
    ] {
        let said = in_bash(&sandbox, &settings, lines);
        for part in ["own function\noutside=.", "code=1", "own function\ninside=file.", "child=0"] {
            assert!(said.contains(part), "{settings}\n{said}");
        }
        assert!(!said.contains("not found") && !said.contains("no longer"), "{settings}\n{said}");
    }
}

#[test]
fn exported_prompt_command_is_silent_and_keeps_the_exit_code() {
    let sandbox = pinned();
    let settings = "export PROMPT_COMMAND='echo \"code=$?\"'\nHOOK";
    let said = in_bash(&sandbox, settings, "(exit 3)\nbash --norc -i <<<'(exit 7)'\ntrue\n");
    assert!(said.contains("code=3") && said.matches("code=7").count() == 2, "{said}");
    assert!(!said.contains("not found"), "{said}");
}

#[test]
fn hook_names_a_command_that_leaves_the_path_once() {
    let inner = "echo '{ \"version\": 2 }' >assize-tools.json; mkdir assize-tools";
    for (lines, text) in [
        (format!("rm {PIN}"), "`numbers` is no longer pinned"),
        ("rm assize-tools.json".into(), "`numbers` is no longer pinned"),
        (format!("rm {PIN}; cd src"), "`numbers` is no longer pinned"),
        (format!("cd ..\nrm project/{PIN}\ncd project"), "`numbers` is no longer pinned"),
        (format!("rm {PIN}; assize use &>/dev/null"), "`numbers` is no longer pinned"),
        (format!("cd src\n{inner}; assize use &>/dev/null"), "`numbers` is no longer pinned"),
        (format!("cd src\n{inner}"), "`numbers` has left your PATH"),
        (format!("echo >{PIN}"), "`numbers` has left your PATH"),
    ] {
        let lines = format!("mkdir src\n{lines}\ntrue\ncd .\n");
        let said = in_bash(&pinned(), "HOOK", &lines);
        assert_eq!(said.matches(text).count(), 1, "{lines}\n{said}");
    }
}

#[test]
fn hook_is_silent_about_what_the_user_does() {
    let lines = "mkdir inner; cd inner; git init -q; assize use numbers.numbers &>/dev/null
        assize use --remove numbers.numbers &>/dev/null
        cd ..
        cd inner
        cd /
        cd -; cd ..
        assize use --remove numbers.numbers &>/dev/null
        assize use numbers.numbers &>/dev/null
        assize use --forget &>/dev/null\n";
    let said = in_bash(&pinned(), "HOOK", lines);
    assert!(!said.contains("`numbers`"), "{said}");
}

#[test]
fn use_and_shell_name_a_lost_command_once() {
    for command in ["assize -q use; assize use", "assize -q shell -- true"] {
        for file in [PIN, "assize-tools.json"] {
            let said = pinned().shell(&format!("rm {file}; {command}; echo again >&2; {command}"));
            let (first, second) = said.err.split_once("again").unwrap();
            assert!(first.contains("`numbers` is no longer pinned"), "{command}: {said:?}");
            assert!(!second.contains("`numbers`"), "{command}: {said:?}");
        }
    }
}

#[test]
fn equal_commands_at_once_all_succeed() {
    Sandbox::warm(ASSIZE).script(
        "for project in a b c; do
           mkdir $project; cd $project; jobs=
           for _ in 1 2 3; do assize use numbers.numbers >/dev/null & jobs+=\" $!\"; done
           for job in $jobs; do wait $job; done
           assize shell -- numbers cubes; cd ..
         done",
    );
}
