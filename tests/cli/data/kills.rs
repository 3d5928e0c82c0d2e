//! Commands that are killed while they write to a path of the user's.

use super::project;

/// Defines `killed CALLS N COMMAND`, which kills a command at its Nth such system call. `$also` has
/// further options for strace.
const KILLED: &str = r#"command -v strace >/dev/null
    killed() { strace -f -qq -o /dev/null -e "inject=$1:signal=KILL:when=$2" $also "${@:3}" >&2 || true; }
    renames=rename,renameat,renameat2
    mkdir to; assize build a b >&2
"#;

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn killed_build_leaves_the_old_or_the_new_output() {
    let script = "for calls in rename renameat renameat2 unlinkat; do for n in 1 2 3; do
          assize build a -o to/it >&2
          killed $calls $n assize build b -o to/it
          grep -qx '[ab]' to/it/text
          killed $calls 1 assize build a b -o to/it
          cat to/it/text >/dev/null || cat to/it/{a,b}.out/text >/dev/null
        done; done
        assize build b -o to/it >&2; ls -A to; cat to/it/text";
    assert_eq!(project().script(&[KILLED, script].concat()), "it\nb");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn output_is_replaced_where_paths_cannot_be_swapped() {
    let script = "also='-e inject=renameat2:error=EINVAL'
        for n in 1 2 3 4; do
          assize build a -o to/it >&2; killed rename,renameat $n assize build b -o to/it
        done
        assize build a -o to/it >&2
        strace -f -qq -o /dev/null $also assize build b -o to/it >&2; ls -A to; cat to/it/text";
    assert_eq!(project().script(&[KILLED, script].concat()), "it\nb");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn killed_command_leaves_no_part_of_a_file_or_a_tree() {
    let script = "mkdir -p tree/{a,b,c}; assize nar dump tree >tree.nar
        for n in 1 2 3; do killed mkdirat $n assize nar restore tree.nar to/tree; test ! -e to/tree; done
        assize nar restore tree.nar to/tree/; ls to/tree
        echo old >to/bundle; killed $renames 1 assize store export a -o to/bundle; cat to/bundle
        assize store export a -o to/bundle >&2; ls -A to";
    assert_eq!(project().script(&[KILLED, script].concat()), "a\nb\nc\nold\nbundle\ntree\n");
}

#[test]
#[ignore = "run `.ci/test tests/surroundings`"]
fn builds_to_one_path_at_once_all_succeed() {
    let script = "assize build a b >&2
        for name in a b a b a b; do assize build $name -o to/it >&2 & jobs+=\" $!\"; done
        for job in $jobs; do wait $job; done; assize build a -o to/it >&2; ls -A to";
    assert_eq!(project().script(script), "it\n");
}
