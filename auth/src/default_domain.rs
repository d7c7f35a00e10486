//! Resolves login names that have no domain. Such a name belongs to the first of these that has it:
//! the domain assigned to the local address, the primary domain, or exactly one other domain.

use std::sync::Arc;

use posthouse_directory::{Account, key, name, parse_domain_addresses};

use crate::{LoginOrigin, context::AuthContext};

fn is_unqualified(name: &str) -> bool {
    !name.contains(['@', '\\'])
}

/// Returns whether `name` is one of the account's own login names without its domain.
pub(crate) fn is_own_short_name(account: &Account, name: &str) -> bool {
    let name = name::fold(name.trim());
    let logins = account.user().into_iter().flat_map(|user| &user.login_names);
    let mut short_names = logins.filter_map(|login| Some(login.rsplit_once('@')?.0));
    is_unqualified(&name) && (account.name == name || short_names.any(|own| own == name))
}

impl AuthContext {
    /// Adds the domain to the name of a user who is not in the primary domain. Any other name is
    /// returned unchanged.
    pub(crate) fn qualify_name(&self, name: &str, origin: &LoginOrigin) -> String {
        let qualified =
            || self.qualify_by_local_address(name, origin).or_else(|| self.qualify_if_unique(name));
        is_unqualified(name).then(qualified).flatten().unwrap_or_else(|| name.to_owned())
    }

    fn qualify_by_local_address(&self, name: &str, origin: &LoginOrigin) -> Option<String> {
        let local = origin.local?;
        let addresses = parse_domain_addresses(&self.directory.text(key::DOMAIN_ADDRESSES)).ok()?;
        let (_, domain) = addresses.into_iter().find(|(address, _)| *address == local)?;
        self.qualify_in(name, &domain)
    }

    /// Disabled users count as namesakes, so that a leaver's name never passes to somebody else.
    fn qualify_if_unique(&self, name: &str) -> Option<String> {
        if self.directory.login(name).is_some() {
            return None;
        }
        match &self.namesakes(name)[..] {
            [(domain, _)] => self.qualify_in(name, domain),
            _ => None,
        }
    }

    /// Returns the users of all domains who have this unqualified name, each with the domain.
    pub(crate) fn namesakes(&self, name: &str) -> Vec<(String, Arc<Account>)> {
        let find = |domain: String| {
            let account = self.directory.called(name.trim(), &domain)?;
            Some((domain, account))
        };
        self.directory.domain_names().into_iter().filter_map(find).collect()
    }

    fn qualify_in(&self, name: &str, domain: &str) -> Option<String> {
        let qualified = self.directory.canonical_name(&format!("{}@{domain}", name.trim()));
        // One user can have the login name `name` while another owns the mail address
        // `name@domain`. The login name takes precedence, so the result is any name that resolves
        // to the first user.
        let Some(account) = self.directory.called(name.trim(), domain) else {
            return self.directory.login(&qualified).map(|_| qualified);
        };
        let resolves_to_account =
            |name: &&String| self.directory.login(name).is_some_and(|one| one.id == account.id);
        let names = account.user().map(|user| user.login_names.as_slice()).unwrap_or_default();
        names
            .iter()
            .chain(&account.addresses)
            .chain([&qualified])
            .find(resolves_to_account)
            .cloned()
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use posthouse_directory::{AccountKind, AccountState};

    use super::*;
    use crate::{
        Mechanism, Service,
        fake::{MemoryDirectory, authenticator, origin, user},
    };

    /// Returns a user of another domain than the primary one.
    fn in_domain(name: &str, password: Option<posthouse_directory::PasswordVerifier>) -> Account {
        let mut account = user(name, password);
        if let AccountKind::User(user) = &mut account.kind {
            user.login_names.push(name.to_owned());
        }
        account
    }

    #[tokio::test]
    async fn name_without_a_domain_selects_only_an_unambiguous_user() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        // All have the same password, so only the name decides.
        let password = Some(auth.hash_password("the same for all").await);
        for name in ["nina@b.test", "olga@b.test", "olga@c.test", "paul@b.test", "anna@b.test"] {
            fake.put(in_domain(name, password.clone()));
        }
        let state = AccountState::Disabled("left".to_owned());
        fake.put(Account { state, ..in_domain("paul@c.test", password.clone()) });
        fake.put(user("anna", password));
        let from = origin(Service::Imap, true);
        for (name, expected) in [
            ("nina", Some("nina@b.test")),
            ("anna", Some("anna")),
            ("olga", None),
            ("olga@c.test", Some("olga@c.test")),
            ("paul", None),
            ("nina@c.test", None),
            ("OTHER\\nina", None),
        ] {
            let identity = auth.verify_password(name, "the same for all", &from).await.ok();
            assert_eq!(identity.as_ref().map(|it| it.account.name.as_str()), expected, "{name}");
        }

        for name in ["nina@b.test", "olga@b.test", "olga@c.test", "anna@b.test"] {
            auth.verify_password(name, "wrong", &from).await.unwrap_err();
        }
        for (name, count) in [("nina", 1), ("olga", 3), ("olga@b.test", 1), ("anna", 0)] {
            assert_eq!(auth.failures(Some(name), 10).len(), count, "{name}");
        }
    }

