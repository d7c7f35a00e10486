//! Birthdays and anniversaries, which may lack a year or a day (RFC 6350 §4.3.1).

use crate::content_line::Property;

/// The year that Apple clients write for a date without a year.
pub(crate) const PLACEHOLDER_YEAR: u16 = 1604;
/// The parameter with which Apple clients name the placeholder year.
pub(crate) const OMIT_YEAR: &str = "X-APPLE-OMIT-YEAR";

/// A date that has at least a year or a month.
pub(crate) struct PartialDate {
    pub(crate) year: Option<u16>,
    pub(crate) month: Option<u16>,
    pub(crate) day: Option<u16>,
    /// The time in the basic format with its leading `T`, or an empty string.
    time: String,
}

impl PartialDate {
    /// Parses a date in the basic or the extended format, whatever the version of its card.
    pub(crate) fn parse(line: Property<'_>) -> Option<Self> {
        let value = line.value();
        let (date, time) = value.trim().split_once(['T', ' ']).unwrap_or((value.trim(), ""));
        let is_numeric = date.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
        if !is_numeric || date.starts_with("---") || line.has_parameter("VALUE", "text") {
            return None;
        }
        let pieces = date.split('-').filter(|piece| !piece.is_empty());
        let digits: String = pieces.map(|piece| format!("{piece:0>2}")).collect();
        let (year, rest) = digits.split_at_checked(if date.starts_with("--") { 0 } else { 4 })?;
        let number = |digits: Option<&str>| digits?.parse::<u16>().ok();
        let (month, day) = (number(rest.get(..2)), number(rest.get(2..)));
        let omitted = number(line.parameter(OMIT_YEAR).as_deref());
        let is_placeholder = |year: u16| {
            year == 0 || (day.is_some() && (year == PLACEHOLDER_YEAR || Some(year) == omitted))
        };
        let year = number(Some(year)).filter(|year| !is_placeholder(*year));
        let is_valid = [0, 2, 4].contains(&rest.len())
            && year.or(month).is_some()
            && month.is_none_or(|month| (1..=12).contains(&month))
            && day.is_none_or(|day| (1..=31).contains(&day));
        let time =
            if time.is_empty() { String::new() } else { format!("T{time}").replace(':', "") };
        is_valid.then_some(Self { year, month, day, time })
    }

    pub(crate) fn to_v4(&self) -> String {
        let year = self.year.map_or_else(|| "--".to_owned(), |year| format!("{year:04}"));
        match (self.month, self.day) {
            (Some(month), Some(day)) => format!("{year}{month:02}{day:02}{}", self.time),
            (Some(month), None) if self.year.is_some() => format!("{year}-{month:02}"),
            (Some(month), None) => format!("{year}{month:02}"),
            (None, _) => year,
        }
    }

    /// Returns `None` without a month and a day, which vCard 3 requires.
    pub(crate) fn to_v3(&self) -> Option<String> {
        let year = self.year.unwrap_or(PLACEHOLDER_YEAR);
        Some(format!("{year:04}-{:02}-{:02}{}", self.month?, self.day?, self.time))
    }
}
