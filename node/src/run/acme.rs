//! Obtains certificates through ACME (RFC 8555). One node places the order, and every node responds
//! to the CA's challenges. All nodes then install the certificate in the same way as one that an
//! administrator uploads.

mod http;
mod order;
pub(super) mod questions;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use posthouse_auth::{Presented, ServerTls};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, key};
use posthouse_http::{CERTIFICATE_ORDERS, CLIENT_CERTIFICATE, KeyPair, OrderedNames, Ordering};
use posthouse_provisioning::Parts;
use tokio_util::sync::CancellationToken;

use order::{Publish, Refused, Wish};

/// The interval at which the need for a certificate is checked.
const LOOK: Duration = Duration::from_secs(5);
/// The time allowed for the challenge responses to reach all nodes.
const SPREAD: Duration = Duration::from_secs(5);
/// The delays after consecutive failures. The last delay repeats. CAs limit failures per hour and
/// per week.
const PAUSES: [Duration; 4] = [minutes(15), minutes(60), minutes(6 * 60), minutes(24 * 60)];

const fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

/// Runs until `stop` is cancelled.
pub(super) async fn run(parts: Parts, stop: CancellationToken) {
    let orders = Orders { parts, spread: SPREAD };
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = orders.parts.env.clock.sleep(LOOK) => {}
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = orders.look() => {}
        }
    }
}

struct Orders {
    parts: Parts,
    spread: Duration,
}

impl Orders {
    /// Orders a certificate if this node is the leader, a certificate is needed and an attempt is
    /// due.
    async fn look(&self) {
        let directory = &self.parts.directory;
        if !directory.flag(key::ACME) || !directory.group().leads() {
            return;
        }
        let wish = self.wish();
        let kept = self.parts.auth.secret(CERTIFICATE_ORDERS);
        let mut state = kept.map(|bytes| Ordering::from_bytes(&bytes)).unwrap_or_default();
        let now = self.parts.env.clock.now();
        let sealed = directory.secret(CLIENT_CERTIFICATE);
        let given = self.parts.auth.secret(CLIENT_CERTIFICATE);
        let given = given.and_then(|bytes| KeyPair::from_bytes(&bytes).ok());
        let needed = !wish.names.is_empty() && is_needed(given.as_ref(), &wish, now);
        if !(needed || order::has_moved(&wish, &state)) || !is_due(&state, &wish, now) {
            return;
        }
        if state.wish != wish.text() {
            (state.wish, state.failures) = (wish.text(), 0);
        }
        // If this node crashes during the order, the next leader must not retry immediately.
        state.next = now.after(PAUSES[0]).0;
        if self.keep(&state).await.is_err() {
            return;
        }
        let (pair, mut refused) = match needed {
            true => self.obtain(&wish, given.as_ref(), &mut state).await,
            false => (None, None),
        };
        if refused.is_none() && order::has_moved(&wish, &state) {
            refused = order::move_to(&wish, &mut state).await.err();
        }
        state.questions.clear();
        if let Some(pair) = pair
            && let Err(error) = self.take(&pair, sealed.as_ref()).await
        {
            tracing::error!(target: "error", "a certificate was ordered and cannot be kept: {error:#}");
            return;
        }
        match refused {
            Some(refused) => self.failed(&refused, &mut state),
            None => {
                (state.failures, state.next) = (0, 0);
                state.problem.clear();
            }
        }
        if let Err(error) = self.keep(&state).await {
            tracing::error!(target: "error", "it cannot be kept how ordering certificates goes: {error:#}");
        }
    }

    /// Orders a certificate. If that fails and the current certificate is due for renewal, orders
    /// one for only the names that the current certificate covers. A new name that does not resolve
    /// to the cluster yet must not prevent renewal of the others.
    async fn obtain(
        &self,
        wish: &Wish,
        given: Option<&KeyPair>,
        state: &mut Ordering,
    ) -> (Option<KeyPair>, Option<Refused>) {
        let refused = match self.order(wish, state).await {
            Ok(pair) => return (Some(pair), None),
            Err(refused) => refused,
        };
        let fewer = proven(given, wish, self.parts.env.clock.now());
        match fewer.filter(|_| refused.rest.is_zero() && !state.asks_consent) {
            Some(fewer) => (self.order(&fewer, state).await.ok(), Some(refused)),
            None => (None, Some(refused)),
        }
    }

    /// Places one order and validates the issued certificate.
    async fn order(&self, wish: &Wish, state: &mut Ordering) -> Result<KeyPair, Refused> {
        let pair = order::order(wish, state, self).await?;
        match flaw(&pair, wish, self.parts.env.clock.now()) {
            None => Ok(pair),
            Some(problem) => Err(Refused { problem, rest: Duration::ZERO }),
        }
    }

