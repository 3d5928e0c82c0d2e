//! Feeds that are too long to download for one package. In format 2, a mirror has each as one file.

use std::ops::Range;

use node::mirror::index;
use protocol::{id::NarHash, statement::Body};

use super::{club::Club, servers::Host};

on_each_host!(light_client_misses_no_dissent);

pub(super) fn grow(club: &Club, actions: Range<u64>) {
    let carol = club.machine("carol");
    let key = node::key::Keys::new(carol.sandbox.home()).load().unwrap().unwrap();
    carol
        .store()
        .append_signed(&key, node::attest::now(), actions.map(tests::inside::attestation))
        .unwrap();
}

fn light_client_misses_no_dissent(club: &Club) {
    club.found_with("--format 2")
        .ok("for who in alice bob; do delete $who/heads; delete $who/$(feed carol); done
        change --remove $URL/{alice,bob}; alice --json push $DEST/carol | jq -r .data.link >link");
    grow(club, 0..9000);
    club.lie("carol");
    club.ok("push carol; join dave; dave why app; dave attest list carol | wc -l | grep -x 0")
        .has("carol: agrees")
        .lacks("warning");
    club.ok("dave why --offline app").has("carol: agrees");
    club.exits(10, "dave fetch --offline b").has("cannot get some votes of carol");
    club.exits(10, "get carol/$(feed carol) >real; LC_ALL=C sed s/wasmtime/wasmtimo/g real >forged; put carol/$(feed carol) forged; dave fetch b")
        .has("a block has another hash");
    club.exits(11, "put carol/$(feed carol) real; dave fetch b");

    club.ok("path=carol/indexes/$(basename $(feed carol)); get $path >index; printf x | dd of=index bs=1 seek=9000 conv=notrunc; put $path index");
    club.exits(11, "erin join $(cat link) -y; erin fetch b").has("sent an invalid `indexes/");

    // The retraction is first in the tail, and then in the next index.
    club.ok("carol attest retract 9005; push carol; dave fetch b");
    grow(club, 9000..17_500);
    club.ok(
        "push carol; dave fetch b; carol key rotate; carol group build b; push carol; dave why b",
    )
    .has("carol: agrees")
    .lacks("warning");
    club.ok("dave attest list carol | wc -l | grep -x 0; dave audit list; [ $(dave attest list carol | wc -l) -gt 17500 ]");
    club.ok("change; alice -q push $DEST/carol; push carol; delete carol/group/3; dave group show")
        .has("carol: stale");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn whole_feed_arrives_without_ranges_and_despite_a_slow_mirror() {
    let club = Club::new(Host::nginx("max_ranges 0; location ~ /alice/feeds { limit_rate 8k; }"));
    grow(club.found_with("--format 2"), 0..12_000);
    club.ok("push carol; carol -q push $DEST/alice; join dave; dave why a")
        .has("carol: agrees")
        .lacks("warning");
    grow(&club, 12_000..12_001);
    club.ok("push carol; dave why a").has("carol: agrees").lacks("warning");
}

/// Dave has an excerpt of Carol's feed.
fn light_club() -> Club {
    let club = Club::new(Host::nginx(""));
    grow(club.found_with("--format 2"), 0..9000);
    club.ok("push carol; join dave; dave attest list carol | wc -l | grep -x 0");
    club
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn excerpt_leads_to_the_branch_that_has_ended_a_split() {
    let club = light_club();
    club.ok("for draft in lost kept; do alice group draft $draft >$draft; alice -q group sign $draft -y; done
        dave join lost -y; alice join kept -y; carol join kept -y");
    club.ok("dave group show").has("lost, version 2");

    club.ok("change; carol join club.group -y; push carol");

    club.ok("dave group show").has("kept, version 3");
    club.ok("dave fetch a; dave attest list carol | wc -l | grep -x 0");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn many_claims_about_one_action_need_the_whole_feed() {
    let club = light_club();
    (0..33).for_each(|_| grow(&club, 0..256));
    club.ok("push carol; dave fetch a; [ $(dave attest list carol | wc -l) -gt 17000 ]");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn export_is_complete_or_fails() {
    let club = light_club();
    club.exits(20, "get carol/$(feed carol) >real; delete carol/$(feed carol); dave attest export carol -o all").has("only a part");
    club.ok("put carol/$(feed carol) real; dave attest export carol -o all; [ $(wc -c <all) -ge $(wc -c <real) ]");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn fork_before_a_later_checkpoint_is_proved() {
    let club = light_club();
    let home = club.machine("carol").sandbox.home().to_owned();
    club.ok(&format!("cp -a {home:?} before"));
    club.lie("carol");
    club.exits(11, "push carol; dave fetch b");
    club.ok(&format!(
        "rm -rf {home:?}; mv before {home:?}; delete carol/heads; delete carol/$(feed carol)"
    ));
    grow(&club, 9000..17_500);
    club.ok("carol attest publish --force; push carol; dave group show")
        .has("carol: cannot vote: equivocated");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn false_index_or_withheld_block_does_not_block_the_others() {
    let club = Club::new(Host::nginx(""));
    club.found_with("--format 2").ok(
        r#"echo '{"dissent": "alarm"}' >alarm.json; change --policy alarm.json; push alice; bob join --yes; push bob carol"#,
    );
    grow(&club, 0..9000);
    club.lie("carol");
    {
        let carol = club.machine("carol");
        let store = carol.store();
        let key = node::key::Keys::new(carol.sandbox.home()).load().unwrap().unwrap();
        let feed = Vec::from_iter(store.statements(&key.attester(), 0).map(Result::unwrap));
        let mut file = index::write(&feed);
        // The label, the count, all earlier blocks and a length come before the hash of the last block.
        file[15 + 4 + feed.len() / 256 * 36 + 4] ^= 1;
        let Some(Body::Release(mut checkpoint)) = index::checkpoint(&feed) else {
            panic!("none is due")
        };
        checkpoint.source.nar = NarHash::from_archive(&file);
        store.append_signed(&key, node::attest::now(), [Body::Release(checkpoint)]).unwrap();
        club.sandbox.write("index", file);
    }
    club.ok("push carol; put carol/indexes/$(basename $(feed carol)) index; join dave; join erin");
    club.ok("dave fetch b")
        .has("carol has signed a false index")
        .has("ALARM: carol")
        .lacks("the mirror");
    club.ok("dave fetch b; [ $(dave attest list carol | wc -l) -gt 9000 ]");
    club.ok("delete carol/$(feed carol); erin fetch b").has("cannot get some votes of carol");
}

#[test]
#[ignore = "run `.ci/test tests/groups`"]
fn light_client_misses_no_dissent_in_segments() {
    let club = Club::new(Host::nginx(""));
    grow(club.found(), 0..4000);
    club.lie("carol");
    grow(&club, 4000..9000);
    club.ok("push carol; join dave; join erin; dave why app; dave attest list carol | wc -l | grep -x 0").has("carol: agrees").lacks("warning");
    club.exits(11, "dave fetch b");

    club.exits(10, "delete carol/$(feed carol).15; erin fetch b")
        .has("cannot get some votes of carol");
    club.exits(20, "erin attest export carol -o all").has("only a part");
}
