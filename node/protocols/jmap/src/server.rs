//! The parts of the server that all methods use: the node services, the authenticated user, the
//! accounts and the concurrency limits.

mod account;
mod call;
mod image_client;
mod limiter;
mod method_group;

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::FromRequestParts,
    http::{StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Identity, WebSessionId};
use posthouse_calendar::CalendarService;
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_store::Stores;
use serde_json::json;

pub(crate) use account::{JmapAccount, Viewer};
pub(crate) use call::{MethodCall, MethodResult};
pub use image_client::RemoteImageClient;
pub(crate) use limiter::ConcurrencyLimit;
pub(crate) use method_group::{Method, MethodGroup, TypeStatesResult};

/// The node services that the JMAP server depends on.
pub struct JmapContext {
    /// The directory of accounts and shares.
    pub directory: Directory,
    /// Checks the certificates of signed mail for revocation.
    pub auth: posthouse_auth::Authenticator,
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
    pub image_client: Arc<dyn RemoteImageClient>,
    /// The service for push subscriptions.
    pub push_service: Arc<posthouse_push::PushService>,
}

/// The state that is shared between requests.
#[derive(Default)]
pub struct JmapSharedState {
    pub(crate) limiter: limiter::ConcurrencyLimiter,
}

/// The client's IP address. It is passed as a request extension, like the [`Identity`].
pub type ClientIp = IpAddr;

/// Builds a response with a problem details body (RFC 7807).
pub(crate) fn problem_response(status: StatusCode, detail: &str) -> Response {
    let body = json!({ "type": "about:blank", "status": status.as_u16(), "detail": detail });
    (status, [(header::CONTENT_TYPE, "application/problem+json")], body.to_string()).into_response()
}

impl<S: Send + Sync> FromRequestParts<S> for Viewer {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Response> {
        let (identity, client) = (parts.extensions.get::<Identity>(), parts.extensions.get());
        let session = parts.extensions.get::<WebSessionId>().copied();
        match identity.zip(client) {
            Some((identity, client)) => {
                Ok(Self { identity: identity.clone(), client: *client, session })
            }
            None => Err(problem_response(StatusCode::UNAUTHORIZED, "authentication required")),
        }
    }
}
