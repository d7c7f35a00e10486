//! The password-based integrity and encryption schemes of PKCS #12 files.

use std::num::NonZeroU32;

use aes::{
    Aes128, Aes192, Aes256,
    cipher::{Block, BlockCipherDecrypt, KeyInit},
};
use des::TdesEde3;
use rc2::Rc2;
use ring::{digest, hmac, pbkdf2};
use zeroize::Zeroizing;

use super::{Element, Pkcs12Error};

/// The limit for the sum of all iteration counts in a file. Windows needs 6,000 and Firefox
/// 1,800,000.
const MAX_ITERATIONS: u32 = 3_000_000;

const PBES2: &str = "1.2.840.113549.1.5.13";
const PBKDF2: &str = "1.2.840.113549.1.5.12";
const SHA1_3DES: &str = "1.2.840.113549.1.12.1.3";
const SHA1_RC2_128: &str = "1.2.840.113549.1.12.1.5";
const SHA1_RC2_40: &str = "1.2.840.113549.1.12.1.6";

type Secret = Zeroizing<Vec<u8>>;
type Decrypt = fn(&[u8], &[u8], &[u8]) -> Option<Secret>;

/// The purpose of derived bytes (RFC 7292 appendix B.3).
#[derive(Clone, Copy)]
enum Purpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

/// The password of one file, with the number of iterations that the file may still use.
pub(super) struct Password<'a> {
    text: &'a str,
    /// The password as a null-terminated `BMPString`.
    bmp: Secret,
    iterations_left: u32,
}

impl<'a> Password<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let bmp: Vec<u8> = text.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect();
        Self { text, bmp: Zeroizing::new(bmp), iterations_left: MAX_ITERATIONS }
    }

    /// Verifies the `MacData` of a file.
    pub(super) fn verify_mac(&mut self, mac: &Element<'_>, data: &[u8]) -> Result<(), Pkcs12Error> {
        let digest_info = mac.child(0)?;
        let algorithm = match digest_info.child(0)?.child(0)?.oid()?.as_str() {
            "1.3.14.3.2.26" => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            "2.16.840.1.101.3.4.2.1" => hmac::HMAC_SHA256,
            "2.16.840.1.101.3.4.2.2" => hmac::HMAC_SHA384,
            "2.16.840.1.101.3.4.2.3" => hmac::HMAC_SHA512,
            other => return Err(Pkcs12Error::Unsupported(other.to_owned())),
        };
        let (expected, salt) = (digest_info.child(1)?.octets()?, mac.child(1)?.octets()?);
        let iterations = self.spend(mac.child(2).map_or(Ok(1), |count| count.integer())?)?;
        let hash = algorithm.digest_algorithm();
        let verifies = |password: &[u8]| {
            let key = derive(hash, password, &salt, iterations, Purpose::Mac, hash.output_len());
            hmac::verify(&hmac::Key::new(algorithm, &key), data, &expected).is_ok()
        };
        if verifies(self.bmp.as_slice()) {
            return Ok(());
        }
        // Some programs encode an empty password without the terminator.
        if self.text.is_empty() && verifies(&[]) {
            self.bmp.clear();
            return Ok(());
        }
        Err(Pkcs12Error::WrongPassword)
    }

    /// Decrypts `data` with the scheme that an `AlgorithmIdentifier` describes.
    pub(super) fn decrypt(
        &mut self,
        algorithm: &Element<'_>,
        data: &[u8],
    ) -> Result<Secret, Pkcs12Error> {
        let parameters = algorithm.child(1)?;
        let plaintext = match algorithm.child(0)?.oid()?.as_str() {
            PBES2 => self.decrypt_pbes2(&parameters, data)?,
            SHA1_3DES => self.decrypt_legacy(&parameters, 24, decrypt_cbc::<TdesEde3>, data)?,
            SHA1_RC2_128 => self.decrypt_legacy(&parameters, 16, decrypt_rc2, data)?,
            SHA1_RC2_40 => self.decrypt_legacy(&parameters, 5, decrypt_rc2, data)?,
            other => return Err(Pkcs12Error::Unsupported(other.to_owned())),
        };
        // In a file without a MAC, invalid plaintext is the only sign of a wrong password.
        let is_valid = |bytes: &Secret| Element::parse(bytes).is_ok_and(|e| e.children().is_ok());
        plaintext.filter(is_valid).ok_or(Pkcs12Error::WrongPassword)
    }

    /// Decrypts with a scheme of RFC 7292 appendix C, which Windows calls TripleDES-SHA1.
    fn decrypt_legacy(
        &mut self,
        parameters: &Element<'_>,
        key_len: usize,
        decrypt: Decrypt,
        data: &[u8],
    ) -> Result<Option<Secret>, Pkcs12Error> {
        let salt = parameters.child(0)?.octets()?;
        let iterations = self.spend(parameters.child(1)?.integer()?)?;
        let hash = &digest::SHA1_FOR_LEGACY_USE_ONLY;
        let key = derive(hash, &self.bmp, &salt, iterations, Purpose::Key, key_len);
        let iv = derive(hash, &self.bmp, &salt, iterations, Purpose::Iv, 8);
        Ok(decrypt(&key, &iv, data))
    }

    /// Decrypts with PBES2 (RFC 8018 §6.2), which Windows calls AES256-SHA256.
    fn decrypt_pbes2(
        &mut self,
        parameters: &Element<'_>,
        data: &[u8],
    ) -> Result<Option<Secret>, Pkcs12Error> {
        let (kdf, cipher) = (parameters.child(0)?, parameters.child(1)?);
        let kdf_oid = kdf.child(0)?.oid()?;
        if kdf_oid != PBKDF2 {
            return Err(Pkcs12Error::Unsupported(kdf_oid));
        }
        let (key_len, decrypt) = match cipher.child(0)?.oid()?.as_str() {
            "2.16.840.1.101.3.4.1.2" => (16, decrypt_cbc::<Aes128> as Decrypt),
            "2.16.840.1.101.3.4.1.22" => (24, decrypt_cbc::<Aes192> as Decrypt),
            "2.16.840.1.101.3.4.1.42" => (32, decrypt_cbc::<Aes256> as Decrypt),
            other => return Err(Pkcs12Error::Unsupported(other.to_owned())),
        };
        let kdf = kdf.child(1)?;
        let salt = kdf.child(0)?.octets()?;
        let iterations = self.spend(kdf.child(1)?.integer()?)?;
        let mut key = Zeroizing::new(vec![0_u8; key_len]);
        pbkdf2::derive(pbkdf2_prf(&kdf)?, iterations, &salt, self.text.as_bytes(), &mut key);
        Ok(decrypt(&key, &cipher.child(1)?.octets()?, data))
    }

    fn spend(&mut self, iterations: u32) -> Result<NonZeroU32, Pkcs12Error> {
        let left = self.iterations_left.checked_sub(iterations);
        self.iterations_left = left.ok_or(Pkcs12Error::TooManyIterations)?;
        NonZeroU32::new(iterations).ok_or(Pkcs12Error::Malformed)
    }
}

