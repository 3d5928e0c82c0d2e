//! Serves the paths of a site from a running node. All of them are public and read-only.
//!
//! The page comes from this program, and feeds and archives come from the store. Everything that
//! they lack comes from a directory.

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
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};
use node::attest::audience::Audience;
use platform::paths::Real as _;
use protocol::{
    evidence::{self, Evidence},
    key::AttesterKey,
};
use report::exit::{CliError, Code};
use store::Store;
use tokio::{net::TcpListener, task};

use super::{ARCHIVES, FEEDS, INDEX, PAGE};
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
    store: Arc<Store>,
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
        Ok(Self { listener, files: Files { store, directory: site.map(Path::real).transpose()? } })
    }

    pub async fn serve(self) -> io::Result<()> {
        let router = Router::new()
            .route("/", get(async |files| respond(files, UrlPath("index.html".into())).await))
            .route("/{*path}", get(respond))
            .with_state(Arc::new(self.files));
        axum::serve(LimitedListener::new(self.listener, CONNECTIONS_MAX), router).await
    }
}

async fn respond(State(files): State<Arc<Files>>, UrlPath(path): UrlPath<String>) -> Response {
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
    match task::spawn_blocking(move || files.open(&path)).await {
        Ok(Some(body)) => (headers, body).into_response(),
        _ => (StatusCode::NOT_FOUND, headers).into_response(),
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
    fn open(&self, path: &str) -> Option<Body> {
        if let Some(content) = page_file(path) {
            return Some(content.into());
        }
        if let Some((FEEDS, key)) = path.split_once('/')
            && let Some(feed) = self.feed(format!("key:{key}").parse().ok()?)
        {
            return Some(feed);
        }
        let from_store = match path.split_once('/') {
            Some((ARCHIVES, hash)) if Audience::read(self.store.home()) == Audience::Everyone => {
                let nar =
                    format!("nar:{hash}").parse().ok().filter(|nar| self.store.is_shared_nar(nar));
                nar.and_then(|nar| File::open(self.store.nar_path(&nar)).ok())
            }
            _ => None,
        };
        let file = from_store.or_else(|| self.in_directory(path))?;
        Some(stream(move |piece| (&file).take(PIECE_BYTES as u64).read_to_end(piece).map(drop)))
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

    fn feed(&self, key: AttesterKey) -> Option<Body> {
        let store = self.store.clone();
        // The proofs are read first, so that a signed head is never ahead of the entries.
        let proofs = store.key_evidence(&key).ok()?.into_iter();
        let proofs = proofs
            .filter(|proof| !matches!(proof, Evidence::Statement(_)))
            .flat_map(|proof| proof.to_bytes());
        let mut start: Vec<_> = evidence::MAGIC.iter().copied().chain(proofs).collect();
        if start == evidence::MAGIC && store.head(&key).ok()?.is_empty() {
            return None;
        }
        let mut next = 0;
        Some(stream(move |piece| {
            piece.append(&mut start);
            for signed in store.statements(&key, next) {
                piece.extend(Evidence::Statement(signed.map_err(io::Error::other)?).to_bytes());
                next += 1;
                if piece.len() >= PIECE_BYTES {
                    break;
                }
            }
            Ok(())
        }))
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
