//! IDLE (RFC 2177): reports changes as they happen and sends a keepalive response every few
//! minutes.

use std::time::Duration;

use posthouse_store::MailboxId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::ImapConnection;
use crate::{codec::limits, session::ClosedError};

/// Schedules the keepalive responses of IDLE. All connections of a user receive them at the same
/// time, so that a phone wakes only once. Different users are spread across the interval.
pub(crate) struct KeepaliveSchedule {
    started: Instant,
    interval: Duration,
}

impl KeepaliveSchedule {
    pub(crate) fn new(interval: Duration) -> Self {
        Self { started: Instant::now(), interval }
    }

    /// Returns the time of the first keepalive after `now`.
    pub(crate) fn next_after(&self, mailbox: MailboxId, now: Instant) -> Instant {
        let interval = self.interval.as_millis().max(1);
        let offset = mailbox.0.as_u128() % interval;
        let elapsed = now.saturating_duration_since(self.started).as_millis();
        let wait = interval - (elapsed + interval - offset) % interval;
        now + Duration::from_millis(u64::try_from(wait).unwrap_or(u64::MAX))
    }
}

impl ImapConnection {
    /// Reports changes until the client sends DONE. Returns whether the connection stays open.
    pub(super) async fn idle_until_done(
        &mut self,
        tag: &str,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        self.out.writer.text("+ idling\r\n");
        self.idling = true;
        let done = self.wait_for_done(stop).await;
        self.idling = false;
        match done? {
            None => return Ok(false),
            Some(true) => self.out.writer.status(tag, "OK", None, "done"),
            Some(false) => self.out.writer.status(tag, "BAD", None, "DONE is expected"),
        }
        Ok(true)
    }

    /// Reports changes until a line arrives, and returns whether that line is DONE. Returns `None`
    /// if the connection must be closed.
    async fn wait_for_done(
        &mut self,
        stop: &CancellationToken,
    ) -> Result<Option<bool>, ClosedError> {
        let since = Instant::now();
        loop {
            match self.framer.read_line(limits::MAX_LINE_PRE_LOGIN) {
                Ok(Some(line)) => {
                    return Ok(Some(line.trim_ascii_end().eq_ignore_ascii_case(b"DONE")));
                }
                Ok(None) => {}
                Err(_) => return Ok(None),
            }
            self.poll_changes();
            if !self.session.report_changes(&mut self.out).await? {
                return Ok(None);
            }
            if !self.wait_for_input(since, stop).await? {
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keepalives_are_aligned_per_user_and_spread_across_users() {
        let schedule = KeepaliveSchedule::new(Duration::from_secs(240));
        let user = |number| MailboxId(uuid::Uuid::from_u128(number));
        let at = |seconds| schedule.started + Duration::from_secs(seconds);
        for (number, now, next) in
            [(7_000, 0, 7), (7_000, 6, 7), (7_000, 7, 247), (7_000, 100, 247), (0, 1, 240)]
        {
            assert_eq!(schedule.next_after(user(number), at(now)), at(next), "{number} {now}");
        }
        // Random ids are spread evenly across the interval.
        let mut ids = std::iter::successors(Some(1u128), |id| {
            Some(id.wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645).wrapping_add(99))
        });
        let soon = |id| schedule.next_after(user(id), at(0)) <= at(24);
        let share = ids.by_ref().skip(1).take(10_000).filter(|id| soon(*id)).count();
        assert!((800..1_200).contains(&share), "{share} of 10000 within a tenth of the time");
    }
}
