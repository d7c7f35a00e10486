//! The location of the global address list.

pub(super) use posthouse_calendar::{Book, COMPANY as NAME, CompanyCard};

use crate::codec::{Home, Path};

/// The last segment of the address list's path.
pub(super) const SLUG: &str = "company";

/// Returns the href of a card.
pub(super) fn href(home: Home, name: &str) -> String {
    Path::Object(home, SLUG.to_owned(), name.to_owned()).to_string()
}
