//! Sends requests to the API's own router, so that they pass the checks of a request from outside.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{DefaultBodyLimit, Request as HttpRequest},
    http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts},
    response::{IntoResponse, Response as HttpResponse},
};
use futures_util::future::BoxFuture;
use posthouse_api_types::{API_PREFIX, MAX_BODY, REPEATABLE_HEADER};
use posthouse_config::{Api, Request, Response, StoredSecret};
use posthouse_directory::{Actor, ChangeGuard, Rights};
use posthouse_http::Peer;
use serde_json::Value;
use tokio::sync::OnceCell;
use tower::ServiceExt;

use super::{rehearsal::Rehearsal, secrets};
use crate::{
    Caller, HttpContext, Permission, Problem,
    access::{self, InProcess},
};

/// The time after which a run starts no further step. Reverse proxies commonly wait for a minute.
const TIME_LIMIT: Duration = Duration::from_secs(20);

/// The headers that describe the outer request and not its sender.
const OUTER_HEADERS: [&str; 7] = [
    REPEATABLE_HEADER,
    "content-encoding",
    "content-length",
    "content-type",
    "idempotency-key",
    "if-match",
    "transfer-encoding",
];

/// The operations of the API for one caller and one run, whose time starts when this is created.
pub struct Operations {
    context: Arc<HttpContext>,
    /// It is built for each run, because a router in the context would keep the context alive.
    router: Router,
    caller: Option<Caller>,
    peer: Option<Peer>,
    /// The caller's credentials, and what proxies report about the caller.
    headers: HeaderMap,
    may_write: bool,
    deadline: Duration,
    caught_up: OnceCell<Result<(), Problem>>,
}

impl Operations {
    /// Acts for the caller of an authenticated request.
    pub(crate) fn for_request(context: Arc<HttpContext>, parts: &Parts) -> Self {
        let mut headers = parts.headers.clone();
        for name in OUTER_HEADERS {
            headers.remove(name);
        }
        Self {
            caller: parts.extensions.get::<Caller>().cloned(),
            peer: parts.extensions.get::<Peer>().cloned(),
            headers,
            may_write: true,
            ..Self::for_system(context)
        }
    }

    /// Reads everything, and changes nothing.
    pub fn for_system(context: Arc<HttpContext>) -> Self {
        let actor = Actor::System("configuration".to_owned());
        Self {
            router: crate::api::router(context.clone()),
            caller: Some(Caller { actor, ..Caller::command_line() }),
            peer: None,
            headers: HeaderMap::new(),
            may_write: false,
            deadline: context.env.clock.monotonic() + TIME_LIMIT,
            caught_up: OnceCell::new(),
            context,
        }
    }

    /// Authenticates a request that has not passed the router, and acts for its caller.
    pub async fn authenticate(
        context: Arc<HttpContext>,
        mut parts: Parts,
    ) -> Result<Self, Problem> {
        let caller = access::authenticate(&context, &parts).await?;
        parts.extensions.insert(caller.ok_or_else(Problem::unauthenticated)?);
        Ok(Self::for_request(context, &parts))
    }

    fn rights(&self) -> Rights {
        self.caller.as_ref().map_or(Rights::None, |caller| caller.rights)
    }

    /// Waits once for the changes that other nodes have acknowledged. The run's own changes are
    /// visible when they return.
    async fn catch_up(&self) -> Result<(), Problem> {
        let catch_up = || async { self.context.directory.catch_up().await.map_err(Problem::from) };
        self.caught_up.get_or_init(catch_up).await.clone()
    }

    fn build(
        &self,
        request: Request,
        origin: fn(Caller) -> InProcess,
    ) -> Result<HttpRequest, Problem> {
        let Request { method, path, body, if_match } = request;
        if method != "GET" && !self.may_write {
            return Err(Problem::forbidden("the server only reads its configuration"));
        }
        let caller = self.caller.clone().ok_or_else(Problem::unauthenticated)?;
        let mut builder = HttpRequest::builder().method(method).uri(format!("{API_PREFIX}{path}"));
        if let Some(headers) = builder.headers_mut() {
            headers.clone_from(&self.headers);
        }
        if let Some(version) = if_match {
            builder = builder.header(header::IF_MATCH, version);
        }
        if body.is_some() {
            builder = builder.header(header::CONTENT_TYPE, "application/json");
        }
        if let Some(peer) = self.peer.clone() {
            builder = builder.extension(peer);
        }
        let body = body.map_or_else(Body::empty, |body| Body::from(body.to_string()));
        let request = builder.extension(origin(caller)).body(body);
        let mut request = request.map_err(|_| malformed(StatusCode::BAD_REQUEST))?;
        DefaultBodyLimit::max(MAX_BODY).apply(&mut request);
        Ok(request)
    }

