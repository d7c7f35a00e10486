//! Reconciles the membership of each store's Raft group with the directory. The group's leader
//! applies one change at a time, and returns leadership to the store's home node.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use posthouse_cluster::placement;

use super::{Cluster, controller::apply_member_step};

const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);

/// Reconciles the membership of the stores until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let clock = cluster.parts.env.clock.clone();
    loop {
        clock.sleep(RECONCILE_INTERVAL).await;
        let led: BTreeSet<_> = cluster.parts.stores.led_stores().into_iter().collect();
        if !led.is_empty() && cluster.parts.directory.is_set_up() {
            cluster.reconcile(&led).await;
        }
    }
}

impl Cluster {
    async fn reconcile(&self, led: &BTreeSet<posthouse_cluster::GroupId>) {
        let mut view = self.placement_view().await;
        let stores = std::mem::take(&mut view.stores);
        for store in stores.iter().filter(|store| led.contains(&store.id)) {
            let (Some(group), Some(here)) = (&store.group, self.parts.stores.store(store.id))
            else {
                continue;
            };
            let target = placement::store_target(&view, store);
            if let Some((step, why)) = placement::next_step(&view, group, &target) {
                apply_member_step(here.group(), step, &why).await;
            }
        }
    }
}
