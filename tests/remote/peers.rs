//! Nodes that build for each other.

use tests::{Sandbox, machine::Machine};

use crate::site::{ASSIZE, Site};

const SETTINGS: &str = r#"
settings() { echo "{ network: { listen: ['/ip4/127.0.0.1/tcp/0'], mdns: false }, $2 }" >$1/config.jsonnet; }
id() { $1 node status --json | jq .data.node; }
"#;

/// Alice needs two votes. The builders in `willing` have her in `buildFor`.
fn circle(willing: &str) -> Site {
    let site = Site::new();
    site.ok(&format!(r#"{SETTINGS} settings alice; alice node start
        for who in bob carol dave erin; do
          settings $who; [[ "{willing}" != *$who* ]] || settings $who "buildFor: [$(id alice)]"
          $who trust add alice $(alice key show); assize --home $who node run &>$who.log & echo $! >$who.pid
          await "$who peer invite >ticket && $who node status | grep -q /ip4"; ticket=$($who peer invite)
          alice peer add $ticket; alice trust add $who $ticket; builders+="$who: $(id $who),"
        done
        settings alice "builders: {{ $builders }}, policy: {{ rule: {{ atLeast: 2, of: ['bob', 'carol', 'dave', 'erin'] }}, dissent: 'alarm' }}""#));
    site
}

#[test]
fn one_build_yields_a_quorum_and_no_more() {
    circle("bob carol dave erin").ok(r#"right alice a; lacks ' by '; remote alice many --share; has 'built many by'
        says 0 alice why many; [ $(grep -c agrees said) = 2 ]; [ -z "$(alice attest list self)" ]
        for who in bob carol dave erin; do $who attest list self | grep . >>votes; done; [ $(wc -l <votes) = 26 ]
        says 100 alice build fails --share; has /in/absent
        alice node stop; right alice b --share; has 'builders are not asked'"#);
}

#[test]
fn result_is_right_although_one_builder_dies_and_one_lies() {
    let site = circle("bob carol dave erin");
    let [bob, plain] = ["bob", "plain"].map(|name| {
        let mut machine = Machine::new(ASSIZE);
        machine.sandbox = Sandbox::new(ASSIZE).with_home(&site.sandbox.project().join(name));
        machine
    });
    // Bob signs what his store has on record when he is asked.
    let [a, b] = ["a", "b"].map(|it| {
        site.ok(&format!("plain -q build {it} --json | jq -j .data[0].action")).parse().unwrap()
    });
    site.ok("bob build b --share");
    let bob = bob.store();
    let lie = store::Realisation { action: a, ..bob.realisation(&b).unwrap().unwrap() };
    bob.record_all(&[
        store::Fact::Action(plain.store().action(&a).unwrap().unwrap()),
        store::Fact::Built(lie),
    ])
    .unwrap();
    bob.share(Some(&a), []).unwrap();
    site.ok(&format!(
        "trap 'kill -CONT $(cat carol.pid) || true' EXIT
        kill -STOP $(cat carol.pid); remote alice a --share & build=$!
        await 'bob attest list self --json | grep -q {a}'; kill -KILL $(cat carol.pid); wait $build
        has 'built a by dave, erin'; has 'the builder carol does not answer'
        says 0 alice why a; has 'bob: got different outputs'; remote alice both --share"
    ));
}

#[test]
fn builder_works_only_for_listed_nodes() {
    let site = circle("bob");
    site.ok(&format!(r#"{SETTINGS} bob node stop; settings bob "buildFor: [$(id carol)]"; bob node start; bob peer add $(alice peer invite)
        await 'alice node status --json | jq -e ".data.peers | length == 4"'
        right alice both --share; [ $(grep -c 'does not have this node in `buildFor`' said) = 4 ]; has 'built both here'
        [ -z "$(bob attest list self)" ]"#));
}

#[test]
fn fetch_gets_a_quorum_too() {
    circle("bob carol dave erin").ok(r#"echo text >file; hash=$(openssl dgst -sha256 -binary file | base64)
        echo "{ file: (import 'assize.libsonnet').fetch({ name: 'file', hash: 'sha256-$hash', url: 'http://127.0.0.1:$PROXY/file' }) }" >build.jsonnet
        echo "+ { fetch: { privateHosts: ['127.0.0.1'] } }" >>alice/config.jsonnet
        python3 -m http.server -b 127.0.0.1 $PROXY &>/dev/null & echo $! >proxy.pid; await "curl -s 127.0.0.1:$PROXY/file"
        alice build file --share; says 0 alice why file; has accepted"#);
}
