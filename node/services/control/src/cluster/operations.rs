//! Plans and executes the cluster operations that administrators request.

use posthouse_api_types::{ClusterOperation, ClusterPlan, NewInvite};
use posthouse_cluster::{GroupId, NodeId, placement};
use posthouse_directory::{
    AccountId, Actor, Branch, Change, MailboxMove, MembershipState, MoveState, NodeInfo, StoreId,
    StoreInfo, StoreSite,
};
use uuid::Uuid;

use super::{
    Cluster,
    api::to_cluster_error,
    diverged::DivergedAction,
    group_state::{GroupState, may_need_vote},
    recovery::describe_last_change,
    requests::NodeRequest,
};
use crate::interface::ClusterError;

impl Cluster {
    /// Returns the plan for an operation in the current cluster state: its steps, its warnings and
    /// any reasons to refuse it.
    pub(super) async fn plan_operation(
        &self,
        operation: &ClusterOperation,
    ) -> Result<ClusterPlan, ClusterError> {
        self.poll_all_statuses().await;
        let mut plan = ClusterPlan::default();
        match operation {
            ClusterOperation::Remove { node, force } => {
                self.plan_remove(*node, *force, &mut plan).await?
            }
            ClusterOperation::Leave => self.plan_leave(&mut plan).await?,
            ClusterOperation::Replace { node } => {
                self.plan_remove(*node, false, &mut plan).await?;
                if self.is_reachable(*node) {
                    plan.refuses.push(format!(
                        "node {node} is responding: only a failed node can be replaced; to \
                         remove a running node, run `posthouse cluster leave` on it"
                    ));
                }
                plan.steps.push("an invite code is created for the replacement node".into());
            }
            ClusterOperation::SetSite { node, site } => {
                self.plan_site_change(*node, site, &mut plan)?
            }
            ClusterOperation::SetStoreSite { store, site } => {
                self.plan_store_site(*store, site, &mut plan).await?
            }
            ClusterOperation::SetBranch { site, independent } => {
                self.plan_branch(site, *independent, &mut plan).await
            }
            ClusterOperation::RotateAuthority { finish } => {
                self.plan_rotation(*finish, &mut plan)?
            }
            ClusterOperation::Promote { store, node } => {
                self.plan_promotion(*store, *node, &mut plan).await?
            }
            ClusterOperation::Recover { lost } => {
                self.plan_recovery(&lost.iter().copied().collect(), &mut plan).await?
            }
            ClusterOperation::MoveMailbox { account, store } => {
                self.plan_move(*account, *store, &mut plan)?
            }
            ClusterOperation::SkipEntry { group, index } => {
                self.plan_skip(GroupId(*group), *index, &mut plan).await?
            }
            ClusterOperation::RestoreDiverged { id } => {
                self.plan_diverged_restore(id, &mut plan)?
            }
            ClusterOperation::DiscardDiverged { id } => {
                self.plan_diverged_discard(id, &mut plan).await?
            }
            ClusterOperation::Restored => self.plan_renewal(&mut plan),
            ClusterOperation::CancelMove { id } => self.plan_cancel(*id, &mut plan)?,
            ClusterOperation::Drain { node } => self.plan_drain(*node, &mut plan).await?,
            ClusterOperation::Activate { node } => self.plan_activation(*node, &mut plan)?,
            ClusterOperation::SetReplicas { store, replicas } => {
                self.plan_replica_count(*store, *replicas, &mut plan)?
            }
            ClusterOperation::Transfer { store, node } => {
                self.plan_leader_transfer(*store, *node, &mut plan)?
            }
        }
        self.warn_about_lost_changes(operation, &mut plan);
        if let Err(reason) = self.writable()
            && !matches!(
                operation,
                ClusterOperation::Promote { .. }
                    | ClusterOperation::SkipEntry { .. }
                    | ClusterOperation::Recover { .. }
                    | ClusterOperation::Transfer { .. }
            )
        {
            plan.refuses.push(reason);
        }
        Ok(plan)
    }

