//! Self-service password changes. A local password is changed here, and a mapped user's password in
//! the external directory. An expired password is valid for this purpose only.

use std::sync::Arc;

use posthouse_directory::{Account, Actor, Change, ChangeError, Origin as AccountOrigin};
use zeroize::Zeroizing;

use crate::{
    Authenticator, Identity, Mechanism, Origin, Reason,
    credential::verifier_hash,
    grant::Grant,
    inner::Inner,
    prove::password::{self, text::Password},
    sasl::password::Claim,
};

/// The reason why a password was not changed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unchanged {
    /// The old password failed verification, or the new one was rejected with
    /// [`AuthError::NewPassword`].
    #[error(transparent)]
    Refused(#[from] Reason),
    /// The new password could not be stored.
    #[error(transparent)]
    Failed(#[from] ChangeError),
}

/// Returns whether the user can change the password through Posthouse.
fn may_renew(inner: &Inner, account: &Account) -> bool {
    match account.origin {
        AccountOrigin::Local => account.user().is_some_and(|user| user.password.is_some()),
        AccountOrigin::Mapped { .. } => {
            password::change::way(&inner.directories, account).is_some()
        }
    }
}

/// Validates a new password. This runs after the old password is verified and before a second
/// factor code is consumed.
pub(crate) async fn judge(
    inner: &Inner,
    account: &Account,
    old: &str,
    new: &str,
) -> Result<(), Reason> {
    let refused = |text: &str| Err(Reason::NewPassword(text.to_owned()));
    if !may_renew(inner, account) {
        return refused("the password of this account is changed in the directory");
    }
    if old == new {
        return refused("it is the same as before");
    }
    Password::new(new).map_err(|_| Reason::NewPassword("it is empty or too long".to_owned()))?;
    if account.origin != AccountOrigin::Local {
        return Ok(());
    }
    let problem = inner.new_password_problem(Some(account), &[&account.name], new).await;
    problem.map_or(Ok(()), |problem| Err(Reason::NewPassword(problem)))
}

impl Authenticator {
    /// Returns whether the user can change the password through Posthouse: it is local, or its
    /// source allows changes.
    pub fn can_change_password(&self, account: &Account) -> bool {
        may_renew(&self.inner, account)
    }

    /// Changes a password from the web UI. The user authenticates with the old password, which may
    /// have expired, and with the second factor if there is one. All sessions of the account end,
    /// and the returned identity can start a new one.
    pub async fn renew_password(
        &self,
        name: &str,
        old: &str,
        new: &str,
        code: Option<&str>,
        origin: &Origin,
    ) -> Result<Identity, Unchanged> {
        let claim = Claim {
            mechanism: Mechanism::Password,
            origin: origin.clone(),
            name: name.to_owned(),
            password: Password::new(old),
            authzid: String::new(),
            new_password: Some(Zeroizing::new(new.to_owned())),
        };
        let code = code.map(str::to_owned);
        let identity = self.checked(claim, code).await?;
        // The change runs in its own task so that it completes if the browser disconnects.
        // Otherwise the password could change without the sessions being ended.
        let (auth, old, new) = (self.clone(), Password::new(old)?, Zeroizing::new(new.to_owned()));
        let change = async move {
            match identity.account.origin {
                AccountOrigin::Local => auth.renew_here(identity, &new).await,
                AccountOrigin::Mapped { .. } => auth.renew_there(identity, &old, &new).await,
            }
        };
        tokio::spawn(change).await.unwrap_or(Err(Unchanged::Refused(Reason::Busy)))
    }

    async fn renew_here(&self, identity: Identity, new: &str) -> Result<Identity, Unchanged> {
        let new = self.new_password(new).await;
        let actor = Actor::Account(identity.account.id);
        let account = self.put_password(actor, &identity.account, &new).await?;
        let grant = Grant { password: verifier_hash(&account), ..identity.grant };
        Ok(Identity { account: Arc::new(account), grant, ..identity })
    }

    async fn renew_there(
        &self,
        identity: Identity,
        old: &Password,
        new: &str,
    ) -> Result<Identity, Unchanged> {
        let (inner, account) = (&self.inner, identity.account.clone());
        let new = Password::new(new)?;
        password::change::change(&inner.directories, &account, old, &new).await?;
        inner.cached.forget(account.id).await;
        // A password that was wrong before the change may be correct now.
        inner.upstream.give_back_all(account.id).await;
        inner.cached.keep(&account, &new);
        let line =
            Change::Audit(format!("changed the password of {} in its directory", account.name));
        let changes = inner.next_epoch(account.id).into_iter().chain([line]).collect();
        let ended = inner.people.change(Actor::Account(account.id), Change::All(changes)).await;
        match ended {
            Ok(()) => Ok(self.go_on(identity)),
            // The external directory already has the new password, so the change cannot be rolled
            // back.
            Err(error) => {
                tracing::warn!(target: "warning", %error, "sessions of a former password go on");
                Ok(identity)
            }
        }
    }
}
