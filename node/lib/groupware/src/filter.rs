//! Query filters for calendar objects and cards (RFC 4791 §9.7, RFC 6352 §10.5).

/// A half-open time range, in seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRange {
    /// The inclusive start, or [`i64::MIN`] if unbounded.
    pub from: i64,
    /// The exclusive end, or [`i64::MAX`] if unbounded.
    pub to: i64,
}

/// A `text-match` condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextMatch {
    pub text: String,
    pub match_type: MatchType,
    /// Whether the collation is `i;octet` rather than a case-insensitive one.
    pub case_sensitive: bool,
    /// Whether the result is inverted (`negate-condition`).
    pub negate: bool,
}

/// The `match-type` of a text match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchType {
    Equals,
    Contains,
    StartsWith,
    EndsWith,
}

/// A `comp-filter`. All of its conditions must match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComponentFilter {
    /// The component name, such as `VCALENDAR`, `VEVENT` or `VALARM`.
    pub name: String,
    /// Matches only if the component is absent. The other conditions are then ignored.
    pub is_not_defined: bool,
    /// The range that one of the component's instances must overlap.
    pub time_range: Option<TimeRange>,
    pub properties: Vec<PropertyFilter>,
    pub components: Vec<ComponentFilter>,
}

/// A `prop-filter`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PropertyFilter {
    /// The property name, such as `SUMMARY` or `EMAIL`.
    pub name: String,
    /// Matches only if the property is absent. The other conditions are then ignored.
    pub is_not_defined: bool,
    /// The range that must contain the property's time.
    pub time_range: Option<TimeRange>,
    /// The conditions on the property value.
    pub texts: Vec<TextMatch>,
    pub parameters: Vec<ParameterFilter>,
    /// Whether one matching condition is sufficient (CardDAV `anyof`).
    pub any_of: bool,
}

/// A `param-filter`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParameterFilter {
    /// The parameter name, such as `TYPE` or `PARTSTAT`.
    pub name: String,
    /// Matches only if the parameter is absent.
    pub is_not_defined: bool,
    /// The condition on the parameter value.
    pub text: Option<TextMatch>,
}

/// The filter of an `addressbook-query`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CardFilter {
    /// The conditions. An empty list matches every card.
    pub properties: Vec<PropertyFilter>,
    /// Whether all conditions must match (`allof`) rather than one.
    pub all_of: bool,
}
