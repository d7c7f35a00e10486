//! The details of a message's follow-up flag, for which IMAP has no place. They are stored as the
//! [MAPI properties](Properties) in which Exchange keeps them (MS-OXOFLAG).

use posthouse_directory::Change;
use posthouse_exchange::{recurrence::DAY, task::TaskTime};
use posthouse_groupware::{
    TimeZones,
    js::{format_local_time, parse_local_time},
};
use posthouse_store::{Flags, Item, Uid};

use super::state_of;
use crate::{
    ItemError, ItemSession, MailFolder, Result,
    client_data::{self, ItemName, Key, Pool, Properties, Values, stored_size},
};

/// PidLidFlagRequest.
const REQUEST: &str = "Common 0x8530 String";
/// PidLidToDoTitle.
const TITLE: &str = "Common 0x85A4 String";
/// PidLidTaskStartDate and PidLidCommonStart.
const START: [&str; 2] = ["Task 0x8104 SystemTime", "Common 0x8516 SystemTime"];
/// PidLidTaskDueDate and PidLidCommonEnd.
const DUE: [&str; 2] = ["Task 0x8105 SystemTime", "Common 0x8517 SystemTime"];
/// PidTagFlagCompleteTime.
const COMPLETE_TIME: &str = "0x1091 SystemTime";
/// PidLidTaskDateCompleted.
const DATE_COMPLETED: &str = "Task 0x810F SystemTime";
/// PidLidReminderSet.
const IS_REMINDER_SET: &str = "Common 0x8503 Boolean";
/// PidLidReminderTime.
const REMINDER_TIME: &str = "Common 0x8502 SystemTime";
/// PidLidReminderSignalTime.
const SIGNAL_TIME: &str = "Common 0x8560 SystemTime";
/// PidLidToDoOrdinalDate.
const ORDINAL_DATE: &str = "Common 0x85A0 SystemTime";
/// PidLidToDoSubOrdinal.
const SUB_ORDINAL: &str = "Common 0x85A1 String";

/// The largest offset of any time zone, in seconds.
const MAX_OFFSET: u64 = 14 * 3600;

/// Times are seconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FollowUp {
    /// What the user is to do, such as "Call".
    pub request: Option<String>,
    /// The name of the message in a to-do list.
    pub title: Option<String>,
    pub start: Option<TaskTime>,
    pub due: Option<TaskTime>,
    pub complete_time: Option<i64>,
    pub date_completed: Option<i64>,
    pub is_reminder_set: Option<bool>,
    pub reminder_time: Option<i64>,
    /// With `sub_ordinal`, the place of the message in a to-do list.
    pub ordinal_date: Option<i64>,
    pub sub_ordinal: Option<String>,
}

impl FollowUp {
    fn from_values(values: &Values, zones: &TimeZones) -> Self {
        let text = |key: &str| values.get(key)?.first().cloned();
        let time = |key: &str| parse_local_time(text(key)?.trim_end_matches('Z'));
        let date = |[local, utc]: [&str; 2]| Some(task_time(time(local)?, time(utc), zones));
        Self {
            request: text(REQUEST),
            title: text(TITLE),
            start: date(START),
            due: date(DUE),
            complete_time: time(COMPLETE_TIME),
            date_completed: time(DATE_COMPLETED),
            is_reminder_set: text(IS_REMINDER_SET).and_then(|text| text.parse().ok()),
            reminder_time: time(REMINDER_TIME),
            ordinal_date: time(ORDINAL_DATE),
            sub_ordinal: text(SUB_ORDINAL),
        }
    }

