//! Parses MIT keytab files and produces a copy without weak keys. Input size is bounded, and the
//! parser must never panic.

use zeroize::Zeroizing;

use crate::verify::kerberos::token::is_weak;

/// The maximum size of a keytab, in bytes. One service key takes about a hundred bytes.
pub(crate) const MAX_FILE_LEN: usize = 256 * 1024;
/// The maximum number of entries.
const MAX_ENTRIES: usize = 4_096;
/// The maximum number of components in a principal name.
const MAX_COMPONENTS: u16 = 16;
/// The header of format version 2, which is big-endian. Version 1 uses the byte order of the
/// machine that wrote it.
const VERSION_2: [u8; 2] = [5, 2];
/// The Kerberos encryption type arcfour-hmac.
const RC4: u16 = 23;

/// A keytab entry without its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeytabEntry {
    /// The components of the principal name: service and host.
    pub(crate) name: Vec<String>,
    pub(crate) realm: String,
    pub(crate) kvno: u32,
    /// Encryption type (RFC 3961 §8).
    pub(crate) etype: u16,
}

impl KeytabEntry {
    /// Returns the principal, such as `imap/mail.example.test@REALM`.
    pub(crate) fn principal(&self) -> String {
        format!("{}@{}", self.name.join("/"), self.realm)
    }

    /// Returns whether the key is weak (RFC 6649, RFC 8429). DES and triple DES keys are never
    /// used, and RC4 keys only if a setting allows them.
    pub(crate) fn is_weak(&self) -> bool {
        is_weak(i64::from(self.etype))
    }
}

impl std::fmt::Display for KeytabEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let principal = crate::error::escaped(&self.principal());
        let etype = etype_name(i64::from(self.etype));
        write!(f, "{principal} key version {} {etype}", self.kvno)?;
        if self.is_weak() { f.write_str(" (weak, not used)") } else { Ok(()) }
    }
}

/// Returns the name of an encryption type as `klist -e` prints it.
pub(crate) fn etype_name(etype: i64) -> String {
    match etype {
        1 => "des-cbc-crc".to_owned(),
        3 => "des-cbc-md5".to_owned(),
        16 => "des3-cbc-sha1".to_owned(),
        17 => "aes128-cts-hmac-sha1-96".to_owned(),
        18 => "aes256-cts-hmac-sha1-96".to_owned(),
        19 => "aes128-cts-hmac-sha256-128".to_owned(),
        20 => "aes256-cts-hmac-sha384-192".to_owned(),
        23 => "arcfour-hmac (RC4)".to_owned(),
        25 => "camellia128-cts-cmac".to_owned(),
        26 => "camellia256-cts-cmac".to_owned(),
        other => format!("encryption type {other}"),
    }
}

/// A parsed keytab: all its entries, and a copy without weak keys for the Kerberos library.
pub(crate) struct Keytab {
    pub(crate) entries: Vec<KeytabEntry>,
    /// A version 2 keytab file with the usable keys.
    pub(crate) file: Zeroizing<Vec<u8>>,
}

impl Keytab {
    /// Parses a keytab. The error message is meant for the administrator.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        Self::parse_with(bytes, false)
    }

    /// Works like [`Keytab::parse`], and also keeps RC4 keys if `rc4` is set.
    pub(crate) fn parse_with(bytes: &[u8], rc4: bool) -> Result<Self, String> {
        if bytes.len() > MAX_FILE_LEN {
            return Err(format!("the keytab is larger than {MAX_FILE_LEN} bytes"));
        }
        let Some((version, mut rest)) = bytes.split_at_checked(2) else {
            return Err("the keytab is empty".to_owned());
        };
        match version {
            v if v == VERSION_2 => {}
            [5, 1] => {
                return Err(
                    "the keytab is in format version 1, which is not supported; create it again"
                        .to_owned(),
                );
            }
            _ => return Err("this is not a keytab file".to_owned()),
        }
        let mut file = Zeroizing::new(VERSION_2.to_vec());
        let mut entries = Vec::new();
        while let Some((size, after)) = rest.split_first_chunk::<4>() {
            let size = i32::from_be_bytes(*size);
            let (record, after) = after
                .split_at_checked(size.unsigned_abs() as usize)
                .ok_or("the keytab is truncated")?;
            rest = after;
            if size <= 0 {
                continue; // This is a hole left by a deleted entry.
            }
            if entries.len() >= MAX_ENTRIES {
                return Err(format!("the keytab has more than {MAX_ENTRIES} entries"));
            }
            let entry = parse_entry(record).ok_or("a keytab entry is corrupt")?;
            if !entry.is_weak() || (rc4 && entry.etype == RC4) {
                file.extend_from_slice(&size.to_be_bytes());
                file.extend_from_slice(record);
            }
            entries.push(entry);
        }
        if !rest.is_empty() {
            return Err("the keytab is truncated".to_owned());
        }
        if entries.is_empty() {
            return Err("the keytab has no entries".to_owned());
        }
        if file.len() == VERSION_2.len() {
            let advice = "create it with AES keys (ktpass -crypto AES256-SHA1)";
            return Err(format!("the keytab has RC4 or DES keys only; {advice}"));
        }
        Ok(Self { entries, file })
    }
}

