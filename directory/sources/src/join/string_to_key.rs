//! Derives Kerberos keys from a password: string-to-key for the AES encryption types (RFC 3962 §4)
//! with the salts of Active Directory (MS-KILE §3.1.1.2).

use std::num::NonZeroU32;

use aes::{
    Aes128, Aes256,
    cipher::{BlockCipherEncrypt, KeyInit},
};
use ring::pbkdf2;
use zeroize::Zeroizing;

/// aes128-cts-hmac-sha1-96.
const AES128: u16 = 17;
/// aes256-cts-hmac-sha1-96.
const AES256: u16 = 18;

/// The msDS-SupportedEncryptionTypes value (MS-KILE §2.2.7) that enables only AES-128 and AES-256.
pub const AES_ONLY: i64 = 0x18;

/// The iteration count that Active Directory uses, which is the default of RFC 3962 §4.
const PBKDF2_ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("not zero");

/// The string "kerberos", n-folded to the block size (RFC 3961 §5.1).
const KERBEROS_CONSTANT: [u8; 16] = [
    0x6b, 0x65, 0x72, 0x62, 0x65, 0x72, 0x6f, 0x73, 0x7b, 0x9b, 0x5b, 0x2b, 0x93, 0x13, 0x2b, 0x93,
];

/// A key and its encryption type.
#[derive(Clone)]
pub struct KerberosKey {
    /// The encryption type (RFC 3961 §8).
    pub etype: u16,
    pub bytes: Zeroizing<Vec<u8>>,
}

/// Derives the same keys from a password as a domain controller does, strongest first.
pub fn derive_keys(password: &str, salt: &str) -> Vec<KerberosKey> {
    [AES256, AES128].map(|etype| string_to_key(etype, password, salt, PBKDF2_ITERATIONS)).to_vec()
}

/// Returns the salt of a machine account: the realm, `host`, the account name without `$`, and the
/// realm's DNS name.
pub fn machine_salt(realm: &str, account: &str) -> String {
    let name = account.trim_end_matches('$').to_lowercase();
    format!("{}host{name}.{}", realm.to_uppercase(), realm.to_lowercase())
}

/// Returns the salt of a user account: the realm followed by `name`, which is the part of the
/// userPrincipalName before the `@`, or the sAMAccountName.
pub(super) fn user_salt(realm: &str, name: &str) -> String {
    realm.to_uppercase() + name
}

fn string_to_key(etype: u16, password: &str, salt: &str, iterations: NonZeroU32) -> KerberosKey {
    let length = if etype == AES128 { 16 } else { 32 };
    let mut tkey = Zeroizing::new(vec![0; length]);
    let (salt, password) = (salt.as_bytes(), password.as_bytes());
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA1, iterations, salt, password, &mut tkey);
    let mut bytes = Zeroizing::new(Vec::with_capacity(32));
    let mut block = KERBEROS_CONSTANT;
    while bytes.len() < length {
        encrypt_block(&tkey, &mut block);
        bytes.extend_from_slice(&block);
    }
    KerberosKey { etype, bytes }
}

/// Encrypts one block. For a single block, CBC with ciphertext stealing gives the same result.
fn encrypt_block(key: &[u8], block: &mut [u8; 16]) {
    // The key length is correct by construction. Any other length would yield a wrong key, and
    // authentication would fail.
    if let Ok(cipher) = Aes128::new_from_slice(key) {
        cipher.encrypt_block(block.into());
    } else if let Ok(cipher) = Aes256::new_from_slice(key) {
        cipher.encrypt_block(block.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn keys_match_rfc_3962_test_vectors() {
        let salt = "ATHENA.MIT.EDUraeburn";
        for (iterations, etype, want) in [
            (1, AES128, "42263c6e89f4fc28b8df68ee09799f15"),
            (1, AES256, "fe697b52bc0d3ce14432ba036a92e65bbb52280990a2fa27883998d72af30161"),
            (1_200, AES128, "4c01cd46d632d01e6dbe230a01ed642a"),
            (1_200, AES256, "55a6ac740ad17b4846941051e1e8b0a7548d93b0ab30a8bc3ff16280382b8c2a"),
        ] {
            let iterations = NonZeroU32::new(iterations).unwrap();
            let key = string_to_key(etype, "password", salt, iterations);
            assert_eq!(hex(&key.bytes), want, "{etype}");
        }
    }

    #[test]
    fn machine_salt_contains_the_host_name() {
        let salt = machine_salt("AD.Example.Test", "POSTHOUSE$");
        assert_eq!(salt, "AD.EXAMPLE.TESThostposthouse.ad.example.test");
    }
}
