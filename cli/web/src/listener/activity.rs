//! Tells a connection that is in use from one whose client only holds it open.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep},
};

/// Minimum time without a request, after which a connection may be given up for another one.
const IDLE_MIN: Duration = Duration::from_millis(250);

/// The same for a client that reads nothing.
const STALLED_MIN: Duration = Duration::from_secs(2);

/// Maximum time for which a client may read nothing, even if no other one waits.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// The reason to give up a connection, with the time since which it holds. The least goes first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lapse {
    Idle(Instant),
    Stalled(Instant),
}

pub(super) struct Activity(Mutex<State>);

struct State {
    /// The number of answers that have not been handed to the connection in full.
    answers: usize,
    /// The time of the last progress. Half a request is none.
    since: Instant,
    /// `true` while the client's buffers are full.
    is_blocked: bool,
}

/// Keeps a connection from counting as idle.
pub(super) struct Answering(Arc<Activity>);

impl Activity {
    pub(super) fn new() -> Self {
        Self(Mutex::new(State { answers: 0, since: Instant::now(), is_blocked: false }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin_answer(self: &Arc<Self>) -> Answering {
        self.state().answers += 1;
        Answering(self.clone())
    }

    /// Returns `None` while the connection is in use.
    pub(super) fn lapse(&self) -> Option<Lapse> {
        let State { answers, since, is_blocked } = *self.state();
        if is_blocked {
            return (since.elapsed() >= STALLED_MIN).then_some(Lapse::Stalled(since));
        }
        (answers == 0 && since.elapsed() >= IDLE_MIN).then_some(Lapse::Idle(since))
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.answers -= 1;
        if !state.is_blocked {
            state.since = Instant::now();
        }
    }
}

/// A connection that records the progress of its writes, and fails after [`WRITE_TIMEOUT`].
pub(super) struct Watched {
    stream: TcpStream,
    activity: Arc<Activity>,
    timeout: Option<Pin<Box<Sleep>>>,
}

impl Watched {
    pub(super) fn new(stream: TcpStream, activity: Arc<Activity>) -> Self {
        Self { stream, activity, timeout: None }
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, to)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, parts);
        if written.is_ready() || self.timeout.is_none() {
            let mut state = self.activity.state();
            state.since = Instant::now();
            state.is_blocked = written.is_pending();
        }
        if written.is_ready() {
            self.timeout = None;
            return written;
        }

        let timeout =
            self.timeout.get_or_insert_with(|| Box::pin(tokio::time::sleep(WRITE_TIMEOUT)));
        timeout.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
