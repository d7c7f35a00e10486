//! Records when mail last passed through each group, mailing list and alias.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{AccountId, DeliveryTarget, Directory};

use super::{MAX_EVENT_RECIPIENTS, MessageTracker, TrackingEvent, TrackingRecord};

/// One node's record of the mail for groups, mailing lists and aliases. Times are in milliseconds
/// since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupUse {
    /// The start of the period that the record covers.
    pub since: u64,
    pub last_received: BTreeMap<AccountId, u64>,
}

impl TrackingEvent {
    /// Adds the primary addresses of the target mailboxes that the recipients do not name.
    pub(crate) fn add_mailboxes<'a>(
        &mut self,
        directory: &Directory,
        targets: impl IntoIterator<Item = &'a DeliveryTarget>,
    ) {
        let primary_address = |target: &DeliveryTarget| match target {
            DeliveryTarget::Mailbox(id) => directory.address_of(&*directory.account(*id)?),
            DeliveryTarget::Remote(_) => None,
        };
        self.mailboxes = self.unnamed(targets.into_iter().filter_map(primary_address));
    }

    /// Returns those of the addresses that are not among the stored recipients, in lower case.
    pub(super) fn unnamed(&self, addresses: impl Iterator<Item = String>) -> Vec<String> {
        let mut addresses: BTreeSet<String> = addresses.map(|one| one.to_lowercase()).collect();
        for named in self.to.iter().take(MAX_EVENT_RECIPIENTS) {
            addresses.remove(&named.to_lowercase());
        }
        addresses.into_iter().collect()
    }
}

impl MessageTracker {
    /// Records that mail has passed through these groups and aliases.
    pub(crate) fn record_group_use(&self, groups: BTreeSet<AccountId>, at: u64) {
        if !groups.is_empty() {
            self.send(TrackingRecord::GroupUse(groups, at));
        }
    }

    /// Records the use of the groups and aliases to which the recipients of `event` lead, and adds
    /// their addresses to it.
    pub(crate) fn track_groups(
        &self,
        directory: &Directory,
        ids: BTreeSet<AccountId>,
        event: &mut TrackingEvent,
    ) {
        let addresses = ids.iter().filter_map(|id| {
            let group = directory.account(*id)?;
            Some(directory.address_of(&group).unwrap_or_else(|| group.name.clone()))
        });
        event.groups = event.unnamed(addresses);
        self.record_group_use(ids, event.at);
    }

    /// Returns this node's record. This call blocks.
    pub fn group_use(&self) -> rusqlite::Result<GroupUse> {
        self.file.read(|db| db.group_use())
    }
}
