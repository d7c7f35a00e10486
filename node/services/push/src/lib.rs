//! Push subscriptions (RFC 8620 §7.2) and their delivery by Web Push (RFC 8030).
//!
//! Subscriptions are documents of the mailbox. The leader of a user's store runs one watcher for
//! each of the user's subscriptions, and the dispatcher wakes it when a mailbox changes. The protocol
//! supplies the state strings and the format of the messages (docs/decisions/0036).
#![forbid(unsafe_code)]

mod dispatcher;
mod encryption;
mod endpoint;
mod new_mail;
mod reminders;
mod subscription;
mod vapid;
mod watcher;

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
};

use futures_util::future::BoxFuture;
use hyper::{Request, Response};
use posthouse_auth::{Authenticator, Identity};
use posthouse_calendar::CalendarService;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Directory, key};
use tokio::sync::Semaphore;

pub use encryption::ClientKeys;
pub use endpoint::Endpoint;
pub use new_mail::NewMail;
pub use reminders::Reminder;
pub use subscription::{
    PushError, Subscriber, Subscription, SubscriptionKey, SubscriptionOptions,
    remove_session_subscriptions,
};

/// The types that a subscription must list by name to receive the corresponding messages.
pub const NEW_EMAIL: &str = "NewEmail";
pub const CALENDAR_ALERT: &str = "CalendarAlert";
pub const TASK_ALERT: &str = "TaskAlert";

/// The maximum number of subscriptions that one node serves at the same time.
const MAX_CONCURRENT: usize = 64;

/// The state strings of one account, by type name.
pub type TypeStates = BTreeMap<String, String>;

/// The content of one push message.
pub enum PushMessage<'a> {
    /// The code with which the client proves that it receives messages at its URL.
    Verification(&'a str),
    StateChange(AccountId, &'a TypeStates),
    /// Mail that has arrived in the mailbox of this account.
    NewMail(&'a Account, &'a NewMail),
    Reminder(&'a Reminder),
}

/// The parts of push that the client protocol defines.
pub trait PushProtocol: Send + Sync {
    /// Returns the current states of the subscribed types. An account that cannot be read at the
    /// moment is omitted.
    fn states<'a>(
        &'a self,
        identity: &'a Identity,
        subscription: &'a Subscription,
    ) -> BoxFuture<'a, BTreeMap<AccountId, TypeStates>>;

    /// Serialises a message. Senders, subjects and titles appear only with `include_details`.
    fn encode(
        &self,
        key: SubscriptionKey,
        message: &PushMessage<'_>,
        include_details: bool,
    ) -> String;
}

/// The HTTPS client for push services. It performs no access checks.
pub trait PushClient: Send + Sync {
    /// Resolves a host name to its IP addresses.
    fn resolve(&self, host: String) -> BoxFuture<'_, Vec<IpAddr>>;

    /// Sends a request to the first reachable one of these addresses, and follows no redirects.
    fn send(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<Vec<u8>>,
    ) -> BoxFuture<'_, Result<Response<()>, String>>;
}

/// The push service. Each node has one instance.
pub struct PushService {
    directory: Directory,
    calendar: Arc<CalendarService>,
    auth: Authenticator,
    client: Arc<dyn PushClient>,
    vapid_key: OnceLock<vapid::VapidKey>,
    vapid_tokens: vapid::TokenCache,
    permits: Semaphore,
}

impl PushService {
    /// Creates a service that uses the directory, the stores and the clock of `calendar`.
    pub fn new(
        calendar: Arc<CalendarService>,
        auth: Authenticator,
        client: Arc<dyn PushClient>,
    ) -> Self {
        Self {
            directory: calendar.directory.clone(),
            calendar,
            auth,
            client,
            vapid_key: OnceLock::new(),
            vapid_tokens: vapid::TokenCache::default(),
            permits: Semaphore::new(MAX_CONCURRENT),
        }
    }

    fn is_enabled(&self) -> bool {
        self.directory.flag(key::WEB_PUSH)
    }

    fn now(&self) -> Timestamp {
        self.calendar.env.clock.now()
    }
}
