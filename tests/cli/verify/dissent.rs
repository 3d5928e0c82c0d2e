//! Every command that uses an output reports dissent about it.

use protocol::{id::NarHash, name::Name, output::Output};
use tests::machine::Machine;

use super::ASSIZE;

/// `ACTION` stands for the disputed action.
const USES: [&str; 17] = [
    "build x -o result",
    "run x",
    "run ACTION",
    "fetch x",
    "fetch ACTION",
    "info -f . x",
    "install -f . x",
    "upgrade",
    "outdated",
    "remove x && assize -q rollback",
    "shell -f . x -- true",
    "store pin kept x",
    "store export x -o ../bundle",
    "publish x --version 1",
    "release x -o ../x.assize",
    "site ../site x",
    "verify ../x.assize",
];

/// A new command belongs here only if it uses no output, or shows the votes itself. `use` and
/// `hook` need a package set, so `tests/network/groups/tools.rs` tests them.
const OTHERS: &str = "add advisories allow attest audit bootstrap completions dashboard demo doctor eval generations group hook init
    join key list log man nar node peer policy port push sbom search show status trust update use watch who-can-fool-me why";

fn send_votes(name: &str, from: &Machine, to: &Machine) {
    let file = from.sandbox.project().join("votes");
    from.sandbox.ok(["attest", "export", "-o", "votes"]);
    to.trust(name, from);
    to.sandbox.ok(["attest", "import", file.to_str().unwrap()]);
}

#[test]
fn each_command_reports_dissent_about_a_local_build() {
    let [user, carol] = [(); 2].map(|()| Machine::new(ASSIZE));
    let program =
        wat::parse_str(r#"(module (memory (export "memory") 1) (func (export "_start")))"#);
    user.sandbox
        .configure("{ network: { listen: [], mdns: false } }")
        .write_program("x", &program.unwrap());
    let action = user.sandbox.json(&["build", "x"])[0]["action"].as_str().unwrap().to_owned();
    let other = Output { nar: NarHash::from_bytes([7; 32]), size: 200 };
    carol.key();
    carol.attest(action.parse().unwrap(), [(Name::out(), other)].into(), None);
    send_votes("carol", &carol, &user);
    for line in USES {
        let said =
            user.sandbox.shell(&format!("assize -q {}", line.replace("ACTION", &action))).err;
        assert!(said.contains("is disputed: carol"), "{line}\n{said}");
    }
    let help = user.sandbox.ok(["--help"]);
    let rows = help
        .lines()
        .take_while(|line| *line != "Options:")
        .filter_map(|line| line.strip_prefix("  "));
    for command in rows.filter_map(|row| row.split(' ').next()) {
        let mut known = USES.iter().chain([&OTHERS]).flat_map(|names| names.split_whitespace());
        assert!(
            command.is_empty() || known.any(|name| name == command),
            "add `{command}` to a list"
        );
    }
}

#[test]
fn quiet_commands_report_an_alarm() {
    let [user, alice, bob, carol] = [(); 4].map(|()| Machine::new(ASSIZE));
    let action =
        alice.sandbox.json(&["build", "a"])[0]["action"].as_str().unwrap().parse().unwrap();
    let nar = bob.sandbox.build("a");
    carol.key();
    carol.attest(
        action,
        [(Name::out(), Output { nar: NarHash::from_bytes([7; 32]), size: 200 })].into(),
        None,
    );
    for (name, voter) in [("alice", &alice), ("bob", &bob), ("carol", &carol)] {
        send_votes(name, voter, &user);
    }
    bob.sandbox.script(&format!(
        "assize store export {nar} -o - | assize --home {:?} store import -",
        user.sandbox.home()
    ));
    user.sandbox
        .configure("{ policy: { rule: { atLeast: 2, of: 'everyone' }, dissent: 'alarm' } }");
    for command in ["fetch", "build"] {
        let said = user.sandbox.run(["-q", command, "--offline", "a"]);
        assert!(said.code == 0 && said.err.contains("is disputed: carol"), "{said:?}");
    }
}

#[test]
fn changes_of_trust_respect_the_overrides_of_downloads() {
    let [user, alice, bob] = [(); 3].map(|()| Machine::new(ASSIZE));
    for (name, builder) in [("alice", &alice), ("bob", &bob)] {
        builder.sandbox.build("a");
        send_votes(name, builder, &user);
    }
    let policy = |votes| {
        let rule = |votes| serde_json::json!({ "atLeast": votes, "of": "everyone" });
        serde_json::json!({ "rule": rule(1), "overrides": [{ "package": "a*", "rule": rule(votes) }] })
    };
    user.sandbox
        .configure(&format!("{{ policy: {} }}", policy(2)))
        .write("stricter.json", policy(3).to_string());
    assert_eq!(user.sandbox.json(&["policy", "diff", "stricter.json"])[0]["then"], "pending");
    assert_eq!(
        user.sandbox.json(&["trust", "remove", "bob"])["inDoubt"].as_array().unwrap().len(),
        1
    );
}
