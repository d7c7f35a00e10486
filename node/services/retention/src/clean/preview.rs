//! Previews which messages a retention policy would delete.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use posthouse_archive::Held;
use posthouse_directory::{Account, Keeping, KeepingFor};
use posthouse_store::MailboxId;
use serde::Serialize;
use utoipa::ToSchema;

use super::{Cleaner, Ruled, cleans, rules_of};
use crate::Error;

/// No further mailbox is started after this time, because a user is waiting for the response.
const PATIENCE: Duration = Duration::from_secs(15);
const AT_ONCE: usize = 4;
const MAX_LINES: usize = 20;

/// The messages that a retention policy would delete now.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct CleanOutPreview {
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
    pub folders: Vec<CleanOutLine>,
}

/// A folder that would lose messages.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct CleanOutLine {
    /// The owner of the folder.
    pub user: String,
    /// The full name of the folder.
    pub folder: String,
    /// The retention period that applies to the folder, in days.
    pub days: u32,
    /// The number of messages that would be deleted.
    pub messages: u64,
}

impl Cleaner<'_> {
    /// Returns what would be deleted now from the mailboxes in `scope` if `proposed` were its
    /// policy.
    pub async fn preview(&self, whom: KeepingFor, wanted: &Keeping) -> CleanOutPreview {
        let set = |place| match place == whom {
            true => wanted.clone(),
            false => self.directory.keeping_set(place),
        };
        let ruled = |account: Account| {
            let places =
                [KeepingFor::User(account.id), KeepingFor::Domain(account.domain), KeepingFor::All];
            let [own, domain, all] = places.contains(&whom).then(|| places.map(set))?;
            let rules = rules_of(&account, own, domain.or(all));
            cleans(&rules).then_some((account, rules))
        };
        let all: Vec<(Account, Keeping)> = self.directory.users().filter_map(ruled).collect();
        let clock = &self.directory.environment().clock;
        let end = clock.monotonic() + PATIENCE;
        let look = |(account, rules): (Account, Keeping)| async move {
            match clock.monotonic() < end {
                true => self.would_go(&account, &rules).await.ok(),
                false => None,
            }
        };
        let mut looks = stream::iter(all).map(look).buffered(AT_ONCE).boxed();
        let mut preview = CleanOutPreview::default();
        while let Some(seen) = looks.next().await {
            let Some((lines, held)) = seen else {
                preview.not_seen += 1;
                continue;
            };
            preview.held += held;
            preview.mailboxes += u64::from(!lines.is_empty());
            preview.messages += lines.iter().map(|line| line.messages).sum::<u64>();
            preview.folders.extend(lines);
            preview.folders.sort_by_key(|line| std::cmp::Reverse(line.messages));
            preview.folders.truncate(MAX_LINES);
        }
        preview
    }

    /// Returns the folders of a mailbox that would lose messages, and the number of messages that
    /// holds protect.
    async fn would_go(
        &self,
        account: &Account,
        rules: &Keeping,
    ) -> Result<(Vec<CleanOutLine>, u64), Error> {
        let (mailbox, held) = (MailboxId(account.id.0), Held::of(self.directory, account.id));
        let user = self.directory.address_of(account).unwrap_or_else(|| account.name.clone());
        let folders = self.folders(mailbox).await?;
        let ruled = Ruled::new(rules, &folders);
        let (mut lines, mut saved) = (Vec::new(), 0);
        for folder in &folders {
            let Some(days) = ruled.days(folder) else { continue };
            let old = self.old(mailbox, folder, days).await?;
            let all = old.count();
            let messages = self.not_held(mailbox, folder, old, &held, usize::MAX).await?.count();
            saved += all - messages;
            if messages > 0 {
                lines.push(CleanOutLine {
                    user: user.clone(),
                    folder: folder.name.clone(),
                    days,
                    messages,
                });
            }
        }
        Ok((lines, saved))
    }
}
