//! Records the actions of the members of a shared mailbox in that mailbox, where the other members
//! can read them.

use posthouse_mailbox::activity_log::{self, ActivityLogAction};
use posthouse_mime::decode_words;
use posthouse_store::{
    FlagChange, Flags, Item, ItemParts, MailboxId, MessageStructure, SharedMailboxAuditEntry,
};

use super::{CommandError, ImapSession, SessionBackend};
use crate::codec::RangeSet;

fn subject(item: &Item) -> String {
    let structure = item.structure.as_ref();
    let structure =
        structure.and_then(|bytes| postcard::from_bytes::<MessageStructure>(bytes).ok());
    let subject = structure.and_then(|structure| structure.envelope.subject);
    subject.map_or_else(
        || activity_log::NO_SUBJECT.to_owned(),
        |text| decode_words(&text).trim().to_owned(),
    )
}

fn audit_entry(
    action: ActivityLogAction<'_>,
    items: &[&Item],
    count: u64,
) -> SharedMailboxAuditEntry {
    let subjects = items.iter().map(|item| subject(item)).collect();
    SharedMailboxAuditEntry { subjects, count, ..action.entry() }
}

impl<P: SessionBackend> ImapSession<P> {
    fn has_activity_log(&self, mailbox: MailboxId) -> bool {
        self.owner_of(mailbox).is_some_and(|owner| activity_log::is_enabled(&owner))
    }

    /// Loads the first few of these messages, whose subjects the audit entry lists. Returns nothing
    /// if the selected folder is not in a shared mailbox.
    async fn items_for_audit(&mut self, uids: &RangeSet) -> Result<Vec<Item>, CommandError> {
        let (mailbox, _) = self.require_selected()?;
        if uids.is_empty() || !self.has_activity_log(mailbox) {
            return Ok(Vec::new());
        }
        let first = uids.iter().take(SharedMailboxAuditEntry::MAX_SUBJECTS).collect();
        Ok(self.load_items(first, ItemParts { structure: true }, 0).await?.0)
    }

    /// Builds the entry to record after these messages have left the selected folder.
    pub(super) async fn audit_entry_for_move(
        &mut self,
        uids: &RangeSet,
        action: ActivityLogAction<'_>,
    ) -> Result<Option<SharedMailboxAuditEntry>, CommandError> {
        let items = self.items_for_audit(uids).await?;
        Ok((!items.is_empty())
            .then(|| audit_entry(action, &items.iter().collect::<Vec<_>>(), uids.count())))
    }

    /// Builds the entries to record after these flags have been stored. Reading a message is not
    /// recorded.
    pub(super) async fn audit_entries_for_flags(
        &mut self,
        uids: &RangeSet,
        change: FlagChange,
        flags: &Flags,
    ) -> Result<Vec<SharedMailboxAuditEntry>, CommandError> {
        let audited = ActivityLogAction::for_flag_change(change, flags);
        if audited.is_empty() {
            return Ok(Vec::new());
        }
        let items = self.items_for_audit(uids).await?;
        let others = uids.count().saturating_sub(SharedMailboxAuditEntry::MAX_SUBJECTS as u64);
        let entry_for_flag = |action: ActivityLogAction<'_>| {
            let new: Vec<&Item> =
                items.iter().filter(|item| !action.is_flagged_in(&item.flags)).collect();
            let count = new.len() as u64 + others;
            (!items.is_empty() && count > 0).then(|| audit_entry(action, &new, count))
        };
        Ok(audited.into_iter().filter_map(entry_for_flag).collect())
    }

    /// Records an entry under the name of the authenticated user, if the mailbox is a shared
    /// mailbox.
    pub(super) async fn record_audit_entry(
        &self,
        mailbox: MailboxId,
        entry: SharedMailboxAuditEntry,
    ) {
        let directory = self.backend.directory().filter(|_| self.has_activity_log(mailbox));
        let Some((directory, user)) = directory.zip(self.authenticated_user().ok()) else { return };
        let Some(account) = directory.account(user) else { return };
        let entry = activity_log::attribute_to(directory, &account, entry);
        self.backend.record_audit_entry(mailbox, entry).await;
    }
}
