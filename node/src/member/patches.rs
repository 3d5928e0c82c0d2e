//! Prepares the patches for a package that a member has just finished (SPEC §18.6). They then exist
//! before the report does that leads users to the package.

use std::collections::BTreeMap;

use protocol::{id::NarHash, output::Output};
use store::compression::may_be_patched;
use sync::{GroupClient, Reports};
use trust::{
    group::PackageSet,
    results::{
        Details, SignedResult,
        page::{self, NewPages},
        table,
    },
};

use super::Member;
use crate::machine::Result;

/// An archive, and the one that it replaces.
struct Pair {
    new: Output,
    base: Output,
}

pub(super) fn prepare(
    member: &Member,
    set: &PackageSet,
    name: &str,
    details: &Details,
) -> Result<()> {
    let earlier = earlier_sets(member, set)?;
    if earlier.is_empty() {
        return Ok(());
    }

    // A job begins with an empty store. Any other member has kept the versions that it has built.
    let call = if member.is_diskless() { member.call.clone() } else { member.call.within_store() };
    let client = call.read_only_view(&member.group).client()?;
    let reports = client.reports(&member.store)?;

    let mut pages = NewPages::default();
    let page = pages.add(details);
    let mut pairs = Vec::new();
    for old_set in earlier {
        // Users who check the full graph download the set too.
        pairs.push(Pair { new: set.archive(), base: old_set.archive() });

        let Some((old_page, old)) = earlier_result(&reports, &old_set.nar, name) else { continue };
        pairs.push(Pair { new: page, base: old_page });

        let (Some(new), Some(old)) = (details.steps.last(), old.steps.last()) else { continue };
        for (output, new) in &new.outputs {
            pairs.extend(old.outputs.get(output).map(|base| Pair { new: *new, base: *base }));
        }
    }

    pairs.retain(|Pair { new, base }| new != base && may_be_patched(new.size, base.size));
    if pairs.iter().any(|pair| pair.new == page) {
        reports.pages.keep(&pages)?;
    }

    pairs.retain(|pair| member.store.contains(&pair.new.nar));
    download_bases(member, &client, &pairs)?;
    for Pair { new, base } in pairs {
        member.store.prepare_patch(&new.nar, &base.nar)?;
    }
    Ok(())
}

/// Returns the sets before `set` for which the members keep their results.
fn earlier_sets(member: &Member, set: &PackageSet) -> Result<Vec<PackageSet>> {
    let listed = &member.group.terms().packages;
    let from_here = Vec::from_iter(listed.iter().skip_while(|other| other.nar != set.nar));

    let mut sets = member.call.offline_client().reported_sets(&member.group)?;
    sets.retain(|other| from_here.iter().all(|later| later.nar != other.nar));
    Ok(sets)
}

/// Returns the first available entry for a name, with its page. A false one only wastes a patch.
fn earlier_result(reports: &Reports, set: &NarHash, name: &str) -> Option<(Output, Details)> {
    reports.tables(set).find_map(|table| {
        let found = table::find(&|pages| reports.pages.load(pages), &[(table.first, name)]);
        let entry: SignedResult = serde_json::from_value(found.into_iter().next()?.ok()??).ok()?;
        Some((entry.details, page::parse(&reports.pages.load_details(entry.details)?)?))
    })
}

fn download_bases(member: &Member, client: &GroupClient, pairs: &[Pair]) -> Result<()> {
    let missing = pairs.iter().filter(|pair| !member.store.contains(&pair.base.nar));
    let missing = BTreeMap::from_iter(missing.map(|pair| (pair.base.nar, pair.base.size)));
    if member.is_diskless() && !missing.is_empty() {
        // A base that does not arrive gets no patch.
        let _ = client.download(&member.store, &missing, |_, _| {})?;
    }
    Ok(())
}
