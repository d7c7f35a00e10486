//! Polls other servers for queued mail with ETRN. Each server is polled once per interval for the
//! whole cluster.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, LocalTime, Pickup, Times};
use posthouse_provisioning::Parts;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

const PAUSE: Duration = Duration::from_secs(20);
/// The ephemeral space in the directory that holds the lease for each polled server.
const SPACE: &str = "pickup";

/// Runs until `stop` is cancelled.
pub(super) async fn run(parts: Parts, mail: Arc<posthouse_smtp::Context>, stop: CancellationToken) {
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(PAUSE) => {}
        }
        for (id, pickup) in parts.directory.pickups() {
            if is_time(&parts, &pickup) && is_first(&parts, id, &pickup).await {
                ask(&mail, pickup).await;
            }
        }
    }
}

async fn ask(mail: &posthouse_smtp::Context, pickup: Pickup) {
    let host = pickup.server.host.clone();
    let asked = mail.pick_up(pickup).await;
    match asked.problem.as_str() {
        "" => tracing::info!(target: "mail", host, "asked for mail that waits there"),
        problem => {
            tracing::warn!(target: "warning", "{host} does not send the mail that waits there: {problem}");
        }
    }
}

/// Converts a timestamp to the local time of this machine.
fn local(at: Timestamp) -> Option<LocalTime> {
    let at = jiff::Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
    let at = at.to_zoned_datetime(jiff::tz::TimeZone::system());
    let date = (i32::from(at.year()), at.month().unsigned_abs(), at.day().unsigned_abs());
    let minute = u32::from(at.hour().unsigned_abs()) * 60 + u32::from(at.minute().unsigned_abs());
    let weekday = u32::from(at.weekday().to_monday_zero_offset().unsigned_abs());
    Some(LocalTime { date, minute, weekday })
}

fn is_time(parts: &Parts, pickup: &Pickup) -> bool {
    if pickup.disabled || pickup.during.is_empty() {
        return !pickup.disabled;
    }
    let range = parts.directory.time_range(&pickup.during);
    let times = range.and_then(|range| Times::parse(&range.times).ok());
    times.zip(local(parts.env.clock.now())).is_some_and(|(times, now)| times.holds(now))
}

/// Takes the lease for one polling interval. Returns false if a node has already polled in this
/// interval or the directory is not writable.
async fn is_first(parts: &Parts, id: Uuid, pickup: &Pickup) -> bool {
    let key = id.as_bytes().to_vec();
    if parts.directory.ephemeral(SPACE, &key).is_some() {
        return false;
    }
    let lasts = Duration::from_secs(u64::from(pickup.every.max(1)) * 60);
    let change = Change::PutEphemeral {
        space: SPACE.to_owned(),
        key,
        value: Some(Vec::new()),
        expires: parts.env.clock.now().after(lasts),
        only_new: true,
    };
    parts.directory.change(Actor::System("mail that waits".into()), change).await.is_ok()
}

#[cfg(test)]
mod tests {
    use posthouse_directory::TimeRange;

    use super::*;
    use crate::run::testing;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_server_is_asked_once_in_its_time() {
        let folder = tempfile::tempdir().unwrap();
        let open = testing::node(folder.path()).await;
        let parts = &open.parts;
        let pickup = Pickup { every: 5, ..Pickup::default() };
        let (one, other) = (Uuid::from_u128(1), Uuid::from_u128(2));
        assert!(is_time(parts, &pickup));
        assert!(!is_time(parts, &Pickup { disabled: true, ..pickup.clone() }));
        for (times, now) in [("daily", true), ("1999-12-31", false)] {
            let range = TimeRange { times: times.to_owned(), ..TimeRange::default() };
            let change = TimeRange::set("Office", Some(&range));
            parts.directory.change(Actor::System("test".into()), change).await.unwrap();
            let limited = Pickup { during: "office".to_owned(), ..pickup.clone() };
            assert_eq!(is_time(parts, &limited), now, "{times}");
        }
        let firsts = [
            is_first(parts, one, &pickup).await,
            is_first(parts, one, &pickup).await,
            is_first(parts, other, &pickup).await,
        ];
        assert_eq!(firsts, [true, false, true]);
    }
}
