//! HTTP Basic authentication (RFC 7617), which sends a name and password with each request.

use crate::{
    AuthError,
    verify::password::text::{MAX_NAME_LEN, MAX_PASSWORD_LEN},
};

/// Parses `user-id:password` in UTF-8 (RFC 7617 §2). The password may contain colons, but the name
/// may not.
pub(crate) fn parse(input: &[u8]) -> Result<(&str, &str), AuthError> {
    let malformed = |text: &str| AuthError::Malformed(text.to_owned());
    if input.len() > MAX_NAME_LEN + MAX_PASSWORD_LEN + 1 {
        return Err(malformed("the user name and password are too long"));
    }
    let text =
        std::str::from_utf8(input).map_err(|_| malformed("the Basic credentials are not UTF-8"))?;
    text.split_once(':').ok_or_else(|| malformed("the Basic credentials contain no colon"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_id_ends_at_first_colon_rfc7617() {
        let long = [b"u:".as_slice(), &[b'x'; 4_000]].concat();
        for (input, parsed) in [
            (&b"Aladdin:open sesame"[..], Some(("Aladdin", "open sesame"))),
            (b"test:123\xc2\xa3", Some(("test", "123£"))),
            (b"a:b:c", Some(("a", "b:c"))),
            (b":", Some(("", ""))),
            (b"", None),
            (b"anna", None),
            (b"anna:\xa3", None),
            (&long, None),
        ] {
            assert_eq!(parse(input).ok(), parsed, "{}", input.escape_ascii());
        }
    }
}
