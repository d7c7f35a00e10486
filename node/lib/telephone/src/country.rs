//! Country calling codes (ITU-T E.164).

use std::fmt;

use phonelib::Country;

use crate::number_key;

/// A country calling code, such as 49 for Germany.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CountryCode(u32);

impl CountryCode {
    pub(crate) const NORTH_AMERICA: Self = Self(1);

    /// Returns `None` unless the code has one to three digits.
    pub fn new(code: u64) -> Option<Self> {
        u32::try_from(code).ok().filter(|code| (1..=999).contains(code)).map(Self)
    }

    /// Returns the code of a valid number in international form.
    pub fn of_number(number: &str) -> Option<Self> {
        let key = Some(number_key(number)).filter(|key| key.starts_with('+'))?;
        phonelib::extract_country(&key).map(Self::of)
    }

    /// Returns the code of an ISO 3166 region or a top-level domain, such as `DE` or `uk`.
    pub fn of_region(region: &str) -> Option<Self> {
        let region = region.to_ascii_uppercase();
        phonelib::country_by_code(if region == "UK" { "GB" } else { &region }).map(Self::of)
    }

    pub(crate) fn of(country: &Country) -> Self {
        // The library appends the area code for the smaller members of the North American plan.
        Self::new(country.prefix.into()).unwrap_or(Self::NORTH_AMERICA)
    }

    /// Returns the main region that has this code.
    pub(crate) fn region(self) -> Option<&'static str> {
        phonelib::countries_by_calling_code(self.0).first().map(|country| country.code)
    }
}

impl fmt::Display for CountryCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{}", self.0)
    }
}
