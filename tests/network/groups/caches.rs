//! One suite for a node and for nginx with a directory, directly and through each shared cache.

use std::{fs, net::SocketAddr};

use ::node::attest::read_access::ReadAccess;
use tests::{repository, reserve_address};

use super::{club::Club, servers::Host, web::unreliable};

/// `ask PATH [OPTION]...` prints the status, and writes the files `head` and `body`.
const ASK: &str = r#"
trap 'echo "failed: $BASH_COMMAND"; cat head' ERR
ask() { curl -s -o body -D head -w '%{http_code}' "$FRONT/$1" "${@:2}"; }
header() { sed -n "s/^$1: *//Ip" head | tr -d '\r'; }
"#;

/// The package `big`, whose archive cannot be compressed, and `later`, which is outside the set.
const PACKAGES: &str = r#"head -c 500000 /dev/urandom >set/noise; cp -r set own
    echo "+ { big: assize.run({ name: 'big', tool: assize.source('files.wasm'), inputs: { it: assize.source('noise') },
      args: ['copy', '/in/it', '/out/it'] }) }" >>set/build.jsonnet
    echo "+ { later: write('later', 'news') }" >>own/build.jsonnet"#;

#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Node,
    Directory,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Guard {
    None,
    /// The group is private, so a node demands its token.
    Token,
    /// A web server in front of the mirror demands a password, and the group is private.
    Password,
    /// The same for a group without a secret.
    PasswordAlone,
}

type Cache = Option<fn(SocketAddr) -> Host>;

/// Alice's group, whose only mirror is at `$FRONT`.
struct Site {
    club: Club,
    _servers: Vec<Host>,
}

/// Returns the manual's settings for nginx.
fn documented_directives() -> String {
    let guide = fs::read_to_string(repository().join("docs/guides/start-group.md")).unwrap();
    let (_, rest) = guide.split_once("```nginx\n").unwrap();
    rest.split_once("```").unwrap().0.into()
}

impl Site {
    fn new(origin: Origin, cache: Cache, guard: Guard, is_unreliable: bool) -> Self {
        let has_password = matches!(guard, Guard::Password | Guard::PasswordAlone);
        let gate = if has_password {
            r#"if ($http_authorization != "Basic ZGF2ZTpzM2NyZXQ=") { return 401; }"#
        } else {
            ""
        };
        let node = reserve_address();
        let mut club = Club::new(Host::nginx(&match origin {
            Origin::Directory => format!("{gate} {}", documented_directives()),
            Origin::Node => format!("{gate} location /club/ {{ proxy_pass http://{node}/; }}"),
        }));

        // Only a password needs nginx in front of a node.
        let is_direct = origin == Origin::Node && !has_password;
        let (mut address, prefix) =
            if is_direct { (node, "") } else { (club.host.address, "/club") };
        let servers = Vec::from_iter(cache.map(|start| start(address)));
        address = servers.first().map_or(address, |cache| cache.address);
        if is_unreliable {
            address = unreliable(address);
        }

        let publish = match origin {
            Origin::Node => "publish() { :; }",
            Origin::Directory => "publish() { alice -q push $DEST >/dev/null; }",
        };
        club.host.prelude += &format!("\nFRONT=http://{address}{prefix}{ASK}{publish}");
        if has_password {
            club.ok("for who in alice dave; do echo dave:s3cret | $who group login $FRONT/; done");
        }

        let private =
            if matches!(guard, Guard::Token | Guard::Password) { "--private" } else { "" };
        let start = match origin {
            Origin::Node => format!(
                "alice node start --http {node}; change club --as alice --packages set --node $FRONT {private}"
            ),
            Origin::Directory => {
                format!("change club --as alice --packages set --mirror $FRONT {private}")
            }
        };
        club.ok(&format!(
            "{PACKAGES}; {start}; alice group build; publish
            alice -q --json group show --offline | jq -r .data.link >link"
        ));
        Self { club, _servers: servers }
    }
}

