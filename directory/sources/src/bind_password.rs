//! The passwords with which an account binds to a directory.

use zeroize::Zeroizing;

/// A bind account's password, followed by others that a domain controller may have instead. After a
/// computer account's password has changed, a controller keeps the previous one until it has
/// replicated, and does not ask the PDC emulator as it does for users.
#[derive(Clone)]
pub struct BindPassword(Vec<Zeroizing<String>>);

impl BindPassword {
    /// Adds a password that is tried if a controller rejects the earlier ones.
    #[must_use]
    pub fn or(mut self, password: &str) -> Self {
        self.0.push(Zeroizing::new(password.to_owned()));
        self
    }

    pub(crate) fn candidates(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|password| password.as_str())
    }
}

impl From<&str> for BindPassword {
    fn from(password: &str) -> Self {
        Self(Vec::new()).or(password)
    }
}

impl From<&BindPassword> for BindPassword {
    fn from(password: &BindPassword) -> Self {
        password.clone()
    }
}
