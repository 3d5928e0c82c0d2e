//! The dashboard: a web interface to the store and its node, served to browsers on the same machine.
//!
//! ```text
//! browser ─▶ guard.rs (host, origin, token) ─▶ dashboard.rs ─▶ views/* ─▶ page.rs, plot.rs
//!                                                 ▲   ▲
//!   board.rs (packages), inventory.rs (all actions) ─┘   └ live.rs (the rebuilder), the node's status
//! ```
//!
//! The dashboard listens only on the loopback interface. It answers only requests that contain the
//! token, which `assize dashboard` prints for the owner. The dashboard and the commands
//! share the code that describes verdicts and disagreements. All pages work without JavaScript,
//! which is only used to refresh them. Only one kind of request has a side effect: it downloads
//! outputs for a comparison.

mod board;
mod guard;
mod inventory;
mod live;
mod monitor;
mod names;
pub mod page;
mod plot;
mod results;
mod scanner;
mod session;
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
    control::NodeClient,
    driver::NodeStatus,
    machine::{Call, Reach},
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
    session::Session,
    views::{View, actions, attesters, builds, disagreements, group, overview, packages, policy},
};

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
    call: Call,
    node: Option<NodeClient>,
    /// `true` if the node rebuilds packages that others have built.
    watches: bool,
    session: Session,
    guard: Guard,
    pages: Semaphore,
    names: Option<Arc<PeerNames>>,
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

    /// Serves requests until this future is dropped. The monitor has the store.
    pub async fn serve(
        self,
        machine: Machine,
        _store: Arc<Store>,
        node: NodeClient,
        watches: bool,
        monitor: Arc<Monitor>,
    ) -> io::Result<()> {
        self.serve_with_node(machine.default_call(), node, watches, monitor).await
    }

    /// Like [`Dashboard::serve`], on the terms of a call.
    #[doc(hidden)]
    pub async fn serve_with_node(
        self,
        call: Call,
        node: NodeClient,
        watches: bool,
        monitor: Arc<Monitor>,
    ) -> io::Result<()> {
        let session = Session::new(call.clone(), Some(monitor));
        DashboardState::new(self.guard, call, Some(node), watches, session)
            .serve(self.listener)
            .await
    }

    /// Serves requests without a node, until none has come for an hour or `is_wanted` is `false`.
    #[doc(hidden)]
    pub async fn serve_alone(self, call: Call, is_wanted: impl Fn() -> bool) -> io::Result<()> {
        let session = Session::new(call.clone(), None);
        let state = DashboardState::new(self.guard, call, None, false, session);
        tokio::select! {
            served = state.clone().serve(self.listener) => served,
            () = state.session.attend(is_wanted) => Ok(()),
        }
    }
}

impl DashboardState {
    fn new(
        guard: Guard,
        call: Call,
        node: Option<NodeClient>,
        watches: bool,
        session: Session,
    ) -> Arc<Self> {
        let pages = Semaphore::new(PAGES_RENDERED_MAX);
        let names = node.clone().map(|node| Arc::new(PeerNames::new(node)));
        Arc::new(Self { call, node, watches, session, guard, pages, names })
    }

