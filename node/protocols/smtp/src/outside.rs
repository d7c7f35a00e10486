//! The outbound rate limit: caps the number of external recipients per user, which bounds the mail
//! that a compromised account can send.
//!
//! The limit is cluster-wide. A node claims a slice of the allowance and claims another when that
//! slice is used up.

use std::collections::HashMap;

use parking_lot::Mutex;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{AccountId, Actor, Change, ChangeError, ChangeRefusal, Directory, key};
use posthouse_filter::rules::sending;
use posthouse_store::{DeliveryId, Envelope, MailboxId, Message, RelayRecipient, Request, Stores};

use crate::{
    codec::{Address, Refused, Reply},
    message::notice,
};

/// The number of slices into which a limit is divided.
const PARTS: u64 = 20;
/// The ephemeral key space in which slices are claimed.
const SPACE: &str = "recipients outside";
const HOUR: u64 = 3_600_000;
/// Maximum number of windows cached on this node.
const MAX_WINDOWS: usize = 50_000;
/// An account is locked when its attempts reach this multiple of its limit.
const LOCKED_AT: u64 = 3;
/// The counter name for messages forwarded by Sieve scripts.
const PASSED_ON: &str = "passed on";
/// How long a counted forward is remembered, because the queue may retry it for days.
const REMEMBERED: u64 = 5 * 24 * HOUR;

/// Returns a hash that identifies a message when the client retries it.
pub(crate) fn mark(recipients: &[String], message: &[u8]) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(recipients.join("\n").as_bytes()).update(&[0]).update(message);
    let mut bytes = [0; 8];
    hasher.finalize_xof().fill(&mut bytes);
    u64::from_be_bytes(bytes)
}

/// One of a user's counters for one hour or one day.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Window {
    account: AccountId,
    length: u64,
    at: u64,
    what: &'static str,
}

impl Window {
    fn span(self) -> &'static str {
        if self.length == HOUR { "an hour" } else { "a day" }
    }
}

/// Enforces the hourly and daily limits on external recipients.
pub(crate) struct Outside {
    directory: Directory,
    stores: Stores,
    host: String,
    env: Environment,
    /// The allowance that this node has claimed and not yet used.
    left: Mutex<HashMap<Window, u64>>,
}

impl Outside {
    pub(crate) fn new(
        directory: Directory,
        stores: Stores,
        host: String,
        env: Environment,
    ) -> Self {
        Self { directory, stores, host, env, left: Mutex::default() }
    }

    /// Counts a user's external recipients and rejects them if they exceed a limit. An account that
    /// continues far beyond the limit is locked. `message` is the message's [`fingerprint`].
    pub(crate) async fn count(
        &self,
        account: AccountId,
        count: u64,
        message: u64,
    ) -> Result<(), Refused> {
        if count == 0 {
            return Ok(());
        }
        if sending::is_locked(&self.directory, account) {
            return Err(Reply::SendingLocked.into());
        }
        let Some((window, limit)) = self.exceeded(account, count, "").await else { return Ok(()) };
        let refused = Window { what: "refused", ..window };
        // Clients retry after a temporary failure, so each message counts once, and never so much
        // that it alone locks the account.
        if self.note_once(Window { what: "tried", ..window }, message).await == Ok(true)
            && !self.take(refused, limit * (LOCKED_AT - 1) - 1, count.min(limit)).await
            && self.lock(window, limit).await
        {
            return Err(Reply::SendingLocked.into());
        }
        Err(Refused::new(Reply::TooManyOutside, format!("{limit} are allowed")))
    }

    /// Counts a forward by a Sieve script, once per `delivery`, and returns whether it is allowed.
    /// External senders trigger forwards, so forwards never lock the account and do not reduce the
    /// user's own allowance.
    pub(crate) async fn may_pass_on(&self, account: AccountId, delivery: DeliveryId) -> bool {
        if sending::is_locked(&self.directory, account) {
            return false;
        }
        let key = [account.0.as_bytes().as_slice(), &delivery.0.to_be_bytes()].concat();
        if self.directory.ephemeral(SPACE, &key).is_some() {
            return true;
        }
        if self.exceeded(account, 1, PASSED_ON).await.is_some() {
            return false;
        }
        // If this write fails, a retry counts the forward again.
        let _ = self.put_once(key, Timestamp(self.env.clock.now().0 + REMEMBERED)).await;
        true
    }

    /// Charges `count` recipients to the hourly and daily windows. Returns the window and limit
    /// that were exceeded, if any.
    async fn exceeded(
        &self,
        account: AccountId,
        count: u64,
        what: &'static str,
    ) -> Option<(Window, u64)> {
        let now = self.env.clock.now();
        for (setting, length) in [(key::OUTSIDE_HOURLY, HOUR), (key::OUTSIDE_DAILY, 24 * HOUR)] {
            let limit = self.directory.integer(setting);
            let window = Window { account, length, at: now.0 / length, what };
            if limit > 0 && !self.take(window, limit, count).await {
                self.tell_of_limit(window, limit).await;
                return Some((window, limit));
            }
        }
        None
    }

    async fn take(&self, window: Window, limit: u64, count: u64) -> bool {
        let size = limit.div_ceil(PARTS);
        let mut part = 0;
        loop {
            {
                let mut all = self.left.lock();
                if all.len() >= MAX_WINDOWS {
                    all.clear();
                }
                let left = all.entry(window).or_default();
                if *left >= count {
                    *left -= count;
                    return true;
                }
            }
            let taken = loop {
                if part * size >= limit {
                    return false;
                }
                part += 1;
                match self.note_once(window, part).await {
                    Ok(true) => break size.min(limit - (part - 1) * size),
                    Ok(false) => {}
                    // The cluster-wide counter is unavailable. The limit fails open, so that mail
                    // is not delayed.
                    Err(()) => return true,
                }
            };
            *self.left.lock().entry(window).or_default() += taken;
        }
    }

