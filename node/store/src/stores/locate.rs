//! Locates mailboxes and stores.

use posthouse_cluster::{GroupId, NodeId};

use crate::{DeletedItemRetention, MailboxId};

/// Provides the directory's view of mailboxes and stores from memory. Its methods must not block.
pub trait StoreLocator: Send + Sync + 'static {
    /// Returns the store of a mailbox. For an unknown mailbox, it returns the store in which the
    /// mailbox would be created.
    fn store_of(&self, mailbox: MailboxId) -> GroupId;
    /// Returns the nodes that have a replica of the store, with its home node first.
    fn replicas(&self, store: GroupId) -> Vec<NodeId>;
    /// Returns all stores, sorted by id.
    fn stores(&self) -> Vec<GroupId>;
    /// Returns the cluster level. Commands of a higher level are not proposed.
    fn level(&self) -> u32;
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

    fn level(&self) -> u32 {
        u32::MAX
    }

    fn deleted_item_retention(&self, _: MailboxId) -> DeletedItemRetention {
        self.1
    }
}
