//! An HTTP/1 server for components that export `wasi:http/incoming-handler`.

use std::{convert::Infallible, future, net, sync::Arc, time::Duration};

use http_body_util::BodyExt as _;
use hyper::{
    Request, Response, StatusCode, body::Incoming, server::conn::http1, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::TcpListener,
    sync::{Semaphore, oneshot},
};
use wasmtime::Result;
use wasmtime_wasi_http::{
    Error, WasiHttpView as _,
    p2::{
        bindings::{http::types::Scheme, sync::ProxyPre},
        body::HyperOutgoingBody,
    },
};

use crate::{Guest, Host, client::TimedBody, new_store};

/// Maximum number of open connections for each listener.
const CONNECTIONS_MAX: usize = 256;

/// Maximum number of requests that are handled concurrently. Each has an instance and a thread.
const INSTANCES_MAX: usize = 64;

/// Maximum time for the headers of a request, and maximum pause in its body.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Delay after a failure to accept a connection, which usually means that no descriptor is free.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone)]
struct Server {
    handler: ProxyPre<Guest>,
    host: Arc<dyn Host>,
    instances: Arc<Semaphore>,
}

pub(crate) fn serve(
    handler: ProxyPre<Guest>,
    host: Arc<dyn Host>,
    listeners: Vec<net::TcpListener>,
) -> Result<()> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.thread_stack_size(host.stack_bytes()).enable_all().build()?;
    let server = Server { handler, host, instances: Arc::new(Semaphore::new(INSTANCES_MAX)) };
    runtime.block_on(async {
        for listener in listeners {
            listener.set_nonblocking(true)?;
            tokio::spawn(server.clone().accept(TcpListener::from_std(listener)?));
        }
        future::pending().await
    })
}

impl Server {
    async fn accept(self, listener: TcpListener) {
        let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            let permit = connections.clone().acquire_owned().await;
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            // The head and the body of a response are written separately.
            let _ = stream.set_nodelay(true);
            let server = self.clone();
            let service = service_fn(move |request| server.clone().respond(request));
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(READ_TIMEOUT)
                .serve_connection(TokioIo::new(stream), service);
            tokio::spawn(async move { drop((connection.await, permit)) });
        }
    }

    async fn respond(
        self,
        request: Request<Incoming>,
    ) -> Result<Response<HyperOutgoingBody>, Infallible> {
        let permit = self.instances.clone().acquire_owned().await;
        let (sender, response) = oneshot::channel();
        let request = request.map(|body| TimedBody::new(body, READ_TIMEOUT));
        let (report_failure, mut failure) = oneshot::channel();
        tokio::task::spawn_blocking(move || {
            let handled =
                new_store(self.handler.engine(), self.host.clone()).and_then(|mut store| {
                    let request =
                        store.data_mut().http().new_incoming_request(Scheme::Http, request)?;
                    let response = store.data_mut().http().new_response_outparam(sender)?;
                    let instance = self.handler.instantiate(&mut store)?;
                    let ended = instance
                        .wasi_http_incoming_handler()
                        .call_handle(&mut store, request, response);
                    // Dropping the store ends the body, which the client must not take as complete.
                    ended.inspect_err(|_| _ = report_failure.send(Error::ConnectionTerminated))
                });
            drop(permit);
            handled.unwrap_or_else(|error| self.host.failed(error));
        });
        let Ok(Ok(response)) = response.await else {
            let mut response = Response::default();
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            return Ok(response);
        };
        let end = async move { failure.try_recv().ok().map(Err) };
        Ok(response.map(|body| body.with_trailers(end).boxed_unsync()))
    }
}
