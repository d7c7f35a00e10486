//! Detects users whose account state the bind account may not read. Every Active Directory user has
//! `userAccountControl`, and a domain controller omits a forbidden attribute without an error.

use super::LdapEntry;
use crate::options::{EffectiveOptions, EntryRule, Field};

const ATTRIBUTE: &str = "useraccountcontrol";

/// Returns whether the mapping needs `userAccountControl` and the user's entry lacks it.
pub(crate) fn is_unreadable(entry: &LdapEntry, options: &EffectiveOptions) -> bool {
    let needs_attribute = |rule: &&str| {
        EntryRule::parse(rule).is_some_and(|rule| rule.attribute().eq_ignore_ascii_case(ATTRIBUTE))
    };
    entry.number(ATTRIBUTE).is_none()
        && options.attributes(Field::Disabled).iter().any(needs_attribute)
}

/// Counts the users whose account state is unreadable.
#[derive(Debug, Default)]
pub(crate) struct UnreadableStates {
    count: usize,
    /// The lowest DN, so that the message does not depend on the order of the entries.
    example: String,
}

impl UnreadableStates {
    pub(crate) fn add(&mut self, dn: &str) {
        if self.count == 0 || dn < self.example.as_str() {
            dn.clone_into(&mut self.example);
        }
        self.count += 1;
    }

    /// Describes the problem and its remedy, if any user is affected.
    pub(crate) fn problem(&self) -> Option<String> {
        let Self { count, example } = self;
        (*count > 0).then(|| {
            format!(
                "userAccountControl cannot be read for {count} of the users, such as {example}. \
                 They can sign in only with their password or Kerberos, and new users stay \
                 disabled. Add the bind account (after a join, the computer account of \
                 Posthouse) to the group Pre-Windows 2000 Compatible Access, or allow it to read \
                 all properties of these users."
            )
        })
    }
}
