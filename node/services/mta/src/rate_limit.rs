//! The outbound rate limit: caps the number of external recipients per user, which bounds the mail
//! that a compromised account can send.
//!
//! The limit is cluster-wide. A node claims a slice of the allowance and claims another when that
//! slice is used up. While plenty of slices are free, it uses a slice before the claim is confirmed,
//! so that a submission does not wait for another site. Without a quorum, it takes the slices that
//! its replica shows as free, so each node enforces the limit by itself.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, Directory, key,
};
use posthouse_filter::rules::sending_lock;
use posthouse_smtp_proto::{Address, Rejection, Reply};
use posthouse_store::{
    DeliveryId, Envelope, MailboxId, Message, NewDelivery, RelayRecipient, Stores,
};

use crate::{
    message::Notification,
    notices::{Catalogue, Text},
};

/// The number of slices into which a limit is divided.
const SLICES: u64 = 20;
/// The ephemeral key space in which slices are claimed.
const EPHEMERAL_SPACE: &str = "recipients outside";
const HOUR: u64 = 3_600_000;
/// Maximum number of windows cached on this node.
const MAX_WINDOWS: usize = 50_000;
/// An account is locked when its attempts reach this multiple of its limit.
const LOCK_FACTOR: u64 = 3;
/// The counter name for messages forwarded by Sieve scripts.
const FORWARDED: &str = "passed on";
/// The counter name for automatic replies and rejections by Sieve scripts.
const REPLIED: &str = "replied";
/// The counter name for the external recipients of posts to mailing lists.
const POSTED: &str = "posted";
/// How many posts fit into the daily limit, however large the list is.
const MIN_DAILY_POSTS: u64 = 10;
/// How long a counted forward or post is remembered, because the queue may retry it for days.
const DEDUP_MS: u64 = 5 * 24 * HOUR;

/// Returns a hash that identifies a message when the client retries it.
pub(crate) fn fingerprint(recipients: &[String], message: &[u8]) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(recipients.join("\n").as_bytes()).update(&[0]).update(message);
    let mut bytes = [0; 8];
    hasher.finalize_xof().fill(&mut bytes);
    u64::from_be_bytes(bytes)
}

/// One of a user's counters for one hour or one day.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct RateWindow {
    account: AccountId,
    length: u64,
    index: u64,
    counter: &'static str,
}

impl RateWindow {
    /// Returns the key of the ephemeral entry that claims a slice.
    fn key(self, slice: u64) -> Vec<u8> {
        let numbers = [self.length, self.index, slice].map(u64::to_be_bytes).concat();
        [self.account.0.as_bytes().as_slice(), &numbers, self.counter.as_bytes()].concat()
    }
}

/// This node's share of a window.
#[derive(Default)]
struct Allowance {
    /// The number of recipients that this node has claimed and not yet used.
    remaining: u64,
    /// The last slice that this node has tried to claim. Slices are numbered from 1.
    last_slice: u64,
    /// Whether a slice is in use whose claim is still in progress.
    is_unconfirmed: bool,
}

/// Enforces the hourly and daily limits on external recipients.
#[derive(Clone)]
pub(crate) struct OutboundLimiter {
    directory: Directory,
    stores: Stores,
    host: String,
    env: Environment,
    allowances: Arc<Mutex<HashMap<RateWindow, Allowance>>>,
}

impl OutboundLimiter {
    pub(crate) fn new(
        directory: Directory,
        stores: Stores,
        host: String,
        env: Environment,
    ) -> Self {
        Self { directory, stores, host, env, allowances: Arc::default() }
    }

