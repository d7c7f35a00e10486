//! Applies retention policies. Messages that have been in a folder for longer than its rule allows
//! are deleted, as if their owner had deleted them.
//!
//! They therefore move to recoverable items and appear in the mailbox audit log. No progress is
//! kept between runs, and an interrupted run is simply repeated.

mod preview;
mod rules;

use std::time::Duration;

use posthouse_archive::Held;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, Actor, Change, Directory, Keeping, KeepingFor, Space};
use posthouse_store::{
    BinChange, Folder, MailboxId, Parts, Refusal, Request, Response, Stores, Uid, UidSet,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Error;
pub use preview::{CleanOutLine, CleanOutPreview};
pub use rules::KeepingRules;
use rules::{Ruled, cleans};

const DAY: u64 = 86_400_000;
const EVERY: u64 = DAY / 4;
/// The maximum number of messages that one run deletes from one folder.
pub(crate) const MAX_OF_FOLDER: usize = if cfg!(test) { 600 } else { 10_000 };
/// The maximum number of messages that one command deletes, which limits how long interactive users
/// wait.
const PORTION: usize = 250;
/// The delay after each batch.
const PAUSE: Duration = Duration::from_millis(20);
/// The ephemeral space that stores the last run.
const LAST: &str = "clean-out";

/// The result of a retention policy run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CleanOutRun {
    /// When the run started, in milliseconds since the Unix epoch, or 0 if there has been no run.
    pub at: u64,
    /// The number of messages deleted.
    pub messages: u64,
    /// The number of empty folders removed.
    pub folders: u64,
    /// The number of mailboxes that could not be processed. The next run retries them.
    pub failed: u64,
    /// Whether a run has been requested and has not finished yet.
    pub asked: bool,
}

/// Applies retention policies and previews their effect.
#[derive(Clone, Copy)]
pub struct Cleaner<'a> {
    /// The source of the policies and holds.
    pub directory: &'a Directory,
    pub stores: &'a Stores,
    /// The reference time for message ages.
    pub now: Timestamp,
}

/// Returns a user's effective policy, given the domain's `general` policy. Public folders have no
/// owner and follow only their own policy.
fn rules_of(account: &Account, own: Keeping, general: Keeping) -> Keeping {
    if account.is_public() { own } else { own.or(general) }
}