fn files_have_lengths_validators_and_ranges(origin: Origin, cache: Cache) {
    let Site { club, .. } = &Site::new(origin, cache, Guard::None, false);
    club.ok(r#"is_squid() { header via | grep -q squid; }
        for path in $(archive big) group/1; do
          [ $(ask $path) = 200 ]; mv body whole; size=$(wc -c <whole); tag=$(header etag)
          [ "$(header content-length)" = $size ]; [[ $tag = \"*\" ]]
          [ $(ask $path --head) = 200 ]; [ "$(header content-length)" = $size ]

          [ $(ask $path -H 'If-None-Match: "other"') = 200 ]
          [ $(ask $path -r 100-199 -H 'If-Range: "other"') = 200 ]
          # Squid may cut the body of this answer.
          is_squid || cmp body whole
        done

        path=$(archive big); ask $path; mv body whole; tag=$(header etag)
        [ $(ask $path -H "If-None-Match: $tag") = 304 ]
        [ $(ask $path -r 1000- -H "If-Range: $tag") = 206 ]; cmp body <(tail -c +1001 whole)
        [ $(ask $path -r 100-199) = 206 ]; [ "$(header content-range)" = "bytes 100-199/$(wc -c <whole)" ]
        # Squid ignores such a range.
        [ $(ask $path -r 9000000-) = 416 ] || { is_squid && cmp body whole; }
        [[ $(ask $path; header cache-control) = 200*max-age=31536000* ]]
        [[ $(ask archives/absent; header cache-control) = 404*max-age=0* ]]"#);
}

fn broken_download_continues(origin: Origin, cache: Cache) {
    let Site { club, .. } = &Site::new(origin, cache, Guard::None, true);
    club.ok("join dave; dave build big -o out; cmp out/it set/noise")
        .lacks(" built")
        .lacks("warning");
}

fn new_vote_and_new_version_arrive_at_once(origin: Origin, cache: Cache) {
    let Site { club, .. } = &Site::new(origin, cache, Guard::None, false);
    club.ok("find $DEST -type f -exec touch -d '10 days ago' {} +; join dave; dave install app");
    club.exits(10, "dave fetch -f own later");

    club.ok("alice build -f own later --share; publish; dave fetch -f own later");
    club.ok("new_version 2.0; change --packages set --delay 0s; alice group build; publish; dave upgrade")
        .has("1.0 → 2.0");
}

fn stranger_gets_no_private_file(origin: Origin, cache: Cache) {
    let guards = match origin {
        Origin::Node => [Guard::Token, Guard::Password],
        Origin::Directory => [Guard::Password, Guard::PasswordAlone],
    };
    for guard in guards {
        // An outsider's refusal must not be kept for the user either.
        let Site { club, .. } = &Site::new(origin, cache, guard, false);
        let refused = "for path in heads group/1 $(archive app); do [ $(ask $path) = 401 ]; done";
        club.ok(&format!("echo {guard:?}; {refused}; join dave; dave install app; {refused}"))
            .lacks(" built");
    }
}

macro_rules! for_each_route {
    ($($route:ident: $origin:ident, $cache:expr;)*) => {$(
        mod $route {
            use super::*;

            for_each_route!(@tests $origin, $cache, files_have_lengths_validators_and_ranges, broken_download_continues,
                new_vote_and_new_version_arrive_at_once, stranger_gets_no_private_file);
        }
    )*};
    (@tests $origin:ident, $cache:expr, $($test:ident),*) => {$(
        #[test]
        #[ignore = "run `.ci/test tests/groups`"]
        fn $test() {
            super::$test(Origin::$origin, $cache);
        }
    )*};
}

for_each_route! {
    node: Node, None;
    node_behind_nginx: Node, Some(Host::nginx_cache);
    node_behind_squid: Node, Some(Host::squid_cache);
    node_behind_varnish: Node, Some(Host::varnish);
    directory: Directory, None;
    directory_behind_nginx: Directory, Some(Host::nginx_cache);
    directory_behind_squid: Directory, Some(Host::squid_cache);
    directory_behind_varnish: Directory, Some(Host::varnish);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn node_compresses_an_archive_once_and_collects_the_copy_with_it() {
    let Site { club, .. } = &Site::new(Origin::Node, None, Guard::None, false);
    club.ok(r#"path=archives/$(alice -q build -f own later --share | cut -c5-56).zst
        copy() { stat -c '%i %y' alice/compressed/*$(basename $path .zst)/best; }
        ask $path; first=$(copy); ask $path; [ "$(copy)" = "$first" ]
        zstdcat body | cmp - <(curl -s $FRONT/${path%.zst})

        alice node stop; alice store gc; if copy; then false; fi"#);
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn page_of_another_origin_can_send_the_token() {
    let Site { club, .. } = &Site::new(Origin::Node, None, Guard::Token, false);
    club.ok("[ $(ask heads -X OPTIONS) = 204 ]; header access-control-allow-headers")
        .has("authorization");

    let access = ReadAccess::read(&club.sandbox.project().join("alice"));
    let ReadAccess::Group(secret) = access else { panic!("the group is public") };
    club.ok(&format!(
        "[ $(ask heads -H 'Authorization: bearer {}') = 200 ]; header cache-control",
        secret.login()
    ))
    .has("private");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn bucket_behind_a_login_marks_its_files_as_private() {
    let club = Club::new(Host::minio());
    club.found();
    let caching = "curl -sI $URL/$to/$(archive app) | grep -i ^cache-control";
    club.ok(&format!("to=alice; {caching}")).has("immutable").lacks("public");
    club.ok(&format!("to=guarded; ASSIZE_LOGINS=\"$URL word\" alice push $DEST/$to; {caching}"))
        .has("private");
}
