//! Where the company's address book is.

pub(super) use posthouse_calendar::{Book, COMPANY as NAME, CompanyCard};

use crate::codec::{Home, Path};

/// Last part of its path.
pub(super) const SLUG: &str = "company";

/// The address of a card.
pub(super) fn href(home: Home, name: &str) -> String {
    Path::Object(home, SLUG.to_owned(), name.to_owned()).to_string()
}
