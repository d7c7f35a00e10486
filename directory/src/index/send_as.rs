//! Decides which addresses a user may send as.

use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;

use super::Index;
use crate::{AccountId, AccountKindView, AccountStateView, AccountView, DomainId, SendAs};

/// Returns the key that selects the aliases that may lead to an address. It omits the domain, which
/// has several names, and a `+` subaddress.
pub(super) fn target_key(address: &str) -> String {
    address.split(['@', '+']).next().unwrap_or_default().to_lowercase()
}

impl Index {
    /// Returns the Send As permission of a group. An unreadable permission grants nothing.
    pub(crate) fn send_as(&self, group: AccountId) -> SendAs {
        self.get(group).ok().flatten().unwrap_or_default()
    }

    /// See [`crate::Directory::is_address_of`].
    pub(crate) fn is_address_of(&self, user: AccountId, address: &str) -> bool {
        let found = self
            .effective_address(address)
            .and_then(|(domain, name)| self.user_by_address(domain, &name));
        found.is_some_and(|account| account.id == user)
    }

    /// See [`crate::Directory::may_send_as`].
    pub(crate) fn may_send_as(&self, user: AccountId, address: &str, now: Timestamp) -> bool {
        let Some((domain, name)) = self.effective_address(address) else { return false };
        if self.user_by_address(domain, &name).is_some_and(|account| account.id == user) {
            return true;
        }
        match self.recipients(domain, &name).next().is_none() {
            true => self.sole_alias_target(domain, &name, now) == Some(user),
            false => {
                let groups = self.member_groups_at(user, domain, &name);
                groups.iter().any(|group| self.send_as(group.id).members)
            }
        }
    }

    /// See [`crate::Directory::sends_for`].
    pub(crate) fn sends_for(
        &self,
        user: AccountId,
        address: &str,
        now: Timestamp,
    ) -> Option<AccountId> {
        let (domain, name) = self.effective_address(address)?;
        let owner = match self.recipients(domain, &name).next() {
            Some(_) => self.user_by_address(domain, &name)?.id,
            None => self.sole_alias_target(domain, &name, now)?,
        };
        self.acts_for(user, owner, now).then_some(owner)
    }

    /// See [`crate::Directory::own_addresses`].
    pub(crate) fn own_addresses(&self, user: AccountId, now: Timestamp) -> Vec<String> {
        let Some(account) = self.view(user) else { return Vec::new() };
        let mut aliases = self.aliases_of(user, now);
        // An alias that redirects the mail of another user or of a group does not own the address.
        aliases.retain(|alias| {
            self.may_send_as(user, alias, now)
                && self.group_to_send_as(user, alias).is_none()
                && !account.addresses().any(|own| own.eq_ignore_ascii_case(alias))
        });
        account.addresses().map(str::to_owned).chain(aliases).collect()
    }

