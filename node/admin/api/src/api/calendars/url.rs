//! The CalDAV and CardDAV URLs of calendars and address books.

use posthouse_directory::AccountId;
use posthouse_net::percent;
use posthouse_store::{FolderId, FolderUse};

/// Returns the URL of a folder in the home collection of `viewer`.
pub(super) fn dav_url(origin: &str, purpose: FolderUse, viewer: AccountId, slug: &str) -> String {
    let service = if purpose == FolderUse::Contacts { "card" } else { "cal" };
    format!("{origin}/dav/{service}/{}/{}/", viewer.0, percent::encode(slug))
}

/// Returns the last URL path segment under which a user sees another account's shared folder.
pub(super) fn shared_slug(folder: FolderId) -> String {
    format!("shared-{}", folder.0)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn urls_match_those_advertised_to_clients() {
        let viewer = AccountId(Uuid::from_u128(0xab));
        let id = "00000000-0000-0000-0000-0000000000ab";
        for (purpose, slug, expected) in [
            (FolderUse::Calendar, "calendar".to_owned(), format!("cal/{id}/calendar/")),
            (FolderUse::Notes, "a b/ü".to_owned(), format!("cal/{id}/a%20b%2F%C3%BC/")),
            (FolderUse::Contacts, shared_slug(FolderId(7)), format!("card/{id}/shared-7/")),
        ] {
            let found = dav_url("https://mail.example.test", purpose, viewer, &slug);
            assert_eq!(found, format!("https://mail.example.test/dav/{expected}"));
        }
    }
}
