//! Authenticates HTTP Basic requests from the cache of recently verified credentials.

use crate::{Identity, Mechanism, Origin, decide::lockout::Subject, grant::Grant, inner::Inner};

impl Inner {
    /// Returns the identity if this name and password were verified within the last minute and are
    /// still valid. Returns `None` if the password must be verified.
    pub(crate) fn proven_lately(
        &self,
        (name, password): (&str, &str),
        origin: &Origin,
    ) -> Option<Identity> {
        let tag = self.proofs.tag(name, password);
        let grant = self.proofs.find(&tag, self.clock.monotonic())?;
        let identity = self.still(&grant, name, origin);
        match &identity {
            Some(identity) => {
                metrics::counter!("posthouse_auth_proven_lately_total").increment(1);
                // Every correct password resets the failure count.
                self.lockout.succeed(identity.account.id);
            }
            None => self.proofs.drop_one(&tag),
        }
        identity
    }

    fn still(&self, grant: &Grant, name: &str, origin: &Origin) -> Option<Identity> {
        let now = self.now();
        let locked = |subject| self.lockout.is_locked(subject, now);
        if locked(Subject::network(origin.address)) || locked(Subject::Account(grant.account)) {
            return None;
        }
        // The name may have been reassigned to another account.
        let name = self.full_name(name, origin);
        self.people.login(&name).filter(|account| account.id == grant.account)?;
        let account =
            self.judge(grant, (&*self.admission.rules(), origin.service, origin.address)).ok()?;
        // The password may have expired, or a second factor may have been enabled.
        self.admission.identity(account, Mechanism::Basic, origin).ok()
    }

    /// Caches a successful login. App passwords are not cached because they are cheap to verify,
    /// and proxy logins because each must be audited.
    pub(crate) fn keep_proof(&self, (name, password): (&str, &str), identity: &Identity) {
        if identity.credential().is_none() && identity.acting.is_none() {
            let tag = self.proofs.tag(name, password);
            self.proofs.keep(tag, identity.grant.clone(), self.clock.monotonic());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use posthouse_directory::{Account, Actor, Kind, PasswordVerifier, Space, State};
    use tokio::time::timeout;

    use super::*;
    use crate::{
        Authenticator, Reason, Service, Step,
        fake::{Fake, authenticator, origin, user},
        people::People,
        remember::proofs::{MAX_KEPT, Proofs},
    };

    const SECRET: &str = "correct horse";

    async fn basic(auth: &Authenticator, password: &str) -> Result<Identity, Reason> {
        let mut exchange = auth.start("Basic", origin(Service::Http, true))?;
        match exchange.step(format!("anna:{password}").as_bytes()).await {
            Step::Done { identity, .. } => Ok(identity),
            Step::Failed(reason) => Err(reason),
            Step::Challenge(_) => panic!("a challenge"),
        }
    }

    async fn anna() -> (Arc<Fake>, Authenticator, tempfile::TempDir, Account) {
        let fake = Fake::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let anna = user("anna", Some(auth.hash_password(SECRET).await));
        fake.put(anna.clone());
        (fake, auth, folder, anna)
    }

    #[tokio::test]
    async fn a_password_that_was_right_is_not_looked_at_again_and_a_wrong_one_each_time() {
        let (_fake, auth, _folder, anna) = anna().await;
        assert_eq!(basic(&auth, "wrong").await.unwrap_err(), Reason::WrongPassword);
        let first = basic(&auth, SECRET).await.unwrap();
        // Holding all permits blocks every real verification of Anna's password.
        let queue = auth.inner.queue("anna", Some(&anna)).unwrap();
        let _all = queue.acquire_many(queue.available_permits() as u32).await.unwrap();
        let second = timeout(Duration::from_secs(5), basic(&auth, SECRET)).await.unwrap().unwrap();
        assert_eq!((first.account, first.grant), (second.account, second.grant));
        for wrong in ["wrong", "correct hors"] {
            let answer = timeout(Duration::from_millis(100), basic(&auth, wrong)).await;
            assert!(answer.is_err(), "{wrong:?}: {answer:?}");
        }
        auth.inner.proofs.forget(anna.id);
        assert!(timeout(Duration::from_millis(100), basic(&auth, SECRET)).await.is_err());
    }

    #[tokio::test]
    async fn a_leaver_or_a_changed_password_is_refused_at_once() {
        type Event = fn(&Fake, Account);
        let events: [(&str, Event); 6] = [
            ("disabled", |fake, account| {
                fake.put(Account { state: State::Disabled("gone".into()), ..account });
            }),
            ("expired", |fake, mut account| {
                if let Kind::User(user) = &mut account.kind {
                    user.expires = Some(posthouse_cluster::Timestamp(1));
                }
                fake.put(account);
            }),
            ("new password", |fake, mut account| {
                if let Kind::User(user) = &mut account.kind {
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
                let key = (Space::AccessRule, vec![1; 16]);
                fake.documents.lock().insert(key, rule.into());
            }),
        ];
        for (what, event) in events {
            let (fake, auth, _folder, anna) = anna().await;
            basic(&auth, SECRET).await.unwrap();
            basic(&auth, SECRET).await.unwrap();
            event(&fake, anna);
            assert!(basic(&auth, SECRET).await.is_err(), "{what}");
            assert!(auth.inner.proofs.kept.lock().is_empty(), "{what}");
        }
    }

    #[tokio::test]
    async fn a_lock_out_counts_and_so_does_the_end_of_all_sessions() {
        let (fake, auth, _folder, anna) = anna().await;
        basic(&auth, SECRET).await.unwrap();
        auth.sign_out(Actor::System("test".into()), anna.id).await.unwrap();
        let tag = auth.inner.proofs.tag("anna", SECRET);
        let from = origin(Service::Http, true);
        assert!(auth.inner.proven_lately(("anna", SECRET), &from).is_none());
        assert!(!auth.inner.proofs.kept.lock().contains_key(&tag));
        basic(&auth, SECRET).await.unwrap();
        for _ in 0..fake.integer(posthouse_directory::key::LOCKOUT_ACCOUNT) {
            basic(&auth, "wrong").await.unwrap_err();
        }
        assert!(matches!(basic(&auth, SECRET).await, Err(Reason::LockedOut(_))));
    }

    #[tokio::test]
    async fn a_proof_lasts_a_minute_and_there_are_not_too_many() {
        let (_fake, auth, _folder, _anna) = anna().await;
        let grant = basic(&auth, SECRET).await.unwrap().grant;
        let proofs = Proofs::default();
        let tag = proofs.tag("anna", SECRET);
        let start = Duration::from_secs(1_000);
        proofs.keep(tag, grant.clone(), start);
        for (after, counts) in [(0, true), (59, true), (60, false), (61, false)] {
            let found = proofs.find(&tag, start + Duration::from_secs(after));
            assert_eq!(found.is_some(), counts, "{after}");
        }
        assert_ne!(proofs.tag("ab", "c"), proofs.tag("a", "bc"));
        assert_ne!(Proofs::default().tag("a", "b"), Proofs::default().tag("a", "b"));
        for number in 0..2 * MAX_KEPT {
            proofs.keep(proofs.tag("anna", &number.to_string()), grant.clone(), start);
            assert!(proofs.kept.lock().len() <= MAX_KEPT);
        }
    }
}
