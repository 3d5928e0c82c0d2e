//! Tests the client alone, against sources that withhold, replay and fork.

mod group;
mod memory;
mod source;
mod user;

use protocol::{id::bare, statement::Body};
use sync::{Depth, Error, Patience};
use trust::{group::GroupError, results::verdict::Doubt};

use self::{
    group::{ALICE, BOB, CAROL, Group},
    source::Source,
    user::{User, program_in},
};

/// The numbers of older votes in a feed. A user keeps only a checkpoint of the longer one.
const FEED_LENGTHS: [u16; 2] = [0, 2000];

/// Alice and Bob have built `app`.
fn agreeing_group(sources: &[&Source], older_votes: u16) -> Group {
    let mut group = Group::new(sources);
    group.lengthen(ALICE, older_votes);
    group.lengthen(BOB, older_votes);
    group.build(ALICE, "good");
    group.build(BOB, "good");

    let files = group.files();
    sources.iter().for_each(|source| source.serve(&files));
    group
}

#[test]
fn two_results_accept_a_program_and_one_does_not() {
    let source = Source::new();
    let mut group = Group::new(&[&source]);
    group.build(ALICE, "good");
    group.lengthen(BOB, 1);
    source.serve(&group.files());
    let user = User::join(&group);
    assert_eq!(user.program(), Err(Doubt::Quorum));

    group.build(BOB, "good");
    source.serve(&group.files());
    assert_eq!(user.program(), Ok(group.program("good")));
}

#[test]
fn long_feed_is_not_downloaded() {
    let source = Source::new();
    let mut group = agreeing_group(&[&source], 2000);
    let user = User::join(&group);

    assert_eq!(user.program(), Ok(group.program("good")));
    assert!(user.store.head(&group.keys[ALICE].attester()).unwrap().is_empty());
}

#[test]
fn withheld_report_hides_no_dissent() {
    for length in FEED_LENGTHS {
        let source = Source::new();
        let mut group = agreeing_group(&[&source], length);
        group.lengthen(CAROL, length);
        let report = group.build(CAROL, "other");
        source.serve(&group.files());
        source.withhold(&bare(&report.nar));

        assert_eq!(User::join(&group).program(), Err(Doubt::Withheld), "{length}");
    }
}

#[test]
fn withheld_feed_counts_once_its_end_is_announced() {
    for length in FEED_LENGTHS {
        let source = Source::new();
        let mut group = agreeing_group(&[&source], length);
        group.lengthen(CAROL, length);
        group.build(CAROL, "other");
        source.serve(&group.files());
        source.withhold(&bare(&group.keys[CAROL].attester()));

        assert_eq!(User::join(&group).program(), Err(Doubt::Withheld), "{length}");
    }
}

#[test]
fn second_source_supplies_what_the_first_withholds() {
    let (first, second) = (Source::new(), Source::new());
    let mut group = agreeing_group(&[&first, &second], 0);
    first.withhold("archives/");
    first.withhold("feeds/");

    assert_eq!(User::join(&group).program(), Ok(group.program("good")));
}

#[test]
fn replayed_files_undo_no_retraction() {
    for length in FEED_LENGTHS {
        let source = Source::new();
        let group = agreeing_group(&[&source], length);
        let old = group.files();
        let user = User::join(&group);
        assert!(user.program().is_ok());

        let vote = length.into();
        group.sign(BOB, [Body::Retract { first: vote, last: vote }]);
        source.serve(&group.files());
        assert_eq!(user.program(), Err(Doubt::Quorum), "{length}");

        source.serve(&old);
        assert_eq!(user.program(), Err(Doubt::Quorum), "{length}");
    }
}

#[test]
fn replayed_files_undo_no_version() {
    let source = Source::new();
    let mut group = agreeing_group(&[&source], 0);
    let old = group.files();
    let user = User::join(&group);

    group.chain.adopt(group.successor("second", ALICE), attest::now()).unwrap();
    source.serve(&group.files());
    assert_eq!(user.refresh().unwrap().replaced.unwrap().terms().number, 1);

    source.serve(&old);
    assert!(user.refresh().unwrap().replaced.is_none());
    assert_eq!(user.group_name(), "second");
}

