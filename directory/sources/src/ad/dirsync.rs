//! DirSync (MS-ADTS §3.1.1.3.4.1.3). A domain controller reports the changes since a cookie, which
//! is valid on every controller of the domain. DirSync only identifies the changed entries;
//! ordinary searches then read them.

use ldap3::{
    Scope,
    controls::{Control, RawControl},
};
use posthouse_net::der::{OCTET_STRING, Reader, SEQUENCE, element, integer};

use super::{AdReader, LdapEntry, photos_filter};
use crate::{
    SourceError,
    connection::SearchParams,
    entries::{MAX_ENTRIES, MappedEntries, PhotoCursor},
};

/// LDAP_SERVER_DIRSYNC_OID.
const DIRSYNC: &str = "1.2.840.113556.1.4.841";
/// LDAP_DIRSYNC_OBJECT_SECURITY. The server returns what the bind account may read, so the account
/// needs no replication rights.
const OBJECT_SECURITY: u32 = 1;
/// The maximum size of one response, in bytes.
const MAX_BYTES: u32 = 1 << 20;
/// The maximum number of responses to one DirSync query.
const MAX_RESPONSES: usize = 100_000;
/// The maximum cookie size, in bytes. A cookie has about 30 bytes per domain controller.
const MAX_COOKIE: usize = 64 << 10;
/// The maximum number of changed entries that are read by key. If more have changed, they are read
/// by update sequence number instead, because one search by key covers only a few entries.
const MAX_CHANGED: usize = 1_000;
const KEYS_PER_SEARCH: usize = 50;
/// Matches the entries that can be mapped, including deleted ones.
const ACCOUNTS_FILTER: &str = "(|(objectClass=user)(objectClass=group)(objectClass=contact))";
/// Matches no entries. It is used to obtain a cookie only.
const MATCH_NONE_FILTER: &str = "(!(objectClass=*))";

/// The changes that DirSync reported.
#[derive(Debug, Default)]
pub(super) struct DirSyncDelta {
    /// The objectGUIDs of the changed entries.
    changed: Vec<[u8; 16]>,
    /// The objectGUIDs of the deleted entries that the bind account may see.
    pub(super) deleted: Vec<Vec<u8>>,
    /// The cookie for the next query.
    pub(super) cookie: Vec<u8>,
}

impl DirSyncDelta {
    /// Returns whether so many entries changed that searching by key is the slower method.
    pub(super) fn is_too_large(&self) -> bool {
        self.changed.len() > MAX_CHANGED
    }

    /// Returns the filter for one batch of changed entries, or `None` after the last batch.
    fn filter(&self, batch: usize, within: &str) -> Option<String> {
        let keys = self.changed.chunks(KEYS_PER_SEARCH).nth(batch)?;
        Some(format!("(&{within}{})", guid_filter(keys.iter().map(<[u8; 16]>::as_slice))))
    }
}

impl AdReader {
    /// Queries the changes since `cookie`. With an empty cookie, it only obtains the initial
    /// cookie.
    pub(super) async fn query_dirsync(
        &mut self,
        cookie: &[u8],
    ) -> Result<DirSyncDelta, SourceError> {
        let base = self.naming_context().to_owned();
        let (filter, attributes) = match cookie.is_empty() {
            true => (MATCH_NONE_FILTER, &["objectGUID"][..]),
            // Request all attributes, because the user filter may test any of them.
            false => (ACCOUNTS_FILTER, &[][..]),
        };
        let mut delta = DirSyncDelta { cookie: cookie.to_vec(), ..DirSyncDelta::default() };
        for _ in 0..MAX_RESPONSES {
            let search = SearchParams {
                base: &base,
                scope: Scope::Subtree,
                filter,
                attributes,
                controls: &[],
            };
            let (changed, deleted) = (&mut delta.changed, &mut delta.deleted);
            let mut visit = |entry: LdapEntry| match (
                entry.guid(),
                entry.text("isdeleted").eq_ignore_ascii_case("true"),
            ) {
                (Some(key), true) => deleted.push(key.to_vec()),
                (Some(key), false) => changed.push(key),
                (None, _) => {}
            };
            let controls = vec![request_control(&delta.cookie)];
            let response_controls =
                self.connection.search_with_controls(&search, controls, &mut visit).await?;
            let (more, next) = parse_response_control(&response_controls).ok_or_else(|| {
                self.connection.invalid_response("the DirSync response has no cookie")
            })?;
            delta.cookie = next;
            if !more {
                return Ok(delta);
            }
            if delta.changed.len() + delta.deleted.len() > MAX_ENTRIES {
                return Err(SourceError::TooLarge(format!("{MAX_ENTRIES} changed entries")));
            }
        }
        Err(self.connection.invalid_response("the DirSync responses do not end"))
    }

