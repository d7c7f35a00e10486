//! Refreshes one subscription.

use std::sync::Arc;

use posthouse_calendar::{CalendarError, CollectionView};
use posthouse_directory::{Account, AccountId};
use posthouse_store::{FolderId, MailboxId, ModSeq, ObjectFolder, Refusal};

use crate::{
    FeedError, InternetCalendar, InternetCalendars, Subscription, SubscriptionError,
    download::Download,
    subscribe::limit,
    subscription::{SubscriptionKey, Validators},
};

/// Runs `work` in its own task, so that a client that disconnects leaves no claimed subscription.
pub(crate) async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, SubscriptionError>> + Send + 'static,
) -> Result<T, SubscriptionError> {
    tokio::spawn(work).await.map_err(|error| CalendarError::Transient(error.to_string()))?
}

impl InternetCalendars {
    /// Refreshes a calendar now. A failed download is part of the result, and not an error.
    pub async fn refresh(
        self: &Arc<Self>,
        owner: &Account,
        id: FolderId,
    ) -> Result<InternetCalendar, SubscriptionError> {
        if limit(&self.calendar.directory, owner) == 0 {
            return Err(SubscriptionError::Disabled);
        }
        let folder = self.get(owner.id, id).await?.folder;
        let key = Subscription::key(owner.id, &folder).ok_or(FeedError::Detached)?;
        let (subscription, version) = self.load(key).await?.ok_or(FeedError::Detached)?;
        if subscription.is_running(self.now()) {
            return Err(SubscriptionError::InProgress);
        }
        let service = self.clone();
        let work = async move { service.claim_and_refresh(key, subscription, version).await };
        run_to_completion(work).await?;
        self.get(owner.id, id).await
    }

    /// Claims a subscription with a conditional write, so that only one node refreshes it.
    pub(crate) async fn claim_and_refresh(
        &self,
        key: SubscriptionKey,
        mut subscription: Subscription,
        version: ModSeq,
    ) -> Result<(), SubscriptionError> {
        let Some(folder) = self.folder_of(key).await? else {
            // A client has deleted the calendar, which ends the subscription.
            self.save(key, version, None).await?;
            return Ok(());
        };
        // The last refresh never ended, and this feed may be the reason why its node stopped.
        subscription.failures += u32::from(subscription.is_claimed);
        subscription.attempted = self.now();
        subscription.is_claimed = true;
        if !self.save(key, version, Some(&subscription)).await? {
            return Err(SubscriptionError::InProgress);
        }
        // After a restore or an incomplete refresh, the calendar is not the version that they name.
        if folder.modseq != subscription.modseq {
            subscription.validators = Validators::default();
        }
        let download = match self.url_of(&subscription) {
            Ok(url) => self.download(&url, &subscription.validators).await,
            Err(error) => Err(error),
        };
        self.complete_refresh(key, &folder, subscription, download).await
    }

    /// Stores the events of a download and the result of the refresh, which releases the claim.
    pub(crate) async fn complete_refresh(
        &self,
        key: SubscriptionKey,
        folder: &ObjectFolder,
        mut subscription: Subscription,
        download: Result<Option<Download>, FeedError>,
    ) -> Result<(), SubscriptionError> {
        let result = match download {
            Ok(Some(download)) => {
                let stored = self.store_events(key, folder, &mut subscription, download).await;
                stored.map_err(storage_error)
            }
            other => other.map(drop),
        };
        if let Err(error) = result {
            tracing::info!(target: "operation", account = %key.0, calendar = folder.id.0, %error,
                "cannot refresh an Internet calendar");
        }
        subscription.finish(result);
        // The user may have unsubscribed, or another node may have taken over an expired claim.
        if let Some((current, version)) = self.load(key).await?
            && current.attempted == subscription.attempted
        {
            self.save(key, version, Some(&subscription)).await?;
        }
        Ok(())
    }

    async fn store_events(
        &self,
        key: SubscriptionKey,
        folder: &ObjectFolder,
        subscription: &mut Subscription,
        Download { feed, validators }: Download,
    ) -> Result<(), CalendarError> {
        let view = CollectionView::for_owner(AccountId(key.0), folder, &[]);
        self.calendar.set_managed_events(&view, feed.events).await?;
        subscription.modseq = self.folder_of(key).await?.ok_or(Refusal::NoSuchFolder)?.modseq;
        subscription.validators = validators;
        subscription.skipped = u32::try_from(feed.skipped).unwrap_or(u32::MAX);
        Ok(())
    }

    async fn folder_of(&self, key: SubscriptionKey) -> Result<Option<ObjectFolder>, CalendarError> {
        let owner = AccountId(key.0);
        // A missing mailbox is an error, because it does not prove that the calendar was deleted.
        let mut folders = self.calendar.folders(MailboxId(key.0), None).await?.into_iter();
        Ok(folders.find(|one| one.is_managed() && Subscription::key(owner, one) == Some(key)))
    }
}

fn storage_error(error: CalendarError) -> FeedError {
    match error {
        CalendarError::Refused(Refusal::OverQuota(_)) => FeedError::OverQuota,
        error => {
            tracing::warn!(target: "warning", %error, "cannot store an Internet calendar");
            FeedError::NotStored
        }
    }
}
