//! Delegate access to shared mailboxes such as `info@`. A shared mailbox cannot log in. Its
//! delegates, as defined in its directory, authenticate with their own credentials and act as the
//! mailbox.

use posthouse_directory::{Account, AccountId, Actor, Change};

use crate::{
    LoginOrigin, context::AuthContext, error::escaped, hourly_throttle::HourlyThrottle,
    mechanism::PROXY_SERVICES,
};

/// Returns whether `account` is a delegate of `mailbox`, directly or through a group.
pub(crate) fn is_delegate(ctx: &AuthContext, account: AccountId, mailbox: AccountId) -> bool {
    let delegates = ctx.directory.delegates(mailbox);
    !delegates.is_empty()
        && (delegates.contains(&account)
            || ctx.directory.groups(account).iter().any(|group| delegates.contains(group)))
}

/// Splits a login name into the user and the shared mailbox. Mail clients have only one name field,
/// so the mailbox is appended as in Exchange: `EXAMPLE\anna\info`, `anna@example.test\info`, or the
/// same with `/`. Returns `None` for an ordinary login name.
pub(crate) fn split_login_name(
    ctx: &AuthContext,
    name: &str,
    origin: &LoginOrigin,
) -> Option<(String, String)> {
    let directory = &ctx.directory;
    let (own, mailbox) = name.rsplit_once(['\\', '/'])?;
    if !own.contains(['@', '\\']) && !name.contains('/') {
        // `EXAMPLE\anna` is a domain and a user, not a user and a mailbox.
        return None;
    }
    let has_both = !own.is_empty() && !mailbox.is_empty();
    if !has_both || !PROXY_SERVICES.contains(&origin.service) || directory.login(name).is_some() {
        return None;
    }
    let own = ctx.qualify_name(own, origin);
    directory.login(&own)?;
    // A mailbox in the user's own domain is preferred.
    let same_domain = match (own.rsplit_once('@'), own.split_once('\\')) {
        _ if mailbox.contains('@') => None,
        (Some((_, domain)), _) => Some(format!("{mailbox}@{domain}")),
        (None, Some((domain, _))) => Some(format!("{domain}\\{mailbox}")),
        (None, None) => None,
    };
    let same_domain = same_domain.filter(|same_domain| directory.login(same_domain).is_some());
    Some((own, same_domain.unwrap_or_else(|| mailbox.to_owned())))
}

/// Audits a delegate's access to a shared mailbox at most once an hour, because mail clients
/// reconnect all day. The entry is written in the background.
pub(crate) fn audit_delegate_access(
    ctx: &AuthContext,
    written: &HourlyThrottle<(AccountId, AccountId)>,
    (delegate, mailbox): (&Account, &Account),
    origin: &LoginOrigin,
) {
    if !ctx.directory.is_writable()
        || !written.is_due((delegate.id, mailbox.id), ctx.now(), || None)
    {
        return;
    }
    let (name, by) = (escaped(&mailbox.name), origin.service.title());
    let text = format!("opened the shared mailbox {name} ({by}) from {}", origin.address);
    let written = ctx.directory.change(Actor::Account(delegate.id), Change::Audit(text));
    tokio::spawn(async move {
        if let Err(error) = written.await {
            tracing::warn!(target: "warning", %error,
                "cannot record shared mailbox access in the audit log");
        }
    });
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use posthouse_directory::AccountState;

    use super::*;
    use crate::{
        AuthError, Authenticator, Identity, Service, SessionEndReason, Step,
        fake::{MemoryDirectory, authenticator, origin, user},
    };

    async fn setup() -> (Arc<MemoryDirectory>, Authenticator, tempfile::TempDir, [Account; 3]) {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        let mut anna = user("anna", Some(verifier.clone()));
        if let posthouse_directory::AccountKind::User(user) = &mut anna.kind {
            user.login_names = vec!["example\\anna".to_owned(), "anna@example.test".to_owned()];
        }
        let ben = user("ben", Some(verifier.clone()));
        let shared = AccountState::SharedMailbox;
        let info = Account { state: shared, ..user("info", Some(verifier)) };
        let all = [anna, ben, info];
        all.iter().for_each(|account| fake.put(account.clone()));
        (fake, auth, folder, all)
    }

    async fn login(auth: &Authenticator, name: &str) -> Result<Identity, AuthError> {
        auth.verify_password(name, "secret", &origin(Service::Imap, true)).await
    }

    #[tokio::test]
    async fn delegate_opens_shared_mailbox_with_exchange_style_names() {
        let (fake, auth, _folder, [anna, ben, info]) = setup().await;
        assert_eq!(login(&auth, "anna/info").await.unwrap_err().label(), "not_authorized");
        fake.delegates.lock().insert(info.id, vec![anna.id]);
        for name in [
            "EXAMPLE\\anna\\info",
            "anna@example.test\\info",
            "anna@example.test/info",
            "anna/info",
        ] {
            let identity = login(&auth, name).await.unwrap();
            assert_eq!(identity.account.id, info.id, "{name}");
            assert_eq!(identity.proxy_user.map(|delegate| delegate.id), Some(anna.id), "{name}");
        }
        assert_eq!(fake.audit.lock().len(), 1, "once an hour is enough");
        assert_eq!(login(&auth, "EXAMPLE\\anna").await.unwrap().account.id, anna.id);
        for (name, label) in [
            ("info", "disabled"),
            ("ben/info", "not_authorized"),
            ("anna/nobody", "not_authorized"),
            ("nobody/info", "unknown_user"),
            // The domain part matches a user's name, but the domain has no such user.
            ("ANNA\\info2", "unknown_user"),
            ("\\info", "unknown_user"),
        ] {
            assert_eq!(login(&auth, name).await.unwrap_err().label(), label, "{name}");
        }
        // Access through a group ends with the membership.
        let team = AccountId(posthouse_directory::new_id());
        fake.delegates.lock().insert(info.id, vec![team]);
        fake.groups.lock().insert(ben.id, vec![team]);
        let identity = login(&auth, "ben/info").await.unwrap();
        let open = auth.watch_session(&identity, &origin(Service::Imap, true));
        assert_eq!(open.check(), Ok(()));
        fake.groups.lock().clear();
        assert_eq!(open.check(), Err(SessionEndReason::ProxyRevoked));
    }

    #[tokio::test]
    async fn plain_authzid_selects_shared_mailbox() {
        let (fake, auth, _folder, [anna, _, info]) = setup().await;
        fake.delegates.lock().insert(info.id, vec![anna.id]);
        let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
        let step = exchange.step(b"info\0anna\0secret").await;
        assert!(matches!(step, Step::Done { identity, .. } if identity.account.id == info.id));
        // A web session always belongs to the user alone.
        let web = auth.verify_password("anna/info", "secret", &origin(Service::Http, true)).await;
        assert_eq!(web.unwrap_err().label(), "unknown_user");
    }
}