    /// Counts a user's external recipients and rejects them if they exceed a limit. An account that
    /// continues far beyond the limit is locked. `message` is the message's [`fingerprint`].
    pub(crate) async fn count(
        &self,
        account: AccountId,
        count: u64,
        message: u64,
    ) -> Result<(), Rejection> {
        if count == 0 {
            return Ok(());
        }
        if sending_lock::is_locked(&self.directory, account) {
            return Err(Reply::SendingLocked.into());
        }
        let Some((window, limit)) = self.charge(account, count, "").await else { return Ok(()) };
        let refused = RateWindow { counter: "refused", ..window };
        // Rejected recipients count towards locking the account. Each message is counted only once,
        // because clients retry after a temporary failure, and its count is capped at `limit`, so
        // that a single message cannot lock the account.
        if self.claim_once(RateWindow { counter: "tried", ..window }, message).await == Ok(true)
            && !self.acquire(refused, limit * (LOCK_FACTOR - 1) - 1, count.min(limit)).await
            && self.lock(window, limit).await
        {
            return Err(Reply::SendingLocked.into());
        }
        Err(Rejection::new(Reply::OutboundLimitExceeded, format!("the limit is {limit}")))
    }

    /// Counts the recipients of a forward, once per `delivery`, and returns whether it is allowed.
    /// External senders trigger forwards, so forwards never lock the account and do not reduce the
    /// user's own allowance.
    pub(crate) async fn may_forward(
        &self,
        account: AccountId,
        delivery: DeliveryId,
        count: u64,
    ) -> bool {
        let is_allowed = async { self.charge(account, count, FORWARDED).await.is_none() };
        self.count_once(account, delivery, is_allowed).await
    }

    /// Works like [`Self::may_forward`] for automatic replies, which have an allowance of their own.
    pub(crate) async fn may_reply(
        &self,
        account: AccountId,
        delivery: DeliveryId,
        count: u64,
    ) -> bool {
        let is_allowed = async { self.charge(account, count, REPLIED).await.is_none() };
        self.count_once(account, delivery, is_allowed).await
    }

    /// Counts the external recipients of a post to a mailing list, once per `delivery`, and returns
    /// whether it is allowed. A list can exceed any limit, so posts have an allowance of their own.
    pub(crate) async fn may_post(
        &self,
        account: AccountId,
        delivery: DeliveryId,
        count: u64,
    ) -> bool {
        let (limit, length) = (self.directory.integer(key::EXTERNAL_RECIPIENTS_DAILY), 24 * HOUR);
        let index = self.env.clock.now().0 / length;
        let window = RateWindow { account, length, index, counter: POSTED };
        let count = count.min((limit / MIN_DAILY_POSTS).max(1));
        let is_allowed = async { limit == 0 || self.acquire(window, limit, count).await };
        self.count_once(account, delivery, is_allowed).await
    }

    /// Awaits `is_allowed` unless the account is locked, or an earlier attempt was allowed.
    async fn count_once(
        &self,
        account: AccountId,
        delivery: DeliveryId,
        is_allowed: impl Future<Output = bool>,
    ) -> bool {
        if sending_lock::is_locked(&self.directory, account) {
            return false;
        }
        let key = [account.0.as_bytes().as_slice(), &delivery.0.to_be_bytes()].concat();
        if self.directory.ephemeral(EPHEMERAL_SPACE, &key).is_some() {
            return true;
        }
        if !is_allowed.await {
            return false;
        }
        // If this write fails, a retry is counted again.
        let _ = self.insert_if_absent(key, Timestamp(self.env.clock.now().0 + DEDUP_MS)).await;
        true
    }

    /// Charges `count` recipients to the hourly and daily windows. Returns the window and limit
    /// that were exceeded, if any.
    async fn charge(
        &self,
        account: AccountId,
        count: u64,
        counter: &'static str,
    ) -> Option<(RateWindow, u64)> {
        let now = self.env.clock.now();
        for (setting, length) in
            [(key::EXTERNAL_RECIPIENTS_HOURLY, HOUR), (key::EXTERNAL_RECIPIENTS_DAILY, 24 * HOUR)]
        {
            let limit = self.directory.integer(setting);
            let window = RateWindow { account, length, index: now.0 / length, counter };
            if limit > 0 && !self.acquire(window, limit, count).await {
                self.notify_limit_reached(window, limit).await;
                return Some((window, limit));
            }
        }
        None
    }

