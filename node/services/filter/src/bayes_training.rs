//! Trains the Bayes classifier from the way users file and answer their mail, and records the
//! addresses that they write to.
//!
//! One task on each node collects the events and writes them to the directory in batches. Training
//! data may be lost; mail may not.

mod correspondents;
mod evaluation;
mod evaluation_runs;
mod replies;
mod selection;
mod stored_mail;

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Actor, BayesTable, Change, Directory, DomainId, Feature,
    SampleSource, Share, ShareAccess, TrainingSample, UserSample,
};
use posthouse_mime::Header;
use posthouse_store::{
    FeedbackAction, FolderId, FolderUse, ItemPage, ItemParts, MailboxId, SpamFeedback, Stores,
    UidSet,
};
use tokio::{
    sync::{broadcast::error::RecvError, mpsc},
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

pub(crate) use self::replies::answered_id;
pub use self::{selection::Evidence, stored_mail::FolderTraining};
use crate::{bayes, subject_tag};

/// Maximum number of queued training events.
const QUEUE_CAPACITY: usize = 1_000;
/// How long events are collected before a batch is written.
const BATCH_DELAY: Duration = Duration::from_secs(10);
/// The same for a new correspondent, whose answer can arrive within seconds.
const CORRESPONDENT_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of messages that are used for training from one move or flag change.
const MAX_MESSAGES_PER_EVENT: usize = 100;
/// The part of a user's daily quota that replies leave for corrections, which matter more.
const RESERVED_FOR_CORRECTIONS: u32 = 10;
/// How long the address of a correspondent is remembered.
const CORRESPONDENT_TTL: Duration = Duration::from_secs(400 * 24 * 3600);
/// The ephemeral space of the directory that stores correspondents.
const CORRESPONDENT_SPACE: &str = "written to";
/// The ephemeral space that stores the state of training on stored mail and of evaluations.
const STATE_SPACE: &str = "spam training";
const DAY_MS: u64 = 24 * 3600 * 1000;

enum TrainingEvent {
    /// A message that is known to be spam without any user action.
    Spam { domain: DomainId, message: Bytes },
    /// A message for this user that was released from the quarantine.
    Released { domain: DomainId, user: AccountId, message: Bytes },
    /// The Message-ID of a message that this user has answered.
    Answered { user: AccountId, id: String },
    /// Addresses to which a local user has sent mail.
    Correspondents(Vec<String>),
}

/// The sending end of the training queue. It never blocks, and drops events when the queue is full.
#[derive(Clone)]
pub struct TrainingQueue(mpsc::Sender<TrainingEvent>);

impl TrainingQueue {
    /// Creates the queue and the receiver that [`run`] consumes.
    pub fn new() -> (Self, TrainingReceiver) {
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        (Self(sender), TrainingReceiver(Arc::new(receiver.into())))
    }

    /// Queues a message that is known to be spam.
    pub fn submit_spam(&self, domain: DomainId, message: Bytes) {
        let _ = self.0.try_send(TrainingEvent::Spam { domain, message });
    }

    /// Queues a false positive that was released from the quarantine. It counts against the
    /// recipient's daily quota, like a message that is moved out of the Junk folder.
    pub fn submit_released(&self, domain: DomainId, user: AccountId, message: Bytes) {
        let _ = self.0.try_send(TrainingEvent::Released { domain, user, message });
    }

    /// Queues the message that a user answers, if `sent` is a reply and not an automatic one.
    pub fn submit_answered(&self, user: AccountId, sent: &[u8]) {
        if let Some(id) = answered_id(sent) {
            let _ = self.0.try_send(TrainingEvent::Answered { user, id });
        }
    }

    /// Records that a local user has sent mail to these addresses.
    pub fn add_correspondents(&self, addresses: Vec<String>) {
        let _ = self.0.try_send(TrainingEvent::Correspondents(addresses));
    }
}

/// The receiving end of the training queue. Clones share it, so that [`run`] can be restarted.
#[derive(Clone)]
pub struct TrainingReceiver(Arc<tokio::sync::Mutex<mpsc::Receiver<TrainingEvent>>>);

/// The services that training uses.
#[derive(Clone)]
pub struct TrainingContext {
    /// Stores the Bayes tables and the correspondents.
    pub directory: Directory,
    /// Provides the messages.
    pub stores: Stores,
    /// Provides the clock and the blocking threads.
    pub env: Environment,
}

impl TrainingContext {
    /// Returns those of the given messages that can be read at the moment.
    pub async fn fetch_messages(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        uids: UidSet,
    ) -> Vec<Bytes> {
        let client = self.stores.mailbox(mailbox);
        let Ok(ItemPage { items, .. }) =
            client.items_page(folder, uids, ItemParts::default(), 0).await
        else {
            return Vec::new();
        };
        let mut found = Vec::with_capacity(items.len());
        for item in items {
            if let Ok(bytes) = client.body(item.body).await {
                found.push(bytes);
            }
        }
        found
    }

    /// Returns whether only the owner can change a folder. A stored message does not show who has
    /// filed it, so in any other folder one person could act as a second user.
    fn is_personal(&self, owner: AccountId, folder: FolderId) -> bool {
        let is_person = self.directory.account(owner).is_some_and(|account| {
            matches!(account.kind, AccountKind::User(_)) && account.state == AccountState::Enabled
        });
        let shares = [Share::ALL, folder.0].map(|id| self.directory.folder_shares(owner, id));
        is_person && shares.iter().flatten().all(|share| share.access < ShareAccess::Write)
    }

    /// Returns whether automatic training should use a message of this class. Training aims at two
    /// ham messages for each spam message, so a class is skipped while it is well ahead of that
    /// ratio.
    async fn needs_class(&self, domain: DomainId, is_spam: bool) -> bool {
        let totals = self.directory.bayes_totals(domain).await.unwrap_or_default();
        let [ham, spam] = totals.trained;
        if is_spam { spam * 2 <= ham + 400 } else { ham <= spam * 2 + 400 }
    }
}

fn actor() -> Actor {
    Actor::System("learning".to_owned())
}

/// Returns whether a local user has sent mail to the address.
pub fn is_known_correspondent(directory: &Directory, address: &str) -> bool {
    directory.ephemeral(CORRESPONDENT_SPACE, &correspondent_key(address)).is_some()
}

fn correspondent_key(address: &str) -> Vec<u8> {
    let hash = blake3::hash(address.trim().to_lowercase().as_bytes());
    hash.as_bytes().get(..16).unwrap_or_default().to_vec()
}

/// Returns the change that records a correspondent to whom a user has written at the time `sent`.
fn correspondent_change(key: Vec<u8>, sent: Timestamp) -> Change {
    Change::PutEphemeral {
        space: CORRESPONDENT_SPACE.to_owned(),
        key,
        value: Some(Vec::new()),
        expires: sent.after(CORRESPONDENT_TTL),
        only_new: false,
    }
}

/// Returns the salt that makes token hashes specific to a domain. The domain id is random, and a
/// restore preserves it together with the table.
pub fn salt(domain: DomainId) -> [u8; 32] {
    blake3::derive_key("posthouse words of a domain", domain.0.as_bytes())
}

/// Tokenises a message. This function blocks.
pub fn training_sample(domain: DomainId, message: &[u8], is_spam: bool) -> TrainingSample {
    // Mail is classified before it is tagged, so the tags must not be learnt.
    let untagged = subject_tag::restore(message);
    let message = untagged.as_deref().unwrap_or(message);
    TrainingSample {
        domain,
        message: message_digest(message),
        is_spam,
        version: TrainingSample::VERSION,
        tokens: bayes::tokenize(message, &salt(domain)),
    }
}

/// Returns the changes that train on the samples. Samples for the same table are made adjacent,
/// because the directory then writes each row only once.
pub fn training_changes(mut samples: Vec<TrainingSample>) -> Vec<Change> {
    samples.sort_by_key(|sample| (sample.domain.0, sample.version));
    samples.chunks(TrainingSample::MAX).map(|batch| Change::Train(batch.to_vec())).collect()
}

/// Like [`training_changes`], for samples that count only within the limits for users.
fn user_changes(directory: &Directory, mut samples: Vec<UserSample>) -> Vec<Change> {
    if !directory.supports(Feature::TrainingLimits) {
        return training_changes(samples.into_iter().map(|one| one.sample).collect());
    }
    samples.sort_by_key(|one| one.sample.domain);
    samples.chunks(TrainingSample::MAX).map(|batch| Change::TrainByUsers(batch.to_vec())).collect()
}

/// Processes training events until `stop` is cancelled.
pub async fn run(context: TrainingContext, pending: TrainingReceiver, stop: CancellationToken) {
    let mut sorted = context.stores.spam_feedback();
    let mut received = pending.0.lock().await;
    let mut trainer = Trainer {
        context,
        day: 0,
        by_user: HashMap::new(),
        samples: Vec::new(),
        user_samples: Vec::new(),
        correspondents: Vec::new(),
        markings: HashMap::new(),
    };
    let mut due = None;
    loop {
        let timer = async {
            match due {
                Some(due) => sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = stop.cancelled() => return trainer.flush().await,
            () = timer => {
                due = None;
                trainer.flush().await;
            }
            Some(received) = received.recv() => trainer.handle_event(received).await,
            event = sorted.recv() => match event {
                Ok(event) => trainer.handle_filing(event).await,
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
        }
        if trainer.samples.len() + trainer.user_samples.len() >= TrainingSample::MAX
            || trainer.correspondents.len() >= TrainingSample::MAX
        {
            trainer.flush().await;
        }
        if !trainer.is_idle() {
            let delay =
                if trainer.correspondents.is_empty() { BATCH_DELAY } else { CORRESPONDENT_DELAY };
            due = due.into_iter().chain([Instant::now() + delay]).min();
        }
    }
}

struct Trainer {
    context: TrainingContext,
    /// The day to which the counts in `by_user` refer.
    day: u64,
    /// The number of samples contributed today by each user. The key with `None` as the account
    /// holds the total of the domain.
    by_user: HashMap<(DomainId, Option<AccountId>), u32>,
    /// The samples whose class no user can influence.
    samples: Vec<TrainingSample>,
    user_samples: Vec<UserSample>,
    correspondents: Vec<Vec<u8>>,
    /// The numbers of messages that users have marked as ham and as spam since the last batch.
    markings: HashMap<DomainId, [u32; 2]>,
}

impl Trainer {
    fn is_idle(&self) -> bool {
        self.samples.is_empty()
            && self.user_samples.is_empty()
            && self.correspondents.is_empty()
            && self.markings.is_empty()
    }

    async fn handle_event(&mut self, received: TrainingEvent) {
        match received {
            TrainingEvent::Spam { domain, message } => {
                if self.context.needs_class(domain, true).await {
                    self.add(domain, None, message, true).await;
                }
            }
            TrainingEvent::Released { domain, user, message } => {
                if self.take_user_quota(domain, user, 0) {
                    self.add(domain, Some(SampleSource::Action(user)), message, false).await;
                }
            }
            TrainingEvent::Answered { user, id } => self.handle_answer(user, &id).await,
            TrainingEvent::Correspondents(addresses) => {
                let directory = &self.context.directory;
                let new = addresses.iter().filter(|one| !is_known_correspondent(directory, one));
                self.correspondents.extend(new.map(|address| correspondent_key(address)));
            }
        }
    }

    async fn add(
        &mut self,
        domain: DomainId,
        source: Option<SampleSource>,
        message: Bytes,
        is_spam: bool,
    ) {
        let tokenize = move || training_sample(domain, &message, is_spam);
        let Ok(sample) = self.context.env.blocking(tokenize).await else { return };
        match source {
            Some(source) => self.user_samples.push(UserSample { source, sample }),
            None => self.samples.push(sample),
        }
    }

    async fn handle_answer(&mut self, user: AccountId, id: &str) {
        let Some(domain) = self.context.directory.account(user).map(|user| user.domain) else {
            return;
        };
        // The quota is taken first, because it also limits the searches.
        if self.context.needs_class(domain, false).await
            && self.take_user_quota(domain, user, RESERVED_FOR_CORRECTIONS)
            && let Some(message) = self.context.answered_message(user, id).await
        {
            self.add(domain, Some(SampleSource::Action(user)), message, false).await;
        }
    }

    /// Trains the mailbox's domain on messages that a user has moved or marked. They count as that
    /// user's in every mailbox, so access to more mailboxes gives no more influence.
    async fn handle_filing(&mut self, event: SpamFeedback) {
        let (user, directory) = (AccountId(event.user.0), &self.context.directory);
        let is_person = directory.account(user).is_some_and(|account| {
            matches!(account.state, AccountState::Enabled | AccountState::LinkedMailbox)
        });
        let domain = directory.account(AccountId(event.mailbox.0)).map(|owner| owner.domain);
        let Some(domain) = domain.filter(|_| is_person) else { return };
        let Some((folder, is_spam)) = self.implied_class(&event).await else { return };
        let [ham, spam] = self.markings.entry(domain).or_default();
        let marked = if is_spam { spam } else { ham };
        *marked = marked.saturating_add(u32::try_from(event.uids.len()).unwrap_or(u32::MAX));
        // Messages can be large, and the quota admits few of them, so each is read on its own.
        for uid in event.uids.into_iter().take(MAX_MESSAGES_PER_EVENT) {
            let uids = UidSet::from_uids([uid]);
            let found = self.context.fetch_messages(event.mailbox, folder, uids).await.pop();
            let Some(message) = found else { continue };
            if !self.take_user_quota(domain, user, 0) {
                return;
            }
            self.add(domain, Some(SampleSource::Action(user)), message, is_spam).await;
        }
    }

    /// Returns the folder that now contains the messages and whether the user regards them as spam,
    /// or `None` if the action implies neither.
    async fn implied_class(&self, event: &SpamFeedback) -> Option<(FolderId, bool)> {
        let (from, to) = match &event.action {
            FeedbackAction::Marked { folder, is_spam } => return Some((*folder, *is_spam)),
            FeedbackAction::Moved { from, to } => (from, to),
        };
        let folders = self.context.stores.mailbox(event.mailbox).folders().await.ok()?;
        let is_inbox =
            |name: &str| name.eq_ignore_ascii_case("inbox") && to.eq_ignore_ascii_case("inbox");
        let before = folders.iter().find(|folder| folder.id == *from)?.purpose;
        let now = folders.iter().find(|folder| folder.name == *to || is_inbox(&folder.name))?;
        match (before, now.purpose) {
            (FolderUse::Junk, FolderUse::Junk | FolderUse::Trash) => None,
            (_, FolderUse::Junk) => Some((now.id, true)),
            (FolderUse::Junk, _) => Some((now.id, false)),
            _ => None,
        }
    }

    /// Counts one sample against the user's daily quota, and returns false if only `reserve` is left.
    /// This spares the directory, which enforces the same quota for all nodes together.
    fn take_user_quota(&mut self, domain: DomainId, user: AccountId, reserve: u32) -> bool {
        let today = self.context.env.clock.now().0 / DAY_MS;
        if today != self.day {
            self.day = today;
            self.by_user.clear();
        }
        let all = self.by_user.get(&(domain, None)).copied().unwrap_or(0);
        let own = self.by_user.entry((domain, Some(user))).or_default();
        if *own + reserve >= SampleSource::daily_quota(all) {
            return false;
        }
        *own += 1;
        *self.by_user.entry((domain, None)).or_default() += 1;
        true
    }

    async fn flush(&mut self) {
        let (samples, correspondents) =
            (std::mem::take(&mut self.samples), std::mem::take(&mut self.correspondents));
        let (now, directory) = (self.context.env.clock.now(), &self.context.directory);
        let to_change = |key| correspondent_change(key, now);
        let mut changes: Vec<Change> = correspondents.into_iter().map(to_change).collect();
        changes.extend(training_changes(samples));
        changes.extend(user_changes(directory, std::mem::take(&mut self.user_samples)));
        let markings = self.markings.drain();
        changes.extend(markings.map(|(domain, added)| Change::CountSpamMarkings { domain, added }));
        if changes.is_empty() {
            return;
        }
        if let Err(error) = directory.change(actor(), Change::All(changes)).await {
            tracing::debug!(target: "debug", %error, "Bayes training failed");
        }
    }
}

/// Returns a digest that is the same for all copies of a message, whatever header fields were
/// prepended in transit.
fn message_digest(message: &[u8]) -> [u8; 16] {
    let header = Header::parse(message);
    let id = header.all("Message-ID").next().map(|field| header.text(&field)).unwrap_or_default();
    let mut hasher = blake3::Hasher::new();
    hasher.update(id.trim().as_bytes());
    hasher.update(message.get(header.bytes().len()..).unwrap_or_default());
    let hash = *hasher.finalize().as_bytes();
    let (first, _) = hash.split_at(16);
    first.try_into().unwrap_or_default()
}

/// A cache of the Bayes table of each domain, for classifying mail.
#[derive(Default)]
pub struct BayesTableCache(Mutex<Cache<DomainId, (Duration, CachedTable), MAX_TABLES>>);

type CachedTable = Option<Arc<BayesTable>>;

/// How long a cached table is used before it is reloaded.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// How long a domain counts as untrained, so that the filter works when its status says so.
const UNTRAINED_TTL: Duration = Duration::from_secs(1);
/// Maximum number of cached tables, each of which takes up to 16 MiB.
const MAX_TABLES: usize = 16;

impl BayesTableCache {
    /// Returns a domain's table, if it has had enough training. `now` must come from a monotonic clock.
    pub async fn get(&self, directory: &Directory, domain: DomainId, now: Duration) -> CachedTable {
        let cached = self.0.lock().get(&domain).cloned();
        if let Some((at, table)) = cached
            && now.saturating_sub(at) < if table.is_some() { CACHE_TTL } else { UNTRAINED_TTL }
        {
            return table;
        }
        let totals = directory.bayes_totals(domain).await.unwrap_or_default();
        let table = match bayes::is_trained(totals.trained) {
            true => directory.bayes_table(domain).await.ok().flatten().map(Arc::new),
            false => None,
        };
        self.0.lock().insert(domain, (now, table.clone()));
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tagged_message_trains_the_same_tokens_as_the_original() {
        let samples = |message| training_sample(DomainId(uuid::Uuid::nil()), message, true);
        let original = b"From: a@x.test\r\nSubject: Cheap watches\r\n\r\ntext\r\n";
        let tags = [subject_tag::SubjectTag::new("SPAM").unwrap()];
        let tagged = subject_tag::add(original, &tags).unwrap();
        assert_eq!(samples(tagged.as_slice()), samples(original.as_slice()));
    }

    #[test]
    fn message_digest_ignores_prepended_header_fields() {
        let message = "Subject: x\r\nMessage-ID: <1@x>\r\n\r\ntext\r\n";
        let one = message_digest(message.as_bytes());
        assert_eq!(one, message_digest(format!("Received: by y\r\n{message}").as_bytes()));
        assert_ne!(one, message_digest(message.replace("text", "other").as_bytes()));
        assert_ne!(one, message_digest(message.replace("1@x", "2@x").as_bytes()));
    }
}
