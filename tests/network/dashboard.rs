//! Tests a node's dashboard with a real browser and with hostile requests.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{Shutdown, TcpStream},
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use protocol::{
    id::ActionId,
    name::Name,
    nar::Writer,
    output::{Output, Outputs},
};
use serde_json::Value;
use tests::{
    machine::{Machine, STEP_TIMEOUT},
    miscompiler,
    npm::Script,
    run_required,
};

use crate::groups::{club::Club, servers::Host};

const ASSIZE: &str = env!("CARGO_BIN_EXE_assize");

/// HTML that the browser must not interpret.
const TAG: &str = "<img src=x onerror=alert(1)>";

/// The same HTML as in `TAG`, followed by control characters that could mislead a reader.
const HOSTILE: &str = "<img src=x onerror=alert(1)>\u{202e}\u{1b}]0;owned\u{7}";

/// A client that sends plain HTTP requests.
struct HttpClient {
    host: String,
    cookie: String,
}

impl HttpClient {
    /// Logs in with the token from `assize dashboard`.
    fn new(machine: &Machine) -> Self {
        let url = machine.sandbox.ok(["dashboard"]);
        let (host, token) = url
            .trim()
            .strip_prefix("http://")
            .and_then(|url| url.split_once("/?token="))
            .expect("a URL");
        let mut this = Self { host: host.into(), cookie: String::new() };
        let response = this.get(&format!("/?token={token}"));
        assert!(response.starts_with("HTTP/1.1 303"), "{response}");
        let cookie =
            response.lines().find_map(|line| line.strip_prefix("set-cookie: ")).expect("a cookie");
        assert!(cookie.ends_with("; Path=/; HttpOnly; SameSite=Strict"), "{cookie}");
        this.cookie = cookie.split(';').next().expect("its value").into();
        this
    }

    /// Sends a request with the given header lines, and returns the response.
    fn send(&self, request: &str, head: &[&str]) -> String {
        let mut stream = TcpStream::connect(&self.host).expect("the dashboard");
        let lines: String = head.iter().map(|line| format!("{line}\r\n")).collect();
        let request =
            format!("{request} HTTP/1.1\r\n{lines}Content-Length: 0\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("the request is sent");
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).expect("an answer");
        String::from_utf8(answer).expect("text")
    }

    fn get(&self, page: &str) -> String {
        let host = format!("Host: {}", self.host);
        let cookie = format!("Cookie: {}", self.cookie);
        self.send(&format!("GET {page}"), &[&host, &cookie])
    }

    /// Polls a page until it contains `text`, and returns the page.
    fn wait_for_text(&self, page: &str, text: &str) -> String {
        let end = Instant::now() + STEP_TIMEOUT;
        loop {
            let found = self.get(page);
            if found.contains(text) {
                return found;
            }
            assert!(Instant::now() < end, "no `{text}` in {page}:\n{found}");
            thread::sleep(Duration::from_millis(100));
        }
    }
}

/// Returns three machines and a disputed action. Alice builds two packages, Mallory signs different
/// outputs for them, and Carol receives all statements. Carol rebuilds only one of the packages.
/// The returned action belongs to the other package. Mallory's output for it contains hostile text.
fn machines_with_disputes() -> ([Machine; 3], ActionId) {
    let [alice, mallory, carol] = [[""; 0].as_slice(), &[], &["--watch"]].map(|flags| {
        let machine =
            flags.iter().fold(Machine::new(ASSIZE), |machine, flag| machine.with_flag(flag));
        machine.sandbox.ok(["key", "show"]);
        machine
    });
    miscompiler::write_project(&mallory.sandbox);
    carol.sandbox.configure("{ watch: { packages: ['double'] } }");
    let [alice, mallory, carol] = [alice, mallory, carol].map(Machine::start);
    carol.sandbox.ok(["trust", "add", "alice", &alice.key()]);
    carol.sandbox.ok(["trust", "add", "mallory", &mallory.key(), "--note", TAG]);
    for other in [&alice, &mallory] {
        carol.sandbox.ok(["peer", "add", &other.address]);
    }
    // Mallory signs wrong outputs for two of Alice's actions. One of these outputs is a different
    // module, and the other one contains hostile text.
    alice.sandbox.ok(["build", "a"]);
    let hostile_action = action(&alice, "a");
    miscompiler::write_project(&alice.sandbox);
    alice.sandbox.ok(["build", "double"]);
    let double = action(&alice, "double");
    mallory.sandbox.configure("{ attest: false }");
    mallory.sandbox.ok(["build", "miscompiled"]);
    let wrong = action(&mallory, "miscompiled");
    let wrong = mallory.store().realisation(&wrong).expect("known").expect("built").outputs;
    mallory.attest(double, wrong, None);
    let long = "x".repeat(10 << 20);
    let files =
        [(HOSTILE, format!("{HOSTILE}\n")), ("text", format!("<script>alert(2)</script>\n{long}"))];
    let mut nar = Writer::new(Vec::new());
    nar.directory().expect("written");
    for (name, content) in &files {
        nar.entry(name.as_bytes()).expect("written");
        nar.file(false, content.len() as u64, content.as_bytes()).expect("written");
    }
    nar.end().expect("written");
    let nar = nar.finish().expect("written");
    let admitted = mallory.store().add_archive(&nar[..], None, u64::MAX).expect("an archive");
    let hostile_outputs: Outputs =
        [(Name::out(), Output { nar: admitted.hash, size: admitted.size })].into();
    mallory.attest(hostile_action, hostile_outputs, None);
    ([alice, mallory, carol], hostile_action)
}

