//! The LDAP password policy control, in which a server reports why it rejected a password or
//! when it expires (draft-behera-ldap-password-policy §6). OpenLDAP gives the cause nowhere else.

use std::time::Duration;

use ldap3::controls::{Control, RawControl};
use posthouse_net::der::{Reader, SEQUENCE};

use crate::AuthError;

/// The OID of both the request control and the response control.
const OID: &str = "1.3.6.1.4.1.42.2.27.8.5.1";
/// The tag of `error [1] ENUMERATED`.
const ERROR_TAG: u8 = 0x81;
/// The tags of `warning [0] CHOICE` and of its `timeBeforeExpiration [0] INTEGER`.
const WARNING_TAG: u8 = 0xa0;
const EXPIRATION_TAG: u8 = 0x80;

/// Returns the request control. It is not critical, so servers that do not support it ignore it.
pub(super) fn request() -> RawControl {
    RawControl { ctype: OID.to_owned(), crit: false, val: None }
}

/// Returns the error reported in the response control, if any.
pub(super) fn parse_response(controls: &[Control]) -> Option<AuthError> {
    let &[error] = field(controls, ERROR_TAG)? else { return None };
    match error {
        0 | 2 => Some(AuthError::PasswordExpired),
        1 => Some(AuthError::LockedOut("in the directory".to_owned())),
        _ => None,
    }
}

/// Returns the time until the password expires, if the server warns of it.
pub(super) fn parse_warning(controls: &[Control]) -> Option<Duration> {
    let seconds = Reader(field(controls, WARNING_TAG)?).only(EXPIRATION_TAG)?;
    let value = || seconds.iter().fold(0, |value, byte| (value << 8) | u64::from(*byte));
    (1..=4).contains(&seconds.len()).then(|| Duration::from_secs(value()))
}

/// Extracts a field from `SEQUENCE { warning [0] CHOICE OPTIONAL, error [1] ENUMERATED OPTIONAL }`.
fn field(controls: &[Control], wanted: u8) -> Option<&[u8]> {
    let Control(_, raw) = controls.iter().find(|Control(_, raw)| raw.ctype == OID)?;
    let mut fields = Reader(Reader(raw.val.as_deref()?).only(SEQUENCE)?);
    std::iter::from_fn(|| fields.any()).find(|field| field.tag == wanted).map(|field| field.content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_gives_the_seconds_until_the_expiry() {
        for (value, want) in [
            (&[0x30, 5, 0xa0, 3, 0x80, 1, 5][..], Some(5)),
            (&[0x30, 7, 0xa0, 5, 0x80, 3, 1, 0x51, 0x80], Some(86_400)),
            // This warning counts the remaining grace logins.
            (&[0x30, 5, 0xa0, 3, 0x81, 1, 5], None),
            (&[0x30, 5, 0xa0, 3, 0x80, 2, 5], None),
            (&[0x30, 4, 0xa0, 2, 0x80, 0], None),
            (&[0x30, 3, 0x81, 1, 0], None),
        ] {
            let raw = RawControl { ctype: OID.into(), crit: false, val: Some(value.to_vec()) };
            assert_eq!(parse_warning(&[Control(None, raw)]), want.map(Duration::from_secs));
        }
    }

    #[test]
    fn policy_error_is_parsed_and_malformed_value_ignored() {
        for (value, want) in [
            (&[0x30, 3, 0x81, 1, 1][..], Some("locked_out")),
            (&[0x30, 3, 0x81, 1, 0], Some("password_expired")),
            (&[0x30, 3, 0x81, 1, 2], Some("password_expired")),
            // A warning precedes the error.
            (&[0x30, 8, 0xa0, 3, 0x81, 1, 5, 0x81, 1, 1], Some("locked_out")),
            (&[0x30, 5, 0xa0, 3, 0x80, 1, 5], None),
            (&[0x30, 3, 0x81, 1, 7], None),
            (&[0x30, 0], None),
            (&[0x30, 9, 0x81, 1, 1], None),
            (&[0x30, 3, 0x81, 9, 1], None),
            (&[0x30], None),
            (&[], None),
        ] {
            let raw = RawControl { ctype: OID.into(), crit: false, val: Some(value.to_vec()) };
            let told = parse_response(&[Control(None, raw)]);
            assert_eq!(told.as_ref().map(AuthError::label), want, "{value:?}");
        }
    }
}
