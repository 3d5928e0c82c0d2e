//! The front end of the machine: shows its events on stderr, and asks for the passphrase.

use std::{
    collections::BTreeSet,
    path::Path,
    pin::Pin,
    sync::{Arc, Mutex, Once},
};

use node::{
    driver::NodeEvent,
    eval::BUILD_FILE,
    machine::{
        Event, Frontend,
        notice::{BuildReason, Notice, Recipe},
    },
    realise::Observer,
    release::Judged,
    shell::quote,
};
use protocol::{id::ActionId, plain::escape_line};
use report::{
    exit::{CliError, Code},
    group,
    installed::FIRST_USE,
    network::Log,
    notices::{self, Message, Weight},
    output::{self, Style},
    progress::{Display, Meter},
    releases, verdict,
};
use store::StoreEvent;

use crate::{confirm, passphrase};

pub(crate) struct Terminal {
    pub(crate) json: bool,
    pub(crate) quiet: bool,
}

impl Frontend for Terminal {
    #[allow(clippy::too_many_lines, reason = "one arm for each event")]
    fn notify(&self, event: Event<'_>) {
        let text = match event {
            Event::Interrupted => {
                output::print_error("interrupted");
                // Worker processes exit when this process does.
                std::process::exit(130)
            }
            Event::Store(event) => return self.tell_store_event(&event),
            Event::Node(event) => return self.tell_node_event(event),
            Event::HiddenSettings { keys, user, own } => return self.tell_hidden(keys, user, own),
            Event::ReleaseJudged { label, judged } => return self.tell_judged(label, judged),
            Event::Mirror(fault) => return self.warn_once(group::fault(fault)),
            Event::Standing(standing) => {
                return group::warnings(standing)
                    .into_iter()
                    .for_each(|warning| self.warn_once(warning));
            }
            // `Notice::GroupNews` follows, and also knows the packages.
            Event::GroupChanged { .. } => return,
            Event::VotesUnavailable { key, name } => {
                let voter = name.map_or(key.to_string(), ToString::to_string);
                return self
                    .warn_once(format!("cannot get some votes of {voter}, which may be dissents"));
            }
            Event::PeersDown(names) => return self.warn_once(report::network::unreachable(names)),
            Event::Incomplete(source, gap) => {
                let command = report::checkout::remedy(gap);
                let source = output::plain(&source.to_string_lossy()).to_string();
                return self.warn_once(format!(
                    "`{source}` lacks files of its commit, so it has another hash; run `{command}`"
                ));
            }
            Event::CompilerMissing(name) => {
                return self.warn_once(format!(
                    "the compiler `{name}` is not in the store, and no registry has it"
                ));
            }
            Event::WillBuild { name, cost } => {
                format!(
                    "`{name}` is built here, which takes {}; {FIRST_USE}",
                    report::installed::cost(cost)
                )
            }
            Event::NotChecked { name, cause } => output::plain(&format!(
                "cannot check `{name}`: {}",
                CliError::from_error(Code::Failed, cause).summary().0
            )),
            Event::BuildersNeedNode => {
                return self.warn_once(
                    "your builders are not asked; run `assize node start` first".into(),
                );
            }
            Event::ClusterRefuted(name) => {
                return self.warn_once(format!(
                    "the cluster got other outputs for `{name}`; all its results are now discarded"
                ));
            }
            Event::NotSynced => {
                "the node has not received all statements yet, so some may be missing".into()
            }
            Event::Migrating => {
                "upgrading the store: signed builds stay public, and new builds need `--share`"
                    .into()
            }
            Event::NotMigrated(error) => {
                let (cause, _) = CliError::from_error(Code::Failed, error).summary();
                format!("note: the store will be upgraded later: {cause}")
            }
            Event::Trace(line) => format!("{} {}", Style::Dim.paint("trace:"), output::plain(line)),
            Event::ShadowsRelease(name) => {
                return self.insist(format!(
                    "using `{name}` from `./{BUILD_FILE}`; for the signed release, add `--builtin`"
                ));
            }
            Event::ShadowsBuiltin(name) => {
                return self.insist(format!(
                    "using `{name}` from `./{BUILD_FILE}`; for the built-in `{name}`, add `--builtin`"
                ));
            }
            Event::Omitted(paths) => report::network::omitted(paths),
            Event::Unpacked(notice) => format!("note: {}", output::plain(notice)),
            Event::DownloadingSet(name) => format!("downloading the package set `{name}`"),
            Event::KeptNewerSet { name, origin } => format!(
                "kept `{name}`, because only an older version is known here; \
                 `assize add {name} {}` uses that one",
                quote(&origin.to_string())
            ),
            Event::FetchNotEditable(location) => format!(
                "skipped {location}: its version and its hash are not unique string literals"
            ),
            Event::NotUpgradable(name) => format!(
                "skipped `{name}`, which comes from a release file; \
                 install a newer file to upgrade it"
            ),
            Event::Retracted(action) => format!("skipped {action}, because it was retracted"),
            Event::Alarm { action, verdict } => verdict::line(&action.to_string(), verdict),
        };
        self.tell(&text);
    }

