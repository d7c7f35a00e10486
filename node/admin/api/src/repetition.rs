//! Answers a repeated POST request with the response to the first one. A client that has lost the
//! response marks the repetition by sending the same `Idempotency-Key` and the same body.

use std::{
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use axum::{
    body::{Body, Bytes, to_bytes},
    extract::{FromRequest, Request},
    http::{Method, request, response},
    middleware::Next,
    response::Response,
};
use parking_lot::Mutex;
use posthouse_auth::Identity;
use posthouse_cache::Cache;
use posthouse_store::Actor;

use crate::{Caller, Problem};

const KEY_HEADER: &str = "idempotency-key";
const KEPT_FOR: Duration = Duration::from_hours(1);
const MAX_KEPT: usize = 1_024;
const MAX_RESPONSE_BYTES: usize = 32 << 10;

/// The successful response to a request. A repetition waits for the lock while the first one runs.
type Slot = Arc<tokio::sync::Mutex<Option<(Instant, response::Parts, Bytes)>>>;

static RESPONSES: LazyLock<Mutex<Cache<blake3::Hash, Slot, MAX_KEPT>>> =
    LazyLock::new(Mutex::default);

/// Identifies the sender, the operation and the key, if an authenticated request has a key.
fn identify(request: &request::Parts) -> Option<blake3::Hasher> {
    let key = request.headers.get(KEY_HEADER).filter(|_| request.method == Method::POST)?;
    let sender = match request.extensions.get::<Caller>() {
        Some(caller) => (caller.account.as_ref().map(|account| account.id), Some(caller.rights)),
        None => (Some(request.extensions.get::<Identity>()?.account.id), None),
    };
    let mut hasher = blake3::Hasher::new();
    hasher.update(format!("{sender:?} {} {key:?}\n", request.uri).as_bytes());
    Some(hasher)
}

async fn run_once(slot: Slot, request: Request, next: Next) -> Result<Response, axum::Error> {
    let mut kept = slot.lock().await;
    if let Some((_, parts, body)) = kept.clone().filter(|(at, ..)| at.elapsed() < KEPT_FOR) {
        return Ok(Response::from_parts(parts, Body::from(body)));
    }
    let response = next.run(request).await;
    let length = axum::body::HttpBody::size_hint(response.body()).upper();
    if !response.status().is_success() || length.is_none_or(|it| it > MAX_RESPONSE_BYTES as u64) {
        return Ok(response);
    }
    let (parts, body) = response.into_parts();
    // A copy, because the original holds a share of the node's memory budget.
    let body = Bytes::copy_from_slice(&to_bytes(body, MAX_RESPONSE_BYTES).await?);
    *kept = Some((Instant::now(), parts.clone(), body.clone()));
    Ok(Response::from_parts(parts, Body::from(body)))
}

pub(crate) async fn answer_once(request: Request, next: Next) -> Result<Response, Problem> {
    let (parts, body) = request.into_parts();
    let Some(mut hasher) = identify(&parts) else {
        return Ok(next.run(Request::from_parts(parts, body)).await);
    };
    let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await?;
    let slot = RESPONSES.lock().update(hasher.update(&body).finalize(), |slot| slot.clone());
    let work = run_once(slot, Request::from_parts(parts, Body::from(body)), next);
    // The work goes on when the connection is lost, so that the repetition finds its result.
    match tokio::spawn(Actor::current().scope(work)).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(error)) => Err(Problem::internal(&error.to_string())),
        Err(error) => Err(Problem::internal(&error.to_string())),
    }
}