    fn plan_site_change(
        &self,
        node: u64,
        site: &str,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let info = self.member(node)?;
        if site.trim().is_empty() {
            plan.refuses.push("the site name must not be empty".into());
        }
        plan.steps.push(format!("node {node} ({}) is assigned to site {site}", info.host));
        let directory = &self.parts.directory;
        for store in directory.stores().iter().filter(|store| store.home == node) {
            if directory.store_site(store.id).as_ref() == Some(&info.site) {
                plan.steps.push(format!("store {} follows its home node there", store.id.0));
            }
        }
        plan.steps.push(
            "replicas and voters are rebalanced over the next few minutes where that improves \
             their distribution"
                .into(),
        );
        Ok(())
    }

    fn plan_replica_count(
        &self,
        store: u64,
        replicas: u32,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let info = self.store_info(store)?;
        if replicas < 1 || replicas > u32::from(StoreInfo::MAX_REPLICAS) {
            plan.refuses
                .push(format!("a store must have 1 to {} replicas", StoreInfo::MAX_REPLICAS));
        }
        plan.steps.push(format!(
            "store {store} gets {replicas} replicas instead of {}, if there are enough nodes",
            info.wanted
        ));
        Ok(())
    }

    fn plan_leader_transfer(
        &self,
        store: u64,
        node: u64,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let info = self.store_info(store)?;
        if !info.replicas.contains(&node) {
            plan.refuses.push(format!("node {node} has no replica of store {store}"));
        }
        plan.steps.push(format!(
            "node {node} becomes the leader of store {store}; sessions are not interrupted"
        ));
        if info.home != node {
            plan.warnings.push(format!(
                "the home of store {store} is node {}: leadership returns to that node when it \
                 is healthy",
                info.home
            ));
        }
        Ok(())
    }

    /// Executes an operation. The caller must have checked that its plan gives no reason to refuse
    /// it.
    pub(super) async fn execute_operation(
        &self,
        actor: Actor,
        operation: ClusterOperation,
    ) -> Result<Option<NewInvite>, ClusterError> {
        let change = match operation {
            ClusterOperation::Remove { node, force } => Change::RemoveNode { id: node, force },
            ClusterOperation::Leave => return self.begin_leave(actor).await.map(|()| None),
            ClusterOperation::Replace { node } => {
                let remove = Change::RemoveNode { id: node, force: false };
                self.parts
                    .directory
                    .change(actor.clone(), remove)
                    .await
                    .map_err(to_cluster_error)?;
                return self.replacement_invite(actor).await.map(Some);
            }
            ClusterOperation::SetSite { node, site } => Change::SetSite { node, site },
            ClusterOperation::SetStoreSite { store, site } => {
                Change::put(StoreId(store), &StoreSite { site })
            }
            ClusterOperation::SetBranch { site, independent } => {
                let branch = independent.map(|independent| Branch { independent });
                Change::put_or_remove(site, branch.as_ref())
            }
            ClusterOperation::RotateAuthority { finish } => {
                let done = match finish {
                    false => self.begin_rotation(actor).await,
                    true => self.finish_rotation(actor).await,
                };
                return done
                    .map(|()| None)
                    .map_err(|e| ClusterError::Unavailable(format!("{e:#}")));
            }
            ClusterOperation::Promote { store, node } => {
                self.promote(GroupId(store), node).await?;
                return Ok(None);
            }
            ClusterOperation::Recover { lost } => {
                let lost = lost.into_iter().collect();
                return self.begin_recovery(actor, lost).await.map(|()| None);
            }
            ClusterOperation::MoveMailbox { account, store } => {
                let queued =
                    self.queue_move_change(actor.clone(), AccountId(account), StoreId(store));
                queued.ok_or_else(|| ClusterError::NotFound("user".into()))?
            }
            ClusterOperation::SkipEntry { group, index } => {
                return self.skip_entry(actor, GroupId(group), index).await.map(|()| None);
            }
            ClusterOperation::RestoreDiverged { id } => {
                return self.act_on_copy(&id, DivergedAction::Restore(actor)).await.map(|_| None);
            }
            ClusterOperation::DiscardDiverged { id } => {
                return self.act_on_copy(&id, DivergedAction::Discard).await.map(|_| None);
            }
            ClusterOperation::Restored => return self.request_renewals().await.map(|()| None),
            ClusterOperation::CancelMove { id } => {
                Change::MoveState { id: id.as_u128(), state: MoveState::Cancelling }
            }
            ClusterOperation::Drain { node } => {
                Change::SetNodeState { node, state: MembershipState::Draining }
            }
            ClusterOperation::Activate { node } => {
                Change::SetNodeState { node, state: MembershipState::Active }
            }
            ClusterOperation::SetReplicas { store, replicas } => {
                let wanted = u8::try_from(replicas).unwrap_or(StoreInfo::MAX_REPLICAS);
                Change::PutStore(StoreInfo { wanted, ..self.store_info(store)? })
            }
            ClusterOperation::Transfer { store, node } => {
                self.transfer_leadership(GroupId(store), node).await?;
                return Ok(None);
            }
        };
        self.parts.directory.change(actor, change).await.map_err(to_cluster_error)?;
        Ok(None)
    }

