//! The invite code that an administrator copies from a member to the new node.
//!
//! The text consists of groups of six characters in Crockford's base 32 (no I, L, O or U;
//! case-insensitive; I and L are read as 1, and O as 0), separated by `-`. Spaces and line breaks
//! count as `-`. The last character of each group is a check character, so that an error can name
//! the group. The bytes are the version (1), the address count and each address (kind, bytes,
//! port), the first 16 bytes of the CA fingerprint, the invite id, the secret, and the first 4
//! bytes of the SHA-256 of everything before.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    str::FromStr,
};

use ring::{
    hmac,
    signature::{self, Ed25519KeyPair, KeyPair, UnparsedPublicKey},
};
use zeroize::{Zeroize, Zeroizing};

use super::InviteId;
use crate::ca::sha256;

const VERSION: u8 = 1;
const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
/// The number of data characters in a group. One check character follows them.
const GROUP_LEN: usize = 5;
const MAX_TEXT_LEN: usize = 4096;
const MAX_ADDRESSES: usize = 16;
/// The number of bytes of the CA fingerprint in a code. Impersonating the CA requires another
/// certificate with the same 128 bits.
const FINGERPRINT_LEN: usize = 16;
const CHECKSUM_LEN: usize = 4;

/// The data that a new node needs to join. Its text form is a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct InviteCode {
    /// The addresses (`host:port`) at which members listen.
    pub addresses: Vec<String>,
    /// The first bytes of the SHA-256 of the CA certificate.
    pub ca_fingerprint: [u8; FINGERPRINT_LEN],
    pub invite: InviteId,
    secret: Zeroizing<[u8; 16]>,
}

impl fmt::Debug for InviteCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "InviteCode for {:?}", self.addresses)
    }
}

/// An error from parsing an invite code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InviteCodeError {
    /// The text contains an invalid character.
    #[error("{0:?} is not a valid character in an invite code: check group {1}")]
    Character(char, usize),
    /// A group does not match its check character.
    #[error("a character of the invite code was altered or omitted: check group {0}")]
    Group(usize),
    /// Each group is valid, but the code as a whole is not.
    #[error("the invite code was altered: groups are missing, duplicated or from another code")]
    Altered,
    /// The text is empty or far too long.
    #[error("this is not an invite code from `posthouse cluster invite`")]
    NotACode,
    /// A newer release generated the code.
    #[error(
        "the invite code was created by a newer version of Posthouse: install the same version \
         on this node"
    )]
    Newer,
}

impl InviteCode {
    /// Creates the code for a new invite. Each address is `host:port`, and only the first 16 are
    /// encoded.
    pub fn new(
        addresses: Vec<String>,
        ca_fingerprint: &[u8; 32],
        invite: InviteId,
        secret: [u8; 16],
    ) -> Self {
        let mut short = [0; FINGERPRINT_LEN];
        short.copy_from_slice(&ca_fingerprint[..FINGERPRINT_LEN]);
        Self { addresses, ca_fingerprint: short, invite, secret: Zeroizing::new(secret) }
    }

    /// Returns the verifier that the directory stores in place of the secret.
    pub fn verifier(&self) -> SecretVerifier {
        let mut public = [0; 32];
        public.copy_from_slice(self.signing_key().public_key().as_ref());
        SecretVerifier(public)
    }

    /// Returns whether a certificate (DER) is the CA certificate that the code names.
    pub(super) fn matches_ca(&self, ca_certificate: &[u8]) -> bool {
        sha256(ca_certificate).starts_with(&self.ca_fingerprint)
    }

    /// Signs `transcript` to prove knowledge of the secret.
    pub(super) fn prove(&self, transcript: &[u8]) -> Vec<u8> {
        self.signing_key().sign(transcript).as_ref().to_vec()
    }

