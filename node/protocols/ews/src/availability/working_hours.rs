//! The working hours that clients store in the configuration object `WorkHours` of the default
//! calendar (MS-OXOCFG §2.2.5.2.1).

use jiff::civil::{Time, Weekday};
use posthouse_calendar::{CalendarError, CollectionView};
use posthouse_directory::AccountId;
use posthouse_store::{FolderUse, MailboxId, Refusal};

use super::client_zone::bias;
use crate::{
    calendar::recurrence::{parse_weekday, weekday},
    error::Result,
    ids::{FolderKey, FolderRef},
    session::Session,
    user_configuration,
    xml::{Element, ElementExt, Xml, t},
};

/// Returns the `WorkingHours` of an account that has stored valid ones. Like its free/busy times,
/// they need no access to the calendar.
pub(super) async fn of_account(session: &Session, owner: AccountId) -> Result<Option<Xml>> {
    let all = match session.service.calendar.folders(MailboxId(owner.0), None).await {
        // The account has never received mail or a booking.
        Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(None),
        found => found?,
    };
    let calendar = all
        .iter()
        .map(|folder| CollectionView::for_owner(owner, folder, &all))
        .find(|one| one.is_default && one.folder.purpose == FolderUse::Calendar);
    let Some(calendar) = calendar else { return Ok(None) };
    let folder = FolderRef { owner, key: FolderKey::Objects(calendar.folder.id) };
    let data = user_configuration::xml_data(session, folder, "WorkHours").await?;
    let document = data.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&data);
    Ok(Element::parse(document).ok().as_ref().and_then(translate))
}

/// Converts the root of a stored document.
pub(crate) fn translate(root: &Element) -> Option<Xml> {
    let hours = root.child_named("WorkHoursVersion1")?;
    let zone = hours.child_named("TimeZone")?;
    let zone = t("TimeZone")
        .with(t("Bias").text(bias(Some(zone))?))
        .with(transition("StandardTime", zone.child_named("Standard")?)?)
        .with(transition("DaylightTime", zone.child_named("DaylightSavings")?)?);
    let slot = hours.child_named("TimeSlot")?;
    let minutes = |name| Some(time(slot, name)?.duration_since(Time::MIN).as_mins());
    let period = t("WorkingPeriod")
        .with(t("DayOfWeek").non_empty(&work_days(&hours.text_of("WorkDays")?)?)?)
        .with(t("StartTimeInMinutes").text(minutes("Start")?))
        .with(t("EndTimeInMinutes").text(minutes("End")?));
    Some(t("WorkingHours").with(zone).with(t("WorkingPeriodArray").with(period)))
}

fn time(parent: &Element, name: &str) -> Option<Time> {
    parent.text_of(name)?.parse().ok()
}

/// Converts one half of a time zone. The day in its date is the week of the month.
fn transition(name: &'static str, half: &Element) -> Option<Xml> {
    let change = half.child_named("ChangeDate")?;
    let date = change.text_of("Date")?;
    let mut numbers = date.rsplit('/').map(|part| part.parse::<u8>().ok());
    let week = numbers.next()??;
    let month = numbers.next()??;
    let day = Weekday::from_sunday_zero_offset(change.text_of("DayOfWeek")?.parse().ok()?).ok()?;
    Some(t(name).with_all([
        t("Bias").text(bias(Some(half))?),
        t("Time").text(time(change, "Time")?),
        t("DayOrder").text(week),
        t("Month").text(month),
        weekday("DayOfWeek", day),
    ]))
}

fn work_days(list: &str) -> Option<String> {
    let days = list.split_whitespace().map(|name| match name {
        "Weekdays" => Some("Monday Tuesday Wednesday Thursday Friday".to_owned()),
        "WeekendDays" => Some("Saturday Sunday".to_owned()),
        "AllDays" => work_days("Weekdays WeekendDays"),
        _ => Some(weekday("DayOfWeek", parse_weekday(name)?).text),
    });
    Some(days.collect::<Option<Vec<_>>>()?.join(" "))
}
