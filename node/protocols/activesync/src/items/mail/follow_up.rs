//! The `Flag` element, which is a message's follow-up flag with its dates and its reminder.

use posthouse_exchange::{message::MessageState, task::TaskTime};
use posthouse_items::mail::follow_up::FollowUp;

use crate::{
    dates,
    error::Result,
    items::tasks::{DUE, START, time},
    wbxml::{
        Element, Tag,
        tags::{email, tasks},
    },
};

/// The values of `Status`. Any other clears the flag.
pub(super) const COMPLETE: u8 = 1;
pub(super) const ACTIVE: u8 = 2;
/// The `FlagType` of a flag for which none is stored.
const DEFAULT_TYPE: &str = "Flag for follow up";

pub(super) fn render(state: &MessageState, details: &FollowUp) -> Element {
    let status = state.is_flagged.then_some(ACTIVE).or(state.is_completed().then_some(COMPLETE));
    let Some(status) = status else { return email::Flag.empty() };
    let at = |tag: Tag, time: Option<i64>| time.map(|time| tag.text(dates::extended(time)));
    let if_complete = |time: Option<i64>| time.filter(|_| status == COMPLETE);
    let fields = [
        details.title.as_ref().map(|title| tasks::Subject.text(title)),
        Some(email::Status.text(status)),
        Some(email::FlagType.text(details.request.as_deref().unwrap_or(DEFAULT_TYPE))),
        at(tasks::DateCompleted, if_complete(details.date_completed.or(details.complete_time))),
        at(email::CompleteTime, if_complete(details.complete_time)),
        at(tasks::StartDate, details.start.map(|start| start.local)),
        at(tasks::DueDate, details.due.map(|due| due.local)),
        at(tasks::UtcStartDate, details.start.map(|start| start.utc)),
        at(tasks::UtcDueDate, details.due.map(|due| due.utc)),
        details.is_reminder_set.map(|is_set| tasks::ReminderSet.flag(is_set)),
        at(tasks::ReminderTime, details.reminder_time),
        at(tasks::OrdinalDate, details.ordinal_date),
        details.sub_ordinal.as_ref().map(|text| tasks::SubOrdinalDate.text(text)),
    ];
    email::Flag.of(fields.into_iter().flatten())
}

/// The `Flag` element of a client.
pub(super) struct SentFlag {
    status: Option<u8>,
    details: FollowUp,
}

impl SentFlag {
    pub(super) fn parse(flag: &Element) -> Result<Self> {
        let text = |tag| flag.text_of(tag).filter(|text| !text.is_empty()).map(str::to_owned);
        let details = FollowUp {
            request: text(email::FlagType),
            title: text(tasks::Subject),
            start: date(flag, START)?,
            due: date(flag, DUE)?,
            complete_time: time(flag, email::CompleteTime)?,
            date_completed: time(flag, tasks::DateCompleted)?,
            is_reminder_set: flag.flag_of(tasks::ReminderSet),
            reminder_time: time(flag, tasks::ReminderTime)?,
            ordinal_date: time(flag, tasks::OrdinalDate)?,
            sub_ordinal: text(tasks::SubOrdinalDate),
        };
        Ok(Self { status: flag.parse(email::Status), details })
    }

    pub(super) fn is_set(&self) -> bool {
        matches!(self.status, Some(ACTIVE | COMPLETE))
    }

    /// Returns the details after this change. An active flag states all of its dates, and a complete
    /// one need not repeat them. Other missing values are kept, because many clients lack them.
    pub(super) fn merge(self, old: &FollowUp) -> FollowUp {
        if !self.is_set() {
            return FollowUp::default();
        }
        let new = self.details;
        let kept = if self.status == Some(COMPLETE) { old } else { &FollowUp::default() };
        FollowUp {
            request: new.request.or(old.request.clone()).filter(|text| text != DEFAULT_TYPE),
            title: new.title.or(old.title.clone()),
            start: new.start.or(kept.start),
            due: new.due.or(kept.due),
            complete_time: new.complete_time.or(kept.complete_time),
            date_completed: new.date_completed.or(kept.date_completed),
            is_reminder_set: new.is_reminder_set.or(old.is_reminder_set),
            reminder_time: new.reminder_time.or(old.reminder_time),
            ordinal_date: new.ordinal_date.or(old.ordinal_date),
            sub_ordinal: new.sub_ordinal.or(old.sub_ordinal.clone()),
        }
    }
}

fn date(flag: &Element, [utc, local]: [Tag; 2]) -> Result<Option<TaskTime>> {
    let utc = time(flag, utc)?;
    Ok(time(flag, local)?.or(utc).map(|local| TaskTime { local, utc: utc.unwrap_or(local) }))
}
