//! Decides whether a member signs a new report.

use attest::feed_checkpoint::GAP_MAX;
use trust::results::Report;

/// Number of entries after which a report is signed again, because users download all of them.
const TAIL_ENTRIES_DUE: u64 = 128;

/// The state of the member's last report.
#[derive(Debug, Clone, Copy)]
pub(super) enum Previous<'r> {
    Absent,
    /// The report is lost, or the member has since retracted a vote or changed its key.
    Invalid,
    Valid(&'r Report),
}

pub(super) fn is_due(next: &Report, previous: Previous<'_>) -> bool {
    match previous {
        // Users download a short feed anyway, so an empty report would save them nothing.
        Previous::Absent => {
            !next.tables.is_empty() || !next.accused.is_empty() || next.seq > GAP_MAX
        }
        Previous::Invalid => true,
        Previous::Valid(last) => {
            let has_news = next.tables != last.tables
                || next.disputed != last.disputed
                || next.accused != last.accused;
            has_news || next.seq > last.seq + TAIL_ENTRIES_DUE
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{id::NarHash, output::Output};

    use super::{
        Previous::{Absent, Invalid, Valid},
        *,
    };

    fn empty(seq: u64) -> Report {
        Report { seq, disputed: Some([].into()), ..Report::default() }
    }

    #[test]
    fn news_or_long_tail_makes_report_due() {
        let nar = NarHash::from_archive(b"page");
        let with_table = Report { tables: [(nar, Output { nar, size: 4 })].into(), ..empty(2) };
        let last = empty(1);

        for (next, previous, expected) in [
            (empty(GAP_MAX), Absent, false),
            (empty(GAP_MAX + 1), Absent, true),
            (with_table.clone(), Absent, true),
            (empty(2), Invalid, true),
            (with_table, Valid(&last), true),
            (Report { disputed: None, ..empty(2) }, Valid(&last), true),
            (empty(1 + TAIL_ENTRIES_DUE), Valid(&last), false),
            (empty(2 + TAIL_ENTRIES_DUE), Valid(&last), true),
        ] {
            assert_eq!(is_due(&next, previous), expected, "{next:?} after {previous:?}");
        }
    }
}
