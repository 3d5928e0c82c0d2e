//! A node as the group's only mirror, for users who can only use HTTPS through a proxy.

use tests::{repository, reserve_address};

use super::{club::Club, servers::Host};

/// Alice runs the node. Her document names no ticket, and only the proxy can resolve the mirror's name.
fn club_with_proxy(options: &str) -> (Club, Host) {
    let node = reserve_address();
    let proxy = Host::squid();
    let mut club = Club::new(Host::https_front(node));
    club.host.prelude += &format!(
        "\nNODE=http://{node} URL=https://node.test:{}; unset no_proxy NO_PROXY
        export https_proxy=http://{} SSL_CERT_FILE=$ROOT/ca.pem
        status() {{ curl -so /dev/null -w '%{{http_code}}' --cacert $SSL_CERT_FILE \"$URL/$1\" \"${{@:2}}\"; }}",
        club.host.address.port(),
        proxy.address
    );

    club.ok(&format!(
        "alice node start --http {node}; change club --as alice --packages set --node $URL {options}
        alice -q --json group show --offline | jq -r .data.link >link; alice group build"
    ));
    (club, proxy)
}

/// Builds a package outside the group's set, and prints the path of its archive.
const UNSHARED: &str = "cp -r set own; sed -i s/first/secret/ own/build.jsonnet
    path=archives/$(alice -q build -f own a | cut -c5-56)";

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn user_joins_and_installs_through_squid_and_nginx() {
    let (club, proxy) = club_with_proxy("");

    club.ok("grep -v peer: link; join dave; dave install app").lacks(" built").lacks("warning");
    club.exits(42, "dave/bin/app");
    club.ok("sed -i 's/1[.]0/2.0/' set/build.jsonnet; change --packages set --delay 0s; alice group build");
    club.ok("dave upgrade").has("2.0").lacks(" built");
    club.ok("dave why app").has("alice: agrees");

    club.ok(&format!("{UNSHARED}; [ $(status $path) = 404 ]; [ $(status $path.zst) = 404 ]; [ $(status $(archive a)) = 200 ]"));
    let log = proxy.log("access.log");
    assert!(log.contains("CONNECT 200") && !log.contains("GET"), "{log}");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn private_files_need_the_token_of_the_current_link() {
    let (club, _proxy) = club_with_proxy("--private");

    club.ok(
        "for path in heads group/1 $(feed alice) tails/$(basename $(feed alice)) $(archive a); do
          [ $(status $path) = 401 ]; [ $(status $path -H 'Authorization: Bearer guess') = 401 ]
        done",
    );
    club.ok("join dave; dave install app").lacks(" built").lacks("warning");
    club.ok("if erin join \"$(sed 's/[.][a-z2-7]*$//' link)\" -y; then false; fi").has("login");

    let token = "token=$(grep -om1 'Bearer [a-z2-7]\\{52\\}' $ROOT/access.log)";
    club.ok(&format!(
        "{token}; {UNSHARED}; [ $(status heads -H \"Authorization: $token\") = 200 ]
        [ $(status $path -H \"Authorization: $token\") = 404 ]
        change --private; [ $(status heads -H \"Authorization: $token\") = 401 ]"
    ));
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn client_from_the_specification_installs_a_name() {
    let (club, _proxy) = club_with_proxy("--private");
    let client = repository().join("tests/spec/reader/install.py");

    club.ok(&format!(
        "python3 -B {client:?} \"$(cat link)\" app unpacked; cmp unpacked/bin/app.wasm set/app.wasm"
    ));
}
