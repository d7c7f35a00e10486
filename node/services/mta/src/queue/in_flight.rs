//! Tracks the entries in flight and limits each domain's share of them, so that a slow domain
//! cannot delay the mail for all others.

use std::collections::{BTreeSet, HashMap, HashSet};

use posthouse_cluster::GroupId;
use posthouse_store::{SpoolEntry, SpoolId};

/// Maximum number of entries in flight.
const MAX_ENTRIES: usize = 500;
/// Maximum number of entries in flight for one remote domain. This is enough to keep its
/// connections busy while the spool is rescanned.
const MAX_ENTRIES_PER_DOMAIN: usize = 40;
/// Maximum number of batches in flight for one mailing list.
const MAX_ENTRIES_PER_LIST: usize = 8;

pub(super) type EntryId = (GroupId, SpoolId);

#[derive(Default)]
pub(super) struct InFlight {
    entries: HashMap<EntryId, BTreeSet<String>>,
    domains: HashMap<String, usize>,
}

impl InFlight {
    /// Returns whether the limit on entries in flight is reached.
    pub(super) fn is_full(&self) -> bool {
        self.entries.len() >= MAX_ENTRIES
    }

    /// Returns whether delivery of the entry may start. If so, the entry counts as in flight until
    /// [`Self::end`].
    pub(super) fn begin(
        &mut self,
        store: GroupId,
        entry: &SpoolEntry,
        local_domains: &HashSet<String>,
    ) -> bool {
        let id = (store, entry.id);
        if self.is_full() || self.entries.contains_key(&id) {
            return false;
        }
        // The batches of a post count against their list instead of their domains, so that they
        // cannot take the slots of other mail to those domains.
        let sender = &entry.envelope.sender;
        if sender.split_once("-bounces@").is_some_and(|(_, host)| local_domains.contains(host)) {
            let count = self.domains.entry(sender.clone()).or_default();
            let begins = *count < MAX_ENTRIES_PER_LIST;
            if begins {
                *count += 1;
                self.entries.insert(id, BTreeSet::from([sender.clone()]));
            }
            return begins;
        }
        let domain = |address: &str| address.rsplit_once('@').map(|(_, domain)| domain.to_owned());
        let all = entry.recipients.iter().filter_map(|state| domain(&state.recipient.address));
        let (local, remote): (BTreeSet<_>, BTreeSet<_>) =
            all.partition(|name| local_domains.contains(name));
        let count = |name: &String| self.domains.get(name).copied().unwrap_or(0);
        let busy = |name: &String| count(name) >= MAX_ENTRIES_PER_DOMAIN;
        if local.is_empty() && !remote.is_empty() && remote.iter().all(busy) {
            return false;
        }
        for name in &remote {
            *self.domains.entry(name.clone()).or_default() += 1;
        }
        self.entries.insert(id, remote);
        true
    }

    pub(super) fn end(&mut self, id: EntryId) {
        for name in self.entries.remove(&id).unwrap_or_default() {
            if let Some(count) = self.domains.get_mut(&name) {
                *count -= 1;
                if *count == 0 {
                    self.domains.remove(&name);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::tests::entry;

    const STORE: GroupId = GroupId(1);

    #[test]
    fn batches_of_a_post_leave_the_slots_to_other_mail_and_other_lists() {
        let local_domains = HashSet::from(["ours.test".to_owned()]);
        let mut in_flight = InFlight::default();
        let mut begin = |id: u64, sender: &str| {
            let mut batch = entry(id, &["a@large.test"]);
            sender.clone_into(&mut batch.envelope.sender);
            in_flight.begin(STORE, &batch, &local_domains)
        };
        let begun = (0..1000).filter(|id| begin(*id, "news-bounces@ours.test")).count();
        assert_eq!(begun, MAX_ENTRIES_PER_LIST);
        assert!(begin(1000, "other-bounces@ours.test"));
        let others = (2000..3000).filter(|id| begin(*id, "anna@ours.test")).count();
        assert_eq!(others, MAX_ENTRIES_PER_DOMAIN);
    }

    #[test]
    fn one_domain_cannot_use_all_slots() {
        let local_domains = HashSet::from(["ours.test".to_owned()]);
        let mut in_flight = InFlight::default();
        let mut begin =
            |id: u64, to: &[&str]| in_flight.begin(STORE, &entry(id, to), &local_domains);
        for id in 0..MAX_ENTRIES_PER_DOMAIN as u64 {
            assert!(begin(id, &["a@slow.test"]));
        }
        for (id, to, begins) in [
            (0, &["a@other.test"][..], false), // This entry is already in flight.
            (100, &["a@slow.test"], false),
            (101, &["a@slow.test", "b@slow.test"], false),
            (102, &["a@slow.test", "a@other.test"], true),
            (103, &["a@slow.test", "a@ours.test"], true),
            (104, &["a@other.test"], true),
            (105, &["no address"], true),
        ] {
            assert_eq!(begin(id, to), begins, "{to:?}");
        }
        for id in [0, 102, 103, 103, 777] {
            in_flight.end((STORE, SpoolId(id)));
        }
        assert!(in_flight.begin(STORE, &entry(100, &["a@slow.test"]), &local_domains));
        assert!(!in_flight.begin(STORE, &entry(101, &["a@slow.test"]), &local_domains));
    }
}