    /// Reads the changed entries that match the accounts filter.
    pub(super) async fn read_delta_accounts(
        &mut self,
        delta: &DirSyncDelta,
    ) -> Result<MappedEntries, SourceError> {
        let (mut entries, within, mut batch) =
            (MappedEntries::default(), self.filter().to_owned(), 0);
        while let Some(filter) = delta.filter(batch, &within) {
            self.search_accounts_into(&filter, &mut entries).await?;
            batch += 1;
        }
        Ok(entries)
    }
}

/// Returns the filter for the next batch of photos of changed entries, or `None` after the last
/// batch. The cursor counts the batches.
pub(super) fn delta_photos_filter(
    delta: &DirSyncDelta,
    cursor: &PhotoCursor,
    accounts: &str,
) -> Option<String> {
    delta.filter(cursor.search_index, &photos_filter(accounts))
}

/// Returns a filter that matches any of these objectGUIDs.
pub(super) fn guid_filter<'a>(keys: impl Iterator<Item = &'a [u8]>) -> String {
    let any: String = keys.map(|key| format!("(objectGUID={})", escape_bytes(key))).collect();
    format!("(|{any})")
}

fn escape_bytes(key: &[u8]) -> String {
    key.iter().map(|byte| format!("\\{byte:02x}")).collect()
}

/// Builds the request control: SEQUENCE { Flags INTEGER, MaxBytes INTEGER, Cookie OCTET STRING }.
fn request_control(cookie: &[u8]) -> RawControl {
    let parts = [integer(OBJECT_SECURITY), integer(MAX_BYTES), element(OCTET_STRING, cookie)];
    RawControl { ctype: DIRSYNC.into(), crit: true, val: Some(element(SEQUENCE, &parts.concat())) }
}

/// Returns whether more results follow, and the next cookie. The control value is SEQUENCE {
/// MoreResults INTEGER, unused INTEGER, CookieServer OCTET STRING }.
fn parse_response_control(controls: &[Control]) -> Option<(bool, Vec<u8>)> {
    let Control(_, raw) = controls.iter().find(|Control(_, raw)| raw.ctype == DIRSYNC)?;
    let mut parts = Reader(raw.val.as_deref()?).expect(SEQUENCE)?;
    let more = parts.any()?.content.iter().any(|byte| *byte != 0);
    let _unused = parts.any()?;
    let cookie = parts.expect(OCTET_STRING)?.0.to_vec();
    (!cookie.is_empty() && cookie.len() <= MAX_COOKIE).then_some((more, cookie))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_value(value: &[u8]) -> Option<(bool, Vec<u8>)> {
        let raw = RawControl { ctype: DIRSYNC.into(), crit: false, val: Some(value.to_vec()) };
        parse_response_control(&[Control(None, raw)])
    }

    #[test]
    fn request_control_is_encoded_as_ber() {
        let value = |cookie: &[u8]| request_control(cookie).val.unwrap();
        assert_eq!(value(b""), [0x30, 10, 2, 1, 1, 2, 3, 0x10, 0, 0, 4, 0]);
        let long = value(&[7; 300]);
        assert_eq!(long[..4], [0x30, 0x82, 1, 56]);
        assert_eq!(long[12..16], [4, 0x82, 1, 44]);
        assert_eq!(parse_value(&long), Some((true, vec![7; 300])), "the answer has the same form");
    }

    #[test]
    fn malformed_response_control_is_rejected() {
        assert_eq!(parse_value(&[0x30, 9, 2, 1, 0, 2, 1, 0, 4, 1, 9]), Some((false, vec![9])));
        for value in [
            &[][..],
            &[0x30],
            &[0x30, 3, 2, 1, 0],
            &[0x30, 8, 2, 1, 0, 2, 1, 0, 4, 0],
            &[0x30, 9, 2, 1, 0, 2, 1, 0, 0x24, 1, 9],
            &element(0x30, &[&[2, 1, 0, 2, 1, 0][..], &element(4, &[1; MAX_COOKIE + 1])].concat()),
        ] {
            assert_eq!(parse_value(value), None, "{:?}", value.get(..20));
        }
        assert_eq!(parse_response_control(&[]), None);
    }

    #[test]
    fn changed_entries_are_searched_in_batches() {
        let changed = (0..=KEYS_PER_SEARCH as u8).map(|n| [n; 16]).collect();
        let delta = DirSyncDelta { changed, ..DirSyncDelta::default() };
        let first = delta.filter(0, "(a=b)").unwrap();
        assert_eq!(first.matches("(objectGUID=").count(), KEYS_PER_SEARCH);
        assert!(ldap3::parse_filter(&first).is_ok());
        assert_eq!(delta.filter(1, "(a=b)").unwrap().matches("\\32").count(), 16);
        assert_eq!(delta.filter(2, "(a=b)"), None);
    }
}
