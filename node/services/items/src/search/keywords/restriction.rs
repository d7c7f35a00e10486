//! The keywords of a query string, and the values that each of them takes.

use std::ops::Range;

use posthouse_cluster::Timestamp;
use posthouse_exchange::{
    message::StatePatch,
    recurrence::{DAY, date_of, midnight},
};
use posthouse_store::{
    EmailFilter, Flags, Keyword,
    TextField::{self, Bcc, Body, Cc, FileName, From, Subject, To},
};

use super::{Context, QueryError, combine, full_text};
use crate::Class;

#[derive(Clone, Copy)]
enum Property {
    /// Words in any of these fields.
    Text(&'static [TextField]),
    /// A bit of [`Flags::system`].
    Flag(u8),
    HasAttachment,
    Category,
    Importance,
    Kind,
    Received,
    Size,
    /// The store has no filter for the property.
    Unsupported,
}

const KEYWORDS: [(&str, Property); 21] = [
    ("from", Property::Text(&[From])),
    ("to", Property::Text(&[To])),
    ("cc", Property::Text(&[Cc])),
    ("bcc", Property::Text(&[Bcc])),
    ("recipients", Property::Text(&[To, Cc, Bcc])),
    ("participants", Property::Text(&[From, To, Cc, Bcc])),
    ("subject", Property::Text(&[Subject])),
    ("body", Property::Text(&[Body])),
    ("content", Property::Text(&[Body])),
    ("attachment", Property::Text(&[FileName])),
    ("attachmentnames", Property::Text(&[FileName])),
    ("isread", Property::Flag(Flags::SEEN)),
    ("isflagged", Property::Flag(Flags::FLAGGED)),
    ("hasattachment", Property::HasAttachment),
    ("hasattachments", Property::HasAttachment),
    ("category", Property::Category),
    ("importance", Property::Importance),
    ("kind", Property::Kind),
    ("received", Property::Received),
    ("size", Property::Size),
    ("sent", Property::Unsupported),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// Each operator precedes those with which it begins.
const OPERATORS: [(&str, Operator); 6] = [
    ("<>", Operator::NotEqual),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("<", Operator::Less),
    (">", Operator::Greater),
    ("=", Operator::Equal),
];

/// The values of `kind`, each with the class of its items if the server has any.
const KINDS: [(&str, Option<Class>); 8] = [
    ("email", Some(Class::Email)),
    ("meetings", Some(Class::Calendar)),
    ("contacts", Some(Class::Contacts)),
    ("tasks", Some(Class::Tasks)),
    ("notes", Some(Class::Notes)),
    ("docs", None),
    ("journals", None),
    ("im", None),
];

/// The first words of relative dates, each with its distance from the current period.
const RELATIVE: [(&str, i64); 5] =
    [("this", 0), ("last", -1), ("past", -1), ("next", 1), ("coming", 1)];

/// A keyword with its operator.
#[derive(Clone, Copy)]
pub(super) struct Restriction {
    keyword: &'static str,
    property: Property,
    operator: Operator,
}

impl Restriction {
    /// Splits a token into a restriction and its value, if it begins with a keyword.
    pub(super) fn split(token: &str) -> Option<(Self, &str)> {
        let (name, rest) = token.split_at(token.find([':', '<', '>', '='])?);
        let (keyword, property) =
            KEYWORDS.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        let (operator, value) = match rest.strip_prefix(':') {
            // The angle bracket is that of an address.
            Some(value) if matches!(property, Property::Text(_)) => (Operator::Equal, value),
            value => split_operator(value.unwrap_or(rest)),
        };
        Some((Self { keyword, property, operator }, value))
    }

    /// Returns whether a value is the first word of a date such as `last week`.
    pub(super) fn needs_another_word(self, value: &str) -> bool {
        matches!(self.property, Property::Received) && look_up(&RELATIVE, value).is_some()
    }

    pub(super) fn filter(
        self,
        value: &str,
        context: Context<'_>,
    ) -> Result<EmailFilter, QueryError> {
        let plain = value.trim_matches('"');
        let filter = match self.property {
            Property::Unsupported => return Err(QueryError::UnsupportedKeyword(self.keyword)),
            Property::Received => {
                let time = |local| {
                    Timestamp(
                        u64::try_from((context.to_utc)(local)).unwrap_or(0).saturating_mul(1000),
                    )
                };
                let bounds =
                    (|at| EmailFilter::After(time(at)), |at| EmailFilter::Before(time(at)));
                span(plain, |text| days(text, context.local_now))
                    .map(|days| self.compare(days, bounds.0, bounds.1))
            }
            Property::Size => span(plain, bytes)
                .map(|bytes| self.compare(bytes, EmailFilter::MinSize, EmailFilter::MaxSize)),
            _ if !matches!(self.operator, Operator::Equal | Operator::NotEqual) => None,
            Property::Text(fields) => {
                let all = fields.iter().map(|field| full_text(*field, value));
                Some(combine(all.collect(), EmailFilter::Or))
            }
            Property::Flag(bit) => boolean(plain, EmailFilter::HasKeyword(Keyword::System(bit))),
            Property::HasAttachment => boolean(plain, EmailFilter::HasAttachment),
            Property::Category => category(plain),
            Property::Importance => importance(plain),
            Property::Kind => {
                look_up(&KINDS, plain).map(|class| match class == Some(context.class) {
                    true => EmailFilter::And(Vec::new()),
                    false => EmailFilter::Or(Vec::new()),
                })
            }
        };
        let filter = filter.ok_or(QueryError::UnsupportedValue(self.keyword))?;
        Ok(if self.operator == Operator::NotEqual {
            EmailFilter::Not(vec![filter])
        } else {
            filter
        })
    }

    /// Compares a property with the span for which a value stands, such as the seconds of a day.
    fn compare<T>(
        self,
        span: Range<T>,
        at_least: impl Fn(T) -> EmailFilter,
        below: impl Fn(T) -> EmailFilter,
    ) -> EmailFilter {
        match self.operator {
            Operator::Equal | Operator::NotEqual => {
                EmailFilter::And(vec![at_least(span.start), below(span.end)])
            }
            Operator::Less => below(span.start),
            Operator::LessOrEqual => below(span.end),
            Operator::Greater => at_least(span.end),
            Operator::GreaterOrEqual => at_least(span.start),
        }
    }
}

fn split_operator(text: &str) -> (Operator, &str) {
    let split = |(sign, operator): (&str, Operator)| Some((operator, text.strip_prefix(sign)?));
    OPERATORS.into_iter().find_map(split).unwrap_or((Operator::Equal, text))
}

fn look_up<T: Copy>(table: &[(&str, T)], name: &str) -> Option<T> {
    table.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| *value)
}

fn boolean(value: &str, if_true: EmailFilter) -> Option<EmailFilter> {
    let is_true =
        look_up(&[("true", true), ("yes", true), ("false", false), ("no", false)], value)?;
    Some(if is_true { if_true } else { EmailFilter::Not(vec![if_true]) })
}

fn category(name: &str) -> Option<EmailFilter> {
    let patch = StatePatch { categories: Some(vec![name.to_owned()]), ..StatePatch::default() };
    let keyword = patch.change(&[]).set.keywords.pop()?;
    Some(EmailFilter::HasKeyword(Keyword::Word(keyword)))
}

/// `normal` would need more header conditions than the store allows.
fn importance(value: &str) -> Option<EmailFilter> {
    let priorities = look_up(&[("high", ["1", "2"]), ("low", ["4", "5"])], value)?;
    let header = |name: &str, text: &str| EmailFilter::Header(name.to_owned(), text.to_owned());
    let [first, second] = priorities.map(|priority| header("X-Priority", priority));
    Some(EmailFilter::Or(vec![header("Importance", value), first, second]))
}

/// Reads a value, or a range of two such as `1..5`.
fn span<T>(text: &str, parse: impl Fn(&str) -> Option<Range<T>>) -> Option<Range<T>> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    Some(parse(first)?.start..parse(last)?.end)
}

