//! Applies changes to nodes and to the cluster level.

use super::{
    context::{CommandContext, CommandResult},
    mailboxes,
    metadata::{self, MetadataKey},
    replay::Rule,
    rows,
};
use crate::{
    AccountKind, ChangeRefusedError, Feature, ForcedRemoval, MembershipState, NodeInfo, StoreId,
    StoreInfo, name,
};

/// The maximum number of addresses of a node port.
const MAX_LINKS: usize = 16;
/// The maximum length of a node address or version, in bytes.
const MAX_TEXT_LEN: usize = 255;
/// The maximum length of a site name, in bytes.
const MAX_SITE_LEN: usize = 64;
/// The length of a public key hash, in bytes.
const KEY_HASH_LEN: usize = 32;

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

fn is_printable(text: &str, max_len: usize) -> bool {
    text.len() <= max_len && !text.chars().any(char::is_control)
}

/// Validates and normalises the externally supplied fields of a node.
pub(super) fn validate_node(node: &mut NodeInfo) -> Result<(), ChangeRefusedError> {
    node.host =
        name::domain(&node.host).ok_or_else(|| ChangeRefusedError::BadName(node.host.clone()))?;
    node.site = normalise_site(&node.site)?;
    if node.links.len() > MAX_LINKS || !node.links.iter().all(|link| is_valid_link(link)) {
        let text = "a node can have at most 16 addresses, each of the form host:port";
        return Err(invalid(text));
    }
    if !node.key.is_empty() && node.key.len() != KEY_HASH_LEN {
        return Err(invalid("the hash of a public key must be 32 bytes long"));
    }
    if !is_printable(&node.version, MAX_TEXT_LEN) {
        return Err(invalid("the version is too long or contains control characters"));
    }
    i64::try_from(node.id).map(drop).map_err(|_| invalid("the node number is too large"))
}

fn normalise_site(text: &str) -> Result<String, ChangeRefusedError> {
    let site = text.trim();
    match is_printable(site, MAX_SITE_LEN) {
        true => Ok(site.to_owned()),
        false => Err(ChangeRefusedError::BadName(text.chars().take(MAX_SITE_LEN).collect())),
    }
}

fn is_valid_link(link: &str) -> bool {
    let Some((host, port)) = link.rsplit_once(':') else { return false };
    !host.is_empty()
        && is_printable(link, MAX_TEXT_LEN)
        && port.parse::<u16>().is_ok_and(|port| port > 0)
}

