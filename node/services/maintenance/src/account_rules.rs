//! Applies the account rules to domains and addresses, and moves mailboxes to their sites.

use std::time::Duration;

use posthouse_accounts::sites::schedule::due_moves;
use posthouse_directory::{Actor, Change, ChangeError, RuleWatch};
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};

/// The interval at which a node checks whether it has become the leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The delay after which all users are evaluated again, once a change has been refused.
const RETRY_DELAY: Duration = Duration::from_mins(10);
const MOVE_INTERVAL: Duration = Duration::from_secs(30);

/// Applies the rules until the future is dropped. A new leader begins with all users, because the
/// previous one may have left some.
pub(super) async fn apply(parts: NodeState) {
    let (directory, clock) = (&parts.directory, &parts.env.clock);
    let (mut watch, mut retry_at) = (None, None);
    let mut job = Job::every(CHECK_INTERVAL, &parts.env)
        .start_immediately()
        .wake_on(directory.updates(), RuleWatch::is_relevant);
    while job.next_run().await {
        if !Leadership::WithQuorum.is_held(directory, parts.node) {
            watch = None;
            job.stand_by();
            continue;
        }
        if retry_at.take_if(|at: &mut Duration| *at <= clock.monotonic()).is_some() {
            watch = None;
        }
        let affected = watch.get_or_insert_with(|| RuleWatch::new(directory)).take_affected();
        if let Err(error) = directory.accept_retention().await {
            watch = None;
            fail_run(error);
        } else if affected.is_empty() {
            job.keep_last_result();
        } else if let Err(error) = directory.apply_account_rules(affected).await {
            let is_refused = matches!(error, ChangeError::Refused(_));
            let delay = if is_refused { RETRY_DELAY } else { Duration::ZERO };
            retry_at = Some(clock.monotonic() + delay);
            fail_run(error);
        }
    }
}

/// Queues the scheduled moves until the future is dropped.
pub(super) async fn move_mailboxes(parts: NodeState) {
    let actor = Actor::System("site move schedule".to_owned());
    let mut job = Job::every(MOVE_INTERVAL, &parts.env).only_on_leader(
        Leadership::WithQuorum,
        &parts.directory,
        parts.node,
    );
    while job.next_run().await {
        let (directory, by) = (parts.directory.clone(), actor.clone());
        match tokio::task::spawn_blocking(move || due_moves(&directory, &by)).await {
            Ok(moves) if moves.is_empty() => job.keep_last_result(),
            Ok(moves) => {
                if let Err(error) = parts.directory.change(actor.clone(), Change::All(moves)).await
                {
                    fail_run(error);
                }
            }
            Err(error) => fail_run(error),
        }
    }
}
