//! Parses the filters of `calendar-query` and `addressbook-query` (RFC 4791 §9.7, RFC 6352 §10.5).

use jiff::civil::{Date, Time};
use posthouse_groupware::filter::{
    CardFilter, ComponentFilter, MatchType, ParameterFilter, PropertyFilter, TextMatch, TimeRange,
};
use posthouse_mime::utc;

use super::Element;
use super::error::RequestError;
use super::name::{CALDAV, StaticName, cal, card};

/// The maximum number of elements in a filter. Each one is evaluated against every object.
const MAX_CONDITIONS: usize = 500;
/// The standard properties whose value can be a date or a time.
const TIME_PROPERTIES: &[&str] = &[
    "ACKNOWLEDGED",
    "COMPLETED",
    "CREATED",
    "DTEND",
    "DTSTAMP",
    "DTSTART",
    "DUE",
    "EXDATE",
    "FREEBUSY",
    "LAST-MODIFIED",
    "RDATE",
    "RECURRENCE-ID",
    "TRIGGER",
];

/// Parses `CALDAV:filter`.
pub(super) fn parse_calendar_filter(filter: &Element) -> Result<ComponentFilter, RequestError> {
    check_size(filter, cal::SUPPORTED_FILTER.into())?;
    let mut inside = filter.children();
    let found = match (inside.next(), inside.next()) {
        (Some(one), None) if one.name == (CALDAV, "comp-filter") => parse_comp_filter(one)?,
        _ => return Err(cal::VALID_FILTER.into()),
    };
    // Any other root would match nothing, and the client would conclude that the calendar is empty.
    let is_valid = found.name == "VCALENDAR" && is_satisfiable(&found);
    if is_valid { Ok(found) } else { Err(cal::VALID_FILTER.into()) }
}

/// Returns whether a filter nests components as iCalendar does, and applies time ranges only to
/// what has a time (RFC 4791 §7.8). Extension components and properties are not restricted.
fn is_satisfiable(filter: &ComponentFilter) -> bool {
    let parent = filter.name.as_str();
    let is_valid_child = |child: &ComponentFilter| match child.name.as_str() {
        "VCALENDAR" => false,
        "VEVENT" | "VTODO" | "VJOURNAL" | "VFREEBUSY" => parent == "VCALENDAR",
        "VALARM" => matches!(parent, "VEVENT" | "VTODO"),
        "VTIMEZONE" => parent == "VCALENDAR" && child.time_range.is_none(),
        "STANDARD" | "DAYLIGHT" => parent == "VTIMEZONE" && child.time_range.is_none(),
        _ => true,
    };
    let is_valid_property = |PropertyFilter { name, time_range, .. }: &PropertyFilter| {
        time_range.is_none() || name.starts_with("X-") || TIME_PROPERTIES.contains(&name.as_str())
    };
    filter.properties.iter().all(is_valid_property)
        && filter.components.iter().all(|child| is_valid_child(child) && is_satisfiable(child))
}

/// Parses `CARDDAV:filter`.
pub(super) fn parse_card_filter(filter: &Element) -> Result<CardFilter, RequestError> {
    check_size(filter, card::SUPPORTED_FILTER.into())?;
    let mut found = CardFilter { all_of: is_all_of(filter)?, ..CardFilter::default() };
    for child in filter.children() {
        match child.name.parts() {
            (_, "prop-filter") => found.properties.push(parse_prop_filter(child)?),
            _ => return Err(card::SUPPORTED_FILTER.into()),
        }
    }
    Ok(found)
}

/// Parses a `time-range`, which may be unbounded at one end.
pub(super) fn parse_time_range(range: &Element) -> Result<TimeRange, RequestError> {
    let bound = |name, open| match range.attribute(name) {
        Some(text) => parse_utc_time(text).ok_or(cal::VALID_FILTER.into()),
        None => Ok::<_, RequestError>(open),
    };
    let span = TimeRange { from: bound("start", i64::MIN)?, to: bound("end", i64::MAX)? };
    let endless = span.from == i64::MIN && span.to == i64::MAX;
    match span.from < span.to && !endless {
        true => Ok(span),
        false => Err(cal::VALID_FILTER.into()),
    }
}

/// Parses a `text-match`, or the `match` element of a principal search.
pub(super) fn parse_text_match(text: &Element) -> Result<TextMatch, RequestError> {
    let case_sensitive = match text.attribute("collation") {
        None | Some("default" | "i;ascii-casemap" | "i;unicode-casemap") => false,
        Some("i;octet") => true,
        Some(_) => {
            return Err(condition_for_namespace(
                text,
                cal::SUPPORTED_COLLATION,
                card::SUPPORTED_COLLATION,
            ));
        }
    };
    let match_type = match text.attribute("match-type") {
        None | Some("contains") => MatchType::Contains,
        Some("equals") => MatchType::Equals,
        Some("starts-with") => MatchType::StartsWith,
        Some("ends-with") => MatchType::EndsWith,
        Some(_) => return Err(unsupported(text)),
    };
    let negate = text.attribute("negate-condition") == Some("yes");
    Ok(TextMatch { text: text.text().into_owned(), match_type, case_sensitive, negate })
}

