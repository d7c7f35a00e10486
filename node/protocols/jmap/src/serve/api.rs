//! The API endpoint (RFC 8620 §3), which executes the method calls of a request in order.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use axum::{
    Json,
    body::{Body, to_bytes},
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{Answer, Call, Context, Viewer, area, problem, session::CORE, turns::Work};
use crate::codec::{Answers, Invocation, MethodError, Object, Request, RequestError, limits};

const REQUESTS: Work = ("requests", limits::AT_ONCE);
/// The maximum time that a request waits for a concurrency permit.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time after which a request starts no further method call.
const TIME: Duration = Duration::from_secs(90);
/// An alias for the id of the user's own account. The web UI queries the inbox before it has
/// fetched the Session object.
const OWN: &str = "me";

pub(super) async fn answer(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let Some(turn) = context.shared.turns.take(viewer.id(), REQUESTS, PATIENCE).await else {
        return refused(&RequestError::Limit("maxConcurrentRequests"));
    };
    let request = match read(&context, &headers, body).await {
        Ok(request) => request,
        Err(error) => return refused(&error),
    };
    // The request runs in its own task so that a client disconnect cannot interrupt it. A message
    // that has been sent must also be moved out of Drafts.
    let running = tokio::spawn(posthouse_store::Actor::present().does(async move {
        let _turn = turn;
        run(context, viewer, request).await
    }));
    match running.await {
        Ok(answer) => Json(answer).into_response(),
        Err(_) => problem(StatusCode::INTERNAL_SERVER_ERROR, "the request has failed"),
    }
}

pub(crate) fn refused(error: &RequestError) -> Response {
    let kind = [(header::CONTENT_TYPE, "application/problem+json")];
    (StatusCode::BAD_REQUEST, kind, error.problem(400).to_string()).into_response()
}

async fn read(context: &Context, headers: &HeaderMap, body: Body) -> Result<Request, RequestError> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    let kind = kind.unwrap_or_default().split(';').next().unwrap_or_default();
    if !kind.trim().eq_ignore_ascii_case("application/json") {
        return Err(RequestError::NotJson);
    }
    let bytes = to_bytes(body, limits::REQUEST).await;
    let request = Request::read(&bytes.map_err(|_| RequestError::Limit("maxSizeRequest"))?)?;
    let known = context.capabilities();
    match request.using.iter().find(|name| !known.contains_key(*name)) {
        Some(name) => Err(RequestError::UnknownCapability(name.clone())),
        None => Ok(request),
    }
}

async fn run(context: Arc<Context>, viewer: Viewer, request: Request) -> Value {
    let Request { using, calls, created } = request;
    let (tells_ids, created) = (created.is_some(), created.unwrap_or_default());
    let account = context.own_account(&viewer);
    let mut call = Call { context: context.clone(), viewer, account, created, then: Vec::new() };
    let (mut answers, mut calls) = (Answers::default(), VecDeque::from(calls));
    let started = context.env.clock.monotonic();
    // This counts the implicit calls at the front of the queue, which are never skipped.
    let mut implied = 0_usize;
    while let Some(Invocation { name, arguments, id }) = calls.pop_front() {
        let is_late = context.env.clock.monotonic().saturating_sub(started) > TIME;
        let answer = match answers.resolve(arguments) {
            Ok(arguments) if implied > 0 => call.run(&name, arguments, None).await,
            _ if answers.is_full() => Err(MethodError::new("requestTooLarge", "too many answers")),
            _ if is_late => Err(MethodError::new("serverUnavailable", "it takes too long")),
            Ok(arguments) => call.run(&name, arguments, Some(&using)).await,
            Err(error) => Err(error),
        };
        implied = implied.saturating_sub(1) + call.then.len();
        for (name, arguments) in call.then.drain(..).rev() {
            calls.push_front(Invocation { name: name.to_owned(), arguments, id: id.clone() });
        }
        match answer {
            Ok(answer) => answers.push(name, answer, id),
            Err(error) => answers.push("error".to_owned(), error.json(), id),
        }
    }
    let mut response = json!({ "sessionState": context.session(&call.viewer)["state"] });
    response["methodResponses"] = answers.into_json();
    if tells_ids {
        response["createdIds"] = json!(call.created);
    }
    response
}

impl Call {
    async fn run(&mut self, name: &str, arguments: Object, using: Option<&[String]>) -> Answer {
        let is_used = |name: &str| using.is_none_or(|all| all.iter().any(|one| one == name));
        if name == "Core/echo" && is_used(CORE) {
            return Ok(arguments.into());
        }
        let mut methods = area::ALL.iter().flat_map(|area| area.methods);
        let method = methods.find(|method| method.name == name && is_used(method.capability));
        let method = method.ok_or_else(|| MethodError::new("unknownMethod", ""))?;
        let account = match arguments.get("accountId").and_then(Value::as_str) {
            None => return Err(MethodError::invalid("accountId is missing")),
            Some(OWN) => Some(self.context.own_account(&self.viewer)),
            Some(id) => self.context.account(&self.viewer, id),
        };
        self.account = account.ok_or_else(|| MethodError::new("accountNotFound", ""))?;
        let capabilities = self.context.capabilities_of(&self.viewer, &self.account);
        if !capabilities.contains_key(method.capability) {
            return Err(MethodError::new("accountNotSupportedByMethod", ""));
        }
        let mut answer = (method.run)(self, arguments).await?;
        answer["accountId"] = json!(self.account.id());
        let created = answer.get("created").and_then(Value::as_object);
        for (name, record) in created.into_iter().flatten() {
            if let Some(id) = record["id"].as_str() {
                self.created.insert(name.clone(), id.to_owned());
            }
        }
        Ok(answer)
    }
}
