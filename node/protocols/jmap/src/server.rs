//! The JMAP HTTP server, which serves requests from the mailbox store.
//!
//! The caller provides the listener and authentication. A request must carry an [`Identity`]
//! extension, or it is rejected with status 401.

mod account;
mod api;
mod call;
mod limiter;
mod push;
mod registry;
mod session;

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
use posthouse_calendar::CalendarService;
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_store::Stores;
use serde_json::json;

pub(crate) use account::{JmapAccount, Viewer};
pub(crate) use call::{MethodCall, MethodResult};
pub(crate) use registry::{Method, MethodGroup, TypeStatesResult};

/// The minimum cluster level at which JMAP is served.
const MIN_LEVEL_JMAP: u32 = 11;

/// The node services that the JMAP server depends on.
pub struct JmapContext {
    /// The directory of accounts and shares.
    pub directory: Directory,
    /// The stores that hold mail, calendars and address books.
    pub stores: Stores,
    /// The clock and the random number source.
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
    /// The service for calendars and address books.
    pub calendar_service: Arc<CalendarService>,
    /// Accepts the messages that users submit.
    pub submission_service: Arc<dyn posthouse_store::SubmissionService>,
    pub shared: JmapSharedState,
    /// Fetches the remote images that messages refer to.
    pub image_client: Arc<dyn crate::RemoteImageClient>,
}

/// The state that is shared between requests.
#[derive(Default)]
pub struct JmapSharedState {
    pub(crate) limiter: limiter::ConcurrencyLimiter,
}

/// The client's IP address. It is passed as a request extension, like the [`Identity`].
pub type ClientIp = IpAddr;

/// Returns the router for `/jmap/` and `/.well-known/jmap`.
pub fn router(context: Arc<JmapContext>) -> Router {
    let mut router = Router::new()
        .route("/.well-known/jmap", get(session::handle_session))
        .route("/jmap/session", get(session::handle_session))
        .route("/jmap/api", post(api::handle_request))
        .route("/jmap/events", get(push::handle_event_source));
    for group in registry::METHOD_GROUPS {
        router = (group.routes)(router);
    }
    router
        .route_layer(from_fn_with_state(context.stores.clone(), require_cluster_level))
        .with_state(context)
}

/// Returns the names of all methods, for tests that must cover every method.
#[doc(hidden)]
pub fn method_names() -> Vec<&'static str> {
    registry::METHOD_GROUPS
        .iter()
        .flat_map(|group| group.methods)
        .map(|method| method.name)
        .collect()
}

async fn require_cluster_level(
    stores: axum::extract::State<Stores>,
    request: Request,
    next: Next,
) -> Response {
    if stores.level() < MIN_LEVEL_JMAP && request.extensions().get::<Identity>().is_some() {
        let detail = "some nodes run a program that knows no JMAP: update them all";
        return problem_response(StatusCode::SERVICE_UNAVAILABLE, detail);
    }
    next.run(request).await
}

/// Builds a response with a problem details body (RFC 7807).
pub(crate) fn problem_response(status: StatusCode, detail: &str) -> Response {
    let body = json!({ "type": "about:blank", "status": status.as_u16(), "detail": detail });
    (status, [(header::CONTENT_TYPE, "application/problem+json")], body.to_string()).into_response()
}

impl<S: Send + Sync> FromRequestParts<S> for Viewer {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Response> {
        let (identity, client) = (parts.extensions.get::<Identity>(), parts.extensions.get());
        match identity.zip(client) {
            Some((identity, client)) => Ok(Self { identity: identity.clone(), client: *client }),
            None => Err(problem_response(StatusCode::UNAUTHORIZED, "sign on first")),
        }
    }
}
