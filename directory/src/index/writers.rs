//! Enforces the restrictions on who may send mail to an account.

use std::collections::HashMap;

use super::Index;
use crate::{AccountId, FromSource, Space, Writers};

impl Index {
    /// Returns the mail attributes that the account's source defines.
    pub(crate) fn said(&self, account: AccountId) -> Option<&FromSource> {
        self.from_source.get(&account)
    }

    pub(crate) fn all_said(&self) -> &HashMap<AccountId, FromSource> {
        &self.from_source
    }

    /// Returns the restrictions that an administrator set, if any.
    pub(crate) fn own_writers(&self, account: AccountId) -> Option<Writers> {
        let text = self.document(Space::Writers, account.0.as_bytes())?;
        serde_json::from_str(&text).ok()
    }

    /// Returns the effective restrictions: the administrator's, or else the source's.
    pub(crate) fn writers(&self, account: AccountId) -> Writers {
        let said = || self.said(account).map(|said| said.writers.clone());
        self.own_writers(account).or_else(said).unwrap_or_default()
    }

    fn may_write(&self, account: AccountId, sender: Option<AccountId>) -> bool {
        let writers = self.writers(account);
        if writers.is_open() {
            return true;
        }
        let Some(sender) = sender else { return !writers.inside && writers.only.is_none() };
        let groups = self.groups(sender);
        let is_among =
            |list: &[AccountId]| list.iter().any(|id| *id == sender || groups.contains(id));
        writers.only.is_none_or(|only| is_among(&only)) && !is_among(&writers.never)
    }

    /// See [`crate::Directory::restricted_recipient`].
    pub(crate) fn closed_to(&self, address: &str, sender: Option<AccountId>) -> Option<AccountId> {
        let (domain, name) = self.meant_by(address)?;
        let aliases = self.aliases.get((domain, name.as_str()));
        if aliases.iter().any(|id| self.enabled_alias(*id).is_some()) {
            return None;
        }
        self.holders(domain, &name).find(|id| !self.may_write(*id, sender))
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        Change, FromSource, Writers,
        testing::{Lab, alias, group, id, user},
    };

    fn closed(lab: &Lab, address: &str, sender: Option<u128>) -> bool {
        lab.live.index.read().closed_to(address, sender.map(id)).is_some()
    }

    #[test]
    fn a_list_says_who_may_write_to_it() {
        let mut lab = Lab::new();
        lab.ok(Change::SetLevel(8));
        for account in [
            user(10, "anna", &[]),
            user(11, "bob", &[]),
            group(20, "Staff", &["staff"], &[10, 11, 21]),
            group(21, "Chiefs", &["chiefs"], &[10]),
            alias(30, "everybody", &["staff"]),
        ] {
            lab.put(account);
        }
        let inside = Writers { inside: true, ..Writers::default() };
        let chiefs = Writers { only: Some(vec![id(21)]), ..Writers::default() };
        let nobody = Writers { only: Some(vec![]), ..Writers::default() };
        let not_bob = Writers { never: vec![id(11)], ..Writers::default() };
        // The expected results are for an unauthenticated sender, Anna and Bob.
        for (writers, closed_to) in [
            (Writers::default(), [false, false, false]),
            (inside.clone(), [true, false, false]),
            (chiefs, [true, false, true]),
            (nobody, [true, true, true]),
            (not_bob, [false, false, true]),
        ] {
            lab.ok(FromSource { writers: writers.clone(), ..FromSource::default() }.set(id(20)));
            let got =
                [None, Some(10), Some(11)].map(|from| closed(&lab, "staff@example.test", from));
            assert_eq!(got, closed_to, "{writers:?}");
        }
        lab.ok(FromSource { writers: inside, ..FromSource::default() }.set(id(20)));
        for (address, want) in [
            ("Staff+x@example.org", true),
            // An alias bypasses the restrictions of its target, because its creator chose to make
            // it reachable.
            ("everybody@example.test", false),
            ("chiefs@example.test", false),
            ("nobody@example.test", false),
            ("staff@elsewhere.test", false),
        ] {
            assert_eq!(closed(&lab, address, None), want, "{address}");
        }
        // Local restrictions override those of the source.
        lab.ok(Writers::set(id(20), Some(&Writers::default())));
        assert!(!closed(&lab, "staff@example.test", None));
        lab.ok(Writers::set(id(20), None));
        assert!(closed(&lab, "staff@example.test", None));
        lab.ok(Change::RemoveAccount(id(20)));
        assert!(lab.live.index.read().said(id(20)).is_none());
    }
}