/// Parses an entry: principal, name type, timestamp, 8-bit key version and key, then an optional
/// 32-bit key version that takes precedence if it is not zero.
fn parse_entry(record: &[u8]) -> Option<KeytabEntry> {
    let mut reader = Reader(record);
    let components = reader.u16()?;
    if components == 0 || components > MAX_COMPONENTS {
        return None;
    }
    let realm = reader.text()?;
    let name = (0..components).map(|_| reader.text()).collect::<Option<Vec<_>>>()?;
    let _name_type = reader.u32()?;
    let _timestamp = reader.u32()?;
    let [short_kvno] = reader.array::<1>()?;
    let etype = reader.u16()?;
    let _key = reader.data()?;
    let kvno = reader.u32().filter(|kvno| *kvno != 0).unwrap_or(u32::from(short_kvno));
    Some(KeytabEntry { name, realm, kvno, etype })
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*array)
    }

    fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn data(&mut self) -> Option<&'a [u8]> {
        let length = usize::from(self.u16()?);
        let (data, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(data)
    }

    fn text(&mut self) -> Option<String> {
        std::str::from_utf8(self.data()?).ok().map(str::to_owned)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Builds a keytab with these entries and all-zero keys.
    pub(crate) fn file(entries: &[(&str, u32, u16)]) -> Vec<u8> {
        let mut out = VERSION_2.to_vec();
        for (principal, kvno, etype) in entries {
            let record = record(principal, *kvno, *etype);
            out.extend((record.len() as i32).to_be_bytes());
            out.extend(record);
        }
        out
    }

    fn record(principal: &str, kvno: u32, etype: u16) -> Vec<u8> {
        let (name, realm) = principal.rsplit_once('@').unwrap();
        let mut out = (name.split('/').count() as u16).to_be_bytes().to_vec();
        for text in std::iter::once(realm).chain(name.split('/')) {
            out.extend((text.len() as u16).to_be_bytes());
            out.extend(text.as_bytes());
        }
        out.extend([0, 0, 0, 1, 0, 0, 0, 0, kvno as u8]);
        out.extend(etype.to_be_bytes());
        out.extend([0, 16]);
        out.extend([0; 16]);
        out.extend(kvno.to_be_bytes());
        out
    }

    #[test]
    fn weak_keys_are_listed_but_filtered_from_file() {
        let strong = ("imap/mail.example.test@EXAMPLE.TEST", 300, 18);
        let mut bytes = file(&[strong]);
        bytes.extend((-8i32).to_be_bytes()); // A negative size marks a hole.
        bytes.extend([0xff; 8]);
        bytes.extend(&file(&[("imap/mail.example.test@EXAMPLE.TEST", 300, 23)])[2..]);
        let keytab = Keytab::parse(&bytes).unwrap();
        let listed: Vec<_> = keytab.entries.iter().map(ToString::to_string).collect();
        assert_eq!(
            listed,
            [
                "imap/mail.example.test@EXAMPLE.TEST key version 300 aes256-cts-hmac-sha1-96",
                "imap/mail.example.test@EXAMPLE.TEST key version 300 arcfour-hmac (RC4) (weak, not used)",
            ]
        );
        assert_eq!(*keytab.file, file(&[strong]));
    }

    #[test]
    fn invalid_keytab_is_rejected_with_cause() {
        let good = file(&[("imap/m@R", 1, 18)]);
        for (bytes, cause) in [
            (&b""[..], "empty"),
            (b"\x05", "empty"),
            (b"\x05\x02", "no entries"),
            (b"\x05\x01\0\0", "version 1"),
            (b"-----BEGIN CERTIFICATE-----", "not a keytab"),
            (&good[..good.len() - 1], "truncated"),
            (&[good.as_slice(), b"\0"].concat(), "truncated"),
            (&file(&[("imap/m@R", 1, 23)]), "RC4"),
            (&[good.as_slice(), &[0, 0, 0, 4, 0, 1, 0, 9]].concat(), "corrupt"),
            (&[good.as_slice(), &i32::MIN.to_be_bytes()].concat(), "truncated"),
            (&vec![5; MAX_FILE_LEN + 1], "larger"),
        ] {
            let error = Keytab::parse(bytes).err().unwrap_or_default();
            assert!(error.contains(cause), "{error:?} should say {cause:?}");
        }
    }

    #[test]
    fn short_kvno_is_used_when_long_kvno_is_missing() {
        let mut record = record("imap/m@R", 7, 18);
        record.truncate(record.len() - 4);
        assert_eq!(parse_entry(&record).unwrap().kvno, 7);
    }

    #[test]
    fn mutated_keytabs_never_panic() {
        use rand::{RngExt, SeedableRng, rngs::StdRng};
        let mut random = StdRng::seed_from_u64(13);
        let good = file(&[("imap/mail.example.test@R", 2, 18), ("HTTP/mail@R", 2, 23)]);
        let mut listed = 0;
        for _ in 0..50_000 {
            let mut bytes = good.clone();
            for _ in 0..random.random_range(1..5) {
                let at = random.random_range(0..bytes.len());
                bytes[at] = random.random();
            }
            bytes.truncate(random.random_range(0..bytes.len() * 3).max(1));
            if let Ok(keytab) = Keytab::parse(&bytes) {
                assert!(keytab.file.len() <= bytes.len());
                assert!(Keytab::parse(&keytab.file).is_ok());
                listed += 1;
            }
        }
        assert!(listed > 1_000, "{listed}");
    }
}
