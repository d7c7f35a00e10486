//! NTLMv2 cryptography (MS-NLMP §3.3.2, §3.4). This module makes no policy decisions, and its
//! comparisons are constant-time.

use hmac::{Hmac, KeyInit, Mac};
use md4::{Digest, Md4};
use md5::Md5;
use rc4::{Rc4, StreamCipher};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::{NegotiateFlags, message::NtlmV2Response, text};

/// A 16-byte key that is zeroized on drop.
pub(crate) type Key = Zeroizing<[u8; 16]>;

/// Computes NTOWFv1, the password hash that a domain stores (MS-NLMP §3.3.1).
pub(crate) fn nt_hash(password: &str) -> Key {
    let text = Zeroizing::new(text::utf16(password));
    Zeroizing::new(Md4::digest(text.as_slice()).into())
}

/// Computes HMAC-MD5 over the concatenation of `parts`.
pub(crate) fn hmac_md5(key: &[u8; 16], parts: &[&[u8]]) -> [u8; 16] {
    // HMAC pads the key with zeros to the hash's block size (RFC 2104 §2).
    let mut block = Zeroizing::new([0; 64]);
    let (start, _) = block.split_at_mut(16);
    start.copy_from_slice(key);
    let mut mac = Hmac::<Md5>::new(&(*block).into());
    parts.iter().for_each(|part| mac.update(part));
    mac.finalize().into_bytes().into()
}

pub(crate) fn md5(parts: &[&[u8]]) -> [u8; 16] {
    let mut digest = Md5::new();
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize().into()
}

/// Creates an RC4 cipher with a 16-byte key.
pub(crate) fn rc4(key: &[u8; 16]) -> Rc4 {
    // The RC4 key schedule repeats the key, so a doubled key is equivalent.
    let mut twice = Zeroizing::new([0; 32]);
    let (first, second) = twice.split_at_mut(16);
    first.copy_from_slice(key);
    second.copy_from_slice(key);
    Rc4::new(&(*twice).into())
}

/// Computes NTOWFv2, the user's response key (MS-NLMP §3.3.2).
pub(crate) fn response_key(nt_hash: &[u8; 16], user: &str, domain: &str) -> Key {
    let name = text::utf16(&text::upper(user));
    Zeroizing::new(hmac_md5(nt_hash, &[&name, &text::utf16(domain)]))
}

/// Verifies NTProofStr in constant time and returns the session base key if it is correct.
pub(crate) fn verify(
    response_key: &Key,
    challenge: &[u8; 8],
    response: &NtlmV2Response<'_>,
) -> Option<Key> {
    let proof = hmac_md5(response_key, &[challenge, response.temp]);
    let is_valid: bool = proof.ct_eq(response.proof).into();
    let key = Zeroizing::new(hmac_md5(response_key, &[response.proof]));
    is_valid.then_some(key)
}

/// Returns the ExportedSessionKey: the key chosen by the client, or the base key without key
/// exchange. Returns `None` if the message lacks a valid encrypted key.
pub(crate) fn exported_key(base: &Key, flags: NegotiateFlags, encrypted: &[u8]) -> Option<Key> {
    if !flags.has(NegotiateFlags::KEY_EXCHANGE) {
        return Some(base.clone());
    }
    let mut key = Zeroizing::new(<[u8; 16]>::try_from(encrypted).ok()?);
    rc4(base).apply_keystream(key.as_mut_slice());
    Some(key)
}

/// Verifies the MIC over the three messages, with the MIC field of the last one zeroed
/// (MS-NLMP §3.1.5.1.2).
pub(crate) fn verify_mic(key: &Key, messages: [&[u8]; 3], mic: &[u8; 16]) -> bool {
    let [negotiate, challenge, authenticate] = messages;
    let Some((before, rest)) = authenticate.split_at_checked(super::message::MIC.start) else {
        return false;
    };
    let Some((_, after)) = rest.split_at_checked(mic.len()) else { return false };
    hmac_md5(key, &[negotiate, challenge, before, &[0; 16], after]).ct_eq(mic).into()
}

/// Computes the expected MsvAvChannelBindings: the MD5 hash of the GSS-API channel bindings
/// structure without addresses (MS-NLMP §2.2.2.1, RFC 2744 §3.11).
pub(crate) fn channel_binding(end_point: &[u8]) -> [u8; 16] {
    const KIND: &[u8] = b"tls-server-end-point:";
    let length = u32::try_from(KIND.len() + end_point.len()).unwrap_or(u32::MAX);
    md5(&[&[0; 16], &length.to_le_bytes(), KIND, end_point])
}
