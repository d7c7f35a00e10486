//! Refreshes the subscriptions that are due. Each node handles the stores that it leads.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use posthouse_directory::{AccountId, Directory, Document};
use posthouse_documents::DocumentSet;
use posthouse_jobs::{Job, fail_run};

use crate::{
    InternetCalendars, Subscription, SubscriptionError, subscribe::limit,
    subscription::SubscriptionKey,
};

const INTERVAL: Duration = Duration::from_secs(5 * 60);
const CONCURRENT_REFRESHES: usize = 4;

/// Returns whether an account's calendars are refreshed. The mailbox of a removed or disabled user
/// keeps its subscriptions, but nobody reads them.
pub fn is_refreshed(directory: &Directory, owner: AccountId) -> bool {
    let now = directory.environment().clock.now();
    let owner = directory.account(owner).filter(|owner| owner.is_public() || !owner.has_left(now));
    owner.is_some_and(|owner| limit(directory, &owner) > 0)
}

impl InternetCalendars {
    /// Runs until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut job = Job::every(INTERVAL, &self.calendar.env);
        while job.next_run().await {
            self.refresh_due().await;
        }
    }

    /// Performs one run of the job. Only errors of a store fail it, and not those of a download.
    pub async fn refresh_due(&self) {
        let directory = &self.calendar.directory;
        let stores = &self.calendar.stores;
        let mut refreshes = Vec::new();
        for store in stores.led_stores() {
            match DocumentSet::of_store(directory, stores, store, Subscription::SPACE).await {
                Ok(set) => {
                    for (key, subscription) in set.get_all::<Subscription>() {
                        if self.needs_sealing(&subscription)
                            && let Err(error) = self.seal(key).await
                        {
                            fail_run(error);
                        }
                        let owner = AccountId(key.0);
                        if subscription.is_due(self.now()) && is_refreshed(directory, owner) {
                            refreshes.push(self.refresh_if_due(key));
                        }
                    }
                }
                Err(error) => fail_run(error),
            }
        }
        let mut results = stream::iter(refreshes).buffer_unordered(CONCURRENT_REFRESHES);
        while let Some(result) = results.next().await {
            match result {
                Ok(()) | Err(SubscriptionError::InProgress) => {}
                Err(error) => fail_run(error),
            }
        }
    }

    /// Encrypts a URL that was stored in clear text. A write that conflicts with this one does too.
    async fn seal(&self, key: SubscriptionKey) -> Result<(), SubscriptionError> {
        if let Some((subscription, version)) = self.load(key).await? {
            self.save(key, version, Some(&subscription)).await?;
        }
        Ok(())
    }

    /// Reads the subscription again, because it may have waited for other downloads.
    async fn refresh_if_due(&self, key: SubscriptionKey) -> Result<(), SubscriptionError> {
        match self.load(key).await? {
            Some((subscription, version)) if subscription.is_due(self.now()) => {
                self.claim_and_refresh(key, subscription, version).await
            }
            _ => Ok(()),
        }
    }
}
