use super::*;

const DAY: Duration = Duration::from_hours(24);
const MONTH: Duration = Duration::from_hours(30 * 24);

/// Returns a day relative to a date in 2027.
fn day(number: i64) -> Timestamp {
    Timestamp(1_800_000_000_000_u64.saturating_add_signed(number * 86_400_000))
}

fn reading(stored: GuardedTime, elapsed: Duration, clock: Timestamp) -> ClockStatus {
    ClockStatus { clock, stored: Arc::new(stored), elapsed }
}

/// Returns the status of a node that stopped on day 0 and starts with this clock.
fn start_with(clock: Timestamp) -> ClockStatus {
    reading(GuardedTime::starting_at(day(0)), Duration::ZERO, clock)
}

/// Returns whether a record that is kept for a month has expired `days` after `stored` was written.
fn has_expired(stored: &GuardedTime, days: u32, stamp: Timestamp) -> bool {
    let status = reading(stored.clone(), DAY * days, stored.time.after(DAY * days));
    stamp.after(MONTH) <= status.expiry_time_for(MONTH)
}

#[test]
fn jump_never_advances_expiry_or_backdates_a_record() {
    for (clock, expiry, stamp) in [
        (0, Some(0), 0),
        (3, Some(0), 3),
        (-3, Some(-3), 0),
        (4, None, 4),
        (-4, None, 0),
        (4000, None, 4000),
        (-4000, None, 0),
    ] {
        let status = start_with(day(clock));
        assert_eq!(status.expiry_time(), expiry.map(day), "{clock}");
        assert_eq!(status.stamp(), day(stamp), "{clock}");
    }
}

#[test]
fn small_differences_are_followed_gradually_and_large_ones_never() {
    let half_day = DAY / 2;
    let unchanged = day(0).after(half_day);
    for (clock, expected) in [
        (1, day(1)),
        (3, day(2)),
        (-2, Timestamp(day(0).0 + 1)),
        (4000, unchanged),
        (-4000, unchanged),
    ] {
        let next = reading(GuardedTime::starting_at(day(0)), half_day, day(clock)).advanced();
        assert_eq!(next.time, expected, "{clock}");
    }
}

#[test]
fn server_that_runs_only_during_office_hours_never_pauses() {
    let mut stored = GuardedTime::starting_at(day(0));
    let hours = Duration::from_hours(10);
    for number in (0..70).filter(|number| number % 7 < 5) {
        let status = reading(stored, hours, day(number).after(hours));
        assert!(!status.is_paused(), "{number}");
        stored = status.advanced();
    }
}

#[test]
fn confirmed_shutdown_counts_towards_the_age_unless_periods_restart() {
    let status = start_with(day(400));
    assert!(has_expired(&status.confirmed(false), 0, day(0)));
    assert!(!has_expired(&status.confirmed(true), 29, day(0)));
    assert!(has_expired(&status.confirmed(true), 30, day(0)));
}

#[test]
fn record_dated_after_a_shutdown_with_a_reset_clock_is_kept_for_its_whole_period() {
    let behind = start_with(day(-4000));
    assert!(behind.is_write_due(&behind.advanced()));
    let confirmed = reading(behind.advanced(), DAY, day(400)).confirmed(false);
    assert!(has_expired(&confirmed, 0, day(-1)));
    assert!(!has_expired(&confirmed, 29, behind.stamp()));
    assert!(has_expired(&confirmed, 30, behind.stamp()));
}

#[test]
fn correction_ends_the_uncertain_period() {
    let corrected = reading(start_with(day(-4000)).advanced(), DAY, day(1)).advanced();
    assert!(!has_expired(&corrected, 29, day(0)));
    assert!(has_expired(&corrected, 30, day(0)));
}

#[test]
fn installation_under_a_wrong_clock_expires_by_the_confirmed_time() {
    for (installed, kept) in [(-4000, GuardedTime::EARLIEST), (4000, day(0))] {
        let stored = GuardedTime::estimate(day(installed), &[]);
        let noticed = reading(stored, Duration::ZERO, day(0)).advanced();
        let corrected = reading(noticed, Duration::ZERO, day(0));
        assert!(corrected.is_paused());
        assert!(!has_expired(&corrected.confirmed(false), 29, kept), "{installed}");
        assert!(has_expired(&corrected.confirmed(false), 30, kept), "{installed}");
    }
}

#[test]
fn first_start_checks_the_clock_against_the_last_activity() {
    for (clock, is_paused) in
        [(0, false), (30, false), (31, true), (201, false), (-4, true), (-4000, true)]
    {
        let stored = GuardedTime::estimate(day(clock), &[day(0), day(200)]);
        assert_eq!(reading(stored, Duration::ZERO, day(clock)).is_paused(), is_paused, "{clock}");
    }
}

#[test]
fn oldest_uncertain_periods_are_merged() {
    let mut stored = GuardedTime::default();
    for number in 0..34 {
        stored.behind_since = Some(day(number * 2));
        stored.end_uncertain_period(day(number * 2 + 1));
    }
    assert_eq!(stored.uncertain.len(), MAX_UNCERTAIN_PERIODS);
    assert_eq!(stored.uncertain[0], day(0)..day(5));
}

#[test]
fn adopted_error_expires_no_earlier_record_early() {
    let mut stored = GuardedTime::starting_at(day(0));
    for writes in 1..=144 {
        stored = reading(stored, WRITE_INTERVAL, day(2).after(WRITE_INTERVAL * writes)).advanced();
    }
    assert_eq!(stored.time, day(3));
    // One real day has passed.
    assert_eq!([28, 29].map(|days| has_expired(&stored, days, day(0))), [false, true]);
    assert_eq!([29, 30].map(|days| has_expired(&stored, days, day(3))), [false, true]);
}
