//! Applies retention policies. Messages that have been in a folder for longer than its rule allows
//! are deleted, as if their owner had deleted them.
//!
//! They therefore move to recoverable items and appear in the mailbox audit log. No progress is
//! kept between runs, and an interrupted run is simply repeated.

mod preview;
mod purge_count;
mod rules;

use std::time::Duration;

use posthouse_archive::MailboxHolds;
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, Actor, Change, Directory, MailboxTransfer, RetentionPolicy, RetentionScope,
    UnreadableDocument,
};
use posthouse_store::{
    CallError, Folder, ItemParts, MailboxId, Refusal, Request, Stores, Uid, UidSet,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::RetentionError;
pub use preview::{ExpiryPreview, ExpiryPreviewFolder};
pub use purge_count::PurgeCount;
pub use rules::RetentionRules;
use rules::{FolderPolicy, expires_mail};

const DAY: u64 = 86_400_000;
const RUN_INTERVAL_MS: u64 = DAY / 4;
/// The maximum number of messages that one run deletes from one folder.
pub(crate) const MAX_MESSAGES_PER_FOLDER: usize = if cfg!(test) { 600 } else { 10_000 };
/// The maximum number of messages that one command deletes, which limits how long interactive users
/// wait.
const BATCH_SIZE: usize = 250;
/// The delay after each batch.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// The ephemeral space that stores the last run.
const LAST_RUN_SPACE: &str = "clean-out";

/// A retention policy.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RetentionView {
    /// The values set at this level.
    pub set: RetentionRules,
    /// The inherited values, which apply where nothing is set at this level.
    pub inherited: RetentionRules,
    /// With `dry_run`, the mail that would be deleted now.
    pub preview: Option<ExpiryPreview>,
}

/// The result of a retention policy run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ExpiryRun {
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
pub struct ExpiryRunner<'a> {
    /// The source of the policies and holds.
    pub directory: &'a Directory,
    pub stores: &'a Stores,
    /// The reference time for message ages.
    pub now: Timestamp,
}

/// Returns a user's effective policy, given the domain's `general` policy. Public folders have no
/// owner and follow only their own policy.
fn effective_policy(
    account: &Account,
    own: RetentionPolicy,
    general: RetentionPolicy,
) -> RetentionPolicy {
    if account.is_public() { own } else { own.with_defaults(general) }
}

