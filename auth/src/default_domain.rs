//! Resolves login names that have no domain. They belong to the primary domain, unless the client
//! connected to a local address that is assigned to another domain.

use posthouse_directory::{key, parse_domain_addresses};

use crate::{LoginOrigin, context::AuthContext};

impl AuthContext {
    /// Qualifies a login name with the domain assigned to the local address, provided that the
    /// domain has such a user. Any other name is returned unchanged.
    pub(crate) fn qualify_name(&self, name: &str, origin: &LoginOrigin) -> String {
        self.qualify_by_local_address(name, origin).unwrap_or_else(|| name.to_owned())
    }

    fn qualify_by_local_address(&self, name: &str, origin: &LoginOrigin) -> Option<String> {
        let local = origin.local?;
        if name.contains(['@', '\\']) {
            return None;
        }
        let addresses = parse_domain_addresses(&self.directory.text(key::DOMAIN_ADDRESSES)).ok()?;
        let (_, domain) = addresses.into_iter().find(|(address, _)| *address == local)?;
        let qualified = self.directory.canonical_name(&format!("{}@{domain}", name.trim()));
        // One user can have the login name `name` while another owns the mail address
        // `name@domain`. The login name takes precedence, so the result is any name that resolves
        // to the first user.
        let Some(account) = self.directory.called(name.trim(), &domain) else {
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

    use posthouse_directory::{Account, AccountKind};

    use super::*;
    use crate::{
        Service,
        fake::{MemoryDirectory, authenticator, origin, user},
    };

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
