//! The times of a series, and its deleted and modified occurrences.

use std::{collections::HashMap, sync::Arc};

use posthouse_exchange::{
    appointment::{AppointmentPatch, Context, DetailsPatch, ExceptionPatch, MAX_EXCEPTIONS, Times},
    mapi::ItemField,
    recurrence::DAY,
    time_zone::TimeZoneRule,
};
use posthouse_groupware::{MAX_COMPONENTS, TimeZone};

use super::{IS_CANCELLED, set_busy_status, set_reminder};
use crate::{
    convert::{
        Converter, Loss, ZONES,
        recurrence::{ModifiedOccurrence, Series},
    },
    item::{AttachmentContent, Item},
    tags,
};

/// A series with the zone of its local times.
pub(super) struct Schedule {
    series: Series,
    zone: Option<Arc<TimeZone>>,
    is_all_day: bool,
}

impl Schedule {
    /// Writes the first occurrence and the recurrence to `patch`. `stated` are the item's own times.
    pub(super) fn new(
        series: Series,
        patch: &mut AppointmentPatch,
        stated: Times,
        now: i64,
    ) -> Self {
        let start = series.pattern.first_day + series.start_offset;
        // Without a zone, only the offset of the first occurrence is known.
        let rule = patch.time_zone.get_or_insert_with(|| {
            let minutes = (stated.start - start + DAY / 2).rem_euclid(DAY) / 60 - DAY / 120;
            TimeZoneRule { bias: minutes as i32, ..TimeZoneRule::default() }
        });
        let zone = rule.to_zone(&ZONES, rule.to_utc(start).max(now));
        let end = series.pattern.first_day + series.end_offset;
        patch.recurrence = Some(Some(series.pattern.recurrence));
        let schedule = Self { series, zone, is_all_day: stated.is_all_day };
        patch.details.times = Some(schedule.times(start, end, stated.is_all_day));
        schedule
    }

    fn instant(&self, local: i64, is_all_day: bool) -> i64 {
        match &self.zone {
            _ if is_all_day => local - local.rem_euclid(DAY),
            Some(zone) => zone.to_utc(local),
            None => local,
        }
    }

    fn times(&self, start: i64, end: i64, is_all_day: bool) -> Times {
        let start = self.instant(start, is_all_day);
        Times { start, end: self.instant(end, is_all_day).max(start), is_all_day }
    }

    /// Returns the original start of the occurrence on the day of a local time.
    fn original_start(&self, local: i64) -> i64 {
        self.instant(local - local.rem_euclid(DAY) + self.series.start_offset, self.is_all_day)
    }

    fn details(&self, series: &Item, occurrence: &ModifiedOccurrence) -> DetailsPatch {
        let is_all_day = occurrence.is_all_day.unwrap_or(self.is_all_day);
        let mut details = DetailsPatch {
            times: Some(self.times(occurrence.start, occurrence.end, is_all_day)),
            subject: occurrence.subject.clone(),
            location: occurrence.location.clone(),
            ..DetailsPatch::default()
        };
        set_busy_status(&mut details, occurrence.busy_status);
        set_reminder(
            &mut details,
            occurrence.has_reminder.unwrap_or(series.properties.is_true(ItemField::IsReminderSet)),
            occurrence.reminder_minutes.or(series.properties.integer(ItemField::ReminderMinutes)),
        );
        details
    }
}

/// Takes the items that hold the bodies, files and attendees of modified occurrences, by their local
/// start.
fn take_attached_occurrences(item: &mut Item) -> HashMap<i64, Box<Item>> {
    let attachments = item.attachments.extract_if(.., |one| one.is_exception());
    let occurrences = attachments.filter_map(|attachment| {
        let AttachmentContent::Item(item) = attachment.content else { return None };
        Some((attachment.properties.time(tags::ATTACHMENT_EXCEPTION_START)?, item))
    });
    occurrences.collect()
}

impl Converter<'_> {
    /// Returns the exceptions, the latest first.
    pub(super) fn exceptions(
        &mut self,
        item: &mut Item,
        schedule: &Schedule,
        remaining: &mut usize,
    ) -> Vec<ExceptionPatch> {
        let mut attached = take_attached_occurrences(item);
        let days = schedule.series.pattern.replaced_days.iter();
        let mut all: std::collections::BTreeMap<i64, Option<DetailsPatch>> =
            days.map(|day| (schedule.original_start(*day), None)).collect();
        for occurrence in &schedule.series.modified {
            let mut details = schedule.details(item, occurrence);
            if let Some(own) = attached.remove(&occurrence.start) {
                self.add_own_details(*own, &mut details, remaining);
            }
            let is_cancelled = occurrence.state.is_some_and(|state| state & IS_CANCELLED != 0);
            all.insert(
                schedule.original_start(occurrence.original_start),
                (!is_cancelled).then_some(details),
            );
        }
        let patch = |(original_start, details)| ExceptionPatch { original_start, details };
        all.into_iter().rev().map(patch).collect()
    }

    fn add_own_details(
        &mut self,
        occurrence: Item,
        details: &mut DetailsPatch,
        remaining: &mut usize,
    ) {
        let body = self.body(&occurrence.properties);
        details.body = Some(body.notes()).filter(|notes| !notes.is_empty());
        details.attendees = Some(self.attendees(&occurrence)).filter(|all| !all.is_empty());
        let files = self.files(occurrence.attachments, None);
        details.attachments = self.attach(files, remaining);
    }

    pub(super) fn apply_exceptions(
        &mut self,
        mut content: Vec<u8>,
        exceptions: &[ExceptionPatch],
        context: Context<'_>,
    ) -> Vec<u8> {
        let mut lost = exceptions.len();
        for batch in exceptions.chunks(MAX_EXCEPTIONS).take(MAX_COMPONENTS / MAX_EXCEPTIONS) {
            let patch =
                AppointmentPatch { exceptions: batch.to_vec(), ..AppointmentPatch::default() };
            if let Ok(changed) = patch.apply(&content, context) {
                content = changed;
                lost -= batch.len();
            }
        }
        self.losses.extend((lost > 0).then_some(Loss::Exceptions(lost)));
        content
    }
}
