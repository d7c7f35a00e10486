//! The guarded time, by which all data expires (decision 43).
//!
//! The guarded time is stored in the directory and advances with the monotonic clock. It follows
//! small corrections of the wall clock gradually, and large ones only after a confirmation.

#[cfg(test)]
mod tests;

use std::{ops::Range, sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Change, Document, DocumentSpace};

/// Expiry pauses if the wall clock differs by more. A shutdown over a weekend stays below it.
const TOLERANCE: Duration = Duration::from_hours(3 * 24);
/// A wall clock that is behind by no more than this still dates new records.
const STAMP_TOLERANCE: Duration = Duration::from_mins(1);
/// The maximum speed of the guarded time relative to the monotonic clock. It lets a server that
/// runs only during office hours catch up.
const MAX_SPEED: u32 = 4;
const WRITE_INTERVAL: Duration = Duration::from_mins(10);
/// Without a stored time, the wall clock is accepted up to this long after the last activity.
const MAX_QUIET_PERIOD: Duration = Duration::from_hours(30 * 24);
const MAX_UNCERTAIN_PERIODS: usize = 32;

/// The stored state of the guarded time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GuardedTime {
    /// The guarded time when this document was written.
    time: Timestamp,
    /// The start of an uncertain period that has not ended, because the clock is still in doubt.
    behind_since: Option<Timestamp>,
    /// The periods in which records may have been dated too early. The age of a record with a date
    /// in such a period counts from the end of the period.
    uncertain: Vec<Range<Timestamp>>,
    /// How far the time has run ahead to meet the wall clock, up to [`TOLERANCE`], and when it last
    /// did. That may have been a clock error, so older records are kept that much longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    gain: Option<(Duration, Timestamp)>,
}

impl Document for GuardedTime {
    const SPACE: DocumentSpace = DocumentSpace::GuardedTime;
    type Key = Uuid;
}

impl GuardedTime {
    /// 2025-01-01, which precedes all releases. A clock that shows an earlier time is wrong.
    pub const EARLIEST: Timestamp = Timestamp(1_735_689_600_000);

    /// Estimates the time for a directory that has not stored one. The clock is accepted if any time
    /// of earlier `activity` supports it. Otherwise the first of these times applies.
    pub(crate) fn estimate(clock: Timestamp, activity: &[Timestamp]) -> Self {
        let supports_clock = |at: &Timestamp| (*at..=at.after(MAX_QUIET_PERIOD)).contains(&clock);
        match activity.first() {
            Some(first) if !activity.iter().any(supports_clock) => Self::starting_at(*first),
            _ => Self::starting_at(clock),
        }
    }

    pub(crate) fn starting_at(time: Timestamp) -> Self {
        let behind_since = (time < Self::EARLIEST).then_some(time);
        Self { time: time.max(Self::EARLIEST), behind_since, ..Self::default() }
    }

    /// Drops what nodes of the previous level would not honour.
    pub(crate) fn readable(self, has_gain: bool) -> Self {
        Self { gain: self.gain.filter(|_| has_gain), ..self }
    }

    /// Returns the change that stores this document.
    pub fn to_change(&self) -> Change {
        Change::put(Uuid::nil(), self)
    }

    fn end_uncertain_period(&mut self, end: Timestamp) {
        self.uncertain.extend(self.behind_since.take().map(|start| start..end));
        self.uncertain.retain(|period| !period.is_empty());
        if self.uncertain.len() > MAX_UNCERTAIN_PERIODS
            && let [first, second, ..] = self.uncertain.as_mut_slice()
        {
            *second = first.start.min(second.start)..first.end.max(second.end);
            self.uncertain.remove(0);
        }
    }
}

/// A reading of a wall clock together with the guarded time.
#[derive(Clone, Debug)]
pub struct ClockStatus {
    /// The wall clock.
    pub clock: Timestamp,
    pub(crate) stored: Arc<GuardedTime>,
    /// The monotonic time since this node first saw `stored`.
    pub(crate) elapsed: Duration,
}

