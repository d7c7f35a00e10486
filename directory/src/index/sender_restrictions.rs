//! Enforces the restrictions on who may send mail to an account.

use std::collections::HashMap;

use super::Index;
use crate::{AccountId, SenderRestrictions, SourceAttributes};

impl Index {
    /// Returns the mail attributes that the account's source defines.
    pub(crate) fn source_attributes(&self, account: AccountId) -> Option<&SourceAttributes> {
        self.source_attributes.get(&account)
    }

    pub(crate) fn all_source_attributes(&self) -> &HashMap<AccountId, SourceAttributes> {
        &self.source_attributes
    }

    /// Returns the restrictions that an administrator set, if any.
    pub(crate) fn local_sender_restrictions(
        &self,
        account: AccountId,
    ) -> Option<SenderRestrictions> {
        self.get(account)
    }

    /// Returns the effective restrictions: the administrator's, or else the source's.
    pub(crate) fn sender_restrictions(&self, account: AccountId) -> SenderRestrictions {
        let from_source = || {
            self.source_attributes(account)
                .map(|from_source| from_source.sender_restrictions.clone())
        };
        self.local_sender_restrictions(account).or_else(from_source).unwrap_or_default()
    }

    fn accepts_sender(&self, account: AccountId, sender: Option<AccountId>) -> bool {
        let restrictions = self.sender_restrictions(account);
        if restrictions.is_unrestricted() {
            return true;
        }
        let Some(sender) = sender else {
            return !restrictions.authenticated_only && restrictions.only.is_none();
        };
        let groups = self.groups(sender);
        let is_among =
            |list: &[AccountId]| list.iter().any(|id| *id == sender || groups.contains(id));
        restrictions.only.is_none_or(|only| is_among(&only)) && !is_among(&restrictions.never)
    }

    /// See [`crate::Directory::restricted_recipient`].
    pub(crate) fn restricted_recipient(
        &self,
        address: &str,
        sender: Option<AccountId>,
    ) -> Option<AccountId> {
        let (domain, name) = self.effective_address(address)?;
        let aliases = self.aliases.get((domain, name.as_str()));
        if aliases.iter().any(|id| self.enabled_alias(*id).is_some()) {
            return None;
        }
        self.recipients(domain, &name).find(|id| !self.accepts_sender(*id, sender))
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        Change, SenderRestrictions, SourceAttributes,
        testing::{TestDirectory, alias, group, id, user},
    };

    fn is_restricted(fixture: &TestDirectory, address: &str, sender: Option<u128>) -> bool {
        fixture.shared.index.read().restricted_recipient(address, sender.map(id)).is_some()
    }

    #[test]
    fn group_enforces_sender_restrictions() {
        let mut fixture = TestDirectory::new();
        fixture.ok(Change::SetLevel(8));
        for account in [
            user(10, "anna", &[]),
            user(11, "bob", &[]),
            group(20, "Staff", &["staff"], &[10, 11, 21]),
            group(21, "Chiefs", &["chiefs"], &[10]),
            alias(30, "everybody", &["staff"]),
        ] {
            fixture.put(account);
        }
        let authenticated_only =
            SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() };
        let chiefs =
            SenderRestrictions { only: Some(vec![id(21)]), ..SenderRestrictions::default() };
        let nobody = SenderRestrictions { only: Some(vec![]), ..SenderRestrictions::default() };
        let not_bob = SenderRestrictions { never: vec![id(11)], ..SenderRestrictions::default() };
        // The expected results are for an unauthenticated sender, Anna and Bob.
        for (restrictions, expected) in [
            (SenderRestrictions::default(), [false, false, false]),
            (authenticated_only.clone(), [true, false, false]),
            (chiefs, [true, false, true]),
            (nobody, [true, true, true]),
            (not_bob, [false, false, true]),
        ] {
            fixture.ok(SourceAttributes {
                sender_restrictions: restrictions.clone(),
                ..SourceAttributes::default()
            }
            .set(id(20)));
            let got = [None, Some(10), Some(11)]
                .map(|from| is_restricted(&fixture, "staff@example.test", from));
            assert_eq!(got, expected, "{restrictions:?}");
        }
        fixture.ok(SourceAttributes {
            sender_restrictions: authenticated_only,
            ..SourceAttributes::default()
        }
        .set(id(20)));
        for (address, want) in [
            ("Staff+x@example.org", true),
            // An alias bypasses the restrictions of its target, because its creator chose to make
            // it reachable.
            ("everybody@example.test", false),
            ("chiefs@example.test", false),
            ("nobody@example.test", false),
            ("staff@elsewhere.test", false),
        ] {
            assert_eq!(is_restricted(&fixture, address, None), want, "{address}");
        }
        // Local restrictions override those of the source.
        fixture.ok(SenderRestrictions::set(id(20), Some(&SenderRestrictions::default())));
        assert!(!is_restricted(&fixture, "staff@example.test", None));
        fixture.ok(SenderRestrictions::set(id(20), None));
        assert!(is_restricted(&fixture, "staff@example.test", None));
        fixture.ok(Change::RemoveAccount(id(20)));
        assert!(fixture.shared.index.read().source_attributes(id(20)).is_none());
    }
}
