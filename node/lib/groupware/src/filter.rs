//! What to find among calendar objects and cards (RFC 4791 §9.7, RFC 6352 §10.5), as values.

/// Seconds since the Unix epoch; the end does not belong to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Beginning; [`i64::MIN`] if open.
    pub from: i64,
    /// End; [`i64::MAX`] if open.
    pub to: i64,
}

/// A text that is looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextMatch {
    /// The text.
    pub text: String,
    /// How it is compared with a value.
    pub how: MatchType,
    /// Letters are compared as they are (`i;octet`), not without their case.
    pub exact: bool,
    /// What does not match is meant.
    pub negate: bool,
}

/// Where a text has to be within a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchType {
    /// It is the whole value.
    Equals,
    /// Anywhere.
    Contains,
    /// At the beginning.
    StartsWith,
    /// At the end.
    EndsWith,
}

/// Conditions on a component and on what is in it: all have to hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComponentFilter {
    /// `VCALENDAR`, `VEVENT`, `VALARM` ...
    pub name: String,
    /// There must be none; nothing else counts then.
    pub absent: bool,
    /// One of its dates lies here.
    pub span: Option<Span>,
    /// On its properties.
    pub properties: Vec<PropertyFilter>,
    /// On components in it.
    pub components: Vec<ComponentFilter>,
}

/// Conditions on a property.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PropertyFilter {
    /// `SUMMARY`, `EMAIL` ...
    pub name: String,
    /// There must be none; nothing else counts then.
    pub absent: bool,
    /// Its moment lies here.
    pub span: Option<Span>,
    /// On its value.
    pub texts: Vec<TextMatch>,
    /// On its parameters.
    pub parameters: Vec<ParameterFilter>,
    /// One of the conditions is enough (CardDAV's `anyof`).
    pub any: bool,
}

/// Conditions on a parameter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParameterFilter {
    /// `TYPE`, `PARTSTAT` ...
    pub name: String,
    /// There must be none.
    pub absent: bool,
    /// On its value.
    pub text: Option<TextMatch>,
}

/// What cards are looked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CardFilter {
    /// Conditions; none: all cards.
    pub properties: Vec<PropertyFilter>,
    /// All of them have to hold, not only one.
    pub all: bool,
}
