//! Computes the session key and Netlogon credentials (MS-NRPC §3.1.4.3, §3.1.4.4). Only the AES
//! variants are supported.

use aes::{
    Aes128,
    cipher::{BlockCipherEncrypt, KeyInit},
};
use ring::hmac;
use zeroize::{Zeroize, Zeroizing};

/// A 16-byte key that is zeroed on drop: a password hash, or a key derived from one.
pub type Key = Zeroizing<[u8; 16]>;

/// AES-128 in 8-bit CFB mode (NIST SP 800-38A §6.3).
pub(crate) struct Cfb8 {
    cipher: Aes128,
    register: [u8; 16],
}

impl Drop for Cfb8 {
    fn drop(&mut self) {
        self.register.zeroize();
    }
}

impl Cfb8 {
    pub(crate) fn new(key: &Key, iv: [u8; 16]) -> Self {
        Self { cipher: Aes128::new((&**key).into()), register: iv }
    }

    fn keystream_byte(&self) -> u8 {
        let mut block = self.register;
        self.cipher.encrypt_block((&mut block).into());
        block[0]
    }

    fn shift(&mut self, encrypted: u8) {
        self.register.rotate_left(1);
        self.register[15] = encrypted;
    }

    pub(crate) fn encrypt(&mut self, data: &mut [u8]) {
        for byte in data {
            *byte ^= self.keystream_byte();
            self.shift(*byte);
        }
    }

    pub(crate) fn decrypt(&mut self, data: &mut [u8]) {
        for byte in data {
            let encrypted = *byte;
            *byte ^= self.keystream_byte();
            self.shift(encrypted);
        }
    }
}

/// Computes the HMAC-SHA256 of the concatenation of `parts`.
pub(crate) fn hmac_sha256(key: &Key, parts: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key.as_slice()));
    parts.iter().for_each(|part| context.update(part));
    let mut tag = Zeroizing::new([0; 32]);
    tag.iter_mut().zip(context.sign().as_ref()).for_each(|(to, from)| *to = *from);
    tag
}

/// Derives the session key from the two challenges. `secret` is the NT hash of the machine
/// account's password.
pub(crate) fn session_key(secret: &Key, client: &[u8; 8], server: &[u8; 8]) -> Key {
    let mac = hmac_sha256(secret, &[client, server]);
    let mut key = Key::default();
    key.iter_mut().zip(mac.iter()).for_each(|(to, from)| *to = *from);
    key
}

/// Computes the Netlogon credential, which proves possession of the session key.
pub(crate) fn credential(key: &Key, challenge: &[u8; 8]) -> [u8; 8] {
    let mut credential = *challenge;
    Cfb8::new(key, [0; 16]).encrypt(&mut credential);
    credential
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cfb8_matches_nist_test_vector() {
        // The test vector is from NIST SP 800-38A §F.3.7.
        let key = Key::new(*b"\x2b\x7e\x15\x16\x28\xae\xd2\xa6\xab\xf7\x15\x88\x09\xcf\x4f\x3c");
        let iv = std::array::from_fn(|at| at as u8);
        let plain = *b"\x6b\xc1\xbe\xe2\x2e\x40\x9f\x96\xe9\x3d\x7e\x11\x73\x93\x17\x2a\xae\x2d";
        let mut data = plain;
        Cfb8::new(&key, iv).encrypt(&mut data);
        let want = b"\x3b\x79\x42\x4c\x9c\x0d\xd4\x36\xba\xce\x9e\x0e\xd4\x58\x6a\x4f\x32\xb9";
        assert_eq!(&data, want);
        Cfb8::new(&key, iv).decrypt(&mut data);
        assert_eq!(data, plain);
    }
}
