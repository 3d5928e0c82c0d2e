//! Tails and reports that leave out what the client has already seen (SPEC §26.4).

use attest::{key::KeyFile, now};
use protocol::{
    evidence::{Evidence, MAGIC},
    feed::Head,
    id::{StatementId, bare},
    name::Name,
    statement::{Body, Signed, Statement},
};
use sync::{Depth, Patience};
use trust::results::{Report, verdict::Doubt};

use crate::{
    group::{ACTION, ALICE, BOB, CAROL, Group, succession_to},
    source::{Files, Source},
    user::User,
};

/// A position far beyond the end of every honest feed.
const FAR: u64 = 9000;

/// Signs an entry whose predecessor nobody has.
fn sign_at(key: &KeyFile, seq: u64, body: Body) -> Signed {
    let prev = StatementId::from_bytes([1; 32]);
    Statement { attester: key.attester(), seq, prev, time: now(), body }.sign(key).unwrap()
}

/// Returns the files of a mirror that has only this report and the entries after it, and all pages.
fn forged(group: &mut Group, key: &KeyFile, seq: u64, report: Report, later: &[Body]) -> Files {
    let (_, statement) = group.report_at(seq, report);
    let mut tail = vec![sign_at(key, seq, statement)];
    for body in later.iter().cloned() {
        let last = tail.last().unwrap();
        let next = Statement {
            seq: last.statement().seq + 1,
            prev: last.id(),
            body,
            ..last.statement().clone()
        };
        tail.push(next.sign(key).unwrap());
    }

    let file = |entries: &[Signed]| {
        let items = entries.iter().flat_map(|entry| Evidence::Statement(entry.clone()).to_bytes());
        Vec::from_iter(MAGIC.iter().copied().chain(items))
    };
    let mut files = group.files();
    files.retain(|path, _| path.starts_with("archives/"));
    files.insert(format!("tails/{}", bare(&key.attester())), file(&tail));
    files.insert("heads".into(), file(&tail[tail.len() - 1..]));
    files
}

/// Returns the files with which a retired key votes for a program.
fn retired_vote(
    group: &mut Group,
    key: &KeyFile,
    seq: u64,
    content: &str,
    later: &[Body],
) -> Files {
    let vote = sign_at(key, seq - 5, Group::vote(ACTION, group.outputs(content)));
    let report = group.report_with(&vote);
    forged(group, key, seq, report, later)
}

/// Alice has a long feed without results, and has rotated her key. Carol lies.
fn rotated_group(sources: &[&Source]) -> (Group, KeyFile) {
    let mut group = Group::new(sources);
    group.lengthen(ALICE, 2000);
    group.sign_report(ALICE, Group::empty_report(group.keys[ALICE].attester()));
    let retired = group.rotate(ALICE);
    group.build(CAROL, "evil");
    (group, retired)
}

#[test]
fn retired_key_has_no_vote_in_any_order() {
    for (seq, names_thief) in [(FAR, false), (FAR, true), (500, false), (500, true)] {
        for first in ["honest", "forged", "both"] {
            let [honest, evil] = [(); 2].map(|()| Source::new());
            let (mut group, retired) = rotated_group(&[&honest, &evil]);
            let later = Vec::from_iter(
                names_thief.then(|| succession_to(&retired, &KeyFile::generate().unwrap())),
            );
            let forgery = retired_vote(&mut group, &retired, seq, "evil", &later);

            let user = User::join(&group);
            match first {
                "honest" => honest.serve(&group.files()),
                "forged" => evil.serve(&forgery),
                _ => {}
            }
            assert!(user.program().is_err());

            honest.serve(&group.files());
            evil.serve(&forgery);
            assert!(user.program().is_err(), "{seq} {names_thief} {first}");
            honest.serve(&Files::new());
            assert!(
                user.program().is_err(),
                "{seq} {names_thief} {first}, without the honest source"
            );
        }
    }
}

#[test]
fn short_feed_of_a_retired_key_has_no_vote_in_the_graph() {
    let source = Source::new();
    let (mut group, retired) = rotated_group(&[&source]);
    let user = User::join(&group);
    source.serve(&group.files());
    assert!(user.program().is_err());

    let empty = Head::empty(retired.attester());
    let body = Group::vote(ACTION, group.outputs("evil"));
    let first =
        Statement { attester: retired.attester(), seq: 0, prev: empty.last(), time: now(), body };
    user.store.ingest([Evidence::Statement(first.sign(&retired).unwrap())]).unwrap();
    assert_eq!(user.store.claims(&ACTION).unwrap().len(), 2);

    let trust = user.client.trust_state(&user.store, &[]).unwrap();
    assert_eq!(trust.verdict(&ACTION, &Name::unknown()).unwrap().accepted(), None);
}

