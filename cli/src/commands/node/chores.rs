//! The periodic tasks of a running node.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use node::{
    Machine,
    driver::NodeEvent,
    machine::{Reach, Result},
};
use report::{exit::CliError, network::Log};
use store::Store;

type Chore = fn(&Machine, &Arc<Store>) -> Result<()>;

/// Each task with its interval, and the effect of its failure.
const CHORES: [(Chore, Duration, &str); 2] = [
    (stay_fresh, Duration::from_mins(1), "others get no news from this machine"),
    (
        |machine, store| machine.unattended().ask_mirrors(store),
        Duration::from_mins(10),
        "there is no news from the group",
    ),
];

pub(super) fn spawn(machine: &Machine, store: &Arc<Store>, log: &Arc<Mutex<Log>>) {
    for (chore, interval, effect) in CHORES {
        let machine = machine.clone();
        let store = store.clone();
        let log = log.clone();
        let once = move || chore(&machine, &store).err().map(|it| CliError::from(it).summary().0);
        tokio::spawn(async move {
            let mut last_error = None;
            while let Ok(error) = tokio::task::spawn_blocking(once.clone()).await {
                if let Some(reason) = error.as_ref().filter(|_| error != last_error) {
                    let warning = NodeEvent::Warning { message: format!("{effect}: {reason}") };
                    log.lock().unwrap_or_else(PoisonError::into_inner).write_event(&warning);
                }
                last_error = error;
                tokio::time::sleep(interval).await;
            }
        });
    }
}

/// Keeps this machine's votes fresh (SPEC §10.8).
fn stay_fresh(machine: &Machine, store: &Arc<Store>) -> Result<()> {
    if let Some(key) = machine.keys().load()?
        && (machine.unacknowledged(store)?.is_some()
            || node::attest::is_head_due(store, &key.attester())?)
    {
        let attester = machine.attester(machine.unlock_silently(key)?, Reach::Peers);
        if let Some(group) = machine.unacknowledged(store)? {
            attester.append(store, group.acknowledge())?;
        }
        attester.refresh_head(store)?;
    }
    Ok(())
}
