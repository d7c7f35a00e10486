//! Writes keytab files in the MIT Kerberos format, version 2.

use posthouse_cluster::Timestamp;
use zeroize::Zeroizing;

use super::string_to_key::KerberosKey;

/// File format version 2, big-endian.
const VERSION_2: [u8; 2] = [5, 2];
/// KRB5_NT_PRINCIPAL (RFC 4120 §6.2).
const NT_PRINCIPAL: u32 = 1;

pub struct KeytabWriter {
    realm: String,
    bytes: Zeroizing<Vec<u8>>,
}

impl KeytabWriter {
    /// The length of the file header. The entries that follow it can be appended to another keytab.
    pub const HEADER_LEN: usize = VERSION_2.len();

    /// Creates an empty keytab for principals of `realm`.
    pub fn new(realm: &str) -> Self {
        Self { realm: realm.to_owned(), bytes: Zeroizing::new(VERSION_2.to_vec()) }
    }

    /// Copies the entries of other realms from another keytab.
    pub fn copy_other_realms(&mut self, file: &[u8]) {
        self.copy_except(file, |_| true);
    }

    /// Copies the entries of another keytab, except those of this realm for whose name (such as
    /// `imap/mail.example.test`) `replaced` returns true.
    pub fn copy_except(&mut self, file: &[u8], replaced: impl Fn(&str) -> bool) {
        for record in records(file) {
            let other = parse_principal(record).is_some_and(|(name, realm, _)| {
                !realm.eq_ignore_ascii_case(&self.realm) || !replaced(&name)
            });
            if other {
                self.push(record);
            }
        }
    }

    /// Copies the keys of another keytab of this realm, and gives them this version.
    pub(super) fn copy_with_kvno(&mut self, file: &[u8], kvno: u32) {
        for (name, created, key) in records(file).filter_map(parse_entry) {
            self.add(&name, kvno, created, &key);
        }
    }

    /// Adds a key for a principal, which is given without its realm, such as
    /// `imap/mail.example.test`.
    pub fn add(&mut self, principal: &str, kvno: u32, created: Timestamp, key: &KerberosKey) {
        let mut record = Zeroizing::new(Vec::with_capacity(128));
        let parts: Vec<&str> = principal.split('/').collect();
        record.extend_from_slice(&(parts.len() as u16).to_be_bytes());
        for text in std::iter::once(self.realm.as_str()).chain(parts) {
            write_counted(&mut record, text.as_bytes());
        }
        record.extend_from_slice(&NT_PRINCIPAL.to_be_bytes());
        record.extend_from_slice(&((created.0 / 1_000) as u32).to_be_bytes());
        // A key version above 255 does not fit in this 8-bit field, which is then 0. The 32-bit
        // field at the end of the record always holds the version.
        record.push(u8::try_from(kvno).unwrap_or_default());
        record.extend_from_slice(&key.etype.to_be_bytes());
        write_counted(&mut record, &key.bytes);
        record.extend_from_slice(&kvno.to_be_bytes());
        self.push(&record);
    }

    fn push(&mut self, record: &[u8]) {
        self.bytes.extend_from_slice(&(record.len() as i32).to_be_bytes());
        self.bytes.extend_from_slice(record);
    }

    /// Returns the contents of the file.
    pub fn finish(self) -> Zeroizing<Vec<u8>> {
        self.bytes
    }
}

fn write_counted(record: &mut Vec<u8>, bytes: &[u8]) {
    record.extend_from_slice(&(bytes.len() as u16).to_be_bytes());
    record.extend_from_slice(bytes);
}

/// Returns the complete entries of a keytab. A negative length marks a deleted one.
fn records(file: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = file.strip_prefix(&VERSION_2).unwrap_or_default();
    std::iter::from_fn(move || {
        loop {
            let (size, after) = rest.split_first_chunk::<4>()?;
            let length = i32::from_be_bytes(*size);
            let (record, after) = after.split_at_checked(length.unsigned_abs() as usize)?;
            rest = after;
            if length > 0 {
                return Some(record);
            }
        }
    })
}

