//! The connection to a server, with its certificates and headers.

use std::{path::Path, sync::OnceLock, time::Duration};

use tonic::{
    Request, Status,
    metadata::{AsciiMetadataKey, AsciiMetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity},
};

use crate::{describe, settings::Settings};

/// Maximum size of a file with certificates or headers, in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Maximum time for a short call, and for each message of a transfer.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(120);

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
            .filter(|(it, _)| !it.is_empty() && !it.starts_with('#'));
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
}

impl Server {
    pub(crate) fn new(settings: Settings) -> Result<Self, String> {
        let url = settings.address()?;
        let mut endpoint = Endpoint::from_shared(url.to_string())
            .map_err(|e| describe(&e))?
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
                .map_err(|e| format!("cannot use the certificates: {}", describe(&e)))?;
        }
        let headers =
            settings.headers_file.as_deref().map(Headers::read).transpose()?.unwrap_or_default();
        Ok(Self { settings, endpoint, headers, connection: OnceLock::new() })
    }

    /// Returns the connection, which belongs to the first caller's runtime, and reconnects by itself.
    pub(crate) fn connection(&self) -> Connection {
        self.connection
            .get_or_init(|| {
                InterceptedService::new(self.endpoint.connect_lazy(), self.headers.clone())
            })
            .clone()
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
pub(crate) fn check(status: Option<bazel_remote_apis::google::rpc::Status>) -> Result<(), Status> {
    status
        .filter(|it| it.code != 0)
        .map_or(Ok(()), |it| Err(Status::new(it.code.into(), it.message)))
}