fn bytes(text: &str) -> Option<Range<u64>> {
    let unit = text.trim_start_matches(|ch: char| ch.is_ascii_digit());
    let number: u32 = text.strip_suffix(unit)?.parse().ok()?;
    let size = u64::from(number) << look_up(&[("", 0_u32), ("kb", 10), ("mb", 20)], unit)?;
    Some(size..size + 1)
}

/// Returns the local times at which a day or a longer period begins and ends.
fn days(text: &str, now: i64) -> Option<Range<i64>> {
    let today = midnight(date_of(now));
    if let Some((distance, unit)) = text.split_once(' ') {
        let current = period(unit, today)?;
        return match look_up(&RELATIVE, distance)? {
            0 => Some(current),
            1.. => period(unit, current.end),
            _ => period(unit, current.start - DAY),
        };
    }
    let start = match look_up(&[("yesterday", -DAY), ("today", 0), ("tomorrow", DAY)], text) {
        Some(distance) => today + distance,
        None => date(text)?,
    };
    Some(start..start + DAY)
}

/// Returns the week, month or year that contains a day. A week begins on Monday.
fn period(unit: &str, day: i64) -> Option<Range<i64>> {
    let date = date_of(day);
    let (first, last) = match unit.to_ascii_lowercase().as_str() {
        "week" => {
            let monday = day - i64::from(date.weekday().to_monday_zero_offset()) * DAY;
            return Some(monday..monday + 7 * DAY);
        }
        "month" => (date.first_of_month(), date.last_of_month()),
        "year" => (date.first_of_year(), date.last_of_year()),
        _ => return None,
    };
    Some(midnight(first)..midnight(last) + DAY)
}

/// Reads `2026-03-31` or `3/31/2026`.
fn date(text: &str) -> Option<i64> {
    let numbers = text.split(['/', '-']).map(|part| part.parse::<u16>().ok());
    let (year, month, day) = match *numbers.collect::<Option<Vec<_>>>()? {
        [month, day, year] if text.contains('/') => (year, month, day),
        [year, month, day] => (year, month, day),
        _ => return None,
    };
    Some(midnight(format!("{year}-{month:02}-{day:02}").parse().ok()?))
}