    /// Derives the signing key from the secret. The invite id is mixed in, so that equal secrets
    /// yield different keys.
    fn signing_key(&self) -> Ed25519KeyPair {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &*self.secret);
        let context = [&b"posthouse invite 1"[..], &self.invite].concat();
        let mut seed = Zeroizing::new([0; 32]);
        seed.copy_from_slice(hmac::sign(&key, &context).as_ref());
        #[expect(
            clippy::expect_used,
            reason = "any 32 bytes are a seed of Ed25519 (RFC 8032 §5.1.5)"
        )]
        Ed25519KeyPair::from_seed_unchecked(&*seed).expect("a seed of 32 bytes")
    }

    fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let mut bytes = Zeroizing::new(vec![VERSION]);
        let addresses = self.addresses.get(..MAX_ADDRESSES).unwrap_or(&self.addresses);
        bytes.push(addresses.len() as u8);
        for address in addresses {
            write_address(address, &mut bytes);
        }
        for part in [&self.ca_fingerprint, &self.invite, &*self.secret] {
            bytes.extend_from_slice(part);
        }
        let sum = sha256(&bytes);
        bytes.extend_from_slice(&sum[..CHECKSUM_LEN]);
        bytes
    }
}

fn write_address(address: &str, bytes: &mut Vec<u8>) {
    match address.parse() {
        Ok(SocketAddr::V4(v4)) => {
            bytes.push(4);
            bytes.extend_from_slice(&v4.ip().octets());
            bytes.extend_from_slice(&v4.port().to_be_bytes());
        }
        Ok(SocketAddr::V6(v6)) => {
            bytes.push(6);
            bytes.extend_from_slice(&v6.ip().octets());
            bytes.extend_from_slice(&v6.port().to_be_bytes());
        }
        Err(_) => {
            let name = address.get(..address.len().min(255)).unwrap_or_default();
            bytes.extend_from_slice(&[0, name.len() as u8]);
            bytes.extend_from_slice(name.as_bytes());
        }
    }
}

/// Reads the bytes of a code whose checksum has been verified.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, n: usize) -> Result<&'a [u8], InviteCodeError> {
        let (taken, rest) = self.0.split_at_checked(n).ok_or(InviteCodeError::Altered)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], InviteCodeError> {
        self.take(N)?.try_into().map_err(|_| InviteCodeError::Altered)
    }

    fn address(&mut self) -> Result<String, InviteCodeError> {
        let [kind] = self.array()?;
        let ip: IpAddr = match kind {
            4 => Ipv4Addr::from(self.array::<4>()?).into(),
            6 => Ipv6Addr::from(self.array::<16>()?).into(),
            0 => {
                let [length] = self.array()?;
                let name = std::str::from_utf8(self.take(length.into())?);
                return name.map(str::to_owned).map_err(|_| InviteCodeError::Altered);
            }
            _ => return Err(InviteCodeError::Newer),
        };
        Ok(SocketAddr::new(ip, u16::from_be_bytes(self.array()?)).to_string())
    }
}

/// Computes the check character of a group. Each position has its own factor in GF(32), so one
/// wrong character or two swapped characters are always detected.
fn check_symbol(group: &[u8]) -> u8 {
    let mut sum = 0;
    for &value in group {
        sum = gf32_double(sum ^ value);
    }
    sum
}

/// Multiplies by x in GF(32), modulo x^5 + x^2 + 1.
fn gf32_double(value: u8) -> u8 {
    let doubled = value << 1;
    if doubled & 0x20 == 0 { doubled } else { doubled ^ 0x25 }
}

impl fmt::Display for InviteCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut values = to_base32_symbols(&self.to_bytes());
        for (at, group) in values.chunks(GROUP_LEN).enumerate() {
            let separator = if at == 0 { "" } else { "-" };
            f.write_str(separator)?;
            for value in group.iter().copied().chain([check_symbol(group)]) {
                let letter = ALPHABET.get(usize::from(value)).copied().unwrap_or(b'0');
                write!(f, "{}", char::from(letter))?;
            }
        }
        values.zeroize();
        Ok(())
    }
}

