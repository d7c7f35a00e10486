//! Message signatures after authentication (MS-NLMP §3.4), which SPNEGO uses for its mechListMIC.

use rc4::StreamCipher;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::{
    NegotiateFlags,
    crypto::{self, Key},
};

/// The party that signs a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

impl Side {
    const fn sign_magic(self) -> &'static [u8] {
        match self {
            Self::Client => b"session key to client-to-server signing key magic constant\0",
            Self::Server => b"session key to server-to-client signing key magic constant\0",
        }
    }

    const fn seal_magic(self) -> &'static [u8] {
        match self {
            Self::Client => b"session key to client-to-server sealing key magic constant\0",
            Self::Server => b"session key to server-to-client sealing key magic constant\0",
        }
    }
}

/// Computes the first signature of `side` (sequence number 0) over `message`. Returns `None`
/// without extended session security, because the older scheme gives no protection.
pub(crate) fn first_signature(
    key: &Key,
    flags: NegotiateFlags,
    side: Side,
    message: &[u8],
) -> Option<[u8; 16]> {
    if !flags.has(NegotiateFlags::EXTENDED_SESSION_SECURITY) {
        return None;
    }
    let signing = Zeroizing::new(crypto::md5(&[key.as_slice(), side.sign_magic()]));
    let key_len = match flags {
        flags if flags.has(NegotiateFlags::KEY_128) => key.len(),
        flags if flags.has(NegotiateFlags::KEY_56) => 7,
        _ => 5,
    };
    let truncated = key.get(..key_len)?;
    let sealing = Zeroizing::new(crypto::md5(&[truncated, side.seal_magic()]));
    let sequence = 0u32.to_le_bytes();
    let mac = crypto::hmac_md5(&signing, &[&sequence, message]);
    let mut checksum = *mac.first_chunk::<8>()?;
    if flags.has(NegotiateFlags::KEY_EXCHANGE) {
        crypto::rc4(&sealing).apply_keystream(&mut checksum);
    }
    let mut out = [0; 16];
    let parts = 1u32.to_le_bytes().into_iter().chain(checksum).chain(sequence);
    out.iter_mut().zip(parts).for_each(|(to, from)| *to = from);
    Some(out)
}

/// Returns whether `signature` is the first signature of `side` over `message`.
pub(crate) fn is_first_signature(
    key: &Key,
    flags: NegotiateFlags,
    side: Side,
    message: &[u8],
    signature: &[u8],
) -> bool {
    first_signature(key, flags, side, message)
        .is_some_and(|expected| expected.as_slice().ct_eq(signature).into())
}
