//! Authenticates HTTP Basic requests from the cache of recently verified credentials.

use crate::{
    Identity, LoginOrigin, Mechanism, auth_state::AuthState, grant::SessionGrant,
    policy::lockout::LockoutSubject,
};

impl AuthState {
    /// Returns the identity if this name and password were verified within the last minute and are
    /// still valid. Returns `None` if the password must be verified.
    pub(crate) fn cached_identity(
        &self,
        (name, password): (&str, &str),
        origin: &LoginOrigin,
    ) -> Option<Identity> {
        let tag = self.auth_cache.cache_key(name, password);
        let grant = self.auth_cache.get(&tag, self.clock.monotonic())?;
        let identity = self.revalidate_cached(&grant, name, origin);
        match &identity {
            Some(identity) => {
                metrics::counter!("posthouse_auth_proven_lately_total").increment(1);
                // Every correct password resets the failure count.
                self.reset_password_failures(identity.account.id, origin);
            }
            None => self.auth_cache.remove(&tag),
        }
        identity
    }

    fn revalidate_cached(
        &self,
        grant: &SessionGrant,
        name: &str,
        origin: &LoginOrigin,
    ) -> Option<Identity> {
        if self.lockout.is_locked(LockoutSubject::network(origin.address), self.now()) {
            return None;
        }
        self.check_password_lockout(grant.account, origin).ok()?;
        // The name is resolved again, because it may have been reassigned to another account since
        // the login was cached.
        let name = self.qualify_name(name, origin);
        self.directory.login(&name).filter(|account| account.id == grant.account)?;
        let account = self
            .validate_session(grant, (&*self.admission.rules(), origin.service, origin.address))
            .ok()?;
        // Admission is checked again, because the password may have expired or a second factor may
        // have been enabled since the login was cached.
        let mut identity = self.admission.admit(account, Mechanism::Basic, origin).ok()?;
        if grant.is_password_in_doubt {
            identity.grant.doubt_password(&self.ctx);
        }
        Some(identity)
    }

