//! A wrapper for the cleartext passwords in setup answers.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A password that `Debug` does not reveal.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Password(String);

impl Password {
    /// Wraps a password without validating it.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Generates a random password.
    pub fn generate() -> Self {
        Self(posthouse_auth::generate_password())
    }

    /// Returns the cleartext password.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Returns the reason why the password is unacceptable for anybody, if there is one.
    pub fn problem(&self) -> Option<&'static str> {
        self.problem_for("", "")
    }

    /// Works like [`Self::problem`] for a certain user of a mail domain.
    pub(crate) fn problem_for(&self, name: &str, domain: &str) -> Option<&'static str> {
        posthouse_auth::password_problem(&self.0, posthouse_auth::PasswordOwner { name, domain })
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_does_not_show_the_password() {
        assert!(!format!("{:?}", Password::new("canary-canary")).contains("canary"));
    }

    #[test]
    fn generated_passwords_are_valid_and_distinct() {
        let (a, b) = (Password::generate(), Password::generate());
        assert_eq!(a.problem(), None);
        assert_ne!(a, b);
    }

    #[test]
    fn short_overlong_and_nul_passwords_are_refused() {
        for text in ["", "123456789", "1234567890\0", &"x".repeat(1025)] {
            assert!(Password::new(text).problem().is_some(), "{text:?}");
        }
    }
}