    fn properties(&self) -> [(&'static str, Option<String>); 13] {
        let time = |time: Option<i64>| time.map(|time| format_local_time(time) + "Z");
        [
            (REQUEST, self.request.clone()),
            (TITLE, self.title.clone()),
            (START[0], time(self.start.map(|start| start.local))),
            (START[1], time(self.start.map(|start| start.utc))),
            (DUE[0], time(self.due.map(|due| due.local))),
            (DUE[1], time(self.due.map(|due| due.utc))),
            (COMPLETE_TIME, time(self.complete_time)),
            (DATE_COMPLETED, time(self.date_completed)),
            (IS_REMINDER_SET, self.is_reminder_set.map(|is_set| is_set.to_string())),
            (REMINDER_TIME, time(self.reminder_time)),
            (SIGNAL_TIME, time(self.reminder_time)),
            (ORDINAL_DATE, time(self.ordinal_date)),
            (SUB_ORDINAL, self.sub_ordinal.clone()),
        ]
    }

    /// Writes only what differs from `old`, so that a snoozed reminder stays snoozed.
    fn write_changes(&self, old: &Self, values: &mut Values) {
        let pairs = self.properties().into_iter().zip(old.properties());
        for ((key, new), _) in pairs.filter(|(new, old)| new != old) {
            match new {
                Some(value) => values.insert(key.to_owned(), vec![value]),
                None => values.remove(key),
            };
        }
    }
}

/// An EWS client sets only the first property of a date, to a midnight in UTC or in its own zone.
/// The second is then missing or belongs to an earlier date.
fn task_time(date: i64, utc: Option<i64>, zones: &TimeZones) -> TaskTime {
    let zone = zones.default_zone();
    match utc.filter(|utc| utc.abs_diff(date) <= MAX_OFFSET) {
        Some(utc) => TaskTime { local: date, utc },
        None if date % DAY == 0 => TaskTime { local: date, utc: zone.to_utc(date) },
        None => TaskTime { local: zone.to_local(date), utc: date },
    }
}

/// Returns whether a message has a follow-up flag, which may be complete.
pub fn has_flag(flags: &Flags) -> bool {
    let state = state_of(flags);
    state.is_flagged || state.is_completed()
}

fn key_of(folder: &MailFolder, item: &Item) -> Key {
    Key::new(folder.view.owner.id, Pool::ItemProperties, &ItemName::Message(item.body.0))
}

async fn values_of(session: &ItemSession, key: &Key) -> Result<Values> {
    Ok(key.get::<Properties>(session).await?.map(|stored| stored.values).unwrap_or_default())
}

/// Returns the details of a message's flag. For a message without a flag, it reads nothing.
pub async fn read(session: &ItemSession, folder: &MailFolder, item: &Item) -> Result<FollowUp> {
    if !has_flag(&item.flags) {
        return Ok(FollowUp::default());
    }
    let values = values_of(session, &key_of(folder, item)).await?;
    Ok(FollowUp::from_values(&values, &session.service.calendar.zones))
}

/// Replaces the details with the result of `change`, and returns whether they differ. The caller
/// must then change a flag or [announce the change](super::announce_change).
pub async fn update(
    session: &ItemSession,
    folder: &MailFolder,
    item: &Item,
    change: impl FnOnce(&FollowUp) -> FollowUp,
) -> Result<bool> {
    folder.check_writable()?;
    let key = key_of(folder, item);
    let mut values = values_of(session, &key).await?;
    let old = FollowUp::from_values(&values, &session.service.calendar.zones);
    let new = change(&old);
    if new == old {
        return Ok(false);
    }
    new.write_changes(&old, &mut values);
    store(session, &key, values).await.map(|()| true)
}

async fn store(session: &ItemSession, key: &Key, values: Values) -> Result<()> {
    if stored_size(&values) > Properties::MAX_BYTES {
        return Err(ItemError::conversion("the properties of the message are too large"));
    }
    let written = session.service.env.clock.now().0;
    let changes = match values.is_empty() {
        true => vec![Change::remove::<Properties>(key.bytes.clone())],
        false => vec![key.put(&Properties { written, values })],
    };
    client_data::write(session, key.owner, changes).await
}

/// Copies the details for a message that is about to be moved, if it leaves its mailbox.
pub async fn prepare_move(
    session: &ItemSession,
    from: &MailFolder,
    uid: Uid,
    to: &MailFolder,
) -> Result<()> {
    if from.mailbox() == to.mailbox() {
        return Ok(());
    }
    from.check_writable()?;
    let item = match from.item(session, uid).await {
        Ok(item) if has_flag(&item.flags) => item,
        // An earlier attempt may have moved the message.
        Ok(_) | Err(ItemError::NoSuchItem) => return Ok(()),
        Err(error) => return Err(error),
    };
    let details = read(session, from, &item).await?;
    if details != FollowUp::default() {
        update(session, to, &item, |_| details).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn berlin() -> TimeZones {
        TimeZones::default().with_default("Europe/Berlin").unwrap()
    }

    fn values(all: &[(&str, &str)]) -> Values {
        all.iter().map(|(key, value)| ((*key).to_owned(), vec![(*value).to_owned()])).collect()
    }

    #[test]
    fn a_date_from_an_ews_client_keeps_its_day() {
        let local = parse_local_time("2027-06-07T00:00:00").unwrap();
        for stored in [
            &[(DUE[0], "2027-06-07T00:00:00Z")][..],
            &[(DUE[0], "2027-06-06T22:00:00Z")],
            &[(DUE[0], "2027-06-07T00:00:00Z"), (DUE[1], "2027-06-07T22:00:00Z")],
        ] {
            let due = FollowUp::from_values(&values(stored), &berlin()).due;
            assert_eq!(due, Some(TaskTime { local, utc: local - 7200 }), "{stored:?}");
        }
    }

    #[test]
    fn a_change_leaves_the_other_properties_as_they_are() {
        let others = [
            (DUE[0], "2027-06-06T22:00:00Z"),
            (REMINDER_TIME, "2027-06-07T06:00:00Z"),
            (SIGNAL_TIME, "2027-06-07T06:15:00Z"),
            ("0x1234 String", "x"),
        ];
        let mut stored = values(&others);
        let old = FollowUp::from_values(&stored, &berlin());
        FollowUp { request: Some("Call".into()), ..old.clone() }.write_changes(&old, &mut stored);
        assert_eq!(stored, values(&[&others[..], &[(REQUEST, "Call")]].concat()));
    }
}