#[test]
fn version_without_an_admins_signature_is_not_adopted() {
    let source = Source::new();
    let group = agreeing_group(&[&source], 0);
    let user = User::join(&group);
    source
        .state()
        .files
        .insert("group/2".into(), group.successor("stolen", BOB).to_string().into());

    assert!(user.refresh().unwrap().replaced.is_none());
    assert_eq!(user.group_name(), "club");
}

#[test]
fn fork_is_remembered_after_one_branch_is_withdrawn() {
    let (left, right) = (Source::new(), Source::new());
    let group = agreeing_group(&[&left, &right], 0);
    let user = User::join(&group);
    for (source, name) in [(&left, "left"), (&right, "right")] {
        let version = group.successor(name, ALICE).to_string();
        source.state().files.insert("group/2".into(), version.into());
    }
    assert!(matches!(user.refresh(), Err(Error::Group(GroupError::Fork(2)))));

    right.withhold("group/2");
    assert!(matches!(user.refresh(), Err(Error::Group(GroupError::Fork(2)))));
}

#[test]
fn only_a_refresh_adopts_a_version_and_it_changes_no_view() {
    let source = Source::new();
    let mut group = agreeing_group(&[&source], 0);
    let user = User::join(&group);
    let program = user.program().unwrap();
    let view = user.view();

    group.chain.adopt(group.successor("second", ALICE), attest::now()).unwrap();
    source.serve(&group.files());
    let _ = user.client.load(&user.store, Depth::WholeFeeds).unwrap();
    user.client
        .download(&user.store, &[(program.nar, program.size)].into(), |_, _| {})
        .unwrap()
        .unwrap();
    assert_eq!(user.group_name(), "club");

    let _ = user.refresh().unwrap();
    assert_eq!(user.group_name(), "second");
    assert_eq!((view.document.terms().number, program_in(&view)), (1, Ok(program)));
}

#[test]
fn download_refuses_another_archive() {
    let source = Source::new();
    let mut group = agreeing_group(&[&source], 0);
    let [good, evil] = ["good", "evil"].map(|content| group.program(content));
    let mut files = group.files();
    let path = |archive: protocol::output::Output| format!("archives/{}.zst", bare(&archive.nar));
    let original = files.insert(path(good), files[&path(evil)].clone()).unwrap();
    source.serve(&files);

    let user = User::join(&group);
    let download = || {
        let _ = user.refresh().unwrap();
        user.client.download(&user.store, &[(good.nar, good.size)].into(), |_, _| {}).unwrap()
    };
    assert!(download().is_err() && !user.store.contains(&good.nar));

    source.state().files.insert(path(good), original);
    assert!(download().is_ok() && user.store.contains(&good.nar));
}

#[test]
fn silent_source_leaves_a_listing_with_the_last_state() {
    let source = Source::new();
    let group = agreeing_group(&[&source], 0);
    let user = User::join(&group);
    let program = user.program().unwrap();
    let answered_at = user.client.answered_at().unwrap();

    source.state().is_silent = true;
    let _ = user.client.refresh(&user.store, Depth::Reports, Patience::Listing).unwrap();
    assert!(user.client.state.last().unwrap().is_cut_off());
    assert_eq!(user.client.answered_at(), Some(answered_at));
    assert_eq!(program_in(&user.client.offline().view(&user.store).unwrap().unwrap()), Ok(program));
}

#[test]
fn offline_client_asks_nothing() {
    let source = Source::new();
    let group = agreeing_group(&[&source], 0);
    let mut user = User::join(&group);
    source.state().requests.clear();

    user.client = user.client.offline();
    assert!(user.program().is_err());
    assert_eq!(source.state().requests, [""; 0]);
}

#[test]
fn two_clients_share_one_store() {
    let (first_source, second_source) = (Source::new(), Source::new());
    let mut first = agreeing_group(&[&first_source], 0);
    let mut second = Group::new(&[&second_source]);
    second.build(ALICE, "better");
    second.build(CAROL, "better");
    second_source.serve(&second.files());

    // Both groups vote on the same action, and neither counts the other's members.
    let one = User::join(&first);
    let other = one.also_join(&second);
    assert_eq!(one.program(), Ok(first.program("good")));
    assert_eq!(other.program(), Ok(second.program("better")));

    other.client.leave().unwrap();
    assert_eq!(one.program(), Ok(first.program("good")));
}
