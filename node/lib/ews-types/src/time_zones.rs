//! Time zone definitions.

use jiff::{SignedDuration, Span, SpanRelativeTo, civil::Time};
use posthouse_exchange::{
    appointment::Times,
    recurrence::{DAY, LAST_WEEK, MonthDay, Pattern, Weekdays},
    time_zone::{DaylightSaving, TimeZoneRule, YearlyTransition, windows_zones},
};
use posthouse_groupware::TimeZones;

use crate::{
    error::{ParseError, Result},
    recurrence,
    xml::{Element, ElementExt, Xml, t},
};

pub const UNKNOWN: ParseError =
    ParseError::of("ErrorTimeZone", "The time zone is unknown or not valid.");

/// A time zone that a client names or defines.
#[derive(Clone)]
pub enum Zone {
    /// The default zone of this resolver.
    Known(TimeZones),
    Custom(TimeZoneRule),
}

impl Zone {
    /// Looks up a Windows or IANA name.
    pub fn named(name: &str, zones: &TimeZones) -> Option<Self> {
        let listed = windows_zones().find(|(windows, _)| windows.eq_ignore_ascii_case(name));
        let name = listed.map_or(name, |(_, iana)| iana);
        // `with_default` would read a name with a line break as iCalendar.
        zones.by_name(name).and_then(|_| zones.with_default(name)).map(Self::Known)
    }

    /// Reads a definition or a `MeetingTimeZone`. A known name counts for more than its rules.
    pub fn parse(element: &Element, zones: &TimeZones) -> Result<Self> {
        let name = element.attribute_named("Id").or(element.attribute_named("TimeZoneName"));
        let custom = || parse_definition(element).or_else(|| parse_meeting_time_zone(element));
        let known = name.and_then(|name| Self::named(name, zones));
        known.or_else(|| custom().map(Self::Custom)).ok_or(UNKNOWN)
    }

    pub fn to_utc(&self, local: i64) -> i64 {
        match self {
            Self::Known(zones) => zones.default_zone().to_utc(local),
            Self::Custom(rule) => rule.to_utc(local),
        }
    }

    pub fn to_local(&self, instant: i64) -> i64 {
        match self {
            Self::Known(zones) => zones.default_zone().to_local(instant),
            Self::Custom(rule) => rule.to_local(instant),
        }
    }

    /// Converts a time of the item model, which may stand for a date, to an instant.
    pub fn instant(&self, time: i64, is_date: bool) -> i64 {
        if is_date { self.to_utc(time) } else { time }
    }

    pub fn instants(&self, times: Times) -> (i64, i64) {
        (self.instant(times.start, times.is_all_day), self.instant(times.end, times.is_all_day))
    }

    /// Returns the rule of the year after `from`.
    pub fn rule(&self, from: i64) -> TimeZoneRule {
        match self {
            Self::Known(zones) => TimeZoneRule::from_zone(zones.default_zone(), zones, from),
            Self::Custom(rule) => rule.clone(),
        }
    }
}

fn duration(minutes: i32) -> SignedDuration {
    SignedDuration::from_mins(minutes.into())
}

/// Parses an `xs:duration` of at most a day into seconds.
fn parse_duration(text: &str) -> Option<i64> {
    let duration = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours());
    Some(duration.ok()?.as_secs()).filter(|seconds| seconds.abs() <= DAY)
}

fn parse_bias(text: &str) -> Option<i32> {
    (parse_duration(text)? / 60).try_into().ok()
}

/// Returns an element of the schema's `TimeZoneDefinitionType`.
pub fn definition(name: &'static str, rule: &TimeZoneRule) -> Xml {
    let id = |period: &str| format!("trule:Microsoft/Registry/{}/1-{period}", rule.name);
    let period = |name: &str, bias| {
        t("Period")
            .attribute("Bias", duration(bias))
            .attribute("Name", name)
            .attribute("Id", id(name))
    };
    let to = |kind: &str, target: String| t("To").attribute("Kind", kind).text(target);
    let yearly = |period, at: YearlyTransition| {
        t("RecurringDayTransition").with_all([
            to("Period", id(period)),
            t("TimeOffset").text(SignedDuration::from_secs(at.time)),
            t("Month").text(at.month),
            recurrence::weekday("DayOfWeek", at.weekday),
            t("Occurrence").text(if at.week == LAST_WEEK { -1 } else { at.week }),
        ])
    };
    let daylight = rule.daylight.map(|one| period("Daylight", rule.bias + one.bias));
    let group = t("TransitionsGroup").attribute("Id", 0).with_all(match rule.daylight {
        Some(one) => vec![yearly("Daylight", one.start), yearly("Standard", one.end)],
        None => vec![t("Transition").with(to("Period", id("Standard")))],
    });
    identified(name, &rule.name)
        .with(t("Periods").with(period("Standard", rule.bias)).with_all(daylight))
        .with(t("TransitionsGroups").with(group))
        .with(t("Transitions").with(t("Transition").with(to("Group", "0".into()))))
}