    #[tokio::test]
    async fn own_name_as_authorization_identity_selects_the_authenticated_user() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let nina = Arc::new(in_domain("nina@b.test", None));
        for account in [(*nina).clone(), user("nina", None), user("anna", None)] {
            fake.put(account);
        }
        let from = origin(Service::Imap, true);
        for (authzid, is_accepted) in
            [("nina", true), ("Nina", true), ("nina@b.test", true), ("anna", false)]
        {
            let identity = auth.inner.admission.admit(nina.clone(), Mechanism::Gssapi, &from);
            let identity = auth.inner.proxy.authorize(identity.unwrap(), authzid, &from).await;
            let found = identity.ok().map(|identity| identity.account.id);
            assert_eq!(found, is_accepted.then_some(nina.id), "{authzid}");
        }
    }

    #[tokio::test]
    async fn local_address_selects_default_domain() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let named = |mut account: Account, name: &str| {
            if let AccountKind::User(user) = &mut account.kind {
                user.login_names.push(name.to_owned());
            }
            account
        };
        let primary_user = user("anna", Some(auth.hash_password("of the primary one").await));
        let branch_user = user("other", Some(auth.hash_password("of the branch").await));
        let branch_user = named(branch_user, "anna@branch.test");
        let boss = user("boss", Some(auth.hash_password("everywhere").await));
        for account in [&primary_user, &branch_user, &boss] {
            fake.put(account.clone());
        }
        let branch = IpAddr::from([192, 0, 2, 7]);
        let addresses = format!("{branch}=branch.test");
        fake.texts.lock().insert(key::DOMAIN_ADDRESSES, addresses);
        for (name, password, local, expected) in [
            ("anna", "of the branch", Some(branch), Some(&branch_user)),
            (" Anna", "of the branch", Some(branch), Some(&branch_user)),
            ("anna", "of the primary one", Some(branch), None),
            ("anna", "of the primary one", None, Some(&primary_user)),
            ("anna", "of the primary one", Some(IpAddr::from([192, 0, 2, 8])), Some(&primary_user)),
            ("anna", "of the branch", None, None),
            ("anna@branch.test", "of the branch", None, Some(&branch_user)),
            ("boss", "everywhere", Some(branch), Some(&boss)),
        ] {
            let from = origin(Service::Http, true).with_local_address(local);
            let identity = auth.verify_password(name, password, &from).await.ok();
            let found = identity.map(|identity| identity.account.id);
            assert_eq!(found, expected.map(|account| account.id), "{name} {local:?}");
            let mut basic = auth.start("Basic", from).unwrap();
            let step = basic.step(format!("{name}:{password}").as_bytes()).await;
            assert_eq!(matches!(step, crate::Step::Done { .. }), expected.is_some(), "{name}");
        }
    }
}
