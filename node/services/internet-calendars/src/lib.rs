//! Subscriptions to Internet calendars. See `docs/decisions/0057-internet-calendars.md`.
//!
//! A subscription is a managed calendar and a [`Subscription`] document in the same mailbox. A
//! domain's subscription belongs to the mailbox of its public folders.
//!
//! The URL may contain a secret. It is stored encrypted, and no error, log entry or result of this
//! crate includes more of it than the host name.
#![forbid(unsafe_code)]

mod browser;
mod download;
mod error;
mod feed_url;
mod job;
mod refresh;
mod stored_url;
mod subscribe;
mod subscription;
mod transport;

use std::{collections::HashSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_calendar::CalendarService;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use posthouse_documents::MailboxDocuments;

pub use error::{FeedError, SubscriptionError};
pub use job::is_refreshed;
pub use subscribe::{InternetCalendar, NewSubscription};
pub use subscription::Subscription;
pub use transport::{FeedTransport, HttpTransport};

/// The time for one download, including name resolution and all redirects.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The service for Internet calendars. Each node has one instance.
pub struct InternetCalendars {
    calendar: Arc<CalendarService>,
    auth: Authenticator,
    transport: Arc<dyn FeedTransport>,
    timeout: Duration,
    /// The accounts for which this node is adding a subscription.
    subscribing: Mutex<HashSet<AccountId>>,
}

impl InternetCalendars {
    pub fn new(
        calendar: Arc<CalendarService>,
        auth: Authenticator,
        transport: Arc<dyn FeedTransport>,
    ) -> Self {
        Self { calendar, auth, transport, timeout: DOWNLOAD_TIMEOUT, subscribing: Mutex::default() }
    }

    /// Replaces the time limit of a download.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.calendar.directory, &self.calendar.stores, owner)
    }

    fn now(&self) -> Timestamp {
        self.calendar.env.clock.now()
    }
}
