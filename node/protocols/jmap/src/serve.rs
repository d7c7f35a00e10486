//! Answers over the mailbox store.
//!
//! The listener and the sign-on are somebody else's. What comes here carries an [`Identity`], or is asked for one.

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

/// Level of the cluster from which on JMAP is served.
const LEVEL: u32 = 11;

/// What is needed of the rest of the node.
pub struct Context {
    /// Who is in the domain, and what is shared with whom.
    pub directory: Directory,
    /// Where mail, calendars and address books are.
    pub stores: Stores,
    /// Clock and randomness.
    pub env: Environment,
    /// What this host calls itself.
    pub host: String,
    /// Calendars and address books.
    pub planner: Arc<Planner>,
    /// Takes the mail that users send.
    pub post: Arc<dyn posthouse_store::PostOffice>,
    /// What all requests have in common.
    pub shared: Shared,
    /// For pictures that mail names.
    pub web: Arc<dyn crate::Web>,
}

/// What is remembered from one request to the next.
#[derive(Default)]
pub struct Shared {
    pub(crate) turns: turns::Turns,
}

/// Where a request comes from: an extension of it, beside the [`Identity`].
pub type Client = IpAddr;

/// Everything below `/jmap/`, and what leads there.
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

/// The names of all methods, for tests that must leave none out.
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

/// An answer with problem details (RFC 7807).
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
