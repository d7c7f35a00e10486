//! Replicates bodies before the command that references them is proposed.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::{
    StreamExt,
    future::{Either, join_all, select},
    stream::FuturesUnordered,
};
use posthouse_cluster::{Group, NodeId, Timestamp};
use tokio::sync::oneshot;

use super::Store;
use crate::{BodyHash, StoreError};

impl Store {
    /// Sends bodies to all replicas concurrently. Returns when each body is durable on this node,
    /// on a quorum of the voters and on the synchronous learners. The remaining transfers continue
    /// in the background.
    pub(super) async fn stage(
        &self,
        staged: Vec<(BodyHash, Bytes)>,
        at: Timestamp,
    ) -> Result<(), StoreError> {
        if staged.is_empty() {
            return Ok(());
        }
        let members = self.inner.group.members();
        let me = self.inner.node;
        let peers: Vec<NodeId> =
            members.voters.union(&members.learners).copied().filter(|node| *node != me).collect();
        let each = staged.into_iter().map(|body| self.stage_one(body, at, &members.voters, &peers));
        futures_util::future::try_join_all(each).await.map(drop)
    }

    async fn stage_one(
        &self,
        (hash, body): (BodyHash, Bytes),
        at: Timestamp,
        voters: &BTreeSet<NodeId>,
        peers: &[NodeId],
    ) -> Result<(), StoreError> {
        let synchronous = self.inner.group.synchronous_learners();
        let (mut remote, mut learners) = (FuturesUnordered::new(), Vec::new());
        for node in peers {
            let done = self.stage_at(*node, (hash, body.clone()), at);
            if voters.contains(node) {
                remote.push(done);
            } else if synchronous.contains(node) {
                learners.push((*node, done));
            }
        }
        self.inner.bodies.put(hash, body, at).await?;
        // The local copy counts towards the quorum only if this node is a voter, which a leader
        // always is.
        let mut acks = usize::from(voters.contains(&self.inner.node));
        let needed = voters.len() / 2 + 1;
        while acks < needed {
            match remote.next().await {
                Some(stored) => acks += usize::from(stored.unwrap_or(false)),
                None => {
                    let text = format!("{acks} of {needed} replicas have the message on disk");
                    return Err(StoreError::Unavailable(text));
                }
            }
        }
        join_all(learners.into_iter().map(|(node, done)| async move {
            let timeout = self.inner.env.clock.sleep(Group::SYNCHRONOUS_TIMEOUT);
            if let Either::Right(_) = select(done, timeout).await {
                self.inner.group.report_slow_learner(node);
            }
        }))
        .await;
        Ok(())
    }

    /// Sends a body to one replica. The transfer continues even if the receiver is dropped.
    fn stage_at(
        &self,
        node: NodeId,
        body: (BodyHash, Bytes),
        at: Timestamp,
    ) -> oneshot::Receiver<bool> {
        let (done, outcome) = oneshot::channel();
        if self.inner.peers.is_unreachable(node) {
            // An unreachable node is skipped. It fetches its missing bodies when it returns.
            let _ = done.send(false);
            return outcome;
        }
        let (peers, id) = (self.inner.peers.clone(), self.inner.id);
        let send = async move {
            let stored = peers.stage(node, id, body, at).await;
            if let Err(error) = &stored {
                metrics::counter!("posthouse_store_unstaged_bodies_total").increment(1);
                tracing::debug!(target: "debug", store = id.0, %error,
                    "cannot send a message body to a replica");
            }
            // The caller may already have a quorum and have stopped waiting.
            let _ = done.send(stored.is_ok());
        };
        self.inner.env.spawner.spawn("store-stage", Box::pin(send));
        outcome
    }
}
