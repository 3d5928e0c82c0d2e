//! Catches the panics of libp2p, which any peer may be able to cause.
//!
//! libp2p runs in two places: in the event loop, and in one task for each connection. After a panic in
//! such a task, libp2p would count the dead connection for ever.

use std::{any::Any, panic::AssertUnwindSafe, pin::Pin};

use futures::{FutureExt as _, StreamExt as _};
use libp2p::{
    Swarm,
    swarm::{Executor, SwarmEvent},
};
use tokio::sync::mpsc;

use crate::{Behaviour, BehaviourEvent};

/// Runs the tasks of a swarm, and sends the messages of their panics.
#[derive(Clone)]
pub(crate) struct Tasks(mpsc::Sender<String>);

/// Receives the panics of [`Tasks`].
pub(crate) struct Panics(mpsc::Receiver<String>);

pub(crate) fn channel() -> (Tasks, Panics) {
    // One restart ends all tasks, so further panics need no room.
    let (sender, receiver) = mpsc::channel(1);
    (Tasks(sender), Panics(receiver))
}

impl Executor for Tasks {
    fn exec(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let panics = self.0.clone();
        tokio::spawn(async move {
            if let Err(payload) = AssertUnwindSafe(task).catch_unwind().await {
                let _ = panics.try_send(message(&*payload));
            }
        });
    }
}

impl Panics {
    /// Returns the next event of a swarm, or the message of a panic. The swarm is unusable after that.
    pub(crate) async fn next_event(
        &mut self,
        swarm: &mut Swarm<Behaviour>,
    ) -> Result<SwarmEvent<BehaviourEvent>, String> {
        tokio::select! {
            event = AssertUnwindSafe(swarm.select_next_some()).catch_unwind() => {
                event.map_err(|payload| message(&*payload))
            }
            Some(message) = self.0.recv() => Err(message),
        }
    }
}

fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| payload.downcast_ref().copied()).unwrap_or("no message").into()
}