    /// Returns the addresses of the non-wildcard aliases that expand only to `user`.
    fn aliases_of(&self, user: AccountId, now: Timestamp) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let Some(account) = self.view(user) else { return found };
        let mut keys: BTreeSet<String> =
            account.addresses().chain([account.name]).map(target_key).collect();
        while let Some(key) = keys.pop_first() {
            for alias in
                self.aliases_by_target.get(key).iter().filter_map(|id| self.enabled_alias(*id))
            {
                if self.follow_aliases(alias.domain, alias.name, now) == Some(user)
                    && let Some(domain) = self.domain(alias.domain)
                    && found.insert(format!("{}@{}", alias.name, domain.name))
                {
                    keys.insert(target_key(alias.name));
                }
            }
        }
        found
    }

    /// See [`crate::Directory::group_to_send_as`].
    pub(crate) fn group_to_send_as(&self, user: AccountId, address: &str) -> Option<String> {
        let (domain, name) = self.effective_address(address)?;
        self.member_groups_at(user, domain, &name).first().map(|group| group.name.to_owned())
    }

    /// Returns the groups that have this address and contain `user`. The result is empty if an
    /// account other than a group also has the address.
    fn member_groups_at(
        &self,
        user: AccountId,
        domain: DomainId,
        name: &str,
    ) -> Vec<AccountView<'_>> {
        let holders = self.recipients(domain, name).filter_map(|id| self.view(id));
        let mut holders: Vec<_> = holders.collect();
        if !holders.iter().all(|holder| matches!(holder.kind, AccountKindView::Group(_))) {
            return Vec::new();
        }
        let groups = self.groups(user);
        holders
            .retain(|group| group.state == AccountStateView::Enabled && groups.contains(&group.id));
        holders
    }

    /// Returns the user who receives all mail for an exact alias through aliases alone. A path
    /// through a group does not count, because its members can change, and neither does a leaver's
    /// forward.
    fn sole_alias_target(&self, domain: DomainId, name: &str, now: Timestamp) -> Option<AccountId> {
        self.aliases.get((domain, name)).iter().find_map(|id| self.enabled_alias(*id))?;
        self.follow_aliases(domain, name, now)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        AccountState, Change, SendAs, SettingChange, key,
        testing::{DOMAIN, NOW, OTHER, TestDirectory, admin, alias, group, id, user},
    };

    fn set_separator(fixture: &mut TestDirectory, separator: &str) {
        let value = Some(format!("{separator:?}"));
        fixture.ok(Change::Set(SettingChange { name: key::SUBADDRESS_SEPARATOR.into(), value }));
    }

    fn may_send(fixture: &TestDirectory, user: u128, address: &str) -> bool {
        fixture.shared.index.read().may_send_as(id(user), address, NOW)
    }

    /// Creates Anna, Bob and Carl. Anna and Bob are in `team`, which is nested in a group that
    /// shares the address `carl` with Carl, as the previous release permitted.
    fn fixture() -> TestDirectory {
        let mut fixture = TestDirectory::at_previous_level();
        for account in [
            user(10, "anna", &["a-b"]),
            user(11, "bob", &["bob+own@example.test"]),
            user(12, "carl", &[]),
            admin(13, "root"),
            group(20, "Team", &["team"], &[10, 11]),
            group(21, "Outer", &["outer", "carl"], &[20]),
            alias(30, "sales", &["anna"]),
            alias(31, "both", &["anna", "bob"]),
            alias(32, "crew", &["team"]),
            alias(33, "anna+news", &["root"]),
            alias(34, "x*", &["bob"]),
            alias(35, "friend", &["pal@remote.test"]),
        ] {
            fixture.put(account);
        }
        fixture
    }

    #[test]
    fn subaddress_detail_is_ignored_unless_exact_address_exists() {
        let mut fixture = fixture();
        for (address, want) in [
            ("anna+shop@example.test", &["anna"][..]),
            ("Anna+Shop+2@Example.org", &["anna"]),
            ("anna+@example.test", &["anna"]),
            ("anna+news@example.test", &["root"]),
            ("anna+news+1@example.test", &["root"]),
            ("bob+own@example.test", &["bob"]),
            ("team+x@example.test", &["anna", "bob"]),
            ("sales+x@example.test", &["anna"]),
            ("friend+x@example.test", &["pal@remote.test"]),
            ("abuse+x@example.test", &["root"]),
            ("anna-shop@example.test", &[]),
            ("nobody+x@example.test", &[]),
            ("+anna@example.test", &[]),
            ("anna+x@other.test", &[]),
            ("pal+x@remote.test", &["pal+x@remote.test"]),
            ("x1+y@example.test", &["bob"]),
        ] {
            assert_eq!(fixture.targets(address), want, "{address}");
        }
        fixture.put(alias(36, "*", &["bob"]));
        assert_eq!(fixture.targets("anna+shop@example.test"), ["anna"], "before the catch-all");
        set_separator(&mut fixture, "-");
        for (address, want) in [
            ("anna-shop@example.test", "anna"),
            ("a-b-c@example.test", "anna"),
            ("anna+shop@example.test", "bob"),
        ] {
            assert_eq!(fixture.targets(address), [want], "{address}");
        }
        set_separator(&mut fixture, "");
        assert_eq!(fixture.targets("anna-shop@example.test"), ["bob"]);
        let bad =
            SettingChange { name: key::SUBADDRESS_SEPARATOR.into(), value: Some("\"x\"".into()) };
        let refused = fixture.run(Change::Set(bad)).unwrap_err().to_string();
        assert!(refused.starts_with("smtp.subaddress_sign must be one of \"+\""), "{refused}");
    }

    #[test]
    fn own_addresses_end_with_the_aliases_that_belong_to_nobody_else() {
        let mut fixture = fixture();
        fixture.put(alias(36, "orders", &["sales"]));
        for (number, name) in [(37, "carl"), (38, "outer"), (39, "a-b"), (40, "y*")] {
            fixture.put(alias(number, name, &["anna"]));
        }
        let index = fixture.shared.index.read();
        let account = index.view(id(10)).unwrap();
        let aliases = ["orders@example.test", "sales@example.test"];
        let expected: Vec<_> = account.addresses().chain(aliases).collect();
        assert_eq!(index.own_addresses(id(10), NOW), expected);
    }

    #[test]
    fn alias_to_own_subaddress_does_not_loop() {
        let mut fixture = fixture();
        fixture.put(alias(36, "bob", &["bob+1@example.test", "anna"]));
        assert_eq!(fixture.targets("bob@example.test"), ["anna", "bob"]);
        let found = fixture.shared.index.read().resolve("anna+shop@example.test", NOW);
        let steps: Vec<_> = found.steps.iter().map(|step| step.found.as_str()).collect();
        let first = "no exact match; subaddress of anna with the separator +";
        assert_eq!(steps, [first, "user anna"]);
    }

    #[test]
    fn user_may_send_as_address_that_resolves_only_to_them() {
        let fixture = fixture();
        for (user, address, want) in [
            (10, "anna+shop@example.test", true),
            (11, "anna+shop@example.test", false),
            (10, "anna+news@example.test", false), // This exact address belongs to another account.
            (10, "sales@example.test", true),
            (10, "sales+x@example.org", true),
            (11, "sales@example.test", false),
            (10, "both@example.test", false),
            (11, "x1@example.test", false), // A wildcard alias covers too many addresses.
            (11, "abuse@example.test", false),
            (10, "team@example.test", false),
            (10, "crew@example.test", false),
        ] {
            assert_eq!(may_send(&fixture, user, address), want, "{user} {address}");
        }
    }

    #[test]
    fn receiving_another_users_mail_does_not_grant_send_as() {
        let mut fixture = fixture();
        fixture.put(alias(36, "carl", &["anna"]));
        assert_eq!(fixture.targets("carl@example.test"), ["anna"]);
        assert!(
            !may_send(&fixture, 10, "carl@example.test")
                && may_send(&fixture, 12, "carl@example.test")
        );
        let mut gone = user(14, "dora", &[]);
        gone.state = AccountState::Disabled("gone".into());
        fixture.put(gone);
        fixture.put(alias(37, "d.smith", &["dora"]));
        fixture.ok(crate::LeaverMail::set(
            id(14),
            Some(&crate::LeaverMail::Forward { to: "anna".into(), copy: false }),
        ));
        assert_eq!(fixture.targets("d.smith@example.test"), ["anna"]);
        assert!(!may_send(&fixture, 10, "d.smith@example.test"));
    }

    #[test]
    fn members_may_send_as_group_when_granted() {
        let mut fixture = fixture();
        let named = |fixture: &TestDirectory, user, address| {
            fixture.shared.index.read().group_to_send_as(id(user), address)
        };
        assert_eq!(named(&fixture, 10, "team@example.test").as_deref(), Some("team"));
        assert_eq!(named(&fixture, 12, "team@example.test"), None);
        for group in [20, 21] {
            fixture.ok(SendAs { members: true }.set(id(group)));
        }
        for (user, address, want) in [
            (10, "team@example.test", true),
            (10, "team+x@example.org", true),
            (12, "team@example.test", false),
            (11, "outer@example.test", true),
            (11, "carl@example.test", false), // The address belongs to a group, but also to Carl.
            (10, "crew@example.test", false),
        ] {
            assert_eq!(may_send(&fixture, user, address), want, "{user} {address}");
        }
        fixture.ok(SendAs::default().set(id(20)));
        assert!(!may_send(&fixture, 10, "team@example.test"));
        fixture.ok(Change::RemoveAccount(id(21)));
        assert_eq!(fixture.shared.index.read().send_as(id(21)), SendAs::default());
    }

    #[test]
    fn unassigned_role_addresses_reach_administrators() {
        let mut fixture = fixture();
        let mut own = alias(36, "abuse", &["anna@example.test"]);
        own.domain = OTHER;
        fixture.put(own);
        for (address, want) in [
            ("abuse@example.test", &["root"][..]),
            ("Security@example.org", &["root"]),
            ("postmaster@other.test", &["root"]),
            ("abuse@other.test", &["anna"]),
            ("hostmaster@example.test", &[]),
        ] {
            assert_eq!(fixture.targets(address), want, "{address}");
        }
    }

    #[test]
    fn only_aliases_have_special_characters() {
        let mut fixture = TestDirectory::new();
        let put_alias = || Change::PutAccount(Box::new(alias(30, "anna+shop", &["b@c.test"])));
        assert!(TestDirectory::at_level_1().run(put_alias()).is_err(), "when a log is replayed");
        fixture.ok(put_alias());
        assert_eq!(fixture.targets("anna+shop@example.test"), ["b@c.test"]);
        assert!(fixture.run(Change::PutAccount(Box::new(user(10, "anna+shop", &[])))).is_err());
        assert_eq!(fixture.account(id(30)).domain, DOMAIN);
    }
}
