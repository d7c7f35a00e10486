//! Carries out the removals that administrators have requested or undone.

use std::collections::{BTreeSet, HashMap};

use futures_util::future::join_all;
use posthouse_cluster::GroupId;
use posthouse_directory::{Actor, Change, Directory, Feature, MessageRemoval, RemovalProgress};
use posthouse_store::{MailboxId, SpoolEntry, SpoolId, Stores, directive};
use uuid::Uuid;

use super::{
    RemovedMail, actor, all_mailboxes,
    copies::{self, CopySearch, STORE_TIMEOUT},
    list, mailbox_name,
};
use crate::RetentionError;

/// The number of mailboxes after which the progress is stored, and an undo request is noticed.
const BATCH_SIZE: usize = 500;
const SPOOL_PAGE_SIZE: u32 = 500;
const MAX_OBSTACLES: usize = 10;

/// The copies that the queue may still deliver to mailboxes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Backlog {
    recipients: usize,
    /// The stores whose spool could not be read.
    unknown: Vec<GroupId>,
}

/// What one pass over the mailboxes has left to do.
struct Remainder {
    is_undone: bool,
    restricts: bool,
    backlog: Backlog,
    mailboxes: Vec<MailboxId>,
    /// What the other mailboxes hold.
    census: Census,
}

/// The copies that mailboxes hold. They reveal the work of a pass that was interrupted before it
/// could record it.
#[derive(Clone, Copy, Default)]
struct Census {
    /// The copies that all passes have removed, as far as they are still recoverable.
    withheld: u64,
    /// The copies that users have after an undo.
    present: u64,
}

/// The result for a mailbox that has responded.
#[derive(Default)]
struct MailboxOutcome {
    copies: u64,
    census: Census,
    is_full: bool,
}

/// Runs on one node at a time. It remembers which mailboxes remain only to save work.
pub struct RemovalRunner {
    directory: Directory,
    stores: Stores,
    remainders: HashMap<Uuid, Remainder>,
}

impl RemovalRunner {
    pub fn new(directory: Directory, stores: &Stores) -> Self {
        Self { directory, stores: stores.with_timeout(STORE_TIMEOUT), remainders: HashMap::new() }
    }

    /// Makes one pass for each unfinished removal, newest first. Returns whether there was any.
    pub async fn run(&mut self) -> Result<bool, RetentionError> {
        let mut unfinished = list(&self.directory);
        unfinished.retain(|(id, removal)| self.is_unfinished(*id, removal));
        self.remainders.retain(|id, _| unfinished.iter().any(|(other, _)| other == id));
        for (id, removal) in &unfinished {
            let previous = self.remainders.remove(id);
            let remainder = self.pass(*id, removal, previous).await?;
            self.remainders.extend(remainder.map(|remainder| (*id, remainder)));
        }
        Ok(!unfinished.is_empty())
    }

    /// A removal that had to leave events and recoverable items alone is repeated when it can cover
    /// them.
    fn is_unfinished(&self, id: Uuid, removal: &MessageRemoval) -> bool {
        let progress = self.directory.removal_progress(id, removal);
        let is_partial = !removal.is_undone && !progress.is_restricted;
        !progress.is_finished || is_partial && self.directory.supports(Feature::PreservedItems)
    }

    /// Returns `None` if the request has changed during the pass.
    async fn pass(
        &self,
        id: Uuid,
        removal: &MessageRemoval,
        previous: Option<Remainder>,
    ) -> Result<Option<Remainder>, RetentionError> {
        // The spools are read first, so a copy that has left them is found in its mailbox.
        let backlog = self.backlog(removal).await;
        let search = CopySearch::new(&self.directory, &self.stores, &removal.messages);
        let (is_undone, restricts) = (removal.is_undone, search.restricts);
        let previous = previous.filter(|it| {
            it.is_undone == is_undone && it.restricts == restricts && it.backlog == backlog
        });
        let census = previous.as_ref().map(|it| it.census).unwrap_or_default();
        let mailboxes = previous.map_or_else(|| all_mailboxes(&self.directory), |it| it.mailboxes);
        let mut remainder =
            Remainder { is_undone, restricts, backlog, mailboxes: Vec::new(), census };
        let mut progress = self.directory.removal_progress(id, removal);
        let mut obstacles = remainder.backlog.obstacles();
        let mut unprocessed = mailboxes.len();
        for batch in mailboxes.chunks(BATCH_SIZE) {
            if self.directory.get::<MessageRemoval>(id)?.as_ref() != Some(removal) {
                return Ok(None);
            }
            let still_removed = is_undone.then(|| RemovedMail::load(&self.directory));
            let work = |mailbox| actor(id).scope(process(&search, mailbox, still_removed.as_ref()));
            for (mailbox, result) in
                copies::for_each_mailbox(&self.stores, batch.to_vec(), work).await
            {
                let count =
                    if removal.is_undone { &mut progress.restored } else { &mut progress.removed };
                *count += result.as_ref().map_or(0, |outcome| outcome.copies);
                if let Some(obstacle) = self.obstacle(mailbox, &result) {
                    obstacles.insert(obstacle);
                    remainder.mailboxes.push(mailbox);
                } else if let Ok(outcome) = result {
                    remainder.census.withheld += outcome.census.withheld;
                    remainder.census.present += outcome.census.present;
                }
            }
            unprocessed -= batch.len();
            progress.remaining_mailboxes = (unprocessed + remainder.mailboxes.len()) as u64;
            if unprocessed > 0 {
                self.save(id, removal, &progress).await?;
            }
        }
        progress.removed = progress.removed.max(remainder.census.withheld);
        // Users also have the copies that the removal had not reached when it was undone.
        progress.restored = progress.restored.max(remainder.census.present.min(progress.removed));
        progress.is_finished = obstacles.is_empty();
        progress.is_restricted = restricts && progress.is_finished;
        progress.obstacles = obstacles.into_iter().take(MAX_OBSTACLES).collect();
        self.save(id, removal, &progress).await?;
        Ok(Some(remainder))
    }