#[test]
fn retired_key_votes_while_every_source_hides_the_rotation() {
    let [honest, evil] = [(); 2].map(|()| Source::new());
    let (mut group, retired) = rotated_group(&[&honest, &evil]);
    let forgery = retired_vote(&mut group, &retired, FAR, "evil", &[]);
    let mut files = group.files();
    let carol = bare(&group.keys[CAROL].attester());
    files.retain(|path, _| path.ends_with(&carol));
    honest.serve(&files);
    evil.serve(&forgery);

    assert_eq!(User::join(&group).program(), Ok(group.program("evil")));
}

#[test]
fn earlier_vote_of_a_retired_key_counts_despite_its_later_tail() {
    for names_thief in [false, true] {
        let [honest, evil] = [(); 2].map(|()| Source::new());
        let mut group = Group::new(&[&honest, &evil]);
        group.lengthen(ALICE, 2000);
        group.build(ALICE, "good");
        group.build(BOB, "good");
        let retired = group.rotate(ALICE);

        let later = Vec::from_iter(
            names_thief.then(|| succession_to(&retired, &KeyFile::generate().unwrap())),
        );
        evil.serve(&retired_vote(&mut group, &retired, FAR, "evil", &later));
        honest.serve(&group.files());

        let user = User::join(&group);
        assert_eq!(user.program(), Ok(group.program("good")), "{names_thief}");
        let voters = user.view().reports.trust.voters().clone();
        assert!(voters.name_of(&group.keys[ALICE].attester()).is_some());
        // Only two successions are worth the whole feed.
        assert_eq!(user.store.head(&retired.attester()).unwrap().is_empty(), !names_thief);
    }
}

#[test]
fn later_report_erases_no_dissent_dispute_or_retraction() {
    for kind in ["dissent", "dispute", "retraction"] {
        let [honest, evil] = [(); 2].map(|()| Source::new());
        let mut group = Group::new(&[&honest, &evil]);
        group.build(ALICE, "good");
        honest.serve(&group.files());

        let carol = group.keys[CAROL].clone();
        let vote = sign_at(&carol, 100, Group::vote(ACTION, group.outputs("good")));
        let report = group.report_with(&vote);
        let (first, later) = match kind {
            "dissent" => (report.clone(), vec![Group::vote(ACTION, group.outputs("other"))]),
            "dispute" => (Report { disputed: Some([ACTION].into()), ..report.clone() }, Vec::new()),
            _ => (report.clone(), vec![Body::Retract { first: 100, last: 100 }]),
        };

        let user = User::join(&group);
        evil.serve(&forged(&mut group, &carol, 500, first, &later));
        _ = user.refresh().unwrap();
        evil.serve(&forged(&mut group, &carol, FAR, report, &[]));

        let expected = if kind == "retraction" { Doubt::Quorum } else { Doubt::Dispute(ACTION) };
        assert_eq!(user.program(), Err(expected), "{kind}");
        assert_eq!(User::join(&group).program(), Ok(group.program("good")), "{kind}");
    }
}

#[test]
fn dispute_is_forgotten_once_all_votes_agree() {
    let source = Source::new();
    let mut group = Group::new(&[&source]);
    group.lengthen(CAROL, 2000);
    group.build(ALICE, "good");
    group.build(BOB, "good");
    let calm = Group::empty_report(group.keys[CAROL].attester());
    group.sign_report(CAROL, Report { disputed: Some([ACTION].into()), ..calm.clone() });
    source.serve(&group.files());
    let user = User::join(&group);
    assert_eq!(user.program(), Err(Doubt::Dispute(ACTION)));

    group.sign_report(CAROL, calm.clone());
    source.serve(&group.files());
    assert_eq!(user.program(), Err(Doubt::Dispute(ACTION)));

    _ = user.client.refresh(&user.store, Depth::Votes, Patience::Normal).unwrap();
    group.lengthen(CAROL, 2000);
    group.sign_report(CAROL, calm);
    source.serve(&group.files());
    assert_eq!(user.program(), Ok(group.program("good")));
}
