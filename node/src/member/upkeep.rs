//! Compares a store with the state that it works towards: the group's sets are accepted, and can be
//! downloaded. `inventory.rs` collects the facts. The node and `group build` carry out the plan.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::SystemTime,
};

use protocol::{id::NarHash, output::Output};
use store::retention::Role;

/// The part that a package set plays in its group today.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Age {
    Current,
    Waiting,
    /// One of the last few sets, which projects are likely to have locked.
    Recent,
    Old,
}

pub(crate) struct Set {
    pub(crate) archive: Output,
    pub(crate) age: Age,
    /// An old set has only the packages that users may still get.
    pub(crate) packages: Vec<Package>,
    /// The pages of the set's catalogue and tables. The current set also has those of the reports.
    pub(crate) pages: Vec<Output>,
}

/// One attribute of a set, with the archives whose hashes are known so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Package {
    pub(crate) attribute: String,
    pub(crate) outputs: Vec<Output>,
    pub(crate) sources: Vec<Output>,
    pub(crate) steps: Vec<NarHash>,
    /// The page with the details, if signed results accept the package.
    pub(crate) details: Option<Output>,
    pub(crate) is_accepted: bool,
    /// `true` if this machine has voted on every step.
    pub(crate) is_voted: bool,
    /// `true` if users get this version, because no later one is accepted.
    pub(crate) stands_in: bool,
}

/// An archive in the store.
pub(crate) struct Stored {
    pub(crate) archive: Output,
    pub(crate) keeper: Keeper,
}

/// The reason why an archive is in the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keeper {
    /// The archive must stay, for example because the store's owner has built it for themselves.
    Owner,
    Group(Role),
    /// The node has last needed the archive at this time, to repeat another builder's action.
    Rebuilder(SystemTime),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// `true` if the machine downloads for others.
    pub(crate) seeds: bool,
    /// Maximum size of all archives.
    pub(crate) bytes: u64,
    /// Maximum size of the group's sets, sources and outputs.
    pub(crate) served_bytes: u64,
    /// The part of `bytes` that only needed archives may take, so that the next build has room.
    pub(crate) headroom: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The attributes that a member must build, by their set.
    pub(crate) build: BTreeMap<NarHash, BTreeSet<String>>,
    /// The most important archive comes first.
    pub(crate) download: Vec<Output>,
    pub(crate) evict: Vec<NarHash>,
    /// `true` if the limits are too small for the archives that the store must have.
    pub(crate) lacks_room: bool,
}

impl Age {
    pub(crate) fn is_live(self) -> bool {
        matches!(self, Self::Current | Self::Waiting)
    }
}

impl Package {
    /// Returns the outputs and the sources.
    pub(crate) fn archives(&self) -> impl Iterator<Item = Output> {
        self.outputs.iter().chain(&self.sources).copied()
    }
}

impl Limits {
    pub(crate) const NONE: Self =
        Self { seeds: false, bytes: u64::MAX, served_bytes: u64::MAX, headroom: 0 };

    fn has_room(&self, size: u64, is_served: bool) -> bool {
        size <= self.bytes && (!is_served || size <= self.served_bytes)
    }

    fn take(&mut self, size: u64, is_served: bool) {
        self.bytes = self.bytes.saturating_sub(size);
        if is_served {
            self.served_bytes = self.served_bytes.saturating_sub(size);
        }
    }
}

/// Returns the archives without which a user cannot install today, or after the next set is due.
pub(crate) fn for_users(sets: &[Set]) -> Vec<Output> {
    let mut archives = Vec::new();
    for set in sets {
        let used = set.packages.iter().filter(|package| set.age.is_live() || package.stands_in);
        if set.age.is_live() || used.clone().next().is_some() {
            archives.push(set.archive);
        }
        archives.extend(used.flat_map(|package| &package.outputs));
    }
    archives
}

