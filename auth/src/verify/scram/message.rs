//! Parses and encodes SCRAM messages (RFC 5802 §7). This module makes no policy decisions.

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{AuthError, verify::password::text::MAX_NAME_LEN};

/// The maximum length of a client message, which allows for two names, a nonce and channel binding
/// data.
const MAX_MESSAGE_LEN: usize = 4 * 1024;
/// The maximum length of a client nonce.
const MAX_NONCE_LEN: usize = 256;
/// The length of a SHA-256 hash, and thus of a proof, in octets.
pub(crate) const HASH_LEN: usize = 32;

/// The client's channel binding flag (gs2-cbind-flag).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CbindFlag<'a> {
    /// `n`: the client does not support channel binding.
    Unsupported,
    /// `y`: the client supports channel binding but believes that the server does not.
    Unused,
    /// `p=`: the client uses this channel binding type.
    Used(&'a str),
}

/// A parsed client-first-message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClientFirst<'a> {
    pub(crate) flag: CbindFlag<'a>,
    /// The authorization identity. It is empty if the client acts as itself.
    pub(crate) authzid: String,
    pub(crate) name: String,
    pub(crate) nonce: &'a str,
    /// The flag and authzid as sent, including the trailing comma.
    pub(crate) gs2_header: &'a str,
    /// The client-first-message-bare.
    pub(crate) bare: &'a str,
}

/// A parsed client-final-message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClientFinal<'a> {
    /// The gs2-header followed by the channel binding data.
    pub(crate) binding: Vec<u8>,
    pub(crate) nonce: &'a str,
    pub(crate) proof: [u8; HASH_LEN],
    /// The client-final-message-without-proof.
    pub(crate) without_proof: &'a str,
}

pub(crate) fn client_first(input: &[u8]) -> Result<ClientFirst<'_>, AuthError> {
    let text = text(input)?;
    let mut parts = text.splitn(3, ',');
    let (flag, authzid, bare) = (parts.next(), parts.next(), parts.next());
    let (Some(flag), Some(authzid), Some(bare)) = (flag, authzid, bare) else {
        return Err(malformed("the SCRAM message is truncated"));
    };
    let gs2_header = text.get(..text.len() - bare.len()).unwrap_or_default();
    let flag = match (flag, flag.strip_prefix("p=")) {
        ("n", _) => CbindFlag::Unsupported,
        ("y", _) => CbindFlag::Unused,
        (_, Some(name)) if is_binding_name(name) => CbindFlag::Used(name),
        _ => return Err(malformed("the SCRAM message has no channel binding flag")),
    };
    let authzid = match authzid {
        "" => String::new(),
        named => saslname(attribute(named, 'a')?)?,
    };
    let mut attributes = bare.split(',');
    // A mandatory extension would come first (§5.1). None is supported, so such a message fails
    // here.
    let name = saslname(attribute(attributes.next().unwrap_or_default(), 'n')?)?;
    let nonce = attribute(attributes.next().unwrap_or_default(), 'r')?;
    if nonce.is_empty() || nonce.len() > MAX_NONCE_LEN || !is_printable(nonce) {
        return Err(malformed("the client's nonce is empty, too long or not printable"));
    }
    Ok(ClientFirst { flag, authzid, name, nonce, gs2_header, bare })
}

pub(crate) fn client_final(input: &[u8]) -> Result<ClientFinal<'_>, AuthError> {
    let text = text(input)?;
    let (without_proof, proof) =
        text.rsplit_once(",p=").ok_or_else(|| malformed("the SCRAM message has no proof"))?;
    let mut attributes = without_proof.split(',');
    let binding = attribute(attributes.next().unwrap_or_default(), 'c')?;
    let nonce = attribute(attributes.next().unwrap_or_default(), 'r')?;
    let decoded = |text: &str| STANDARD.decode(text).ok();
    let binding = decoded(binding).ok_or_else(|| malformed("c= is not base64"))?;
    let proof = decoded(proof).and_then(|proof| proof.try_into().ok());
    let proof = proof.ok_or_else(|| malformed("the proof is not a hash in base64"))?;
    Ok(ClientFinal { binding, nonce, proof, without_proof })
}

/// Encodes a server-first-message.
pub(crate) fn server_first(nonce: &str, salt: &[u8], iterations: u32) -> String {
    format!("r={nonce},s={},i={iterations}", STANDARD.encode(salt))
}

/// Encodes a server-final-message.
pub(crate) fn server_final(signature: &[u8]) -> Vec<u8> {
    format!("v={}", STANDARD.encode(signature)).into_bytes()
}

fn text(input: &[u8]) -> Result<&str, AuthError> {
    if input.len() > MAX_MESSAGE_LEN {
        return Err(malformed("the SCRAM message is too long"));
    }
    let text =
        std::str::from_utf8(input).map_err(|_| malformed("the SCRAM message is not UTF-8"))?;
    if text.contains('\0') {
        return Err(malformed("the SCRAM message contains NUL"));
    }
    Ok(text)
}

