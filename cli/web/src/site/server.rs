//! Serves the paths of a site and of a mirror from a running node. All of them are read-only.
//!
//! The page comes from this program, and the mirror's files come from the store. Everything that they
//! lack comes from a directory. In a private group, everything but the page needs its token.

use std::{
    fs::File,
    io::{self, Read as _},
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use axum::{
    Router,
    body::Body,
    extract::{Path as UrlPath, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};
use node::{
    cache::Cache,
    mirror::serve::{MirrorFile, Served},
};
use platform::paths::Real as _;

use report::exit::{CliError, Code};
use store::Store;
use tokio::{net::TcpListener, task};

use super::{INDEX, PAGE};
use crate::listener::LimitedListener;

/// Maximum number of open connections.
const CONNECTIONS_MAX: usize = 256;

/// Size of the pieces in which a response is produced, in bytes.
const PIECE_BYTES: usize = 256 << 10;

pub struct Server {
    listener: TcpListener,
    files: Files,
}

struct Files {
    mirror: Served,
    /// The canonical path of the site.
    directory: Option<PathBuf>,
}

impl Server {
    pub async fn bind(
        address: SocketAddr,
        site: Option<&Path>,
        store: Arc<Store>,
    ) -> Result<Self, CliError> {
        if let Some(site) = site.filter(|site| !site.join(INDEX).is_file()) {
            return Err(CliError::new(Code::Usage, format!("`{}` is not a site", site.display()))
                .hint("run `assize site DIR` first"));
        }
        let listener = TcpListener::bind(address).await.map_err(|error| {
            CliError::new(Code::Failed, format!("cannot listen on {address}: {error}"))
                .hint("choose another port for `--http`")
        })?;
        let mirror = Served { cache: Cache::new(store.home()), store };
        Ok(Self { listener, files: Files { mirror, directory: site.map(Path::real).transpose()? } })
    }

    /// Shares the machine's cache, which already knows where the reports of long feeds are.
    #[doc(hidden)]
    #[must_use]
    pub fn with_cache(mut self, cache: &Cache) -> Self {
        self.files.mirror.cache = cache.clone();
        self
    }

    pub async fn serve(self) -> io::Result<()> {
        let router = Router::new()
            .route(
                "/",
                get(async |files, request| {
                    respond(files, UrlPath("index.html".into()), request).await
                }),
            )
            .route("/{*path}", get(respond))
            .with_state(Arc::new(self.files));
        axum::serve(LimitedListener::new(self.listener, CONNECTIONS_MAX), router).await
    }
}

async fn respond(
    State(files): State<Arc<Files>>,
    UrlPath(path): UrlPath<String>,
    request: HeaderMap,
) -> Response {
    let login = request.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = login.and_then(|login| login.strip_prefix("Bearer ")).map(str::to_owned);

    let headers = [
        (header::CONTENT_TYPE, media_type(&path)),
        // Pages of other origins use this node as a mirror.
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-cache"),
        // Only the embedded page may run scripts, even if the directory is from someone else.
        (
            header::CONTENT_SECURITY_POLICY,
            if page_file(&path).is_some() { "" } else { "script-src 'none'; worker-src 'none'" },
        ),
    ];
    match task::spawn_blocking(move || files.open(&path, token.as_deref())).await {
        Ok(Ok(body)) => (headers, body).into_response(),
        Ok(Err(status @ StatusCode::UNAUTHORIZED)) => {
            (status, headers, [(header::WWW_AUTHENTICATE, "Bearer")]).into_response()
        }
        Ok(Err(status)) => (status, headers).into_response(),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, headers).into_response(),
    }
}

fn page_file(path: &str) -> Option<&'static [u8]> {
    PAGE.iter().find(|(name, _)| *name == path).map(|(_, content)| *content)
}

fn media_type(path: &str) -> &'static str {
    match path.rsplit_once('.').map_or("", |(_, extension)| extension) {
        "css" => "text/css; charset=utf-8",
        "html" => "text/html; charset=utf-8",
        "js" if page_file(path).is_some() => "text/javascript; charset=utf-8",
        "json" => "application/json",
        "png" => "image/png",
        "svg" => "image/svg+xml",
        "wasm" => "application/wasm",
        _ => "application/octet-stream",
    }
}

impl Files {
    fn open(&self, path: &str, token: Option<&str>) -> Result<Body, StatusCode> {
        if let Some(content) = page_file(path) {
            return Ok(content.into());
        }

        if !self.mirror.admits(token) {
            return Err(StatusCode::UNAUTHORIZED);
        }

        let stored = MirrorFile::from_path(path).map(|file| self.mirror.open(&file)).transpose();
        let content = stored.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?.flatten();
        let mut content = content
            .or_else(|| Some(Box::new(self.in_directory(path)?)))
            .ok_or(StatusCode::NOT_FOUND)?;
        Ok(stream(move |piece| {
            content.by_ref().take(PIECE_BYTES as u64).read_to_end(piece).map(drop)
        }))
    }

    fn in_directory(&self, path: &str) -> Option<File> {
        let directory = self.directory.as_ref()?;
        // On Windows, even looking for an absolute path could contact another machine.
        let path =
            platform::paths::from_program(path.as_bytes()).filter(|path| !path.has_root())?;
        let found = directory.join(path).real().ok()?;
        let is_hidden = found
            .strip_prefix(directory)
            .ok()?
            .iter()
            .any(|name| name.as_encoded_bytes().starts_with(b"."));
        (found.is_file() && !is_hidden).then(|| File::open(found).ok())?
    }
}

/// Returns a body that calls `fill` whenever the client is ready, until a piece stays empty.
fn stream(fill: impl FnMut(&mut Vec<u8>) -> io::Result<()> + Send + 'static) -> Body {
    Body::from_stream(futures::stream::try_unfold(fill, async |mut fill| {
        let next = move || {
            let mut piece = Vec::new();
            fill(&mut piece).map(|()| (!piece.is_empty()).then_some((piece, fill)))
        };
        task::spawn_blocking(next).await?
    }))
}
