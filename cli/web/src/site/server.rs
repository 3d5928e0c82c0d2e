//! Serves the paths of a site and of a mirror from a running node. All of them are read-only.
//!
//! The page comes from this program, and the mirror's files come from the store. Everything that they
//! lack comes from a directory. In a private group, everything but the page needs its token.

mod ranges;

use std::{
    fs::File,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use axum::{
    Router,
    extract::{Path as UrlPath, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};
use headers::{Authorization, HeaderMapExt as _, authorization::Bearer};
use node::{
    cache::Cache,
    fetch::logins::TOKEN_HEADER,
    mirror::{
        caching::{self, Audience},
        serve::{Content, MirrorFile, Readers, Served},
    },
};
use platform::paths::Real as _;
use report::exit::{CliError, Code};
use store::Store;
use tokio::{net::TcpListener, sync::Semaphore, task};

use super::{INDEX, PAGE};

/// Maximum number of open connections.
const CONNECTIONS_MAX: usize = 256;

/// Maximum number of answers that are prepared at a time. That work goes on if its client has left.
const ANSWERS_MAX: usize = 64;

pub struct Server {
    listener: TcpListener,
    files: Files,
}

struct Files {
    mirror: Served,
    /// The canonical path of the site.
    directory: Option<PathBuf>,
    answering: Arc<Semaphore>,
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
        let mirror = Served::new(store);
        let directory = site.map(Path::real).transpose()?;
        let answering = Arc::new(Semaphore::new(ANSWERS_MAX));
        Ok(Self { listener, files: Files { mirror, directory, answering } })
    }

    /// Shares the machine's cache, which already knows where the reports of long feeds are.
    #[doc(hidden)]
    #[must_use]
    pub fn with_cache(mut self, cache: &Cache) -> Self {
        self.files.mirror.cache = cache.clone();
        self
    }

    pub async fn serve(self) -> io::Result<()> {
        let front_page =
            async |files, request| respond(files, UrlPath("index.html".into()), request).await;
        let router = Router::new()
            .route("/", get(front_page).options(permit_other_origins))
            .route("/{*path}", get(respond).options(permit_other_origins))
            .with_state(Arc::new(self.files));
        match crate::listener::serve(self.listener, CONNECTIONS_MAX, router).await {}
    }
}

/// Answers the question that a browser asks before a page of another origin may send a token.
async fn permit_other_origins() -> Response {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD"),
        // The wildcard does not cover `Authorization`.
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "authorization, *"),
        (header::ACCESS_CONTROL_MAX_AGE, "86400"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

async fn respond(
    State(files): State<Arc<Files>>,
    UrlPath(path): UrlPath<String>,
    request: HeaderMap,
) -> Response {
    let headers = [
        (header::CONTENT_TYPE, media_type(&path)),
        // Pages of other origins use this node as a mirror.
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // Only the embedded page may run scripts, even if the directory is from someone else.
        (
            header::CONTENT_SECURITY_POLICY,
            if page_file(&path).is_some() { "" } else { "script-src 'none'; worker-src 'none'" },
        ),
    ];

    let turn = files.answering.clone().acquire_owned().await;
    let answered = task::spawn_blocking(move || {
        let _turn = turn;
        files.answer(&path, &request)
    });
    let response = match answered.await.unwrap_or(Err(StatusCode::INTERNAL_SERVER_ERROR)) {
        Ok(response) => response,
        Err(status) => refusal(status),
    };
    (headers, response).into_response()
}

fn refusal(status: StatusCode) -> Response {
    // A cache must not keep this answer, because the file may be there in a moment.
    let mut response = (status, [(header::CACHE_CONTROL, caching::NEVER)]).into_response();
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

/// Returns `true` if a request has the token. `Authorization` may have the password of a proxy.
fn is_admitted(readers: &Readers, request: &HeaderMap) -> bool {
    let login = request.typed_get::<Authorization<Bearer>>();
    let beside_login = request.get(TOKEN_HEADER).and_then(|token| token.to_str().ok());
    readers.admit(login.as_ref().map(Authorization::token)) || readers.admit(beside_login)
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
    fn answer(&self, path: &str, request: &HeaderMap) -> Result<Response, StatusCode> {
        let readers = self.mirror.readers();
        let content = match page_file(path) {
            Some(bytes) => Arc::new(Content::from_static(bytes)),
            None if is_admitted(&readers, request) => self.open(path)?,
            None => return Err(StatusCode::UNAUTHORIZED),
        };

        // A web server in front of a public node may demand a login of its own.
        let is_public =
            readers == Readers::Everyone && !request.contains_key(header::AUTHORIZATION);
        let audience = if is_public { Audience::Public } else { Audience::Private };
        let lifetime = [(header::CACHE_CONTROL, caching::control(path, audience))];
        Ok((lifetime, ranges::respond(content, request)?).into_response())
    }

    fn open(&self, path: &str) -> Result<Arc<Content>, StatusCode> {
        let stored = MirrorFile::from_path(path).map(|file| self.mirror.open(file)).transpose();
        if let Some(content) = stored.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?.flatten() {
            return Ok(content);
        }

        let file = self.in_directory(path).ok_or(StatusCode::NOT_FOUND)?;
        Content::from_file(file).map(Arc::new).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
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
