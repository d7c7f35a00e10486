//! Events and contacts for demo users. They are generated and parsed once, and each user gets a
//! copy with unique UIDs.

use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_calendar::{CalendarService, CollectionView, ImportedObject};
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use posthouse_groupware::{
    Calendar, Card, InvalidObjectError, TimeZones, extract_metadata, ics_file,
};
use posthouse_mime::utc;
use posthouse_store::{MailboxId, ObjectKind, ObjectMetadata, Precondition};

use super::{
    DemoError,
    names::{EVENT_TITLES, names, pick},
};
use crate::AccountError;

/// The placeholder for the mailbox id in a UID.
const OWNER_PLACEHOLDER: &str = "OWNER";
/// The number of objects that are stored concurrently, so that they share disk syncs.
const MAX_CONCURRENT_WRITES: usize = 256;
/// The number of days, starting today, that are filled with events. Any further events are placed
/// in the past.
const FUTURE_DAYS: i64 = 60;

/// An object with the folder in which it is stored.
type PlacedObject = (Arc<CollectionView>, ImportedObject);

/// The objects that every demo user receives.
pub(super) struct ObjectTemplates(Vec<(String, ObjectMetadata)>);

impl ObjectTemplates {
    /// Generates the objects, which is slow for large counts.
    pub(super) fn new(
        events: u32,
        contacts: u32,
        now: Timestamp,
    ) -> Result<Self, InvalidObjectError> {
        let (zones, mut all) = (TimeZones::default(), Vec::new());
        let events: String = (0..events).map(|number| event(number, now)).collect();
        let file = format!("BEGIN:VCALENDAR\r\nVERSION:2.0\r\n{events}END:VCALENDAR\r\n");
        // Each event carries its time zone, as clients would write it.
        for text in ics_file::split(file.as_bytes(), &zones, String::new)? {
            let facts = extract_metadata(&Calendar::parse(&text)?, &zones)?;
            all.push((String::from_utf8_lossy(&text).into_owned(), facts));
        }
        for text in (0..contacts).map(contact) {
            let facts = Card::parse(text.as_bytes())?.metadata()?;
            all.push((text, facts));
        }
        Ok(Self(all))
    }

    /// Stores all objects in each of `mailboxes`.
    pub(super) async fn store(
        &self,
        calendar: &Arc<CalendarService>,
        mailboxes: Vec<MailboxId>,
    ) -> Result<(), DemoError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let each = mailboxes.into_iter().map(|mailbox| self.objects(calendar, mailbox));
        let objects = futures_util::future::try_join_all(each).await?;
        let objects: Vec<PlacedObject> = objects.into_iter().flatten().collect();
        let store = |(view, object): PlacedObject| {
            let calendar = calendar.clone();
            async move { calendar.import_object(&view, object).await.map_err(DemoError::from) }
        };
        stream::iter(objects).map(store).buffer_unordered(MAX_CONCURRENT_WRITES).try_collect().await
    }

    async fn objects(
        &self,
        calendar: &CalendarService,
        mailbox: MailboxId,
    ) -> Result<Vec<PlacedObject>, DemoError> {
        let views = calendar.own_views(AccountId(mailbox.0)).await?;
        let views: Vec<_> = views.into_iter().map(Arc::new).collect();
        let owner = mailbox.0.to_string();
        let put = |(text, facts): &(String, ObjectMetadata)| {
            let ident = facts.ident.replace(OWNER_PLACEHOLDER, &owner);
            let extension = if facts.kind == ObjectKind::Event { "ics" } else { "vcf" };
            let view = views.iter().find(|view| view.folder.accepts(facts.kind))?;
            let object = ImportedObject {
                name: format!("{ident}.{extension}"),
                text: text.replace(OWNER_PLACEHOLDER, &owner).into(),
                facts: ObjectMetadata { ident, ..facts.clone() },
                precondition: Precondition::NotExists,
            };
            Some((view.clone(), object))
        };
        self.0
            .iter()
            .map(put)
            .collect::<Option<_>>()
            .ok_or_else(|| AccountError::not_found("calendar").into())
    }
}

/// Generates the event with this number. Each day gets two events. One event in ten recurs, and one
/// in five hundred recurs indefinitely.
fn event(number: u32, now: Timestamp) -> String {
    let day = i64::from(number / 2);
    let day = if day < FUTURE_DAYS { day } else { FUTURE_DAYS - 1 - day };
    let seconds = i64::try_from(now.seconds()).unwrap_or_default();
    let date = |days: i64| {
        utc::date_time(seconds + days * 86_400).unwrap_or(utc::EPOCH).strftime("%Y%m%d").to_string()
    };
    let (date, today, hour) = (date(day), date(0), 8 + number % 2 * 5 + number / 2 % 4);
    let rule = match (number % 500, number % 10) {
        (499, _) => "RRULE:FREQ=WEEKLY\r\n",
        (_, 3) => "RRULE:FREQ=WEEKLY;COUNT=20\r\n",
        _ => "",
    };
    format!(
        "BEGIN:VEVENT\r\nUID:{OWNER_PLACEHOLDER}-{number}\r\nDTSTAMP:{today}T000000Z\r\nDTSTART;TZID=Europe/Berlin:{date}T{hour:02}0000\r\n\
         DTEND;TZID=Europe/Berlin:{date}T{hour:02}4500\r\n{rule}SUMMARY:{}\r\nDESCRIPTION:Made for a trial.\r\nEND:VEVENT\r\n",
        pick(EVENT_TITLES, number)
    )
}

fn contact(number: u32) -> String {
    // Start at name 100, so that contacts do not have the same names as the first demo users.
    let (given, surname) = names(number * 27 + 100);
    let address = format!("{given}.{surname}.{number}@customer.example").to_lowercase();
    format!(
        "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{OWNER_PLACEHOLDER}-{number}\r\nFN:{given} {surname}\r\nN:{surname};{given};;;\r\n\
         EMAIL:{address}\r\nTEL:+49 40 5550 {number:05}\r\nEND:VCARD\r\n"
    )
}
