//! The upkeep of team inboxes. Each node handles the stores that it leads.

use std::time::Duration;

use posthouse_jobs::{Job, NodeState, fail_run};
use posthouse_mailbox::team::Upkeep;

const ASSIGNMENT_INTERVAL: Duration = Duration::from_secs(5 * 60);
const NOTE_INTERVAL: Duration = Duration::from_hours(24);

/// Unassigns the conversations of former members. It runs until the future is dropped.
pub(super) async fn release_assignments(parts: NodeState) {
    let mut job = Job::every(ASSIGNMENT_INTERVAL, &parts.env);
    while job.next_run().await {
        // Without a quorum, this node may not know a new member yet.
        if !parts.directory.has_quorum() {
            continue;
        }
        for inbox in team_inboxes(&parts).await {
            inbox.release_assignments().await.unwrap_or_else(fail_run);
        }
    }
}

/// Erases the notes of deleted conversations. It runs until the future is dropped.
pub(super) async fn erase_notes(parts: NodeState) {
    let mut job = Job::every(NOTE_INTERVAL, &parts.env);
    while job.next_run().await {
        let expiry_time = parts.directory.clock_status().expiry_time_for(Upkeep::ORPHAN_RETENTION);
        for inbox in team_inboxes(&parts).await {
            inbox.erase_orphaned_notes(expiry_time).await.unwrap_or_else(fail_run);
        }
    }
}

async fn team_inboxes(NodeState { directory, stores, .. }: &NodeState) -> Vec<Upkeep<'_>> {
    let mut all = Vec::new();
    for store in stores.led_stores() {
        match Upkeep::all_in_store(directory, stores, store).await {
            Ok(found) => all.extend(found),
            Err(error) => fail_run(error),
        }
    }
    all
}
