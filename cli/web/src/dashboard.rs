//! The dashboard: a web interface to the node, served to browsers on the same machine.
//!
//! ```text
//! browser ─▶ guard.rs (host, origin, token) ─▶ dashboard.rs ─▶ views/* ─▶ page.rs, plot.rs
//!                                                 ▲   ▲
//!                           survey.rs (the store) ┘   └ live.rs (the rebuilder), the node's status
//! ```
//!
//! The dashboard listens only on the loopback interface. It answers only requests that contain the
//! token, which the owner obtains through the control socket. The dashboard and the commands
//! share the code that describes verdicts and disagreements. All pages work without JavaScript,
//! which is only used to refresh them. Only one kind of request has a side effect: it downloads
//! outputs for a comparison.

mod guard;
mod live;
mod monitor;
mod names;
pub mod page;
mod plot;
mod results;
mod survey;
mod views;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use axum::{
    Router,
    extract::{Path, Query, Request, State},
    http::{HeaderValue, StatusCode, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use maud::{Markup, html};
use node::{
    Machine,
    control::{Monitor as _, NodeClient},
    driver::NodeStatus,
    running,
};
use report::{
    comparison::{self, Pair},
    exit::{CliError, Code},
};
use serde::de::DeserializeOwned;
use store::Store;
use tokio::{net::TcpListener, sync::Semaphore, task, time};

use self::{
    guard::{Admission, Guard, HEADERS},
    names::PeerNames,
    survey::Survey,
    views::{attesters, builds, disagreements, overview, packages, policy},
};
use crate::listener::LimitedListener;

pub use self::{live::Live, monitor::Monitor};

/// Maximum number of open connections.
const CONNECTIONS_MAX: usize = 64;

/// Maximum number of pages rendered concurrently. Additional requests wait.
const PAGES_RENDERED_MAX: usize = 4;

/// Timeout for a request. Downloads are exempt.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The dashboard of a node.
pub struct Dashboard {
    listener: TcpListener,
    guard: Guard,
}

/// The state that all pages share.
struct DashboardState {
    machine: Machine,
    store: Arc<Store>,
    node: NodeClient,
    /// `true` if the node rebuilds packages that others have built.
    watches: bool,
    monitor: Arc<Monitor>,
    guard: Guard,
    pages: Semaphore,
    names: Arc<PeerNames>,
}

type SharedState = State<Arc<DashboardState>>;

impl Dashboard {
    /// Binds the dashboard to the given loopback address, or to a random loopback address if
    /// `address` is `None`.
    pub async fn bind(address: Option<SocketAddr>) -> Result<Self, CliError> {
        if let Some(address) = address.filter(|address| !address.ip().is_loopback()) {
            return Err(CliError::new(
                Code::Usage,
                format!("{address} is not a loopback address"),
            )
            .hint("use an address such as 127.47.22.1:4722; to open the dashboard from another machine, forward the port with `ssh -L`"));
        }
        let bound = match address {
            Some(address) => TcpListener::bind(address).await,
            None => bind_to_random_address().await,
        };
        let listener = bound.map_err(|error| {
            let address = address
                .map_or_else(|| "the loopback interface".into(), |address| address.to_string());
            CliError::new(
                Code::Failed,
                format!("cannot listen on {address} for the dashboard: {error}"),
            )
            .hint("choose another port, or turn the dashboard off with `--no-dashboard`")
        })?;
        let guard = Guard::new(listener.local_addr()?)
            .map_err(|error| CliError::from_error(Code::Failed, &error))?;
        Ok(Self { listener, guard })
    }

    /// Returns the URL that contains the token.
    pub fn url(&self) -> String {
        self.guard.url()
    }

    /// Serves requests until this future is dropped.
    pub async fn serve(
        self,
        machine: Machine,
        store: Arc<Store>,
        node: NodeClient,
        watches: bool,
        monitor: Arc<Monitor>,
    ) -> io::Result<()> {
        let Self { listener, guard } = self;
        let pages = Semaphore::new(PAGES_RENDERED_MAX);
        let names = Arc::new(PeerNames::new(node.clone()));
        let state = Arc::new(DashboardState {
            machine,
            store,
            node,
            watches,
            monitor,
            guard,
            pages,
            names,
        });
        let router = Router::new()
            .route("/", get(show_overview))
            .route("/packages", get(list_packages))
            .route("/packages/{action}", get(show_package))
            .route("/disagreements", get(list_disagreements))
            .route("/disagreements/{action}", get(show_disagreement))
            .route("/disagreements/{action}/download", post(download))
            .route("/attesters", get(list_attesters))
            .route("/attesters/{name}", get(show_attester))
            .route("/builds", get(show_builds))
            .route("/policy", get(show_policy))
            .route("/peers", get(show_peers))
            .route("/style.css", get(async || file("text/css; charset=utf-8", page::STYLE)))
            .route("/live.js", get(async || file("text/javascript; charset=utf-8", page::SCRIPT)))
            .route("/icon.svg", get(async || file("image/svg+xml", page::ICON)))
            .fallback(async || failed(&CliError::new(Code::NotFound, "page not found")))
            .layer(middleware::from_fn_with_state(state.clone(), admit))
            .with_state(state);
        axum::serve(LimitedListener::new(listener, CONNECTIONS_MAX), router).await
    }
}

/// Listens on a free port of a random loopback address.
///
/// Browsers send a host's cookies to all of its ports. On 127.0.0.1, every other local
/// server that the user visits would receive the token.
async fn bind_to_random_address() -> io::Result<TcpListener> {
    let mut octets = [0; 3];
    getrandom::fill(&mut octets).map_err(io::Error::other)?;
    let [second, third, fourth] = octets;
    // The second octet is neither 0 nor 255, which excludes 127.0.0.1 and the broadcast address.
    match TcpListener::bind((Ipv4Addr::new(127, second & 0x7f | 1, third, fourth), 0)).await {
        // Only Linux assigns all of 127.0.0.0/8 to the loopback interface.
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await
        }
        bound => bound,
    }
}

fn file(kind: &'static str, text: &'static str) -> Response {
    ([(header::CONTENT_TYPE, kind)], text).into_response()
}

/// Handles a request only if it is admitted, and adds the security headers to every response.
async fn admit(State(state): SharedState, request: Request, next: Next) -> Response {
    let admission = state.guard.admit(request.method(), request.uri(), request.headers());
    let mut response = match admission {
        Admission::Allow => next.run(request).await,
        Admission::SetCookie(cookie) => {
            let headers = [(header::SET_COOKIE, cookie), (header::LOCATION, "/".into())];
            (StatusCode::SEE_OTHER, headers).into_response()
        }
        Admission::Reject(code) => {
            let words = "This is the dashboard of an Assize node. To open it, run `assize dashboard` and use the address that it prints.\n";
            (code, words).into_response()
        }
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// A rendered page.
struct Page {
    title: String,
    /// The path of the navigation entry that the page belongs to.
    section: &'static str,
    live: bool,
    body: Markup,
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        let Self { title, section, live, body } = self;
        let html = page::frame(&title, section, live, &body);
        ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], html.into_string()).into_response()
    }
}

