//! The stored state of a subscription, and its schedule.

use std::time::Duration;

use posthouse_cluster::{Backoff, Timestamp};
use posthouse_directory::{AccountId, Document, DocumentKey, DocumentSpace};
use posthouse_documents::ConditionalWrite;
use posthouse_store::{CallResult, DocumentKeys, ModSeq, ObjectFolder};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{FeedError, InternetCalendars};

const REFRESH_INTERVAL: Duration = Duration::from_secs(6 * 3600);
const RETRY: Backoff = Backoff::from_secs(15 * 60, 24 * 3600);
/// The number of attempts with [`RETRY`] that spans a day.
const LASTING_FAILURES: u32 = 8;
/// The time after which a refresh that has not ended counts as interrupted.
const CLAIM_TIME: Duration = Duration::from_secs(10 * 60);

/// The owner, and the slug of the calendar. Unlike a folder's id, the slug is known to be a UUID.
pub(crate) type SubscriptionKey = (Uuid, Uuid);

/// The values that make a request conditional (RFC 9110 §8.8).
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Validators {
    pub(crate) etag: Option<String>,
    pub(crate) last_modified: Option<String>,
}

/// A subscription. This type holds a secret, so it must not implement `Debug`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Subscription {
    /// The URL in clear text, until [`InternetCalendars::save`] can encrypt it.
    pub(crate) url: String,
    /// The URL, encrypted by the vault, in base64.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) sealed_url: String,
    pub(crate) validators: Validators,
    /// The calendar's modseq when it had the version that `validators` identify.
    pub(crate) modseq: ModSeq,
    /// The start of the last refresh.
    pub(crate) attempted: Timestamp,
    /// Whether that refresh has not ended.
    pub(crate) is_claimed: bool,
    /// The start of the last successful refresh.
    pub(crate) refreshed: Option<Timestamp>,
    /// The number of consecutive refreshes that have failed.
    pub(crate) failures: u32,
    pub(crate) error: Option<FeedError>,
    /// The number of entries of the stored version that cannot be shown.
    pub(crate) skipped: u32,
}

impl Document for Subscription {
    const SPACE: DocumentSpace = DocumentSpace::InternetCalendar;
    type Key = SubscriptionKey;
}

impl Subscription {
    pub(crate) fn key(owner: AccountId, folder: &ObjectFolder) -> Option<SubscriptionKey> {
        Some((owner.0, folder.slug.parse().ok()?))
    }

    /// Returns whether a node is refreshing the calendar.
    pub(crate) fn is_running(&self, now: Timestamp) -> bool {
        self.is_claimed && self.since_attempt(now) < CLAIM_TIME
    }

    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        let delay = match self.failures {
            0 if self.is_claimed => CLAIM_TIME,
            0 => REFRESH_INTERVAL,
            failures => RETRY.delay(failures - 1),
        };
        self.since_attempt(now) >= delay
    }

    /// An attempt in the far future was dated by a wrong clock, and must not stop the refreshes.
    fn since_attempt(&self, now: Timestamp) -> Duration {
        Duration::from_millis(now.0.abs_diff(self.attempted.0))
    }

    /// Returns whether the refreshes have been failing for a day.
    pub fn keeps_failing(&self) -> bool {
        self.failures >= LASTING_FAILURES
    }

    /// Records the end of a refresh.
    pub(crate) fn finish(&mut self, result: Result<(), FeedError>) {
        self.is_claimed = false;
        self.error = result.err();
        match result {
            Ok(()) => (self.refreshed, self.failures) = (Some(self.attempted), 0),
            Err(_) => self.failures = self.failures.saturating_add(1),
        }
    }
}

impl InternetCalendars {
    /// Returns a subscription and the version of its document.
    pub(crate) async fn load(
        &self,
        key: SubscriptionKey,
    ) -> CallResult<Option<(Subscription, ModSeq)>> {
        let documents = self.documents(AccountId(key.0));
        let set = documents.select(Subscription::SPACE, DocumentKeys::Exact(key.encode())).await?;
        let version = set.iter().next().map(|(_, stored)| stored.version);
        Ok(set.get::<Subscription>(key).ok().flatten().zip(version))
    }

    /// Writes or removes a subscription, and returns false if its document is no longer `version`.
    pub(crate) async fn save(
        &self,
        key: SubscriptionKey,
        version: ModSeq,
        subscription: Option<&Subscription>,
    ) -> CallResult<bool> {
        let write = ConditionalWrite {
            space: Subscription::SPACE,
            key: key.encode(),
            version,
            value: subscription.map(|one| serde_json::json!(self.sealed(one)).to_string()),
            expires: None,
        };
        self.documents(AccountId(key.0)).write_if(write).await
    }
}
