//! The job that records departures and runs their steps.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use posthouse_calendar::CalendarService;
use posthouse_directory::{
    AccountEntry, AccountId, AccountStateView, Actor, ChangeError, ChangeRefusedError, Directory,
    DirectoryUpdate, DocumentKey, DocumentSpace, Feature, Rights,
};
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};

use super::{departures, steps};
use crate::{AccountError, AdminContext, Administrator};

/// Entries expire and periods end without a directory update.
const FULL_PASS_INTERVAL: Duration = Duration::from_mins(1);

/// Runs the job on the leader until the future is dropped. Between full passes, it looks only at the
/// accounts that have changed.
pub async fn run(parts: NodeState, calendar: Arc<CalendarService>) {
    let NodeState { directory, env, node, .. } = &parts;
    let context = job_context(&parts);
    let mut updates = directory.updates();
    let mut job = Job::every(FULL_PASS_INTERVAL, env)
        .start_immediately()
        .wake_on(directory.updates(), is_relevant)
        .only_on_leader(Leadership::WithQuorum, directory, *node);
    let mut next_full_pass = Duration::ZERO;
    while job.next_run().await {
        if !is_active(directory) {
            continue;
        }
        let mut changed = BTreeSet::new();
        while !updates.is_empty() {
            match updates.try_recv() {
                Ok(DirectoryUpdate::Account(id)) => _ = changed.insert(id),
                Ok(update) if !is_policy_change(&update) => {}
                // Updates were missed, or the policy has changed.
                Ok(_) | Err(_) => next_full_pass = Duration::ZERO,
            }
        }
        if env.clock.monotonic() >= next_full_pass {
            next_full_pass = env.clock.monotonic() + FULL_PASS_INTERVAL;
            changed = candidates(directory);
        } else if changed.is_empty() {
            job.keep_last_result();
        }
        if let Err(error) = pass(&context, &calendar, &changed).await {
            tracing::warn!(target: "warning", %error, "cannot apply the leaver policy");
            fail_run(error);
        }
    }
}

/// Runs one full pass, whether or not this node is the leader.
pub async fn run_once(
    parts: &NodeState,
    calendar: &Arc<CalendarService>,
) -> Result<(), AccountError> {
    if !is_active(&parts.directory) {
        return Ok(());
    }
    pass(&job_context(parts), calendar, &candidates(&parts.directory)).await
}

fn is_active(directory: &Directory) -> bool {
    directory.supports(Feature::LeaverSteps) && !directory.is_on_standby()
}

fn is_policy_change(update: &DirectoryUpdate) -> bool {
    use DocumentSpace::{LeaverExemption, LeaverSteps};
    matches!(update, DirectoryUpdate::Document(LeaverSteps | LeaverExemption))
}

/// The configuration includes the cluster level.
fn is_relevant(update: &DirectoryUpdate) -> bool {
    matches!(update, DirectoryUpdate::Account(_) | DirectoryUpdate::Configuration)
        || is_policy_change(update)
}

fn job_context(parts: &NodeState) -> AdminContext {
    let NodeState { directory, auth, stores, env, .. } = parts.clone();
    let actor = Actor::System("leaver policy".into());
    let caller = Administrator { actor, rights: Rights::Full, domain_scope: None };
    AdminContext { directory, auth, stores, env, caller }
}

/// Returns the accounts that have a departure, or may need one.
fn candidates(directory: &Directory) -> BTreeSet<AccountId> {
    let may_have_left = |entry: &AccountEntry| {
        let account = entry.view();
        let is_disabled = account.state != AccountStateView::Enabled;
        account.user().is_some_and(|user| is_disabled || user.expires.is_some())
    };
    let mapped = directory.sources().into_iter().flat_map(|one| directory.accounts_of(one.id));
    let recorded = directory.documents(DocumentSpace::Departure, &[]).into_iter();
    let recorded = recorded.filter_map(|(key, _)| AccountId::decode(&key));
    mapped.filter(may_have_left).map(|entry| entry.id()).chain(recorded).collect()
}

/// An account that fails does not hold up the others. The first error is returned at the end.
async fn pass(
    context: &AdminContext,
    calendar: &Arc<CalendarService>,
    accounts: &BTreeSet<AccountId>,
) -> Result<(), AccountError> {
    // This comes first, because a mass change must not wait behind an unreachable mailbox.
    let mut failure = departures::record(context, accounts).await.err().filter(is_failure);
    for id in accounts {
        let result = steps::follow(context, calendar, *id).await;
        failure = failure.or(result.err().filter(is_failure));
    }
    failure.map_or(Ok(()), Err)
}

/// What a concurrent change has overtaken is looked at again in the next full pass.
fn is_failure(error: &AccountError) -> bool {
    use ChangeRefusedError::ConcurrentModification;
    !matches!(error, AccountError::Directory(ChangeError::Refused(ConcurrentModification)))
}
