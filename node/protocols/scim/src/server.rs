//! The HTTP interface (RFC 7644 §3): authentication, routing and the commit of changes.

use std::{net::IpAddr, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{self, FromRequestParts, Request, State},
    http::{HeaderValue, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
    routing::any,
};
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, Directory, SourceId, new_id,
};
use serde_json::Value;
use tokio::{sync::Mutex, time::timeout};

use crate::{
    TokenHash,
    error::{Result, ScimError},
    patch::{from_body, patch},
    query::Query,
    revocation::revoke,
    schema::{self, ResourceType},
    tenant::Tenant,
};

/// The path of the service.
pub const BASE_PATH: &str = "/scim/v2";
/// The maximum size of a request body, in bytes.
pub const MAX_BODY: usize = 1 << 20;
/// The maximum number of attempts of a write that competes with writes on other nodes.
const MAX_ATTEMPTS: usize = 100;
/// The maximum wait for this node's copy of the directory to become current.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

pub struct ScimContext {
    pub directory: Directory,
    /// Returns the origin under which clients reach the cluster, such as `https://example.com`.
    pub public_url: Box<dyn Fn() -> String + Send + Sync>,
    /// Returns the client address of a request, for the log.
    pub client_address: fn(&Parts) -> Option<IpAddr>,
}

struct Server {
    context: ScimContext,
    /// Queues the writes of this node, so that they compete only with those of other nodes.
    write_lock: Mutex<()>,
}

/// Builds the routes below [`BASE_PATH`].
pub fn router(context: ScimContext) -> Router {
    Router::new()
        .route(&format!("{BASE_PATH}/{{*path}}"), any(serve))
        .with_state(Arc::new(Server { context, write_lock: Mutex::default() }))
}

async fn serve(State(server): State<Arc<Server>>, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    let error = match server.handle(&mut parts, body).await {
        Ok(response) => return response,
        Err(error) => error,
    };
    let (method, path, status) = (&parts.method, parts.uri.path(), error.status.as_u16());
    let address = (server.context.client_address)(&parts).map(tracing::field::display);
    let mut response = respond(error.status, &error.body());
    if error.status == StatusCode::UNAUTHORIZED {
        tracing::warn!(target: "security", address, "SCIM: missing or wrong bearer token");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    } else if error.status != StatusCode::NOT_FOUND {
        tracing::warn!(target: "warning", address, %method, path, status, detail = ?error.detail,
            "SCIM request failed");
    }
    response
}

fn respond(status: StatusCode, body: &Value) -> Response {
    let headers =
        [(header::CONTENT_TYPE, "application/scim+json"), (header::CACHE_CONTROL, "no-store")];
    (status, headers, body.to_string()).into_response()
}

fn method_not_allowed() -> ScimError {
    ScimError::new(StatusCode::METHOD_NOT_ALLOWED, "The endpoint does not support this method.")
}

async fn read_json(body: Body) -> Result<Value> {
    let bytes = to_bytes(body, MAX_BODY).await.map_err(|_| {
        let detail = format!("The request body is incomplete or larger than {MAX_BODY} bytes.");
        ScimError::new(StatusCode::PAYLOAD_TOO_LARGE, detail)
    })?;
    let body = serde_json::from_slice(&bytes).ok().filter(Value::is_object);
    body.ok_or_else(|| ScimError::bad_request("invalidSyntax", "The body must be a JSON object."))
}