    /// Returns the directory change that queues a mailbox move, or `None` if the user does not
    /// exist.
    pub(super) fn queue_move_change(
        &self,
        by: Actor,
        account: AccountId,
        to: StoreId,
    ) -> Option<Change> {
        let now = self.parts.env.clock.now();
        Some(Change::PutMove(MailboxMove {
            id: Uuid::new_v4().as_u128(),
            account,
            from: self.parts.directory.store_of(account)?,
            to,
            state: MoveState::Queued,
            created: now,
            changed: now,
            by,
        }))
    }

    /// Transfers the leadership of a store to `node`, regardless of which node leads it now.
    pub(super) async fn transfer_leadership(
        &self,
        group: GroupId,
        node: u64,
    ) -> Result<(), ClusterError> {
        let local = self.parts.stores.store(group);
        if let Some(store) = local.filter(posthouse_store::Store::leads) {
            let transferred = store.group().transfer_leadership(NodeId(node)).await;
            return transferred.map_err(|error| ClusterError::Unavailable(error.to_string()));
        }
        let status = self.cluster_status().await;
        let leader = status.stores.iter().find(|s| s.id == group.0).and_then(|s| s.leader);
        let none =
            || ClusterError::Unavailable(format!("store {} currently has no leader", group.0));
        let request = NodeRequest::Transfer { group, to: NodeId(node) };
        let response = self.send_request(leader.ok_or_else(none)?, &request).await;
        response.map(drop).map_err(|error| ClusterError::Unavailable(error.to_string()))
    }

    pub(super) async fn promote(&self, group: GroupId, node: u64) -> Result<(), ClusterError> {
        let done = if node == self.parts.node {
            self.promote_locally(group).await
        } else {
            let response = self.send_request(node, &NodeRequest::Promote { group }).await;
            response
                .map(|text| String::from_utf8_lossy(&text).into_owned())
                .map_err(|e| e.to_string())
        };
        let text = done.map_err(ClusterError::Unavailable)?;
        tracing::warn!(target: "warning", store = group.0, node, "a learner was promoted: {text}");
        Ok(())
    }

    /// Makes this node the only voter of a store that has lost its quorum.
    pub(super) async fn promote_locally(&self, group: GroupId) -> Result<String, String> {
        let gone = || "this node has no replica of the store".to_owned();
        let store = self.parts.stores.remove(group).ok_or_else(gone)?;
        if store.group().status().quorum {
            self.parts.stores.add(store);
            return Err(format!("store {} has quorum: no promotion is needed", group.0));
        }
        // The reconciliation with the directory reopens the store.
        drop(store);
        let forced = self.node.force_members(group).await.map_err(|error| error.to_string())?;
        // Clients may know UIDs that only the lost replicas had assigned.
        let renewal = crate::sync_renewal::request(&self.layout, group).await;
        renewal.map_err(|error| format!("{error:#}"))?;
        Ok(format!(
            "store {} continues from entry {}; changes acknowledged after it are missing, and {} \
             entries before it may not have been committed",
            group.0, forced.last_index, forced.uncertain
        ))
    }

