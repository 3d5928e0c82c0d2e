//! Tests with hostile Jsonnet. Whatever the input, the caller must get a clean error in bounded
//! time, without using much memory.
//!
//! The evaluations run in real worker processes. This test program is its own worker, so it cannot
//! use the standard test harness.

use std::{
    assert_matches, fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::ExitCode,
    time::{Duration, Instant},
};

use eval::{EvalError, EvalLimits, Evaluation, Fault, Mode, PackFailed, Request, evaluate, worker};
use protocol::{glob::Glob, id::NarHash};

/// Returns limits whose time even a busy machine does not reach.
fn limits() -> EvalLimits {
    EvalLimits { time: Duration::from_mins(10), memory: 1 << 30, answer: 8 << 20 }
}

/// The time limit of the cases that may run until it expires.
const SHORT_TIME: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args == ["worker", "evaluate"] {
        return worker(pack);
    }
    let only = args.iter().find(|arg| !arg.starts_with('-'));
    let mut failed = 0;
    for case in cases() {
        if only.is_some_and(|only| !case.name.contains(only.as_str())) {
            continue;
        }
        match check(&case) {
            Ok(report) => println!("test {} ... ok ({report})", case.name),
            Err(why) => {
                failed += 1;
                println!("test {} ... FAILED: {why}", case.name);
            }
        }
    }
    for (name, test) in TESTS {
        if only.is_none_or(|only| name.contains(only.as_str())) {
            test();
            println!("test {name} ... ok");
        }
    }
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Nothing is built here, so all sources can have the same hash.
fn pack(_: &Path, _: &[Glob]) -> Result<NarHash, PackFailed> {
    Ok(NarHash::from_archive(b""))
}

struct Case {
    name: &'static str,
    text: String,
    /// Returns `true` if the fault is the expected one.
    expected: fn(&Fault) -> bool,
    /// If `true`, the error must include a line number.
    has_line: bool,
}

fn case(name: &'static str, text: impl Into<String>, expected: fn(&Fault) -> bool) -> Case {
    Case { name, text: text.into(), expected, has_line: true }
}

/// Creates a case whose error has no line number, because the worker dies or because the error
/// concerns the whole value.
fn case_without_line(
    name: &'static str,
    text: impl Into<String>,
    expected: fn(&Fault) -> bool,
) -> Case {
    Case { has_line: false, ..case(name, text, expected) }
}

fn too_deep(fault: &Fault) -> bool {
    matches!(fault, Fault::TooDeep { .. })
}

fn syntax(fault: &Fault) -> bool {
    matches!(fault, Fault::Parse { .. })
}

fn slow(fault: &Fault) -> bool {
    matches!(fault, Fault::SlowToParse { .. } | Fault::TimedOut { doing: Some(_), .. })
}

fn endless(fault: &Fault) -> bool {
    matches!(fault, Fault::TimedOut { .. } | Fault::OutOfMemory { .. })
}

fn recursion(fault: &Fault) -> bool {
    matches!(fault, Fault::InfiniteRecursion { .. } | Fault::CallsTooDeep { .. })
}

fn exhausted(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::OutOfMemory { .. }
            | Fault::StackOverflow { .. }
            | Fault::TimedOut { .. }
            | Fault::CallsTooDeep { .. }
    )
}

fn runtime(fault: &Fault) -> bool {
    matches!(fault, Fault::Runtime { .. })
}

fn import(fault: &Fault) -> bool {
    matches!(fault, Fault::Import { .. })
}

fn panicked(fault: &Fault) -> bool {
    matches!(fault, Fault::Panicked { .. })
}

const BUILD: &str = "local a = import 'assize.libsonnet'; ";

fn cases() -> Vec<Case> {
    let groups = [parser_cases(), recursion_cases(), size_cases(), access_cases(), library_cases()];
    groups.into_iter().flatten().collect()
}

