//! Rules in the mapping table, which identify disabled accounts and resources, and time formats.

use jiff::civil::{Date, DateTime};
use posthouse_cluster::Timestamp;
use posthouse_mime::utc;

use crate::ad::LdapEntry;

/// The seconds from 1601 (FILETIME, MS-DTYP §2.3.3) to the Unix epoch.
const EPOCH_1601: i64 = 11_644_473_600;
const DAY_MS: i64 = 86_400_000;

/// A condition on an entry, used by fields such as [`super::Field::Disabled`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EntryRule<'a> {
    /// The attribute has a value.
    Present(&'a str),
    /// A value equals this text, ignoring case.
    Equals(&'a str, &'a str),
    /// A value contains this text, ignoring case.
    Contains(&'a str, &'a str),
    /// The numeric value has any of these bits set.
    AnyBit(&'a str, i64),
}

impl<'a> EntryRule<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let at = text.find(['=', '~', '&'])?;
        let (name, rest) = text.split_at_checked(at)?;
        let value = rest.get(1..)?;
        if !super::is_attribute_name(name) || value.is_empty() || value.len() > 256 {
            return None;
        }
        Some(match rest.as_bytes().first()? {
            b'=' if value == "*" => Self::Present(name),
            b'=' => Self::Equals(name, value),
            b'~' => Self::Contains(name, value),
            _ => Self::AnyBit(name, value.parse().ok().filter(|bits| *bits > 0)?),
        })
    }

    pub(crate) fn attribute(&self) -> &'a str {
        match self {
            Self::Present(name)
            | Self::Equals(name, _)
            | Self::Contains(name, _)
            | Self::AnyBit(name, _) => name,
        }
    }

    pub(crate) fn matches(&self, entry: &LdapEntry) -> bool {
        let name = self.attribute().to_ascii_lowercase();
        match self {
            Self::Present(_) => entry.bytes(&name).is_some(),
            Self::Equals(_, expected) => {
                entry.texts(&name).any(|text| text.trim().eq_ignore_ascii_case(expected))
            }
            Self::Contains(_, expected) => {
                let expected = expected.to_ascii_lowercase();
                entry.texts(&name).any(|text| text.to_ascii_lowercase().contains(&expected))
            }
            Self::AnyBit(_, bits) => entry.number(&name).is_some_and(|number| number & bits != 0),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeFormat {
    /// Intervals of 100 nanoseconds since 1601. Both 0 and the maximum value mean never.
    FileTime,
    /// Days since the Unix epoch (RFC 2307 shadowExpire). A negative value means never.
    Days,
    /// GeneralizedTime (RFC 4517 §3.3.13).
    Generalized,
}

/// Parses `attribute:format`. Without a format, the attribute is a GeneralizedTime.
pub(crate) fn split_time_format(text: &str) -> Option<(&str, TimeFormat)> {
    match text.split_once(':') {
        None => Some((text, TimeFormat::Generalized)),
        Some((name, "filetime")) => Some((name, TimeFormat::FileTime)),
        Some((name, "days")) => Some((name, TimeFormat::Days)),
        Some((name, "time")) => Some((name, TimeFormat::Generalized)),
        Some(_) => None,
    }
}

/// Returns the earliest expiry time among the listed attributes, or `None` if the account never
/// expires.
pub(crate) fn expiry(entry: &LdapEntry, rules: &[&str]) -> Option<Timestamp> {
    rules
        .iter()
        .filter_map(|rule| split_time_format(rule))
        .filter_map(|(name, format)| {
            let name = name.to_ascii_lowercase();
            match format {
                TimeFormat::FileTime => filetime_to_millis(entry.number(&name)?),
                TimeFormat::Days => {
                    let days = entry.number(&name).filter(|days| *days >= 0)?;
                    u64::try_from(days.checked_mul(DAY_MS)?).ok()
                }
                TimeFormat::Generalized => parse_generalized_time(entry.text(&name)),
            }
        })
        .min()
        .map(Timestamp)
}

/// Converts an accountExpires value. Both 0 and the maximum value mean never.
pub(crate) fn filetime_to_millis(value: i64) -> Option<u64> {
    if value == 0 || value == i64::MAX {
        return None;
    }
    let milliseconds = value / 10_000 - EPOCH_1601 * 1_000;
    Some(u64::try_from(milliseconds).unwrap_or_default())
}

/// Parses a GeneralizedTime in UTC, such as `20261124160000Z` or `20261124160000.123456Z`, into
/// milliseconds since the Unix epoch.
pub(crate) fn parse_generalized_time(text: &str) -> Option<u64> {
    let digits = text.trim().strip_suffix('Z')?.split(['.', ',']).next()?;
    if digits.len() != 14 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let part = |from: usize, to: usize| digits.get(from..to)?.parse::<i64>().ok();
    let (year, month, day) = (part(0, 4)?, part(4, 6)?, part(6, 8)?);
    let (hour, minute, second) = (part(8, 10)?, part(10, 12)?, part(12, 14)?);
    if !(1..=31).contains(&day) || hour > 23 || minute > 59 {
        return None;
    }
    // The day is added as an offset, so a date such as 31 April rolls over into the next month.
    let month_start = utc::unix_seconds(Date::new(year as i16, month as i8, 1).ok()?);
    let seconds = month_start + (((day - 1) * 24 + hour) * 60 + minute) * 60 + second.min(59);
    u64::try_from(seconds.checked_mul(1_000)?).ok()
}

/// Formats milliseconds since the Unix epoch as a GeneralizedTime in whole seconds.
pub(crate) fn format_generalized_time(milliseconds: u64) -> String {
    let at = utc::date_time(milliseconds / 1_000).unwrap_or(DateTime::MAX);
    at.strftime("%Y%m%d%H%M%SZ").to_string()
}
