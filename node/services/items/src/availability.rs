//! Lists the events that make up an account's free/busy times, with the details that the user may read.

use posthouse_calendar::{CollectionView, property};
use posthouse_directory::ShareAccess;
use posthouse_groupware::{
    Calendar, Instance,
    filter::TimeRange,
    free_busy::{BusyPeriod, BusyType, busy_type},
    instances,
};
use posthouse_mailbox::MailboxView;
use posthouse_store::{FolderUse, Object, ObjectKind, ObjectMetadata, ObjectSelector};

use crate::{Class, ItemError, ItemSession, Result};

/// The maximum number of events that are listed for one account.
const MAX_EVENTS: usize = 10_000;
/// Each occurrence repeats the texts of its series, so they are cut to this length.
const MAX_TEXT_CHARS: usize = 255;

/// A single event, an occurrence of a series, or a busy period.
pub struct Event {
    pub start: i64,
    pub end: i64,
    /// `None` if the event leaves its owner free.
    pub busy_type: Option<BusyType>,
    /// `None` if the user may not read the calendar.
    pub details: Option<Details>,
}

/// The details of an event. Of another user's private event, only `is_private` is set.
#[derive(Default)]
pub struct Details {
    pub subject: String,
    pub location: String,
    pub is_meeting: bool,
    pub is_recurring: bool,
    pub is_exception: bool,
    pub has_reminder: bool,
    pub is_private: bool,
}

impl From<BusyPeriod> for Event {
    fn from(period: BusyPeriod) -> Self {
        Self { start: period.from, end: period.to, busy_type: Some(period.kind), details: None }
    }
}

/// Returns the events of a mailbox sorted by start, or `None` if the user may read none of its
/// calendars. A calendar that the user may not read contributes its busy periods.
pub async fn detailed_events(
    session: &ItemSession,
    mailbox: &MailboxView,
    span: TimeRange,
) -> Result<Option<Vec<Event>>> {
    let mut readable = session.object_folders(mailbox).await?;
    readable.retain(|one| one.class() == Class::Calendar && one.view.allows(ShareAccess::Read));
    if readable.is_empty() {
        return Ok(None);
    }
    let (calendar, mut events) = (&session.service.calendar, Vec::new());
    for folder in calendar.folders(mailbox.mailbox(), None).await? {
        if folder.purpose != FolderUse::Calendar || property::is_transparent(&folder) {
            continue;
        }
        if let Some(one) = readable.iter().find(|one| one.view.folder.id == folder.id) {
            events = add_events(session, &one.view, span, events).await?;
        } else {
            let view = CollectionView::for_owner(mailbox.owner.id, &folder, &[]);
            let periods = calendar.calendar_free_busy(&view, span).await?;
            events.extend(periods.into_iter().map(Event::from));
        }
    }
    events.sort_by_key(|event| (event.start, event.end));
    Ok(Some(events))
}

async fn add_events(
    session: &ItemSession,
    view: &CollectionView,
    span: TimeRange,
    events: Vec<Event>,
) -> Result<Vec<Event>> {
    let service = &session.service.calendar;
    let (zones, owner) = (service.time_zones(view), service.addresses(view.owner));
    let which = (ObjectSelector::TimeRange { from: span.from, to: span.to }, true);
    let viewer = view.clone();
    let found = service.fold_objects(view, which, events, move |_, events, object| {
        if object.row.facts.kind == ObjectKind::Event
            && let Ok(calendar) = Calendar::parse(object.content.as_deref().unwrap_or_default())
        {
            let all = instances(&calendar, &zones, span);
            events.extend(all.iter().filter(|one| !one.is_cancelled()).map(|one| Event {
                start: one.start,
                end: one.end,
                busy_type: busy_type(one, &owner),
                details: Some(details(&viewer, &object, one)),
            }));
        }
        match events.len() > MAX_EVENTS {
            true => Err(ItemError::conversion(format!("there are more than {MAX_EVENTS} events"))),
            false => Ok(()),
        }
    });
    found.await
}

fn details(view: &CollectionView, object: &Object, instance: &Instance<'_>) -> Details {
    if view.is_redacted(object) {
        return Details { is_private: true, ..Details::default() };
    }
    let (event, has_flag) = (instance.component, |flag| object.row.facts.flags & flag != 0);
    let text = |name| event.text(name).unwrap_or_default().chars().take(MAX_TEXT_CHARS).collect();
    Details {
        subject: text("SUMMARY"),
        location: text("LOCATION"),
        is_meeting: has_flag(ObjectMetadata::MEETING),
        is_recurring: has_flag(ObjectMetadata::RECURRING),
        is_exception: event.property("RECURRENCE-ID").is_some(),
        has_reminder: view.manages_alarms() && event.components().any(|one| one.is("VALARM")),
        is_private: has_flag(ObjectMetadata::PRIVATE),
    }
}