/// Returns the value of `letter=value`.
fn attribute(text: &str, letter: char) -> Result<&str, AuthError> {
    text.strip_prefix(letter)
        .and_then(|rest| rest.strip_prefix('='))
        .ok_or_else(|| malformed("a SCRAM attribute is missing or out of order"))
}

/// Decodes `=2C` and `=3D`. Any other use of `=` is an error.
fn saslname(text: &str) -> Result<String, AuthError> {
    if text.is_empty() || text.len() > MAX_NAME_LEN {
        return Err(malformed("the name is empty or too long"));
    }
    let mut out = String::with_capacity(text.len());
    let mut pieces = text.split('=');
    out.push_str(pieces.next().unwrap_or_default());
    for piece in pieces {
        let (character, rest) = match (piece.strip_prefix("2C"), piece.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            _ => return Err(malformed("the name contains an unescaped =")),
        };
        out.push(character);
        out.push_str(rest);
    }
    Ok(out)
}

/// Returns whether `name` is a valid cb-name.
fn is_binding_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-'))
}

fn is_printable(nonce: &str) -> bool {
    nonce.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
}

fn malformed(text: &str) -> AuthError {
    AuthError::Malformed(text.to_owned())
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn parses_client_first_messages_rfc5802() {
        let (longest, long) = ("r".repeat(MAX_NONCE_LEN), "r".repeat(MAX_NONCE_LEN + 1));
        let with_nonce = |nonce: &str| format!("n,,n=anna,r={nonce}");
        for (input, expected) in [
            ("n,,n=user,r=rOprNGfwEbeRWgbNEkqO", Some((CbindFlag::Unsupported, "", "user", "n,,"))),
            ("y,,n=user,r=abc", Some((CbindFlag::Unused, "", "user", "y,,"))),
            (
                "p=tls-exporter,a=boss,n=user,r=abc",
                Some((CbindFlag::Used("tls-exporter"), "boss", "user", "p=tls-exporter,a=boss,")),
            ),
            (
                "n,,n=a=2Cb=3Dc,r=abc,x=extension",
                Some((CbindFlag::Unsupported, "", "a,b=c", "n,,")),
            ),
            ("n,,n=j\u{fc}rgen,r=abc", Some((CbindFlag::Unsupported, "", "j\u{fc}rgen", "n,,"))),
            (&with_nonce(&longest), Some((CbindFlag::Unsupported, "", "anna", "n,,"))),
            (&with_nonce(&long), None),
            ("", None),
            ("n", None),
            ("n,", None),
            ("n,,", None),
            ("n,,n=user", None),
            ("n,,n=user,r=", None),
            ("n,,n=user,r=a\u{7f}", None),
            ("n,,n=,r=abc", None),
            ("n,,n=a=b,r=abc", None),
            ("n,,n=a=,r=abc", None),
            ("n,,r=abc,n=user", None),
            ("n,,m=must,n=user,r=abc", None),
            ("n,boss,n=user,r=abc", None),
            ("p=,,n=user,r=abc", None),
            ("p=tls unique,,n=user,r=abc", None),
            ("x,,n=user,r=abc", None),
            ("n,,n=us\0er,r=abc", None),
        ] {
            let got = client_first(input.as_bytes());
            let got = got.as_ref().ok().map(|m| (m.flag, &*m.authzid, &*m.name, m.gs2_header));
            assert_eq!(got, expected, "{input}");
        }
    }

    #[test]
    fn parses_client_final_messages_rfc5802() {
        let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let message = |front: &str, proof: &str| format!("{front},p={proof}");
        for (input, good) in [
            (message("c=biws,r=abc", proof), true),
            (message("c=biws,r=abc,x=extension", proof), true),
            (message("c=biws", proof), false),
            (message("r=abc,c=biws", proof), false),
            (message("c=!,r=abc", proof), false),
            (message("c=biws,r=abc", "dHzbZapW"), false),
            (message("c=biws,r=abc", ""), false),
            ("c=biws,r=abc".to_owned(), false),
            (String::new(), false),
        ] {
            assert_eq!(client_final(input.as_bytes()).is_ok(), good, "{input}");
        }
    }

    #[test]
    fn mutated_messages_never_panic() {
        let mut random = StdRng::seed_from_u64(5802);
        let seeds = [
            "p=tls-exporter,a=boss,n=a=2Cb,r=rOprNGfwEbeRWgbNEkqO,x=y".to_owned(),
            "c=biws,r=abc,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=".to_owned(),
        ];
        let mut read = 0;
        for round in 0..50_000 {
            let mut bytes = seeds[round % seeds.len()].clone().into_bytes();
            for _ in 0..random.random_range(1..3) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..3) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, b",=npyracmx"[random.random_range(0..10)]),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            if let Ok(first) = client_first(&bytes) {
                let sent = [first.gs2_header, first.bare].concat();
                assert_eq!(sent.as_bytes(), bytes, "what is signed is what was sent");
                read += 1;
            }
            if let Ok(last) = client_final(&bytes) {
                assert!(bytes.starts_with(last.without_proof.as_bytes()));
                read += 1;
            }
        }
        assert!(read > 1_000, "{read}");
    }
}
