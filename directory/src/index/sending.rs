//! Decides which addresses a user may send as.

use posthouse_cluster::Timestamp;

use super::Index;
use crate::{
    AccountId, AccountView, DomainId, KindView, SendAs, Space, StateView, claim::DomainNames, name,
};

impl Index {
    /// Returns the Send As permission of a group.
    pub(crate) fn send_as(&self, group: AccountId) -> SendAs {
        let text = self.document(Space::SendAs, group.0.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Returns `local` if it is a known address, and otherwise its longest known base without the
    /// subaddress detail.
    fn meant<'a>(&self, domain: DomainId, local: &'a str) -> &'a str {
        match self.is_known(domain, local) {
            true => local,
            false => self.base_of(domain, local).unwrap_or(local),
        }
    }

    /// Returns the longest prefix before a subaddress separator that is a known name or address.
    /// Wildcard aliases do not count.
    pub(super) fn base_of<'a>(&self, domain: DomainId, local: &'a str) -> Option<&'a str> {
        let sign = self.configuration.text(crate::key::SUBADDRESS_SIGN);
        name::bases(local, &sign).find(|base| self.is_known(domain, base))
    }

    /// Returns the addresses of which `address` is a subaddress.
    pub(crate) fn bases_of(&self, address: &str) -> Vec<String> {
        let Some((local, host)) = name::split(address) else { return Vec::new() };
        let sign = self.configuration.text(crate::key::SUBADDRESS_SIGN);
        name::bases(&local, &sign).map(|base| format!("{base}@{host}")).collect()
    }

    fn is_known(&self, domain: DomainId, local: &str) -> bool {
        let aliases = self.aliases.get((domain, local));
        self.holders(domain, local).next().is_some()
            || aliases.iter().any(|id| self.enabled_alias(*id).is_some())
    }

    /// Returns the domain and the effective local part of a local address, after subaddress
    /// handling.
    pub(super) fn meant_by(&self, address: &str) -> Option<(DomainId, String)> {
        let (local, host) = name::split(address)?;
        let domain = self.domain_named(&host)?;
        Some((domain, self.meant(domain, &local).to_owned()))
    }

    /// See [`crate::Directory::is_address_of`].
    pub(crate) fn is_address_of(&self, user: AccountId, address: &str) -> bool {
        let found = self.meant_by(address).and_then(|(domain, name)| self.user_at(domain, &name));
        found.is_some_and(|account| account.id == user)
    }

    /// See [`crate::Directory::may_send_as`].
    pub(crate) fn may_send_as(&self, user: AccountId, address: &str, now: Timestamp) -> bool {
        let Some((domain, name)) = self.meant_by(address) else { return false };
        if self.user_at(domain, &name).is_some_and(|account| account.id == user) {
            return true;
        }
        match self.holders(domain, &name).next().is_none() {
            true => self.only_one_behind(domain, &name, now) == Some(user),
            false => {
                let groups = self.groups_with(user, domain, &name);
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
        let (domain, name) = self.meant_by(address)?;
        let owner = match self.holders(domain, &name).next() {
            Some(_) => self.user_at(domain, &name)?.id,
            None => self.only_one_behind(domain, &name, now)?,
        };
        self.acts_for(user, owner, now).then_some(owner)
    }

    /// See [`crate::Directory::group_to_send_as`].
    pub(crate) fn group_to_send_as(&self, user: AccountId, address: &str) -> Option<String> {
        let (domain, name) = self.meant_by(address)?;
        self.groups_with(user, domain, &name).first().map(|group| group.name.to_owned())
    }

    /// Returns the groups that have this address and contain `user`. The result is empty if an
    /// account other than a group also has the address.
    fn groups_with(&self, user: AccountId, domain: DomainId, name: &str) -> Vec<AccountView<'_>> {
        let holders = self.holders(domain, name).filter_map(|id| self.view(id));
        let mut holders: Vec<_> = holders.collect();
        if !holders.iter().all(|holder| matches!(holder.kind, KindView::Group(_))) {
            return Vec::new();
        }
        let groups = self.groups(user);
        holders.retain(|group| group.state == StateView::Enabled && groups.contains(&group.id));
        holders
    }

    /// Returns the user who receives all mail for an exact alias through aliases alone. A path
    /// through a group does not count, because its members can change, and neither does a leaver's
    /// forward.
    fn only_one_behind(&self, domain: DomainId, name: &str, now: Timestamp) -> Option<AccountId> {
        self.aliases.get((domain, name)).iter().find_map(|id| self.enabled_alias(*id))?;
        self.follow_aliases(domain, name, now)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        Change, SendAs, SettingChange, State, key,
        testing::{DOMAIN, Lab, NOW, OTHER, admin, alias, group, id, user},
    };

    fn sign(lab: &mut Lab, sign: &str) {
        let value = Some(format!("{sign:?}"));
        lab.ok(Change::Set(SettingChange { name: key::SUBADDRESS_SIGN.into(), value }));
    }

    fn may(lab: &Lab, user: u128, address: &str) -> bool {
        lab.live.index.read().may_send_as(id(user), address, NOW)
    }

    /// Creates Anna, Bob and Carl. Anna and Bob are in `team`, which is nested in a group that
    /// shares the address `carl` with Carl.
    fn lab() -> Lab {
        let mut lab = Lab::new();
        lab.ok(Change::SetLevel(7));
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
            lab.put(account);
        }
        lab
    }

    #[test]
    fn what_stands_after_the_sign_does_not_count_unless_somebody_has_it() {
        let mut lab = lab();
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
            assert_eq!(lab.targets(address), want, "{address}");
        }
        lab.put(alias(36, "*", &["bob"]));
        assert_eq!(lab.targets("anna+shop@example.test"), ["anna"], "before the catch-all");
        sign(&mut lab, "-");
        for (address, want) in [
            ("anna-shop@example.test", "anna"),
            ("a-b-c@example.test", "anna"),
            ("anna+shop@example.test", "bob"),
        ] {
            assert_eq!(lab.targets(address), [want], "{address}");
        }
        sign(&mut lab, "");
        assert_eq!(lab.targets("anna-shop@example.test"), ["bob"]);
        let bad = SettingChange { name: key::SUBADDRESS_SIGN.into(), value: Some("\"x\"".into()) };
        let refused = lab.run(Change::Set(bad)).unwrap_err().to_string();
        assert!(refused.starts_with("smtp.subaddress_sign wants one of these: \"+\""), "{refused}");
    }

    #[test]
    fn an_alias_to_oneself_with_more_after_the_sign_is_no_loop() {
        let mut lab = lab();
        lab.put(alias(36, "bob", &["bob+1@example.test", "anna"]));
        assert_eq!(lab.targets("bob@example.test"), ["anna", "bob"]);
        let found = lab.live.index.read().resolve("anna+shop@example.test", NOW);
        let steps: Vec<_> = found.steps.iter().map(|step| step.found.as_str()).collect();
        let first = "nobody has exactly this name; it is anna with more after +";
        assert_eq!(steps, [first, "user anna"]);
    }

    #[test]
    fn one_sends_from_what_leads_to_nobody_else() {
        let lab = lab();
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
            assert_eq!(may(&lab, user, address), want, "{user} {address}");
        }
    }

    #[test]
    fn nobody_sends_as_somebody_whose_mail_he_gets() {
        let mut lab = lab();
        lab.put(alias(36, "carl", &["anna"]));
        assert_eq!(lab.targets("carl@example.test"), ["anna"]);
        assert!(!may(&lab, 10, "carl@example.test") && may(&lab, 12, "carl@example.test"));
        let mut gone = user(14, "dora", &[]);
        gone.state = State::Disabled("gone".into());
        lab.put(gone);
        lab.put(alias(37, "d.smith", &["dora"]));
        lab.ok(crate::LeaverMail::set(
            id(14),
            Some(&crate::LeaverMail::Forward { to: "anna".into(), copy: false }),
        ));
        assert_eq!(lab.targets("d.smith@example.test"), ["anna"]);
        assert!(!may(&lab, 10, "d.smith@example.test"));
    }

    #[test]
    fn members_send_as_a_group_that_lets_them() {
        let mut lab = lab();
        let named =
            |lab: &Lab, user, address| lab.live.index.read().group_to_send_as(id(user), address);
        assert_eq!(named(&lab, 10, "team@example.test").as_deref(), Some("team"));
        assert_eq!(named(&lab, 12, "team@example.test"), None);
        for group in [20, 21] {
            lab.ok(SendAs { members: true }.set(id(group)));
        }
        for (user, address, want) in [
            (10, "team@example.test", true),
            (10, "team+x@example.org", true),
            (12, "team@example.test", false),
            (11, "outer@example.test", true),
            (11, "carl@example.test", false), // The address belongs to a group, but also to Carl.
            (10, "crew@example.test", false),
        ] {
            assert_eq!(may(&lab, user, address), want, "{user} {address}");
        }
        lab.ok(SendAs::default().set(id(20)));
        assert!(!may(&lab, 10, "team@example.test"));
        lab.ok(Change::RemoveAccount(id(21)));
        assert_eq!(lab.live.index.read().send_as(id(21)), SendAs::default());
    }

    #[test]
    fn administrators_get_the_mail_of_roles_in_every_domain_unless_somebody_has_them() {
        let mut lab = lab();
        let mut own = alias(36, "abuse", &["anna@example.test"]);
        own.domain = OTHER;
        lab.put(own);
        for (address, want) in [
            ("abuse@example.test", &["root"][..]),
            ("Security@example.org", &["root"]),
            ("postmaster@other.test", &["root"]),
            ("abuse@other.test", &["anna"]),
            ("hostmaster@example.test", &[]),
        ] {
            assert_eq!(lab.targets(address), want, "{address}");
        }
    }

    #[test]
    fn aliases_have_signs_in_their_names_once_all_programs_know_them() {
        let mut lab = Lab::new();
        let signed =
            |number| Change::PutAccount(Box::new(alias(number, "anna+shop", &["b@c.test"])));
        assert_eq!(signed(30).level(), 7);
        assert!(lab.run(signed(30)).is_err(), "as programs before did");
        lab.ok(Change::SetLevel(7));
        lab.ok(signed(30));
        assert_eq!(lab.targets("anna+shop@example.test"), ["b@c.test"]);
        assert!(lab.run(Change::PutAccount(Box::new(user(10, "anna+shop", &[])))).is_err());
        assert_eq!(lab.account(id(30)).domain, DOMAIN);
    }
}