impl Server {
    async fn handle(&self, parts: &mut Parts, body: Body) -> Result<Response> {
        let source = self.authenticate(parts)?;
        let invalid = |text: String| ScimError::invalid_value(text);
        let path = extract::Path::<String>::from_request_parts(parts, &()).await;
        let path = path.map_err(|rejection| invalid(rejection.body_text()))?.0;
        let parameters = extract::Query::try_from_uri(&parts.uri);
        let query =
            Query::parse(parameters.map_err(|rejection| invalid(rejection.body_text()))?.0)?;
        let path = path.trim_matches('/');
        let (endpoint, id) = path.split_once('/').map_or((path, None), |(a, b)| (a, Some(b)));
        let method = parts.method.as_str();
        let kind = match (endpoint, id) {
            ("Bulk" | "Me" | ".search", None) | (_, Some(".search")) => {
                let detail = "This endpoint is not supported.";
                return Err(ScimError::new(StatusCode::NOT_IMPLEMENTED, detail));
            }
            ("Users", _) => ResourceType::User,
            ("Groups", _) => ResourceType::Group,
            _ => {
                let found = discover(&self.tenant(source).await?.base, endpoint, id, &query)?;
                let response = (method == "GET").then(|| respond(StatusCode::OK, &found));
                return response.ok_or_else(method_not_allowed);
            }
        };
        let id = id.map(|id| id.parse().map(AccountId).map_err(|_| ScimError::not_found()));
        let Some(resource) = id.transpose()? else {
            return self.dispatch(source, (method, kind, None), &query, body).await;
        };
        let tenant = self.tenant(source).await?;
        if let Some(account) = tenant.unlinked_account(resource) {
            return self.serve_unlinked(source, (method, kind, resource), account).await;
        }
        // A linked account keeps its own id, which may be that of a resource that no longer exists.
        let id = Some(tenant.account_id(resource)).filter(|id| tenant.resource_id(*id) == resource);
        let id = id.ok_or_else(ScimError::not_found)?;
        self.dispatch(source, (method, kind, Some(id)), &query, body).await
    }

    /// Accepts and ignores the requests for a resource from which an administrator has unlinked its
    /// account. After an error, the client would create the resource again.
    async fn serve_unlinked(
        &self,
        source: SourceId,
        (method, kind, resource): (&str, ResourceType, AccountId),
        account: AccountId,
    ) -> Result<Response> {
        match method {
            "GET" | "PUT" | "PATCH" => {
                Ok(respond(StatusCode::OK, &Tenant::render_unlinked(kind, resource)))
            }
            "DELETE" => {
                self.write(source, |_| Ok(Tenant::forget_unlinked(account, resource))).await?;
                Ok(StatusCode::NO_CONTENT.into_response())
            }
            _ => Err(method_not_allowed()),
        }
    }

    /// Serves a request for users or groups.
    async fn dispatch(
        &self,
        source: SourceId,
        (method, kind, id): (&str, ResourceType, Option<AccountId>),
        query: &Query,
        body: Body,
    ) -> Result<Response> {
        let (tenant, id) = match (method, id) {
            ("GET", None) => {
                let tenant = self.tenant(source).await?;
                return Ok(respond(StatusCode::OK, &query.list(tenant.all(kind)?)));
            }
            ("GET", Some(id)) => (self.tenant(source).await?, id),
            ("POST", None) => {
                let (id, new) = (AccountId(new_id()), from_body(kind, &read_json(body).await?)?);
                (self.write(source, |tenant| tenant.put(kind, id, None, new.clone())).await?, id)
            }
            ("PUT" | "PATCH", Some(id)) => {
                let body = read_json(body).await?;
                (self.update(source, (method, kind, id), &body).await?, id)
            }
            ("DELETE", Some(id)) => {
                self.write(source, |tenant| tenant.delete(kind, id)).await?;
                return Ok(StatusCode::NO_CONTENT.into_response());
            }
            _ => return Err(method_not_allowed()),
        };
        let resource = tenant.get(kind, id)?;
        let location = resource["meta"]["location"].as_str().and_then(|url| url.parse().ok());
        let status = if method == "POST" { StatusCode::CREATED } else { StatusCode::OK };
        let mut response = respond(status, &query.select(resource));
        response.headers_mut().extend(location.map(|url: HeaderValue| (header::LOCATION, url)));
        Ok(response)
    }