    /// Claims a key that can be claimed once per window. Returns whether this call claimed it.
    async fn note_once(&self, window: Window, part: u64) -> Result<bool, ()> {
        let Window { account, length, at, what } = window;
        let numbers = [length, at, part].map(u64::to_be_bytes).concat();
        let key = [account.0.as_bytes().as_slice(), &numbers, what.as_bytes()].concat();
        self.put_once(key, Timestamp((at + 1) * length)).await
    }

    async fn put_once(&self, key: Vec<u8>, expires: Timestamp) -> Result<bool, ()> {
        if self.directory.ephemeral(SPACE, &key).is_some() {
            return Ok(false);
        }
        let change = Change::PutEphemeral {
            space: SPACE.to_owned(),
            key,
            value: Some(Vec::new()),
            expires,
            only_new: true,
        };
        match self.change(change).await {
            Ok(()) => Ok(true),
            Err(ChangeError::Refused(ChangeRefusal::Exists)) => Ok(false),
            Err(_) => Err(()),
        }
    }

    async fn change(&self, change: Change) -> Result<(), ChangeError> {
        self.directory.change(Actor::System("mail to outside".to_owned()), change).await
    }

    /// Locks the account for sending, at most once per window, so that an unlocked account is not
    /// locked again for earlier attempts.
    async fn lock(&self, window: Window, limit: u64) -> bool {
        if self.note_once(Window { what: "locked", ..window }, 0).await != Ok(true) {
            return false;
        }
        let name = self.name(window.account);
        let lock = sending::set_locked(window.account, true, self.env.clock.now());
        let line = Change::Audit(format!("locked mail of {name} to outside"));
        if self.change(Change::All(vec![lock, line])).await.is_err() {
            return false;
        }
        tracing::warn!(target: "security", user = ?name, "mail to outside is locked: was the password stolen?");
        let text = format!(
            "{name} has tried to write to {} recipients outside within {}. The account can no longer write to outside; \
             it still gets mail, and can write to colleagues.\n\n\
             The password is probably stolen. An administrator sets a new one, ends the sessions, looks at the queue and at the mail rules \
             of the account, and then ends the lock: posthouse user unlock {name}",
            limit * LOCKED_AT,
            window.span(),
        );
        self.tell(window.account, &format!("Mail of {name} to outside is locked"), &text).await;
        true
    }

    /// Notifies the user and the administrators, once per window, that a limit was reached.
    async fn tell_of_limit(&self, window: Window, limit: u64) {
        let name = self.name(window.account);
        if window.what == PASSED_ON {
            return self.tell_of_rules(window, limit, &name).await;
        }
        tracing::warn!(target: "security", user = ?name, limit, "too many recipients outside: was the password stolen?");
        if self.note_once(Window { what: "told", ..window }, 0).await != Ok(true) {
            return;
        }
        let text = format!(
            "{name} has written to {limit} recipients outside within {} and can write to no more until that time is over.\n\n\
             If nobody there sends a newsletter, the password may be stolen: set a new one, and end the sessions.\n\
             If the mail is wanted, an administrator can raise smtp.outside_recipients_hourly or smtp.outside_recipients_daily.",
            window.span(),
        );
        self.tell(window.account, &format!("{name} writes to many recipients outside"), &text)
            .await;
    }

    /// Notifies the user and the administrators, once per window, that the forwarding limit was
    /// reached.
    async fn tell_of_rules(&self, window: Window, limit: u64, name: &str) {
        if self.note_once(Window { what: "told of rules", ..window }, 0).await != Ok(true) {
            return;
        }
        tracing::warn!(target: "security", user = ?name, limit, "mail rules pass on too much to outside");
        let text = format!(
            "The mail rules of {name} have passed on {limit} messages to outside within {}. Further ones stay in the mailbox until \
             that time is over.\n\n\
             If the mail is wanted, an administrator can raise smtp.outside_recipients_hourly or smtp.outside_recipients_daily.",
            window.span(),
        );
        self.tell(window.account, &format!("Mail rules of {name} pass on much to outside"), &text)
            .await;
    }

    fn address(&self, account: AccountId) -> Option<String> {
        self.directory.address_of(&*self.directory.account(account)?)
    }

    fn name(&self, account: AccountId) -> String {
        let name = || Some(self.directory.account(account)?.name.clone());
        self.address(account).or_else(name).unwrap_or_default()
    }

    /// Sends a notification to the user and the postmaster through the spool.
    async fn tell(&self, account: AccountId, subject: &str, text: &str) {
        let postmaster = Address::postmaster(&self.directory.cluster_name()).to_string();
        let (id, own) = (self.env.random.u128(), self.address(account));
        let to = own.as_ref().unwrap_or(&postmaster);
        let message =
            notice((&self.host, id, self.env.clock.now()), (&postmaster, to), subject, text);
        let recipient = |address| RelayRecipient { address, original: None, notify: 0 };
        let request = Request::DeliverOnce {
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
        if let Err(error) = self.stores.request_in(store, request).await {
            tracing::warn!(target: "warning", %error, subject, "nobody is told");
        }
    }
}
