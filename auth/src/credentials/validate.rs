//! Decides whether a password may be changed, and whether the new one is acceptable.

use posthouse_directory::{Account, AccountOrigin};
use zeroize::Zeroizing;

use crate::{
    AuthError, PasswordOwner, PasswordPolicy,
    auth_state::AuthState,
    verify::password::{self, text::Password},
};

/// Returns whether the user can change the password through Posthouse.
pub(super) fn is_password_changeable(inner: &AuthState, account: &Account) -> bool {
    match account.origin {
        AccountOrigin::Local => account.user().is_some_and(|user| user.password.is_some()),
        AccountOrigin::Mapped { .. } => {
            password::change::change_method(&inner.directories, account).is_some()
        }
    }
}

/// Validates a new password. This runs after the old password is verified and before a second
/// factor code is consumed.
pub(crate) async fn validate_new_password(
    inner: &AuthState,
    account: &Account,
    old: &str,
    new: &str,
) -> Result<(), AuthError> {
    let refused = |text: &str| Err(AuthError::NewPassword(text.to_owned()));
    if !is_password_changeable(inner, account) {
        return refused("the password of this account must be changed in the directory");
    }
    if old == new {
        return refused("it is the same as the current password");
    }
    Password::new(new).map_err(|_| AuthError::NewPassword("it is empty or too long".to_owned()))?;
    if account.origin != AccountOrigin::Local {
        return Ok(());
    }
    let problem = inner.new_password_problem(account, new, Chooser::User).await;
    problem.map_or(Ok(()), |problem| Err(AuthError::NewPassword(problem)))
}

/// Who has chosen a new password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Chooser {
    /// Besides the history, the user must avoid the passwords that an administrator has replaced.
    User,
    Administrator,
}

impl AuthState {
    /// See [`crate::Authenticator::new_password_problem`].
    pub(super) async fn new_password_problem(
        &self,
        account: &Account,
        password: &str,
        chooser: Chooser,
    ) -> Option<String> {
        let rules = PasswordPolicy::from_settings(&*self.directory);
        let domain = self.directory.domain_name(account.domain).unwrap_or_default();
        let (name, text) = (account.name.clone(), Zeroizing::new(password.to_owned()));
        let check = move || rules.problem(&text, PasswordOwner { name: &name, domain: &domain });
        let problem = tokio::task::spawn_blocking(check).await;
        let problem = problem.unwrap_or_else(|_| Some("the password cannot be checked".to_owned()));
        if problem.is_some() {
            return problem;
        }
        let password = Password::new(password).ok()?;
        for (age, verifier) in (0..).zip(self.password_history(account)) {
            let is_in_history = age < rules.history;
            if !is_in_history && (age == 0 || chooser == Chooser::Administrator) {
                continue;
            }
            match self.hasher.verify(Some(&verifier), &password).await {
                Ok(false) => {}
                Ok(true) if is_in_history => {
                    return Some(format!("it is one of the last {} passwords", rules.history));
                }
                Ok(true) => return Some("it is an earlier password, which others may know".into()),
                Err(_) => {
                    return Some(
                        "the server is too busy to check the password history, try again"
                            .to_owned(),
                    );
                }
            }
        }
        None
    }
}