impl CommandContext<'_> {
    /// Returns the node, or refuses the change if the node does not exist or was removed.
    pub(super) fn require_member(&self, id: u64) -> CommandResult<NodeInfo> {
        match rows::node(self.db, id)? {
            Some(node) if node.is_member() => Ok(node),
            Some(_) => Err(ChangeRefusedError::NodeRemoved(id).into()),
            None => Err(ChangeRefusedError::NotFound(format!("node {id}")).into()),
        }
    }

    /// Returns all nodes that have not been removed.
    pub(super) fn members(&self) -> CommandResult<Vec<NodeInfo>> {
        let mut nodes: Vec<NodeInfo> = rows::all(self.db, "node")?;
        nodes.retain(NodeInfo::is_member);
        Ok(nodes)
    }

    /// Writes a node without validation or an audit entry.
    pub(super) fn write_node(&mut self, node: &NodeInfo) -> CommandResult<()> {
        metadata::record_id(self.db, MetadataKey::LastNode, node.id)?;
        self.effect.configuration = true;
        let id = i64::try_from(node.id).map_err(|_| invalid("the node number is too large"))?;
        Ok(rows::put(self.db, "node", id, node)?)
    }

    /// Applies [`crate::Change::PutNode`].
    pub(super) fn put_node(&mut self, mut node: NodeInfo) -> CommandResult<()> {
        validate_node(&mut node)?;
        let before = rows::node(self.db, node.id)?;
        if before.as_ref().is_some_and(|before| !before.is_member()) {
            return Err(ChangeRefusedError::NodeRemoved(node.id).into());
        }
        if node.state == MembershipState::Removed {
            return Err(invalid(
                "a node cannot be removed by changing its state; use the command \
                                that removes a node",
            )
            .into());
        }
        self.check_identity(&node)?;
        if node.joined.0 == 0 {
            node.joined = before.as_ref().map_or(self.at, |before| before.joined);
        }
        if before.as_ref() == Some(&node) {
            return Ok(());
        }
        self.audit(format!("node {} is {} at site {}", node.id, node.host, node.site));
        self.write_node(&node)
    }

    /// Refuses a host name or key that belongs to another node.
    pub(super) fn check_identity(&self, node: &NodeInfo) -> CommandResult<()> {
        for other in rows::all::<NodeInfo>(self.db, "node")? {
            if other.id == node.id {
                continue;
            }
            // The key is checked first, because a member that rejoins to obtain a certificate also
            // matches its own host name.
            if !node.key.is_empty() && other.key == node.key {
                return Err(ChangeRefusedError::KeyTaken(other.id).into());
            }
            if other.is_member() && other.host == node.host {
                let host = node.host.clone();
                return Err(ChangeRefusedError::HostTaken { host, node: other.id }.into());
            }
        }
        Ok(())
    }

    /// Applies [`crate::Change::NodeReport`].
    pub(super) fn node_report(
        &mut self,
        id: u64,
        links: Vec<String>,
        key: Option<Vec<u8>>,
        version: String,
        level: u32,
    ) -> CommandResult<()> {
        let before = self.require_member(id)?;
        let agreed = metadata::level(self.db)?;
        if level < agreed {
            let reason = format!(
                "node {id} supports only level {level}, but the cluster is at level {agreed}"
            );
            return Err(ChangeRefusedError::BadLevel { level, reason }.into());
        }
        let mut node = NodeInfo { links, version, level, ..before.clone() };
        node.key = key.unwrap_or(node.key);
        validate_node(&mut node)?;
        self.check_identity(&node)?;
        if node == before {
            return Ok(());
        }
        self.audit(format!(
            "node {id} runs version {} (feature level {level}) and listens on {}",
            node.version,
            node.links.join(", ")
        ));
        if node.key != before.key && !before.key.is_empty() {
            self.audit(format!("node {id} has a new key"));
        }
        self.write_node(&node)
    }

    /// Applies [`crate::Change::SetSite`].
    pub(super) fn set_site(&mut self, id: u64, to: &str) -> CommandResult<()> {
        let mut node = self.require_member(id)?;
        let to = normalise_site(to)?;
        if to.is_empty() {
            return Err(ChangeRefusedError::BadName(to).into());
        }
        if node.site != to {
            self.audit(format!("moved node {id} from site {} to site {to}", node.site));
            let from = std::mem::replace(&mut node.site, to);
            self.write_node(&node)?;
            self.follow_site(&from, &node.site)?;
            self.follow_node_to_site(&node, &from)?;
        }
        Ok(())
    }

    /// Applies [`crate::Change::SetNodeState`].
    pub(super) fn set_node_state(&mut self, id: u64, state: MembershipState) -> CommandResult<()> {
        let mut node = self.require_member(id)?;
        if node.state == state {
            return Ok(());
        }
        let state_name = match state {
            MembershipState::Active => "active",
            MembershipState::Draining => "draining",
            MembershipState::Removed => {
                return Err(invalid(
                    "a node cannot be removed by changing its state; use the \
                                    command that removes a node",
                )
                .into());
            }
        };
        let others = self.members()?;
        let active = |other: &NodeInfo| other.id != id && other.state == MembershipState::Active;
        if state == MembershipState::Draining && !others.iter().any(active) {
            return Err(ChangeRefusedError::LastNode.into());
        }
        node.state = state;
        self.audit(format!("node {id} is {state_name}"));
        self.write_node(&node)
    }

    /// Applies [`crate::Change::SetLevel`].
    pub(super) fn set_level(&mut self, level: u32) -> CommandResult<()> {
        let agreed = metadata::level(self.db)?;
        if level == agreed {
            return Ok(());
        }
        if level < agreed {
            let reason = format!(
                "the cluster is already at level {agreed}, and the level cannot be lowered"
            );
            return Err(ChangeRefusedError::BadLevel { level, reason }.into());
        }
        let mut members = self.members()?;
        if let [only] = members.as_mut_slice() {
            // The only member must be the proposer, so it supports the level that it proposes.
            only.level = only.level.max(level);
            let only = only.clone();
            self.write_node(&only)?;
        }
        let behind: Vec<String> = members
            .iter()
            .filter(|node| node.level < level)
            .map(|node| {
                format!("node {} ({}) supports only level {}", node.id, node.host, node.level)
            })
            .collect();
        if !behind.is_empty() {
            return Err(ChangeRefusedError::BadLevel { level, reason: behind.join(", ") }.into());
        }
        if metadata::get(self.db, MetadataKey::ClusterId)?.is_none() {
            metadata::put(self.db, MetadataKey::ClusterId, self.proposal)?;
        }
        metadata::put(self.db, MetadataKey::Level, u128::from(level))?;
        self.migrate_from(agreed)?;
        self.effect.configuration = true;
        self.audit(format!("raised the cluster's feature level to {level}"));
        Ok(())
    }

    /// Applies [`crate::Change::RemoveNode`].
    pub(super) fn remove_node(&mut self, id: u64, force: bool) -> CommandResult<()> {
        let mut node = match self.require_member(id) {
            Err(super::context::CommandError::Refused(ChangeRefusedError::NodeRemoved(_))) => {
                return Ok(());
            }
            other => other?,
        };
        let members = self.members()?;
        if !members.iter().any(|n| n.id != id && n.state == MembershipState::Active) {
            return Err(ChangeRefusedError::LastNode.into());
        }
        let mut lost = Vec::new();
        for mut store in rows::all::<StoreInfo>(self.db, "store")? {
            if !store.replicas.contains(&id) && store.home != id {
                continue;
            }
            store.replicas.retain(|replica| *replica != id);
            let active = |replica: &&u64| {
                members.iter().any(|n| n.id == **replica && n.state == MembershipState::Active)
            };
            if store.home == id {
                let home = store.replicas.iter().find(active).or(store.replicas.first());
                store.home = home.copied().unwrap_or(id);
            }
            if store.replicas.is_empty() {
                store.retired = true;
                let retained = self.retained_in(store.id)?.len() as u64;
                lost.push((store.id, mailboxes::mailbox_count(self.db, store.id)? + retained));
            }
            self.write_store(&store)?;
        }
        lost.retain(|(_, mailboxes)| *mailboxes > 0);
        if !lost.is_empty() && !force {
            let stores: Vec<String> = lost
                .iter()
                .map(|(store, number)| format!("store {} with {number} mailboxes", store.0))
                .collect();
            return Err(ChangeRefusedError::WouldLoseMailboxes(format!(
                "node {id} ({}) has the only replica of {}: they would be lost",
                node.host,
                stores.join(", ")
            ))
            .into());
        }
        node.state = MembershipState::Removed;
        node.removed = Some(self.at);
        self.write_node(&node)?;
        if force && self.supports(Feature::ForcedRemoval)? {
            let nodes = rows::all::<NodeInfo>(self.db, "node")?;
            let removed_nodes = nodes.iter().filter(|node| !node.is_member()).count();
            self.save_document(ForcedRemoval::KEY, Some(&ForcedRemoval { removed_nodes }))?;
        }
        self.audit(format!("permanently removed node {id} ({})", node.host));
        self.resize_independent_branch(&node.site)?;
        for (store, number) in lost {
            self.audit(format!("store {} was lost with {number} mailboxes", store.0));
            self.reassign_lost_mailboxes(store, &node.site)?;
        }
        Ok(())
    }

    /// Reassigns the mailboxes of a lost store. Each goes to the store in which a move left a copy,
    /// or starts empty in the least loaded store, preferably in `site`.
    fn reassign_lost_mailboxes(&mut self, lost: StoreId, site: &str) -> CommandResult<()> {
        let site = self.has_rule(Rule::AccountSites)?.then_some(site);
        let fallbacks = self.fallback_stores(lost)?;
        self.reassign_retained(lost, &fallbacks)?;
        let sql = "select account from mailbox where store = ? order by account";
        for id in rows::query_ids(self.db, sql, [mailboxes::store_key(lost)?])? {
            let Some(mut account) = rows::account(self.db, id)? else { continue };
            let AccountKind::User(user) = &mut account.kind else { continue };
            user.store = match fallbacks.get(&id) {
                Some(fallback) => Some(*fallback),
                None => self.least_loaded(site)?,
            };
            account.changed = self.at;
            rows::put_account(self.db, &account)?;
            self.effect.accounts.insert(id);
        }
        Ok(())
    }
}