/// Parses a time such as `20260131T120000Z`. Other forms are rejected, because a misinterpreted
/// time would return the wrong events.
pub fn parse_utc_time(text: &str) -> Option<i64> {
    let (date, time) = text.strip_suffix('Z')?.split_once('T')?;
    let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if date.len() != 8 || time.len() != 6 || !digits(date) || !digits(time) {
        return None;
    }
    let two = |part: &str, at: usize| part.get(at..at + 2)?.parse::<i8>().ok();
    let date = Date::new(date.get(..4)?.parse().ok()?, two(date, 4)?, two(date, 6)?).ok()?;
    // A leap second is treated as the preceding second.
    let second = two(time, 4)?;
    let second = if second == 60 { 59 } else { second };
    let time = Time::new(two(time, 0)?, two(time, 2)?, second, 0).ok()?;
    Some(utc::unix_seconds(date.to_datetime(time)))
}

fn parse_comp_filter(filter: &Element) -> Result<ComponentFilter, RequestError> {
    let mut found = ComponentFilter { name: name_attribute(filter)?, ..ComponentFilter::default() };
    for child in filter.children() {
        match child.name.parts() {
            (CALDAV, "is-not-defined") => found.is_not_defined = true,
            (CALDAV, "time-range") => found.time_range = Some(parse_time_range(child)?),
            (CALDAV, "prop-filter") => found.properties.push(parse_prop_filter(child)?),
            (CALDAV, "comp-filter") => found.components.push(parse_comp_filter(child)?),
            _ => return Err(cal::SUPPORTED_FILTER.into()),
        }
    }
    Ok(found)
}

/// Parses a `prop-filter`. CalDAV and CardDAV differ only in the `test` attribute and the number of
/// text matches.
fn parse_prop_filter(filter: &Element) -> Result<PropertyFilter, RequestError> {
    let is_caldav = filter.name == (CALDAV, "prop-filter");
    let mut found = PropertyFilter {
        name: name_attribute(filter)?,
        any_of: !is_caldav && !is_all_of(filter)?,
        ..PropertyFilter::default()
    };
    for child in filter.children() {
        match child.name.parts() {
            (_, "is-not-defined") => found.is_not_defined = true,
            (CALDAV, "time-range") if is_caldav => {
                found.time_range = Some(parse_time_range(child)?)
            }
            (_, "text-match") => found.texts.push(parse_text_match(child)?),
            (_, "param-filter") => found.parameters.push(parse_param_filter(child)?),
            _ => return Err(unsupported(filter)),
        }
    }
    Ok(found)
}

fn parse_param_filter(filter: &Element) -> Result<ParameterFilter, RequestError> {
    let mut found = ParameterFilter { name: name_attribute(filter)?, ..ParameterFilter::default() };
    for child in filter.children() {
        match child.name.parts() {
            (_, "is-not-defined") => found.is_not_defined = true,
            (_, "text-match") => found.text = Some(parse_text_match(child)?),
            _ => return Err(unsupported(filter)),
        }
    }
    Ok(found)
}

fn unsupported(filter: &Element) -> RequestError {
    condition_for_namespace(filter, cal::SUPPORTED_FILTER, card::SUPPORTED_FILTER)
}

/// Selects the CalDAV or the CardDAV form of a condition by the namespace of `element`.
fn condition_for_namespace(
    element: &Element,
    calendar: StaticName,
    card: StaticName,
) -> RequestError {
    if element.name.parts().0 == CALDAV { calendar.into() } else { card.into() }
}

/// Returns the `name` attribute in upper case. Component, property and parameter names are
/// case-insensitive.
pub(super) fn name_attribute(element: &Element) -> Result<String, RequestError> {
    match element.attribute("name") {
        Some(name) if !name.is_empty() => Ok(name.to_ascii_uppercase()),
        _ => Err(RequestError::Malformed("A component or property has no name.")),
    }
}

/// Returns whether the `test` attribute is `allof` rather than `anyof`.
fn is_all_of(filter: &Element) -> Result<bool, RequestError> {
    match filter.attribute("test") {
        None | Some("anyof") => Ok(false),
        Some("allof") => Ok(true),
        Some(_) => Err(card::SUPPORTED_FILTER.into()),
    }
}

