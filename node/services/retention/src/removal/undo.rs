//! Gives back what a removal has taken, unless another removal names it too.

use std::time::Duration;

use posthouse_directory::RemovedEvent;
use posthouse_groupware::Calendar;
use posthouse_store::{
    MailboxId, RecoverableChange, RecoverableFilter, RecoverableItem, RecoverableScope,
    RecoveryResult,
};

use super::{
    copies::{CopySearch, unless_purged},
    events::holds_events,
    is_actor,
    recognition::{RemovedMail, event_key},
};
use crate::RetentionError;

impl CopySearch<'_> {
    /// Lifts the restriction of the copies and events in a mailbox, and recovers those that a
    /// removal has deleted. The ones that a user had deleted stay in recoverable items.
    pub(super) async fn restore(
        &self,
        mailbox: MailboxId,
        removed: &RemovedMail,
    ) -> Result<RecoveryResult, RetentionError> {
        let mut released = Vec::new();
        for item in self.recently_deleted(mailbox, RecoverableScope::Restricted).await? {
            if self.is_released(mailbox, &item, removed).await? {
                released.push(item.id);
            }
        }
        self.stores.mailbox(mailbox).set_restricted(&released, false).await?;
        let mut taken = Vec::new();
        for item in self.recently_deleted(mailbox, RecoverableScope::Ordinary).await? {
            if is_actor(&item.by) && self.is_released(mailbox, &item, removed).await? {
                taken.push(item.id);
            }
        }
        let mut total = RecoveryResult::default();
        for batch in taken.chunks(RecoverableFilter::MAX_ITEMS) {
            let filter = RecoverableFilter { items: Some(batch.to_vec()), ..Default::default() };
            let change = RecoverableChange::Recover { filter, to: None };
            let result = self.stores.recover_or_purge(mailbox, change, Duration::MAX).await?;
            total.items += result.items;
            total.is_over_quota |= result.is_over_quota;
        }
        Ok(total)
    }

    /// Returns whether an item stems from the messages and is no longer removed.
    async fn is_released(
        &self,
        mailbox: MailboxId,
        item: &RecoverableItem,
        removed: &RemovedMail,
    ) -> Result<bool, RetentionError> {
        let client = self.stores.mailbox(mailbox);
        if !holds_events(item.from.purpose) {
            let header = unless_purged(client.header(item.body).await)?.unwrap_or_default();
            return Ok(self.log_id_of(&header).is_some() && !removed.has_message(&header));
        }
        let object = unless_purged(client.body(item.body).await)?.unwrap_or_default();
        let Some(uid) = Calendar::parse(&object).ok().and_then(|event| event.uid()) else {
            return Ok(false);
        };
        let record: Option<RemovedEvent> = self.directory.get(event_key(mailbox, &uid))?;
        Ok(record.is_some_and(|record| record.log_ids.iter().any(|id| self.seeks(id)))
            && !removed.has_event(mailbox, &uid, item.received))
    }
}
