//! The API endpoint (RFC 8620 §3), which executes the method calls of a request in order.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use axum::{
    Json,
    body::Body,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_memory::in_same_request;
use serde_json::{Value, json};

use super::{METHOD_GROUPS, push_subscription, session::CORE};
use crate::{
    codec::{Invocation, MethodError, MethodResponses, Object, Request, RequestError, limits},
    server::{ConcurrencyLimit, JmapContext, MethodCall, MethodResult, Viewer, problem_response},
};

const REQUEST_LIMIT: ConcurrencyLimit = ("requests", limits::MAX_CONCURRENT);
/// The maximum time that a request waits for a concurrency permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which a request starts no further method call.
const REQUEST_TIME_LIMIT: Duration = Duration::from_secs(90);
/// An alias for the id of the user's own account. It lets the web UI query the inbox before it has
/// learnt the real id from the Session object.
const OWN_ACCOUNT_ALIAS: &str = "me";

pub(super) async fn handle_request(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let Some(permit) =
        context.shared.limiter.acquire(viewer.id(), REQUEST_LIMIT, PERMIT_TIMEOUT).await
    else {
        return error_response(&RequestError::Limit("maxConcurrentRequests"));
    };
    let request = match read_request(&context, &headers, body).await {
        Ok(request) => request,
        Err(error) => return error_response(&error),
    };
    // The request runs in its own task so that a client disconnect cannot interrupt it halfway, for
    // example after a message has been sent but before it is moved out of Drafts.
    let task = tokio::spawn(in_same_request(posthouse_store::Actor::current().scope(async move {
        let _permit = permit;
        process_request(context, viewer, request).await
    })));
    match task.await {
        Ok(response) => Json(response).into_response(),
        Err(_) => problem_response(StatusCode::INTERNAL_SERVER_ERROR, "the request failed"),
    }
}

pub(crate) fn error_response(error: &RequestError) -> Response {
    let kind = [(header::CONTENT_TYPE, "application/problem+json")];
    (StatusCode::BAD_REQUEST, kind, error.to_problem_details(400).to_string()).into_response()
}

async fn read_request(
    context: &JmapContext,
    headers: &HeaderMap,
    body: Body,
) -> Result<Request, RequestError> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    let kind = kind.unwrap_or_default().split(';').next().unwrap_or_default();
    if !kind.trim().eq_ignore_ascii_case("application/json") {
        return Err(RequestError::NotJson);
    }
    let bytes = posthouse_memory::receive(body.into_data_stream(), limits::MAX_SIZE_REQUEST).await;
    let request = Request::parse(&bytes.map_err(|_| RequestError::Limit("maxSizeRequest"))?)?;
    let known = context.capabilities();
    match request.using.iter().find(|name| !known.contains_key(*name)) {
        Some(name) => Err(RequestError::UnknownCapability(name.clone())),
        None => Ok(request),
    }
}

async fn process_request(context: Arc<JmapContext>, viewer: Viewer, request: Request) -> Value {
    let Request { using, calls, created_ids } = request;
    let (returns_created_ids, created_ids) =
        (created_ids.is_some(), created_ids.unwrap_or_default());
    let account = context.own_account(&viewer);
    let mut call = MethodCall {
        context: context.clone(),
        viewer,
        account,
        created_ids,
        implicit_calls: Vec::new(),
    };
    let (mut responses, mut calls) = (MethodResponses::default(), VecDeque::from(calls));
    let started = context.env.clock.monotonic();
    // The number of implicit calls at the front of the queue. They run even if the request has
    // reached its time limit or response size limit.
    let mut implicit_calls = 0_usize;
    while let Some(Invocation { name, arguments, id }) = calls.pop_front() {
        let is_late = context.env.clock.monotonic().saturating_sub(started) > REQUEST_TIME_LIMIT;
        let result = match responses.resolve(arguments) {
            Ok(arguments) if implicit_calls > 0 => call.dispatch(&name, arguments, None).await,
            _ if responses.is_full() => {
                Err(MethodError::new("requestTooLarge", "too many responses"))
            }
            _ if is_late => Err(MethodError::new("serverUnavailable", "the request timed out")),
            Ok(arguments) => call.dispatch(&name, arguments, Some(&using)).await,
            Err(error) => Err(error),
        };
        implicit_calls = implicit_calls.saturating_sub(1) + call.implicit_calls.len();
        for (name, arguments) in call.implicit_calls.drain(..).rev() {
            calls.push_front(Invocation { name: name.to_owned(), arguments, id: id.clone() });
        }
        match result {
            Ok(result) => responses.push(name, result, id),
            Err(error) => responses.push("error".to_owned(), error.to_json(), id),
        }
    }
    let mut response = json!({ "sessionState": context.session(&call.viewer)["state"] });
    response["methodResponses"] = responses.into_json();
    if returns_created_ids {
        response["createdIds"] = json!(call.created_ids);
    }
    response
}

impl MethodCall {
    async fn dispatch(
        &mut self,
        name: &str,
        arguments: Object,
        using: Option<&[String]>,
    ) -> MethodResult {
        let is_used = |name: &str| using.is_none_or(|all| all.iter().any(|one| one == name));
        // These methods take no `accountId`.
        match name {
            "Core/echo" if is_used(CORE) => return Ok(arguments.into()),
            "PushSubscription/get" if is_used(CORE) => {
                return push_subscription::get(self, arguments).await;
            }
            "PushSubscription/set" if is_used(CORE) => {
                return push_subscription::set(self, arguments).await;
            }
            _ => {}
        }
        let mut methods = METHOD_GROUPS.iter().flat_map(|group| group.methods);
        let method = methods.find(|method| method.name == name && is_used(method.capability));
        let method = method.ok_or_else(|| MethodError::new("unknownMethod", ""))?;
        let account = match arguments.get("accountId").and_then(Value::as_str) {
            None => return Err(MethodError::invalid_arguments("accountId is missing")),
            Some(OWN_ACCOUNT_ALIAS) => Some(self.context.own_account(&self.viewer)),
            Some(id) => self.context.account(&self.viewer, id),
        };
        self.account = account.ok_or_else(|| MethodError::new("accountNotFound", ""))?;
        let capabilities = self.context.account_capabilities(&self.viewer, &self.account);
        if !capabilities.contains_key(method.capability) {
            return Err(MethodError::new("accountNotSupportedByMethod", ""));
        }
        let mut result = (method.run)(self, arguments).await?;
        result["accountId"] = json!(self.account.id());
        let created = result.get("created").and_then(Value::as_object);
        for (name, record) in created.into_iter().flatten() {
            if let Some(id) = record["id"].as_str() {
                self.created_ids.insert(name.clone(), id.to_owned());
            }
        }
        Ok(result)
    }
}
