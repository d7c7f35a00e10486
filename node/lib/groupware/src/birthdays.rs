//! Derives yearly events from the birthday and the anniversaries of a contact.

use crate::{
    content_line::{Component, Property, escape_text, fold_lines},
    date_time::{DAY, format_date_time, format_utc, parse_date_time},
    js::card_to_json,
    vcard::Card,
    vcard_date::PartialDate,
};

/// The first year of a series whose date has no year or an earlier one. It is a leap year, and
/// some phones cannot show a series that starts before 1970.
const FIRST_YEAR: u16 = 1972;
const MAX_ANNIVERSARIES: usize = 5;
const MAX_NAME_CHARS: usize = 200;
const ANNIVERSARY_PROPERTIES: [&str; 4] =
    ["ANNIVERSARY", "X-ANNIVERSARY", "X-MS-ANNIVERSARY", "X-EVOLUTION-ANNIVERSARY"];
/// The label that makes one of Apple's `X-ABDATE` properties an anniversary.
const APPLE_LABEL: &str = "_$!<Anniversary>!$_";

/// The titles of the events, each with the placeholder `{name}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventTitles {
    pub birthday: String,
    pub anniversary: String,
}

#[derive(Clone, Copy)]
struct AnnualDate {
    year: Option<u16>,
    month: u16,
    day: u16,
}

impl AnnualDate {
    fn parse(line: Property<'_>) -> Option<Self> {
        let PartialDate { year, month, day, .. } = PartialDate::parse(line)?;
        Some(Self { year, month: month?, day: day? })
    }

    /// Returns the midnight of the first occurrence, or `None` if no year has this date.
    fn first(self) -> Option<i64> {
        let in_year = |year: u16| {
            Some(parse_date_time(&format!("{year:04}{:02}{:02}", self.month, self.day))?.0)
        };
        self.year
            .filter(|year| *year > FIRST_YEAR)
            .and_then(in_year)
            .or_else(|| in_year(FIRST_YEAR))
    }

    /// In common years, a plain yearly rule would skip 29 February (RFC 5545 §3.3.10).
    fn rule(self) -> &'static str {
        match (self.month, self.day) {
            (2, 29) => "FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=-1",
            _ => "FREQ=YEARLY",
        }
    }
}

/// Returns an iCalendar object for each date of a contact. Its UID does not disclose the card's.
pub fn events(card: &Card<'_>, titles: &EventTitles, now: i64) -> Vec<Vec<u8>> {
    let root = card.root();
    let birthday = root.properties_named("BDAY").find_map(AnnualDate::parse);
    let birthday = birthday.map(|date| (0, &titles.birthday, date));
    let others = (1..).zip(anniversaries(root)).map(|(at, date)| (at, &titles.anniversary, date));
    let dates: Vec<(usize, _, _)> = birthday.into_iter().chain(others).collect();
    if dates.is_empty() {
        return Vec::new();
    }
    let name = display_name(card);
    let hash = blake3::hash(root.text("UID").unwrap_or_default().trim().as_bytes()).to_hex();
    let event = |(number, title, date): (usize, &String, AnnualDate)| {
        let first = date.first()?;
        let year = date.year.map(|year| format!(" ({year})")).unwrap_or_default();
        let mut lines = vec![
            "BEGIN:VCALENDAR".to_owned(),
            "VERSION:2.0".to_owned(),
            format!("PRODID:{}", crate::PRODID),
            "BEGIN:VEVENT".to_owned(),
            format!("UID:{}-{number}", hash.get(..32)?),
            format!("DTSTAMP:{}", format_utc(now)),
            format!("DTSTART;VALUE=DATE:{}", format_date_time(first, true)),
            format!("DTEND;VALUE=DATE:{}", format_date_time(first + DAY, true)),
            format!("RRULE:{}", date.rule()),
            format!("SUMMARY:{}{year}", escape_text(&title.replace("{name}", &name))),
            "TRANSP:TRANSPARENT".to_owned(),
        ];
        lines.extend(card.is_private().then(|| "CLASS:PRIVATE".to_owned()));
        lines.extend(["END:VEVENT", "END:VCALENDAR"].map(str::to_owned));
        Some(fold_lines(&lines).into_bytes())
    };
    dates.into_iter().filter_map(event).collect()
}

/// Returns the distinct anniversaries. A card that several clients have edited repeats them.
fn anniversaries(card: Component<'_>) -> Vec<AnnualDate> {
    let group = |line: Property<'_>| Some(line.0.name.get().rsplit_once('.')?.0.to_lowercase());
    let labels = card.properties_named("X-ABLabel").filter(|line| line.text() == APPLE_LABEL);
    let labelled: Vec<_> = labels.filter_map(group).take(MAX_ANNIVERSARIES).collect();
    let is_anniversary = |line: &Property<'_>| {
        ANNIVERSARY_PROPERTIES.iter().any(|name| line.is(name))
            || line.is("X-ABDATE") && group(*line).is_some_and(|one| labelled.contains(&one))
    };
    let mut all: Vec<AnnualDate> = Vec::new();
    for date in card.properties().filter(is_anniversary).filter_map(AnnualDate::parse) {
        let is_known = all.iter().any(|one| (one.month, one.day) == (date.month, date.day));
        if !is_known && all.len() < MAX_ANNIVERSARIES {
            all.push(date);
        }
    }
    all
}

fn display_name(card: &Card<'_>) -> String {
    let record = card_to_json(card);
    let parts = record["name"]["components"].as_array().into_iter().flatten();
    let joined = parts.filter_map(|part| part["value"].as_str()).collect::<Vec<_>>().join(" ");
    let candidates = [
        record["name"]["full"].as_str(),
        Some(joined.as_str()),
        record["organizations"]["1"]["name"].as_str(),
        record["emails"]["1"]["address"].as_str(),
    ];
    let name = candidates.into_iter().flatten().map(str::trim).find(|name| !name.is_empty());
    name.unwrap_or_default().chars().take(MAX_NAME_CHARS).collect()
}
