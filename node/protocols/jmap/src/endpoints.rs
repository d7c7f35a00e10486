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
    routing::{get, post},
};

pub use web_push::run_push;

use crate::{
    groupware, mail, sending,
    server::{JmapContext, MethodGroup},
    team,
};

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
    router.with_state(context)
}

/// Returns the names of all methods, for tests that must cover every method.
#[doc(hidden)]
pub fn method_names() -> Vec<&'static str> {
    METHOD_GROUPS.iter().flat_map(|group| group.methods).map(|method| method.name).collect()
}
