//! A raw LDAP entry, with access to its attributes by name.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use posthouse_directory::Sid;
use uuid::Uuid;

/// The maximum number of former SIDs that are kept for one entry.
const MAX_SID_HISTORY: usize = 32;

pub type AttributeValues = Vec<Vec<u8>>;

/// An LDAP entry. Attribute names are in lower case and have no options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LdapEntry {
    /// The distinguished name, without the components of the extended form.
    pub dn: String,
    /// Values by attribute name.
    pub attributes: BTreeMap<String, AttributeValues>,
    /// The start of the next range of `member` values, if they do not fit in one response
    /// (MS-ADTS §3.1.1.3.1.3.3).
    pub next_member_range: Option<u32>,
}

impl LdapEntry {
    /// Builds an entry from a search result. The DN may be in extended form, and `member` may have
    /// a range option.
    pub fn new(dn: &str, attributes: impl IntoIterator<Item = (String, AttributeValues)>) -> Self {
        let mut entry = Self { dn: split_extended_dn(dn).1.to_owned(), ..Self::default() };
        for (description, values) in attributes {
            let description = description.to_ascii_lowercase();
            let (name, option) = description.split_once(';').unwrap_or((&description, ""));
            if let Some(range) = option.strip_prefix("range=").filter(|_| name == "member") {
                entry.next_member_range = range
                    .split_once('-')
                    .and_then(|(_, last)| last.parse::<u32>().ok())
                    .and_then(|last| last.checked_add(1));
            }
            entry.attributes.entry(name.to_owned()).or_default().extend(values);
        }
        entry
    }

    /// Returns all values of an attribute as text, skipping those that are not UTF-8.
    pub fn texts(&self, name: &str) -> impl Iterator<Item = &str> {
        self.attributes
            .get(name)
            .into_iter()
            .flatten()
            .filter_map(|value| std::str::from_utf8(value).ok())
    }

    /// Returns the first value as trimmed text, or an empty string.
    pub fn text(&self, name: &str) -> &str {
        self.texts(name).next().unwrap_or_default().trim()
    }

    /// Returns the first value as a number.
    pub fn number(&self, name: &str) -> Option<i64> {
        self.texts(name).next()?.trim().parse().ok()
    }

    /// Returns the first value.
    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.attributes.get(name)?.first().map(Vec::as_slice)
    }

    pub(crate) fn has_class(&self, class: &str) -> bool {
        self.texts("objectclass").any(|text| text.eq_ignore_ascii_case(class))
    }

    /// Returns the values of `sIDHistory`, in an order that does not depend on the server.
    pub(crate) fn sid_history(&self) -> Vec<Sid> {
        let mut values = self.attributes.get("sidhistory").cloned().unwrap_or_default();
        values.sort_unstable();
        values.iter().filter_map(|value| Sid::from_bytes(value)).take(MAX_SID_HISTORY).collect()
    }

    /// Returns the objectGUID in its stored byte order.
    pub fn guid(&self) -> Option<[u8; 16]> {
        self.bytes("objectguid")?.try_into().ok()
    }
}

/// Splits `<GUID=…>;<SID=…>;CN=…` (MS-ADTS §3.1.1.3.4.1.5) into the objectGUID, in its stored byte
/// order, and the plain DN.
pub fn split_extended_dn(text: &str) -> (Option<[u8; 16]>, &str) {
    let (mut guid, mut rest) = (None, text);
    while let Some((part, after)) = rest.strip_prefix('<').and_then(|r| r.split_once(">;")) {
        if let Some(text) = part.strip_prefix("GUID=") {
            guid = Uuid::parse_str(text).ok().map(|uuid| uuid.to_bytes_le());
        }
        rest = after;
    }
    (guid, rest)
}

/// Formats an objectGUID as administration tools display it.
pub fn format_guid(key: &[u8]) -> String {
    <[u8; 16]>::try_from(key)
        .map_or_else(|_| HEXLOWER.encode(key), |bytes| Uuid::from_bytes_le(bytes).to_string())
}
