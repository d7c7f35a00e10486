//! Windows security identifiers (MS-DTYP §2.4.2).

use std::fmt;

use serde::{Deserialize, Serialize};

/// The maximum number of subauthorities in a SID.
const MAX_SUBAUTHORITIES: u8 = 15;

/// A security identifier (SID) in its string format, such as `S-1-5-21-1-2-3-1104`.
///
/// Active Directory never reuses a SID, whereas it allows a login name to be reassigned.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sid(Box<str>);

impl Sid {
    /// Parses the binary format (MS-DTYP §2.4.2.2), which `objectSid` and the PAC use.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (&[1, count, ref authority @ ..], rest) = bytes.split_first_chunk::<8>()? else {
            return None;
        };
        let (subauthorities, []) = rest.as_chunks::<4>() else { return None };
        if !(1..=MAX_SUBAUTHORITIES).contains(&count) || subauthorities.len() != usize::from(count)
        {
            return None;
        }
        let authority = authority.iter().fold(0_u64, |value, byte| (value << 8) | u64::from(*byte));
        let mut parts = vec![match u32::try_from(authority) {
            Ok(authority) => format!("S-1-{authority}"),
            Err(_) => format!("S-1-0x{authority:012X}"),
        }];
        parts.extend(subauthorities.iter().map(|bytes| u32::from_le_bytes(*bytes).to_string()));
        Some(Self(parts.join("-").into()))
    }

    /// Returns the SID of the domain and the relative identifier (RID) within it, or `None` for a
    /// well-known SID that belongs to no domain.
    pub fn split_rid(&self) -> Option<(Self, u32)> {
        let (domain, rid) = self.0.rsplit_once('-').filter(|_| self.0.starts_with("S-1-5-21-"))?;
        Some((Self(domain.into()), rid.parse().ok()?))
    }

    /// Returns the SID of the account with this RID in the domain that `self` identifies.
    pub fn with_rid(&self, rid: u32) -> Self {
        Self(format!("{self}-{rid}").into())
    }
}

impl fmt::Display for Sid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Change, SourceAttributes,
        testing::{TestDirectory, id, user},
    };

    const ADMINISTRATORS: &[u8] = b"\x01\x02\0\0\0\0\0\x05\x20\0\0\0\x20\x02\0\0";

    #[test]
    fn only_complete_sids_of_revision_one_are_parsed() {
        let text = |bytes: &[u8]| Sid::from_bytes(bytes).map(|sid| sid.to_string());
        assert_eq!(text(ADMINISTRATORS).unwrap(), "S-1-5-32-544");
        let large = b"\x01\x01\x01\0\0\0\0\x05\xff\xff\xff\xff";
        assert_eq!(text(large).unwrap(), "S-1-0x010000000005-4294967295");
        for length in 0..ADMINISTRATORS.len() {
            assert_eq!(text(&ADMINISTRATORS[..length]), None, "{length}");
        }
        assert_eq!(text(&[ADMINISTRATORS, &[0]].concat()), None);
        assert_eq!(text(&[&[2], &ADMINISTRATORS[1..]].concat()), None);
    }

    #[test]
    fn the_index_follows_the_sid_of_an_account() {
        let mut fixture = TestDirectory::new();
        fixture.put(user(10, "anna", &[]));
        let [old, new] = ["S-1-5-21-1-1104", "S-1-5-21-2-1104"].map(|text| Sid(text.into()));
        let set =
            |sid: &Sid| SourceAttributes { sid: Some(sid.clone()), ..SourceAttributes::default() };
        let found = |fixture: &TestDirectory, sid| {
            fixture.shared.index.read().accounts_by_sid(sid).to_vec()
        };
        fixture.ok(set(&old).set(id(10)));
        assert_eq!(found(&fixture, &old), [id(10)]);
        fixture.ok(set(&new).set(id(10)));
        assert_eq!((found(&fixture, &old), found(&fixture, &new)), (vec![], vec![id(10)]));
        fixture.ok(Change::RemoveAccount(id(10)));
        assert!(found(&fixture, &new).is_empty());
    }
}
