//! Runs the watchers of the mailboxes whose store this node leads, and wakes them on changes.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, DirectoryUpdate, DocumentKey, DocumentSpace, MailboxAccess};
use posthouse_documents::DocumentSet;
use posthouse_jobs::wait_for_event;
use posthouse_store::{CallResult, Event, MailboxId};
use tokio::{
    sync::{Notify, broadcast::error::RecvError},
    time::{Instant, sleep_until},
};
use tokio_util::task::AbortOnDropHandle;

use crate::{PushProtocol, PushService, SubscriptionKey, watcher::Watcher};

const LEADERSHIP_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The delay that combines a burst of directory updates.
const UPDATE_DELAY: Duration = Duration::from_millis(250);
/// The documents of a user on which a subscription or a state string depends, as far as they are in
/// the directory.
const SPACES: [DocumentSpace; 7] = [
    DocumentSpace::PushSubscription,
    DocumentSpace::Identity,
    DocumentSpace::SieveScript,
    DocumentSpace::Preferences,
    DocumentSpace::Share,
    DocumentSpace::Inheritance,
    DocumentSpace::Delegate,
];

/// The directory data of one user. An update does not identify the owner of a changed document, so
/// this data is compared to find the watchers that must be woken.
#[derive(Default, PartialEq)]
struct UserData {
    documents: Vec<(Vec<u8>, Arc<str>)>,
    shared_mailboxes: Vec<MailboxAccess>,
}

struct RunningWatcher {
    wake: Arc<Notify>,
    user_data: UserData,
    _task: AbortOnDropHandle<()>,
}

struct Dispatcher {
    service: Arc<PushService>,
    protocol: Arc<dyn PushProtocol>,
    led_stores: Vec<GroupId>,
    /// Whether the directory has changed since the watchers were last assigned.
    is_stale: bool,
    /// The subscriptions in the stores that this node leads.
    subscriptions: BTreeSet<SubscriptionKey>,
    /// The mailboxes whose documents have changed since their subscriptions were read.
    changed: BTreeSet<MailboxId>,
    watchers: HashMap<SubscriptionKey, RunningWatcher>,
    by_mailbox: HashMap<MailboxId, Vec<Arc<Notify>>>,
}

impl PushService {
    /// Sends push messages until the future is dropped.
    pub async fn run(self: Arc<Self>, protocol: Arc<dyn PushProtocol>) {
        let (mut events, mut updates) = (self.calendar.stores.events(), self.directory.updates());
        let mut dispatcher = Dispatcher {
            service: self,
            protocol,
            led_stores: Vec::new(),
            is_stale: true,
            subscriptions: BTreeSet::new(),
            changed: BTreeSet::new(),
            watchers: HashMap::new(),
            by_mailbox: HashMap::new(),
        };
        let mut next_check = Instant::now();
        loop {
            tokio::select! {
                () = sleep_until(next_check) => {
                    dispatcher.check().await;
                    next_check = Instant::now() + LEADERSHIP_CHECK_INTERVAL;
                }
                () = wait_for_event(&mut updates, is_relevant) => {
                    dispatcher.is_stale = true;
                    next_check = next_check.min(Instant::now() + UPDATE_DELAY);
                }
                event = events.recv() => match event {
                    Ok(Event::Folder { mailbox, .. } | Event::Folders { mailbox }) => dispatcher.wake(mailbox),
                    Ok(Event::Documents { mailbox }) => {
                        dispatcher.wake(mailbox);
                        dispatcher.changed.insert(mailbox);
                        next_check = next_check.min(Instant::now() + UPDATE_DELAY);
                    }
                    Ok(Event::Missed) | Err(RecvError::Lagged(_)) => {
                        dispatcher.wake_all();
                        dispatcher.is_stale = true;
                    }
                    Err(RecvError::Closed) => return,
                    Ok(_) => {}
                },
            }
        }
    }
}

fn is_relevant(update: &DirectoryUpdate) -> bool {
    match update {
        DirectoryUpdate::Document(DocumentSpace::Departure) => true,
        DirectoryUpdate::Document(space) => SPACES.contains(space),
        DirectoryUpdate::Ephemeral(_) => false,
        _ => true,
    }
}

