//! Counts the recoverable items that a shorter period or the release of a hold would purge.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use posthouse_archive::{Hold, MailboxHolds};
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, RetentionPolicy, RetentionScope};
use posthouse_store::{MailboxId, RecoverableFilter, RecoverableItemsError, Refusal};

use super::{DAY, ExpiryRunner};
use crate::removal::all_mailboxes;

/// No further mailbox is started after this time, because an administrator is waiting.
const TIMEOUT: Duration = Duration::from_secs(10);
const CONCURRENT_MAILBOXES: usize = 8;

/// The recoverable items that would be purged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PurgeCount {
    pub items: u64,
    /// The number of mailboxes that could not be read in time.
    pub not_seen: u64,
}

impl ExpiryRunner<'_> {
    /// Counts what would be purged if this hold were released.
    pub async fn purged_by_release(&self, hold: &Hold) -> PurgeCount {
        let released = |mailbox: MailboxId| {
            let owner = AccountId(mailbox.0);
            let is_only_hold =
                MailboxHolds::for_account(self.directory, owner).0 == std::slice::from_ref(hold);
            is_only_hold.then(|| (mailbox, self.directory.recovery_days(owner)))
        };
        let periods = all_mailboxes(self.directory).into_iter().filter_map(released).collect();
        self.count_older(periods).await
    }

    /// Counts what would be purged if `proposed` were the policy of `scope`.
    pub(super) async fn purged_by_policy(
        &self,
        scope: RetentionScope,
        proposed: &RetentionPolicy,
    ) -> PurgeCount {
        let shortened = |mailbox: MailboxId| {
            let owner = AccountId(mailbox.0);
            let days = self.proposed_recovery_days(owner, scope, proposed)?;
            let is_affected = days < self.directory.recovery_days(owner)
                && !MailboxHolds::for_account(self.directory, owner).any();
            is_affected.then_some((mailbox, days))
        };
        let periods = all_mailboxes(self.directory).into_iter().filter_map(shortened).collect();
        self.count_older(periods).await
    }

    /// Returns `None` if a record is unreadable, in which case nothing is purged.
    fn proposed_recovery_days(
        &self,
        owner: AccountId,
        scope: RetentionScope,
        proposed: &RetentionPolicy,
    ) -> Option<u32> {
        let policy_of = |level| match level == scope {
            true => Some(proposed.clone()),
            false => self.directory.configured_retention(level).ok(),
        };
        let domain = match self.directory.account(owner) {
            Some(account) => Some(account.domain),
            None => self.directory.retained_mailbox(owner).ok()??.domain,
        };
        let own = match domain {
            Some(domain) => policy_of(RetentionScope::Domain(domain))?,
            None => RetentionPolicy::default(),
        };
        Some(own.with_defaults(policy_of(RetentionScope::All)?).recovery_days())
    }

    /// Counts the items of each mailbox that were deleted at least its number of days ago.
    async fn count_older(&self, periods: Vec<(MailboxId, u32)>) -> PurgeCount {
        let clock = &self.directory.environment().clock;
        let deadline = clock.monotonic() + TIMEOUT;
        let count = |(mailbox, days): (MailboxId, u32)| async move {
            if clock.monotonic() >= deadline {
                return None;
            }
            let filter = RecoverableFilter { include_replaced: true, ..Default::default() };
            let before = Timestamp(self.now.0.saturating_sub(u64::from(days) * DAY));
            let before = (days > 0).then_some(before);
            match self.stores.count_recoverable_items(mailbox, &filter, before).await {
                Err(RecoverableItemsError::Refused(Refusal::NoSuchMailbox(_))) => Some(0),
                result => result.ok(),
            }
        };
        let mut counts = stream::iter(periods).map(count).buffered(CONCURRENT_MAILBOXES).boxed();
        let mut total = PurgeCount::default();
        while let Some(items) = counts.next().await {
            total.items += items.unwrap_or(0);
            total.not_seen += u64::from(items.is_none());
        }
        total
    }
}
