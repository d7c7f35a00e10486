//! Reads the cookie of the simple paged results control (RFC 2696).

use ldap3::controls::{Control, ControlType};
use posthouse_net::der::{OCTET_STRING, Reader, SEQUENCE};

/// Returns the cookie for the next page, which is empty after the last page.
pub(crate) fn next_cookie(controls: &[Control]) -> Vec<u8> {
    controls
        .iter()
        .find_map(|Control(kind, raw)| match kind {
            // The library's parser for this control panics on malformed values.
            Some(ControlType::PagedResults) => paged_cookie(raw.val.as_deref()?),
            _ => None,
        })
        .unwrap_or_default()
}

/// Extracts the cookie from a realSearchControlValue (RFC 2696 §2).
fn paged_cookie(value: &[u8]) -> Option<Vec<u8>> {
    let mut parts = Reader(value).expect(SEQUENCE)?;
    let _size = parts.any()?;
    Some(parts.expect(OCTET_STRING)?.0.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_paging_control_ends_paging() {
        for (value, want) in [
            (&[0x30, 0x07, 0x02, 0x01, 0x00, 0x04, 0x02, 7, 8][..], &[7, 8][..]),
            (&[0x30, 0x05, 0x02, 0x01, 0x00, 0x04, 0x00], &[]),
            (&[], &[]),
            (&[0x30], &[]),
            (&[0x04, 0x01, 0x00], &[]),
            (&[0x30, 0x03, 0x02, 0x01, 0x00], &[]),
            (&[0x30, 0x80, 0x00], &[]),
        ] {
            assert_eq!(paged_cookie(value).unwrap_or_default(), want, "{value:?}");
        }
    }
}
