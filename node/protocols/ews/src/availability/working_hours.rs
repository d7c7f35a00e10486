//! Working hours in GetUserAvailability, and in the configuration object `WorkHours` of the default
//! calendar.
//!
//! The calendar service holds the hours. The configuration object is a client's copy, which is
//! served only while it agrees with them.

pub(crate) mod document;

use jiff::civil::Weekday;
use posthouse_calendar::{CollectionView, WorkingHoursError};
use posthouse_directory::AccountId;
use posthouse_exchange::time_zone::{TimeZoneRule, YearlyTransition};
use posthouse_groupware::{
    TimeZones,
    working_hours::{WorkingHours, WorkingPeriod},
};

use self::document::{clock_time, day_names};
use crate::{
    calendar::recurrence::weekday,
    error::{Error, Result},
    ids::{FolderKey, FolderRef},
    lookup::Folder,
    session::Session,
    user_configuration,
    xml::{Element, Xml, t},
};

const OBJECT_NAME: &str = "WorkHours";

/// Returns the `WorkingHours` of an account that has any. Like its free/busy times, they need no
/// access to the calendar.
pub(super) async fn of_account(session: &Session, owner: AccountId) -> Result<Option<Xml>> {
    let service = &session.service.calendar;
    let hours = match service.working_hours_setting(owner).await? {
        Some(setting) => setting.hours,
        None => match service.default_calendar(owner).await? {
            Some(calendar) => WorkHoursObject { session, calendar: &calendar }.adopt().await?,
            None => None,
        },
    };
    Ok(hours.and_then(|hours| Some(render(&zone_rule(session, &hours)?, &hours.periods))))
}

/// The data of the configuration object, as a client is to read it.
pub(crate) enum Content {
    /// What a client has stored, if anything.
    AsStored,
    Generated(Vec<u8>),
    /// The hours have been removed through another protocol.
    Removed,
}

/// The configuration object that holds the working hours of a calendar's owner.
pub(crate) struct WorkHoursObject<'a> {
    session: &'a Session,
    calendar: &'a CollectionView,
}

impl<'a> WorkHoursObject<'a> {
    /// Returns `None` for any other configuration object.
    pub(crate) fn new(session: &'a Session, folder: &'a Folder, name: &str) -> Option<Self> {
        let Folder::Objects(folder) = folder else { return None };
        let calendar = &folder.view;
        let is_default = calendar.is_default && calendar.folder.is_ordinary_calendar();
        (is_default && name.eq_ignore_ascii_case(OBJECT_NAME)).then_some(Self { session, calendar })
    }

    pub(crate) async fn content(&self) -> Result<Content> {
        let service = &self.session.service.calendar;
        let Some(setting) = service.working_hours_setting(self.calendar.owner).await? else {
            return self.adopt().await.map(|_| Content::AsStored);
        };
        let stored = self.stored_hours(setting.hours.as_ref()).await?;
        Ok(match setting.hours {
            hours if stored == hours.as_ref().map(as_one_period) => Content::AsStored,
            Some(hours) => zone_rule(self.session, &hours).map_or(Content::Removed, |rule| {
                Content::Generated(document::write(&rule, &hours.enclosing_period()))
            }),
            None => Content::Removed,
        })
    }

    /// Takes over the hours that a client has just stored or deleted. If it has only written back
    /// what it read, the details that the object cannot express are kept.
    pub(crate) async fn publish(&self) -> Result<()> {
        let current = self.session.service.calendar.working_hours(self.calendar.owner).await?;
        let stored = self.stored_hours(current.as_ref()).await?;
        match stored == current.as_ref().map(as_one_period) {
            true => Ok(()),
            false => self.set(self.session.account().id, stored).await,
        }
    }

    /// Takes over and returns the hours that a client stored before the protocols shared them.
    async fn adopt(&self) -> Result<Option<WorkingHours>> {
        let hours = self.stored_hours(None).await?;
        if hours.is_some()
            && let Err(error) = self.set(self.calendar.owner, hours.clone()).await
        {
            // The next read tries again, and this one needs no write.
            tracing::debug!(?error, "cannot share the working hours of an EWS client");
        }
        Ok(hours)
    }

    async fn set(&self, user: AccountId, hours: Option<WorkingHours>) -> Result<()> {
        match self
            .session
            .service
            .calendar
            .set_working_hours(user, self.calendar.owner, hours)
            .await
        {
            Ok(()) => Ok(()),
            Err(WorkingHoursError::Invalid(reason)) => {
                Err(Error::new("ErrorInvalidRequest", reason.to_string()))
            }
            Err(WorkingHoursError::Calendar(error)) => Err(error.into()),
        }
    }

    /// Reads the stored object. Many zones share its rules, so that of `current` is preferred.
    async fn stored_hours(&self, current: Option<&WorkingHours>) -> Result<Option<WorkingHours>> {
        let key = FolderKey::Objects(self.calendar.folder.id);
        let folder = FolderRef { owner: self.calendar.owner, key };
        let data = user_configuration::xml_data(self.session, folder, OBJECT_NAME).await?;
        let zones = self.session.service.calendar.time_zones(self.calendar);
        let preferred = current.and_then(|hours| zones.with_default(&hours.time_zone));
        Ok(parse(&data, &preferred.unwrap_or(zones), self.session.now()))
    }
}

fn parse(data: &[u8], zones: &TimeZones, now: i64) -> Option<WorkingHours> {
    let root = Element::parse(data.strip_prefix("\u{feff}".as_bytes()).unwrap_or(data)).ok()?;
    let (rule, period) = document::read(&root)?;
    let time_zone = rule.to_zone(zones, now)?.display_name();
    WorkingHours { time_zone, periods: vec![period] }.validated(zones).ok()
}

fn as_one_period(hours: &WorkingHours) -> WorkingHours {
    WorkingHours { time_zone: hours.time_zone.clone(), periods: vec![hours.enclosing_period()] }
}

fn zone_rule(session: &Session, hours: &WorkingHours) -> Option<TimeZoneRule> {
    let zones = &session.service.calendar.zones;
    Some(TimeZoneRule::from_zone(&*zones.by_name(&hours.time_zone)?, zones, session.now()))
}

fn render(rule: &TimeZoneRule, periods: &[WorkingPeriod]) -> Xml {
    let [standard, daylight] = halves(rule);
    let zone = t("TimeZone")
        .with(t("Bias").text(rule.bias))
        .with(render_half("StandardTime", standard))
        .with(render_half("DaylightTime", daylight));
    let periods = periods.iter().map(|period| {
        t("WorkingPeriod")
            .with(t("DayOfWeek").text(day_names(period)))
            .with(t("StartTimeInMinutes").text(period.start))
            .with(t("EndTimeInMinutes").text(period.end))
    });
    t("WorkingHours").with(zone).with(t("WorkingPeriodArray").with_all(periods))
}

/// The bias of standard or daylight saving time, and the transition to it.
type Half = (i32, YearlyTransition);

/// Returns standard and daylight saving time. Without the latter, both begin in the month 0.
fn halves(rule: &TimeZoneRule) -> [Half; 2] {
    let never = YearlyTransition { month: 0, week: 0, weekday: Weekday::Sunday, time: 0 };
    rule.daylight.map_or([(0, never); 2], |one| [(0, one.end), (one.bias, one.start)])
}

fn render_half(name: &'static str, (bias, start): Half) -> Xml {
    t(name).with_all([
        t("Bias").text(bias),
        t("Time").text(clock_time(start.time)),
        t("DayOrder").text(start.week),
        t("Month").text(start.month),
        weekday("DayOfWeek", start.weekday),
    ])
}