    async fn acquire(&self, window: RateWindow, limit: u64, count: u64) -> bool {
        let size = limit.div_ceil(SLICES);
        while !self.spend(window, count) {
            let Some(slice) = self.next_free_slice(window, limit) else { return false };
            // If all nodes take this slice at once, each can still claim another in its place.
            let has_reserve = (slice + self.member_count()) * size <= limit;
            if has_reserve && self.begin_unconfirmed(window) {
                tokio::spawn(self.clone().confirm(window, limit, slice));
            } else if self.claim_once(window, slice).await == Ok(false) {
                continue;
            }
            let granted = size.min(limit - (slice - 1) * size);
            self.with_allowance(window, |allowance| allowance.remaining += granted);
        }
        true
    }

    fn with_allowance<T>(&self, window: RateWindow, f: impl FnOnce(&mut Allowance) -> T) -> T {
        let mut all = self.allowances.lock();
        if all.len() >= MAX_WINDOWS {
            all.clear();
        }
        f(all.entry(window).or_default())
    }

    /// Uses `count` recipients of this node's allowance if it has that many.
    fn spend(&self, window: RateWindow, count: u64) -> bool {
        self.with_allowance(window, |allowance| {
            let Some(rest) = allowance.remaining.checked_sub(count) else { return false };
            allowance.remaining = rest;
            true
        })
    }

    /// Returns a slice that this node has not tried and that its replica shows as free.
    fn next_free_slice(&self, window: RateWindow, limit: u64) -> Option<u64> {
        let slices = limit.div_ceil(limit.div_ceil(SLICES));
        let is_free =
            |slice: &u64| self.directory.ephemeral(EPHEMERAL_SPACE, &window.key(*slice)).is_none();
        self.with_allowance(window, |allowance| {
            allowance.last_slice = (allowance.last_slice + 1..=slices).find(is_free)?;
            Some(allowance.last_slice)
        })
    }

    fn member_count(&self) -> u64 {
        self.directory.nodes().iter().filter(|node| node.is_member()).count() as u64
    }

    /// Returns whether this node may use an unconfirmed slice. It uses only one at a time.
    fn begin_unconfirmed(&self, window: RateWindow) -> bool {
        self.with_allowance(window, |allowance| {
            !std::mem::replace(&mut allowance.is_unconfirmed, true)
        })
    }

    /// Claims a slice that is already in use, or another in its place if a node was faster.
    async fn confirm(self, window: RateWindow, limit: u64, slice: u64) {
        let mut next = Some(slice);
        while let Some(slice) = next
            && self.claim_once(window, slice).await == Ok(false)
        {
            next = self.next_free_slice(window, limit);
        }
        self.with_allowance(window, |allowance| allowance.is_unconfirmed = false);
    }

    /// Claims `slice` in this window for the whole cluster. Returns false if it was already
    /// claimed, and an error if the directory is not writable.
    async fn claim_once(&self, window: RateWindow, slice: u64) -> Result<bool, ()> {
        self.insert_if_absent(window.key(slice), Timestamp((window.index + 1) * window.length))
            .await
    }

    async fn insert_if_absent(&self, key: Vec<u8>, expires: Timestamp) -> Result<bool, ()> {
        if self.directory.ephemeral(EPHEMERAL_SPACE, &key).is_some() {
            return Ok(false);
        }
        // Waiting for a quorum that is known to be missing would delay every message.
        if self.directory.read_only_reason().is_some() {
            return Err(());
        }
        let change = Change::PutEphemeral {
            space: EPHEMERAL_SPACE.to_owned(),
            key,
            value: Some(Vec::new()),
            expires,
            only_new: true,
        };
        match self.change(change).await {
            Ok(()) => Ok(true),
            Err(ChangeError::Refused(ChangeRefusedError::Exists)) => Ok(false),
            Err(_) => Err(()),
        }
    }

    async fn change(&self, change: Change) -> Result<(), ChangeError> {
        self.directory.change(Actor::System("outbound rate limit".to_owned()), change).await
    }

