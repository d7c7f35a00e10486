//! The subscriptions of one node.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::events::{Filter, Positions};
use crate::{
    error::{Error, Result},
    ids::{Opaque, kind},
    session::Session,
};

pub(super) const NOT_FOUND: Error =
    Error::of("ErrorSubscriptionNotFound", "The subscription does not exist. Subscribe again.");
const MAX_PER_USER: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct SubscriptionId(u128);

impl Opaque for SubscriptionId {
    const KIND: u8 = kind::SUBSCRIPTION;
}

/// Names the positions that a pull subscription has after one response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Watermark(u64);

impl Opaque for Watermark {
    const KIND: u8 = kind::WATERMARK;
}

impl Watermark {
    pub(super) fn new(session: &Session) -> Self {
        Self(session.service.env.random.u64())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    Pull,
    Streaming,
}

pub(super) struct Subscription {
    pub(super) id: SubscriptionId,
    pub(super) filter: Filter,
    user: AccountId,
    delivery: Delivery,
    /// The subscription expires if it is not used for this long.
    timeout: Duration,
    state: Mutex<State>,
}

struct State {
    /// The monotonic time of the last use.
    used_at: Duration,
    /// The client has the events up to these positions.
    positions: Positions,
    watermark: Watermark,
    /// The result of the last GetEvents. The response may have been lost, so it counts only when
    /// the client presents its watermark.
    offered: Option<(Watermark, Positions)>,
    /// Closes the stream that delivers the events.
    stream: Weak<Notify>,
}

impl Subscription {
    pub(super) fn watermark(&self) -> Watermark {
        self.state.lock().watermark
    }

    pub(super) fn positions(&self) -> Positions {
        self.state.lock().positions.clone()
    }

    pub(super) fn advance(&self, positions: Positions) {
        self.state.lock().positions = positions;
    }

    pub(super) fn offer(&self, watermark: Watermark, positions: Positions) {
        self.state.lock().offered = Some((watermark, positions));
    }

    /// Advances to the positions of a watermark, and returns whether they are known.
    pub(super) fn acknowledge(&self, watermark: Watermark) -> bool {
        let mut state = self.state.lock();
        if let Some(offered) = state.offered.take_if(|(offered, _)| *offered == watermark) {
            (state.watermark, state.positions) = offered;
        }
        state.watermark == watermark
    }

    /// Closes the stream that has delivered the events so far.
    pub(super) fn replace_stream(&self, stream: Weak<Notify>) {
        if let Some(previous) = std::mem::replace(&mut self.state.lock().stream, stream).upgrade() {
            previous.notify_one();
        }
    }

    pub(super) fn mark_used(&self, now: Duration) {
        self.state.lock().used_at = now;
    }

    fn is_expired(&self, now: Duration) -> bool {
        // A client that polls at the interval of its timeout is always a little late.
        const GRACE: Duration = Duration::from_secs(30);
        now > self.state.lock().used_at + self.timeout + GRACE
    }
}

#[derive(Default)]
pub(crate) struct Subscriptions(Mutex<HashMap<SubscriptionId, Arc<Subscription>>>);

impl Subscriptions {
    /// Adds a subscription, and drops the expired ones of all users.
    pub(super) fn add(
        &self,
        session: &Session,
        delivery: Delivery,
        timeout: Duration,
        filter: Filter,
        positions: Positions,
    ) -> Result<Arc<Subscription>> {
        let (env, user) = (&session.service.env, session.account().id);
        let (mut all, now) = (self.0.lock(), env.clock.monotonic());
        all.retain(|_, one| !one.is_expired(now));
        if all.values().filter(|one| one.user == user).count() >= MAX_PER_USER {
            let text = format!("A user can have at most {MAX_PER_USER} subscriptions.");
            return Err(Error::new("ErrorExceededSubscriptionCount", text));
        }
        let (id, watermark) = (SubscriptionId(env.random.u128()), Watermark::new(session));
        let state =
            State { used_at: now, positions, watermark, offered: None, stream: Weak::new() };
        let added = Subscription { id, filter, user, delivery, timeout, state: state.into() };
        Ok(all.entry(id).or_insert(added.into()).clone())
    }

    /// Returns one of the user's subscriptions, and postpones its expiry.
    pub(super) fn get(
        &self,
        session: &Session,
        id: &str,
        delivery: Delivery,
    ) -> Option<Arc<Subscription>> {
        let found = self.find(session, id).filter(|one| one.delivery == delivery)?;
        found.mark_used(session.service.env.clock.monotonic());
        Some(found)
    }

    pub(super) fn remove(&self, session: &Session, id: &str) -> Result<()> {
        let found = self.find(session, id).ok_or(NOT_FOUND)?;
        self.0.lock().remove(&found.id);
        found.replace_stream(Weak::new());
        Ok(())
    }

    fn find(&self, session: &Session, id: &str) -> Option<Arc<Subscription>> {
        let found = self.0.lock().get(&SubscriptionId::decode(id)?)?.clone();
        let now = session.service.env.clock.monotonic();
        (found.user == session.account().id && !found.is_expired(now)).then_some(found)
    }
}