/// Returns the pseudorandom function in `PBKDF2-params`. It is optional, and follows the salt, the
/// iteration count and an optional key length.
fn pbkdf2_prf(parameters: &Element<'_>) -> Result<pbkdf2::Algorithm, Pkcs12Error> {
    let prf = parameters.children()?.into_iter().skip(2).find_map(|field| field.child(0).ok());
    match prf.map(|prf| prf.oid()).transpose()?.as_deref() {
        None | Some("1.2.840.113549.2.7") => Ok(pbkdf2::PBKDF2_HMAC_SHA1),
        Some("1.2.840.113549.2.9") => Ok(pbkdf2::PBKDF2_HMAC_SHA256),
        Some("1.2.840.113549.2.10") => Ok(pbkdf2::PBKDF2_HMAC_SHA384),
        Some("1.2.840.113549.2.11") => Ok(pbkdf2::PBKDF2_HMAC_SHA512),
        Some(other) => Err(Pkcs12Error::Unsupported(other.to_owned())),
    }
}

/// Derives `len` bytes from a password (RFC 7292 appendix B.2).
fn derive(
    hash: &'static digest::Algorithm,
    password: &[u8],
    salt: &[u8],
    iterations: NonZeroU32,
    purpose: Purpose,
    len: usize,
) -> Secret {
    let block_len = hash.block_len();
    let mut input = Zeroizing::new(vec![purpose as u8; block_len]);
    for part in [salt, password] {
        input.extend(part.iter().cycle().take(part.len().next_multiple_of(block_len)));
    }
    let mut output = Zeroizing::new(Vec::<u8>::new());
    while output.len() < len {
        let first = digest::digest(hash, &input);
        let last = (1..iterations.get()).fold(first, |last, _| digest::digest(hash, last.as_ref()));
        output.extend_from_slice(last.as_ref());
        let addend: Vec<u8> = last.as_ref().iter().copied().cycle().take(block_len).collect();
        for block in input.chunks_mut(block_len).skip(1) {
            let mut carry = 1_u16;
            for (byte, add) in block.iter_mut().zip(&addend).rev() {
                let [high, low] = (u16::from(*byte) + u16::from(*add) + carry).to_be_bytes();
                *byte = low;
                carry = u16::from(high);
            }
        }
    }
    output.truncate(len);
    output
}

fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Option<Secret> {
    decrypt_blocks(&C::new_from_slice(key).ok()?, iv, data)
}

fn decrypt_rc2(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Secret> {
    decrypt_blocks(&Rc2::new_with_eff_key_len(key, key.len() * 8), iv, data)
}

/// Decrypts in CBC mode and removes the padding (RFC 8018 §6.1.1).
fn decrypt_blocks<C: BlockCipherDecrypt>(cipher: &C, iv: &[u8], data: &[u8]) -> Option<Secret> {
    let mut plaintext = Zeroizing::new(Vec::<u8>::with_capacity(data.len()));
    let mut previous = iv;
    for chunk in data.chunks(C::block_size()) {
        if chunk.len() != C::block_size() || previous.len() != chunk.len() {
            return None;
        }
        let mut block = Block::<C>::default();
        block.copy_from_slice(chunk);
        cipher.decrypt_block(&mut block);
        plaintext.extend(block.iter().zip(previous).map(|(byte, mask)| byte ^ mask));
        previous = chunk;
    }
    let padding = *plaintext.last()?;
    let len = plaintext.len().checked_sub(usize::from(padding))?;
    let is_padded = padding > 0 && plaintext.iter().skip(len).all(|byte| *byte == padding);
    plaintext.truncate(len);
    is_padded.then_some(plaintext)
}