/// Returns the attacks on the parser.
fn parser_cases() -> Vec<Case> {
    let n = 100_000;
    let nested = |open: &str, inner: &str, close: &str, n: usize| {
        format!("{}{inner}{}", open.repeat(n), close.repeat(n))
    };
    vec![
        case("open brackets", "[".repeat(n), too_deep),
        case("nested arrays", nested("[", "1", "]", n), too_deep),
        case("nested parentheses", nested("(", "1", ")", n), too_deep),
        case("nested objects", nested("{a:", "1", "}", n), too_deep),
        case("nested calls", nested("std.abs(", "1", ")", n), too_deep),
        case("nested indexes", nested("a[", "1", "]", n), too_deep),
        case("nested functions", format!("{}1", "function(x) ".repeat(n)), too_deep),
        case("unary chain", format!("{}1", "-".repeat(n)), too_deep),
        case("unary chain with blanks", format!("{}1", "! /* */ ".repeat(n)), too_deep),
        case("sum", format!("1{}", "+1".repeat(n)), too_deep),
        case("mixed operators", format!("1{}", "*1-1".repeat(n)), too_deep),
        case("call chain", format!("a{}", "()".repeat(n)), too_deep),
        case("extension chain", format!("a{}", "{}".repeat(n)), too_deep),
        case("slice chain", format!("a{}", "[1:]".repeat(n)), too_deep),
        case("if chain", format!("{}1", "if a then ".repeat(n)), too_deep),
        case("else chain", format!("{}1", "if a then b else ".repeat(n)), too_deep),
        case("local chain", format!("{}1", "local a = 1; ".repeat(n)), too_deep),
        case("nested locals", format!("{}1{}", "local a = ".repeat(n), "; a".repeat(n)), too_deep),
        case("assert chain", format!("{}1", "assert true; ".repeat(n)), too_deep),
        case("error chain", format!("{}1", "error ".repeat(n)), too_deep),
        case("import chain", format!("{}'a'", "import ".repeat(n)), too_deep),
        case("hidden by text block", format!("||| /**/\n  '\n||| + {}", "[".repeat(n)), syntax),
        case("hidden by comment", format!("/* [ */ {}", "[".repeat(n)), too_deep),
        case("hidden by string", format!("@'\\' + {}", "[".repeat(n)), too_deep),
        // The error includes a line number only if the parser is fast enough.
        case_without_line("most brackets allowed", nested("[", "1 1", "]", 12), |fault| {
            syntax(fault) || slow(fault)
        }),
        case_without_line("backtracking", nested("[", "1 1", "]", 400), slow),
        case_without_line("nested comprehensions", nested("[", "1", " for a in b]", 60), slow),
        case("wrong bracket", "{ a: [1, 2 }", syntax),
        case("zeros", "\0\0\0", syntax),
        case("unfinished string", "{ a: 'b }", syntax),
    ]
}

/// Returns the cases of infinite or deep recursion in the evaluator.
fn recursion_cases() -> Vec<Case> {
    vec![
        case_without_line("self", "local a = a; a", recursion),
        case("mutual", "{ a: $.b, b: $.a }", recursion),
        case("array of itself", "{ a: local a = [a]; std.toString(a) }", |fault| {
            recursion(fault) || exhausted(fault)
        }),
        case("endless call", "{ a: local f(n) = f(n + 1); f(0) }", recursion),
        case_without_line(
            "endless call with values",
            "{ a: local f(n) = { b: f(n + 1).b }; f(0).b }",
            exhausted,
        ),
        // A fast machine fills the stack before the time is up.
        case_without_line("endless tail call", "local f(n) = f(n + 1) tailstrict; f(0)", |fault| {
            recursion(fault) || exhausted(fault)
        }),
        case_without_line(
            "calls inside long sums",
            format!("local f(n) = f(n - 1){}; f(0)", " + 1".repeat(9_000)),
            |fault| recursion(fault) || exhausted(fault),
        ),
        case("two calls each", "{ a: local f(n) = f(n - 1) + f(n - 1); f(1e9) }", recursion),
        case_without_line(
            "exponential",
            "local f(n) = if n == 0 then 0 else f(n - 1) + f(n - 1); f(60)",
            endless,
        ),
        case_without_line(
            "endless loop",
            "std.foldl(function(a, b) a + b, std.range(0, 2000000000), 0)",
            endless,
        ),
        case("endless import", "{ a: import 'build.jsonnet' }.a.a.a", |fault| {
            recursion(fault) || runtime(fault)
        }),
        case_without_line(
            "deep value",
            "local f(n) = std.foldl(function(a, b) [a], std.range(1, n), 0); f(200000)",
            |fault| too_deep(fault) || exhausted(fault),
        ),
        case_without_line(
            "deep equality",
            "local f(n) = std.foldl(function(a, b) [a], std.range(1, n), 0); f(3000000) == f(3000000)",
            exhausted,
        ),
        case_without_line(
            "deep object",
            "local f(n) = std.foldl(function(a, b) a { x+: 1 }, std.range(1, n), { x: 1 }); f(3000000)",
            exhausted,
        ),
        case_without_line(
            "deep text",
            "std.length(std.foldl(function(a, b) a + 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx', std.range(1, 8000000), ''))",
            exhausted,
        ),
    ]
}

