//! Answers a repeated POST request with the response to the first one. A client that has lost the
//! response marks the repetition by sending the same `Idempotency-Key` and the same body.
//!
//! A response can contain a secret, so it stays in the memory of one node. After a restart or a
//! failover, a receipt in the sender's mailbox still prevents a second run.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, Bytes, HttpBody, to_bytes},
    extract::{FromRequest, Request, State},
    http::{Method, StatusCode, request, response},
    middleware::Next,
    response::Response,
};
use parking_lot::Mutex;
use posthouse_auth::Identity;
use posthouse_cache::Cache;
use posthouse_directory::{AccountId, Rights};
use posthouse_store::Actor;

use crate::{Caller, HttpContext, Problem, problem::UnknownOutcome};

const KEY_HEADER: &str = "idempotency-key";
const HASH_PURPOSE: &str = "posthouse request receipt";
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

/// The state of [`answer_once`].
pub(crate) struct Repetitions {
    context: Arc<HttpContext>,
    responses: Mutex<Cache<Option<AccountId>, Slots, MAX_SENDERS>>,
}

impl Repetitions {
    pub(crate) fn new(context: Arc<HttpContext>) -> Arc<Self> {
        Arc::new(Self { context, responses: Mutex::default() })
    }

    /// Runs a request unless a node has begun it before. It also runs if its receipt cannot be
    /// stored, because it may be the one that repairs the store.
    async fn run_unless_begun(
        &self,
        (account, hash): (Option<AccountId>, blake3::Hash),
        work: impl Future<Output = Response>,
    ) -> Result<Response, Problem> {
        let Some(account) = account else { return Ok(work.await) };
        let (documents, now) = (self.context.documents(account), self.context.env.clock.now());
        if let Ok(false) = documents.record_request(hash.as_bytes(), now, KEPT_FOR).await {
            let message = "the server has already received this request, so check the result \
                           before you repeat it";
            return Err(Problem::new(StatusCode::CONFLICT, "repeated", message));
        }
        let response = work.await;
        if has_certainly_failed(&response) {
            // A receipt that stays only makes the sender check the result.
            let _ = documents.forget_request(hash.as_bytes()).await;
        }
        Ok(response)
    }
}

fn has_certainly_failed(response: &Response) -> bool {
    !response.status().is_success() && response.extensions().get::<UnknownOutcome>().is_none()
}

/// Identifies the sender, the operation and the key, if an authenticated request has a key. The hash
/// depends on `secret`, because it is stored and the body can contain a password.
fn identify(request: &request::Parts, secret: &[u8]) -> Option<(Sender, blake3::Hasher)> {
    let key = request.headers.get(KEY_HEADER).filter(|_| request.method == Method::POST)?;
    let sender = match request.extensions.get::<Caller>() {
        Some(caller) => (caller.account.as_ref().map(|account| account.id), Some(caller.rights)),
        None => (Some(request.extensions.get::<Identity>()?.account.id), None),
    };
    let mut hasher = blake3::Hasher::new_keyed(&blake3::derive_key(HASH_PURPOSE, secret));
    hasher.update(format!("{sender:?} {} {key:?}\n", request.uri).as_bytes());
    Some((sender, hasher))
}

async fn run_once(
    slot: Slot,
    work: impl Future<Output = Result<Response, Problem>>,
) -> Result<Response, Problem> {
    let mut kept = slot.lock().await;
    if let Some((parts, body)) = kept.clone() {
        let body = body.ok_or_else(|| {
            Problem::new(StatusCode::CONFLICT, "repeated", "this request has already succeeded")
                .remedy("Its response was too large to keep. Read the result instead.")
        })?;
        return Ok(Response::from_parts(parts, Body::from(body)));
    }
    let response = work.await?;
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

pub(crate) async fn answer_once(
    State(state): State<Arc<Repetitions>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (parts, body) = request.into_parts();
    let Some(((account, _), mut hasher)) = identify(&parts, &state.context.auth.vault_key()) else {
        return Ok(next.run(Request::from_parts(parts, body)).await);
    };
    let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await?;
    let key = hasher.update(&body).finalize();
    let slot = state.responses.lock().update(account, |all| all.update(key, |slot| slot.clone()));
    let run = next.run(Request::from_parts(parts, Body::from(body)));
    let work = run_once(slot, async move { state.run_unless_begun((account, key), run).await });
    // The work goes on when the connection is lost, so that the repetition finds its result.
    let work = tokio::spawn(posthouse_memory::in_same_request(Actor::current().scope(work)));
    work.await.map_err(|error| Problem::internal(&error.to_string()))?
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use posthouse_directory::{ChangeError, ChangeRefusedError};
    use posthouse_store::StoreError;

    use super::*;

    #[test]
    fn receipt_stays_after_an_error_that_leaves_the_outcome_unknown() {
        let cases: [(Problem, bool); 6] = [
            (ChangeError::Refused(ChangeRefusedError::Exists).into(), true),
            (ChangeError::NoQuorum(String::new()).into(), true),
            (ChangeError::Unavailable("timeout".into()).into(), false),
            (ChangeError::Storage("the leader's disk".into()).into(), false),
            (StoreError::Unavailable("timeout".into()).into(), false),
            (Problem::internal("panic"), false),
        ];
        for (problem, has_failed) in cases {
            let response = problem.clone().into_response();
            assert_eq!(has_certainly_failed(&response), has_failed, "{problem:?}");
        }
    }
}
