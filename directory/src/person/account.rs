//! Access to the person of an account.

use crate::{Account, AccountKind, Person};

impl Account {
    /// Returns the personal details of a user or contact.
    pub fn person(&self) -> Option<&Person> {
        match &self.kind {
            AccountKind::User(user) => Some(&user.person),
            AccountKind::Contact(person) => Some(person),
            AccountKind::Group(_) | AccountKind::Alias(_) | AccountKind::Resource(_) => None,
        }
    }

    /// See [`Self::person`].
    pub fn person_mut(&mut self) -> Option<&mut Person> {
        match &mut self.kind {
            AccountKind::User(user) => Some(&mut user.person),
            AccountKind::Contact(person) => Some(person),
            AccountKind::Group(_) | AccountKind::Alias(_) | AccountKind::Resource(_) => None,
        }
    }
}