/// Decides what to build, download and evict, by handing out the room in order of importance.
///
/// `sets` begins with the current set, and `stored` with the newest archive. An `unavailable`
/// archive cannot be downloaded now, so no room is reserved for it.
pub(crate) fn plan(
    sets: &[Set],
    stored: &[Stored],
    unavailable: &BTreeSet<NarHash>,
    mut limits: Limits,
) -> Plan {
    let keepers = BTreeMap::from_iter(stored.iter().map(|entry| (entry.archive.nar, entry.keeper)));
    let mut plan =
        Plan { build: unfinished(sets, |nar| keepers.contains_key(nar)), ..Plan::default() };

    // The pages lead to everything else, and a member checks them even if it is no seed node.
    let pages = Vec::from_iter(sets.iter().flat_map(|set| set.pages.iter().copied()));
    let page_nars = BTreeSet::from_iter(pages.iter().map(|page| page.nar));
    let mut needed = [pages, for_users(sets)].concat();
    for set in sets.iter().filter(|set| set.age.is_live()) {
        needed.extend(set.packages.iter().flat_map(|package| &package.sources));
    }
    let needed_nars = BTreeSet::from_iter(needed.iter().map(|archive| archive.nar));

    // Sources, needed archives and the owner's archives stay, even beyond the limits.
    let mut decided = BTreeSet::new();
    for Stored { archive, keeper } in stored {
        let is_served =
            *keeper == Keeper::Group(Role::Source) || needed_nars.contains(&archive.nar);
        if is_served || *keeper == Keeper::Owner {
            plan.lacks_room |= !limits.has_room(archive.size, is_served);
            limits.take(archive.size, is_served);
            decided.insert(archive.nar);
        }
    }

    for archive in needed.into_iter().chain(optional(sets, stored)) {
        let Output { nar, size } = archive;
        if !decided.insert(nar) {
            continue;
        }

        // The headroom is set aside once, when the first optional archive comes up.
        if !needed_nars.contains(&nar) {
            limits.bytes = limits.bytes.saturating_sub(std::mem::take(&mut limits.headroom));
        }

        if let Some(keeper) = keepers.get(&nar) {
            plan.keep_or_evict(archive, *keeper, &mut limits);
            continue;
        }

        let is_wanted = limits.seeds || page_nars.contains(&nar);
        if !is_wanted || unavailable.contains(&nar) {
            continue;
        }
        if limits.has_room(size, true) {
            limits.take(size, true);
            plan.download.push(archive);
        } else if needed_nars.contains(&nar) {
            plan.lacks_room = true;
        }
    }
    plan
}

impl Plan {
    /// Gives a stored archive its room, or evicts it if too little is left.
    fn keep_or_evict(&mut self, archive: Output, keeper: Keeper, limits: &mut Limits) {
        let is_served = keeper != Keeper::Group(Role::Step);
        if limits.has_room(archive.size, is_served) {
            limits.take(archive.size, is_served);
            return;
        }

        self.evict.push(archive.nar);
        // A less important archive must not stay only because it is smaller.
        if archive.size > limits.bytes {
            limits.bytes = 0;
        }
    }
}

/// Returns the attributes that a member must build, by their set.
fn unfinished(
    sets: &[Set],
    is_stored: impl Fn(&NarHash) -> bool,
) -> BTreeMap<NarHash, BTreeSet<String>> {
    let mut attributes = BTreeMap::<NarHash, BTreeSet<String>>::new();
    for set in sets {
        for package in &set.packages {
            let is_unfinished = if set.age.is_live() {
                !package.is_voted || package.archives().any(|archive| !is_stored(&archive.nar))
            } else {
                // An earlier version needs no further votes, so only its builders replace a loss.
                package.stands_in
                    && package.is_voted
                    && package.outputs.iter().any(|output| !is_stored(&output.nar))
            };
            if is_unfinished {
                attributes.entry(set.archive.nar).or_default().insert(package.attribute.clone());
            }
        }
    }
    attributes
}

/// Returns the archives that are kept while there is room, with the most important first.
fn optional(sets: &[Set], stored: &[Stored]) -> Vec<Output> {
    let mut archives = Vec::new();

    for set in sets.iter().filter(|set| set.age == Age::Recent) {
        archives.push(set.archive);
        archives.extend(set.packages.iter().flat_map(|package| &package.outputs));
    }
    archives.extend(with_role(stored, Role::Output));

    // A step that many packages use, such as a C library, would be built again at once.
    let mut uses = BTreeMap::<NarHash, usize>::new();
    let live = sets.iter().filter(|set| set.age.is_live()).flat_map(|set| &set.packages);
    for step in live.flat_map(|package| &package.steps) {
        *uses.entry(*step).or_default() += 1;
    }

    let mut steps = Vec::from_iter(with_role(stored, Role::Step));
    steps.sort_by_key(|step| Reverse(uses.get(&step.nar)));
    archives.extend(steps);

    // A new server also gets the old sets, so that projects which have locked them can still build.
    for set in sets {
        archives.push(set.archive);
        archives.extend(set.packages.iter().flat_map(|package| &package.sources));
    }

    // A team adds a commit with every push. Its toolchain is used each time, and so goes last.
    let mut repeated = Vec::new();
    for entry in stored {
        if let Keeper::Rebuilder(used) = entry.keeper {
            repeated.push((used, entry.archive));
        }
    }
    repeated.sort_by_key(|(used, _)| Reverse(*used));
    archives.extend(repeated.into_iter().map(|(_, archive)| archive));
    archives
}

