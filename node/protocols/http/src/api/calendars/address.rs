//! Where programs find a calendar or an address book: the paths of CalDAV and CardDAV.

use posthouse_directory::AccountId;
use posthouse_store::{FolderId, FolderUse};

/// The address of a folder in the home of whoever sees it.
pub(super) fn address(host: &str, purpose: FolderUse, viewer: AccountId, slug: &str) -> String {
    let shelf = if purpose == FolderUse::Contacts { "card" } else { "cal" };
    format!("https://{host}/dav/{shelf}/{}/{}/", viewer.0, encoded(slug))
}

/// Last part of the path of somebody else's folder.
pub(super) fn shared(folder: FolderId) -> String {
    format!("shared-{}", folder.0)
}

/// Everything but what no program ever changes.
fn encoded(part: &str) -> String {
    let encode = |byte: u8| match byte {
        b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    };
    part.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn addresses_are_those_that_programs_are_told() {
        let viewer = AccountId(Uuid::from_u128(0xab));
        let id = "00000000-0000-0000-0000-0000000000ab";
        for (purpose, slug, expected) in [
            (FolderUse::Calendar, "calendar".to_owned(), format!("cal/{id}/calendar/")),
            (FolderUse::Notes, "a b/ü".to_owned(), format!("cal/{id}/a%20b%2F%C3%BC/")),
            (FolderUse::Contacts, shared(FolderId(7)), format!("card/{id}/shared-7/")),
        ] {
            let found = address("mail.example.test", purpose, viewer, &slug);
            assert_eq!(found, format!("https://mail.example.test/dav/{expected}"));
        }
    }
}
