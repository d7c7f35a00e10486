//! Enforces the restrictions on who may send mail to an account.

use std::collections::HashMap;

use super::Index;
use crate::{
    AccountId, DocumentSpace, SendAs, SenderIdentity, SenderRestrictions, SourceAttributes,
    UnreadableDocument,
};

impl Index {
    /// Returns the mail attributes that the account's source defines.
    pub(crate) fn source_attributes(&self, account: AccountId) -> Option<&SourceAttributes> {
        self.source_attributes.get(&account)
    }

    /// See [`SourceAttributes::without_mailbox`].
    pub(crate) fn is_without_mailbox(&self, account: AccountId) -> bool {
        self.source_attributes(account).is_some_and(|attributes| attributes.without_mailbox)
            && self.view(account).is_some_and(|account| account.raw_addresses.is_empty())
    }

    pub(crate) fn all_source_attributes(&self) -> &HashMap<AccountId, SourceAttributes> {
        &self.source_attributes
    }

    /// See [`crate::Directory::has_sender_restrictions`].
    pub(crate) fn has_sender_restrictions(&self) -> bool {
        let local = self.documents.get(&DocumentSpace::SenderRestrictions);
        local.is_some_and(|all| !all.is_empty()) || !self.restricted_by_source.is_empty()
    }

    /// Returns the restrictions that an administrator set, if any.
    pub(crate) fn local_sender_restrictions(
        &self,
        account: AccountId,
    ) -> Result<Option<SenderRestrictions>, UnreadableDocument> {
        self.get(account)
    }

    /// Returns the effective restrictions: the administrator's, or else the source's.
    pub(crate) fn sender_restrictions(
        &self,
        account: AccountId,
    ) -> Result<SenderRestrictions, UnreadableDocument> {
        if let Some(local) = self.local_sender_restrictions(account)? {
            return Ok(local);
        }
        match self.source_attributes(account) {
            Some(parsed) => Ok(parsed.sender_restrictions.clone()),
            // The document is absent or unreadable.
            None => self.get::<SourceAttributes>(account).map(|_| SenderRestrictions::default()),
        }
    }

    pub(crate) fn accepts_sender(
        &self,
        account: AccountId,
        sender: SenderIdentity<'_>,
    ) -> Result<bool, UnreadableDocument> {
        let restrictions = self.sender_restrictions(account)?;
        if restrictions.is_unrestricted() {
            return Ok(true);
        }
        let sender = match sender {
            SenderIdentity::User(user) => user,
            SenderIdentity::External(from) if restrictions.names_external(from) => return Ok(true),
            SenderIdentity::Report if self.can_be_sender(account)? => return Ok(true),
            SenderIdentity::External(_) | SenderIdentity::Anonymous | SenderIdentity::Report => {
                return Ok(!restrictions.authenticated_only && restrictions.only.is_none());
            }
        };
        let groups = self.groups(sender);
        let is_among =
            |list: &[AccountId]| list.iter().any(|id| *id == sender || groups.contains(id));
        Ok(restrictions.only.is_none_or(|only| is_among(&only)) && !is_among(&restrictions.never))
    }

    /// Returns whether mail can be sent from the account's address, so that reports must reach it.
    fn can_be_sender(&self, account: AccountId) -> Result<bool, UnreadableDocument> {
        let is_user = self.view(account).is_some_and(|account| account.user().is_some());
        Ok(is_user || self.get::<SendAs>(account)?.is_some_and(|right| right.members))
    }

