//! Reads PKCS #12 files (RFC 7292), which Windows calls PFX files.
//!
//! The container is read here and not by a PKCS #12 library, because the iteration counts must be
//! bounded before each key derivation, including those inside encrypted parts.

mod password;

use posthouse_smime::ber::{Element, Malformed};
use zeroize::Zeroizing;

use self::password::Password;

/// The maximum file size. A key with a long chain takes about 10 KiB.
const MAX_FILE_BYTES: usize = 256 << 10;
const MAX_PASSWORD_BYTES: usize = 1024;

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Pkcs12Error {
    #[error("the file is not a PFX (PKCS #12) file, or it is damaged")]
    Malformed,
    #[error("the password is wrong")]
    WrongPassword,
    #[error("the file is larger than 256 KiB")]
    TooLarge,
    #[error("the file requires more than 3,000,000 iterations of key derivation")]
    TooManyIterations,
    #[error("the file uses an unsupported algorithm ({0}): export it again with AES256-SHA256")]
    Unsupported(String),
}

impl From<Malformed> for Pkcs12Error {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

/// The contents of a file, in DER and in the order in which it stores them.
#[derive(Default)]
pub(super) struct Contents {
    /// The private keys, in PKCS #8 format.
    pub(super) keys: Vec<Zeroizing<Vec<u8>>>,
    pub(super) certificates: Vec<Vec<u8>>,
}

/// Verifies and decrypts a file. This can take several seconds.
pub(super) fn read(file: &[u8], password: &str) -> Result<Contents, Pkcs12Error> {
    if file.len() > MAX_FILE_BYTES {
        return Err(Pkcs12Error::TooLarge);
    }
    if password.len() > MAX_PASSWORD_BYTES {
        return Err(Pkcs12Error::WrongPassword);
    }
    let pfx = Element::parse(file)?;
    let auth_safe = pfx.child(1)?;
    if pfx.child(0)?.integer()? != 3 || auth_safe.child(0)?.oid()? != DATA {
        return Err(Pkcs12Error::Malformed);
    }
    let auth_safe = auth_safe.child(1)?.child(0)?.octets()?;
    let mut password = Password::new(password);
    if let Ok(mac) = pfx.child(2) {
        password.verify_mac(&mac, &auth_safe)?;
    }
    let mut contents = Contents::default();
    for safe in Element::parse(&auth_safe)?.children()? {
        let bags = open_safe(&safe, &mut password)?;
        for bag in Element::parse(&bags)?.children()? {
            read_bag(&bag, &mut password, &mut contents)?;
        }
    }
    Ok(contents)
}

/// Returns the `SafeContents` in a `ContentInfo`.
fn open_safe(
    safe: &Element<'_>,
    password: &mut Password<'_>,
) -> Result<Zeroizing<Vec<u8>>, Pkcs12Error> {
    let content = safe.child(1)?.child(0)?;
    match safe.child(0)?.oid()?.as_str() {
        DATA => Ok(Zeroizing::new(content.octets()?)),
        ENCRYPTED_DATA => {
            let encrypted = content.child(1)?;
            password.decrypt(&encrypted.child(1)?, &encrypted.child(2)?.octets()?)
        }
        other => Err(Pkcs12Error::Unsupported(other.to_owned())),
    }
}

fn read_bag(
    bag: &Element<'_>,
    password: &mut Password<'_>,
    contents: &mut Contents,
) -> Result<(), Pkcs12Error> {
    let value = bag.child(1)?.child(0)?;
    match bag.child(0)?.oid()?.as_str() {
        KEY_BAG => contents.keys.push(Zeroizing::new(value.encoded().to_vec())),
        SHROUDED_KEY_BAG => {
            contents.keys.push(password.decrypt(&value.child(0)?, &value.child(1)?.octets()?)?);
        }
        CERTIFICATE_BAG => contents.certificates.push(value.child(1)?.child(0)?.octets()?),
        // A server needs no revocation lists or other secrets.
        _ => {}
    }
    Ok(())
}
