//! Signs and encrypts messages with the session key (MS-NRPC §3.3.4.2). Only AES with SHA-256 is
//! supported.

use subtle::ConstantTimeEq;

use crate::crypto::{Cfb8, Key, hmac_sha256};

/// The fixed prefix of a signature: HMAC-SHA256, AES-128, and the constant pad and flags
/// (NL_AUTH_SHA2_SIGNATURE, MS-NRPC §2.2.1.3.3).
const ALGORITHMS: [u8; 8] = [0x13, 0, 0x1a, 0, 0xff, 0xff, 0, 0];
/// The length of a signature. The checksum field is specified as 32 bytes, but controllers write 8
/// bytes and place the next field directly after them.
pub(crate) const SIGNATURE: usize = 56;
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
pub(crate) struct Seal {
    key: Key,
    side: Side,
    /// The sequence number, which counts the messages in both directions.
    sequence: u64,
}

impl Seal {
    pub(crate) fn new(key: Key, side: Side) -> Self {
        Self { key, side, sequence: 0 }
    }

    /// Returns the next sequence number for a message from `side`. The low half comes first, and
    /// each half is big-endian.
    fn next(&mut self, side: Side) -> [u8; 8] {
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
        Cfb8::new(&key, twice(sequence))
    }

    /// Encrypts `data` in place and returns its signature. `confounder` must be random.
    pub(crate) fn seal(&mut self, data: &mut [u8], mut confounder: [u8; 8]) -> [u8; SIGNATURE] {
        let mut sequence = self.next(self.side);
        let checksum = self.checksum(&confounder, data);
        let mut cipher = self.cipher(sequence);
        cipher.encrypt(&mut confounder);
        cipher.encrypt(data);
        Cfb8::new(&self.key, twice(checksum)).encrypt(&mut sequence);
        let mut signature = [0; SIGNATURE];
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
        let expected = self.next(other);
        Cfb8::new(&self.key, twice(*checksum)).decrypt(&mut sequence);
        let mut cipher = self.cipher(expected);
        cipher.decrypt(&mut confounder);
        cipher.decrypt(data);
        let fits = self.checksum(&confounder, data).ct_eq(checksum)
            & sequence.ct_eq(&expected)
            & algorithms.ct_eq(&ALGORITHMS);
        fits.into()
    }
}

fn twice(half: [u8; 8]) -> [u8; 16] {
    let mut whole = [0; 16];
    whole.iter_mut().zip(half.iter().cycle()).for_each(|(to, from)| *to = *from);
    whole
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair() -> [Seal; 2] {
        [Side::Client, Side::Controller].map(|side| Seal::new(Key::new([7; 16]), side))
    }

    #[test]
    fn what_one_side_seals_the_other_reads_in_this_order_only() {
        let [mut client, mut controller] = pair();
        let pass = |from: &mut Seal, to: &mut Seal, value| {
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
    fn a_bit_that_was_changed_is_noticed() {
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
        let mut stranger = Seal::new(Key::new([8; 16]), Side::Controller);
        assert!(!stranger.unseal(&mut data, &signature));
    }
}
