//! An SPNEGO client (RFC 4178, MS-SPNG) that offers NTLM as its only mechanism.

use anyhow::{Context, Result};

use super::{Ntlm, SaslClient};

const SPNEGO: &[u8] = b"\x06\x06\x2b\x06\x01\x05\x05\x02";
const NTLMSSP: &[u8] = b"\x06\x0a\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a";
const SIGNATURE: &[u8] = b"NTLMSSP\0";

/// The client side of one exchange.
pub struct Spnego(pub Ntlm);

impl SaslClient for Spnego {
    fn initial_response(&mut self) -> Result<Option<Vec<u8>>> {
        let token = self.0.initial_response()?.unwrap_or_default();
        let mechs = tlv(0xa0, &tlv(0x30, NTLMSSP));
        let init = tlv(0xa0, &tlv(0x30, &[mechs, tlv(0xa2, &tlv(0x04, &token))].concat()));
        Ok(Some(tlv(0x60, &[SPNEGO, &init].concat())))
    }

    fn respond(&mut self, challenge: &[u8]) -> Result<Vec<u8>> {
        let Some(at) = challenge.windows(SIGNATURE.len()).position(|bytes| bytes == SIGNATURE)
        else {
            // The server sent accept-completed, so the response is empty.
            return Ok(Vec::new());
        };
        let length = length_before(challenge, at).context("a token without length")?;
        let token = challenge.get(at..at + length).context("a short token")?;
        let response = self.0.respond(token)?;
        Ok(tlv(0xa1, &tlv(0x30, &tlv(0xa2, &tlv(0x04, &response)))))
    }
}

/// Returns the length of the octet string whose content starts at `at`.
fn length_before(bytes: &[u8], at: usize) -> Option<usize> {
    for width in 0..=2 {
        let tag = at.checked_sub(width + 2)?;
        let length = match (width, bytes.get(tag..at)?) {
            (0, [0x04, short]) if *short < 0x80 => usize::from(*short),
            (1, [0x04, 0x81, length]) => usize::from(*length),
            (2, [0x04, 0x82, high, low]) => usize::from(*high) << 8 | usize::from(*low),
            _ => continue,
        };
        return Some(length);
    }
    None
}

/// Encodes a DER element.
pub(super) fn tlv(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len();
    let head = match length {
        0..=0x7f => vec![tag, length as u8],
        0x80..=0xff => vec![tag, 0x81, length as u8],
        _ => vec![tag, 0x82, (length >> 8) as u8, length as u8],
    };
    [head, content.to_vec()].concat()
}
