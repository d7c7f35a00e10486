//! A fake cluster that only records the commands that it receives.

use std::{sync::Mutex, time::Duration};

use posthouse_alerts::{Finding, kind};
use posthouse_api::{ClusterControl, ClusterResult, NoCluster};
use posthouse_api_types::{
    ClusterOrder, ClusterOutcome, ClusterPlan, ClusterStatus, InviteView, MoveView, NewInvite,
};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::Actor;
use uuid::Uuid;

#[derive(Default)]
pub struct FakeCluster {
    /// The canned responses.
    pub responses: Mutex<NoCluster>,
    /// The commands received, excluding dry runs.
    pub orders: Mutex<Vec<ClusterOrder>>,
}

impl FakeCluster {
    fn snapshot(&self) -> NoCluster {
        self.responses.lock().unwrap().clone()
    }

    pub fn read_only(&self, reason: Option<&str>) {
        self.responses.lock().unwrap().read_only = reason.map(str::to_owned);
    }

    pub fn plan(&self, plan: ClusterPlan) {
        self.responses.lock().unwrap().plan = plan;
    }
}

impl ClusterControl for FakeCluster {
    fn writable(&self) -> Result<(), String> {
        self.snapshot().writable()
    }

    fn status(&self) -> ClusterResult<ClusterStatus> {
        self.snapshot().status()
    }

    fn findings(&self) -> BoxFuture<Vec<Finding>> {
        let finding = |text| Finding::new(kind::REPLICA_MISSING, "1", text, "Add a node.");
        let all = self.snapshot().status.warnings.into_iter().map(finding).collect();
        Box::pin(std::future::ready(all))
    }

    fn invite(
        &self,
        actor: Actor,
        host: Option<String>,
        lifetime: Duration,
        independent: Option<bool>,
    ) -> ClusterResult<NewInvite> {
        self.snapshot().invite(actor, host, lifetime, independent)
    }

    fn invites(&self) -> ClusterResult<Vec<InviteView>> {
        self.snapshot().invites()
    }

    fn revoke_invite(&self, actor: Actor, id: Uuid) -> ClusterResult<()> {
        self.snapshot().revoke_invite(actor, id)
    }

    fn admit(&self, actor: Actor, invite: Uuid, fingerprint: String) -> ClusterResult<()> {
        self.snapshot().admit(actor, invite, fingerprint)
    }

    fn moves(&self) -> ClusterResult<Vec<MoveView>> {
        self.snapshot().moves()
    }

    fn order(
        &self,
        actor: Actor,
        order: ClusterOrder,
        dry_run: bool,
    ) -> ClusterResult<ClusterOutcome> {
        if !dry_run {
            self.orders.lock().unwrap().push(order.clone());
        }
        self.snapshot().order(actor, order, dry_run)
    }
}
