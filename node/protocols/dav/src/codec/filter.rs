//! Parses the filters of `calendar-query` and `addressbook-query` (RFC 4791 §9.7, RFC 6352 §10.5).

use posthouse_groupware::filter::{
    CardFilter, ComponentFilter, MatchType, ParameterFilter, PropertyFilter, Span, TextMatch,
};
use time::{Date, Month};

use super::error::Refused;
use super::name::{CALDAV, Known, cal, card};
use super::xml::Element;

/// The maximum number of elements in a filter. Each one is evaluated against every object.
const MAX_CONDITIONS: usize = 500;

/// Parses `CALDAV:filter`.
pub(super) fn calendar(filter: &Element) -> Result<ComponentFilter, Refused> {
    bounded(filter, cal::SUPPORTED_FILTER.into())?;
    let mut inside = filter.children();
    let found = match (inside.next(), inside.next()) {
        (Some(one), None) if one.name == (CALDAV, "comp-filter") => component(one)?,
        _ => return Err(cal::VALID_FILTER.into()),
    };
    // Any other root would match nothing, and the client would conclude that the calendar is empty.
    if found.name == "VCALENDAR" { Ok(found) } else { Err(cal::VALID_FILTER.into()) }
}

/// Parses `CARDDAV:filter`.
pub(super) fn cards(filter: &Element) -> Result<CardFilter, Refused> {
    bounded(filter, card::SUPPORTED_FILTER.into())?;
    let mut found = CardFilter { all: all(filter)?, ..CardFilter::default() };
    for child in filter.children() {
        match child.name.parts() {
            (_, "prop-filter") => found.properties.push(property(child)?),
            _ => return Err(card::SUPPORTED_FILTER.into()),
        }
    }
    Ok(found)
}

/// Parses a `time-range`, which may be unbounded at one end.
pub(super) fn span(range: &Element) -> Result<Span, Refused> {
    let bound = |name, open| match range.attribute(name) {
        Some(text) => moment(text).ok_or(cal::VALID_FILTER.into()),
        None => Ok::<_, Refused>(open),
    };
    let span = Span { from: bound("start", i64::MIN)?, to: bound("end", i64::MAX)? };
    let endless = span.from == i64::MIN && span.to == i64::MAX;
    match span.from < span.to && !endless {
        true => Ok(span),
        false => Err(cal::VALID_FILTER.into()),
    }
}

/// Parses a `text-match`, or the `match` element of a principal search.
pub(super) fn text_match(text: &Element) -> Result<TextMatch, Refused> {
    let exact = match text.attribute("collation") {
        None | Some("default" | "i;ascii-casemap" | "i;unicode-casemap") => false,
        Some("i;octet") => true,
        Some(_) => {
            return Err(either(text, cal::SUPPORTED_COLLATION, card::SUPPORTED_COLLATION));
        }
    };
    let how = match text.attribute("match-type") {
        None | Some("contains") => MatchType::Contains,
        Some("equals") => MatchType::Equals,
        Some("starts-with") => MatchType::StartsWith,
        Some("ends-with") => MatchType::EndsWith,
        Some(_) => return Err(unsupported(text)),
    };
    let negate = text.attribute("negate-condition") == Some("yes");
    Ok(TextMatch { text: text.text().into_owned(), how, exact, negate })
}

/// Parses a time such as `20260131T120000Z`. Other forms are rejected, because a misinterpreted
/// time would return the wrong events.
pub fn moment(text: &str) -> Option<i64> {
    let (date, time) = text.strip_suffix('Z')?.split_once('T')?;
    let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if date.len() != 8 || time.len() != 6 || !digits(date) || !digits(time) {
        return None;
    }
    let two = |part: &str, at: usize| part.get(at..at + 2)?.parse::<u8>().ok();
    let month = Month::try_from(two(date, 4)?).ok()?;
    let date = Date::from_calendar_date(date.get(..4)?.parse().ok()?, month, two(date, 6)?).ok()?;
    // A leap second is treated as the preceding second.
    let second = two(time, 4)?;
    let second = if second == 60 { 59 } else { second };
    let moment = date.with_hms(two(time, 0)?, two(time, 2)?, second).ok()?;
    Some(moment.assume_utc().unix_timestamp())
}

fn component(filter: &Element) -> Result<ComponentFilter, Refused> {
    let mut found = ComponentFilter { name: name(filter)?, ..ComponentFilter::default() };
    for child in filter.children() {
        match child.name.parts() {
            (CALDAV, "is-not-defined") => found.absent = true,
            (CALDAV, "time-range") => found.span = Some(span(child)?),
            (CALDAV, "prop-filter") => found.properties.push(property(child)?),
            (CALDAV, "comp-filter") => found.components.push(component(child)?),
            _ => return Err(cal::SUPPORTED_FILTER.into()),
        }
    }
    Ok(found)
}

/// Parses a `prop-filter`. CalDAV and CardDAV differ only in the `test` attribute and the number of
/// text matches.
fn property(filter: &Element) -> Result<PropertyFilter, Refused> {
    let calendar = filter.name == (CALDAV, "prop-filter");
    let mut found = PropertyFilter {
        name: name(filter)?,
        any: !calendar && !all(filter)?,
        ..PropertyFilter::default()
    };
    for child in filter.children() {
        match child.name.parts() {
            (_, "is-not-defined") => found.absent = true,
            (CALDAV, "time-range") if calendar => found.span = Some(span(child)?),
            (_, "text-match") => found.texts.push(text_match(child)?),
            (_, "param-filter") => found.parameters.push(parameter(child)?),
            _ => return Err(unsupported(filter)),
        }
    }
    Ok(found)
}