impl Cleaner<'_> {
    pub fn last(&self) -> CleanOutRun {
        let noted = self.directory.ephemeral(LAST, &[]);
        noted.and_then(|noted| serde_json::from_slice(&noted).ok()).unwrap_or_default()
    }

    /// Returns whether a run is due and at least one rule expires mail.
    pub fn is_due(&self) -> bool {
        let has_rule = |(_, text): (Vec<u8>, std::sync::Arc<str>)| {
            serde_json::from_str(&text).is_ok_and(|rules: Keeping| cleans(&rules))
        };
        self.last().at.abs_diff(self.now.0) >= EVERY
            && self.directory.documents(Space::Keeping, &[]).into_iter().any(has_rule)
    }

    fn note(&self, run: &CleanOutRun) -> Change {
        Change::PutEphemeral {
            space: LAST.into(),
            key: Vec::new(),
            value: serde_json::to_vec(run).ok(),
            expires: Timestamp(self.now.0 + 30 * DAY),
            only_new: false,
        }
    }

    /// Requests an immediate run from the node that applies the policies.
    pub async fn ask(&self, actor: Actor) -> Result<CleanOutRun, Error> {
        let asked = CleanOutRun { asked: true, ..self.last() };
        let text = "asked for a clean-out by age".to_owned();
        self.directory
            .change(actor, Change::All(vec![self.note(&asked), Change::Audit(text)]))
            .await?;
        Ok(asked)
    }

    /// Processes all mailboxes for as long as `should_continue` returns true.
    pub async fn run(&self, goes_on: &(dyn Fn() -> bool + Sync)) -> Result<CleanOutRun, Error> {
        let mut run = CleanOutRun { at: self.now.0, ..CleanOutRun::default() };
        for account in self.directory.users() {
            if !goes_on() {
                return Ok(run);
            }
            let actor = posthouse_store::Actor::server("clean-out");
            if let Err(error) = actor.does(self.clean(&account, &mut run)).await {
                tracing::warn!(target: "warning", user = account.name, %error, "a mailbox is not cleaned out");
                run.failed += 1;
            }
        }
        let mut changes = vec![self.note(&run)];
        if run.messages + run.folders > 0 {
            let CleanOutRun { messages, folders, .. } = run;
            changes.push(Change::Audit(format!(
                "deleted {messages} messages and {folders} empty folders"
            )));
        }
        self.directory
            .change(Actor::System("clean-out by age".into()), Change::All(changes))
            .await?;
        Ok(run)
    }

    fn rules(&self, account: &Account) -> Keeping {
        let own = self.directory.keeping_set(KeepingFor::User(account.id));
        rules_of(account, own, self.directory.keeping_in(account.domain))
    }

    async fn clean(&self, account: &Account, run: &mut CleanOutRun) -> Result<(), Error> {
        let (mailbox, rules) = (MailboxId(account.id.0), self.rules(account));
        // A mailbox that is being transferred is skipped, so that it arrives complete.
        if !cleans(&rules) || self.directory.succession(account.id).is_some() {
            return Ok(());
        }
        let held = Held::of(self.directory, account.id);
        let folders = self.folders(mailbox).await?;
        let ruled = Ruled::new(&rules, &folders);
        for folder in &folders {
            let Some(days) = ruled.days(folder) else { continue };
            let old = self.old(mailbox, folder, days).await?;
            let due = self.not_held(mailbox, folder, old, &held, MAX_OF_FOLDER).await?;
            for portion in due.iter().collect::<Vec<Uid>>().chunks(PORTION) {
                // A changed rule or a new hold takes effect immediately.
                if self.rules(account) != rules || Held::of(self.directory, account.id).0 != held.0
                {
                    return Ok(());
                }
                let uids = UidSet::from_uids(portion.iter().copied());
                match self
                    .stores
                    .request(Request::Remove { mailbox, folder: folder.id, uids })
                    .await?
                {
                    Response::Expunged { uids, .. } => run.messages += uids.count(),
                    Response::Refused(Refusal::NoSuchFolder) => break,
                    other => return Err(Error::of(other)),
                }
                self.directory.environment().clock.sleep(PAUSE).await;
            }
        }
        if !folders.iter().any(|folder| ruled.goes_empty(folder)) {
            return Ok(());
        }
        let folders = self.folders(mailbox).await?;
        let ruled = Ruled::new(&rules, &folders);
        // Subfolders are removed before their parents.
        for folder in folders.iter().rev().filter(|one| one.exists == 0 && ruled.goes_empty(one)) {
            run.folders += u64::from(self.remove_if_empty(account, folder).await?);
        }
        Ok(())
    }

    async fn remove_if_empty(&self, account: &Account, folder: &Folder) -> Result<bool, Error> {
        let (mailbox, change) = (MailboxId(account.id.0), BinChange::RemoveEmpty(folder.id));
        match self.stores.request(Request::ChangeBin { mailbox, change }).await? {
            Response::Refused(Refusal::FolderInUse | Refusal::NoSuchFolder) => Ok(false),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Ok(true),
        }
    }

    /// Returns the mail folders, sorted by name. Calendars, contacts and notes never expire.
    async fn folders(&self, mailbox: MailboxId) -> Result<Vec<Folder>, Error> {
        match self.stores.request(Request::Folders { mailbox }).await? {
            Response::Folders(all) => {
                Ok(all.into_iter().filter(|one| one.is_there() && one.purpose.is_mail()).collect())
            }
            Response::Refused(Refusal::NoSuchMailbox(_)) => Ok(Vec::new()),
            other => Err(Error::of(other)),
        }
    }

    /// Returns the messages that have been in a folder for more than `days` days.
    async fn old(&self, mailbox: MailboxId, folder: &Folder, days: u32) -> Result<UidSet, Error> {
        if folder.exists == 0 {
            return Ok(UidSet::default());
        }
        let before = Timestamp(self.now.0.saturating_sub(u64::from(days) * DAY));
        Ok(self.stores.entered_before(mailbox, folder.id, before).await?.uids)
    }

    /// Returns the first `limit` of these messages that are not on hold.
    async fn not_held(
        &self,
        mailbox: MailboxId,
        folder: &Folder,
        mut uids: UidSet,
        held: &Held,
        most: usize,
    ) -> Result<UidSet, Error> {
        if !held.any() {
            return Ok(UidSet::from_uids(uids.iter().take(most)));
        }
        let mut free = Vec::new();
        let covers_all = held.0.iter().any(|hold| hold.since.is_none() && hold.before.is_none());
        while !covers_all && !uids.is_empty() && free.len() < most {
            let asked = UidSet::from_uids(uids.iter().take(Request::MAX_ITEMS));
            uids = uids.minus(&asked);
            let (folder, parts) = (folder.id, Parts::default());
            let request = Request::Items { mailbox, folder, uids: asked, parts, changed_since: 0 };
            match self.stores.request(request).await? {
                Response::Items { items, .. } => {
                    free.extend(
                        items.iter().filter(|one| !held.covers(one.received)).map(|one| one.uid),
                    );
                }
                other => return Err(Error::of(other)),
            }
        }
        Ok(UidSet::from_uids(free.into_iter().take(most)))
    }
}