    /// Returns why a mailbox must be processed again.
    fn obstacle(
        &self,
        mailbox: MailboxId,
        result: &Result<MailboxOutcome, RetentionError>,
    ) -> Option<String> {
        let name = || mailbox_name(&self.directory, mailbox);
        match result {
            Ok(outcome) => outcome.is_full.then(|| format!("The mailbox {} is full.", name())),
            Err(error) if error.is_outage() => Some(unreachable(self.stores.store_of(mailbox))),
            Err(error) => Some(format!("The mailbox {} cannot be changed: {error}.", name())),
        }
    }

    async fn save(
        &self,
        id: Uuid,
        removal: &MessageRemoval,
        progress: &RemovalProgress,
    ) -> Result<(), RetentionError> {
        let stored = self.directory.removal_progress(id, removal);
        if stored == *progress {
            return Ok(());
        }
        let mut changes = vec![Change::put(id, progress)];
        if progress.is_finished && (!stored.is_finished || stored.removed != progress.removed) {
            changes.push(Change::Audit(match progress.is_undone {
                true => {
                    format!("restored {} copies for the message removal {id}", progress.restored)
                }
                false => {
                    format!("removed {} copies for the message removal {id}", progress.removed)
                }
            }));
        }
        let actor = Actor::System("message removal".into());
        Ok(self.directory.change(actor, Change::All(changes)).await?)
    }

    async fn backlog(&self, removal: &MessageRemoval) -> Backlog {
        let mut backlog = Backlog::default();
        if removal.is_undone {
            return backlog;
        }
        let stores = self.stores.all();
        let counts = join_all(stores.iter().map(|store| self.queued_in(*store, removal))).await;
        for (store, count) in stores.into_iter().zip(counts) {
            match count {
                Ok(recipients) => backlog.recipients += recipients,
                Err(_) => backlog.unknown.push(store),
            }
        }
        backlog
    }

    /// Counts the local recipients for whom a store's spool holds the messages.
    async fn queued_in(
        &self,
        store: GroupId,
        removal: &MessageRemoval,
    ) -> Result<usize, RetentionError> {
        let is_named =
            |entry: &&SpoolEntry| entry.delivery.is_some_and(|id| removal.names(&id.log_id()));
        let is_local = |address: &str| {
            address
                .rsplit_once('@')
                .is_some_and(|(_, host)| self.directory.domain_by_name(host).is_some())
        };
        let mut count = 0;
        let mut after = SpoolId::base(store);
        loop {
            let page = self.stores.in_store(store).spool(after, SPOOL_PAGE_SIZE, None).await?;
            let Some(last) = page.last() else { return Ok(count) };
            after = last.id;
            let recipients = page.iter().filter(is_named).flat_map(|entry| &entry.recipients);
            let addresses = recipients.flat_map(|state| directive::addresses(&state.recipient));
            count += addresses.filter(|address| is_local(address)).count();
        }
    }
}

/// Removes the copies in a mailbox or, given what other removals keep out, puts them back.
async fn process(
    search: &CopySearch<'_>,
    mailbox: MailboxId,
    still_removed: Option<&RemovedMail>,
) -> Result<MailboxOutcome, RetentionError> {
    let Some(still_removed) = still_removed else {
        let copies = search.remove(mailbox).await?;
        let census = Census { withheld: search.count_removed(mailbox).await?, present: 0 };
        return Ok(MailboxOutcome { copies, census, is_full: false });
    };
    let withheld = search.count_removed(mailbox).await?;
    let result = search.restore(mailbox, still_removed).await?;
    let census = Census { withheld, present: search.count_present(mailbox).await? };
    Ok(MailboxOutcome { copies: result.items, census, is_full: result.is_over_quota })
}

impl Backlog {
    fn obstacles(&self) -> BTreeSet<String> {
        let queued = "The queue has not delivered all copies yet.";
        let unknown = self.unknown.iter().copied().map(unreachable);
        unknown.chain((self.recipients > 0).then(|| queued.to_owned())).collect()
    }
}

fn unreachable(store: GroupId) -> String {
    format!("Store {} is unreachable.", store.0)
}