/// Returns the principal name, the time of creation and the key of a keytab entry.
fn parse_entry(record: &[u8]) -> Option<(String, Timestamp, KerberosKey)> {
    let (name, _realm, rest) = parse_principal(record)?;
    let (_name_type, rest) = rest.split_first_chunk::<4>()?;
    let (seconds, rest) = rest.split_first_chunk::<4>()?;
    let (_kvno, rest) = rest.split_first()?;
    let (etype, rest) = rest.split_first_chunk::<2>()?;
    let (length, rest) = rest.split_first_chunk::<2>()?;
    let bytes = Zeroizing::new(rest.get(..usize::from(u16::from_be_bytes(*length)))?.to_vec());
    let created = Timestamp(u64::from(u32::from_be_bytes(*seconds)) * 1_000);
    Some((name, created, KerberosKey { etype: u16::from_be_bytes(*etype), bytes }))
}

/// Returns the principal name, the realm and the remainder of a keytab entry.
fn parse_principal(record: &[u8]) -> Option<(String, String, &[u8])> {
    let (components, mut rest) = record.split_first_chunk::<2>()?;
    let mut next = || {
        let (length, after) = rest.split_first_chunk::<2>()?;
        let (text, after) = after.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
        rest = after;
        Some(String::from_utf8_lossy(text).into_owned())
    };
    let realm = next()?;
    let name: Option<Vec<_>> = (0..u16::from_be_bytes(*components)).map(|_| next()).collect();
    Some((name?.join("/"), realm, rest))
}

#[cfg(test)]
mod tests {
    use super::{super::string_to_key::derive_keys, *};

    #[test]
    fn only_entries_of_this_realm_are_replaced() {
        let write = |realm: &str, principal: &str, kvno| {
            let mut writer = KeytabWriter::new(realm);
            writer.add(principal, kvno, Timestamp(0), &derive_keys("p", "s")[0]);
            writer.finish().to_vec()
        };
        let [ours, other] = [write("AD.TEST", "imap/a", 1), write("OD.TEST", "imap/b", 2)];
        let both = [ours.clone(), other[2..].to_vec()].concat();
        let mut writer = KeytabWriter::new("ad.test");
        writer.copy_other_realms(&both);
        assert_eq!(*writer.finish(), other);
        let mut writer = KeytabWriter::new("ad.test");
        writer.copy_except(&both, |name| name == "imap/other");
        assert_eq!(*writer.finish(), both, "no such name was replaced");
        for cut in 0..both.len() {
            KeytabWriter::new("X").copy_other_realms(&both[..cut]);
        }
    }

    #[test]
    fn copied_keys_get_the_new_version_and_damaged_ones_cause_no_panic() {
        let keys = derive_keys("p", "s");
        let write = |kvno| {
            let mut writer = KeytabWriter::new("R");
            keys.iter().for_each(|key| writer.add("imap/a", kvno, Timestamp(7_000), key));
            writer.finish().to_vec()
        };
        let copy = |file: &[u8]| {
            let mut writer = KeytabWriter::new("R");
            writer.copy_with_kvno(file, 300);
            writer.finish().to_vec()
        };
        let (old, new) = (write(1), write(300));
        assert_eq!(copy(&old), new);
        for at in 0..old.len() {
            assert!(new.starts_with(&copy(&old[..at])), "cut at {at}");
            for byte in [0, 0x80, 0xff] {
                copy(&[&old[..at], &[byte], &old[at + 1..]].concat());
            }
        }
    }

    #[test]
    fn large_kvno_is_written_to_the_32_bit_field() {
        let mut writer = KeytabWriter::new("R");
        writer.add("imap/a", 300, Timestamp(0), &derive_keys("p", "s")[0]);
        let bytes = writer.finish();
        assert_eq!(bytes[bytes.len() - 4..], 300u32.to_be_bytes());
    }
}
