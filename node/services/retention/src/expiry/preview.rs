//! Previews which messages a retention policy would delete.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use posthouse_archive::MailboxHolds;
use posthouse_directory::{Account, DomainId, RetentionPolicy, RetentionScope, UnreadableDocument};
use posthouse_store::MailboxId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ExpiryRunner, FolderPolicy, effective_policy, expires_mail};
use crate::RetentionError;

/// No further mailbox is started after this time, because a user is waiting for the response.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(15);
const CONCURRENT_MAILBOXES: usize = 4;
const MAX_LISTED_FOLDERS: usize = 20;

/// The messages that a retention policy would delete now.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ExpiryPreview {
    /// The number of messages that would be deleted from the scanned mailboxes.
    pub messages: u64,
    /// The number of expired messages that are kept because of a hold.
    pub held: u64,
    /// The number of mailboxes that would lose messages.
    pub mailboxes: u64,
    /// The number of mailboxes that were not scanned, because their store is unavailable or the
    /// preview timed out.
    pub not_seen: u64,
    /// The 20 folders that would lose the most messages.
    pub folders: Vec<ExpiryPreviewFolder>,
    /// The number of recoverable items that a shorter period for them would purge.
    #[serde(default)]
    pub recoverable_items: u64,
}

/// A folder that would lose messages.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExpiryPreviewFolder {
    /// The owner of the folder.
    pub user: String,
    /// The full name of the folder.
    pub folder: String,
    /// The retention period that applies to the folder, in days.
    pub days: u32,
    /// The number of messages that would be deleted.
    pub messages: u64,
}

impl ExpiryRunner<'_> {
    /// Returns what would be deleted now from the mailboxes in `scope` if `proposed` were its
    /// policy.
    pub async fn preview(
        &self,
        scope: RetentionScope,
        proposed: &RetentionPolicy,
    ) -> ExpiryPreview {
        let set = |level| match level == scope {
            true => Ok(proposed.clone()),
            false => self.directory.configured_retention(level),
        };
        let of_domain = |domain: DomainId| -> Result<RetentionPolicy, UnreadableDocument> {
            Ok(set(RetentionScope::Domain(domain))?.with_defaults(set(RetentionScope::All)?))
        };
        let with_policy = |account: Account| {
            let user = RetentionScope::User(account.id);
            let levels = [user, RetentionScope::Domain(account.domain), RetentionScope::All];
            // Nothing expires in a mailbox that an unreadable policy covers.
            let own = levels.contains(&scope).then(|| set(user))?.ok()?;
            let general = self.directory.inherited_retention(&account, self.now, of_domain).ok()?;
            let rules = effective_policy(&account, own, general);
            expires_mail(&rules).then_some((account, rules))
        };
        let all: Vec<(Account, RetentionPolicy)> =
            self.directory.users().filter_map(with_policy).collect();
        let clock = &self.directory.environment().clock;
        let deadline = clock.monotonic() + PREVIEW_TIMEOUT;
        let scan = |(account, rules): (Account, RetentionPolicy)| async move {
            match clock.monotonic() < deadline {
                true => self.preview_mailbox(&account, &rules).await.ok(),
                false => None,
            }
        };
        let mut scans = stream::iter(all).map(scan).buffered(CONCURRENT_MAILBOXES).boxed();
        let mut preview = ExpiryPreview::default();
        while let Some(result) = scans.next().await {
            let Some((lines, held)) = result else {
                preview.not_seen += 1;
                continue;
            };
            preview.held += held;
            preview.mailboxes += u64::from(!lines.is_empty());
            preview.messages += lines.iter().map(|line| line.messages).sum::<u64>();
            preview.folders.extend(lines);
            preview.folders.sort_by_key(|line| std::cmp::Reverse(line.messages));
            preview.folders.truncate(MAX_LISTED_FOLDERS);
        }
        let purged = self.purged_by_policy(scope, proposed).await;
        preview.recoverable_items = purged.items;
        preview.not_seen = preview.not_seen.max(purged.not_seen);
        preview
    }

    /// Returns the folders of a mailbox that would lose messages, and the number of messages that
    /// holds protect.
    async fn preview_mailbox(
        &self,
        account: &Account,
        rules: &RetentionPolicy,
    ) -> Result<(Vec<ExpiryPreviewFolder>, u64), RetentionError> {
        let (mailbox, held) =
            (MailboxId(account.id.0), MailboxHolds::for_account(self.directory, account.id));
        let user = self.directory.address_of(account).unwrap_or_else(|| account.name.clone());
        let folders = self.folders(mailbox).await?;
        let policy = FolderPolicy::new(rules, &folders);
        let (mut lines, mut on_hold) = (Vec::new(), 0);
        for folder in &folders {
            let Some(days) = policy.days(folder) else { continue };
            let old = self.older_than(mailbox, folder, days).await?;
            let all = old.count();
            let messages =
                self.exclude_held(mailbox, folder, old, &held, usize::MAX).await?.count();
            on_hold += all - messages;
            if messages > 0 {
                lines.push(ExpiryPreviewFolder {
                    user: user.clone(),
                    folder: folder.name.clone(),
                    days,
                    messages,
                });
            }
        }
        Ok((lines, on_hold))
    }
}
