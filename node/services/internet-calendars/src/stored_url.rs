//! Encrypts and decrypts the URL of a subscription.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::Feature;

use crate::{FeedError, InternetCalendars, Subscription, feed_url::FeedUrl};

const VAULT_CONTEXT: &str = "internet calendar url";

impl InternetCalendars {
    pub(crate) fn url_of(&self, subscription: &Subscription) -> Result<FeedUrl, FeedError> {
        if subscription.sealed_url.is_empty() {
            return FeedUrl::parse(&subscription.url);
        }
        let sealed = STANDARD.decode(&subscription.sealed_url).ok();
        let url = sealed.and_then(|sealed| self.auth.unseal(VAULT_CONTEXT, &sealed));
        FeedUrl::parse(&String::from_utf8_lossy(&url.ok_or(FeedError::Detached)?))
    }

    /// Returns whether a URL is in clear text although all nodes can read an encrypted one.
    pub(crate) fn needs_sealing(&self, subscription: &Subscription) -> bool {
        !subscription.url.is_empty()
            && self.calendar.directory.supports(Feature::SealedCalendarUrls)
    }

    /// Returns the form of a subscription that is stored.
    pub(crate) fn sealed(&self, subscription: &Subscription) -> Subscription {
        let mut stored = subscription.clone();
        if self.needs_sealing(subscription) {
            let url = std::mem::take(&mut stored.url);
            stored.sealed_url = STANDARD.encode(self.auth.seal(VAULT_CONTEXT, url.as_bytes()));
        }
        stored
    }
}
