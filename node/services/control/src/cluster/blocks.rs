//! Passes pending blocks to the reachable nodes, and writes them to the directory once it is
//! writable (decision 52).

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_api_types::format_utc;
use posthouse_auth::{Block, BlockKind};
use posthouse_cluster::{
    NodeId,
    link::Links,
    network::{Network, Service},
};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountState, Change, ChangeError, ChangeRefusedError,
    Directory, SourceState,
};
use posthouse_jobs::{Job, NodeState, fail_run};

use super::{
    Cluster,
    requests::{NodeRequest, REQUEST_TIMEOUT, encode_response},
    source_blocks::is_admitted,
};

const INTERVAL: Duration = Duration::from_secs(2);
/// How long a new password that the sync does not confirm stays in force.
const MAX_REPORT_AGE: Duration = Duration::from_hours(30 * 24);

/// Shares and settles the pending blocks until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let parts = &cluster.parts;
    let blocks = parts.auth.blocks();
    let mut job = Job::every(INTERVAL, &parts.env).start_immediately();
    while job.next_run().await {
        // The exchange comes first, because another node may know that a block was lifted.
        if !blocks.list().is_empty() {
            exchange_blocks(parts, &cluster.links).await;
            if let Err(error) = settle_all(parts).await {
                fail_run(error);
            }
        }
        if let Err(error) = blocks.remove_settled().await {
            fail_run(error);
        }
    }
}

/// Exchanges the pending blocks with all reachable members. Returns the host names of the members
/// that have not stored them.
pub async fn exchange_blocks(parts: &NodeState, links: &Links) -> Vec<String> {
    let mut others = parts.directory.nodes();
    others.retain(|node| node.is_member() && node.id != parts.node);
    let exchanges = others.into_iter().map(|node| async move {
        exchange_with(parts, links, NodeId(node.id)).await.is_none().then_some(node.host)
    });
    join_all(exchanges).await.into_iter().flatten().collect()
}

async fn exchange_with(parts: &NodeState, links: &Links, node: NodeId) -> Option<()> {
    if !links.peers().iter().any(|peer| peer.node == node && peer.reachable) {
        return None;
    }
    let blocks = parts.auth.blocks();
    let request = serde_json::to_vec(&NodeRequest::Blocks(blocks.list())).ok()?;
    let response =
        links.request(node, Service::NODE, request.into(), REQUEST_TIMEOUT).await.ok()?;
    let received = serde_json::from_slice(&response).ok()?;
    // The job saves the blocks again, and reports a failure.
    let _ = blocks.merge(received).await;
    Some(())
}

impl Cluster {
    /// Handles [`NodeRequest::Blocks`].
    pub(super) async fn merge_blocks(&self, received: Vec<Block>) -> Result<Bytes, String> {
        let blocks = self.parts.auth.blocks();
        blocks.merge(received).await.map_err(|error| error.to_string())?;
        encode_response(&blocks.list())
    }
}

/// Writes the pending blocks to the directory if it is writable. A block that the directory refuses
/// stays in force, and does not hold up the others.
async fn settle_all(parts: &NodeState) -> Result<()> {
    if !parts.directory.has_quorum() {
        return Ok(());
    }
    parts.directory.catch_up().await?;
    let blocks = parts.auth.blocks();
    let mut outcome = Ok(());
    for block in blocks.list() {
        if blocks.is_settled(&block) {
            continue;
        }
        let Some(mut changes) = effect(parts, &block) else { continue };
        let text = describe_block(&parts.directory, &block);
        changes.extend([block.settle(), Change::Audit(text.clone())]);
        match parts.directory.change(block.actor.clone(), Change::All(changes)).await {
            Ok(()) | Err(ChangeError::Refused(ChangeRefusedError::Exists)) => {}
            Err(ChangeError::Refused(refusal)) => outcome = Err(refusal).context(text),
            Err(error) => return Err(error.into()),
        }
    }
    outcome
}

/// Returns the changes that take the place of a block, or `None` if it must stay pending.
fn effect(parts: &NodeState, block: &Block) -> Option<Vec<Change>> {
    let account = parts.directory.replicated_account(block.account);
    let Some(account) = account.filter(|_| block.lifted_by.is_none()) else {
        return Some(Vec::new());
    };
    match &block.kind {
        BlockKind::Disable { .. } if can_never_sign_in(&account) => Some(Vec::new()),
        BlockKind::Disable { reason } => {
            let state = AccountState::Disabled(reason.clone());
            Some(vec![Change::SetState { account: account.id, state }])
        }
        BlockKind::SignOut { epoch } => Some(vec![parts.auth.sign_out_change(account.id, *epoch)?]),
        // Only the sync writes the state that a source reports. It reads only changed entries, so
        // it would not correct an outdated report.
        BlockKind::DisabledInSource { .. } => (!is_admitted(parts, account.id)).then(Vec::new),
        BlockKind::NewPassword { password } => {
            let stored = parts.directory.source_access(account.id).password;
            let is_synchronised =
                stored.is_none_or(|one| one.changes >= password.changes || one.set == password.set);
            // The report of a lagging server is never confirmed.
            let is_outdated = parts.env.clock.now().since(block.at) > MAX_REPORT_AGE;
            (is_synchronised || is_outdated).then(Vec::new)
        }
    }
}

/// Returns whether the account has become a shared mailbox, which disabling would turn into a user.
fn can_never_sign_in(account: &Account) -> bool {
    account.is_shared_mailbox() && account.origin == AccountOrigin::Local
}

/// Describes a block for the audit log and the findings.
pub fn describe_block(directory: &Directory, block: &Block) -> String {
    let name = account_name(directory, block.account);
    let action = match &block.kind {
        BlockKind::Disable { reason } => format!("blocked {name} ({reason})"),
        BlockKind::DisabledInSource { .. } => {
            format!("blocked {name} ({})", SourceState::Disabled.reason())
        }
        BlockKind::SignOut { .. } => format!("signed out {name}"),
        BlockKind::NewPassword { .. } => {
            format!("signed out {name} (new password in the directory)")
        }
    };
    let text = format!("{} {action} at {} without a quorum", block.host, format_utc(block.at.0));
    match &block.lifted_by {
        None => text,
        Some(actor) => {
            format!("{text}; lifted by {}", actor.describe(|id| account_name(directory, id)))
        }
    }
}

fn account_name(directory: &Directory, id: AccountId) -> String {
    let address = directory.account(id).and_then(|account| directory.address_of(&account));
    address.unwrap_or_else(|| format!("account {}", id.0))
}