    pub(super) fn member(&self, node: u64) -> Result<NodeInfo, ClusterError> {
        let nodes = self.parts.directory.nodes().into_iter();
        let found = nodes.filter(NodeInfo::is_member).find(|known| known.id == node);
        found.ok_or_else(|| ClusterError::NotFound(format!("node {node}")))
    }

    pub(super) fn store_info(&self, store: u64) -> Result<StoreInfo, ClusterError> {
        let found = self.parts.directory.stores().into_iter().find(|info| info.id.0 == store);
        found.ok_or_else(|| ClusterError::NotFound(format!("store {store}")))
    }

    fn plan_move(
        &self,
        account: Uuid,
        store: u64,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let id = AccountId(account);
        let not_found = || ClusterError::NotFound("user".into());
        let user = self.parts.directory.account(id).ok_or_else(not_found)?;
        let from = self.parts.directory.store_of(id).ok_or_else(not_found)?;
        let to = self.store_info(store)?;
        if from == to.id {
            plan.refuses.push(format!("the mailbox of {} is already in store {store}", user.name));
        }
        if to.retired {
            plan.refuses.push(format!("store {store} is being decommissioned"));
        }
        plan.steps.push(format!(
            "the mailbox of {} is copied from store {} to store {store} while it remains in use, \
             and is then switched over within a second",
            user.name, from.0
        ));
        Ok(())
    }

    fn plan_cancel(&self, id: Uuid, plan: &mut ClusterPlan) -> Result<(), ClusterError> {
        let directory = &self.parts.directory;
        let wanted = directory.mailbox_move(id.as_u128());
        let wanted = wanted.ok_or_else(|| ClusterError::NotFound("move".into()))?;
        let home = directory.store_of(wanted.account);
        let is_superseded = wanted.state == MoveState::Done
            && directory.is_lost(wanted.to)
            && home.is_some_and(|home| home != wanted.from);
        if wanted.state.is_final() && !is_superseded {
            plan.refuses.push("the move has already ended".into());
        }
        plan.steps.push(match is_superseded {
            true => format!(
                "the copy of the mailbox that store {} kept from before the move is discarded",
                wanted.from.0
            ),
            false => {
                "the data copied so far is discarded; the mailbox stays in its current store".into()
            }
        });
        Ok(())
    }

    fn plan_rotation(&self, finish: bool, plan: &mut ClusterPlan) -> Result<(), ClusterError> {
        let cas = self.cluster_cas();
        let cas = cas.map_err(|error| ClusterError::Unavailable(format!("{error:#}")))?;
        match (finish, cas.is_rotating()) {
            (false, true) => plan.refuses.push("a CA rotation is already in progress".into()),
            (false, false) => plan.steps.extend([
                "a new CA is created; all nodes trust both the old and the new CA".to_owned(),
                "when all nodes trust the new CA, it issues a certificate to each node".to_owned(),
                "when all nodes have a new certificate, trust in the old CA is removed \
                 automatically"
                    .to_owned(),
            ]),
            (true, false) => plan.refuses.push("no CA rotation is in progress".into()),
            (true, true) => {
                plan.steps.push("the old CA is no longer trusted".into());
                let late = self.nodes_awaiting_certificate(&cas);
                for node in late {
                    plan.warnings.push(format!(
                        "node {node} has no certificate from the new CA yet: it cannot connect \
                         until `posthouse join --again CODE` is run on it"
                    ));
                }
            }
        }
        Ok(())
    }

    async fn plan_remove(
        &self,
        node: u64,
        force: bool,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let info = self.member(node)?;
        if node == self.parts.node {
            plan.refuses.push("a node cannot remove itself: use `posthouse cluster leave`".into());
        }
        plan.steps.push(format!(
            "node {node} ({}) is permanently rejected by all other nodes",
            info.host
        ));
        let (lost, steps) = self.effects_of_loss(node).await;
        plan.steps.extend(steps);
        match force {
            true => plan.warnings.extend(lost),
            false => plan.refuses.extend(lost),
        }
        Ok(())
    }

