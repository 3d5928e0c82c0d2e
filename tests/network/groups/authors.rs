//! A friend installs a release from its author's mirror.

use super::club::Club;

on_each_host!(author_counts_for_one_package);

fn author_counts_for_one_package(club: &Club) {
    club.sandbox.configure("{ share: [] }");
    club.ok("alice publish -f set app; alice build --share -f set a
        alice --json push $DEST/alice --url $URL/alice | jq -r .data.releases[0] >link");
    club.ok("dave info $(cat link)").has("app 1.0").has("will be downloaded");
    club.ok("dave verify $(cat link)").has("its author suffices").has("accepted");
    club.exits(2, "dave join $(cat link)").has("assize install");
    club.exits(1, "dave install $(cat link)").has("its author alone");
    club.exits(42, "dave install $(cat link) -y; dave/bin/app")
        .lacks(" built")
        .has("installed app  1.0");
    club.ok("alice publish -f set app --version 1.1; push alice; dave upgrade")
        .has("1.0 → 1.1")
        .lacks(" built");
    club.ok("dave install $(cat link)@1.0").has("1.1 → 1.0");
    club.ok("dave trust list; dave build -f set a app")
        .has("built a ")
        .has("built plan")
        .has("built app")
        .lacks("key:");
    club.exits(4, "erin install $URL/alice/#$(bob key show)/app -y").has("no valid signed release");
    club.exits(2, "erin install $URL/alice").has("the author's key");
    club.ok("erin trust add friend $(alice key show); erin install $(cat link) -y")
        .has("friend")
        .lacks(" built");
    club.ok("alice key revoke -o revocation; alice attest import revocation; push alice");
    club.exits(4, "erin upgrade");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn vote_of_an_author_cannot_name_a_private_archive() {
    let club = Club::new(super::servers::Host::nginx(""));
    club.ok("alice publish -f set app; alice --json push $DEST --url $URL | jq -r .data.releases[0] >link
        mkdir secret; printf bin/app.wasm >secret/text; assize nar dump secret | dave store import -");
    club.ok("dave install $(cat link) -y").has("built author-");
    club.exits(
        2,
        "echo '{ network: { peersOnly: true } }' >alice/config.jsonnet; alice push $DEST",
    )
    .has("only with its peers");
}