fn parameter(filter: &Element) -> Result<ParameterFilter, Refused> {
    let mut found = ParameterFilter { name: name(filter)?, ..ParameterFilter::default() };
    for child in filter.children() {
        match child.name.parts() {
            (_, "is-not-defined") => found.absent = true,
            (_, "text-match") => found.text = Some(text_match(child)?),
            _ => return Err(unsupported(filter)),
        }
    }
    Ok(found)
}

fn unsupported(filter: &Element) -> Refused {
    either(filter, cal::SUPPORTED_FILTER, card::SUPPORTED_FILTER)
}

/// Selects the CalDAV or the CardDAV form of a condition by the namespace of `element`.
fn either(of: &Element, calendar: Known, card: Known) -> Refused {
    if of.name.parts().0 == CALDAV { calendar.into() } else { card.into() }
}

/// Returns the `name` attribute in upper case. Component, property and parameter names are
/// case-insensitive.
pub(super) fn name(element: &Element) -> Result<String, Refused> {
    match element.attribute("name") {
        Some(name) if !name.is_empty() => Ok(name.to_ascii_uppercase()),
        _ => Err(Refused::Malformed("A component or property has no name.")),
    }
}

/// Returns whether the `test` attribute is `allof` rather than `anyof`.
fn all(filter: &Element) -> Result<bool, Refused> {
    match filter.attribute("test") {
        None | Some("anyof") => Ok(false),
        Some("allof") => Ok(true),
        Some(_) => Err(card::SUPPORTED_FILTER.into()),
    }
}

fn bounded(filter: &Element, refused: Refused) -> Result<(), Refused> {
    fn count(element: &Element) -> usize {
        element.children().map(|child| 1 + count(child)).sum()
    }
    if count(filter) <= MAX_CONDITIONS { Ok(()) } else { Err(refused) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(inside: &str) -> Result<ComponentFilter, Refused> {
        let xml = format!("<filter xmlns='{CALDAV}'>{inside}</filter>");
        calendar(&Element::read(xml.as_bytes()).unwrap())
    }

    fn parse_cards(inside: &str) -> Result<CardFilter, Refused> {
        let xml = format!("<filter xmlns='{}' {inside}</filter>", super::super::name::CARDDAV);
        cards(&Element::read(xml.as_bytes()).unwrap())
    }

    #[test]
    fn calendar_filters_become_values() {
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
            span: Some(Span { from: 1_767_225_600, to: 1_767_312_000 }),
            properties: vec![PropertyFilter {
                name: "ATTENDEE".into(),
                texts: vec![TextMatch {
                    text: " Ö ".into(),
                    how: MatchType::Contains,
                    exact: true,
                    negate: true,
                }],
                parameters: vec![ParameterFilter {
                    name: "PARTSTAT".into(),
                    absent: true,
                    text: None,
                }],
                ..PropertyFilter::default()
            }],
            components: vec![ComponentFilter {
                name: "VALARM".into(),
                absent: true,
                ..ComponentFilter::default()
            }],
            absent: false,
        };
        let expected = ComponentFilter {
            name: "VCALENDAR".into(),
            components: vec![event],
            ..ComponentFilter::default()
        };
        assert_eq!(filter, Ok(expected));
    }

    #[test]
    fn filters_that_cannot_be_kept_are_refused() {
        let range = |range: &str| {
            parse(&format!("<comp-filter name='VCALENDAR'><time-range {range}/></comp-filter>"))
        };
        let open = |from, to| Some(Span { from, to });
        assert_eq!(range("start='19700101T000001Z'").unwrap().span, open(1, i64::MAX));
        assert_eq!(range("end='19691231T235959Z'").unwrap().span, open(i64::MIN, -1));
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
        assert!(matches!(parse("<comp-filter/>"), Err(Refused::Malformed(_))));
    }

    #[test]
    fn card_filters_become_values() {
        assert_eq!(parse_cards(">"), Ok(CardFilter::default()));
        let filter = parse_cards(
            r#"test="allof"><prop-filter name="FN"><text-match match-type="starts-with">a</text-match></prop-filter>
            <prop-filter name="EMAIL" test="allof"><text-match>b</text-match><text-match match-type="equals">c</text-match></prop-filter>"#,
        )
        .unwrap();
        assert!(filter.all);
        let [name, mail] = &*filter.properties else { panic!("{filter:?}") };
        assert!(name.any && !mail.any);
        assert_eq!(name.texts[0].how, MatchType::StartsWith);
        assert_eq!(
            mail.texts.iter().map(|text| text.how).collect::<Vec<_>>(),
            [MatchType::Contains, MatchType::Equals]
        );
        for bad in ["test='some'>", "><comp-filter name='VEVENT'/>"] {
            assert_eq!(parse_cards(bad), Err(card::SUPPORTED_FILTER.into()), "{bad}");
        }
    }
}
