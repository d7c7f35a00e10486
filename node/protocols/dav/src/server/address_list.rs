//! The location of the global address list.

pub(super) use posthouse_calendar::{ADDRESS_LIST_NAME as NAME, DirectoryCard, GlobalAddressList};

use crate::codec::{DavPath, Home};

/// The last segment of the address list's path.
pub(super) const SLUG: &str = "company";

/// Returns the href of a card.
pub(super) fn href(home: Home, name: &str) -> String {
    DavPath::Object(home, SLUG.to_owned(), name.to_owned()).to_string()
}