/// Returns the action of an attribute.
fn action(machine: &Machine, attribute: &str) -> ActionId {
    let shown = machine.sandbox.run(["why", attribute, "--json"]).out;
    let shown: Value = serde_json::from_str(&shown).expect("JSON");
    shown["data"]["action"].as_str().and_then(|action| action.parse().ok()).expect("an action")
}

/// The pages that a browser has seen, as `look.mjs` reports them.
struct Visit {
    pages: Vec<Value>,
}

impl Visit {
    /// Opens all pages of a dashboard in Chromium, and fails if one has a problem.
    fn new(url: &str) -> Self {
        let look = Script::new("network/browser", "look.mjs");
        let chromium = std::env::var_os("CHROMIUM")
            .map_or_else(|| PathBuf::from("/usr/bin/chromium"), PathBuf::from);
        let mut version = Command::new(&chromium);
        version.arg("--version");
        run_required(
            version,
            "chromium (Debian: chromium; set the environment variable CHROMIUM to use another one)",
        );
        let mut command = look.command();
        command.arg(url.trim()).env("CHROMIUM", chromium);
        // If this variable is set, the script saves screenshots to the given directory. See
        // the manual.
        command.args(std::env::var_os("ASSIZE_SCREENSHOTS"));
        let output = command.output().expect("Node.js starts");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
        let pages: Vec<Value> = output
            .stdout
            .split(|b| *b == b'\n')
            .filter_map(|line| serde_json::from_slice(line).ok())
            .collect();
        let pages_with_errors: Vec<_> =
            pages.iter().filter(|page| page["wrong"] != Value::Array(vec![])).collect();
        assert!(
            pages_with_errors.is_empty(),
            "{}",
            serde_json::to_string_pretty(&pages_with_errors).expect("JSON")
        );
        Self { pages }
    }