impl Dispatcher {
    fn wake(&self, mailbox: MailboxId) {
        self.by_mailbox.get(&mailbox).into_iter().flatten().for_each(|wake| wake.notify_one());
    }

    fn wake_all(&self) {
        self.watchers.values().for_each(|watcher| watcher.wake.notify_one());
    }

    async fn check(&mut self) {
        if !self.service.is_enabled() {
            self.watchers.clear();
            self.by_mailbox.clear();
            self.changed.clear();
            self.is_stale = true;
            return;
        }
        // A browser needs the key before it can subscribe.
        if let Err(error) = self.service.ensure_key().await {
            tracing::warn!(target: "warning", %error, "cannot store the VAPID key for Web Push");
        }
        let led_stores = self.service.calendar.stores.led_stores();
        if led_stores != self.led_stores {
            self.led_stores = led_stores;
            self.is_stale = true;
        }
        if self.is_stale || !self.changed.is_empty() {
            let result = self.read_subscriptions().await;
            if let Err(error) = &result {
                tracing::debug!(target: "debug", %error, "cannot read the push subscriptions");
            }
            self.is_stale = result.is_err();
            self.assign_watchers();
        }
    }

    async fn read_subscriptions(&mut self) -> CallResult<()> {
        const SPACE: DocumentSpace = DocumentSpace::PushSubscription;
        let keys = |stored: DocumentSet| -> Vec<_> {
            stored
                .iter()
                .filter_map(|(key, _)| <SubscriptionKey as DocumentKey>::decode(key))
                .collect()
        };
        let service = &self.service;
        let stores = &service.calendar.stores;
        let mut changed = std::mem::take(&mut self.changed);
        if self.is_stale {
            let mut all = BTreeSet::new();
            for store in &self.led_stores {
                all.extend(keys(
                    DocumentSet::of_store(&service.directory, stores, *store, SPACE).await?,
                ));
            }
            self.subscriptions = all;
            return Ok(());
        }
        changed.retain(|mailbox| self.led_stores.contains(&stores.store_of(*mailbox)));
        for mailbox in changed {
            let stored = service.documents(AccountId(mailbox.0)).load(SPACE).await?;
            self.subscriptions.retain(|key| key.0 != mailbox.0);
            self.subscriptions.extend(keys(stored));
        }
        Ok(())
    }

    /// Starts the missing watchers, and aborts those that are no longer needed on this node.
    fn assign_watchers(&mut self) {
        let mut previous = std::mem::take(&mut self.watchers);
        self.by_mailbox.clear();
        for &key in &self.subscriptions {
            let (user, mailbox) = (AccountId(key.0), MailboxId(key.0));
            if !self.led_stores.contains(&self.service.calendar.stores.store_of(mailbox)) {
                continue;
            }
            let mut watcher = previous.remove(&key).unwrap_or_else(|| self.spawn(key));
            let user_data = self.user_data(user);
            let shared = user_data.shared_mailboxes.iter().map(|one| MailboxId(one.owner.0));
            for mailbox in shared.chain([mailbox]) {
                self.by_mailbox.entry(mailbox).or_default().push(watcher.wake.clone());
            }
            if user_data != watcher.user_data {
                watcher.user_data = user_data;
                watcher.wake.notify_one();
            }
            self.watchers.insert(key, watcher);
        }
    }

    fn spawn(&self, key: SubscriptionKey) -> RunningWatcher {
        let wake = Arc::new(Notify::new());
        let watcher = Watcher::new(self.service.clone(), self.protocol.clone(), key);
        let task = AbortOnDropHandle::new(tokio::spawn(watcher.run(wake.clone())));
        RunningWatcher { wake, user_data: UserData::default(), _task: task }
    }

    fn user_data(&self, user: AccountId) -> UserData {
        let directory = &self.service.directory;
        let documents =
            SPACES.iter().flat_map(|space| directory.documents(*space, user.0.as_bytes()));
        UserData { documents: documents.collect(), shared_mailboxes: directory.shared_with(user) }
    }
}
