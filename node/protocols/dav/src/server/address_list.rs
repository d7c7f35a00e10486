//! The location of the global address list.

pub(super) use posthouse_calendar::{ADDRESS_LIST_NAME as NAME, DirectoryCard, GlobalAddressList};

use posthouse_directory::AccountId;

use super::{DavContext, error::DavError, viewer::Viewer};
use crate::codec::{DavPath, Home, HomeKind};

/// The last segment of the address list's path.
pub(super) const SLUG: &str = "company";

/// Returns the href of a card.
pub(super) fn href(home: Home, name: &str) -> String {
    DavPath::Object(home, SLUG.to_owned(), name.to_owned()).to_string()
}

/// Returns whether a collection is the global address list.
pub(super) fn is_address_list(home: Home, slug: &str) -> bool {
    home.kind == HomeKind::AddressBooks && slug == SLUG
}

impl DavContext {
    pub(super) fn address_list_card(
        &self,
        viewer: &Viewer,
        name: &str,
    ) -> Result<DirectoryCard, DavError> {
        let id = name.strip_suffix(".vcf").and_then(|id| id.parse().ok());
        let found = id.and_then(|id| self.directory_card(&viewer.account, AccountId(id)));
        found.filter(|card| card.name == name).ok_or(DavError::Status(404))
    }
}
