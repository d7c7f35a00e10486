//! Events and contacts for demo users. They are generated and parsed once, and each user gets a
//! copy with unique UIDs.

use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_cluster::Timestamp;
use posthouse_groupware::{
    Calendar, Card, InvalidObjectError, TimeZones, extract_metadata, ics_file,
};
use posthouse_mime::utc;
use posthouse_store::{
    MailboxId, Message, ObjectChange, ObjectKind, ObjectMetadata, Precondition, Request, Response,
    Stores,
};

use super::demo_names::{EVENT_TITLES, names, pick};
use crate::Problem;

/// The placeholder for the mailbox id in a UID.
const OWNER_PLACEHOLDER: &str = "OWNER";
/// The number of objects that are stored concurrently, so that they share disk syncs.
const MAX_CONCURRENT_WRITES: usize = 256;
/// The number of days, starting today, that are filled with events. Any further events are placed
/// in the past.
const FUTURE_DAYS: i64 = 60;

/// The objects that every demo user receives.
pub(super) struct ObjectTemplates(Vec<(String, ObjectMetadata)>);

impl ObjectTemplates {
    /// Generates the objects, which is slow for large counts.
    pub(super) fn new(events: u32, contacts: u32, now: Timestamp) -> Result<Self, Problem> {
        Self::generate(events, contacts, now).map_err(|error| Problem::internal(&error.to_string()))
    }

    fn generate(events: u32, contacts: u32, now: Timestamp) -> Result<Self, InvalidObjectError> {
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
        stores: &Stores,
        mailboxes: Vec<MailboxId>,
    ) -> Result<(), Problem> {
        if self.0.is_empty() {
            return Ok(());
        }
        let each = mailboxes.into_iter().map(|mailbox| self.requests(stores, mailbox));
        let requests = futures_util::future::try_join_all(each).await?;
        let requests: Vec<Request> = requests.into_iter().flatten().collect();
        let store = |request| {
            let stores = stores.clone();
            async move {
                match stores.request(request).await? {
                    Response::Refused(refusal) => Err(Problem::from(refusal)),
                    _ => Ok(()),
                }
            }
        };
        stream::iter(requests)
            .map(store)
            .buffer_unordered(MAX_CONCURRENT_WRITES)
            .try_collect()
            .await
    }

    async fn requests(&self, stores: &Stores, mailbox: MailboxId) -> Result<Vec<Request>, Problem> {
        let (folders, owner) =
            (stores.object_folders(mailbox, None).await??, mailbox.0.to_string());
        let put = |(text, facts): &(String, ObjectMetadata)| {
            let ident = facts.ident.replace(OWNER_PLACEHOLDER, &owner);
            let extension = if facts.kind == ObjectKind::Event { "ics" } else { "vcf" };
            let change = ObjectChange::Put {
                folder: folders.iter().find(|folder| folder.accepts(facts.kind))?.id,
                name: format!("{ident}.{extension}"),
                object: Message(text.replace(OWNER_PLACEHOLDER, &owner).into()),
                facts: ObjectMetadata { ident, ..facts.clone() },
                keep_schedule_tag: false,
                by: None,
                precondition: Precondition::NotExists,
                mail: Vec::new(),
            };
            Some(Request::ChangeObjects { mailbox, change })
        };
        self.0.iter().map(put).collect::<Option<_>>().ok_or_else(|| Problem::not_found("calendar"))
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