    /// Locks the account for sending, at most once per window, so that an unlocked account is not
    /// locked again for earlier attempts.
    async fn lock(&self, window: RateWindow, limit: u64) -> bool {
        if self.claim_once(RateWindow { counter: "locked", ..window }, 0).await != Ok(true) {
            return false;
        }
        let name = self.name(window.account);
        let lock =
            sending_lock::set_locked(window.account, true, self.directory.clock_status().stamp());
        let audit = Change::Audit(format!("locked {name} for sending to external recipients"));
        if self.change(Change::All(vec![lock, audit])).await.is_err() {
            return false;
        }
        tracing::warn!(target: "security", user = ?name, "account locked for sending to external recipients; the password may be compromised");
        self.notify(window, (Text::LockedSubject, Text::Locked), limit * LOCK_FACTOR).await;
        true
    }

    /// Notifies the user and the administrators, once per window, that a limit was reached.
    async fn notify_limit_reached(&self, window: RateWindow, limit: u64) {
        let name = self.name(window.account);
        if matches!(window.counter, FORWARDED | REPLIED) {
            return self.notify_rule_limit_reached(window, limit, &name).await;
        }
        tracing::warn!(target: "security", user = ?name, limit, "external recipient limit reached; the password may be compromised");
        if self.claim_once(RateWindow { counter: "told", ..window }, 0).await != Ok(true) {
            return;
        }
        self.notify(window, (Text::LimitReachedSubject, Text::LimitReached), limit).await;
    }

    /// Notifies the user and the administrators, once per window, that mail rules have reached a
    /// limit.
    async fn notify_rule_limit_reached(&self, window: RateWindow, limit: u64, name: &str) {
        let (counter, what, texts) = match window.counter {
            REPLIED => ("told of replies", "reply", (Text::ReplyLimitSubject, Text::ReplyLimit)),
            _ => ("told of rules", "forwarding", (Text::ForwardLimitSubject, Text::ForwardLimit)),
        };
        if self.claim_once(RateWindow { counter, ..window }, 0).await != Ok(true) {
            return;
        }
        tracing::warn!(target: "security", user = ?name, limit, "external {what} limit reached by mail rules");
        self.notify(window, texts, limit).await;
    }

    fn address(&self, account: AccountId) -> Option<String> {
        self.directory.address_of(&*self.directory.account(account)?)
    }

    fn name(&self, account: AccountId) -> String {
        let name = || Some(self.directory.account(account)?.name.clone());
        self.address(account).or_else(name).unwrap_or_default()
    }

    /// Sends a notification in the user's language to the user and the postmaster, through the spool.
    async fn notify(&self, window: RateWindow, (subject, text): (Text, Text), count: u64) {
        let account = window.account;
        let texts = Catalogue::for_account(&self.directory, &self.stores, account).await;
        let period =
            texts.get(if window.length == HOUR { Text::PeriodHour } else { Text::PeriodDay });
        let (name, count) = (self.name(account), count.to_string());
        let values = [("name", name.as_str()), ("count", count.as_str()), ("period", period)];
        let (subject, text) = (&*texts.format(subject, &values), &*texts.format(text, &values));
        let postmaster = Address::postmaster(&self.directory.cluster_name()).to_string();
        let (id, own) = (self.env.random.u128(), self.address(account));
        let to = own.as_ref().unwrap_or(&postmaster);
        let (host, at) = (&self.host, self.env.clock.now());
        let message = Notification { host, id, at, from: &postmaster, to, subject, text }.build();
        let recipient = |address| RelayRecipient::new(address, None, 0);
        let new = NewDelivery {
            delivery: DeliveryId(id),
            envelope: Envelope {
                sender: String::new(),
                envelope_id: None,
                return_full: false,
                eight_bit: true,
                utf8: false,
            },
            local: Vec::new(),
            relay: own.into_iter().chain([postmaster]).map(recipient).collect(),
            message: Message(message.into()),
        };
        let store = self.stores.store_of(MailboxId(account.0));
        if let Err(error) = self.stores.in_store(store).deliver_once(new).await {
            tracing::warn!(target: "warning", %error, subject, "cannot send the rate limit notification");
        }
    }
}
