//! The registry of API operations, which `#[operation]` fills. The routes, the access checks and the
//! OpenAPI document are all derived from it.

use std::sync::{Arc, LazyLock};

use axum::{
    Router,
    extract::{DefaultBodyLimit, MatchedPath, Request},
    handler::Handler,
    http::{Method, StatusCode},
    middleware::Next,
    response::Response,
    routing::{MethodFilter, on},
};
use futures_util::future::BoxFuture;
use posthouse_api_types::API_PREFIX;
use utoipa::{
    __dev::{SchemaReferences, Tags},
    openapi::OpenApi,
};

use crate::{HttpContext, Permission, Problem, configuration::rehearsal};

/// The paths at which a signed-in caller creates a credential.
const CREDENTIAL_PATHS: &[&str] = &[
    "/api-tokens",
    "/session/app-passwords",
    "/session/certificates",
    "/session/passkeys",
    "/session/passkeys/challenge",
    "/session/totp",
    "/users/{id}/app-passwords",
    "/users/{id}/certificates",
    "/users/{id}/oidc-link",
];

/// One operation of the API.
#[derive(Debug)]
pub struct Operation {
    /// HTTP method.
    pub method: &'static str,
    /// Path below [`API_PREFIX`], with `{parameters}`.
    pub path: &'static str,
    /// The permission that the caller must have.
    pub need: Permission,
    /// Whether this write operation works on a node that is cut off from the quorum. Such a node
    /// rejects all other writes immediately and gives the reason.
    pub(crate) without_quorum: bool,
    /// The limit of the request body in bytes, if it is not the default.
    pub(crate) max_body: Option<usize>,
    pub(crate) filter: MethodFilter,
    pub(crate) handler: ErasedHandler,
    /// Adds the operation and its schemas to the OpenAPI document.
    pub(crate) describe: fn(&mut OpenApi),
}

inventory::collect!(Operation);

/// Returns all operations, ordered by path and method.
pub fn operations() -> &'static [&'static Operation] {
    static SORTED: LazyLock<Vec<&'static Operation>> = LazyLock::new(|| {
        let mut all: Vec<_> = inventory::iter::<Operation>().collect();
        all.sort_by_key(|operation| (operation.path, operation.method));
        all
    });
    &SORTED
}

impl Operation {
    /// Returns the operation for a method and the path that the router matched, or `None` if the
    /// path does not support the method.
    pub(crate) fn find(method: &Method, matched_path: &str) -> Option<&'static Self> {
        let path = matched_path.strip_prefix(API_PREFIX)?;
        let method = if method == Method::HEAD { "GET" } else { method.as_str() };
        Self::at(method, path)
    }

    /// Returns the operation that a request was routed to.
    pub(crate) fn of(request: &Request) -> Option<&'static Self> {
        Self::find(request.method(), request.extensions().get::<MatchedPath>()?.as_str())
    }

    /// Returns the operation for a method and a path below [`API_PREFIX`].
    pub(crate) fn at(method: &str, path: &str) -> Option<&'static Self> {
        let all = operations();
        let position = all.binary_search_by_key(&(path, method), |one| (one.path, one.method));
        position.ok().map(|position| all[position])
    }

    /// Returns whether an API token may call the operation. A token has administrative rights only:
    /// it does not act as its owner, and it cannot create a token that outlives it.
    pub(crate) fn accepts_api_tokens(&self) -> bool {
        match self.need {
            Permission::Anonymous | Permission::SearchArchive => false,
            Permission::Authenticated => {
                matches!(self.path, "/cluster/writable" | "/openapi.json" | "/tls/ca")
            }
            Permission::SeeAccounts
            | Permission::ChangeAccounts
            | Permission::Read
            | Permission::Full => (self.method, self.path) != ("POST", "/api-tokens"),
        }
    }

    /// Returns whether the operation creates a credential, with which access outlasts the session.
    pub(crate) fn creates_credential(&self) -> bool {
        matches!(self.method, "POST" | "PUT") && CREDENTIAL_PATHS.contains(&self.path)
    }
}

/// Returns the routes of all operations, without access checks.
pub(crate) fn routes() -> Router<Arc<HttpContext>> {
    operations().iter().fold(Router::new(), |router, operation| {
        router.route(operation.path, on(operation.filter, operation.handler))
    })
}

/// Applies the limit of an operation that has its own, and names it in a refusal. This layer must
/// precede all that read the body.
pub(crate) async fn limit_body(mut request: Request, next: Next) -> Result<Response, Problem> {
    let Some(limit) = Operation::of(&request).and_then(|operation| operation.max_body) else {
        return Ok(next.run(request).await);
    };
    DefaultBodyLimit::max(limit).apply(&mut request);
    let response = next.run(request).await;
    match response.status() {
        StatusCode::PAYLOAD_TOO_LARGE => Err(Problem::too_large(limit)),
        _ => Ok(response),
    }
}

/// A type-erased handler. Without it, axum's service stack is compiled once for each of several
/// hundred operations, which takes minutes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ErasedHandler(pub fn(Request, Arc<HttpContext>) -> BoxFuture<'static, Response>);

impl Handler<(), Arc<HttpContext>> for ErasedHandler {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, context: Arc<HttpContext>) -> Self::Future {
        rehearsal::substitute(&request).unwrap_or(self).0(request, context)
    }
}

/// Adds the operation that `utoipa::path` described in the type `P` to `document`.
pub(crate) fn describe<P: utoipa::Path + Tags<'static> + SchemaReferences>(document: &mut OpenApi) {
    let mut operation = P::operation();
    operation.tags = Some(P::tags().into_iter().map(str::to_owned).collect());
    document.paths.add_path_operation(P::path(), P::methods(), operation);
    let mut schemas = Vec::new();
    P::schemas(&mut schemas);
    document.components.get_or_insert_default().schemas.extend(schemas);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_credential_path_has_one_operation_that_creates_it() {
        for path in CREDENTIAL_PATHS {
            let at_path = operations().iter().filter(|operation| operation.path == *path);
            let count = at_path.filter(|operation| operation.creates_credential()).count();
            // An authenticator app is set up in two steps.
            assert_eq!(count, if *path == "/session/totp" { 2 } else { 1 }, "{path}");
        }
    }
}
