//! Holds joining nodes until an administrator approves them, if the setting `cluster.confirm_joins`
//! is enabled. A stolen invite code alone is then not enough to join.

use std::net::SocketAddr;

use posthouse_api_types::WaitingNode;
use posthouse_cluster::{
    Timestamp,
    ca::public_key_hash,
    join::{InviteId, JoinRefusal, JoinRequest},
};
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusedError, key};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Cluster, api::to_cluster_error};
use crate::interface::ClusterError;

/// The directory's key space for nodes that await approval. It has one entry per invite, which
/// expires with the invite.
const PENDING_JOIN_SPACE: &str = "joining";
/// The number of bytes of the key hash that administrators compare.
const FINGERPRINT_BYTES: usize = 16;

/// The first node that sent a join request with an invite.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct InviteClaim {
    host: String,
    /// The source IP address of the join request.
    from: String,
    fingerprint: String,
    since: Timestamp,
    let_in: bool,
}

/// Formats the fingerprint that administrators compare: the start of the node's key hash, in groups
/// of four hex digits.
fn fingerprint(public_key: &[u8]) -> String {
    let hash = public_key_hash(public_key);
    let pairs: Vec<String> =
        hash[..FINGERPRINT_BYTES].iter().map(|byte| format!("{byte:02x}")).collect();
    pairs.chunks(2).map(|four| four.concat()).collect::<Vec<_>>().join(" ")
}

impl Cluster {
    fn claim(&self, invite: &InviteId) -> Option<InviteClaim> {
        let text = self.parts.directory.ephemeral(PENDING_JOIN_SPACE, invite)?;
        serde_json::from_slice(&text).ok()
    }

    /// Returns the node that is waiting for approval with this invite.
    pub(super) fn pending_node(&self, invite: &InviteId) -> Option<WaitingNode> {
        let claim = self.claim(invite).filter(|claim| !claim.let_in)?;
        let InviteClaim { host, from, fingerprint, since, .. } = claim;
        Some(WaitingNode { host, from, fingerprint, since: since.0 })
    }

    /// Checks whether a node that has proved the invite secret may join now. The first node that
    /// uses the invite is recorded for administrators to approve.
    pub(super) async fn check_approval(
        &self,
        invite: &InviteId,
        request: &JoinRequest,
        from: SocketAddr,
    ) -> Result<(), JoinRefusal> {
        let directory = &self.parts.directory;
        let invites = directory.invites();
        let open = invites.iter().find(|known| known.id == *invite && known.is_open());
        let needs_approval =
            directory.setting(key::CLUSTER_CONFIRM_JOINS).is_some_and(|set| set == "true");
        // An invite that is not open skips this check. The join itself then reports why the invite
        // is unusable, or lets the node that already used the invite retry.
        let Some(open) = open.filter(|_| needs_approval) else { return Ok(()) };
        let now = self.parts.env.clock.now();
        if open.expires <= now {
            return Err(JoinRefusal::Expired);
        }
        let own = fingerprint(&request.public_key);
        let claim = match self.claim(invite) {
            Some(claim) => claim,
            None => {
                let claim = InviteClaim {
                    host: request.host.clone(),
                    from: from.ip().to_string(),
                    fingerprint: own.clone(),
                    since: now,
                    let_in: false,
                };
                let actor = Actor::System(format!("join of {}", request.host));
                match self.save_claim(actor, *invite, &claim, open.expires, true).await {
                    Ok(()) => {
                        tracing::info!(target: "security", host = request.host, %from,
                            "a node is waiting for approval to join");
                        claim
                    }
                    // Another node claimed the invite first. The next attempt finds out which one.
                    Err(ChangeError::Refused(ChangeRefusedError::Exists)) => {
                        return Err(JoinRefusal::NotNow(
                            "another node is requesting to join with the same invite code".into(),
                        ));
                    }
                    Err(error) => return Err(JoinRefusal::NotNow(error.to_string())),
                }
            }
        };
        match (claim.fingerprint == own, claim.let_in) {
            (true, true) => Ok(()),
            (true, false) => Err(JoinRefusal::Unconfirmed(own)),
            (false, _) => {
                tracing::warn!(target: "security", host = request.host, %from, first = claim.host,
                    "a second node requested to join with the same invite code");
                Err(JoinRefusal::Claimed(format!("{} at {}", claim.host, claim.from)))
            }
        }
    }

    async fn save_claim(
        &self,
        actor: Actor,
        invite: InviteId,
        claim: &InviteClaim,
        expires: Timestamp,
        only_new: bool,
    ) -> Result<(), ChangeError> {
        let value = serde_json::to_vec(claim).ok();
        let (space, key) = (PENDING_JOIN_SPACE.to_owned(), invite.to_vec());
        let change = Change::PutEphemeral { space, key, value, expires, only_new };
        self.parts.directory.change(actor, change).await
    }

    /// Approves the node that is waiting with an invite, provided that it has the fingerprint that
    /// the administrator saw.
    pub(super) async fn approve_join(
        &self,
        actor: Actor,
        invite: Uuid,
        expected_fingerprint: &str,
    ) -> Result<(), ClusterError> {
        let id = invite.into_bytes();
        let invites = self.parts.directory.invites();
        let open = invites.iter().find(|known| known.id == id && known.is_open());
        let claim = self.claim(&id);
        let (Some(open), Some(claim)) = (open, claim) else {
            return Err(ClusterError::NotFound("pending join request for this invite".into()));
        };
        if claim.fingerprint != expected_fingerprint {
            let text =
                format!("the node awaiting approval has the fingerprint {}", claim.fingerprint);
            return Err(ClusterError::Refused(text));
        }
        let claim = InviteClaim { let_in: true, ..claim };
        self.save_claim(actor, id, &claim, open.expires, false).await.map_err(to_cluster_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_has_eight_groups_of_four_digits() {
        let shown = fingerprint(b"a key");
        assert_eq!(shown.split(' ').map(str::len).collect::<Vec<_>>(), [4; 8]);
        assert_ne!(shown, fingerprint(b"another key"));
    }
}