/// Returns the cases whose values are too large for the evaluator.
fn size_cases() -> Vec<Case> {
    vec![
        case_without_line(
            "doubling text",
            "local f(n) = if n == 0 then 'x' else local a = f(n - 1); a + a; f(60)",
            |fault| exhausted(fault) || panicked(fault),
        ),
        case_without_line(
            "long array",
            "std.length(std.map(function(x) [x], std.makeArray(1000000000, function(i) i)))",
            |fault| exhausted(fault) || panicked(fault),
        ),
        case_without_line("long text", "'x' * 1e18", |fault| exhausted(fault) || panicked(fault)),
        case_without_line("longer text", "'xyz' * 1e19", |fault| {
            exhausted(fault) || panicked(fault)
        }),
        case_without_line("wide format", "'%1000000000d' % 5 * 1e9", |fault| {
            exhausted(fault) || panicked(fault)
        }),
        case_without_line("repeat", "std.repeat([1], 1e11)", |fault| {
            runtime(fault) || exhausted(fault)
        }),
        case_without_line("range", "std.range(0, 4e9)", |fault| runtime(fault) || exhausted(fault)),
        case_without_line(
            "deep JSON",
            "std.parseJson(std.foldl(function(a, b) a + '[', std.range(1, 200000), ''))",
            runtime,
        ),
        case_without_line(
            "many aliases in YAML",
            "std.parseYaml(std.join('\\n', ['a: &a [x,x,x,x,x,x,x,x,x]'] + ['%s: &%s [%s]' % [std.char(98 + i), std.char(98 + i), std.join(',', std.repeat(['*' + std.char(97 + i)], 9))] for i in std.range(0, 20)]))",
            |fault| exhausted(fault) || runtime(fault) || panicked(fault),
        ),
        case_without_line("long answer", "std.repeat('x', 9000000)", |fault| {
            matches!(fault, Fault::AnswerTooLong { .. })
        }),
        case_without_line(
            "many traces",
            "std.foldl(function(a, b) std.trace(std.repeat('x', 10000), a), std.range(0, 1000000000), 0)",
            endless,
        ),
    ]
}

/// Returns the cases that access files outside the project.
fn access_cases() -> Vec<Case> {
    vec![
        case("absolute import", "{ a: import '/outside/secret' }", import),
        case("import of a parent", "{ a: importstr '../outside/secret' }", import),
        case("import of a device", "{ a: importbin '/dev/zero' }", import),
        case("import of a symlink", "{ a: importstr 'secret' }", import),
        case("import through a symlink", "{ a: importstr 'outside/secret' }", import),
        case("import of a FIFO", "{ a: importstr 'fifo' }", import),
        case("import with a NUL", "{ a: importstr 'a\\u0000b' }", import),
        case("long import", format!("{{ a: import '{}' }}", "x/".repeat(10_000)), import),
        case("computed import", "{ a: import ('a' + 'b') }", runtime),
        case("environment", "{ a: std.extVar('HOME') }", runtime),
        case("source of a parent", format!("{BUILD}{{ a: a.source('..').nar }}"), |fault| {
            matches!(fault, Fault::Source { .. })
        }),
    ]
}

/// Returns the cases that misuse the library.
fn library_cases() -> Vec<Case> {
    vec![
        case(
            "derivation that needs itself",
            format!(
                "{BUILD}{{ a: a.derivation({{ name: 'a', steps: [{{ run: '/build/a' }}], inputs: {{ a: $.a }} }}) }}"
            ),
            |fault| matches!(fault, Fault::Cycle { .. }),
        ),
        case(
            "endless inputs",
            format!(
                "{BUILD}local d(n) = a.derivation({{ name: 'd' + n, steps: [{{ run: '/build/a' }}], inputs: {{ a: d(n + 1) }} }}); {{ a: d(0) }}"
            ),
            too_deep,
        ),
        case(
            "deep document",
            format!(
                "{BUILD}local deep = std.foldl(function(a, b) [a], std.range(1, 5000), 0); {{ a: a.derivation({{ name: 'a', steps: [], stdin: {{ a: deep }} }}) }}"
            ),
            |fault| {
                too_deep(fault) || runtime(fault) || matches!(fault, Fault::CallsTooDeep { .. })
            },
        ),
        case(
            "many steps",
            format!(
                "{BUILD}{{ a: a.derivation({{ name: 'a', steps: std.makeArray(5000, function(i) {{ run: '/build/a' }}) }}) }}"
            ),
            |fault| matches!(fault, Fault::Derivation { .. }),
        ),
        case(
            "long derivation",
            format!(
                "{BUILD}{{ a: a.derivation({{ name: 'a', steps: [{{ run: '/build/a', args: [std.repeat('x', 5000000)] }}] }}) }}"
            ),
            |fault| matches!(fault, Fault::Derivation { .. }),
        ),
        case(
            "forged handle",
            format!(
                "{BUILD}{{ a: a.derivation({{ name: 'a', steps: [], inputs: {{ a: {{ '$assize':: error 'x', drv: 'drv:aa' }} }} }}) }}"
            ),
            |_| true,
        ),
    ]
}

