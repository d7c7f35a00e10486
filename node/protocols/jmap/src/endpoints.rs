//! The HTTP endpoints, which dispatch requests to the method groups.
//!
//! The caller provides the listener and authentication. A request must carry an [`Identity`]
//! extension, or it is rejected with status 401.

mod api;
mod event_source;
mod push_subscription;
mod session;
mod web_push;

use std::sync::Arc;

use axum::{
    Router,
    extract::Request,
    http::StatusCode,
    middleware::{Next, from_fn_with_state},
    response::Response,
    routing::{get, post},
};
use posthouse_auth::Identity;
use posthouse_store::Stores;

pub use web_push::run_push;

use crate::{
    groupware, mail, sending,
    server::{JmapContext, MethodGroup, problem_response},
    team,
};

/// The minimum cluster level at which JMAP is served.
const MIN_LEVEL_JMAP: u32 = 11;

const METHOD_GROUPS: [&MethodGroup; 4] =
    [&mail::METHOD_GROUP, &sending::METHOD_GROUP, &groupware::METHOD_GROUP, &team::METHOD_GROUP];

/// Returns the router for `/jmap/` and `/.well-known/jmap`.
pub fn router(context: Arc<JmapContext>) -> Router {
    let mut router = Router::new()
        .route("/.well-known/jmap", get(session::handle_session))
        .route("/jmap/session", get(session::handle_session))
        .route("/jmap/api", post(api::handle_request))
        .route("/jmap/events", get(event_source::handle_event_source));
    for group in METHOD_GROUPS {
        router = (group.routes)(router);
    }
    router
        .route_layer(from_fn_with_state(context.stores.clone(), require_cluster_level))
        .with_state(context)
}

/// Returns the names of all methods, for tests that must cover every method.
#[doc(hidden)]
pub fn method_names() -> Vec<&'static str> {
    METHOD_GROUPS.iter().flat_map(|group| group.methods).map(|method| method.name).collect()
}

async fn require_cluster_level(
    stores: axum::extract::State<Stores>,
    request: Request,
    next: Next,
) -> Response {
    if stores.level() < MIN_LEVEL_JMAP && request.extensions().get::<Identity>().is_some() {
        let detail = "JMAP is not available until all nodes are updated";
        return problem_response(StatusCode::SERVICE_UNAVAILABLE, detail);
    }
    next.run(request).await
}