    /// Caches a successful login. App passwords are not cached because they are cheap to verify,
    /// and proxy logins because each must be audited.
    pub(crate) fn cache_login(&self, (name, password): (&str, &str), identity: &Identity) {
        if identity.credential().is_none() && identity.proxy_user.is_none() {
            let tag = self.auth_cache.cache_key(name, password);
            self.auth_cache.insert(tag, identity.grant.clone(), self.clock.monotonic());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use posthouse_directory::{
        Account, AccountKind, AccountState, Actor, DocumentSpace, PasswordVerifier,
    };
    use tokio::time::timeout;

    use super::*;
    use crate::{
        AuthError, Authenticator, Service, Step,
        directory_access::DirectoryAccess,
        fake::{MemoryDirectory, authenticator, origin, user},
        state::auth_cache::{AuthCache, MAX_ENTRIES},
    };

    const SECRET: &str = "correct horse";

    async fn basic(auth: &Authenticator, password: &str) -> Result<Identity, AuthError> {
        let mut exchange = auth.start("Basic", origin(Service::Http, true))?;
        match exchange.step(format!("anna:{password}").as_bytes()).await {
            Step::Done { identity, .. } => Ok(identity),
            Step::Failed(reason) => Err(reason),
            Step::Challenge(_) => panic!("a challenge"),
        }
    }

    async fn anna() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir, Account) {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let anna = user("anna", Some(auth.hash_password(SECRET).await));
        fake.put(anna.clone());
        (fake, auth, folder, anna)
    }

    #[tokio::test]
    async fn only_correct_password_is_cached() {
        let (_fake, auth, _folder, anna) = anna().await;
        assert_eq!(basic(&auth, "wrong").await.unwrap_err(), AuthError::WrongPassword);
        let first = basic(&auth, SECRET).await.unwrap();
        // Holding all permits blocks every real verification of Anna's password.
        let queue = auth.inner.attempt_queue("anna", Some(&anna)).unwrap();
        let _all = queue.acquire_many(queue.available_permits() as u32).await.unwrap();
        let second = timeout(Duration::from_secs(5), basic(&auth, SECRET)).await.unwrap().unwrap();
        // Each request is a login of its own.
        let grant =
            crate::grant::SessionGrant { logged_in_at: second.grant.logged_in_at, ..first.grant };
        assert_eq!((first.account, grant), (second.account, second.grant));
        for wrong in ["wrong", "correct hors"] {
            let result = timeout(Duration::from_millis(100), basic(&auth, wrong)).await;
            assert!(result.is_err(), "{wrong:?}: {result:?}");
        }
        auth.inner.auth_cache.remove_account(anna.id);
        assert!(timeout(Duration::from_millis(100), basic(&auth, SECRET)).await.is_err());
    }

    #[tokio::test]
    async fn account_change_invalidates_cache_immediately() {
        type Event = fn(&MemoryDirectory, Account);
        let events: [(&str, Event); 6] = [
            ("disabled", |fake, account| {
                fake.put(Account { state: AccountState::Disabled("gone".into()), ..account });
            }),
            ("expired", |fake, mut account| {
                if let AccountKind::User(user) = &mut account.kind {
                    user.expires = Some(posthouse_cluster::Timestamp(1));
                }
                fake.put(account);
            }),
            ("new password", |fake, mut account| {
                if let AccountKind::User(user) = &mut account.kind {
                    user.password = Some(PasswordVerifier("new".into()));
                }
                fake.put(account);
            }),
            ("removed", |fake, account| fake.remove(account.id)),
            ("another one of that name", |fake, account| {
                fake.put(Account { name: "anna.old".into(), ..account });
                fake.put(user("anna", Some(PasswordVerifier("hers".into()))));
            }),
            ("may not come from there", |fake, _| {
                let rule = r#"{"name": "x", "services": ["http"], "networks": ["10.0.0.0/8"]}"#;
                let key = (DocumentSpace::AccessRule, vec![1; 16]);
                fake.documents.lock().insert(key, rule.into());
            }),
        ];
        for (what, event) in events {
            let (fake, auth, _folder, anna) = anna().await;
            basic(&auth, SECRET).await.unwrap();
            basic(&auth, SECRET).await.unwrap();
            event(&fake, anna);
            assert!(basic(&auth, SECRET).await.is_err(), "{what}");
            assert!(auth.inner.auth_cache.entries.lock().is_empty(), "{what}");
        }
    }

    #[tokio::test]
    async fn lockout_and_sign_out_invalidate_cache() {
        let (fake, auth, _folder, anna) = anna().await;
        basic(&auth, SECRET).await.unwrap();
        auth.sign_out(Actor::System("test".into()), anna.id).await.unwrap();
        let tag = auth.inner.auth_cache.cache_key("anna", SECRET);
        let from = origin(Service::Http, true);
        assert!(auth.inner.cached_identity(("anna", SECRET), &from).is_none());
        assert!(!auth.inner.auth_cache.entries.lock().contains_key(&tag));
        basic(&auth, SECRET).await.unwrap();
        for _ in 0..fake.integer(posthouse_directory::key::LOCKOUT_ACCOUNT) {
            basic(&auth, "wrong").await.unwrap_err();
        }
        assert!(matches!(basic(&auth, SECRET).await, Err(AuthError::LockedOut(_))));
    }

    #[tokio::test]
    async fn cache_entries_expire_after_a_minute_and_are_bounded() {
        let (_fake, auth, _folder, _anna) = anna().await;
        let grant = basic(&auth, SECRET).await.unwrap().grant;
        let cache = AuthCache::default();
        let tag = cache.cache_key("anna", SECRET);
        let start = Duration::from_secs(1_000);
        cache.insert(tag, grant.clone(), start);
        for (after, counts) in [(0, true), (59, true), (60, false), (61, false)] {
            let found = cache.get(&tag, start + Duration::from_secs(after));
            assert_eq!(found.is_some(), counts, "{after}");
        }
        assert_ne!(cache.cache_key("ab", "c"), cache.cache_key("a", "bc"));
        assert_ne!(
            AuthCache::default().cache_key("a", "b"),
            AuthCache::default().cache_key("a", "b")
        );
        for number in 0..2 * MAX_ENTRIES {
            cache.insert(cache.cache_key("anna", &number.to_string()), grant.clone(), start);
            assert!(cache.entries.lock().len() <= MAX_ENTRIES);
        }
    }
}