    async fn send(&self, request: Request) -> Result<HttpResponse, Problem> {
        self.catch_up().await?;
        if request.method == "GET" {
            // Most reads never wait, and a run makes thousands of them.
            tokio::task::yield_now().await;
            let request = self.build(request, InProcess::Authenticated)?;
            return Ok(dispatch(self.router.clone(), request).await);
        }
        let request = self.build(request, InProcess::Revalidate)?;
        // The task completes the operation if the client disconnects, and the run then ends.
        let write = posthouse_memory::in_same_request(dispatch(self.router.clone(), request));
        tokio::spawn(write).await.map_err(|error| Problem::internal(&error.to_string()))
    }

    async fn find_refusal(&self, request: Request) -> Option<Response> {
        // The plan of somebody who can change nothing shows what another administrator would do.
        if !self.may_write || !Permission::ChangeAccounts.is_granted_by(self.rights()) {
            return None;
        }
        self.catch_up().await.ok()?;
        let request = Request { if_match: None, ..request };
        let mut request = self.build(request, InProcess::Authenticated).ok()?;
        request.extensions_mut().insert(Rehearsal);
        let response = ChangeGuard::rehearse(dispatch(self.router.clone(), request)).await?;
        match response.status().is_client_error() {
            true => Some(decode(response).await),
            false => None,
        }
    }

    /// Returns whether the caller could replace a secret, and so gains little by guessing it.
    fn may_set(&self, secret: &StoredSecret<'_>) -> bool {
        let operation = secrets::setter(secret.operation).filter(|_| self.may_write);
        operation.is_some_and(|operation| operation.need.is_granted_by(self.rights()))
    }
}

impl Api for Operations {
    fn call(&self, request: Request) -> BoxFuture<'_, Response> {
        Box::pin(async move {
            let response = self.send(request).await.unwrap_or_else(Problem::into_response);
            decode(response).await
        })
    }

    fn rehearse(&self, request: Request) -> BoxFuture<'_, Option<Response>> {
        Box::pin(self.find_refusal(request))
    }

    fn has_secret<'a>(&'a self, secret: StoredSecret<'a>) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            Permission::Read.is_granted_by(self.rights())
                && secrets::find(&self.context, &secret).is_some()
        })
    }

    fn holds_secret<'a>(&'a self, secret: StoredSecret<'a>, value: &'a str) -> BoxFuture<'a, bool> {
        // For anybody else, the result does not depend on the value.
        if !self.may_set(&secret) {
            return self.has_secret(secret);
        }
        Box::pin(async move {
            let Some(stored) = secrets::find(&self.context, &secret) else { return false };
            stored.equals(&self.context, value).await
        })
    }

    fn is_out_of_time(&self) -> bool {
        self.context.env.clock.monotonic() >= self.deadline
    }
}

fn dispatch(router: Router, request: HttpRequest) -> BoxFuture<'static, HttpResponse> {
    Box::pin(async move { router.oneshot(request).await.into_response() })
}

fn malformed(status: StatusCode) -> Problem {
    Problem::new(status, "bad_request", "the API has no operation for this name")
}

async fn decode(response: HttpResponse) -> Response {
    let (parts, body) = response.into_parts();
    let version = parts.headers.get(header::ETAG).map(HeaderValue::to_str).and_then(Result::ok);
    let version = version.map(str::to_owned);
    let problem = match to_bytes(body, usize::MAX).await {
        Ok(bytes) => match serde_json::from_slice(&bytes).unwrap_or(Value::Null) {
            // The router's own refusals have no body.
            Value::Null if !parts.status.is_success() => malformed(parts.status),
            body => return Response { status: parts.status.as_u16(), body, version },
        },
        Err(error) => Problem::internal(&error.to_string()),
    };
    let body = serde_json::to_value(&problem).unwrap_or_default();
    Response { status: problem.status, body, version: None }
}
