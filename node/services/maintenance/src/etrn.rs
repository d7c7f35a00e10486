//! Polls other servers for queued mail with ETRN. Each server is polled once per interval for the
//! whole cluster.

use std::{sync::Arc, time::Duration};

use posthouse_collection::schedule::PollSchedule;
use posthouse_directory::{Actor, Change, EtrnServer};
use posthouse_jobs::{Job, NodeState, fail_run};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The lease of a daily poll outlasts the longest day, which has 25 hours.
const DAILY_LEASE: Duration = Duration::from_secs(26 * 3600);
/// The ephemeral space in the directory that holds the lease for each polled server.
const POLL_LEASE_SPACE: &str = "pickup";

/// Polls the configured servers until `stop` is cancelled.
pub(super) async fn run(parts: NodeState, mail: Arc<posthouse_mta::Mta>, stop: CancellationToken) {
    let mut job = Job::every(CHECK_INTERVAL, &parts.env).stop_between_runs(stop);
    while job.next_run().await {
        let mut servers = parts.directory.get_all::<EtrnServer>();
        servers.retain(|(_, poll)| is_active_now(&parts, poll));
        let mut is_waiting = !servers.is_empty();
        for (id, poll) in servers {
            if try_acquire_lease(&parts, id, &poll).await {
                is_waiting = false;
                send_etrn(&mail, poll).await;
            }
        }
        if is_waiting {
            job.keep_last_result();
        }
    }
}

async fn send_etrn(mail: &posthouse_mta::Mta, poll: EtrnServer) {
    let host = poll.server.host.clone();
    let result = mail.poll_etrn(poll).await;
    match result.problem.as_str() {
        "" => tracing::info!(target: "mail", host, "requested queued mail with ETRN"),
        problem => {
            tracing::warn!(target: "warning", "ETRN request to {host} failed: {problem}");
            fail_run(format!("ETRN request to {host} failed: {problem}"));
        }
    }
}

fn schedule(poll: &EtrnServer) -> PollSchedule<'_> {
    PollSchedule { every: poll.interval_minutes, at: &poll.at, during: &poll.during }
}

fn is_active_now(parts: &NodeState, poll: &EtrnServer) -> bool {
    !poll.disabled && schedule(poll).is_open(&parts.directory, parts.env.clock.now())
}

/// Takes the lease for one polling interval. Returns false if a node has already polled in this
/// interval or the directory is not writable.
async fn try_acquire_lease(parts: &NodeState, id: Uuid, poll: &EtrnServer) -> bool {
    let mut key = id.as_bytes().to_vec();
    let mut ttl = Duration::from_secs(u64::from(poll.interval_minutes.max(1)) * 60);
    let zone = jiff::tz::TimeZone::system();
    if let Some(start) = schedule(poll).latest_daily_start(parts.env.clock.now(), zone) {
        // Each day has its own lease, so a late poll does not postpone the next one.
        key.extend(start.0.to_be_bytes());
        ttl = DAILY_LEASE;
    }
    if parts.directory.ephemeral(POLL_LEASE_SPACE, &key).is_some() {
        return false;
    }
    let change = Change::PutEphemeral {
        space: POLL_LEASE_SPACE.to_owned(),
        key,
        value: Some(Vec::new()),
        expires: parts.env.clock.now().after(ttl),
        only_new: true,
    };
    parts.directory.change(Actor::System("ETRN polling".into()), change).await.is_ok()
}

#[cfg(test)]
mod tests {
    use posthouse_directory::TimeRange;
    use posthouse_testkit::TestNode;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn server_is_polled_once_per_interval_in_its_time_range() {
        let node = TestNode::builder().start().await;
        let parts = &node.state();
        let poll = EtrnServer { interval_minutes: 5, ..EtrnServer::default() };
        let (one, other) = (Uuid::from_u128(1), Uuid::from_u128(2));
        assert!(is_active_now(parts, &poll));
        assert!(!is_active_now(parts, &EtrnServer { disabled: true, ..poll.clone() }));
        for (times, now) in [("daily", true), ("1999-12-31", false)] {
            let range = TimeRange { times: times.to_owned(), ..TimeRange::default() };
            let change = TimeRange::set("Office", Some(&range));
            parts.directory.change(Actor::System("test".into()), change).await.unwrap();
            let limited = EtrnServer { during: "office".to_owned(), ..poll.clone() };
            assert_eq!(is_active_now(parts, &limited), now, "{times}");
        }
        let acquired = [
            try_acquire_lease(parts, one, &poll).await,
            try_acquire_lease(parts, one, &poll).await,
            try_acquire_lease(parts, other, &poll).await,
        ];
        assert_eq!(acquired, [true, false, true]);
        // The time of day is far from now, so that both attempts fall on the same side of it.
        let daily = EtrnServer {
            at: format!("{}:00", (jiff::ZonedDateTime::now().hour() + 12) % 24),
            ..poll
        };
        assert!(try_acquire_lease(parts, one, &daily).await);
        assert!(!try_acquire_lease(parts, one, &daily).await);
    }
}