/// A project, beside a directory with a secret.
struct Project(tempfile::TempDir);

impl Project {
    fn path(&self) -> PathBuf {
        self.0.path().join("project")
    }
}

fn project(text: &str) -> Project {
    let root = Project(tempfile::tempdir().expect("a directory for the test"));
    let outside = root.0.path().join("outside");
    fs::create_dir(root.path()).and_then(|()| fs::create_dir(&outside)).expect("a directory");
    fs::write(outside.join("secret"), "1").expect("a file");
    fs::write(root.path().join("build.jsonnet"), text).expect("a file");
    symlink(outside.join("secret"), root.path().join("secret")).expect("a symlink");
    symlink(&outside, root.path().join("outside")).expect("a symlink");
    let fifo = root.path().join("fifo");
    rustix::fs::mknodat(rustix::fs::CWD, fifo, rustix::fs::FileType::Fifo, 0o600.into(), 0)
        .expect("a FIFO");
    root
}

fn run(
    root: &Path,
    attribute: Option<&str>,
    mode: Mode,
    limits: &EvalLimits,
    on_trace: impl FnMut(&str),
) -> Result<Evaluation, EvalError> {
    let root = fs::canonicalize(root).expect("the directory exists");
    let attribute = attribute.map(str::to_owned);
    let request = Request {
        sets: [].into(),
        outlines: None,
        root,
        file: "build.jsonnet".into(),
        attribute,
        mode,
    };
    let exe = std::env::current_exe().expect("this program has a path");
    evaluate(&exe, &request, limits, on_trace)
}

fn check(case: &Case) -> Result<String, String> {
    let root = project(&case.text);
    let attribute = case.text.contains("{ a: ").then_some("a");
    let mut limits = limits();
    if (case.expected)(&Fault::TimedOut { seconds: 0, doing: Some(String::new()) }) {
        limits.time = SHORT_TIME;
    }

    let start = Instant::now();
    let result = run(&root.path(), attribute, Mode::Json, &limits, |_| {});
    let took = start.elapsed();
    let error = match result {
        Err(error) => error,
        Ok(_) => return Err("the evaluation succeeded".into()),
    };
    let text = error.to_string();
    let short: String = text.chars().take(110).collect();
    let report = format!("{:.1} s: {short}", took.as_secs_f64());
    let escapes = text.contains(|character: char| {
        character.is_control() && character != '\n' && character != '\t'
    });
    let leaks = text.contains(&*root.path().to_string_lossy());
    let has_line = error.at.as_ref().is_some_and(|at| at.line > 0) || !case.has_line;
    match () {
        () if !(case.expected)(&error.fault) => Err(format!("unexpected fault: {report}")),
        () if escapes || leaks => {
            Err(format!("control characters or a path of this machine: {report}"))
        }
        () if !has_line => Err(format!("no line: {report}")),
        () => Ok(report),
    }
}

const TESTS: &[(&str, fn())] = &[
    ("valid project is evaluated", valid_project_is_evaluated),
    ("output of std.trace arrives", trace_output_arrives),
    ("missing worker is an error", missing_worker_is_an_error),
    ("waiting does not count as CPU time", waiting_is_not_cpu_time),
    ("worker that waits forever is killed", waiting_worker_is_killed),
    ("deep and wide input within the limits is evaluated", input_within_limits_is_evaluated),
    ("long chain of derivations is resolved", long_chain_is_resolved),
];

fn valid_project_is_evaluated() {
    let root = project(&format!(
        "{BUILD}{{ a: a.derivation({{ name: 'a', steps: [{{ run: '/in/s/a.wasm' }}], inputs: {{ s: a.source('.') }},
           outputs: ['x', 'y'], mainProgram: 'm', description: 'd' }}) }}"
    ));
    let evaluation = run(&root.path(), Some("a.x"), Mode::Build, &limits(), |_| {})
        .expect("the project is valid");
    assert_eq!(evaluation.roots[0].attribute, "a.x");
    assert_eq!(evaluation.roots[0].main.as_deref(), Some("m"));
    assert_eq!(evaluation.roots[0].output.as_ref().map(|output| output.as_str()), Some("x"));
    assert_eq!((evaluation.derivations.len(), evaluation.sources.len()), (1, 1));
    let list =
        run(&root.path(), None, Mode::List, &limits(), |_| {}).expect("the project is valid");
    assert_eq!(list.attributes[0].description.as_deref(), Some("d"));
}

