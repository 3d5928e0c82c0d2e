//! Keeps a QUIC stream readable for a while after a message that expects no answer.
//!
//! Such a message, like a new address or a provider record, leaves before the peer has confirmed its
//! protocol. Dropping the stream would forbid that confirmation, and the peer would then discard the
//! message. Yamux needs no such care.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use libp2p::{
    core::muxing::{StreamMuxer, StreamMuxerEvent, StreamMuxerExt as _},
    quic,
};
use tokio::{runtime::Handle, time::timeout};

/// Maximum time and number of bytes for the peer's confirmation.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const CONFIRMATION_BYTES_MAX: u64 = 1024;

pub(crate) struct Connection(pub(crate) quic::Connection);

pub(crate) struct Stream {
    /// `None` only while the stream is dropped.
    inner: Option<quic::Stream>,
    has_heard_peer: bool,
    is_closed: bool,
}

impl Stream {
    fn new(inner: quic::Stream) -> Self {
        Self { inner: Some(inner), has_heard_peer: false, is_closed: false }
    }

    fn inner(&mut self) -> Pin<&mut quic::Stream> {
        Pin::new(self.inner.as_mut().expect("the stream has not been dropped"))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let awaits_confirmation = self.is_closed && !self.has_heard_peer;
        if awaits_confirmation
            && let Some(stream) = self.inner.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                let (confirmation, mut sink) =
                    (stream.take(CONFIRMATION_BYTES_MAX), futures::io::sink());
                let _ =
                    timeout(CONFIRMATION_TIMEOUT, futures::io::copy(confirmation, &mut sink)).await;
            });
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let result = ready!(self.inner().poll_read(cx, buffer));
        self.has_heard_peer = true;
        Poll::Ready(result)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.inner().poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_closed = true;
        self.inner().poll_close(cx)
    }
}

impl StreamMuxer for Connection {
    type Substream = Stream;
    type Error = quic::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, Self::Error>> {
        self.0.poll_inbound_unpin(cx).map_ok(Stream::new)
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Stream, Self::Error>> {
        self.0.poll_outbound_unpin(cx).map_ok(Stream::new)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.0.poll_close_unpin(cx)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<StreamMuxerEvent, Self::Error>> {
        self.0.poll_unpin(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt as _;
    use libp2p::{Swarm, identify, swarm::SwarmEvent};
    use protocol::key::SigningKey;

    use super::*;
    use crate::{Behaviour, BehaviourEvent, Config, relay_rate::RelayRate};

    fn swarm(seed: u8) -> Swarm<Behaviour> {
        let listen = Some(vec!["/ip4/127.0.0.1/udp/0/quic-v1".parse().unwrap()]);
        let config = Config { listen, mdns: Some(false), ..Config::default() };
        crate::swarm(&SigningKey::from_bytes(&[seed; 32]), &config, RelayRate::new(None)).unwrap()
    }

    #[tokio::test]
    async fn message_without_an_answer_arrives() {
        let (mut sender, mut receiver) = (swarm(1), swarm(2));
        let SwarmEvent::NewListenAddr { address, .. } = sender.select_next_some().await else {
            panic!("the sender does not listen");
        };
        let peer = *receiver.local_peer_id();
        receiver.behaviour().gate.allow(*sender.local_peer_id(), std::slice::from_ref(&address));
        receiver.dial(address.with_p2p(*sender.local_peer_id()).unwrap()).unwrap();

        let exchange = async {
            let mut received = 0;
            while received < 10 {
                tokio::select! {
                    _ = sender.select_next_some() => {}
                    event = receiver.select_next_some() => {
                        if let SwarmEvent::Behaviour(BehaviourEvent::Identify(identify::Event::Received { .. })) = event {
                            received += 1;
                            sender.behaviour_mut().identify.push([peer]);
                        }
                    }
                }
            }
        };
        timeout(Duration::from_mins(1), exchange).await.expect("each push arrives");
    }
}
