//! Limits the rate at which this node relays the connections of others.
//!
//! libp2p can limit only the total of a circuit, which stops every large archive. Each circuit
//! passes through one stream that the relay opens to the destination. This module recognises those
//! streams by the protocol that this node proposes on them, so a peer cannot disguise one.

use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{AsyncRead, AsyncWrite};
use libp2p::{
    PeerId,
    core::muxing::{
        StreamMuxer, StreamMuxerBox, StreamMuxerEvent, StreamMuxerExt as _, SubstreamBox,
    },
    relay::STOP_PROTOCOL_NAME,
};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::classes::{Classes, PerClass};

/// The default rate, and the lowest one, in bytes per second.
const DEFAULT_RATE: u64 = 4 << 20;
const RATE_MIN: u64 = 32 << 10;

/// Maximum time for which unused capacity is kept.
const BURST: Duration = Duration::from_millis(250);

/// The capacity that all circuits share. Circuits to outsiders get only a part of it.
#[derive(Clone)]
pub(crate) struct RelayRate {
    bucket: Arc<Mutex<Bucket>>,
    pub(crate) classes: Classes,
}

struct Bucket {
    bytes_per_second: u64,
    /// The time at which all relayed bytes are paid for.
    paid_at: Instant,
    /// The same for the bytes of each class, at the rate of its budget.
    class_paid_at: PerClass<Instant>,
}

impl RelayRate {
    /// A node whose uploads are limited relays no faster than it uploads.
    pub(crate) fn new(upload: Option<u64>) -> Self {
        let bytes_per_second = upload.unwrap_or(DEFAULT_RATE).min(DEFAULT_RATE);
        let now = Instant::now();
        let bucket =
            Bucket { bytes_per_second, paid_at: now, class_paid_at: PerClass::from_fn(|_| now) };
        Self { bucket: Arc::new(Mutex::new(bucket)), classes: Classes::default() }
    }

    fn bucket(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set(&self, bytes_per_second: u64) {
        self.bucket().bytes_per_second = bytes_per_second;
    }

    pub(crate) fn apply(self, peer: PeerId, inner: StreamMuxerBox) -> StreamMuxerBox {
        StreamMuxerBox::new(Muxer { inner, peer, rate: self })
    }

    /// Returns the time until which a circuit to `peer` must pause, if it must.
    fn charge(&self, peer: &PeerId, bytes: usize) -> Option<Instant> {
        let class = self.classes.class(peer);
        let percent = self.classes.budget(peer).rate_percent.max(1);
        let now = Instant::now();
        let mut bucket = self.bucket();
        let seconds = bytes as f64 / bucket.bytes_per_second.max(RATE_MIN) as f64;
        bucket.paid_at = bucket.paid_at.max(now) + Duration::from_secs_f64(seconds);
        let of_class = &mut bucket.class_paid_at[class];
        *of_class =
            (*of_class).max(now) + Duration::from_secs_f64(seconds * 100.0 / percent as f64);

        let paid_at = bucket.class_paid_at[class].max(bucket.paid_at);
        (paid_at > now + BURST).then(|| paid_at - BURST)
    }
}

struct Muxer {
    inner: StreamMuxerBox,
    peer: PeerId,
    rate: RelayRate,
}

impl StreamMuxer for Muxer {
    type Substream = SubstreamBox;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<SubstreamBox>> {
        self.inner.poll_inbound_unpin(context)
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<SubstreamBox>> {
        let inner = ready!(self.inner.poll_outbound_unpin(context))?;
        let stream = Outbound {
            inner,
            peer: self.peer,
            rate: self.rate.clone(),
            is_circuit: None,
            pauses: [None, None],
        };
        Poll::Ready(Ok(SubstreamBox::new(stream)))
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.poll_close_unpin(context)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<StreamMuxerEvent>> {
        self.inner.poll_unpin(context)
    }
}

/// A stream that this node has opened.
struct Outbound {
    inner: SubstreamBox,
    peer: PeerId,
    rate: RelayRate,
    /// `None` before the first write, which proposes the protocol.
    is_circuit: Option<bool>,
    /// One for each [`Direction`]. With a common pause, one direction could starve the other.
    pauses: [Option<Pin<Box<Sleep>>>; 2],
}

impl Outbound {
    fn paced(
        &mut self,
        context: &mut Context<'_>,
        direction: Direction,
        transfer: impl FnOnce(Pin<&mut SubstreamBox>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let pause = &mut self.pauses[direction as usize];
        if let Some(pause) = pause {
            ready!(pause.as_mut().poll(context));
        }
        let bytes = ready!(transfer(Pin::new(&mut self.inner), context))?;
        if self.is_circuit == Some(true) {
            *pause = self.rate.charge(&self.peer, bytes).map(|end| Box::pin(sleep_until(end)));
        }
        Poll::Ready(Ok(bytes))
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Read,
    Write,
}

impl AsyncRead for Outbound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        self.paced(context, Direction::Read, |stream, context| stream.poll_read(context, buffer))
    }
}

impl AsyncWrite for Outbound {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.is_circuit.get_or_insert_with(|| {
            String::from_utf8_lossy(bytes).contains(STOP_PROTOCOL_NAME.as_ref())
        });
        self.paced(context, Direction::Write, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(context)
    }
}
