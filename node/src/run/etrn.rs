//! Polls other servers for queued mail with ETRN. Each server is polled once per interval for the
//! whole cluster.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, EtrnServer, LocalTime, TimeSchedule};
use posthouse_jobs::Job;
use posthouse_provisioning::NodeState;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The ephemeral space in the directory that holds the lease for each polled server.
const POLL_LEASE_SPACE: &str = "pickup";

/// Polls the configured servers until `stop` is cancelled.
pub(super) async fn run(parts: NodeState, mail: Arc<posthouse_mta::Mta>, stop: CancellationToken) {
    let mut job = Job::every(CHECK_INTERVAL, &parts.env).stop_between_runs(stop);
    while job.next_run().await {
        for (id, poll) in parts.directory.get_all::<EtrnServer>() {
            if is_active_now(&parts, &poll) && try_acquire_lease(&parts, id, &poll).await {
                send_etrn(&mail, poll).await;
            }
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
        }
    }
}

/// Converts a timestamp to the local time of this machine.
fn to_local_time(at: Timestamp) -> Option<LocalTime> {
    let at = jiff::Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
    let at = at.to_zoned_datetime(jiff::tz::TimeZone::system());
    let date = (i32::from(at.year()), at.month().unsigned_abs(), at.day().unsigned_abs());
    let minute = u32::from(at.hour().unsigned_abs()) * 60 + u32::from(at.minute().unsigned_abs());
    let weekday = u32::from(at.weekday().to_monday_zero_offset().unsigned_abs());
    Some(LocalTime { date, minute, weekday })
}

fn is_active_now(parts: &NodeState, poll: &EtrnServer) -> bool {
    if poll.disabled || poll.during.is_empty() {
        return !poll.disabled;
    }
    let range = parts.directory.time_range(&poll.during).ok().flatten();
    let times = range.and_then(|range| TimeSchedule::parse(&range.times).ok());
    times.zip(to_local_time(parts.env.clock.now())).is_some_and(|(times, now)| times.contains(now))
}

/// Takes the lease for one polling interval. Returns false if a node has already polled in this
/// interval or the directory is not writable.
async fn try_acquire_lease(parts: &NodeState, id: Uuid, poll: &EtrnServer) -> bool {
    let key = id.as_bytes().to_vec();
    if parts.directory.ephemeral(POLL_LEASE_SPACE, &key).is_some() {
        return false;
    }
    let ttl = Duration::from_secs(u64::from(poll.interval_minutes.max(1)) * 60);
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

    use super::*;
    use crate::run::testing;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn server_is_polled_once_per_interval_in_its_time_range() {
        let folder = tempfile::tempdir().unwrap();
        let open = testing::node(folder.path()).await;
        let parts = &open.parts;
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
    }
}
