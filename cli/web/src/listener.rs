//! Serves HTTP to a limited number of connections, none of which can hold its place by doing nothing.
//!
//! At the limit, a new connection waits until another one has ended or has been given up. Idle ones
//! are given up first, and then those whose client has all but stopped reading.

mod activity;

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    Router,
    http::{HeaderValue, header},
    serve::Listener,
};
use http_body_util::BodyExt as _;
use hyper::{
    server::conn::http1,
    service::{Service as _, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

use self::activity::{Activity, Watched};

/// Maximum time until the headers of a connection's next request are complete.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum size of a request's headers, and of the data that waits for a connection, in bytes.
const BUFFER_BYTES_MAX: usize = 32 << 10;

/// Interval at which a waiting connection looks for a place.
const WAITING_INTERVAL: Duration = Duration::from_millis(5);

struct Connection {
    activity: Arc<Activity>,
    task: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Serves at most `limit` connections at a time, until the future is dropped.
pub(crate) async fn serve(mut listener: TcpListener, limit: usize, router: Router) -> Infallible {
    let is_crowded = Arc::new(AtomicBool::new(false));
    let mut open = Vec::<Connection>::new();
    loop {
        let (stream, _) = Listener::accept(&mut listener).await;
        while !make_room(&mut open, limit) {
            is_crowded.store(true, Relaxed);
            tokio::time::sleep(WAITING_INTERVAL).await;
        }
        is_crowded.store(false, Relaxed);

        let activity = Arc::new(Activity::new());
        let served = serve_connection(stream, router.clone(), activity.clone(), is_crowded.clone());
        open.push(Connection { activity, task: tokio::spawn(served) });
    }
}

/// Returns `false` if there is no place for another connection yet.
fn make_room(open: &mut Vec<Connection>, limit: usize) -> bool {
    open.retain(|connection| !connection.task.is_finished());
    if open.len() < limit {
        return true;
    }

    let lapses = open.iter().enumerate();
    let lapses = lapses.filter_map(|(index, open)| Some((open.activity.lapse()?, index)));
    let Some((_, index)) = lapses.min() else { return false };
    open.swap_remove(index);
    true
}

async fn serve_connection(
    stream: TcpStream,
    router: Router,
    activity: Arc<Activity>,
    is_crowded: Arc<AtomicBool>,
) {
    platform::sockets::send_promptly(&stream);
    let io = TokioIo::new(Watched::new(stream, activity.clone()));

    let router = TowerToHyperService::new(router);
    let service = service_fn(|request| {
        let answering = activity.begin_answer();
        let response = router.call(request);
        let is_crowded = is_crowded.clone();
        async move {
            let mut response = response.await?;
            // Clients that keep asking take turns with those that wait.
            if is_crowded.load(Relaxed) {
                response
                    .headers_mut()
                    .insert(header::CONNECTION, HeaderValue::from_static("close"));
            }

            // The answer lasts until its body is dropped.
            let keep = move |error| {
                let _ = &answering;
                error
            };
            Ok::<_, Infallible>(response.map(|body| body.map_err(keep)))
        }
    });

    let mut server = http1::Builder::new();
    server
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT)
        .max_buf_size(BUFFER_BYTES_MAX);
    // A client's fault ends only its own connection, and an outsider must not fill the log.
    let _ = server.serve_connection(io, service).await;
}