    fn text(&self, name: &str) -> &str {
        let page = self.pages.iter().find(|page| page["name"] == name);
        page.and_then(|page| page["text"].as_str()).unwrap_or_else(|| panic!("no page `{name}`"))
    }
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn browser_opens_on_the_group() {
    let club = Club::new(Host::plain());
    club.ok(r#"echo "+ { [name]: write(name, name) for name in ['deploy', 'fmt', 'lint'] }" >>set/build.jsonnet
        change club --as alice --member bob=$(bob key show) carol=$(carol key show) \
          --packages set --only app deploy fmt lint --mirror $URL/{alice,bob,carol}
        alice group build; echo $(alice --json push $DEST/alice | field link) >link
        join bob; bob group build; join carol; carol group build app fmt; push bob carol alice bob"#);
    club.lie_about("carol", "deploy");
    club.ok(r#"cp -r set work; sed -i "s/'a', 'first'/'website', 'own'/" work/build.jsonnet
        alice build -f work a --share; alice build a --share; alice push $DEST/alice --archives all
        carol build a --share; carol push $DEST/carol --archives all
        new_version 2.0; change --packages set --member erin=$(erin key show); push alice
        join dave; dave audit list; dave build -f work a"#);

    let dave = club.machine("dave");
    HttpClient::new(&dave).wait_for_text("/", "deploy: carol got other bytes");
    HttpClient::new(&dave).wait_for_text("/", "Recent commits");
    let visit = Visit::new(&dave.sandbox.ok(["dashboard"]));

    // The text has no colours, and the browser without JavaScript sees the same.
    for page in ["overview", "overview-plain"] {
        let text = visit.text(page);
        let rows = Vec::from_iter(text.lines().filter(|line| line.contains('\t')));
        let cells = |row: &str| String::from_iter(row.split('\t').skip(1));
        assert_eq!(rows[0], "Package\talice\tbob\tcarol\terin", "{text}");
        assert!(rows[1].starts_with("deploy ") && cells(rows[1]) == "✔✔✘○", "{text}");
        let others = Vec::from_iter(rows[2..5].iter().map(|row| cells(row)));
        assert_eq!(others, ["✔✔○○", "✔✔✔○", "✔✔✔○"], "{text}");
        assert!(text.contains("Users get new packages from"), "{text}");
        assert!(text.contains("website") && text.contains("built by alice"), "{text}");
        assert!(text.contains("erin has not voted yet"), "{text}");
    }
    assert!(visit.text("cell-dissents").contains("carol"));
    assert!(visit.text("cell-missing").contains("erin"));
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn browser_shows_all_pages_without_errors() {
    let ([_alice, _mallory, carol], hostile_action) = machines_with_disputes();
    let asker = HttpClient::new(&carol);
    // Wait until Carol has received all statements, because the pages depend on them.
    asker.wait_for_text("/builds", "</span> double <code title=\"act:");
    asker.wait_for_text("/builds", "not watched: a ");
    asker.wait_for_text("/disagreements", "alice, self ≠ mallory");
    // Carol has not built `a`, so its name comes from Alice.
    asker.wait_for_text("/packages", ">a (according to a peer)<");
    let visit = Visit::new(&carol.sandbox.ok(["dashboard"]));
    let text = |name| visit.text(name);
    for (page, expected) in [
        ("overview", "disagreements"),
        ("packages", "double"),
        ("disagreements", "mallory"),
        ("builders", "proofs verified"),
        ("builds", "not watched: a "),
        ("policy", "majority"),
        ("peers", "connected"),
        ("difference-double", "i32.const"),
        ("package-double", "from alice and this machine. A different result came from mallory."),
        ("package-unnamed", "A vote can still come from this machine."),
        ("difference-double", "has built them too, and got result 1"),
        ("difference-unnamed", "would show who is right"),
        ("policy-tried", "double\tfrom accepted to disputed"),
        ("attester-alice", "verified 1 of their builds"),
        ("attester-mallory", "proved 1 of their builds wrong"),
        ("policy-tried", "you would lose"),
        ("nothing", "0 found"),
        ("packages-plain", "double"),
        ("disagreements-plain", "mallory"),
    ] {
        assert!(text(page).contains(expected), "{page}: {}", text(page));
    }
    // Hostile content is shown as plain text.
    assert!(text("attester-mallory").contains(TAG));
    let difference = text("difference-unnamed");
    assert!(difference.contains(&format!("{TAG}\\u{{202e}}\\u{{1b}}]0;owned")), "{difference}");
    assert!(
        difference.contains("<script>alert(2)</script>") && difference.len() < 1 << 20,
        "{difference}"
    );
    // The terminal output and the HTML file are also safe.
    let hostile_action = hostile_action.to_string();
    for args in
        [&["audit", "diff", &hostile_action][..], &["audit", "diff", &hostile_action, "--json"]]
    {
        let diff = carol.sandbox.ok(args);
        assert!(diff.len() < 1 << 20 && diff.contains("onerror"), "{diff}");
        assert!(!diff.contains(['\u{1b}', '\u{7}', '\u{202e}']), "{diff}");
    }
    carol.sandbox.ok(["audit", "diff", &hostile_action, "--html", "diff.html"]);
    let html = fs::read_to_string(carol.sandbox.project().join("diff.html")).expect("a page");
    assert!(
        !html.contains("<img") && !html.contains("<script") && html.contains("&lt;img"),
        "{html}"
    );
}

/// Requests without the token, and requests from other sites, are rejected.
#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn unauthorized_requests_are_refused() {
    let machine = Machine::new(ASSIZE).start();
    let asker = HttpClient::new(&machine);
    let host = format!("Host: {}", asker.host);
    let cookie = format!("Cookie: {}", asker.cookie);
    let page = asker.get("/");
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("Overview"), "{page}");
    for header in [
        "content-security-policy: default-src 'none';",
        "x-content-type-options: nosniff",
        "referrer-policy: same-origin",
        "cache-control: no-store",
    ] {
        assert!(page.contains(header), "{header}: {page}");
    }
    let name = asker.cookie.split('=').next().expect("its name");
    let wrong_cookie = format!("Cookie: {name}=0123456789abcdef0123456789abcdef");
    let own = format!("Origin: http://{}", asker.host);
    let nowhere = "/disagreements/act:0000/download";
    for (request, head, code) in [
        ("GET /", vec![&*host], 401),
        ("GET /", vec![&*host, &wrong_cookie], 401),
        ("GET /style.css", vec![&*host], 401),
        ("GET /?token=0123456789abcdef", vec![&*host], 401),
        ("GET /", vec!["Host: evil.example", &cookie], 421),
        ("GET /", vec![&*host, &cookie, "Origin: http://evil.example"], 403),
        (&format!("POST {nowhere}"), vec![&*host, &cookie], 403),
        (&format!("POST {nowhere}"), vec![&*host, &cookie, "Origin: http://evil.example"], 403),
        (&format!("POST {nowhere}"), vec![&*host, &cookie, &own], 404),
        ("DELETE /", vec![&*host, &cookie], 405),
        ("GET /nothing", vec![&*host, &cookie], 404),
        ("GET /packages/act:garbage", vec![&*host, &cookie], 404),
        ("GET /attesters/..%2f..", vec![&*host, &cookie], 404),
        ("GET /packages?part=many", vec![&*host, &cookie], 400),
        ("GET /policy?rule=garbage", vec![&*host, &cookie], 400),
        ("GET /packages?part=99999999&q=%00%ff", vec![&*host, &cookie], 200),
    ] {
        let answer = asker.send(request, &head);
        assert!(answer.starts_with(&format!("HTTP/1.1 {code} ")), "{request} {head:?}: {answer}");
    }
    // Browsers send cookies to all ports of a host, so the dashboard must not share its host with
    // any other server.
    assert!(asker.host.starts_with("127.") && !asker.host.starts_with("127.0."), "{}", asker.host);
    // No page contains the token.
    let token = asker.cookie.split('=').nth(1).expect("its value");
    assert!(!page.split("\r\n\r\n").nth(1).expect("a body").contains(token));
    // Clients that stay silent or send garbage do not block other clients.
    let silent: Vec<_> =
        (0..200).map(|_| TcpStream::connect(&asker.host).expect("connected")).collect();
    let garbage = TcpStream::connect(&asker.host).expect("connected");
    (&garbage).write_all(&[0xff; 4096]).expect("written");
    let _ = garbage.shutdown(Shutdown::Write);
    assert!(asker.get("/peers").starts_with("HTTP/1.1 200"));
    drop(silent);
    // The dashboard listens only on loopback addresses, and can be disabled.
    let other = Machine::new(ASSIZE);
    other.sandbox.fails(
        &["node", "run", "--listen", "/ip4/127.0.0.1/tcp/0", "--dashboard", "0.0.0.0:0"],
        2,
        &["not a loopback address"],
    );
    let other = other.with_flag("--no-dashboard").start();
    other.sandbox.fails(&["dashboard"], 4, &["has no dashboard"]);
    other.sandbox.ok(["node", "status"]);
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn equivocation_is_a_disagreement_and_a_health_problem() {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.build("a");
    let machine = machine.start();
    let client = HttpClient::new(&machine);
    client.wait_for_text("/disagreements", "No disagreements");
    machine.equivocate();
    let page = client.wait_for_text("/disagreements", "contradicting statements in entry 0");
    assert!(!page.contains("No disagreements"), "{page}");
    client.wait_for_text("/", "this machine cannot vote");
}

#[test]
#[ignore = "run `.ci/test tests/browsers`"]
fn dashboard_without_node_is_reused_and_frees_the_store() {
    let machine = Machine::new(ASSIZE);
    machine.sandbox.build("a");
    let client = HttpClient::new(&machine);
    client.wait_for_text("/packages", ">a</a>");
    client.wait_for_text("/peers", "No node is running");
    assert_eq!(HttpClient::new(&machine).host, client.host);
    let anonymous = client.send("GET /", &[&format!("Host: {}", client.host)]);
    assert!(anonymous.starts_with("HTTP/1.1 401"), "{anonymous}");

    // The collection waits until the idle dashboard has closed the store.
    let nar = machine.sandbox.build("a");
    machine.sandbox.ok(["store", "gc"]);
    assert!(!machine.store().contains(&nar.parse().expect("a hash")));
    client.wait_for_text("/packages", ">a</a>");

    machine.sandbox.ok(["dashboard", "--stop"]);
    assert!(TcpStream::connect(&client.host).is_err());
}
