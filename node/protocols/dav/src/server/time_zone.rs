//! Validates the time zones that clients set on a calendar or send with a query.

use posthouse_groupware::Calendar;

use super::DavContext;

impl DavContext {
    /// Returns whether a value is the name of a known zone, or empty, which selects the default.
    pub(super) fn is_valid_zone_name(&self, name: &str) -> bool {
        name.trim().is_empty() || self.zones.by_name(name.trim()).is_some()
    }

    /// Returns whether a value is an iCalendar object with exactly one VTIMEZONE and no other
    /// component (RFC 4791 §5.2.2). Some clients send a name instead, which is accepted too.
    pub(super) fn is_valid_zone_definition(&self, text: &str) -> bool {
        let Ok(calendar) = Calendar::parse(text.trim().as_bytes()) else {
            return self.is_valid_zone_name(text);
        };
        let mut components = calendar.components();
        let (Some(zone), None) = (components.next(), components.next()) else { return false };
        let has_observances = zone.components().next().is_some();
        zone.is("VTIMEZONE")
            && zone.text("TZID").is_some_and(|id| has_observances || self.is_valid_zone_name(&id))
    }
}
