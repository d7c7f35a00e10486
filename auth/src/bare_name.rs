//! Resolves login names that have no domain. They belong to the primary domain, unless the client
//! connected to a local address that is assigned to another domain.

use posthouse_directory::{domain_addresses, key};

use crate::{Origin, ground::Ground};

impl Ground {
    /// Qualifies a login name with the domain assigned to the local address, provided that the
    /// domain has such a user. Any other name is returned unchanged.
    pub(crate) fn full_name(&self, name: &str, origin: &Origin) -> String {
        self.by_address(name, origin).unwrap_or_else(|| name.to_owned())
    }

    fn by_address(&self, name: &str, origin: &Origin) -> Option<String> {
        let local = origin.local?;
        if name.contains(['@', '\\']) {
            return None;
        }
        let addresses = domain_addresses(&self.people.text(key::DOMAIN_ADDRESSES)).ok()?;
        let (_, domain) = addresses.into_iter().find(|(address, _)| *address == local)?;
        let full = self.people.canonical(&format!("{}@{domain}", name.trim()));
        // A login name is not a mail address. The user with this name takes precedence over the
        // user who owns the matching address, so any name that resolves to the former is used.
        let Some(called) = self.people.called(name.trim(), &domain) else {
            return self.people.login(&full).map(|_| full);
        };
        let leads = |name: &&String| self.people.login(name).is_some_and(|one| one.id == called.id);
        let names = called.user().map(|user| user.login_names.as_slice()).unwrap_or_default();
        names.iter().chain(&called.addresses).chain([&full]).find(leads).cloned()
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use posthouse_directory::{Account, Kind};

    use super::*;
    use crate::{
        Service,
        fake::{Fake, authenticator, origin, user},
    };

    #[tokio::test]
    async fn who_connects_to_an_address_of_a_domain_needs_no_domain_in_the_name() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let named = |mut account: Account, name: &str| {
            if let Kind::User(user) = &mut account.kind {
                user.login_names.push(name.to_owned());
            }
            account
        };
        let here = user("anna", Some(auth.hash_password("of the primary one").await));
        let there = user("other", Some(auth.hash_password("of the branch").await));
        let there = named(there, "anna@branch.test");
        let boss = user("boss", Some(auth.hash_password("everywhere").await));
        for account in [&here, &there, &boss] {
            fake.put(account.clone());
        }
        let branch = IpAddr::from([192, 0, 2, 7]);
        let addresses = format!("{branch}=branch.test");
        fake.texts.lock().insert(key::DOMAIN_ADDRESSES, addresses);
        for (name, password, local, who) in [
            ("anna", "of the branch", Some(branch), Some(&there)),
            (" Anna", "of the branch", Some(branch), Some(&there)),
            ("anna", "of the primary one", Some(branch), None),
            ("anna", "of the primary one", None, Some(&here)),
            ("anna", "of the primary one", Some(IpAddr::from([192, 0, 2, 8])), Some(&here)),
            ("anna", "of the branch", None, None),
            ("anna@branch.test", "of the branch", None, Some(&there)),
            ("boss", "everywhere", Some(branch), Some(&boss)),
        ] {
            let from = origin(Service::Http, true).to(local);
            let identity = auth.password(name, password, &from).await.ok();
            let found = identity.map(|identity| identity.account.id);
            assert_eq!(found, who.map(|account| account.id), "{name} {local:?}");
            let mut basic = auth.start("Basic", from).unwrap();
            let step = basic.step(format!("{name}:{password}").as_bytes()).await;
            assert_eq!(matches!(step, crate::Step::Done { .. }), who.is_some(), "{name}");
        }
    }
}
