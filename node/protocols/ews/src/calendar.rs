//! Calendar items and meeting messages.

mod all_day;
pub(crate) mod attachments;
mod meetings;
mod original;
mod parse;
mod render;
mod sending;
mod series_cache;
mod time_zones;
mod write;

pub(crate) use meetings::{describe_meeting, respond};
pub(crate) use original::as_message;
use posthouse_calendar::{CalendarService, are_cheap};
pub(crate) use posthouse_ews_types::{recurrence, time_zones::Zone};
use posthouse_exchange::appointment::{AppointmentError, Event};
use posthouse_groupware::{Calendar, filter::TimeRange};
use posthouse_items::{ObjectFolder, objects::OwnerContext};
use posthouse_store::{Object, ObjectSelector};
pub(crate) use render::render;
pub(crate) use sending::Sending;
pub(crate) use series_cache::SeriesCache;
pub(crate) use time_zones::{get_server_time_zones, header_zone};
pub(crate) use write::{create, delete, update, with_unsent_mark};

use self::time_zones::ViewerZone;
use crate::{
    error::{Error, Result},
    lookup::ObjectItem,
    session::Session,
};

/// The greatest distance between the midnights of two zones.
const MAX_ZONE_DISTANCE: i64 = 26 * 3600;

/// Parses an event and passes it to `work`.
fn parsed<T>(
    content: &[u8],
    context: &OwnerContext,
    work: impl FnOnce(&Event<'_>) -> Result<T>,
) -> Result<T> {
    let calendar = Calendar::parse(content).map_err(AppointmentError::from)?;
    work(&event_of(&calendar, context)?)
}

fn event_of<'c>(calendar: &'c Calendar<'c>, context: &'c OwnerContext) -> Result<Event<'c>> {
    let event = Event::new(calendar, context.model())?;
    if event.has_start() { Ok(event) } else { Err(AppointmentError::InvalidTimes.into()) }
}

/// Runs `work` on what the user may see of an event, on a blocking thread unless that is cheap.
async fn read<T: Send + 'static>(
    session: &Session,
    item: &ObjectItem,
    work: impl FnOnce(&ObjectItem, &Event<'_>) -> Result<T> + Send + 'static,
) -> Result<T> {
    read_and_keep(session, item, item.occurrence.is_some(), work).await
}

/// Like [`read`]. With `keep`, the event is converted only once for the whole request.
async fn read_and_keep<T: Send + 'static>(
    session: &Session,
    item: &ObjectItem,
    keep: bool,
    work: impl FnOnce(&ObjectItem, &Event<'_>) -> Result<T> + Send + 'static,
) -> Result<T> {
    let (context, item) = (OwnerContext::new(session, &item.folder), item.clone());
    let (is_cheap, series) = (are_cheap([&item.object]), session.series.clone());
    let work = move |service: &CalendarService| {
        let context = || context.for_object(service, item.folder.view.owner, &item.object);
        if keep && !is_cheap {
            return series.with_event(&item, context, |event| work(&item, event));
        }
        let content = item.folder.view.visible_content(&item.object);
        parsed(&content, &context(), |event| work(&item, event))
    };
    session.service.calendar.compute(is_cheap, work).await
}

/// Returns the original start of an occurrence. The first one has the index 1, and deleted ones
/// count. Evolution also names a series by the id of one of its exceptions.
pub(crate) async fn occurrence_at(
    session: &Session,
    series: &ObjectItem,
    index: usize,
) -> Result<i64> {
    let find = move |_: &_, event: &Event<'_>| {
        let series = event.without_exceptions();
        if series.recurrence.is_none() {
            let code = "ErrorCalendarCannotUseIdForRecurringMasterId";
            return Err(Error::of(code, "The item is not a series."));
        }
        index.checked_sub(1).and_then(|n| event.original_starts(series).nth(n)).ok_or(Error::of(
            "ErrorCalendarOccurrenceIndexIsOutOfRecurrenceRange",
            "The series has no occurrence with this index.",
        ))
    };
    read_and_keep(session, series, true, find).await
}

/// An entry of a calendar view, with its start and its original start.
type ViewEntry = (i64, Object, Option<i64>);

/// Returns the first `limit` single events and occurrences that overlap a range, sorted by start.
pub(crate) async fn view(
    session: &Session,
    folder: &ObjectFolder,
    (from, to): (i64, i64),
    limit: usize,
) -> Result<Vec<ObjectItem>> {
    let context = OwnerContext::new(session, folder);
    let viewer = ViewerZone::new(session, folder);
    let keep_first = move |all: &mut Vec<ViewEntry>| {
        all.sort_by_key(|(start, ..)| *start);
        all.truncate(limit);
    };
    // The viewer's days may begin earlier or later than those of the calendar.
    let wider = TimeRange {
        from: from.saturating_sub(MAX_ZONE_DISTANCE),
        to: to.saturating_add(MAX_ZONE_DISTANCE),
    };
    let visit = move |_: &CalendarService, all: &mut Vec<ViewEntry>, object: Object| {
        let content = object.content.as_deref().unwrap_or_default();
        let found = parsed(content, &context, |event| {
            let zone = viewer.for_event(event);
            Ok(Vec::from_iter(event.within(wider).map(|(times, at)| (zone.instants(times), at))))
        });
        // A damaged event must not hide the others.
        for ((start, end), occurrence) in found.unwrap_or_default() {
            if start < to && (end > from || start >= from) {
                all.push((start, object.clone(), occurrence));
            }
        }
        if all.len() / 2 > limit {
            keep_first(all);
        }
        Ok::<_, Error>(())
    };
    let which = (ObjectSelector::TimeRange { from: wider.from, to: wider.to }, true);
    let service = &session.service.calendar;
    let mut all = service.fold_objects(&folder.view, which, Vec::new(), visit).await?;
    keep_first(&mut all);
    let item = |(_, object, occurrence)| ObjectItem { folder: folder.clone(), object, occurrence };
    Ok(all.into_iter().map(item).collect())
}