    fn building(&self, packages: &[String]) -> Arc<dyn Observer> {
        Display::start(packages, self.quiet, self.json)
    }

    fn compiling(&self, name: &str, bytes: usize) -> Box<dyn FnMut(u8)> {
        Box::new(Meter::compiling(name.into(), bytes, self.quiet, self.json))
    }

    fn passphrase(&self) -> Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
        Ok(passphrase::passphrase(false)?)
    }

    fn admin_passphrase(&self) -> Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
        Ok(passphrase::admin_passphrase(false)?)
    }

    fn knows_passphrase(&self) -> bool {
        passphrase::has_passphrase_file()
    }

    fn interruption(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(async {
            if let Ok(mut ctrl_c) = platform::ctrl_c::CtrlC::listen() {
                ctrl_c.pressed().await;
            }
        })
    }

    fn notice(&self, notice: Notice<'_>) {
        // A command that mentions a waiting set may have adopted it a moment before.
        static TOLD: Mutex<BTreeSet<protocol::id::NarHash>> = Mutex::new(BTreeSet::new());
        if let Notice::GroupNews { updates, .. } = notice
            && let Ok(mut told) = TOLD.lock()
        {
            told.extend(updates.iter().map(|update| update.nar));
        }
        if let Notice::SetUpdate(update) = notice
            && TOLD.lock().is_ok_and(|mut told| !told.insert(update.nar))
        {
            return;
        }
        for Message { weight, text } in notices::describe(&notice) {
            let text = escape_line(&text);
            match weight {
                Weight::Note => self.tell(&text),
                Weight::Warning => self.warn_once(text),
                Weight::Risk => self.insist(text),
                Weight::Doubt(action) => self.doubt_once(action, text),
            }
        }
    }

    fn also_failed(&self, failed: &node::realise::Failed) {
        report::exit::execution_error(failed).print(self.json);
    }

    fn offer_recipe(&self, recipe: &Recipe) {
        let request = format!("The build needs `{}`. Assize can make it now:", recipe.name);
        let details = ["its own recipe runs outside the sandbox".into()];
        if confirm::ask(self.json, &request, &details).is_ok()
            && let Err(error) = crate::recipe::run(recipe)
        {
            error.print(self.json);
        }
    }

    fn accepts_lag(&self, lag: &node::lag::Lag) -> bool {
        // A script says `--yes` as a matter of course, and must still get a fix that it can build.
        if confirm::HAS_AGREED.get() == Some(&true) {
            return lag.is_broken();
        }
        let mut details = vec![escape_line(&notices::behind(lag))];
        if !lag.is_broken() {
            details.push("If you decline, this machine builds the new version.".into());
        }
        confirm::ask(self.json, "using an earlier version needs your consent", &details).is_ok()
    }

    fn accepts_build(&self, seconds: f64, reasons: &[BuildReason]) -> bool {
        let time =
            output::duration(std::time::Duration::try_from_secs_f64(seconds).unwrap_or_default());
        let request =
            format!("building takes up to {time} of CPU time in all, and is needed because");
        let mut reasons = Vec::from_iter(
            reasons.iter().map(|reason| escape_line(&notices::build_reason(reason))),
        );
        reasons.dedup();
        if confirm::can_ask(self.json) && confirm::HAS_AGREED.get() != Some(&true) {
            return confirm::ask(self.json, &request, &reasons).is_ok();
        }
        self.tell(&format!("{request} {}", reasons.join(", and ")));
        true
    }
}