/// Splits bytes into 5-bit values, and pads the last value with zeros.
fn to_base32_symbols(bytes: &[u8]) -> Vec<u8> {
    let (mut out, mut buffer, mut bits) = (Vec::with_capacity(bytes.len() * 8 / 5 + 1), 0u32, 0);
    for &byte in bytes {
        buffer = (buffer << 8 | u32::from(byte)) & 0xffff;
        bits += 8;
        while bits >= 5 {
            bits -= 5;
            out.push((buffer >> bits) as u8 & 31);
        }
    }
    if bits > 0 {
        out.push((buffer << (5 - bits)) as u8 & 31);
    }
    out
}

/// Returns the value of a character, or `None` for a separator.
fn parse_symbol(character: char, group: usize) -> Result<Option<u8>, InviteCodeError> {
    let upper = match character.to_ascii_uppercase() {
        'I' | 'L' => '1',
        'O' => '0',
        '-' => return Ok(None),
        c if c.is_whitespace() => return Ok(None),
        c => c,
    };
    let at = ALPHABET.iter().position(|&letter| char::from(letter) == upper);
    at.map(|at| Some(at as u8)).ok_or(InviteCodeError::Character(character, group))
}

impl FromStr for InviteCode {
    type Err = InviteCodeError;

    fn from_str(text: &str) -> Result<Self, InviteCodeError> {
        if text.len() > MAX_TEXT_LEN {
            return Err(InviteCodeError::NotACode);
        }
        let mut all = Zeroizing::new(Vec::new());
        for character in text.trim().chars() {
            let group = all.len() / (GROUP_LEN + 1) + 1;
            all.extend(parse_symbol(character, group)?);
        }
        let (mut bytes, mut buffer, mut bits) = (Zeroizing::new(Vec::new()), 0u32, 0);
        for (at, group) in all.chunks(GROUP_LEN + 1).enumerate() {
            let (last, values) = group.split_last().ok_or(InviteCodeError::Altered)?;
            if values.is_empty() || check_symbol(values) != *last {
                return Err(InviteCodeError::Group(at + 1));
            }
            for value in values {
                buffer = (buffer << 5 | u32::from(*value)) & 0xffff;
                bits += 5;
                if bits >= 8 {
                    bits -= 8;
                    bytes.push((buffer >> bits) as u8);
                }
            }
        }
        decode(&bytes)
    }
}

fn decode(bytes: &[u8]) -> Result<InviteCode, InviteCodeError> {
    let body = bytes.len().checked_sub(CHECKSUM_LEN).filter(|body| *body > 0);
    let (body, sum) = bytes
        .split_at_checked(body.ok_or(InviteCodeError::NotACode)?)
        .ok_or(InviteCodeError::NotACode)?;
    if sha256(body)[..CHECKSUM_LEN] != *sum {
        return Err(InviteCodeError::Altered);
    }
    let mut reader = Reader(body);
    let [version, count] = reader.array()?;
    if version != VERSION {
        return Err(InviteCodeError::Newer);
    }
    if usize::from(count) > MAX_ADDRESSES {
        return Err(InviteCodeError::Altered);
    }
    let addresses = (0..count).map(|_| reader.address()).collect::<Result<_, _>>()?;
    let code = InviteCode {
        addresses,
        ca_fingerprint: reader.array()?,
        invite: reader.array()?,
        secret: Zeroizing::new(reader.array()?),
    };
    reader.0.is_empty().then_some(code).ok_or(InviteCodeError::Altered)
}

/// The public half of the key derived from an invite's secret, as stored in the directory. It
/// verifies a proof but cannot produce one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SecretVerifier(pub [u8; 32]);

impl SecretVerifier {
    /// Returns whether `proof` is a signature of `transcript` made with the secret.
    pub(super) fn verify(&self, transcript: &[u8], proof: &[u8]) -> bool {
        UnparsedPublicKey::new(&signature::ED25519, self.0).verify(transcript, proof).is_ok()
    }
}
