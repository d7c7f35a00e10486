//! Reads the recurrence of an appointment or a task (MS-OXOCAL §2.2.1.44). Its times are local.

use std::collections::BTreeSet;

use encoding_rs::Encoding;
use jiff::{Unit, civil::Weekday};
use posthouse_exchange::{
    recurrence::{
        LAST_WEEK, MAX_NUMBER, MonthDay, Pattern, Recurrence, RecurrenceEnd, Weekdays, date_of,
    },
    task::Regeneration,
};

use crate::{
    cursor::{Cursor, utf16},
    properties::EPOCH,
};

const WEEKLY: u16 = 0x200b;
const MONTHLY: u16 = 0x200c;
const YEARLY: u16 = 0x200d;
const END_BY_DATE: u32 = 0x2021;
const END_BY_COUNT: u32 = 0x2022;
const MINUTES_PER_DAY: u32 = 24 * 60;
/// The calendars whose months are those of the Gregorian calendar.
const SOLAR_CALENDARS: [u16; 11] = [0, 1, 2, 3, 4, 5, 7, 9, 10, 11, 12];
/// The first version whose exceptions say what has changed.
const VERSION_WITH_HIGHLIGHT: u32 = 0x3009;

/// The bits that say which fields an exception overrides.
mod overrides {
    pub(super) const SUBJECT: u16 = 0x001;
    pub(super) const MEETING_TYPE: u16 = 0x002;
    pub(super) const REMINDER_MINUTES: u16 = 0x004;
    pub(super) const REMINDER: u16 = 0x008;
    pub(super) const LOCATION: u16 = 0x010;
    pub(super) const BUSY_STATUS: u16 = 0x020;
    pub(super) const ATTACHMENT: u16 = 0x040;
    pub(super) const ALL_DAY: u16 = 0x080;
    pub(super) const COLOUR: u16 = 0x100;
}

/// A `RecurrencePattern` structure.
pub(super) struct RecurrencePattern {
    pub recurrence: Recurrence,
    /// Set if the next occurrence of a task is counted from the completion of the last.
    pub regeneration: Option<Regeneration>,
    pub is_lunar: bool,
    /// The midnight of the first occurrence.
    pub first_day: i64,
    /// The midnights of the occurrences that are deleted or modified.
    pub replaced_days: BTreeSet<i64>,
}

/// An `AppointmentRecurrencePattern` structure.
pub(super) struct Series {
    pub pattern: RecurrencePattern,
    /// The seconds from the midnight of an occurrence to its start and to its end.
    pub start_offset: i64,
    pub end_offset: i64,
    pub modified: Vec<ModifiedOccurrence>,
}

#[derive(Default)]
pub(super) struct ModifiedOccurrence {
    pub start: i64,
    pub end: i64,
    pub original_start: i64,
    pub subject: Option<String>,
    pub location: Option<String>,
    pub state: Option<i32>,
    pub reminder_minutes: Option<i32>,
    pub has_reminder: Option<bool>,
    pub busy_status: Option<i32>,
    pub is_all_day: Option<bool>,
}

/// Reads a time in minutes since 1601.
fn time(cursor: &mut Cursor<'_>) -> Option<i64> {
    Some(i64::from(cursor.u32()?) * 60 - EPOCH)
}

fn times(cursor: &mut Cursor<'_>) -> Option<BTreeSet<i64>> {
    (0..cursor.u32()?).map(|_| time(cursor)).collect()
}

/// Reads the part that depends on the pattern type. A yearly pattern is returned as a monthly one.
fn pattern(cursor: &mut Cursor<'_>, kind: u16) -> Option<Pattern> {
    if kind == 0 {
        return Some(Pattern::Daily);
    }
    let number = cursor.u32()?;
    let days = Weekdays(number as u8 & Weekdays::ALL.0);
    Some(match kind {
        0x1 => Pattern::Weekly(days),
        0x2 | 0xa => Pattern::Monthly(MonthDay::Absolute(number.try_into().ok()?)),
        0x3 | 0xb => {
            Pattern::Monthly(MonthDay::Relative { week: cursor.u32()?.try_into().ok()?, days })
        }
        0x4 | 0xc => Pattern::Monthly(MonthDay::Relative { week: LAST_WEEK, days: Weekdays::ALL }),
        _ => return None,
    })
}

fn regeneration(frequency: u16, period: u32, recurrence: &Recurrence) -> Regeneration {
    let is_in_minutes = recurrence.pattern == Pattern::Daily;
    let (unit, divisor) = match frequency {
        WEEKLY if is_in_minutes && period.is_multiple_of(7 * MINUTES_PER_DAY) => (Unit::Week, 7),
        _ if is_in_minutes => (Unit::Day, 1),
        MONTHLY => (Unit::Month, 1),
        YEARLY => (Unit::Year, 1),
        _ => (Unit::Week, 1),
    };
    Regeneration { unit, interval: recurrence.interval / divisor, end: recurrence.end }
}

