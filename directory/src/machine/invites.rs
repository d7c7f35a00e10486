//! Applies changes to invitations, and admits the nodes that use them.

use super::{
    context::{CommandContext, CommandResult},
    metadata::{self, MetadataKey},
    nodes, rows,
};
use crate::{
    ChangeRefusedError, Invite, InviteId, InviteUse, JoinInfo, JoinedNode, MembershipState,
    NodeInfo, StoreId, StoreInfo, key, name,
};

/// The maximum number of stored invitations. Beyond it, used, revoked and expired invitations are
/// evicted, oldest first.
const MAX_INVITES: usize = 1_000;
/// The maximum length of a verifier, in bytes.
const MAX_VERIFIER_LEN: usize = 256;

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

impl CommandContext<'_> {
    /// Applies [`crate::Change::PutInvite`].
    pub(super) fn put_invite(&mut self, mut invite: Invite) -> CommandResult<()> {
        if rows::invite(self.db, &invite.id)?.is_some() {
            return Err(ChangeRefusedError::Exists.into());
        }
        if invite.verifier.is_empty() || invite.verifier.len() > MAX_VERIFIER_LEN {
            return Err(invalid("the verifier of an invitation must be 1 to 256 bytes long").into());
        }
        if let Some(host) = &invite.host {
            let normal =
                name::domain(host).ok_or_else(|| ChangeRefusedError::BadName(host.clone()))?;
            invite.host = Some(normal);
        }
        (invite.created, invite.used, invite.revoked) = (self.at, None, false);
        self.evict_old_invites()?;
        self.audit(match &invite.host {
            Some(host) => format!("invited {host} to join the cluster"),
            None => "invited a node to join the cluster".to_owned(),
        });
        self.write_invite(&invite)
    }

    fn write_invite(&mut self, invite: &Invite) -> CommandResult<()> {
        self.effect.configuration = true;
        Ok(rows::put(self.db, "invite", invite.id.as_slice(), invite)?)
    }

    fn evict_old_invites(&mut self) -> CommandResult<()> {
        let sql = "select count(*) from invite";
        let number: i64 = self.db.prepare_cached(sql)?.query_row([], |row| row.get(0))?;
        if number.unsigned_abs() < MAX_INVITES as u64 {
            return Ok(());
        }
        let mut all: Vec<Invite> = rows::all(self.db, "invite")?;
        let open = |invite: &Invite| invite.expires > self.at && invite.is_open();
        all.sort_by_key(|invite| (open(invite), invite.expires, invite.id));
        let surplus = all.len() + 1 - MAX_INVITES;
        for invite in all.iter().take(surplus) {
            if open(invite) {
                return Err(invalid(format!(
                    "the limit of {MAX_INVITES} open invitations has been reached"
                ))
                .into());
            }
            self.db.prepare_cached("delete from invite where id = ?")?.execute([invite.id])?;
        }
        Ok(())
    }

    /// Applies [`crate::Change::RevokeInvite`].
    pub(super) fn revoke_invite(&mut self, id: &InviteId) -> CommandResult<()> {
        let mut invite = rows::invite(self.db, id)?.ok_or(ChangeRefusedError::InviteUnknown)?;
        if let Some(used) = &invite.used {
            return Err(ChangeRefusedError::InviteUsed(used.node).into());
        }
        if !invite.revoked {
            invite.revoked = true;
            self.audit("revoked an invitation");
            self.write_invite(&invite)?;
        }
        Ok(())
    }

    /// Applies [`crate::Change::Join`].
    pub(super) fn join(&mut self, join: JoinInfo) -> CommandResult<()> {
        let mut invite =
            rows::invite(self.db, &join.invite)?.ok_or(ChangeRefusedError::InviteUnknown)?;
        if let Some(used) = &invite.used {
            return self.repeat_join(used, &join);
        }
        if invite.revoked {
            return Err(ChangeRefusedError::InviteRevoked.into());
        }
        if invite.expires <= self.at {
            return Err(ChangeRefusedError::InviteExpired.into());
        }
        let mut node = NodeInfo {
            id: 0,
            host: join.host,
            site: join.site,
            links: join.links,
            key: join.key,
            state: MembershipState::Active,
            version: join.version,
            level: join.level,
            joined: self.at,
            removed: None,
        };
        nodes::validate_node(&mut node)?;
        if node.key.is_empty() || node.links.is_empty() || node.site.is_empty() {
            return Err(invalid("a joining node must have a key, a site and an address").into());
        }
        if invite.host.as_ref().is_some_and(|host| *host != node.host) {
            return Err(ChangeRefusedError::InviteHost(invite.host.unwrap_or_default()).into());
        }
        let agreed = metadata::level(self.db)?;
        if node.level < agreed {
            let reason = format!(
                "the joining node supports only level {}; install a newer version on it",
                node.level
            );
            return Err(ChangeRefusedError::BadLevel { level: agreed, reason }.into());
        }
        self.check_identity(&node)?;
        node.id = metadata::allocate_id(self.db, MetadataKey::LastNode, "node")?;
        let store = StoreId(metadata::allocate_id(self.db, MetadataKey::LastStore, "store")?);
        self.write_node(&node)?;
        let wanted = self.default_replicas()?;
        self.write_store(&StoreInfo {
            id: store,
            home: node.id,
            replicas: vec![node.id],
            wanted,
            retired: false,
        })?;
        let key = node.key.clone();
        invite.used = Some(InviteUse { node: node.id, store, key, at: self.at });
        self.write_invite(&invite)?;
        self.audit(format!(
            "{} joined as node {} at site {} and is the home node of store {}",
            node.host, node.id, node.site, store.0
        ));
        self.resize_independent_branch(&node.site)?;
        self.effect.joined = Some(JoinedNode { node: node.id, store });
        Ok(())
    }

    /// Handles a retry by the node that already used the invitation but did not receive the
    /// response.
    fn repeat_join(&mut self, used: &InviteUse, join: &JoinInfo) -> CommandResult<()> {
        if used.key != join.key {
            return Err(ChangeRefusedError::InviteUsed(used.node).into());
        }
        self.require_member(used.node)?;
        self.effect.joined = Some(JoinedNode { node: used.node, store: used.store });
        Ok(())
    }

    /// Returns the number of replicas of a new store.
    pub(super) fn default_replicas(&self) -> CommandResult<u8> {
        let wanted = u8::try_from(rows::setting_value::<u64>(self.db, key::CLUSTER_REPLICAS)?)
            .unwrap_or(u8::MAX);
        Ok(wanted.clamp(1, StoreInfo::MAX_REPLICAS))
    }
}