impl ClockStatus {
    pub fn guarded_time(&self) -> Timestamp {
        self.stored.time.after(self.elapsed)
    }

    /// Returns whether expiry is paused because the wall clock contradicts the guarded time.
    pub fn is_paused(&self) -> bool {
        Duration::from_millis(self.clock.0.abs_diff(self.guarded_time().0)) > TOLERANCE
    }

    /// Returns the time by which data expires, or `None` while expiry is paused. Pass it through
    /// [`Self::adjust_for`] before measuring the age of a record.
    pub fn expiry_time(&self) -> Option<Timestamp> {
        (!self.is_paused()).then(|| self.clock.min(self.guarded_time()))
    }

    /// Returns the time against which to measure the age of records that are kept for `retention`.
    /// While expiry is paused, this is the Unix epoch, at which nothing has expired.
    pub fn expiry_time_for(&self, retention: Duration) -> Timestamp {
        self.adjust_for(self.expiry_time().unwrap_or_default(), retention)
    }

    /// Sets `now` back as far as necessary for records with an uncertain date to be kept for all of
    /// `retention`.
    pub fn adjust_for(&self, now: Timestamp, retention: Duration) -> Timestamp {
        let now = match self.stored.gain {
            Some((gain, at)) if now < at.after(retention) => {
                Timestamp(now.0.saturating_sub(gain.as_millis() as u64))
            }
            _ => now,
        };
        let open = self.stored.behind_since.map(|start| start..Timestamp(u64::MAX));
        let periods = self.stored.uncertain.iter().chain(&open);
        periods
            .filter(|period| now < period.end.after(retention))
            .map(|period| Timestamp(period.start.after(retention).0.saturating_sub(1)))
            .fold(now, Timestamp::min)
    }

    /// Returns the guarded time if the wall clock is behind it. No new record may be dated earlier.
    pub fn earliest_stamp(&self) -> Option<Timestamp> {
        Some(self.guarded_time()).filter(|time| time.since(self.clock) > STAMP_TOLERANCE)
    }

    /// Returns the date for a new record that expires by age.
    pub fn stamp(&self) -> Timestamp {
        self.earliest_stamp().unwrap_or(self.clock)
    }

    /// Returns the document that declares the wall clock correct. With `restart_periods`, the age
    /// of all existing records counts from now.
    pub fn confirmed(&self, restart_periods: bool) -> GuardedTime {
        let mut next = GuardedTime { time: self.clock, gain: None, ..(*self.stored).clone() };
        for period in &mut next.uncertain {
            period.end = period.end.min(self.clock);
        }
        if restart_periods {
            next.behind_since = Some(Timestamp(0));
        }
        next.end_uncertain_period(self.clock);
        next
    }

    /// Returns the document that continues the stored one.
    pub(crate) fn advanced(&self) -> GuardedTime {
        let mut next = GuardedTime { time: self.guarded_time(), ..(*self.stored).clone() };
        if !self.is_paused() {
            let latest = self.stored.time.after(self.elapsed * MAX_SPEED);
            // The time must change, because that is how the nodes notice a write.
            next.time =
                self.clock.min(latest).max(self.stored.time.after(Duration::from_millis(1)));
            next.end_uncertain_period(self.clock);
            let gain = next.time.since(self.guarded_time());
            if gain > STAMP_TOLERANCE {
                let earlier = next.gain.map_or(Duration::ZERO, |(earlier, _)| earlier);
                next.gain = Some(((earlier + gain).min(TOLERANCE), next.time));
            }
        } else if self.clock < next.time {
            // The guarded time stands still during a shutdown, so it may be behind as well.
            next.behind_since.get_or_insert(self.stored.time);
        }
        next
    }

    pub(crate) fn is_write_due(&self, next: &GuardedTime) -> bool {
        self.elapsed >= WRITE_INTERVAL || next.behind_since != self.stored.behind_since
    }
}
