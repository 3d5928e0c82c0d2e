//! The connection to a server, with its certificates and headers.

use std::{
    path::Path,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use bazel_remote_apis::{build::bazel::remote::execution::v2::digest_function, google::rpc};
use prost::Message as _;
use tonic::{
    Request, Status,
    metadata::{AsciiMetadataKey, AsciiMetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity},
};

use crate::{describe, lock, settings::Settings};

/// Maximum size of a file with certificates or headers, in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Maximum time for a short call, and for each message of a transfer.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(120);

/// Some servers assume another function unless a request names it.
pub(crate) const SHA256: i32 = digest_function::Value::Sha256 as i32;

/// Maximum number of running actions on one connection. A server limits the streams of each, and
/// further calls wait without a sign.
const STREAMS_MAX: usize = 8;

/// Maximum pause that a server can ask for.
const PAUSE_MAX: Duration = Duration::from_mins(5);

pub(crate) type Connection = InterceptedService<Channel, Headers>;

#[derive(Clone, Default)]
pub(crate) struct Headers(Vec<(AsciiMetadataKey, AsciiMetadataValue)>);

impl Interceptor for Headers {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (name, value) in self.0.clone() {
            request.metadata_mut().append(name, value);
        }
        Ok(request)
    }
}

impl Headers {
    fn read(path: &Path) -> Result<Self, String> {
        let header = |line: &str| {
            let (name, value) = line.split_once(':')?;
            Some((name.trim().parse().ok()?, value.trim().parse().ok()?))
        };
        // The line is not shown, because it has a secret.
        let invalid = |n| format!("line {n} of `{}` is not `NAME: VALUE`", path.display());
        let text = read(path)?;
        let lines = text
            .lines()
            .map(str::trim)
            .zip(1..)
            .filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        lines
            .map(|(line, n)| header(line).ok_or_else(|| invalid(n)))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

fn read(path: &Path) -> Result<String, String> {
    match local::document::read(path, FILE_BYTES_MAX) {
        Ok(Some(text)) => Ok(text),
        Ok(None) => Err(format!("`{}` does not exist", path.display())),
        Err(error) => Err(format!("cannot read `{}`: {error}", path.display())),
    }
}

pub(crate) struct Server {
    pub(crate) settings: Settings,
    endpoint: Endpoint,
    headers: Headers,
    connection: OnceLock<Connection>,
    pool: Mutex<Vec<Arc<Connection>>>,
}

impl Server {
    pub(crate) fn new(settings: Settings) -> Result<Self, String> {
        let url = settings.address()?;
        let mut endpoint = Endpoint::from_shared(url.to_string())
            .map_err(|error| describe(&error))?
            .connect_timeout(Duration::from_secs(10))
            // Servers close connections that send frequent pings of HTTP/2.
            .tcp_keepalive(Some(Duration::from_secs(30)))
            .tcp_keepalive_interval(Some(Duration::from_secs(5)));
        if url.scheme() == "https" {
            let mut tls = match &settings.ca {
                Some(path) => {
                    ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read(path)?))
                }
                None => ClientTlsConfig::new().with_native_roots(),
            };
            if let (Some(certificate), Some(key)) = (&settings.certificate, &settings.key) {
                tls = tls.identity(Identity::from_pem(read(certificate)?, read(key)?));
            }
            endpoint = endpoint
                .tls_config(tls)
                .map_err(|error| format!("cannot use the certificates: {}", describe(&error)))?;
        }
        let headers =
            settings.headers_file.as_deref().map(Headers::read).transpose()?.unwrap_or_default();
        Ok(Self {
            settings,
            endpoint,
            headers,
            connection: OnceLock::new(),
            pool: Mutex::default(),
        })
    }

    /// Returns the connection, which belongs to the first caller's runtime, and reconnects by itself.
    pub(crate) fn connection(&self) -> Connection {
        self.connection.get_or_init(|| self.connect()).clone()
    }

    /// Returns a connection with room for one more stream, which counts until the result is dropped.
    pub(crate) fn connection_for_stream(&self) -> Arc<Connection> {
        let mut pool = lock(&self.pool);
        let free =
            pool.iter().find(|connection| Arc::strong_count(connection) <= STREAMS_MAX).cloned();
        free.unwrap_or_else(|| pool.push_mut(self.connect().into()).clone())
    }

    fn connect(&self) -> Connection {
        InterceptedService::new(self.endpoint.connect_lazy(), self.headers.clone())
    }

    pub(crate) fn instance(&self) -> String {
        self.settings.instance.clone()
    }
}

/// Fails if the server does not answer within [`CALL_TIMEOUT`].
pub(crate) async fn timely<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    tokio::time::timeout(CALL_TIMEOUT, call).await.map_err(|_| silent())?
}

pub(crate) fn silent() -> Status {
    Status::deadline_exceeded("the server does not answer")
}

/// Converts a status inside a response.
pub(crate) fn check(status: Option<rpc::Status>) -> Result<(), Status> {
    match status {
        Some(status) if status.code != 0 => Err(Status::with_details(
            status.code.into(),
            &status.message,
            status.encode_to_vec().into(),
        )),
        _ => Ok(()),
    }
}

/// The message `google.rpc.RetryInfo`, which the generated types lack.
#[derive(prost::Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    delay: Option<bazel_remote_apis::google::protobuf::Duration>,
}

/// Returns the pause that the server has asked for with an error.
pub(crate) fn requested_pause(error: &Status) -> Option<Duration> {
    let details = rpc::Status::decode(error.details()).ok()?.details;
    let info = details.iter().find(|detail| detail.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let delay = RetryInfo::decode(&info.value[..]).ok()?.delay?;
    Some(Duration::new(delay.seconds.try_into().ok()?, delay.nanos.try_into().ok()?).min(PAUSE_MAX))
}
