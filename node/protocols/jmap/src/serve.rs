//! The JMAP HTTP server, which serves requests from the mailbox store.
//!
//! The caller provides the listener and authentication. A request must carry an [`Identity`]
//! extension, or it is rejected with status 401.

mod account;
mod api;
mod area;
mod call;
mod push;
mod session;
mod turns;

use std::{net::IpAddr, sync::Arc};

use axum::{
    Router,
    extract::{FromRequestParts, Request},
    http::{StatusCode, header, request::Parts},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use posthouse_auth::Identity;
use posthouse_calendar::Planner;
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_store::Stores;
use serde_json::json;

pub(crate) use account::{Account, Viewer};
pub(crate) use area::{Area, Method, States};
pub(crate) use call::{Answer, Call};

/// The minimum cluster level at which JMAP is served.
const LEVEL: u32 = 11;

/// The node services that the JMAP server depends on.
pub struct Context {
    /// The directory of accounts and shares.
    pub directory: Directory,
    /// The stores that hold mail, calendars and address books.
    pub stores: Stores,
    /// The clock and the random number source.
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
    /// The service for calendars and address books.
    pub planner: Arc<Planner>,
    /// Accepts the messages that users submit.
    pub post: Arc<dyn posthouse_store::PostOffice>,
    pub shared: Shared,
    /// Fetches the remote images that messages refer to.
    pub web: Arc<dyn crate::Web>,
}

/// The state that is shared between requests.
#[derive(Default)]
pub struct Shared {
    pub(crate) turns: turns::Turns,
}

/// The client's IP address. It is passed as a request extension, like the [`Identity`].
pub type Client = IpAddr;

/// Returns the router for `/jmap/` and `/.well-known/jmap`.
pub fn router(context: Arc<Context>) -> Router {
    let mut router = Router::new()
        .route("/.well-known/jmap", get(session::answer))
        .route("/jmap/session", get(session::answer))
        .route("/jmap/api", post(api::answer))
        .route("/jmap/events", get(push::answer));
    for area in area::ALL {
        router = (area.routes)(router);
    }
    router.route_layer(from_fn_with_state(context.stores.clone(), at_level)).with_state(context)
}

/// Returns the names of all methods, for tests that must cover every method.
#[doc(hidden)]
pub fn methods() -> Vec<&'static str> {
    area::ALL.iter().flat_map(|area| area.methods).map(|method| method.name).collect()
}

async fn at_level(stores: axum::extract::State<Stores>, request: Request, next: Next) -> Response {
    if stores.level() < LEVEL && request.extensions().get::<Identity>().is_some() {
        let detail = "some nodes run a program that knows no JMAP: update them all";
        return problem(StatusCode::SERVICE_UNAVAILABLE, detail);
    }
    next.run(request).await
}

/// Builds a response with a problem details body (RFC 7807).
pub(crate) fn problem(status: StatusCode, detail: &str) -> Response {
    let body = json!({ "type": "about:blank", "status": status.as_u16(), "detail": detail });
    (status, [(header::CONTENT_TYPE, "application/problem+json")], body.to_string()).into_response()
}

impl<S: Send + Sync> FromRequestParts<S> for Viewer {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Response> {
        let (identity, client) = (parts.extensions.get::<Identity>(), parts.extensions.get());
        match identity.zip(client) {
            Some((identity, client)) => Ok(Self { identity: identity.clone(), client: *client }),
            None => Err(problem(StatusCode::UNAUTHORIZED, "sign on first")),
        }
    }
}
