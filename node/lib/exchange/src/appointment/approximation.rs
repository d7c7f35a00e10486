//! Presents a series that Exchange cannot express as a denser pattern with exceptions.
//!
//! Each date of the pattern is a slot. A slot keeps the original start of its occurrence where it
//! can, so that a client's change of that occurrence needs no translation. Any other slot is not a
//! stored instance, and a change of it therefore never reaches the wrong occurrence.

use std::collections::BTreeMap;

use jiff::civil::{Date, Weekday};
use posthouse_groupware::{MAX_EXPANDED_INSTANCES, filter::TimeRange, js::EntryInstance};

use super::{Appointment, Details, Event, Exception, MAX_EXCEPTIONS};
use crate::recurrence::{DAY, MonthDay, Pattern, Recurrence, RecurrenceEnd, date_of, midnight};

pub(super) const YEAR: i64 = 366 * DAY;
/// The distance beyond which no occurrences are presented.
const HORIZON: i64 = 10 * YEAR;
/// Past occurrences are left out if the exceptions would otherwise run out within this time.
const MIN_FUTURE: i64 = 2 * YEAR;
/// The part of the past that is presented even then.
const MIN_PAST: i64 = 14 * DAY;
/// The distance of the slots from the start of the series if one day has several occurrences.
pub(super) const SLOT_OFFSET: i64 = 60;

/// The slots that present the occurrences of some period.
struct Plan {
    start: i64,
    recurrence: Recurrence,
    exceptions: Vec<Exception>,
    /// The original start of the last presented occurrence, if there are later ones.
    cut_at: Option<i64>,
}

pub(super) fn approximate(event: &Event<'_>, appointment: &mut Appointment) {
    let (series, now) = (&appointment.details, event.context.now);
    let whole = plan(event, series, i64::MIN);
    let is_short =
        whole.as_ref().and_then(|plan| plan.cut_at).is_some_and(|at| at < now + MIN_FUTURE);
    let recent = is_short.then(|| plan(event, series, now - MIN_PAST)).flatten();
    let plan = recent.or(whole).unwrap_or_else(|| empty_plan(event, series.times.start));
    appointment.details.times = series.times.moved_to(plan.start);
    (appointment.recurrence, appointment.exceptions) = (Some(plan.recurrence), plan.exceptions);
    appointment.is_approximated = true;
}

fn recurrence(pattern: Pattern, end: RecurrenceEnd) -> Recurrence {
    Recurrence { pattern, interval: 1, end, first_day_of_week: Some(Weekday::Monday) }
}

/// Returns a series whose only occurrence is deleted.
fn empty_plan(event: &Event<'_>, start: i64) -> Plan {
    let end = RecurrenceEnd::Until(date_of(event.to_local(start)));
    let exceptions = vec![Exception { original_start: start, details: None }];
    Plan { start, recurrence: recurrence(Pattern::Daily, end), exceptions, cut_at: None }
}

/// Returns the instances from `from` on with their original starts in ascending order, and whether
/// there are more.
fn instances<'c>(event: &Event<'c>, from: i64, to: i64) -> (Vec<(i64, EntryInstance<'c>)>, bool) {
    let with_start = |one: EntryInstance<'c>| Some((event.original_start(one.key?), one));
    let mut all: Vec<_> =
        event.entry.instances(TimeRange { from, to }).filter_map(with_start).collect();
    let has_more = all.len() == MAX_EXPANDED_INSTANCES;
    // Overrides are listed first, so some may lie beyond the point where the expansion stopped.
    if let Some(&(last, _)) = all.last().filter(|_| has_more) {
        all.retain(|(start, _)| *start <= last);
    }
    all.sort_by_key(|(start, _)| *start);
    let limit = event.max_detailed();
    let has_more = has_more || all.len() > limit;
    all.truncate(limit);
    (all, has_more)
}

/// Returns the sparsest pattern that includes all `dates`.
fn covering_pattern(first: Date, dates: impl Iterator<Item = Date> + Clone) -> Pattern {
    let day = MonthDay::Absolute(first.day());
    match dates.clone().all(|date| date.day() == first.day()) {
        true if dates.clone().all(|date| date.month() == first.month()) => {
            Pattern::Yearly { month: first.month(), day }
        }
        true => Pattern::Monthly(day),
        false => Pattern::Weekly(dates.map(Date::weekday).collect()),
    }
}

fn plan(event: &Event<'_>, series: &Details, from: i64) -> Option<Plan> {
    let (all, has_more) =
        instances(event, from, event.context.now.max(series.times.start) + HORIZON);
    let date = |start: i64| date_of(event.to_local(start));
    let first = date(all.first()?.0);
    let mut time = event.to_local(series.times.start).rem_euclid(DAY);
    let mut by_date: BTreeMap<Date, _> = all.iter().map(|one| (date(one.0), *one)).collect();
    let mut pattern = covering_pattern(first, by_date.keys().copied());
    if by_date.len() < all.len() {
        // A pattern has one slot per day, so the occurrences take the slots of consecutive days.
        (pattern, time) = (Pattern::Daily, time + SLOT_OFFSET);
        by_date =
            recurrence(pattern, RecurrenceEnd::Never).dates(first, Date::MAX).zip(all).collect();
    }
    let slot = |date: Date| match event.is_all_day() {
        true => midnight(date),
        false => event.zone().to_utc(midnight(date) + time),
    };
    let (mut exceptions, mut last, mut reached) = (Vec::new(), first, None);
    let end = *by_date.last_key_value()?.0;
    for date in recurrence(pattern, RecurrenceEnd::Never).dates(first, end) {
        if exceptions.len() == MAX_EXCEPTIONS {
            break;
        }
        let found = by_date.get(&date);
        exceptions.extend(exception(event, series, slot(date), found.map(|(_, one)| *one)));
        (last, reached) = (date, found.map(|(start, _)| *start).or(reached));
    }
    let recurrence = recurrence(pattern, RecurrenceEnd::Until(last));
    let cut_at = reached.filter(|_| has_more || last < end);
    Some(Plan { start: slot(first), recurrence, exceptions, cut_at })
}

/// Returns the exception that makes a slot present `instance`, unless the slot does so by itself.
fn exception(
    event: &Event<'_>,
    series: &Details,
    slot: i64,
    instance: Option<EntryInstance<'_>>,
) -> Option<Exception> {
    // An occurrence that was moved out of the period must not be presented as deleted, because the
    // client would return that exception.
    let key = event.key(slot);
    let instance = instance.or_else(|| event.is_listed(key).then(|| event.entry.instance(key))?);
    let details = instance.and_then(|one| event.details_of(one));
    let is_regular = |details: &Details| {
        *details == Details { times: series.times.moved_to(slot), ..series.clone() }
    };
    (!details.as_ref().is_some_and(is_regular))
        .then_some(Exception { original_start: slot, details })
}