fn with_role(stored: &[Stored], role: Role) -> impl Iterator<Item = Output> {
    stored
        .iter()
        .filter(move |entry| entry.keeper == Keeper::Group(role))
        .map(|entry| entry.archive)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each archive has 10 bytes.
    fn archive(name: char) -> Output {
        Output { nar: NarHash::from_bytes([name as u8; 32]), size: 10 }
    }

    fn names(nars: impl IntoIterator<Item = NarHash>) -> String {
        nars.into_iter().map(|nar| char::from(nar.as_bytes()[0])).collect()
    }

    fn package(output: char) -> Package {
        Package {
            attribute: "tool".into(),
            outputs: vec![archive(output)],
            is_voted: true,
            ..Package::default()
        }
    }

    /// The sets `C`, `R` and `O` have the outputs `c`, `r` and `o`. `C` also has the source `S` and
    /// the step `1`.
    fn sets() -> Vec<Set> {
        let current =
            Package { sources: vec![archive('S')], steps: vec![archive('1').nar], ..package('c') };
        vec![
            Set {
                archive: archive('C'),
                age: Age::Current,
                packages: vec![current],
                pages: Vec::new(),
            },
            Set {
                archive: archive('R'),
                age: Age::Recent,
                packages: vec![package('r')],
                pages: Vec::new(),
            },
            Set {
                archive: archive('O'),
                age: Age::Old,
                packages: vec![package('o')],
                pages: Vec::new(),
            },
        ]
    }

    /// Returns the keeper that a name stands for. `(` is from an older commit than `)`.
    fn keeper(name: char) -> Keeper {
        match name {
            'A'..='Z' => Keeper::Group(Role::Source),
            'a'..='z' => Keeper::Group(Role::Output),
            '0'..='9' => Keeper::Group(Role::Step),
            '(' => Keeper::Rebuilder(SystemTime::UNIX_EPOCH),
            ')' => Keeper::Rebuilder(SystemTime::now()),
            _ => Keeper::Owner,
        }
    }

    fn stored(names: &str) -> Vec<Stored> {
        names.chars().map(|name| Stored { archive: archive(name), keeper: keeper(name) }).collect()
    }

    #[test]
    fn steps_go_before_old_outputs_and_sources_stay() {
        const ALL: &str = "21orcCROS?";
        for (present, bytes, served_bytes, download, evict, lacks_room) in [
            (ALL, 100, 100, "", "", false),
            (ALL, 99, 100, "", "2", false),
            (ALL, 80, 100, "", "12", false),
            (ALL, 70, 100, "", "o12", false),
            (ALL, 60, 100, "", "ro12", false),
            (ALL, 0, 100, "", "ro12", true),
            (ALL, 100, 70, "", "", false),
            (ALL, 100, 60, "", "o", false),
            ("", 100, 100, "CcSRrO", "", false),
            ("", 30, 100, "CcS", "", false),
            ("", 20, 100, "Cc", "", true),
            ("rR", 40, 100, "CcS", "r", false),
            ("()21orcCROS?", 110, 200, "", "(", false),
            ("()21orcCROS?", 100, 200, "", ")(", false),
        ] {
            let limits = Limits { seeds: true, bytes, served_bytes, headroom: 0 };
            let plan = plan(&sets(), &stored(present), &[].into(), limits);

            let downloaded = names(plan.download.iter().map(|archive| archive.nar));
            let found = (&*downloaded, &*names(plan.evict), plan.lacks_room);
            assert_eq!(found, (download, evict, lacks_room), "{present} {limits:?}");
        }
    }

    #[test]
    fn only_needed_archives_take_the_headroom() {
        let limits = Limits { seeds: true, bytes: 50, headroom: 30, ..Limits::NONE };
        let plan = plan(&sets(), &stored("1rR"), &[].into(), limits);

        assert_eq!(names(plan.download.iter().map(|archive| archive.nar)), "CcS");
        assert_eq!((&*names(plan.evict), plan.lacks_room), ("r1", false));
    }

    #[test]
    fn lost_version_that_users_still_get_is_built_again_by_its_builders() {
        for (present, is_voted, builds) in [("cS", true, "O"), ("cS", false, ""), ("cSo", true, "")]
        {
            let mut sets = sets();
            sets[2].packages[0].stands_in = true;
            sets[2].packages[0].is_voted = is_voted;
            let plan = plan(&sets, &stored(present), &[].into(), Limits::NONE);
            assert_eq!(names(plan.build.into_keys()), builds, "{present}");
        }
    }

    #[test]
    fn version_that_users_still_get_is_never_evicted() {
        let mut sets = sets();
        sets[2].packages[0].stands_in = true;
        let plan = plan(&sets, &stored("ro"), &[].into(), Limits { bytes: 0, ..Limits::NONE });
        assert_eq!(names(plan.evict), "r");
    }

    #[test]
    fn vote_without_its_archives_is_unfinished_work() {
        for (present, is_voted, builds) in
            [("cS", true, ""), ("cS", false, "C"), ("S", true, "C"), ("c", true, "C")]
        {
            let mut sets = sets();
            sets[0].packages[0].is_voted = is_voted;
            let plan = plan(&sets, &stored(present), &[].into(), Limits::NONE);
            assert_eq!(names(plan.build.into_keys()), builds, "{present}");
            assert_eq!(plan.download, []);
        }
    }
}
