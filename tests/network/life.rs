//! Follows groups of real nodes from their founding on. These tests need no further tools.

use node::key::{KeyFile, Keys};
use protocol::secret::Secret;

use crate::groups::{club::Club, servers::Host};

/// Lets Alice found a group with her node, and saves the link.
pub(crate) fn found(options: &str) -> Club {
    let club = Club::new(Host::plain());
    club.ok(&format!(
        "alice --json group start club --as alice --packages set --yes {options} | field link >link"
    ));
    club
}

#[test]
fn nodes_supply_a_user_report_a_liar_and_go_on_without_her() {
    let club = found("--member bob=$(bob key show) carol=$(carol key show)");
    club.ok("alice node start; eventually grep built alice/node.log; join dave");
    club.exits(10, "dave fetch b");

    // The second vote makes a quorum, and stays when its node has gone.
    club.ok("join bob; bob node start; dave fetch app a b --dry-run --wait 300; bob node stop");
    club.exits(42, "dave install app; dave why app; dave/bin/app")
        .has("alice and bob got the same bytes");
    club.ok("dave --json store ls").has(r#""data":[]"#);

    club.ok("join carol; carol fetch a; echo '{ watch: { secondsPerDay: 0 },
        network: { listen: [\"/ip4/127.0.0.1/tcp/0\"], mdns: false } }' >carol/config.jsonnet");
    club.lie("carol");
    club.ok("carol node start; eventually eval 'alice node status | grep ≠'; alice node status")
        .has("bob, self ≠ carol");
    club.exits(11, "dave fetch b").has("`b` is disputed");
    club.ok("dave audit diff b").has("+++ out (carol").has("-second").has("+first");
    club.ok("dave audit reproduce b")
        .has("bob: got the same result")
        .has("carol: got a different result");

    club.exits(11, "alice group change --remove carol --yes; join erin; erin fetch b --wait 300");
    club.ok("bob node start; eventually eval 'bob join --yes | grep \"version 2\"'; eventually erin fetch b -o b; cat b/text").has("second");
    club.ok("erin trust list").has("bob").lacks("carol");
}

#[test]
fn private_group_serves_only_the_holders_of_its_current_link() {
    let club = found("--private");
    club.ok("alice node start; eventually grep '; 0 left' alice/node.log; join dave; dave fetch a");

    // Erin knows the node, the key and the recipe, and lacks only the end of the link.
    club.exits(20, "link=$(cat link); erin join ${link%.*} --yes").has("no node in the link");
    club.ok("ticket=$(alice -q peer invite); erin peer add $ticket; erin trust add alice $ticket");
    club.exits(20, "erin fetch -f set a --policy one --wait 300").has("is absent");

    club.ok("alice --json group change --private --yes | field link >link");
    // Depending on the statements that Dave gets in time, the package is pending or absent.
    club.ok("! dave fetch b").has("current link");
    club.ok("join dave; dave fetch b -o b; cat b/text").has("second");
}

#[test]
fn new_secret_reaches_members_by_their_keys_and_shuts_out_everyone_else() {
    let club = found("--private --member bob=$(bob key show) carol=$(carol key show)");
    club.ok("cp link link.dave; alice node start
        for who in bob carol dave; do join $who; $who node start; done
        dave fetch a --wait 300; eventually grep '; 0 left' bob/node.log; dave -q peer invite >dave.ticket");

    club.ok("alice group change --remove carol --yes").has("add `--private` to void it");
    club.ok("sed -i s/first/later/ set/build.jsonnet
        alice --json group change --private --packages set --delay 0s --yes | field link >link
        eventually eval 'bob group show --offline | grep \"version 3\"'
        join erin; erin fetch a -o a --wait 300; cat a/text")
        .has("later");
    club.ok("carol group show").has("group     club").lacks("club, version 3");

    // Dave's node cannot get the new version. It must not go on serving the holders of the old link.
    club.ok("link=$(cat link.dave); old=assize://$(cat dave.ticket)#${link#*#}
        eventually grep '\"announced\": 3' dave/admission.json
        eventually eval 'rm -rf job1/group.json; ! job1 join $old --yes'");
}

#[test]
fn routine_output_has_no_secret_and_links_name_only_listed_nodes() {
    let club = found("--private");
    club.ok("alice node start; join dave; dave node start; dave install app
        mkdir project; cd project; dave use app --yes");
    let secret = club.ok("sed 's/.*[.]//' link").text;

    club.ok("alice group show; alice group build; alice node status; alice doctor || true; cat project/assize-tools* || true")
        .lacks(secret.trim());
    club.ok("alice group show --link").has(secret.trim());
    club.ok("alice --json group show | field link").has(secret.trim());
    let nodes = club.ok("{ dave group show --link; grep -rh assize:// project; } | grep -o 'peer:[a-z2-7]*' | sort -u").text;
    assert_eq!(nodes.lines().count(), 1, "{nodes}");
}

#[test]
fn node_publishes_to_a_mirror_but_keeps_unshared_builds() {
    let club = found("--node self --mirror $URL/alice --push $DEST/alice");
    club.ok("cp -r set mine; sed -i s/first/unshared/ mine/build.jsonnet; alice build -f mine a
        alice node start; eventually grep '; 0 left' alice/node.log; join dave");
    club.exits(10, "dave fetch -f mine a");

    club.ok("bob trust add alice $(alice key show)
        for name in a b app; do eventually test -e $DEST/alice/$(archive $name); done
        eventually eval 'bob attest import $DEST/alice/$(feed alice) && [ $(bob attest list alice | wc -l) = $(alice attest list self | wc -l) ]'
        alice node stop; [ ! -e $DEST/alice/$(archive '-f mine a') ]");
    club.exits(42, "join erin; erin install app; erin/bin/app").lacks(" built");
}

#[test]
fn diagnostics_show_the_work_of_a_node_and_no_secret() {
    let club = found("--private");
    club.ok("export ASSIZE_LOG=trace; exec 2>>commands.log
        for who in alice dave; do $who group login $URL/alice <<<t0ken-of-mirror; done
        alice node start; eventually grep '; 0 left' alice/node.log
        join dave; dave fetch a; alice -q dashboard >url
        ASSIZE_LOG= alice group change --mirror $URL/alice --yes 2>&1; dave fetch b");

    let log = club.ok("cat alice/node.log*");
    log.has(" libp2p_swarm: ")
        .has("building for the group package=\"app\"")
        .has("a peer requests a compressed archive");
    club.ok("cat commands.log").has("debug net::driver::dials: dialling").has("requesting a file");

    let all = club.ok("cat alice/node.log* commands.log");
    all.lacks("t0ken-of-mirror").lacks(club.ok("sed 's/.*=//' url").text.trim());

    let keys = Keys::new(&club.sandbox.project().join("alice"));
    let Some(KeyFile::Plain(signing)) = keys.load().unwrap() else { panic!("no secret key") };
    let Secret(group) = Secret::from_text(club.ok("sed 's/.*[.]//' link").text.trim()).unwrap();
    for bytes in [group, signing.to_bytes(), keys.node().unwrap().to_bytes()] {
        all.lacks(&Secret(bytes).to_text())
            .lacks(&blake3::Hash::from(bytes).to_hex())
            .lacks(format!("{bytes:?}").trim_matches(['[', ']']));
    }

    club.ok("dave fetch a").lacks("dialling");
    club.ok("ASSIZE_LOG='DEBUG, libp2p=off' dave --json fetch a")
        .has(r#""kind":"diagnostic""#)
        .lacks("libp2p_");
    club.exits(2, "ASSIZE_LOG=verbose dave fetch a").has("`verbose` is neither a level nor a part");
    club.exits(2, "ASSIZE_LOG=h2=trace dave fetch a");
}