impl RecurrencePattern {
    pub(super) fn read(cursor: &mut Cursor<'_>) -> Option<Self> {
        let _versions = cursor.take(4)?;
        let frequency = cursor.u16()?;
        let kind = cursor.u16()?;
        let calendar = cursor.u16()?;
        let _first_period = cursor.take(4)?;
        let period = cursor.u32()?;
        let is_sliding = cursor.u32()? != 0;
        let pattern = pattern(cursor, kind)?;
        let end_type = cursor.u32()?;
        let count = u16::try_from(cursor.u32()?).ok().filter(|it| (1..=MAX_NUMBER).contains(it));
        let first_day_of_week = i8::try_from(cursor.u32()?).ok();
        let replaced_days = times(cursor)?;
        let _modified_days = times(cursor)?;
        let first_day = time(cursor)?;
        let last_day = time(cursor)?;
        let is_lunar = matches!(pattern, Pattern::Monthly(_))
            && (kind >= 0xa || !SOLAR_CALENDARS.contains(&calendar));
        let (pattern, interval) = match pattern {
            Pattern::Daily => (pattern, period / MINUTES_PER_DAY),
            Pattern::Monthly(day) if frequency == YEARLY => {
                (Pattern::Yearly { month: date_of(first_day).month(), day }, period / 12)
            }
            _ => (pattern, period),
        };
        let recurrence = Recurrence {
            pattern,
            interval: interval.max(1).try_into().ok()?,
            end: match (end_type, count) {
                (END_BY_COUNT, Some(count)) => RecurrenceEnd::Count(count),
                (END_BY_COUNT | END_BY_DATE, _) => RecurrenceEnd::Until(date_of(last_day)),
                _ => RecurrenceEnd::Never,
            },
            first_day_of_week: first_day_of_week
                .and_then(|day| Weekday::from_sunday_zero_offset(day).ok()),
        };
        let regeneration = is_sliding.then(|| regeneration(frequency, period, &recurrence));
        let read = Self { recurrence, regeneration, is_lunar, first_day, replaced_days };
        (is_sliding || recurrence.is_valid()).then_some(read)
    }
}

impl Series {
    pub(super) fn parse(bytes: &[u8], encoding: &'static Encoding) -> Option<Self> {
        let cursor = &mut Cursor(bytes);
        let pattern = RecurrencePattern::read(cursor).filter(|it| it.recurrence.is_valid())?;
        let _reader_version = cursor.u32()?;
        let version = cursor.u32()?;
        let start_offset = i64::from(cursor.u32()?) * 60;
        let end_offset = i64::from(cursor.u32()?) * 60;
        let modified = (0..cursor.u16()?).map(|_| ModifiedOccurrence::read(cursor, encoding));
        let mut modified: Vec<_> = modified.collect::<Option<_>>()?;
        // The rest repeats the texts in Unicode. Old versions of Outlook do not write it.
        if cursor.counted().is_some() {
            let _ = modified.iter_mut().try_for_each(|one| one.read_extension(cursor, version));
        }
        Some(Self { pattern, start_offset, end_offset, modified })
    }
}

impl ModifiedOccurrence {
    fn read(cursor: &mut Cursor<'_>, encoding: &'static Encoding) -> Option<Self> {
        let mut read = Self {
            start: time(cursor)?,
            end: time(cursor)?,
            original_start: time(cursor)?,
            ..Self::default()
        };
        let flags = cursor.u16()?;
        let text = |cursor: &mut Cursor<'_>| {
            cursor.u16()?;
            let length = cursor.u16()?;
            Some(encoding.decode_without_bom_handling(cursor.take(length.into())?).0.into_owned())
        };
        // The fields follow in the order of their bits.
        for bit in (0..16).map(|shift| 1 << shift).filter(|bit| flags & bit != 0) {
            match bit {
                overrides::SUBJECT => read.subject = Some(text(cursor)?),
                overrides::MEETING_TYPE => read.state = Some(cursor.u32()?.cast_signed()),
                overrides::REMINDER_MINUTES => {
                    read.reminder_minutes = Some(cursor.u32()?.cast_signed())
                }
                overrides::REMINDER => read.has_reminder = Some(cursor.u32()? != 0),
                overrides::LOCATION => read.location = Some(text(cursor)?),
                overrides::BUSY_STATUS => read.busy_status = Some(cursor.u32()?.cast_signed()),
                overrides::ALL_DAY => read.is_all_day = Some(cursor.u32()? != 0),
                overrides::ATTACHMENT | overrides::COLOUR => _ = cursor.u32()?,
                _ => {}
            }
        }
        Some(read)
    }

    fn read_extension(&mut self, cursor: &mut Cursor<'_>, version: u32) -> Option<()> {
        if version >= VERSION_WITH_HIGHLIGHT {
            cursor.counted()?;
        }
        cursor.counted()?;
        if self.subject.is_some() || self.location.is_some() {
            let _times = cursor.take(12)?;
            for text in [&mut self.subject, &mut self.location].into_iter().flatten() {
                let length = usize::from(cursor.u16()?);
                *text = utf16(cursor.take(2 * length)?);
            }
            cursor.counted()?;
        }
        Some(())
    }
}
