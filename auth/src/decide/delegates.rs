//! Delegate access to shared mailboxes such as `info@`. A shared mailbox cannot log in. Its
//! delegates, as defined in its directory, authenticate with their own credentials and act as the
//! mailbox.

use posthouse_directory::{Account, AccountId, Actor, Change};

use crate::{
    Origin, decide::acting::PROXY_SERVICES, ground::Ground, hourly::Hourly, reason::escaped,
};

/// Returns whether `account` is a delegate of `mailbox`, directly or through a group.
pub(crate) fn is_delegate(ground: &Ground, account: AccountId, mailbox: AccountId) -> bool {
    let delegates = ground.people.delegates(mailbox);
    !delegates.is_empty()
        && (delegates.contains(&account)
            || ground.people.groups(account).iter().any(|group| delegates.contains(group)))
}

/// Splits a login name into the user and the shared mailbox. Mail clients have only one name field,
/// so the mailbox is appended as in Exchange: `EXAMPLE\anna\info`, `anna@example.test\info`, or the
/// same with `/`. Returns `None` for an ordinary login name.
pub(crate) fn split(ground: &Ground, name: &str, origin: &Origin) -> Option<(String, String)> {
    let people = &ground.people;
    let (own, mailbox) = name.rsplit_once(['\\', '/'])?;
    if !own.contains(['@', '\\']) && !name.contains('/') {
        // `EXAMPLE\anna` is a domain and a user, not a user and a mailbox.
        return None;
    }
    let has_both = !own.is_empty() && !mailbox.is_empty();
    if !has_both || !PROXY_SERVICES.contains(&origin.service) || people.login(name).is_some() {
        return None;
    }
    let own = ground.full_name(own, origin);
    people.login(&own)?;
    // A mailbox in the user's own domain is preferred.
    let near = match (own.rsplit_once('@'), own.split_once('\\')) {
        _ if mailbox.contains('@') => None,
        (Some((_, domain)), _) => Some(format!("{mailbox}@{domain}")),
        (None, Some((domain, _))) => Some(format!("{domain}\\{mailbox}")),
        (None, None) => None,
    };
    let near = near.filter(|near| people.login(near).is_some());
    Some((own, near.unwrap_or_else(|| mailbox.to_owned())))
}

/// Audits a delegate's access to a shared mailbox at most once an hour, because mail clients
/// reconnect all day. The entry is written in the background.
pub(crate) fn note(
    ground: &Ground,
    written: &Hourly<(AccountId, AccountId)>,
    (who, mailbox): (&Account, &Account),
    origin: &Origin,
) {
    if !ground.people.can_change() || !written.is_due((who.id, mailbox.id), ground.now(), || None) {
        return;
    }
    let (name, by) = (escaped(&mailbox.name), origin.service.title());
    let text = format!("opens the shared mailbox {name} ({by}) from {}", origin.address);
    let written = ground.people.change(Actor::Account(who.id), Change::Audit(text));
    tokio::spawn(async move {
        if let Err(error) = written.await {
            tracing::warn!(target: "warning", %error, "who opened a shared mailbox is not in the audit log");
        }
    });
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use posthouse_directory::State;

    use super::*;
    use crate::{
        Authenticator, Ended, Identity, Reason, Service, Step,
        fake::{Fake, authenticator, origin, user},
    };

    async fn office() -> (Arc<Fake>, Authenticator, tempfile::TempDir, [Account; 3]) {
        let fake = Fake::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        let mut anna = user("anna", Some(verifier.clone()));
        if let posthouse_directory::Kind::User(user) = &mut anna.kind {
            user.login_names = vec!["example\\anna".to_owned(), "anna@example.test".to_owned()];
        }
        let ben = user("ben", Some(verifier.clone()));
        let shared = State::Disabled(State::SHARED.to_owned());
        let info = Account { state: shared, ..user("info", Some(verifier)) };
        let all = [anna, ben, info];
        all.iter().for_each(|account| fake.put(account.clone()));
        (fake, auth, folder, all)
    }

    async fn sign_on(auth: &Authenticator, name: &str) -> Result<Identity, Reason> {
        auth.password(name, "secret", &origin(Service::Imap, true)).await
    }

    #[tokio::test]
    async fn a_delegate_opens_a_shared_mailbox_by_any_of_the_usual_names() {
        let (fake, auth, _folder, [anna, ben, info]) = office().await;
        assert_eq!(sign_on(&auth, "anna/info").await.unwrap_err().label(), "not_authorized");
        fake.delegates.lock().insert(info.id, vec![anna.id]);
        for name in [
            "EXAMPLE\\anna\\info",
            "anna@example.test\\info",
            "anna@example.test/info",
            "anna/info",
        ] {
            let identity = sign_on(&auth, name).await.unwrap();
            assert_eq!(identity.account.id, info.id, "{name}");
            assert_eq!(identity.acting.map(|who| who.id), Some(anna.id), "{name}");
        }
        assert_eq!(fake.audit.lock().len(), 1, "once an hour is enough");
        assert_eq!(sign_on(&auth, "EXAMPLE\\anna").await.unwrap().account.id, anna.id);
        for (name, label) in [
            ("info", "disabled"),
            ("ben/info", "not_authorized"),
            ("anna/nobody", "not_authorized"),
            ("nobody/info", "unknown_user"),
            // The domain part matches a user's name, but the domain has no such user.
            ("ANNA\\info2", "unknown_user"),
            ("\\info", "unknown_user"),
        ] {
            assert_eq!(sign_on(&auth, name).await.unwrap_err().label(), label, "{name}");
        }
        // Access through a group ends with the membership.
        let team = AccountId(posthouse_directory::fresh_id());
        fake.delegates.lock().insert(info.id, vec![team]);
        fake.groups.lock().insert(ben.id, vec![team]);
        let identity = sign_on(&auth, "ben/info").await.unwrap();
        let open = auth.watch(&identity, &origin(Service::Imap, true));
        assert_eq!(open.check(), Ok(()));
        fake.groups.lock().clear();
        assert_eq!(open.check(), Err(Ended::ProxyRevoked));
    }

    #[tokio::test]
    async fn by_plain_the_mailbox_is_the_authorization_identity() {
        let (fake, auth, _folder, [anna, _, info]) = office().await;
        fake.delegates.lock().insert(info.id, vec![anna.id]);
        let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
        let step = exchange.step(b"info\0anna\0secret").await;
        assert!(matches!(step, Step::Done { identity, .. } if identity.account.id == info.id));
        // A web session always belongs to the user alone.
        let web = auth.password("anna/info", "secret", &origin(Service::Http, true)).await;
        assert_eq!(web.unwrap_err().label(), "unknown_user");
    }
}