impl ExpiryRunner<'_> {
    pub fn last_run(&self) -> ExpiryRun {
        let stored = self.directory.ephemeral(LAST_RUN_SPACE, &[]);
        stored.and_then(|stored| serde_json::from_slice(&stored).ok()).unwrap_or_default()
    }

    /// Returns whether a run is due. Runs are needed if a policy expires mail, and to record the
    /// periods of account rules before they end.
    pub fn is_due(&self) -> bool {
        let directory = self.directory;
        self.last_run().at.abs_diff(self.now.0) >= RUN_INTERVAL_MS
            && (directory.get_all::<RetentionPolicy>().iter().any(|(_, rules)| expires_mail(rules))
                || directory.has_account_rule(|rule| rule.retention.is_some()))
    }

    fn save_run(&self, run: &ExpiryRun) -> Change {
        Change::PutEphemeral {
            space: LAST_RUN_SPACE.into(),
            key: Vec::new(),
            value: serde_json::to_vec(run).ok(),
            expires: Timestamp(self.now.0 + 30 * DAY),
            only_new: false,
        }
    }

    /// Requests an immediate run from the node that applies the policies.
    pub async fn request_run(&self, actor: Actor) -> Result<ExpiryRun, RetentionError> {
        let requested = ExpiryRun { asked: true, ..self.last_run() };
        let text = "requested a run of the retention policies".to_owned();
        self.directory
            .change(actor, Change::All(vec![self.save_run(&requested), Change::Audit(text)]))
            .await?;
        Ok(requested)
    }

    /// Processes all mailboxes for as long as `should_continue` returns true.
    pub async fn run(
        &self,
        should_continue: &(dyn Fn() -> bool + Sync),
    ) -> Result<ExpiryRun, RetentionError> {
        let mut run = ExpiryRun { at: self.now.0, ..ExpiryRun::default() };
        self.directory.record_retention(self.now).await?;
        for account in self.directory.users() {
            if !should_continue() {
                return Ok(run);
            }
            let actor = posthouse_store::Actor::server("clean-out");
            if let Err(error) = actor.scope(self.expire_mailbox(&account, &mut run)).await {
                tracing::warn!(target: "warning", user = account.name, %error, "cannot apply the retention policy to a mailbox");
                run.failed += 1;
            }
        }
        let mut changes = vec![self.save_run(&run)];
        if run.messages + run.folders > 0 {
            let ExpiryRun { messages, folders, .. } = run;
            changes.push(Change::Audit(format!(
                "deleted {messages} messages and {folders} empty folders"
            )));
        }
        self.directory
            .change(Actor::System("retention policy".into()), Change::All(changes))
            .await?;
        Ok(run)
    }

    fn rules(&self, account: &Account) -> Result<RetentionPolicy, UnreadableDocument> {
        // The entry may have changed since the run listed it, and the rules see its present state.
        let Some(account) = self.directory.account(account.id) else {
            return Ok(RetentionPolicy::default());
        };
        let own = self.directory.configured_retention(RetentionScope::User(account.id))?;
        let of_domain = |domain| self.directory.domain_retention(domain);
        let general = self.directory.inherited_retention(&account, self.now, of_domain)?;
        Ok(effective_policy(&account, own, general))
    }

    async fn expire_mailbox(
        &self,
        account: &Account,
        run: &mut ExpiryRun,
    ) -> Result<(), RetentionError> {
        let (mailbox, rules) = (MailboxId(account.id.0), self.rules(account)?);
        // A mailbox that is being transferred is skipped, so that it arrives complete.
        if !expires_mail(&rules) || self.directory.contains::<MailboxTransfer>(account.id) {
            return Ok(());
        }
        let holds = MailboxHolds::for_account(self.directory, account.id);
        let folders = self.folders(mailbox).await?;
        let policy = FolderPolicy::new(&rules, &folders);
        for folder in &folders {
            let Some(days) = policy.days(folder) else { continue };
            let old = self.older_than(mailbox, folder, days).await?;
            let due =
                self.exclude_held(mailbox, folder, old, &holds, MAX_MESSAGES_PER_FOLDER).await?;
            for batch in due.iter().collect::<Vec<Uid>>().chunks(BATCH_SIZE) {
                // Rules and holds are checked again before each batch, so that a change stops the
                // deletion immediately.
                if self.rules(account)? != rules
                    || MailboxHolds::for_account(self.directory, account.id).0 != holds.0
                {
                    return Ok(());
                }
                let uids = UidSet::from_uids(batch.iter().copied());
                match self.stores.mailbox(mailbox).remove_items(folder.id, uids).await {
                    Err(CallError::Refused(Refusal::NoSuchFolder)) => break,
                    result => run.messages += result?.uids.count(),
                }
                self.directory.environment().clock.sleep(BATCH_DELAY).await;
            }
        }
        if !folders.iter().any(|folder| policy.is_removed_when_empty(folder)) {
            return Ok(());
        }
        let folders = self.folders(mailbox).await?;
        let policy = FolderPolicy::new(&rules, &folders);
        // Subfolders are removed before their parents.
        for folder in
            folders.iter().rev().filter(|one| one.exists == 0 && policy.is_removed_when_empty(one))
        {
            run.folders += u64::from(self.remove_if_empty(account, folder).await?);
        }
        Ok(())
    }

    async fn remove_if_empty(
        &self,
        account: &Account,
        folder: &Folder,
    ) -> Result<bool, RetentionError> {
        match self.stores.mailbox(MailboxId(account.id.0)).remove_empty_folder(folder.id).await {
            Ok(()) => Ok(true),
            Err(CallError::Refused(Refusal::FolderInUse | Refusal::NoSuchFolder)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the mail folders, sorted by name. Calendars, contacts and notes never expire.
    async fn folders(&self, mailbox: MailboxId) -> Result<Vec<Folder>, RetentionError> {
        match self.stores.mailbox(mailbox).folders().await {
            Ok(all) => Ok(all
                .into_iter()
                .filter(|one| one.is_present() && one.purpose.is_mail())
                .collect()),
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the messages that have been in a folder for more than `days` days.
    async fn older_than(
        &self,
        mailbox: MailboxId,
        folder: &Folder,
        days: u32,
    ) -> Result<UidSet, RetentionError> {
        if folder.exists == 0 {
            return Ok(UidSet::default());
        }
        let retention = u64::from(days) * DAY;
        let now =
            self.directory.clock_status().adjust_for(self.now, Duration::from_millis(retention));
        let before = Timestamp(now.0.saturating_sub(retention));
        Ok(self.stores.arrived_before(mailbox, folder.id, before).await?.uids)
    }

    /// Returns the first `limit` of these messages that are not on hold.
    async fn exclude_held(
        &self,
        mailbox: MailboxId,
        folder: &Folder,
        mut uids: UidSet,
        holds: &MailboxHolds,
        limit: usize,
    ) -> Result<UidSet, RetentionError> {
        if !holds.any() {
            return Ok(UidSet::from_uids(uids.iter().take(limit)));
        }
        let mut free = Vec::new();
        let covers_all = holds.0.iter().any(|hold| hold.since.is_none() && hold.before.is_none());
        while !covers_all && !uids.is_empty() && free.len() < limit {
            let batch = UidSet::from_uids(uids.iter().take(Request::MAX_ITEMS));
            uids = uids.minus(&batch);
            let items =
                self.stores.mailbox(mailbox).items(folder.id, batch, ItemParts::default()).await?;
            free.extend(items.iter().filter(|one| !holds.covers(one.received)).map(|one| one.uid));
        }
        Ok(UidSet::from_uids(free.into_iter().take(limit)))
    }
}
