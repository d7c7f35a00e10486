//! Lists, adds and removes subscriptions.

use std::sync::Arc;

use posthouse_calendar::{
    CalendarError, CollectionView, FolderActor, ManagedKind, NewFolder, NotifyScope,
};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Directory, Document, key};
use posthouse_store::{FolderId, MailboxId, ObjectFolder, Property, Refusal};

use crate::{
    FeedError, InternetCalendars, Subscription, SubscriptionError, feed_url::FeedUrl,
    refresh::run_to_completion, subscription::Validators,
};

/// The limit for the public folders of a domain, to which the users' limit does not apply.
const MAX_PER_DOMAIN: u64 = 100;

/// Returns the maximum number of an account's subscriptions. With 0, none is refreshed either.
pub(crate) fn limit(directory: &Directory, owner: &Account) -> u64 {
    match owner.is_public() {
        true => MAX_PER_DOMAIN,
        false => directory.integer(key::INTERNET_CALENDARS_PER_USER),
    }
}

/// A subscription to add.
pub struct NewSubscription {
    pub url: String,
    /// The calendar's name and colour.
    pub properties: Vec<Property>,
}

/// A subscribed calendar and the state of its refreshes.
#[derive(Debug)]
pub struct InternetCalendar {
    pub folder: ObjectFolder,
    /// The host of the URL.
    pub host: String,
    /// The last successful refresh.
    pub refreshed: Option<Timestamp>,
    /// The reason why the last refresh failed.
    pub error: Option<FeedError>,
    /// The number of entries that cannot be shown.
    pub skipped: u32,
}

impl InternetCalendars {
    fn describe(
        &self,
        folder: ObjectFolder,
        subscription: Option<&Subscription>,
    ) -> InternetCalendar {
        let url = subscription.and_then(|one| self.url_of(one).ok());
        InternetCalendar {
            folder,
            host: url.map(|url| url.host().to_owned()).unwrap_or_default(),
            refreshed: subscription.and_then(|one| one.refreshed),
            error: subscription.map_or(Some(FeedError::Detached), |one| one.error),
            skipped: subscription.map_or(0, |one| one.skipped),
        }
    }
}

/// Admits one new subscription of an account at a time. Its download precedes the stored
/// subscription, so the account's limit would not bound the number of downloads.
struct SubscribePermit<'a>(&'a InternetCalendars, AccountId);

impl Drop for SubscribePermit<'_> {
    fn drop(&mut self) {
        self.0.subscribing.lock().remove(&self.1);
    }
}

impl InternetCalendars {
    /// Returns the Internet calendars of an account, in the order of their creation.
    pub async fn list(&self, owner: AccountId) -> Result<Vec<InternetCalendar>, SubscriptionError> {
        let all = self.with_subscriptions(owner).await?.into_iter();
        Ok(all.map(|(folder, one)| self.describe(folder, one.as_ref())).collect())
    }

    pub(crate) async fn get(
        &self,
        owner: AccountId,
        id: FolderId,
    ) -> Result<InternetCalendar, SubscriptionError> {
        let found = self.list(owner).await?.into_iter().find(|one| one.folder.id == id);
        Ok(found.ok_or(CalendarError::Refused(Refusal::NoSuchFolder))?)
    }

    async fn folders(&self, owner: AccountId) -> Result<Vec<ObjectFolder>, CalendarError> {
        let mut folders = match self.calendar.folders(MailboxId(owner.0), None).await {
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => Vec::new(),
            found => found?,
        };
        folders.retain(|folder| ManagedKind::of(folder) == Some(ManagedKind::Subscription));
        folders.sort_by_key(|folder| folder.id);
        Ok(folders)
    }

    async fn with_subscriptions(
        &self,
        owner: AccountId,
    ) -> Result<Vec<(ObjectFolder, Option<Subscription>)>, SubscriptionError> {
        let folders = self.folders(owner).await?;
        let stored = self.documents(owner).load(Subscription::SPACE).await?;
        let with_subscription = |folder: ObjectFolder| {
            let key = Subscription::key(owner, &folder);
            (folder, key.and_then(|key| stored.get::<Subscription>(key).ok().flatten()))
        };
        Ok(folders.into_iter().map(with_subscription).collect())
    }

    /// Subscribes the actor's account to a calendar. Nothing is stored unless the first download
    /// succeeds. The caller is not needed for the work to complete.
    pub async fn subscribe(
        self: &Arc<Self>,
        actor: FolderActor,
        new: NewSubscription,
    ) -> Result<InternetCalendar, SubscriptionError> {
        let service = self.clone();
        run_to_completion(async move { service.add(&actor, new).await }).await
    }

    async fn add(
        &self,
        actor: &FolderActor,
        new: NewSubscription,
    ) -> Result<InternetCalendar, SubscriptionError> {
        let owner = actor.account.id;
        let url = FeedUrl::parse(&new.url)?;
        if !self.subscribing.lock().insert(owner) {
            return Err(SubscriptionError::InProgress);
        }
        let _permit = SubscribePermit(self, owner);
        self.check_may_add(&actor.account, &url).await?;
        let download = self.download(&url, &Validators::default()).await?;
        let new = NewFolder::managed(ManagedKind::Subscription, new.properties);
        let folder = self.calendar.add_folder(actor, owner, new).await?;
        let key = Subscription::key(owner, &folder).ok_or(FeedError::Detached)?;
        let subscription = Subscription {
            url: url.as_str().to_owned(),
            attempted: self.now(),
            is_claimed: true,
            ..Subscription::default()
        };
        self.save(key, 0, Some(&subscription)).await?;
        self.complete_refresh(key, &folder, subscription, Ok(download)).await?;
        self.get(owner, folder.id).await
    }

    /// Returns whether a calendar of `owner` subscribes to this URL.
    pub async fn has_url(
        &self,
        owner: AccountId,
        id: FolderId,
        url: &str,
    ) -> Result<bool, SubscriptionError> {
        let url = FeedUrl::parse(url)?;
        let found = self.with_subscriptions(owner).await?.into_iter().find(|one| one.0.id == id);
        let known = found.and_then(|(_, subscription)| self.url_of(&subscription?).ok());
        Ok(known.is_some_and(|known| known.as_str() == url.as_str()))
    }

    async fn check_may_add(&self, owner: &Account, url: &FeedUrl) -> Result<(), SubscriptionError> {
        let limit = limit(&self.calendar.directory, owner);
        let existing = self.with_subscriptions(owner.id).await?;
        if limit == 0 {
            return Err(SubscriptionError::Disabled);
        }
        if existing.len() as u64 >= limit {
            return Err(SubscriptionError::LimitReached(limit));
        }
        let mut urls = existing.iter().filter_map(|(_, one)| self.url_of(one.as_ref()?).ok());
        if urls.any(|known| known.as_str() == url.as_str()) {
            return Err(SubscriptionError::Duplicate);
        }
        Ok(())
    }

    /// Removes a calendar of the actor's account with its URL, and returns the calendar.
    pub async fn unsubscribe(
        &self,
        actor: &FolderActor,
        id: FolderId,
    ) -> Result<ObjectFolder, SubscriptionError> {
        let owner = actor.account.id;
        let folder = self.get(owner, id).await?.folder;
        let view = CollectionView::for_owner(owner, &folder, &[]);
        self.calendar.delete_folder(actor, &view, NotifyScope::Nobody).await?;
        if let Some(key) = Subscription::key(owner, &folder)
            && let Some((_, version)) = self.load(key).await?
        {
            // After a conflict with a refresh, the job removes the document.
            self.save(key, version, None).await?;
        }
        Ok(folder)
    }
}