    async fn serve(self: Arc<Self>, listener: TcpListener) -> io::Result<()> {
        let router = Router::new()
            .route("/", get(show_overview))
            .route("/packages", get(list_packages))
            .route("/package", get(show_package))
            .route("/packages/{action}", get(show_action))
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
            .layer(middleware::from_fn_with_state(self.clone(), admit))
            .with_state(self);
        match crate::listener::serve(listener, CONNECTIONS_MAX, router).await {}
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
            let words = "This is the dashboard of Assize. To open it, run `assize dashboard` and use the address that it prints.\n";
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

/// The facts that a page waits for, beside the board.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Board,
    Packages,
    /// The verdicts on all actions.
    Inventory,
}

fn one_moment() -> Page {
    let body = html! { p role="status" { "The store is being scanned for the first time." } };
    Page { title: "One moment".into(), section: "", live: true, body }
}

impl DashboardState {
    /// Renders a page from the latest facts.
    async fn page(
        self: Arc<Self>,
        need: Need,
        make: impl FnOnce(&Self, &Monitor, &View<'_>) -> Result<Page, CliError> + Send + 'static,
    ) -> Response {
        let made = async {
            let _place = self.pages.acquire().await;
            let monitor = self.session.monitor().await?;
            let (board, catalogue, inventory) = tokio::join!(
                monitor.board.latest(true),
                monitor.catalogue.latest(need == Need::Packages),
                monitor.inventory.latest(need == Need::Inventory),
            );
            let state = self.clone();
            let make = move || {
                let board = match board.as_deref() {
                    Some(Ok(board)) => board,
                    Some(Err(error)) => return failed(error),
                    None => return one_moment().into_response(),
                };
                let inventory = inventory.as_deref().and_then(|inventory| inventory.as_ref().ok());
                let view = View {
                    store: &monitor.store,
                    board,
                    catalogue: catalogue.as_deref(),
                    inventory,
                };
                make(&state, &monitor, &view)
                    .map_or_else(|error| failed(&error), Page::into_response)
            };
            task::spawn_blocking(make)
                .await
                .map_err(|error| CliError::from_error(Code::Failed, &error))
        };
        match time::timeout(REQUEST_TIMEOUT, made).await {
            Ok(response) => response.unwrap_or_else(|error| failed(&error)),
            Err(_) => failed(&CliError::new(Code::Failed, "the page took too long to load")),
        }
    }

    /// Returns a call that waits for no mirror.
    fn local_call(&self) -> Call {
        self.call.unattended().within_store()
    }

    async fn status(&self) -> Result<Option<NodeStatus>, CliError> {
        let Some(node) = &self.node else {
            // A node may have been started after this dashboard.
            let Ok(node) = NodeClient::connect(self.call.machine.home()) else { return Ok(None) };
            return Ok(node.status().await.ok());
        };
        Ok(Some(node.status().await?))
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
    let has_group = state.call.machine.group_file().path().exists();
    let need = if has_group { Need::Packages } else { Need::Board };
    state
        .page(need, move |state, monitor, view| {
            let mut problems = monitor.conditions();
            let Some(document) = &view.board.group else {
                let activity = monitor.live.activity();
                let body = overview::overview(view, status.as_ref(), &activity, &problems);
                return Ok(Page { title: "Overview".into(), section: "/", live: true, body });
            };

            // A group that cannot be read is among the problems already.
            let mut awaited = Vec::new();
            if let Ok(Some(standing)) = state.call.standing(view.store) {
                let faults = standing.faults.iter().flatten();
                problems.extend(faults.map(|fault| report::group::fault(fault)));
                awaited = report::agreement::awaited(&state.local_call(), &standing)?;
            }

            let activity = monitor.live.activity();
            let present = group::Present {
                problems: &problems,
                awaited: &awaited,
                activity: status.is_some().then_some(&activity),
                running: &running::list(state.call.machine.home())?,
            };
            let title = format!("The group {}", document.terms().name);
            Ok(Page {
                title,
                section: "/",
                live: true,
                body: group::group(view, document, &present),
            })
        })
        .await
}

async fn show_peers(State(state): SharedState) -> Response {
    let body = match state.status().await {
        Ok(Some(status)) => {
            overview::peers(&status, report::network::peer_labels(&state.call.machine))
        }
        Ok(None) => {
            html! { p.lead { "No node is running. To start one, run " code { "assize node start" } "." } }
        }
        Err(error) => return failed(&error),
    };
    Page { title: "Peers".into(), section: "/peers", live: true, body }.into_response()
}

async fn list_packages(
    State(state): SharedState,
    query: QueryResult<packages::Wanted>,
) -> Response {
    let need = if state.call.machine.group().is_ok_and(|group| group.is_some()) {
        Need::Packages
    } else {
        Need::Inventory
    };
    state
        .page(need, move |state, _, view| {
            let body = packages::list(view, state.names.as_ref(), &parse_query(query)?);
            Ok(Page { title: "Packages".into(), section: "/packages", live: true, body })
        })
        .await
}

async fn show_package(State(state): SharedState, query: QueryResult<packages::Chosen>) -> Response {
    // The lists need only the members' entries. This page shows each step, with all its votes.
    let call = state.call.unattended();
    let get_graph = move || {
        let Some(group) = call.machine.group()?.filter(|group| group.has_results()) else {
            return Ok(());
        };
        call.load_votes(&call.machine.store()?)?;
        group.terms().packages.iter().try_for_each(|set| call.download_set_of_group(set))
    };
    // The page itself says what is missing.
    let _ = task::spawn_blocking(get_graph).await;

    state
        .page(Need::Packages, move |state, _, view| {
            let (title, body) = packages::show(view, &state.local_call(), &parse_query(query)?)?;
            Ok(Page { title, section: "/packages", live: false, body })
        })
        .await
}

async fn show_action(State(state): SharedState, Path(action): Path<String>) -> Response {
    state
        .page(Need::Board, move |state, _, view| {
            let (title, body) = actions::show(view, &state.local_call(), &page::parse(&action)?)?;
            Ok(Page { title, section: "/packages", live: false, body })
        })
        .await
}

async fn list_disagreements(
    State(state): SharedState,
    query: QueryResult<disagreements::Wanted>,
) -> Response {
    state
        .page(Need::Board, move |_, _, view| {
            let body = disagreements::list(view.board, &parse_query(query)?);
            Ok(Page { title: "Disagreements".into(), section: "/disagreements", live: true, body })
        })
        .await
}

async fn show_disagreement(State(state): SharedState, Path(action): Path<String>) -> Response {
    state
        .page(Need::Board, move |state, _, view| {
            let (title, body) =
                disagreements::show(view, &state.local_call(), &page::parse(&action)?)?;
            Ok(Page { title, section: "/disagreements", live: false, body })
        })
        .await
}

/// Downloads the disputed outputs, then shows their differences.
async fn download(State(state): SharedState, Path(action): Path<String>) -> Response {
    let downloaded = async {
        let action = page::parse(&action)?;
        let store = state.session.monitor().await?.store.clone();
        let call = state.call.unattended();
        let download = move || {
            let (node, _local) = call.node(&store, Reach::Peers)?;
            let dispute = call.judgement(&store, None)?.dispute(&action)?;
            let missing = Pair::select(&dispute, None, None)?.missing(&store);
            let suppliers = call.suppliers(&store, node.as_ref())?;
            call.block_on(comparison::download(suppliers, &missing))?
        };
        task::spawn_blocking(download)
            .await
            .map_err(|error| CliError::from_error(Code::Failed, &error))??;
        Ok::<_, CliError>(action)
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
    state
        .page(Need::Inventory, |state, _, view| {
            let body = attesters::list(view, state.call.standing(view.store)?.as_ref());
            Ok(Page {
                title: "Builders".into(),
                section: "/attesters",
                live: view.inventory.is_none(),
                body,
            })
        })
        .await
}

async fn show_attester(State(state): SharedState, Path(name): Path<String>) -> Response {
    state
        .page(Need::Inventory, move |state, _, view| {
            let (title, body) = attesters::show(view, &state.local_call(), &name)?;
            Ok(Page { title, section: "/attesters", live: view.inventory.is_none(), body })
        })
        .await
}

async fn show_builds(State(state): SharedState) -> Response {
    let page = async {
        let mut in_commands = running::list(state.call.machine.home())?;
        let monitor = state.session.monitor().await?;
        let activity = monitor.live.activity();
        in_commands.retain(|running| {
            activity.executions.keys().all(|action| action.to_string() != running.action)
        });
        let body = builds::builds(&activity, &in_commands, state.watches);
        Ok(Page { title: "Builds".into(), section: "/builds", live: true, body })
    };
    page.await.map_or_else(|error| failed(&error), Page::into_response)
}

async fn show_policy(State(state): SharedState, query: QueryResult<policy::Wanted>) -> Response {
    state
        .page(Need::Inventory, move |state, _, view| {
            let Some(inventory) = view.inventory else { return Ok(one_moment()) };
            let body = policy::policy(
                &state.call,
                view.store,
                view.board,
                inventory,
                &parse_query(query)?,
            )?;
            Ok(Page { title: "Policy".into(), section: "/policy", live: false, body })
        })
        .await
}
