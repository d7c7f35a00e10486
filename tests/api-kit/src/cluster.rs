//! A fake cluster that only records the commands that it receives.

use std::{future::ready, net::IpAddr, time::Duration};

use parking_lot::Mutex;
use posthouse_alerts::{Finding, kind};
use posthouse_api::{ClusterControl, ClusterError, ClusterResult, PeerHealth};
use posthouse_api_types::{
    ClusterOperation, ClusterOutcome, ClusterPlan, ClusterStatus, FailoverTest,
    FloatingAddressView, InviteView, MoveView, NewInvite,
};
use posthouse_cluster::{Timestamp, env::BoxFuture};
use posthouse_directory::{Actor, new_id};
use uuid::Uuid;

/// The canned responses of a [`FakeCluster`].
#[derive(Debug, Default)]
pub struct ClusterResponses {
    pub status: ClusterStatus,
    /// The reason why settings are read-only, or `None` if they are writable.
    pub read_only: Option<String>,
    /// The plan of every command, whether or not it is carried out.
    pub plan: ClusterPlan,
}

#[derive(Default)]
pub struct FakeCluster {
    pub responses: Mutex<ClusterResponses>,
    /// The commands received, excluding dry runs.
    pub orders: Mutex<Vec<ClusterOperation>>,
}

impl FakeCluster {
    pub fn read_only(&self, reason: Option<&str>) {
        self.responses.lock().read_only = reason.map(str::to_owned);
    }

    pub fn plan(&self, plan: ClusterPlan) {
        self.responses.lock().plan = plan;
    }
}

fn not_found<T: Send + 'static>(what: &str) -> ClusterResult<T> {
    Box::pin(ready(Err(ClusterError::NotFound(what.to_owned()))))
}

impl ClusterControl for FakeCluster {
    fn writable(&self) -> Result<(), String> {
        self.responses.lock().read_only.clone().map_or(Ok(()), Err)
    }

    fn status(&self) -> ClusterResult<ClusterStatus> {
        let writable = self.writable();
        Box::pin(ready(Ok(ClusterStatus {
            settings_writable: writable.is_ok(),
            read_only_reason: writable.err().unwrap_or_default(),
            ..self.responses.lock().status.clone()
        })))
    }

    fn findings(&self) -> BoxFuture<Vec<Finding>> {
        let finding = |text| Finding::new(kind::REPLICA_MISSING, "1", text, "Add a node.");
        let warnings = self.responses.lock().status.warnings.clone();
        Box::pin(ready(warnings.into_iter().map(finding).collect()))
    }

    fn share_blocks(&self) -> BoxFuture<Vec<String>> {
        Box::pin(ready(Vec::new()))
    }

    fn peers(&self) -> Vec<PeerHealth> {
        Vec::new()
    }

    fn floating_addresses(&self) -> BoxFuture<Vec<FloatingAddressView>> {
        Box::pin(ready(Vec::new()))
    }

    fn probe_floating_addresses(&self, _: String, _: Vec<IpAddr>) -> ClusterResult<()> {
        Box::pin(ready(Err(ClusterError::Unavailable("there is no address service".to_owned()))))
    }

    fn start_failover_test(&self, _: u64) -> ClusterResult<FailoverTest> {
        not_found("floating address")
    }

    fn invite(
        &self,
        _: Actor,
        _: Option<String>,
        lifetime: Duration,
        _: Option<bool>,
    ) -> ClusterResult<NewInvite> {
        Box::pin(ready(Ok(NewInvite {
            id: new_id(),
            code: "TEST".to_owned(),
            expires: Timestamp(0).after(lifetime).0,
            addresses: vec!["127.0.0.1:4041".to_owned()],
        })))
    }

    fn invites(&self) -> ClusterResult<Vec<InviteView>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    fn revoke_invite(&self, _: Actor, _: Uuid) -> ClusterResult<()> {
        not_found("invite")
    }

    fn admit(&self, _: Actor, _: Uuid, _: String) -> ClusterResult<()> {
        not_found("invite")
    }

    fn moves(&self) -> ClusterResult<Vec<MoveView>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    fn order(
        &self,
        _: Actor,
        order: ClusterOperation,
        dry_run: bool,
    ) -> ClusterResult<ClusterOutcome> {
        if !dry_run {
            self.orders.lock().push(order);
        }
        let plan = self.responses.lock().plan.clone();
        let done = !dry_run && plan.refuses.is_empty();
        Box::pin(ready(Ok(ClusterOutcome { plan, done, invite: None })))
    }
}
