//! Locates mailboxes and stores.

use std::time::Duration;

use posthouse_cluster::{GroupId, NodeId, Timestamp};

use crate::{DeletedItemRetention, MailboxId, Request};

/// Provides the directory's view of mailboxes and stores from memory. Its methods must not block.
pub trait StoreLocator: Send + Sync + 'static {
    /// Returns the store of a mailbox. For an unknown mailbox, it returns the store in which the
    /// mailbox would be created.
    fn store_of(&self, mailbox: MailboxId) -> GroupId;
    /// Returns the nodes that have a replica of the store, with its home node first.
    fn replicas(&self, store: GroupId) -> Vec<NodeId>;
    /// Returns all stores, sorted by id.
    fn stores(&self) -> Vec<GroupId>;
    /// Returns whether any mail is archived.
    fn is_archiving_enabled(&self) -> bool {
        false
    }
    /// Returns the archive envelope of a message, or `None` if the archive rules do not select it.
    fn archive_envelope(&self, _: &crate::IncomingMessage<'_>) -> Option<crate::ArchiveEnvelope> {
        None
    }
    /// Returns whether a store has no replica left.
    fn is_lost(&self, _: GroupId) -> bool {
        false
    }
    /// Returns the deleted item retention of a mailbox.
    fn deleted_item_retention(&self, _mailbox: MailboxId) -> DeletedItemRetention {
        DeletedItemRetention::default()
    }
    /// Returns `false` if it is certain that no legal hold exists.
    fn may_have_holds(&self) -> bool {
        true
    }
    /// Returns whether all nodes know preserved and restricted recoverable items.
    fn preserves_items(&self) -> bool {
        false
    }
    /// Returns the earliest permitted date of a new record, if this node's clock is behind.
    fn earliest_stamp(&self) -> Option<Timestamp> {
        None
    }
    /// Limits `now` to a time by which records that are kept for `retention` may safely expire.
    fn expiry_time(&self, now: Timestamp, _retention: Duration) -> Timestamp {
        now
    }
}

impl dyn StoreLocator {
    /// Returns the time for a call, which dates the records that it writes.
    pub(crate) fn call_time(&self, request: &Request, clock: Timestamp) -> Timestamp {
        // The queue compares the time of a retry with the wall clock.
        if !request.is_write() || matches!(request, Request::SpoolRetry { .. }) {
            return clock;
        }
        self.earliest_stamp().unwrap_or(clock)
    }
}

/// A locator for a single store that holds all mailboxes.
pub(super) struct SingleStoreLocator(pub(super) GroupId, pub(super) DeletedItemRetention);

impl StoreLocator for SingleStoreLocator {
    fn store_of(&self, _: MailboxId) -> GroupId {
        self.0
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![self.0]
    }

    fn deleted_item_retention(&self, _: MailboxId) -> DeletedItemRetention {
        self.1
    }

    fn preserves_items(&self) -> bool {
        true
    }
}
