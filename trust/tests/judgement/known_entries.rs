//! Tests of the statements that a client remembers beside a tail.

use protocol::{feed::Head, statement::Signed};
use trust::results::known::{CLAIMS_MAX, KnownEntries};

use crate::support::Feed;

/// Returns a feed of the key `b` with this many claims, which all have the outputs `digit`.
fn feed(claims: u8, digit: char) -> Feed {
    let mut feed = Feed::new("b");
    for action in 0..claims {
        feed.built(action, digit);
    }
    feed
}

fn known<'s>(statements: impl IntoIterator<Item = &'s Signed>) -> KnownEntries {
    let mut known = KnownEntries::default();
    for signed in statements {
        known.add(signed);
    }
    known
}

#[test]
fn claim_after_a_succession_is_dropped_in_either_order() {
    let succession = feed(3, '1').succeed("new");
    let (early, late) = (feed(0, '1').built(0, '1'), feed(9, '2').built(0, '2'));

    for order in [[&early, &succession, &late], [&late, &succession, &early]] {
        let known = known(order);
        assert_eq!(Vec::from_iter(known.statements()), [&succession, &early]);
        assert_eq!((known.end(), known.proven_len()), (Some(4), 4));
        assert!(known.admits(&Head::after(&succession)));
        assert!(!known.admits(&Head::after(&late)));
    }
}

#[test]
fn successions_to_a_thief_do_not_crowd_out_the_owners() {
    let thiefs = [3, 6, 12].map(|len| feed(len, '2').succeed("thief"));
    let owners = feed(9, '1').succeed("new");

    for position in 0..=thiefs.len() {
        let mut order = Vec::from_iter(&thiefs);
        order.insert(position, &owners);

        let known = known(order);
        assert!(known.has_rivals());
        assert!(known.successions().contains(&owners), "{position}");
        assert!(!known.admits(&Head::after(&owners)));
    }
}

#[test]
fn two_entries_at_one_position_prove_a_fork() {
    let first = feed(3, '1').built(7, '1');
    let mut known = known([&first]);

    assert!(known.add(&first).is_none());
    assert!(known.add(&feed(3, '1').built(7, '2')).is_some());
    assert!(known.add(&feed(4, '2').built(7, '2')).is_some());
    assert!(known.add(&feed(2, '2').built(7, '2')).is_some());
    assert!(known.statements().any(|signed| *signed == first));
}

#[test]
fn whole_copy_decides_about_the_entries_that_it_has() {
    let mut feed = feed(0, '1');
    let entries = [feed.built(0, '1'), feed.retract(0, 0), feed.built(0, '2')];
    let known = known(&entries);

    let later = known.beyond(&Head::after(&entries[0]));
    assert_eq!(Vec::from_iter(later.statements()), [&entries[1], &entries[2]]);

    let ended = Head::after(&Feed::new("b").succeed("new"));
    assert_eq!(known.beyond(&ended), KnownEntries::default());
}

#[test]
fn only_the_last_claims_are_remembered() {
    let mut feed = Feed::new("b");
    let claims = Vec::from_iter((0..=CLAIMS_MAX).map(|_| feed.built(0, '1')));
    assert!(known(&claims).statements().eq(&claims[1..]));
}
