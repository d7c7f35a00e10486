//! Validation and normalisation of the names and passwords that clients send.

use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use crate::AuthError;

/// The maximum length of a password, in bytes.
pub(crate) const MAX_PASSWORD_LEN: usize = 1024;
/// The maximum length of a name, in bytes.
pub(crate) const MAX_NAME_LEN: usize = 1024;

/// A password as the client sent it. It is zeroized on drop and never displayed.
#[derive(Clone)]
pub(crate) struct Password(Zeroizing<String>);

impl Password {
    /// Rejects a password that is too long, contains NUL or is empty. An LDAP bind with an empty
    /// password succeeds without authenticating (RFC 4513 §5.1.2).
    pub(crate) fn new(text: &str) -> Result<Self, AuthError> {
        if text.is_empty() {
            return Err(AuthError::WrongPassword);
        }
        if text.len() > MAX_PASSWORD_LEN {
            return Err(AuthError::Malformed("the password is too long".to_owned()));
        }
        if text.contains('\0') {
            return Err(AuthError::Malformed("the password contains NUL".to_owned()));
        }
        Ok(Self(Zeroizing::new(text.to_owned())))
    }

    /// Returns the unmodified password, which is the form sent to an external directory.
    pub(crate) fn as_sent(&self) -> &str {
        &self.0
    }

    /// Applies the OpaqueString profile (RFC 8265 §4.2), so that the same keystrokes give the same
    /// password on every system. Non-ASCII spaces become U+0020, and the result is normalised to
    /// NFC.
    pub(crate) fn prepared(&self) -> Zeroizing<String> {
        prepare(&self.0)
    }
}

/// See [`Password::prepared`].
pub(crate) fn prepare(text: &str) -> Zeroizing<String> {
    let space = |c: char| if c.is_whitespace() && !c.is_ascii() { ' ' } else { c };
    Zeroizing::new(text.chars().map(space).nfc().collect())
}

/// Rejects names that no directory can store.
pub(crate) fn check_name(name: &str) -> Result<(), AuthError> {
    if name.is_empty() || name.len() > MAX_NAME_LEN {
        return Err(AuthError::Malformed("the name is empty or too long".to_owned()));
    }
    if name.contains('\0') {
        return Err(AuthError::Malformed("the name contains NUL".to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_overlong_and_nul_passwords_are_rejected() {
        let long = "x".repeat(MAX_PASSWORD_LEN + 1);
        for (text, good) in [
            ("", false),
            ("a\0b", false),
            (long.as_str(), false),
            (&long[1..], true),
            ("pass word", true),
            ("пароль", true),
        ] {
            assert_eq!(Password::new(text).is_ok(), good, "{} bytes", text.len());
        }
    }

    #[test]
    fn equivalent_unicode_passwords_normalise_equally() {
        for (one, other, same) in [
            ("caf\u{e9}", "cafe\u{301}", true),
            ("a\u{a0}b", "a b", true),
            ("Secret", "secret", false),
            ("a\u{ff41}", "aa", false),
        ] {
            assert_eq!(prepare(one) == prepare(other), same, "{one:?} {other:?}");
        }
    }
}
