//! Chooses the store that takes responsibility for a message.

use std::collections::BTreeSet;

use posthouse_cluster::GroupId;
use posthouse_directory::StoreId;

use super::{Mta, delivery_plan::DeliveryPlan};

impl Mta {
    /// Chooses the store that accepts the message: the recipients' store if they share one, and
    /// otherwise a store that this node leads or can reach.
    ///
    /// A store in this node's site is preferred in two cases, and the queue then passes the message
    /// on. A user must not wait for the WAN link. A message for the archive must not be in flight
    /// when the link fails, because the stores on both sides would archive it.
    pub(super) fn choose_store(
        &self,
        plan: &DeliveryPlan,
        excluded: &BTreeSet<GroupId>,
    ) -> Option<GroupId> {
        let mut candidates = self.candidate_stores(plan);
        candidates.retain(|store| !excluded.contains(store));
        let stays_in_site = plan.is_from_user || self.stores.is_archiving_enabled();
        let in_site = stays_in_site.then(|| self.store_in_site(&candidates)).flatten();
        in_site.or(candidates.first().copied())
    }

    /// Returns the stores that could accept the message, best first.
    fn candidate_stores(&self, plan: &DeliveryPlan) -> Vec<GroupId> {
        if let Some(store) = plan.pinned_store {
            return vec![store];
        }
        let targets: BTreeSet<GroupId> =
            plan.local.keys().map(|mailbox| self.stores.store_of(*mailbox)).collect();
        let one = targets.first().copied().filter(|_| targets.len() == 1);
        let mut led = self.stores.led_stores();
        let mut all = self.stores.all();
        // A retired store is used only if it holds a recipient's mailbox, because it may be removed
        // at any time, together with its archive.
        for retired in self.directory.stores().into_iter().filter(|store| store.retired) {
            let stays = |store: &GroupId| store.0 != retired.id.0 || targets.contains(store);
            led.retain(stays);
            all.retain(stays);
        }
        let is_reachable = |store: &GroupId| self.stores.is_reachable(*store);
        one.filter(is_reachable)
            .into_iter()
            .chain(led.iter().copied().filter(|store| targets.contains(store)))
            .chain(led.iter().copied())
            .chain(targets.iter().copied().filter(is_reachable))
            .chain(all.iter().copied().filter(is_reachable))
            .chain(all.iter().copied())
            .collect()
    }

    /// Returns the best of these stores if it is reachable and in this node's site. Otherwise all
    /// nodes of the site choose the same one, so that it recognises a message that is sent again.
    fn store_in_site(&self, stores: &[GroupId]) -> Option<GroupId> {
        let mut nodes = self.directory.nodes().into_iter();
        let site = nodes.find(|node| node.is_member() && node.host == self.host)?.site;
        let is_in_site = |store: &GroupId| {
            self.directory.store_site(StoreId(store.0)).as_ref() == Some(&site)
                && self.stores.is_reachable(*store)
        };
        let best = stores.first().copied().filter(is_in_site);
        best.or_else(|| stores.iter().copied().filter(is_in_site).min())
    }
}
