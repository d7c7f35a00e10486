//! The security layer negotiation that follows a GSSAPI context (RFC 4752 §3.1 and §3.2). The
//! server offers no layer, because TLS serves that purpose.

use crate::{AuthError, verify::password::text::MAX_NAME_LEN};

/// The server's offer: the "no security layer" bit and a maximum message size of zero.
pub(crate) const OFFER: [u8; 4] = [1, 0, 0, 0];

/// Checks the client's choice and returns the authorization identity, which may be empty. The
/// maximum message size is ignored, because it is irrelevant without a layer and clients send
/// arbitrary values.
pub(crate) fn parse_response(message: &[u8]) -> Result<&str, AuthError> {
    let malformed = |text: &str| AuthError::Malformed(text.to_owned());
    let Some((&[choice, _, _, _], authzid)) = message.split_first_chunk::<4>() else {
        return Err(malformed("the security layer response is too short"));
    };
    if choice != OFFER[0] {
        return Err(malformed("the client chose a security layer that was not offered"));
    }
    if authzid.len() > MAX_NAME_LEN {
        return Err(malformed("the authorization identity is too long"));
    }
    let authzid = std::str::from_utf8(authzid)
        .map_err(|_| malformed("the authorization identity is not UTF-8"))?;
    if authzid.contains('\0') {
        return Err(malformed("the authorization identity contains NUL"));
    }
    Ok(authzid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_security_layer_responses_rfc4752() {
        for (message, authzid) in [
            (&b"\x01\0\0\0"[..], Some("")),
            (b"\x01\0\0\0alice", Some("alice")),
            (b"\x01\x00\xff\xffalice@example.test", Some("alice@example.test")),
            (b"\x02\0\0\0alice", None),
            (b"\x03\0\0\0alice", None),
            (b"\x00\0\0\0alice", None),
            (b"\x01\0\0", None),
            (b"", None),
            (b"\x01\0\0\0al\0ice", None),
            (b"\x01\0\0\0\xff", None),
        ] {
            assert_eq!(parse_response(message).ok(), authzid, "{}", message.escape_ascii());
        }
    }
}