fn check_size(filter: &Element, error: RequestError) -> Result<(), RequestError> {
    fn count(element: &Element) -> usize {
        element.children().map(|child| 1 + count(child)).sum()
    }
    if count(filter) <= MAX_CONDITIONS { Ok(()) } else { Err(error) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(inside: &str) -> Result<ComponentFilter, RequestError> {
        let xml = format!("<filter xmlns='{CALDAV}'>{inside}</filter>");
        parse_calendar_filter(&Element::parse(xml.as_bytes()).unwrap())
    }

    fn parse_cards(inside: &str) -> Result<CardFilter, RequestError> {
        let xml = format!("<filter xmlns='{}' {inside}</filter>", super::super::name::CARDDAV);
        parse_card_filter(&Element::parse(xml.as_bytes()).unwrap())
    }

    #[test]
    fn calendar_filters_are_parsed() {
        let filter = parse(
            r#"<comp-filter name="VCALENDAR"><comp-filter name="vevent">
                <time-range start="20260101T000000Z" end="20260102T000000Z"/>
                <prop-filter name="ATTENDEE">
                    <text-match collation="i;octet" negate-condition="yes"> Ö </text-match>
                    <param-filter name="PARTSTAT"><is-not-defined/></param-filter>
                </prop-filter>
                <comp-filter name="VALARM"><is-not-defined/></comp-filter>
            </comp-filter></comp-filter>"#,
        );
        let event = ComponentFilter {
            name: "VEVENT".into(),
            time_range: Some(TimeRange { from: 1_767_225_600, to: 1_767_312_000 }),
            properties: vec![PropertyFilter {
                name: "ATTENDEE".into(),
                texts: vec![TextMatch {
                    text: " Ö ".into(),
                    match_type: MatchType::Contains,
                    case_sensitive: true,
                    negate: true,
                }],
                parameters: vec![ParameterFilter {
                    name: "PARTSTAT".into(),
                    is_not_defined: true,
                    text: None,
                }],
                ..PropertyFilter::default()
            }],
            components: vec![ComponentFilter {
                name: "VALARM".into(),
                is_not_defined: true,
                ..ComponentFilter::default()
            }],
            is_not_defined: false,
        };
        let expected = ComponentFilter {
            name: "VCALENDAR".into(),
            components: vec![event],
            ..ComponentFilter::default()
        };
        assert_eq!(filter, Ok(expected));
    }

    #[test]
    fn invalid_and_unsupported_filters_are_rejected() {
        let range = |range: &str| {
            parse(&format!("<comp-filter name='VCALENDAR'><time-range {range}/></comp-filter>"))
        };
        let open = |from, to| Some(TimeRange { from, to });
        assert_eq!(range("start='19700101T000001Z'").unwrap().time_range, open(1, i64::MAX));
        assert_eq!(range("end='19691231T235959Z'").unwrap().time_range, open(i64::MIN, -1));
        for bad in [
            "",
            "start='20260102T000000Z' end='20260101T000000Z'",
            "start='20260102T000000Z' end='20260102T000000Z'",
            "start='20260102'",
            "start='20260102T000000'",
            "start='20260230T000000Z'",
            "start='20260102T000099Z'",
            "start='20260102T240000Z'",
            "start='+2026102T000000Z'",
            "start='2026010üT00000Z'",
            "start='now'",
        ] {
            assert_eq!(range(bad), Err(cal::VALID_FILTER.into()), "{bad}");
        }
        for (bad, expected) in [
            ("", cal::VALID_FILTER),
            ("<comp-filter name='VEVENT'/>", cal::VALID_FILTER),
            ("<comp-filter name='VCALENDAR'/><comp-filter name='VCALENDAR'/>", cal::VALID_FILTER),
            ("<comp-filter name='VCALENDAR'><odd/></comp-filter>", cal::SUPPORTED_FILTER),
            (
                "<comp-filter name='V'><prop-filter name='X'><text-match collation='i;odd'/></prop-filter></comp-filter>",
                cal::SUPPORTED_COLLATION,
            ),
        ] {
            assert_eq!(parse(bad), Err(expected.into()), "{bad}");
        }
        let many = "<comp-filter name='VEVENT'/>".repeat(MAX_CONDITIONS);
        let many = parse(&format!("<comp-filter name='VCALENDAR'>{many}</comp-filter>"));
        assert_eq!(many, Err(cal::SUPPORTED_FILTER.into()));
        assert!(matches!(parse("<comp-filter/>"), Err(RequestError::Malformed(_))));
    }

    #[test]
    fn card_filters_are_parsed() {
        assert_eq!(parse_cards(">"), Ok(CardFilter::default()));
        let filter = parse_cards(
            r#"test="allof"><prop-filter name="FN"><text-match match-type="starts-with">a</text-match></prop-filter>
            <prop-filter name="EMAIL" test="allof"><text-match>b</text-match><text-match match-type="equals">c</text-match></prop-filter>"#,
        )
        .unwrap();
        assert!(filter.all_of);
        let [name, mail] = &*filter.properties else { panic!("{filter:?}") };
        assert!(name.any_of && !mail.any_of);
        assert_eq!(name.texts[0].match_type, MatchType::StartsWith);
        assert_eq!(
            mail.texts.iter().map(|text| text.match_type).collect::<Vec<_>>(),
            [MatchType::Contains, MatchType::Equals]
        );
        for bad in ["test='some'>", "><comp-filter name='VEVENT'/>"] {
            assert_eq!(parse_cards(bad), Err(card::SUPPORTED_FILTER.into()), "{bad}");
        }
    }
}