pub fn identified(name: &'static str, id: &str) -> Xml {
    t(name).attribute("Name", id).attribute("Id", id)
}

/// Reads the latest rules of a definition.
fn parse_definition(element: &Element) -> Option<TimeZoneRule> {
    let bias = |transition: &Element| {
        let id = transition.text_of("To")?;
        let period = element.list("Periods").find(|one| one.attribute_named("Id") == Some(&id))?;
        parse_bias(period.attribute_named("Bias")?)
    };
    let yearly = |transition: &Element| {
        let week = transition.text_of("Occurrence")?.parse().ok()?;
        let at = YearlyTransition {
            month: transition.text_of("Month")?.parse().ok().filter(|n| (1..=12).contains(n))?,
            week: if (1..LAST_WEEK).contains(&week) { week } else { LAST_WEEK },
            weekday: recurrence::parse_weekday(&transition.text_of("DayOfWeek")?)?,
            time: parse_duration(&transition.text_of("TimeOffset")?)?,
        };
        Some((bias(transition)?, at))
    };
    let mut transitions = element.list("TransitionsGroups").last()?.children();
    Some(match (transitions.next()?, transitions.next()) {
        (only, None) => TimeZoneRule { bias: bias(only)?, ..TimeZoneRule::default() },
        (one, Some(other)) => alternating([yearly(one)?, yearly(other)?]),
    })
}

/// Returns the rule of two transitions, each given with the bias that applies after it.
fn alternating(mut transitions: [(i32, YearlyTransition); 2]) -> TimeZoneRule {
    transitions.sort_by_key(|(bias, _)| *bias);
    let [(summer, start), (bias, end)] = transitions;
    let daylight = (summer != bias).then_some(DaylightSaving { bias: summer - bias, start, end });
    TimeZoneRule { name: String::new(), bias, daylight }
}

/// Returns the form in which Exchange 2007 describes a zone.
pub fn meeting_time_zone(rule: &TimeZoneRule) -> Xml {
    let change = |name: &'static str, bias, at: YearlyTransition| {
        let day = MonthDay::Relative { week: at.week, days: Weekdays::from_iter([at.weekday]) };
        t(name)
            .with(t("Offset").text(duration(bias)))
            .with(recurrence::yearly(at.month, day, at.weekday))
            .with(t("Time").text(Time::midnight().wrapping_add(SignedDuration::from_secs(at.time))))
    };
    let changes = rule
        .daylight
        .map(|one| [change("Standard", 0, one.end), change("Daylight", one.bias, one.start)]);
    t("MeetingTimeZone")
        .attribute("TimeZoneName", &rule.name)
        .with(t("BaseOffset").text(duration(rule.bias)))
        .with_all(changes.into_iter().flatten())
}

fn parse_meeting_time_zone(element: &Element) -> Option<TimeZoneRule> {
    let bias = parse_bias(&element.text_of("BaseOffset")?)?;
    let change = |name| {
        let change = element.child_named(name)?;
        let pattern = change.child_named("RelativeYearlyRecurrence")?;
        let Pattern::Yearly { month, day: MonthDay::Relative { week, .. } } =
            recurrence::parse_pattern(pattern)?
        else {
            return None;
        };
        let weekday = recurrence::parse_weekday(&pattern.text_of("DaysOfWeek")?)?;
        let time: Time = change.text_of("Time")?.get(..8)?.parse().ok()?;
        let time = time.duration_since(Time::midnight()).as_secs();
        let at = YearlyTransition { month, week, weekday, time };
        Some((bias + parse_bias(&change.text_of("Offset")?)?, at))
    };
    Some(match change("Standard").zip(change("Daylight")) {
        Some(changes) => alternating(changes.into()),
        None => TimeZoneRule { bias, ..TimeZoneRule::default() },
    })
}
