//! Signs and encrypts messages with the session key (MS-NRPC §3.3.4.2). Only AES with SHA-256 is
//! supported.

use subtle::ConstantTimeEq;

use crate::crypto::{Cfb8, Key, hmac_sha256};

/// The fixed prefix of a signature: HMAC-SHA256, AES-128, and the constant pad and flags
/// (NL_AUTH_SHA2_SIGNATURE, MS-NRPC §2.2.1.3.3).
const ALGORITHMS: [u8; 8] = [0x13, 0, 0x1a, 0, 0xff, 0xff, 0, 0];
/// The length of a signature. The checksum field is specified as 32 bytes, but controllers write 8
/// bytes and place the next field directly after them.
pub(crate) const SIGNATURE_LEN: usize = 56;
/// The bit that marks the client's sequence numbers.
const INITIATOR: u64 = 1 << 63;

/// The role of a party on the secure channel.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    #[cfg_attr(not(test), allow(dead_code, reason = "only tests play the controller"))]
    Controller,
}

/// The security context of one connection.
pub(crate) struct SealContext {
    key: Key,
    side: Side,
    /// The sequence number, which counts the messages in both directions.
    sequence: u64,
}

impl SealContext {
    pub(crate) fn new(key: Key, side: Side) -> Self {
        Self { key, side, sequence: 0 }
    }

    /// Returns the next sequence number for a message from `side`. The low half comes first, and
    /// each half is big-endian.
    fn next_sequence(&mut self, side: Side) -> [u8; 8] {
        let marked = if side == Side::Client { self.sequence | INITIATOR } else { self.sequence };
        self.sequence = self.sequence.wrapping_add(1) & !INITIATOR;
        marked.rotate_left(32).to_be_bytes()
    }

    fn checksum(&self, confounder: &[u8; 8], data: &[u8]) -> [u8; 8] {
        let [a, b, c, d, e, f, g, h, ..] =
            *hmac_sha256(&self.key, &[&ALGORITHMS, confounder, data]);
        [a, b, c, d, e, f, g, h]
    }

    /// Returns the cipher that encrypts the confounder and then the data.
    fn cipher(&self, sequence: [u8; 8]) -> Cfb8 {
        let mut key = self.key.clone();
        key.iter_mut().for_each(|byte| *byte ^= 0xf0);
        Cfb8::new(&key, repeat_to_iv(sequence))
    }

    /// Encrypts `data` in place and returns its signature. `confounder` must be random.
    pub(crate) fn seal(&mut self, data: &mut [u8], mut confounder: [u8; 8]) -> [u8; SIGNATURE_LEN] {
        let mut sequence = self.next_sequence(self.side);
        let checksum = self.checksum(&confounder, data);
        let mut cipher = self.cipher(sequence);
        cipher.encrypt(&mut confounder);
        cipher.encrypt(data);
        Cfb8::new(&self.key, repeat_to_iv(checksum)).encrypt(&mut sequence);
        let mut signature = [0; SIGNATURE_LEN];
        let parts = [ALGORITHMS, sequence, checksum, confounder];
        signature.iter_mut().zip(parts.as_flattened()).for_each(|(to, from)| *to = *from);
        signature
    }

    /// Decrypts `data` in place. Returns false if it is not the peer's authentic next message, in
    /// which case the connection must be closed.
    #[must_use]
    pub(crate) fn unseal(&mut self, data: &mut [u8], signature: &[u8]) -> bool {
        let (parts, _) = signature.as_chunks::<8>();
        let [algorithms, sequence, checksum, confounder, ..] = parts else { return false };
        let (mut sequence, mut confounder) = (*sequence, *confounder);
        let other = if self.side == Side::Client { Side::Controller } else { Side::Client };
        let expected = self.next_sequence(other);
        Cfb8::new(&self.key, repeat_to_iv(*checksum)).decrypt(&mut sequence);
        let mut cipher = self.cipher(expected);
        cipher.decrypt(&mut confounder);
        cipher.decrypt(data);
        let valid = self.checksum(&confounder, data).ct_eq(checksum)
            & sequence.ct_eq(&expected)
            & algorithms.ct_eq(&ALGORITHMS);
        valid.into()
    }
}

fn repeat_to_iv(half: [u8; 8]) -> [u8; 16] {
    let mut whole = [0; 16];
    whole.iter_mut().zip(half.iter().cycle()).for_each(|(to, from)| *to = *from);
    whole
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> [SealContext; 2] {
        [Side::Client, Side::Controller].map(|side| SealContext::new(Key::new([7; 16]), side))
    }

    #[test]
    fn sealed_messages_unseal_only_in_order() {
        let [mut client, mut controller] = pair();
        let pass = |from: &mut SealContext, to: &mut SealContext, value| {
            let mut data = [value; 40];
            let signature = from.seal(&mut data, [value; 8]);
            assert_ne!(data, [value; 40]);
            assert!(to.unseal(&mut data, &signature));
            assert_eq!(data, [value; 40]);
        };
        for round in 0..3 {
            pass(&mut client, &mut controller, round);
            pass(&mut controller, &mut client, round);
        }
        let mut data = [1; 40];
        let signature = client.seal(&mut data, [1; 8]);
        let (mut again, mut back) = (data, data);
        assert!(controller.unseal(&mut data, &signature));
        assert!(!controller.unseal(&mut again, &signature), "a message twice");
        assert!(!client.unseal(&mut back, &signature), "a message sent back");
    }

    #[test]
    fn tampering_is_detected() {
        let [mut client, _] = pair();
        let mut data = [5; 24];
        let signature = client.seal(&mut data, [9; 8]);
        for at in 0..data.len() + 32 {
            let (mut data, mut signature) = (data, signature);
            match at.checked_sub(data.len()) {
                None => data[at] ^= 1,
                Some(at) => signature[at] ^= 1,
            }
            let [_, mut controller] = pair();
            assert!(!controller.unseal(&mut data, &signature), "{at}");
        }
        let [_, mut controller] = pair();
        assert!(!controller.unseal(&mut data, &signature[..31]));
        let mut impostor = SealContext::new(Key::new([8; 16]), Side::Controller);
        assert!(!impostor.unseal(&mut data, &signature));
    }
}