impl Terminal {
    /// Prints a warning that even `--quiet` does not hide.
    fn insist(&self, text: String) {
        Self { quiet: false, ..*self }.warn_once(text);
    }

    fn doubt_once(&self, action: ActionId, text: String) {
        static TOLD: Mutex<BTreeSet<ActionId>> = Mutex::new(BTreeSet::new());
        if TOLD.lock().is_ok_and(|mut told| told.insert(action)) {
            self.insist(text);
        }
    }

    fn tell(&self, text: &str) {
        output::tell(self.quiet, self.json, text);
    }

    /// Prints each warning once, although a long command asks the mirrors many times.
    fn warn_once(&self, text: String) {
        static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
        if TOLD.lock().is_ok_and(|mut told| told.insert(text.clone())) {
            self.tell(&format!("{}: {text}", Style::Busy.paint("warning")));
        }
    }

    fn tell_store_event(&self, event: &StoreEvent<'_>) {
        match event {
            StoreEvent::Waiting { pid: Some(pid) } => {
                self.tell(&format!("waiting for process {pid}, which has the store open"));
            }
            StoreEvent::Waiting { pid: None } => self.tell("waiting for the store"),
            StoreEvent::Suspended { pid } => self.tell(&format!(
                "waiting for process {pid}, which is suspended; run `kill -CONT {pid}` to continue it"
            )),
            StoreEvent::CollectingGarbage => self.tell("waiting for garbage collection"),
            StoreEvent::Repaired(notices) => self.tell_repairs(notices),
        }
    }

    /// Prints the problems that were found and repaired in the store.
    pub(crate) fn tell_repairs(&self, notices: &[store::Notice]) {
        // A newer version may have written thousands of records.
        let (unknown, others): (Vec<_>, Vec<_>) =
            notices.iter().partition(|notice| matches!(notice, store::Notice::UnknownFact { .. }));
        if !unknown.is_empty() {
            let records = output::count(unknown.len(), "record");
            self.tell(&format!("the journal has {records} of a newer version, which this version keeps but cannot use"));
        }
        // On a full disk, each opening of the store rebuilds the index.
        static INDEX_TOLD: Once = Once::new();
        for notice in others {
            let tell = || self.tell(&format!("{}: {notice}", Style::Busy.paint("repaired")));
            match notice {
                store::Notice::IndexRebuilt { .. } => INDEX_TOLD.call_once(tell),
                _ => tell(),
            }
        }
    }

    fn tell_hidden(&self, keys: &[String], user: &Path, own: &Path) {
        static TOLD: Once = Once::new();
        let [user, own] = [user, own].map(Path::display);
        let keys = keys.join("`, `");
        TOLD.call_once(|| {
            self.tell(&format!(
                "note: ignoring `{keys}` in `{user}`, because the store has `{own}`"
            ))
        });
    }

    fn tell_node_event(&self, event: &NodeEvent) {
        if let NodeEvent::Equivocation { .. }
        | NodeEvent::Warning { .. }
        | NodeEvent::Banned { .. } = event
        {
            Log { json: self.json, quiet: true, file: None }.write_event(event);
        }
    }

    fn tell_judged(&self, label: &str, judged: &Judged) {
        self.tell(&format!("{label} was {}", releases::reproduced_by(judged)));
        releases::objections(judged).for_each(|line| self.tell(&line));
        if !judged.resolution.is_complete() {
            self.tell(
                "your policy does not accept the signed release, so it is built from its sources",
            );
        }
    }
}
