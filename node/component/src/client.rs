//! Sends a component's HTTP requests. The client of wasmtime-wasi-http would bypass the firewall,
//! and ignore the operating system's certificates.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use http_body_util::BodyExt as _;
use hyper::{
    Request, Response, Uri,
    body::{Body, Bytes, Frame, Incoming},
    client::conn::http1,
};
use hyper_util::rt::TokioIo;
use rustls_platform_verifier::BuilderVerifierExt as _;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, lookup_host},
    time::{Sleep, sleep, timeout},
};
use tokio_rustls::TlsConnector;
use wasmtime_wasi::sockets::SocketAddrUse;
use wasmtime_wasi_http::{Error, RequestOptions, WasiBody, WasiHttpHooks};

use crate::firewall::Firewall;

/// The value of each timeout that the component does not set.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(10);

type Pending<T> = Box<dyn Future<Output = Result<T, Error>> + Send>;

/// A response, and the task that receives its body.
type Exchange = (Response<WasiBody>, Pending<()>);

trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

impl WasiHttpHooks for Firewall {
    fn send_request(
        &mut self,
        request: Request<WasiBody>,
        options: Option<RequestOptions>,
        _: Pending<()>,
    ) -> Pending<Exchange> {
        Box::new(send(self.clone(), request, options.unwrap_or_default()))
    }
}

async fn send(
    firewall: Firewall,
    mut request: Request<WasiBody>,
    options: RequestOptions,
) -> Result<Exchange, Error> {
    let [connect_timeout, response_timeout, pause] =
        [options.connect_timeout, options.first_byte_timeout, options.between_bytes_timeout]
            .map(|limit| limit.unwrap_or(DEFAULT_TIMEOUT));
    let path = request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
    let uri = std::mem::replace(request.uri_mut(), path);
    let connection = timeout(connect_timeout, connect(&firewall, &uri)).await;
    let connection = connection.map_err(|_| Error::ConnectionTimeout)??;
    let (mut sender, connection) = http1::handshake(TokioIo::new(connection)).await?;
    let task = wasmtime_wasi::runtime::spawn(async { Ok(connection.await?) });
    let response = timeout(response_timeout, sender.send_request(request)).await;
    let response = response.map_err(|_| Error::ConnectionReadTimeout)??;
    Ok((response.map(|body| TimedBody::new(body, pause).boxed_unsync()), Box::new(task)))
}

async fn connect(firewall: &Firewall, uri: &Uri) -> Result<Box<dyn Connection>, Error> {
    let host = uri.host().ok_or(Error::HttpRequestUriInvalid)?.trim_matches(['[', ']']);
    let is_plain = uri.scheme_str() == Some("http");
    let port = uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
    if !firewall.allows_lookup(host, Some(port)) {
        return Err(Error::HttpRequestDenied);
    }
    let found = lookup_host((host, port)).await.map_err(|_| Error::DestinationNotFound)?;
    let allowed: Vec<_> = found
        .inspect(|address| firewall.resolved(host, address.ip()))
        .filter(|address| firewall.allows_socket(*address, SocketAddrUse::TcpConnect))
        .collect();
    if allowed.is_empty() {
        return Err(Error::HttpRequestDenied);
    }
    let stream = TcpStream::connect(&allowed[..]).await.map_err(Error::Connect)?;
    if is_plain {
        return Ok(Box::new(stream));
    }
    let name = host.to_owned().try_into().map_err(|_| Error::HttpRequestUriInvalid)?;
    let connector = connector().map_err(|_| Error::TlsCertificateError)?;
    Ok(Box::new(connector.connect(name, stream).await.map_err(Error::Tls)?))
}

fn connector() -> Result<TlsConnector, rustls::Error> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_platform_verifier()?;
    Ok(Arc::new(config.with_no_client_auth()).into())
}

/// A body that fails if the other side pauses for too long.
pub(crate) struct TimedBody {
    body: Incoming,
    pause: Duration,
    deadline: Option<Pin<Box<Sleep>>>,
}

impl TimedBody {
    pub(crate) fn new(body: Incoming, pause: Duration) -> Self {
        Self { body, pause, deadline: None }
    }
}

impl Body for TimedBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let Self { body, pause, deadline } = &mut *self;
        let frame = Pin::new(body).poll_frame(context);
        if frame.is_ready() {
            *deadline = None;
            return frame.map_err(Error::from);
        }
        // The guest's thread, which polls this body, is not part of a runtime.
        let start =
            || wasmtime_wasi::runtime::with_ambient_tokio_runtime(|| Box::pin(sleep(*pause)));
        let expired = deadline.get_or_insert_with(start).as_mut().poll(context);
        expired.map(|()| Some(Err(Error::ConnectionReadTimeout)))
    }
}
