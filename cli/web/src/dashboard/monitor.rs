//! The state of a node's store, key and rebuilder, for the dashboard, `/health` and `/metrics`.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use node::{Machine, attest, control, machine::Call, running};
use platform::files::free_space;
use report::{
    conditions::{self, Condition, Kind},
    exit::CliError,
};
use store::Store;
use trust::{key_status::Invalidation, roster::SELF};

use super::{
    Live,
    board::{Board, Catalogue},
    inventory::Inventory,
    results::outcome_name,
    scanner::Scanner,
};

/// Maximum pause between two rounds of verdicts on packages. Only the first round is slow.
const VERDICTS_PAUSE_MAX: Duration = Duration::from_secs(30);

/// One metric of `/metrics`.
struct Gauge {
    name: &'static str,
    help: &'static str,
    /// A gauge without a value is left out.
    value: Option<u64>,
}

fn gauge(name: &'static str, help: &'static str, value: Option<u64>) -> Gauge {
    Gauge { name, help, value }
}

pub struct Monitor {
    call: Call,
    pub(super) store: Arc<Store>,
    pub(super) board: Scanner<Board>,
    pub(super) catalogue: Scanner<Catalogue>,
    pub(super) inventory: Scanner<Inventory>,
    pub live: Live,
}

impl Monitor {
    pub fn start(machine: Machine, store: Arc<Store>) -> Arc<Self> {
        Self::with_call(machine.default_call(), store)
    }

    /// Like [`Monitor::start`], on the terms of a call.
    #[doc(hidden)]
    pub fn with_call(call: Call, store: Arc<Store>) -> Arc<Self> {
        let shared = || (call.clone(), store.clone());
        let board = {
            let (call, store) = shared();
            let is_first = AtomicBool::new(true);
            Scanner::start(VERDICTS_PAUSE_MAX, move |show| {
                Board::take(&call, &store, is_first.swap(false, Ordering::Relaxed).then_some(show))
            })
        };
        let catalogue = {
            let (call, store) = shared();
            Scanner::start(VERDICTS_PAUSE_MAX, move |show| Catalogue::take(&call, &store, show))
        };
        let inventory = {
            let (call, store) = shared();
            Scanner::start(Duration::MAX, move |_| Inventory::take(&call, &store))
        };
        Arc::new(Self { call, store, board, catalogue, inventory, live: Live::default() })
    }

    /// Returns the reason why this machine's new statements do not count, if there is one.
    fn own_invalidation(&self) -> Result<Option<Invalidation>, CliError> {
        if !self.call.machine.keys().path().exists() {
            return Ok(None);
        }
        Ok(attest::invalidation_of_next(&self.store, &self.call.find_attester(SELF)?)?)
    }

    /// Returns the texts of `assize node status`, with the outages first.
    pub(super) fn conditions(&self) -> Vec<String> {
        conditions::list(&self.call, &self.store)
            .into_iter()
            .map(|condition| condition.text)
            .collect()
    }

    fn public_texts(&self, is_outage: bool) -> Vec<String> {
        let mut all = conditions::list(&self.call, &self.store);
        all.retain(|condition| condition.kind.is_outage() == is_outage);

        let mut texts = Vec::from_iter(all.iter().map(Condition::public_text));
        texts.dedup();
        texts
    }

    fn count_conditions(&self) -> String {
        let all = conditions::list(&self.call, &self.store);
        let mut text = header("conditions", "Matters that need the operator's attention");
        for kind in Kind::ALL {
            let count = all.iter().filter(|condition| condition.kind == kind).count();
            text += &format!("assize_conditions{{kind=\"{}\"}} {count}\n", kind.name());
        }
        text
    }

    fn gauges(&self) -> [Gauge; 4] {
        let is_invalid = !matches!(self.own_invalidation(), Ok(None));
        let running = running::list(self.store.home()).ok().map(|all| all.len() as u64);
        let waiting = self.live.activity().waiting as u64;
        [
            gauge("own_key_invalid", "1 if this machine cannot vote", Some(is_invalid.into())),
            gauge("disk_free_bytes", "Free space on the disk", free_space(self.store.home())),
            gauge("builds_running", "Executions in the node and in commands", running),
            gauge("rebuilds_waiting", "Actions in the queue of the rebuilder", Some(waiting)),
        ]
    }
}

fn inventory_gauges(inventory: &Inventory) -> [Gauge; 7] {
    let actions = |word| {
        Some(inventory.builds.iter().filter(|build| outcome_name(&build.outcome) == word).count()
            as u64)
    };
    [
        gauge("actions_accepted", "Actions with accepted outputs", actions("accepted")),
        gauge("actions_pending", "Actions with too few votes", actions("pending")),
        gauge("actions_disputed", "Actions with disputed outputs", actions("disputed")),
        gauge("actions_untrusted", "Actions without a trusted vote", actions("untrusted")),
        gauge(
            "disagreements",
            "Actions about which builders disagree",
            Some(inventory.disagreements as u64),
        ),
        gauge(
            "keys_equivocated",
            "Keys of builders that have equivocated",
            Some(inventory.equivocators as u64),
        ),
        gauge(
            "store_bytes",
            "Size of the store",
            inventory.usage.as_ref().map(|usage| usage.bytes()),
        ),
    ]
}

fn header(name: &str, help: &str) -> String {
    format!("# HELP assize_{name} {help}.\n# TYPE assize_{name} gauge\n")
}

fn encode(name: &str, help: &str, labels: &str, value: u64) -> String {
    format!("{}assize_{name}{labels} {value}\n", header(name, help))
}

impl control::Monitor for Monitor {
    fn problems(&self) -> Vec<String> {
        self.public_texts(true)
    }

    fn warnings(&self) -> Vec<String> {
        self.public_texts(false)
    }

    async fn metrics(self: Arc<Self>) -> String {
        let latest = self.inventory.latest(true).await;
        let text = tokio::task::spawn_blocking(move || {
            let inventory = latest.as_deref().and_then(|inventory| inventory.as_ref().ok());
            let version = concat!("{version=\"", env!("CARGO_PKG_VERSION"), "\"}");
            let mut text = encode("version", "Always 1", version, 1);
            for Gauge { name, help, value } in
                self.gauges().into_iter().chain(inventory.into_iter().flat_map(inventory_gauges))
            {
                text.extend(value.map(|value| encode(name, help, "", value)));
            }
            text + &self.count_conditions()
        });
        text.await.unwrap_or_default()
    }
}
