//! Asks a peer to execute one action, and answers such requests (SPEC §20.4).

use std::{io, sync::Arc};

use futures::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, future::BoxFuture};
use libp2p::{PeerId, Stream};
use protocol::id::ActionId;
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::{Driver, Event, STREAM_TIMEOUT};
use crate::{frame, query::Query};

/// The answer of a builder, with its byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Answer {
    /// The builder's feed has its vote.
    Done = 0,
    Busy = 1,
    /// The builder does not build for this node.
    Refused = 2,
    Failed = 3,
}

impl Answer {
    async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let bytes = frame::read(stream, 1).await?;
        let known = [Self::Done, Self::Busy, Self::Refused];
        Ok(known.into_iter().find(|answer| bytes == [*answer as u8]).unwrap_or(Self::Failed))
    }
}

/// Executes an action for a peer. The future is dropped if the peer stops waiting.
pub type Handler = Arc<dyn Fn(PeerId, ActionId) -> BoxFuture<'static, Answer> + Send + Sync>;

/// Sends requests through a running node.
#[derive(Clone)]
pub struct Requester(mpsc::Sender<Event>);

impl Requester {
    pub(crate) async fn query(&self, query: Query) -> Option<serde_json::Value> {
        super::requests::ask(&self.0, |reply| Event::Query { query, reply }).await
    }

    /// Returns `None` if the peer is not connected, or the stream breaks.
    pub async fn ask(&self, peer: PeerId, action: ActionId) -> Option<Answer> {
        let (reply, opening) = oneshot::channel();
        self.0.send(Event::Open { peer, protocol: crate::EXECUTE, reply }).await.ok()?;
        let mut stream = timeout(STREAM_TIMEOUT, opening.await.ok()?).await.ok()?.ok()?;
        frame::write(&mut stream, action.as_bytes()).await.ok()?;
        Answer::read(&mut stream).await.ok()
    }
}

impl Driver {
    /// Sets the handler of requests. Without one, all requests are refused.
    #[must_use]
    pub fn with_builder(self, builder: Option<Handler>) -> Self {
        Self { builder, ..self }
    }

    pub fn requester(&self) -> Requester {
        Requester(self.sender.clone())
    }

    pub(super) fn handle_execution(&mut self, peer: PeerId, mut stream: Stream) {
        let link = self.connected.get(&peer);
        let Some(slot) =
            link.and_then(|link| link.execution_slots.clone().try_acquire_owned().ok())
        else {
            return;
        };
        let builder = self.builder.clone();
        tokio::spawn(async move {
            let _slot = slot;
            let id = timeout(STREAM_TIMEOUT, frame::read(&mut stream, 32)).await.ok()?.ok()?;
            let action = ActionId::from_bytes(id.try_into().ok()?);
            let mut end = [0];
            let answer = match builder {
                None => Answer::Refused,
                Some(builder) => tokio::select! {
                    answer = builder(peer, action) => answer,
                    _ = stream.read(&mut end) => return None,
                },
            };
            timeout(STREAM_TIMEOUT, frame::write(&mut stream, &[answer as u8])).await.ok()?.ok()?;
            timeout(STREAM_TIMEOUT, stream.close()).await.ok()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::Answer::{self, *};

    #[tokio::test]
    async fn answers_have_the_specified_bytes() {
        for (byte, answer) in [(0, Done), (1, Busy), (2, Refused), (3, Failed), (4, Failed)] {
            assert_eq!(Answer::read(&mut &[0, 0, 0, 1, byte][..]).await.unwrap(), answer);
        }
        assert!(Answer::read(&mut &[0, 0, 0, 2, 0, 0][..]).await.is_err());
    }
}