fn trace_output_arrives() {
    let root = project("std.trace('a\\u001b[1mb\\nc', std.trace('d', 1))");
    let mut lines = Vec::new();
    let evaluation =
        run(&root.path(), None, Mode::Json, &limits(), |line| lines.push(line.to_owned()));
    assert_eq!(evaluation.expect("the project is valid").json.as_deref(), Some("1"));
    assert_eq!(lines, ["build.jsonnet:1: a[1mb", "c", "build.jsonnet:1: d"]);
}

fn json_request(root: PathBuf) -> Request {
    Request {
        sets: [].into(),
        outlines: None,
        root,
        file: "build.jsonnet".into(),
        attribute: None,
        mode: Mode::Json,
    }
}

fn missing_worker_is_an_error() {
    let root = project("1");
    let request = json_request(root.path());
    for (exe, expected) in [
        ("/nonexistent", "cannot run"),
        ("/bin/true", "invalid answer"),
        ("/bin/false", "invalid answer"),
    ] {
        let error =
            evaluate(Path::new(exe), &request, &limits(), |_| {}).expect_err("there is no worker");
        assert!(error.to_string().contains(expected), "{error}");
    }
}

/// Evaluates `1` in a worker that a shell script stands in for, or starts.
fn evaluate_through(script: &str, time: Duration) -> Result<Evaluation, EvalError> {
    let root = project("1");
    let exe = root.path().join("worker");
    fs::write(&exe, format!("#!/bin/sh\n{script}\n")).expect("the project is writable");
    fs::set_permissions(&exe, fs::Permissions::from_mode(0o755)).expect("the file is ours");

    evaluate(&exe, &json_request(root.path()), &EvalLimits { time, ..limits() }, |_| {})
}

fn waiting_is_not_cpu_time() {
    let worker = std::env::current_exe().expect("this program has a path");
    let script = format!("sleep {}; exec '{}' \"$@\"", SHORT_TIME.as_secs() + 1, worker.display());

    let evaluation = evaluate_through(&script, SHORT_TIME).expect("the worker has only waited");
    assert_eq!(evaluation.json.as_deref(), Some("1"));
}

fn waiting_worker_is_killed() {
    let error = evaluate_through("exec sleep 600", Duration::from_millis(200))
        .expect_err("the worker never answers");
    assert_matches!(*error.fault, Fault::TimedOut { seconds: 2, .. });
}

/// Checks that input just within the limits is parsed and evaluated without overflowing the stack.
fn input_within_limits_is_evaluated() {
    let nested = |open: &str, close: &str| format!("{}1{}", open.repeat(490), close.repeat(490));
    for text in [
        format!("1{}", "+1".repeat(9_900)),
        format!("{}1", "-".repeat(9_900)),
        format!("{}1", "local a = 1; ".repeat(9_900)),
        format!("{}1", "if true then ".repeat(4_900)),
        format!("std.length({})", nested("[", "]").replacen('[', "", 1).replacen(']', "", 1)),
        nested("(", ")"),
        format!("{}.a", nested("{a:", "}")),
        nested("std.abs(", ")"),
        // This is close to both the bracket depth limit and the expression depth limit.
        format!("{}{}", "(".repeat(480), ")+1".repeat(480)).replacen(')', "1)", 1),
    ] {
        let root = project(&format!("std.length(std.toString({text})) > 0 || true"));
        if let Err(error) = run(&root.path(), None, Mode::Json, &limits(), |_| {}) {
            assert_matches!(
                *error.fault,
                Fault::CallsTooDeep { .. } | Fault::Runtime { .. },
                "{}…: {error}",
                &text[..30]
            );
        }
    }
}

fn long_chain_is_resolved() {
    let root = project(&format!(
        "{BUILD}local d(n) = a.derivation({{ name: 'd' + n, steps: [{{ run: '/build/a' }}],
           inputs: if n == 0 then {{}} else {{ a: d(n - 1) }} }}); {{ a: d(10000) }}"
    ));
    let start = Instant::now();
    let evaluation =
        run(&root.path(), Some("a"), Mode::Build, &limits(), |_| {}).expect("the project is valid");
    let took = start.elapsed();
    assert_eq!(evaluation.derivations.len(), 10_001);
    println!("    10,001 derivations through the worker in {:.2} s", took.as_secs_f64());
}