    /// Applies a PUT or PATCH request. If it is refused, its revocations are still applied.
    async fn update(
        &self,
        source: SourceId,
        (method, kind, id): (&str, ResourceType, AccountId),
        body: &Value,
    ) -> Result<Tenant<'_>> {
        let whole = |tenant: &Tenant<'_>| {
            let before = tenant.get(kind, id)?;
            let after = match method {
                "PUT" => from_body(kind, body)?,
                _ => patch(kind, before.clone(), body)?,
            };
            tenant.put(kind, id, Some(&before), after)
        };
        let mut refusal = match self.write(source, whole).await {
            Err(error) if error.status.is_client_error() => error,
            result => return result,
        };
        let revocations = |tenant: &Tenant<'_>| {
            let before = tenant.get(kind, id)?;
            let after = revoke(kind, method, body, &before).ok_or_else(|| refusal.clone())?;
            tenant.put(kind, id, Some(&before), after)
        };
        self.write(source, revocations).await?;
        refusal.detail += match kind {
            ResourceType::User => " Only the deactivation was applied.",
            ResourceType::Group => " Only the removal of members was applied.",
        };
        Err(refusal)
    }

    fn authenticate(&self, parts: &Parts) -> Result<SourceId> {
        let value = parts.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let credentials = value.and_then(|value| value.split_once(' '));
        credentials
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"))
            .and_then(|(_, token)| TokenHash::find_source(&self.context.directory, token.trim()))
            .ok_or_else(|| ScimError::new(StatusCode::UNAUTHORIZED, "The bearer token is invalid."))
    }

    /// Returns the view of a source once this node has applied every acknowledged change.
    async fn tenant(&self, id: SourceId) -> Result<Tenant<'_>> {
        let directory = &self.context.directory;
        let barrier = timeout(READ_TIMEOUT, directory.group().read_barrier()).await;
        let barrier = barrier.map_err(|_| ScimError::unavailable("the cluster has no quorum"))?;
        barrier.map_err(ScimError::unavailable)?;
        let source = directory.sources().into_iter().find(|one| one.id == id && one.enabled);
        let source = source.ok_or_else(|| {
            let detail = "The directory connection is disabled in Posthouse.";
            ScimError::new(StatusCode::FORBIDDEN, detail)
        })?;
        Ok(Tenant { directory, source, base: (self.context.public_url)() + BASE_PATH })
    }

    /// Commits the change that `plan` returns, and plans it again if another node wrote first.
    async fn write(
        &self,
        source: SourceId,
        plan: impl Fn(&Tenant<'_>) -> Result<Change>,
    ) -> Result<Tenant<'_>> {
        let _lock = self.write_lock.lock().await;
        for _ in 0..MAX_ATTEMPTS {
            let tenant = self.tenant(source).await?;
            let actor = Actor::System(format!("SCIM client of {}", tenant.source.name));
            let change = plan(&tenant)?;
            let mut affected = posthouse_directory::AffectedAccounts::default();
            tenant.directory.note_affected(&change, &mut affected);
            match tenant.directory.change(actor, change).await {
                Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification)) => {}
                result => {
                    result?;
                    tenant.directory.follow_account_rules(affected).await;
                    return Ok(tenant);
                }
            }
        }
        Err(ScimError::unavailable("too many requests are changing this directory"))
    }
}

/// Returns a discovery document (RFC 7644 §4).
fn discover(base: &str, endpoint: &str, id: Option<&str>, query: &Query) -> Result<Value> {
    let all = match (endpoint, id) {
        ("ServiceProviderConfig", None) => return Ok(schema::service_provider_config(base)),
        ("ResourceTypes", _) => schema::resource_types(base),
        ("Schemas", _) => schema::schemas(base),
        _ => return Err(ScimError::not_found()),
    };
    match id {
        Some(id) => all.into_iter().find(|one| one["id"] == id).ok_or_else(ScimError::not_found),
        None => Ok(query.list(all)),
    }
}
