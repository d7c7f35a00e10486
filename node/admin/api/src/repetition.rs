//! Answers a repeated POST request with the response to the first one. A client that has lost the
//! response marks the repetition by sending the same `Idempotency-Key` and the same body.

use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};

use axum::{
    body::{Body, Bytes, HttpBody, to_bytes},
    extract::{FromRequest, Request},
    http::{Method, StatusCode, request, response},
    middleware::Next,
    response::Response,
};
use parking_lot::Mutex;
use posthouse_auth::Identity;
use posthouse_cache::Cache;
use posthouse_directory::{AccountId, Rights};
use posthouse_store::Actor;

use crate::{Caller, Problem};

const KEY_HEADER: &str = "idempotency-key";
const KEPT_FOR: Duration = Duration::from_mins(15);
/// Each sender has a limit of its own, so that nobody can displace another's responses.
const MAX_KEPT_PER_SENDER: usize = 256;
const MAX_SENDERS: usize = 4_096;
const MAX_RESPONSE_BYTES: usize = 32 << 10;

/// The successful response to a request, without its body if that is too large. A repetition waits
/// for the lock while the first request runs.
type Slot = Arc<tokio::sync::Mutex<Option<(response::Parts, Option<Bytes>)>>>;
type Sender = (Option<AccountId>, Option<Rights>);
type Slots = Cache<blake3::Hash, Slot, MAX_KEPT_PER_SENDER>;

static RESPONSES: LazyLock<Mutex<Cache<Option<AccountId>, Slots, MAX_SENDERS>>> =
    LazyLock::new(Mutex::default);

/// Identifies the sender, the operation and the key, if an authenticated request has a key.
fn identify(request: &request::Parts) -> Option<(Sender, blake3::Hasher)> {
    let key = request.headers.get(KEY_HEADER).filter(|_| request.method == Method::POST)?;
    let sender = match request.extensions.get::<Caller>() {
        Some(caller) => (caller.account.as_ref().map(|account| account.id), Some(caller.rights)),
        None => (Some(request.extensions.get::<Identity>()?.account.id), None),
    };
    let mut hasher = blake3::Hasher::new();
    hasher.update(format!("{sender:?} {} {key:?}\n", request.uri).as_bytes());
    Some((sender, hasher))
}

async fn run_once(slot: Slot, request: Request, next: Next) -> Result<Response, Problem> {
    let mut kept = slot.lock().await;
    if let Some((parts, body)) = kept.clone() {
        let body = body.ok_or_else(|| {
            Problem::new(StatusCode::CONFLICT, "repeated", "this request has already succeeded")
                .remedy("Its response was too large to keep. Read the result instead.")
        })?;
        return Ok(Response::from_parts(parts, Body::from(body)));
    }
    let response = next.run(request).await;
    if !response.status().is_success() {
        return Ok(response);
    }
    let (parts, body) = response.into_parts();
    // A response can contain a new token or password.
    let expiring = Arc::downgrade(&slot);
    tokio::spawn(async move {
        tokio::time::sleep(KEPT_FOR).await;
        if let Some(slot) = expiring.upgrade() {
            *slot.lock().await = None;
        }
    });
    if body.size_hint().upper().is_none_or(|length| length > MAX_RESPONSE_BYTES as u64) {
        *kept = Some((parts.clone(), None));
        return Ok(Response::from_parts(parts, body));
    }
    let body = to_bytes(body, MAX_RESPONSE_BYTES).await;
    // A copy, because the original holds a share of the node's memory budget.
    let body = Bytes::copy_from_slice(&body.map_err(|it| Problem::internal(&it.to_string()))?);
    *kept = Some((parts.clone(), Some(body.clone())));
    Ok(Response::from_parts(parts, Body::from(body)))
}

pub(crate) async fn answer_once(request: Request, next: Next) -> Result<Response, Problem> {
    let (parts, body) = request.into_parts();
    let Some(((account, _), mut hasher)) = identify(&parts) else {
        return Ok(next.run(Request::from_parts(parts, body)).await);
    };
    let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await?;
    let key = hasher.update(&body).finalize();
    let slot = RESPONSES.lock().update(account, |slots| slots.update(key, |slot| slot.clone()));
    let work = run_once(slot, Request::from_parts(parts, Body::from(body)), next);
    // The work goes on when the connection is lost, so that the repetition finds its result.
    let work = tokio::spawn(posthouse_memory::in_same_request(Actor::current().scope(work)));
    work.await.map_err(|error| Problem::internal(&error.to_string()))?
}
