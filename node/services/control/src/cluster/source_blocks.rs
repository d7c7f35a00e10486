//! Blocks the users that an external directory shuts out while this node has no quorum, and so does
//! not receive the results of the leader's sync. It lifts such a block if the user is enabled again.
//! New passwords are applied in the same way.

use std::{collections::HashMap, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use posthouse_auth::{Block, BlockKind};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountState, Actor, Feature, SourceId, SourcePassword, SourceSpec, key,
};
use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_sources::{ReportedState, StateQuery, StateReader};

use super::Cluster;

/// How often the job checks whether a read is needed.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Reads the sources at the interval of their sync, while this node has no quorum or has blocks
/// that the sync has not confirmed.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let parts = &cluster.parts;
    let mut readers: HashMap<SourceId, StateReader> = HashMap::new();
    let mut due = Duration::ZERO;
    let mut job = Job::every(POLL_INTERVAL, &parts.env);
    while job.next_run().await {
        let query = query(parts);
        if !query.changed && query.accounts.is_empty() {
            readers.clear();
            continue;
        }
        if parts.env.clock.monotonic() < due {
            job.keep_last_result();
            continue;
        }
        for spec in parts.directory.ldap_sources().into_iter().filter(|spec| spec.enabled) {
            let reader = readers.entry(spec.id).or_default();
            if let Err(error) = check_source(parts, &spec, reader, &query).await {
                fail_run(format!("directory connection {}: {error:#}", spec.name));
            }
        }
        let interval = Duration::from_secs(parts.directory.integer(key::SOURCE_INTERVAL));
        due = parts.env.clock.monotonic() + interval;
    }
}

fn query(parts: &NodeState) -> StateQuery {
    let directory = &parts.directory;
    let blocks = parts.auth.blocks().list();
    let in_force =
        blocks.iter().filter(|block| block.lifted_by.is_none() && report_time(block).is_some());
    StateQuery {
        changed: directory.read_only_reason().is_some(),
        accounts: in_force.map(|block| block.account).collect(),
    }
}

async fn check_source(
    parts: &NodeState,
    spec: &SourceSpec,
    reader: &mut StateReader,
    query: &StateQuery,
) -> Result<()> {
    let password = parts.auth.bind_password(spec).context("cannot decrypt the bind password")?;
    let states = reader.read(&parts.directory, spec, &password, query).await?;
    let actor = Actor::System(format!("sync of source {}", spec.name));
    let blocks = parts.auth.blocks();
    let mut updates = Vec::new();
    for state in states {
        let known = blocks.of(state.account);
        if let Some(password) = new_password(parts, &state).filter(|_| query.changed) {
            let kind = BlockKind::NewPassword { password };
            updates.push(parts.auth.new_block(state.account, kind, actor.clone()));
        }
        if needs_block(&state, &known) && is_admitted(parts, state.account) {
            let kind = BlockKind::DisabledInSource { changed: state.changed };
            updates.push(parts.auth.new_block(state.account, kind, actor.clone()));
        }
        let outdated = known.into_iter().filter(|block| supersedes(&state, block));
        updates.extend(outdated.map(|block| Block { lifted_by: Some(actor.clone()), ..block }));
    }
    Ok(blocks.merge(updates).await?)
}

/// Returns whether the replicated directory still admits a user with every credential.
pub(super) fn is_admitted(parts: &NodeState, id: AccountId) -> bool {
    parts.directory.replicated_account(id).is_some_and(|account| {
        account.state == AccountState::Enabled
            && !account.has_left(parts.env.clock.now())
            && parts.directory.source_access(id).missing_since.is_none()
    })
}

/// Returns the record of a user's password if the report changes it.
fn new_password(parts: &NodeState, state: &ReportedState) -> Option<SourcePassword> {
    let known = parts.auth.source_access(state.account).password?;
    let read =
        SourcePassword::after_read(Some(known), state.password_set?, parts.env.clock.now(), true);
    (read != known && parts.directory.supports(Feature::AccountStates)).then_some(read)
}

/// Returns the change time of the entry that caused a block, if a source caused it. An entry
/// without that time counts as the oldest possible.
fn report_time(block: &Block) -> Option<Timestamp> {
    match block.kind {
        BlockKind::DisabledInSource { changed } => Some(changed.unwrap_or(Timestamp(0))),
        BlockKind::Disable { .. } | BlockKind::SignOut { .. } | BlockKind::NewPassword { .. } => {
            None
        }
    }
}

/// Returns whether a report disables the user and is news. A report whose block has been lifted is
/// not, so a lagging server cannot restore the block.
fn needs_block(state: &ReportedState, known: &[Block]) -> bool {
    let covers = |block: &Block| {
        report_time(block).is_some_and(|at| {
            block.lifted_by.is_none() || state.changed.is_some_and(|changed| changed <= at)
        })
    };
    state.is_disabled && !known.iter().any(covers)
}

/// Returns whether a report ends a block. A lagging server, which has not seen the user disabled
/// yet, reports an earlier change time.
fn supersedes(state: &ReportedState, block: &Block) -> bool {
    let is_newer = |at: Timestamp| state.changed.is_none_or(|changed| changed >= at);
    !state.is_disabled && report_time(block).is_some_and(is_newer)
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{AccountId, new_id};

    use super::*;

    #[test]
    fn only_newer_reports_impose_or_lift_a_block() {
        let account = AccountId(new_id());
        let actor = Actor::System("test".to_owned());
        let reported = Block {
            id: new_id(),
            account,
            kind: BlockKind::DisabledInSource { changed: Some(Timestamp(10)) },
            actor: actor.clone(),
            host: String::new(),
            at: Timestamp(0),
            lifted_by: None,
        };
        let lifted = Block { lifted_by: Some(actor), ..reported.clone() };
        let manual =
            Block { kind: BlockKind::Disable { reason: String::new() }, ..reported.clone() };
        for (block, is_disabled, changed, imposes, lifts) in [
            (&reported, true, Some(20), false, false),
            (&reported, false, Some(5), false, false),
            (&reported, false, Some(20), false, true),
            (&reported, false, None, false, true),
            (&lifted, true, Some(10), false, false),
            (&lifted, true, Some(20), true, false),
            (&lifted, true, None, true, false),
            (&manual, true, Some(20), true, false),
            (&manual, false, Some(20), false, false),
        ] {
            let state = ReportedState {
                account,
                is_disabled,
                password_set: None,
                changed: changed.map(Timestamp),
            };
            let outcome =
                (needs_block(&state, std::slice::from_ref(block)), supersedes(&state, block));
            assert_eq!(outcome, (imposes, lifts), "{state:?} {block:?}");
        }
    }
}