    /// See [`crate::Directory::restricted_recipient`].
    pub(crate) fn restricted_recipient(
        &self,
        address: &str,
        sender: SenderIdentity<'_>,
    ) -> Result<Option<AccountId>, UnreadableDocument> {
        let Some((domain, name)) = self.effective_address(address) else { return Ok(None) };
        let aliases = self.aliases.get((domain, name.as_str()));
        if aliases.iter().any(|id| self.enabled_alias(*id).is_some()) {
            return Ok(None);
        }
        for id in self.recipients(domain, &name) {
            if !self.accepts_sender(id, sender)? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;

    use crate::{
        Change, DeliveryTarget, DocumentSpace, Forward, ForwardTo, SenderIdentity,
        SenderRestrictions, SourceAttributes, UnreadableDocument,
        testing::{OTHER, TestDirectory, alias, group, id, user},
    };

    fn is_restricted(fixture: &TestDirectory, address: &str, sender: Option<u128>) -> bool {
        fixture
            .shared
            .index
            .read()
            .restricted_recipient(address, sender.map(id).into())
            .unwrap()
            .is_some()
    }

    #[test]
    fn group_enforces_sender_restrictions() {
        let mut fixture = TestDirectory::new();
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
            let has_any = fixture.shared.index.read().has_sender_restrictions();
            assert_eq!(has_any, expected.contains(&true), "{restrictions:?}");
        }
        fixture.ok(SourceAttributes {
            sender_restrictions: authenticated_only,
            ..SourceAttributes::default()
        }
        .set(id(20)));
        for (address, want) in [
            ("Staff+x@example.org", true),
            // The targets of an alias are checked by `resolve_for`.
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

    #[test]
    fn restriction_holds_on_every_route() {
        let mut fixture = TestDirectory::new();
        for account in [
            user(10, "anna", &[]),
            user(11, "bob", &[]),
            user(12, "carl", &[]),
            group(20, "Board", &["board"], &[10]),
            group(21, "Staff", &["staff"], &[11, 20]),
            alias(30, "chiefs", &["board"]),
            alias(31, "abuse", &["board"]),
            alias(32, "boss", &["anna"]),
        ] {
            fixture.put(account);
        }
        let forward = Some(Forward { to: ForwardTo::Account(id(20)), copy: false });
        fixture.ok(SourceAttributes { forward, ..SourceAttributes::default() }.set(id(12)));
        let shared = fixture.shared.clone();
        let reaches = |name: &str, sender: SenderIdentity<'_>, mailbox: u128| {
            let address = format!("{name}@example.test");
            let found = shared.index.read().resolve_for(&address, sender, Timestamp(0)).unwrap();
            found.targets.contains(&DeliveryTarget::Mailbox(id(mailbox)))
        };
        let only_anna =
            SenderRestrictions { only: Some(vec![id(10)]), ..SenderRestrictions::default() };
        let (anna, bob) = (SenderIdentity::User(id(10)), SenderIdentity::User(id(11)));
        for closed in [20, 10] {
            fixture.ok(SenderRestrictions::set(id(closed), Some(&only_anna)));
            for name in ["board", "staff", "chiefs", "abuse", "carl"] {
                assert!(reaches(name, anna, 10), "{closed} {name}");
                assert!(!reaches(name, bob, 10), "{closed} {name}");
                assert!(!reaches(name, SenderIdentity::Anonymous, 10), "{closed} {name}");
                assert_eq!(reaches(name, SenderIdentity::Report, 10), closed == 10, "{name}");
            }
            assert_eq!(reaches("boss", bob, 10), closed == 20);
            assert!(reaches("staff", bob, 11), "the other members get the message");
            assert!(reaches("carl", bob, 12), "a refused forward leaves the mail in its mailbox");
            fixture.ok(SenderRestrictions::set(id(closed), None));
        }
    }

    #[test]
    fn unreadable_restrictions_are_reported_until_they_are_replaced() {
        for space in [DocumentSpace::SenderRestrictions, DocumentSpace::SourceAttributes] {
            let mut fixture = TestDirectory::new();
            fixture.put(group(20, "Staff", &["staff"], &[]));
            let shared = fixture.shared.clone();
            let reported = || {
                let index = shared.index.read();
                shared.unreadable.current(|space, key| index.document(space, key))
            };
            let key = id(20).0.as_bytes().to_vec();
            let put = |text: &str| Change::PutDocument {
                space,
                key: key.clone(),
                value: Some(text.to_owned()),
            };
            fixture.ok(put(r#""a secret""#));
            assert!(shared.index.read().has_sender_restrictions());

            let error = shared
                .index
                .read()
                .restricted_recipient("staff@example.test", None.into())
                .unwrap_err();
            assert_eq!(error, UnreadableDocument { space, key: key.clone() });
            let message = error.to_string();
            assert!(
                message.contains(&id(20).0.to_string()) && !message.contains("secret"),
                "{message}"
            );
            // The removal of a domain rebuilds the index.
            fixture.ok(Change::RemoveDomain(OTHER));
            assert_eq!(reported(), [error]);

            fixture.ok(put("{}"));
            assert!(reported().is_empty());
            assert!(!is_restricted(&fixture, "staff@example.test", None));
        }
    }
}