    async fn plan_leave(&self, plan: &mut ClusterPlan) -> Result<(), ClusterError> {
        self.plan_drain(self.parts.node, plan).await?;
        plan.steps.push(
            "when it has been drained, this node is permanently removed and stops serving".into(),
        );
        Ok(())
    }

    async fn plan_drain(&self, node: u64, plan: &mut ClusterPlan) -> Result<(), ClusterError> {
        let info = self.member(node)?;
        let others = self.parts.directory.nodes().into_iter();
        let others = others.filter(|n| n.id != node && n.state == MembershipState::Active).count();
        if others == 0 {
            plan.refuses.push("no other node can take over its data".into());
        }
        plan.steps
            .push(format!("node {node} ({}) receives no new replicas or mailboxes", info.host));
        for store in self.parts.directory.stores() {
            if store.replicas.contains(&node) {
                plan.steps.push(format!(
                    "the replica of store {} moves to another node, which first receives a full \
                     copy",
                    store.id.0
                ));
            }
            if store.home == node {
                plan.steps.push(format!("store {} gets another home node", store.id.0));
            }
        }
        Ok(())
    }

    fn plan_activation(&self, node: u64, plan: &mut ClusterPlan) -> Result<(), ClusterError> {
        let info = self.member(node)?;
        if info.state == MembershipState::Active {
            plan.refuses.push(format!("node {node} is already active"));
        }
        plan.steps.push(format!(
            "node {node} ({}) receives replicas again, and becomes the leader of a store once it \
             has a complete replica",
            info.host
        ));
        Ok(())
    }

    async fn plan_promotion(
        &self,
        store: u64,
        node: u64,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let view = self.cluster_status().await;
        let found = view.stores.iter().find(|s| s.id == store);
        let found = found.ok_or_else(|| ClusterError::NotFound(format!("store {store}")))?;
        if found.quorum {
            plan.refuses.push(format!("store {store} has quorum: no promotion is needed"));
        }
        if !self.store_info(store)?.replicas.contains(&node) {
            plan.refuses.push(format!("node {node} has no replica of store {store}"));
        }
        for other in self.store_info(store)?.replicas.iter().filter(|other| *other != &node) {
            plan.refuses.push(format!(
                "node {other} may come back with its own copy of store {store}: remove it first (posthouse cluster remove {other} --force)"
            ));
        }
        plan.steps.push(format!(
            "node {node} becomes the only voter of store {store} and accepts mail again"
        ));
        let state = GroupState::from_statuses(GroupId(store), &self.node_statuses().await);
        plan.warnings.push(format!(
            "node {node} has the messages and changes {}: anything that a lost node accepted \
             later is missing",
            describe_last_change(state.member(node))
        ));
        Ok(())
    }

    /// Returns the reasons to refuse the removal of a node, and the steps that the other nodes
    /// would take after the removal.
    async fn effects_of_loss(&self, node: u64) -> (Vec<String>, Vec<String>) {
        let statuses = self.settled_statuses().await;
        let view = self.placement_view_from(&statuses);
        let mut objections = placement::can_remove(&view, NodeId(node)).err().unwrap_or_default();
        // A node still votes for a while after the directory has taken its replica away.
        let former = view.stores.iter().filter(|store| !store.replicas.contains(&NodeId(node)));
        for store in former.filter(|store| may_need_vote(store.id, NodeId(node), &statuses)) {
            let id = store.id.0;
            objections.push(format!("Store {id} has no leader, and may still need node {node}."));
        }
        objections.extend(super::archive::data_loss_warnings(&self.parts.directory, node));
        let mut steps = Vec::new();
        if view.domain.voters.contains(&NodeId(node)) {
            steps.push(
                "another node replaces it as a voter for the configuration database".to_owned(),
            );
        }
        for store in view.stores.iter().filter(|store| store.replicas.contains(&NodeId(node))) {
            let id = store.id.0;
            steps.push(format!(
                "store {id} gets a replica on another node instead, if one is available"
            ));
            if store.home == NodeId(node) {
                steps.push(format!("store {id} gets another home node"));
            }
        }
        (objections, steps)
    }
}
