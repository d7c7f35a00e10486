//! Reads the properties that an iCalendar file declares for its calendar as a whole.

use std::collections::HashMap;

use posthouse_groupware::unescape_text;

use crate::dav::multistatus::colour;

/// The properties of a calendar.
#[derive(Default)]
pub struct CalendarHead {
    pub name: Option<String>,
    pub colour: Option<String>,
    pub description: Option<String>,
    /// Whether Outlook exported the main calendar of a mailbox (`X-PRIMARY-CALENDAR`).
    pub is_primary: bool,
    /// The address of that mailbox, in lower case.
    pub owner: Option<String>,
    /// A warning for the report if Outlook exported only a range of dates.
    pub range_warning: Option<String>,
}

impl CalendarHead {
    /// Parses a file with CRLF line endings, or its beginning.
    pub fn parse(text: &str) -> Self {
        let text = text.replace("\r\n ", "").replace("\r\n\t", "");
        let properties = top_level_properties(&text);
        let value = |name: &str| properties.get(name).map(|value| unescape_text(value));
        let is_colour_name = |name: &String| name.bytes().all(|byte| byte.is_ascii_alphabetic());
        let hexadecimal = value("X-APPLE-CALENDAR-COLOR").as_deref().and_then(colour);
        Self {
            name: value("X-WR-CALNAME").or_else(|| value("NAME")),
            colour: hexadecimal.or_else(|| value("COLOR").filter(is_colour_name)),
            description: value("X-WR-CALDESC").or_else(|| value("DESCRIPTION")),
            is_primary: value("X-PRIMARY-CALENDAR")
                .is_some_and(|it| it.eq_ignore_ascii_case("true")),
            owner: value("X-OWNER").and_then(|uri| Some(uri.rsplit(':').next()?.to_lowercase())),
            range_warning: range_warning(value("X-CLIPSTART"), value("X-CLIPEND")),
        }
    }
}

/// Returns the first value of each property of the VCALENDAR component, by name in upper case.
fn top_level_properties(unfolded: &str) -> HashMap<String, &str> {
    let mut depth = 0;
    let mut properties = HashMap::new();
    for (head, value) in unfolded.lines().filter_map(|line| line.split_once(':')) {
        match head.split(';').next().unwrap_or_default().to_ascii_uppercase().as_str() {
            "BEGIN" => depth += 1,
            "END" => depth -= 1,
            name if depth == 1 && !value.trim().is_empty() => {
                properties.entry(name.to_owned()).or_insert(value.trim());
            }
            _ => {}
        }
    }
    properties
}

fn range_warning(start: Option<String>, end: Option<String>) -> Option<String> {
    let date = |value: &str| {
        Some(format!("{}-{}-{}", value.get(..4)?, value.get(4..6)?, value.get(6..8)?))
    };
    let start = start.and_then(|value| Some(format!(" from {}", date(&value)?)));
    let end = end.and_then(|value| Some(format!(" until {}", date(&value)?)));
    let range: String = start.into_iter().chain(end).collect();
    (!range.is_empty()).then(|| {
        format!(
            "Outlook exported only the events{range}. Save the calendar again with the options \
             Whole calendar, Full details and Include details of items marked private"
        )
    })
}
