//! Locates mailboxes and stores.

use posthouse_cluster::{GroupId, NodeId};

use crate::{Keep, MailboxId};

/// Provides the directory's view of mailboxes and stores from memory. Its methods must not block.
pub trait Locate: Send + Sync + 'static {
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
    fn archives(&self) -> bool {
        false
    }
    /// Returns the archive envelope of a message, or `None` if the archive rules do not select it.
    fn entry(&self, _: &crate::Arriving<'_>) -> Option<crate::Entry> {
        None
    }
    /// Returns whether a store has no replica left.
    fn is_lost(&self, _: GroupId) -> bool {
        false
    }
    /// Returns the deleted item retention of a mailbox.
    fn keeping(&self, _mailbox: MailboxId) -> Keep {
        Keep::default()
    }
}

/// A locator for a single store that holds all mailboxes.
pub(super) struct Only(pub(super) GroupId, pub(super) Keep);

impl Locate for Only {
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

    fn keeping(&self, _: MailboxId) -> Keep {
        self.1
    }
}
