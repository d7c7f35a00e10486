//! Gives disconnected accounts their own directory entries back, if a new connection has created
//! disabled twins for those entries.

use std::time::Duration;

use posthouse_accounts::{AdminContext, Administrator, links};
use posthouse_directory::{Actor, Rights};
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};

const INTERVAL: Duration = Duration::from_secs(15);

/// Runs on the leader of the domain group until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let mut job = Job::every(INTERVAL, &parts.env).only_on_leader(
        Leadership::WithQuorum,
        &parts.directory,
        parts.node,
    );
    let actor = Actor::System("directory synchronisation".to_owned());
    let context = AdminContext {
        directory: parts.directory.clone(),
        auth: parts.auth.clone(),
        stores: parts.stores.clone(),
        env: parts.env.clone(),
        caller: Administrator { actor, rights: Rights::Full, domain_scope: None },
    };
    while job.next_run().await {
        let problems = links::link_reconnected(&context).await;
        if let Some(problem) = problems.unwrap_or_else(|error| vec![error.to_string()]).first() {
            fail_run(problem);
        }
    }
}