    /// Installs the certificate, unless an administrator has disabled ACME or installed another
    /// certificate in the meantime. `before` is the encrypted certificate that was installed when
    /// the order was placed.
    async fn take(&self, pair: &KeyPair, before: Option<&Arc<Vec<u8>>>) -> Result<()> {
        let directory = &self.parts.directory;
        if !directory.flag(key::ACME) || directory.secret(CLIENT_CERTIFICATE).as_ref() != before {
            tracing::info!(target: "config", "a certificate was ordered and is not wanted any more");
            return Ok(());
        }
        let actor = Actor::System("certificate authority".into());
        self.parts.auth.put_secret(actor, CLIENT_CERTIFICATE, &pair.to_bytes()).await?;
        tracing::info!(target: "config", "a certificate was ordered and is taken into use");
        Ok(())
    }

    fn failed(&self, refused: &Refused, state: &mut Ordering) {
        let pause = PAUSES.get(state.failures as usize).or(PAUSES.last()).copied();
        let pause = pause.unwrap_or_default().max(refused.rest);
        state.failures = state.failures.saturating_add(1);
        state.next = self.parts.env.clock.now().after(pause).0;
        tracing::warn!(target: "warning", minutes = pause.as_secs() / 60, "no certificate could be ordered: {}", refused.problem);
        state.problem.clone_from(&refused.problem);
    }

    async fn keep(&self, state: &Ordering) -> Result<()> {
        let actor = Actor::System("orders of certificates".into());
        Ok(self.parts.auth.put_secret(actor, CERTIFICATE_ORDERS, &state.to_bytes()).await?)
    }

    fn wish(&self) -> Wish {
        let directory = &self.parts.directory;
        Wish {
            directory: directory.text(key::ACME_DIRECTORY),
            names: OrderedNames::of(directory).names,
            contact: directory.text(key::ACME_CONTACT),
            authorities: directory.text(key::ACME_AUTHORITIES),
        }
    }
}

/// Parses the shared certificate if it was ordered from the configured CA.
fn ordered(given: Option<&KeyPair>, wish: &Wish) -> Option<Presented> {
    let ordered = given.filter(|pair| pair.ordered.as_ref() == Some(&wish.directory));
    ordered.and_then(|pair| Presented::read(pair.certificate.as_bytes()).ok())
}

/// Returns whether the certificate is in the last third of its validity period.
fn is_old(shown: &Presented, now: Timestamp) -> bool {
    let (begin, end) = shown.valid;
    let left = end - (now.0 / 1000) as i64;
    left * 3 < end - begin
}

/// Returns whether the shared certificate is missing, is not from the configured CA, lacks a name
/// or is due for renewal.
fn is_needed(given: Option<&KeyPair>, wish: &Wish, now: Timestamp) -> bool {
    let Some(shown) = ordered(given, wish) else { return true };
    is_old(&shown, now) || !wish.names.iter().all(|name| shown.is_for(name))
}

/// Returns the configuration reduced to the names that the current certificate covers, if that
/// certificate is due for renewal and lacks some names.
fn proven(given: Option<&KeyPair>, wish: &Wish, now: Timestamp) -> Option<Wish> {
    let shown = ordered(given, wish).filter(|shown| is_old(shown, now))?;
    let names: Vec<_> = wish.names.iter().filter(|name| shown.is_for(name)).cloned().collect();
    let helps = !names.is_empty() && names.len() < wish.names.len();
    helps.then(|| Wish { names, ..wish.clone() })
}

/// Returns why a newly issued certificate is unusable, with advice for the administrator.
fn flaw(pair: &KeyPair, wish: &Wish, now: Timestamp) -> Option<String> {
    if let Err(error) = ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes()) {
        return Some(format!("the authority has given a certificate that cannot be used: {error}"));
    }
    let Some(shown) = ordered(Some(pair), wish) else {
        return Some("the authority has given a certificate that cannot be read".into());
    };
    if is_old(&shown, now) {
        return Some("the authority has given a certificate that is about to end by the clock of this node. Look at the clock".into());
    }
    let missing = wish.names.iter().filter(|name| !shown.is_for(name)).cloned();
    let missing = missing.collect::<Vec<_>>().join(", ");
    (!missing.is_empty()).then(|| {
        format!(
            "the authority has given a certificate without {missing}. Name in tls.acme.names only what it certifies"
        )
    })
}

/// Returns whether an order may be attempted now. A configuration change cancels the retry delay.
fn is_due(state: &Ordering, wish: &Wish, now: Timestamp) -> bool {
    let longest = PAUSES.last().copied().unwrap_or_default();
    // A retry time this far in the future can only result from a wrong clock.
    let possible = state.next <= now.after(longest * 7).0;
    let consents = !(state.asks_consent && state.directory == wish.directory);
    consents && (state.wish != wish.text() || now.0 >= state.next || !possible)
}

impl Publish for Orders {
    async fn publish(&self, state: &Ordering) -> Result<()> {
        self.keep(state).await?;
        self.parts.env.clock.sleep(self.spread).await;
        Ok(())
    }
}