fn failed(error: &CliError) -> Response {
    let code = match error.code {
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Usage | Code::Policy => StatusCode::BAD_REQUEST,
        Code::Unreachable => StatusCode::BAD_GATEWAY,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    let title = if code == StatusCode::NOT_FOUND { "Not found" } else { "Something went wrong" };
    let page = Page { title: title.into(), section: "", live: false, body: page::failed(error) };
    (code, page).into_response()
}

impl DashboardState {
    /// Renders a page from the latest survey.
    async fn page(
        self: Arc<Self>,
        make: impl FnOnce(&Self, &Survey) -> Result<Page, CliError> + Send + 'static,
    ) -> Response {
        let made = async {
            let _place = self.pages.acquire().await.ok()?;
            let latest = self.monitor.surveyor.latest().await?;
            let state = self.clone();
            let make = move || match &*latest {
                Ok(survey) => {
                    make(&state, survey).map_or_else(|error| failed(&error), Page::into_response)
                }
                Err(error) => failed(error),
            };
            task::spawn_blocking(make).await.ok()
        };
        match time::timeout(REQUEST_TIMEOUT, made).await {
            Ok(Some(response)) => response,
            Ok(None) => Page {
                title: "One moment".into(),
                section: "",
                live: true,
                body: html! { p role="status" { "The store is being scanned for the first time." } },
            }
            .into_response(),
            Err(_) => failed(&CliError::new(Code::Failed, "the page took too long to load")),
        }
    }

    async fn status(&self) -> Result<NodeStatus, CliError> {
        Ok(self.node.status().await?)
    }
}

/// Returns the query parameters of a request.
fn parse_query<T: DeserializeOwned>(
    query: Result<Query<T>, impl std::error::Error>,
) -> Result<T, CliError> {
    query.map(|Query(wanted)| wanted).map_err(|error| {
        CliError::new(Code::Usage, format!("invalid address: {error}"))
            .hint("go back and follow a link")
    })
}

type QueryResult<T> = Result<Query<T>, axum::extract::rejection::QueryRejection>;

async fn show_overview(State(state): SharedState) -> Response {
    let status = match state.status().await {
        Ok(status) => status,
        Err(error) => return failed(&error),
    };
    let make = move |state: &DashboardState, survey: &Survey| {
        let mut problems = state.monitor.problems();
        if let Ok(Some(standing)) = state.machine.default_call().standing(&state.store) {
            problems
                .extend(standing.faults.iter().flatten().map(|fault| report::group::fault(fault)));
            problems.extend(report::group::warnings(&standing));
        }
        let activity = state.monitor.live.activity();
        let body = overview::overview(survey, state.machine.home(), &status, &activity, &problems);
        Ok(Page { title: "Overview".into(), section: "/", live: true, body })
    };
    state.page(make).await
}

async fn show_peers(State(state): SharedState) -> Response {
    match state.status().await {
        Ok(status) => {
            let body = overview::peers(&status, report::network::peer_labels(&state.machine));
            Page { title: "Peers".into(), section: "/peers", live: true, body }.into_response()
        }
        Err(error) => failed(&error),
    }
}

async fn list_packages(
    State(state): SharedState,
    query: QueryResult<packages::Wanted>,
) -> Response {
    let make = move |state: &DashboardState, survey: &Survey| {
        let body = packages::list(survey, &state.names, &parse_query(query)?);
        Ok(Page { title: "Packages".into(), section: "/packages", live: false, body })
    };
    state.page(make).await
}

async fn show_package(State(state): SharedState, Path(action): Path<String>) -> Response {
    let make = move |state: &DashboardState, survey: &Survey| {
        let (title, body) = packages::show(survey, &state.store, &page::parse(&action)?)?;
        Ok(Page { title, section: "/packages", live: false, body })
    };
    state.page(make).await
}

async fn list_disagreements(
    State(state): SharedState,
    query: QueryResult<disagreements::Wanted>,
) -> Response {
    let make = move |_: &DashboardState, survey: &Survey| {
        let body = disagreements::list(survey, &parse_query(query)?);
        Ok(Page { title: "Disagreements".into(), section: "/disagreements", live: false, body })
    };
    state.page(make).await
}

async fn show_disagreement(State(state): SharedState, Path(action): Path<String>) -> Response {
    let make = move |state: &DashboardState, survey: &Survey| {
        let (title, body) = disagreements::show(survey, &state.store, &page::parse(&action)?)?;
        Ok(Page { title, section: "/disagreements", live: false, body })
    };
    state.page(make).await
}

/// Downloads the disputed outputs, then shows their differences.
async fn download(State(state): SharedState, Path(action): Path<String>) -> Response {
    let downloaded = async {
        let action = page::parse(&action)?;
        let latest = state.monitor.surveyor.latest().await;
        let Some(Ok(survey)) = latest.as_deref() else {
            return Err(CliError::new(
                Code::Failed,
                "the store is being scanned; try again in a moment",
            ));
        };
        let dispute = survey.judgement.dispute(&action)?;
        let missing = Pair::select(&dispute, None, None)?.missing(&state.store);
        comparison::download(
            state.machine.default_call().suppliers(&state.store, Some(&state.node))?,
            &missing,
        )
        .await?;
        Ok(action)
    };
    match downloaded.await {
        Ok(action) => {
            let page = format!("/disagreements/{action}");
            (StatusCode::SEE_OTHER, [(header::LOCATION, page)]).into_response()
        }
        Err(error) => failed(&error),
    }
}

async fn list_attesters(State(state): SharedState) -> Response {
    let make = |state: &DashboardState, survey: &Survey| {
        let body =
            attesters::list(survey, state.machine.default_call().standing(&state.store)?.as_ref());
        Ok(Page { title: "Builders".into(), section: "/attesters", live: false, body })
    };
    state.page(make).await
}

async fn show_attester(State(state): SharedState, Path(name): Path<String>) -> Response {
    let make = move |_: &DashboardState, survey: &Survey| {
        let (title, body) = attesters::show(survey, &name)?;
        Ok(Page { title, section: "/attesters", live: false, body })
    };
    state.page(make).await
}

async fn show_builds(State(state): SharedState) -> Response {
    let mut in_commands = match running::list(state.machine.home()) {
        Ok(all) => all,
        Err(error) => return failed(&error.into()),
    };
    in_commands.retain(|running| running.pid != std::process::id());
    let body = builds::builds(&state.monitor.live.activity(), &in_commands, state.watches);
    Page { title: "Builds".into(), section: "/builds", live: true, body }.into_response()
}

async fn show_policy(State(state): SharedState, query: QueryResult<policy::Wanted>) -> Response {
    let make = move |state: &DashboardState, survey: &Survey| {
        let body = policy::policy(&state.machine, &state.store, survey, &parse_query(query)?)?;
        Ok(Page { title: "Policy".into(), section: "/policy", live: false, body })
    };
    state.page(make).await
}
