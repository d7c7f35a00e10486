//! Password authentication for local users, mapped users and app passwords.

use std::sync::Arc;

use posthouse_directory::{Account, AccountOrigin, Actor, Change};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::{
    AuthError, CredentialId, Identity, LoginOrigin, Mechanism, NtlmError, Service,
    auth_state::{AuthState, LoginFailure},
    credentials,
    error::escaped,
    policy::{admission, delegates, lockout::LockoutSubject},
    verify::{
        app_password::{AppPasswordMatch, is_app_password},
        password::{
            mapped, smartcard,
            text::{Password, check_name},
            verify_error::VerifyError,
        },
    },
};

/// A name and password as supplied by a mechanism.
#[derive(Clone)]
pub(crate) struct PasswordAttempt {
    pub(crate) mechanism: Mechanism,
    pub(crate) origin: LoginOrigin,
    pub(crate) name: String,
    pub(crate) password: Result<Password, AuthError>,
    /// The authorization identity. It is empty if the client acts as itself.
    pub(crate) authzid: String,
    /// The new password, if this is a password change. The current password may then have expired.
    pub(crate) new_password: Option<Zeroizing<String>>,
}

/// Works like [`check_with_code`] without a second factor code.
pub(crate) async fn check(
    inner: Arc<AuthState>,
    attempt: PasswordAttempt,
) -> Result<Identity, AuthError> {
    check_with_code(inner, attempt, None).await
}

/// Verifies a password login, and logs and records the result. If a second factor is required, the
/// login succeeds only with a valid code. The work runs in its own task, so the attempt counts even
/// if the client disconnects.
pub(crate) async fn check_with_code(
    inner: Arc<AuthState>,
    attempt: PasswordAttempt,
    code: Option<String>,
) -> Result<Identity, AuthError> {
    let mut attempt =
        PasswordAttempt { name: inner.qualify_name(&attempt.name, &attempt.origin), ..attempt };
    if (attempt.authzid.is_empty() || attempt.authzid == attempt.name)
        && let Some(names) = delegates::split_login_name(&inner, &attempt.name, &attempt.origin)
    {
        (attempt.name, attempt.authzid) = names;
    }
    let task = tokio::spawn(async move {
        let started = Instant::now();
        match authenticate(&inner, &attempt, code.as_deref()).await {
            Ok(identity) => {
                inner.record_success(&identity, &attempt.origin);
                Ok(identity)
            }
            Err(mut failure) => {
                failure.is_repetition = is_repetition(&inner, &failure, &attempt);
                let account = failure.account.clone();
                let reason = inner.record_failure(failure, attempt.mechanism, &attempt.origin);
                if let (AuthError::WrongPassword, Some(account)) = (&reason, account) {
                    spawn_smartcard_check(&inner, account, attempt.name.clone());
                }
                // A failure is delayed so that its timing does not reveal its cause. A missing
                // second factor code is exempt, because the web UI is told that cause anyway. With
                // external directories the delay is tripled, because a known user can take several
                // directory queries.
                if reason != AuthError::SecondFactorWanted {
                    let times = if inner.directory.sources().is_empty() { 1 } else { 3 };
                    tokio::time::sleep_until(started + inner.tuning.min_failure_delay * times)
                        .await;
                }
                Err(reason)
            }
        }
    });
    task.await.unwrap_or(Err(AuthError::Busy))
}

/// Returns whether a client has sent a revoked app password, or a DAV client has repeated a wrong
/// password, which it does for each folder at every poll. Either would lock the account minutes
/// after a password change.
fn is_repetition(inner: &AuthState, failure: &LoginFailure, attempt: &PasswordAttempt) -> bool {
    let (Some(account), Ok(password)) = (&failure.account, &attempt.password) else { return false };
    if is_app_password(password.as_sent()) {
        return true;
    }
    if attempt.origin.service != Service::Dav || failure.reason != AuthError::WrongPassword {
        return false;
    }
    let parts = [account.id.0.as_bytes().as_slice(), password.as_sent().as_bytes()];
    inner.lockout.is_repetition(account.id, inner.ctx.keyed_hash("repeated password", &parts))
}

/// Reclassifies a wrong-password failure if the account requires a smart card. The check runs in
/// the background so that it does not affect the response time.
fn spawn_smartcard_check(inner: &AuthState, account: Arc<Account>, name: String) {
    let (directories, failures) = (inner.directories.clone(), inner.failures.clone());
    tokio::spawn(async move {
        if smartcard::requires_smartcard(&directories, &account).await {
            failures.reclassify(&name, &AuthError::Ntlm(NtlmError::SmartcardOnly));
        }
    });
}

/// Verifies the password and then the second factor.
async fn authenticate(
    inner: &Arc<AuthState>,
    attempt: &PasswordAttempt,
    code: Option<&str>,
) -> Result<Identity, LoginFailure> {
    let identity = verify(inner, attempt).await?;
    // The password belongs to the user who authenticated, not to the authorization identity.
    let authenticated = identity.proxy_user.as_ref().unwrap_or(&identity.account);
    inner.reset_password_failures(authenticated.id, &attempt.origin);
    match (&attempt.new_password, &attempt.password) {
        // The new password is validated before the single-use code is consumed.
        (Some(new), Ok(old)) => {
            let result =
                credentials::validate_new_password(inner, authenticated, old.as_sent(), new).await;
            result.map_err(|reason| {
                LoginFailure::new(reason, &attempt.name, Some(authenticated.clone()))
            })?;
        }
        _ if identity.credential().is_none() && identity.proxy_user.is_none() => {
            spawn_backfill(inner, &identity.account, attempt);
        }
        _ => {}
    }
    let account = authenticated.clone();
    if !admission::prompts_for_totp(attempt.mechanism, attempt.origin.service)
        || !inner.totp_state(account.id).enabled
    {
        return Ok(identity);
    }
    let result = inner.verify_second_factor(identity, code).await;
    if result.is_ok() {
        inner.failures.withdraw_prompt(&attempt.name, attempt.origin.address, inner.now());
    }
    result.map_err(|reason| LoginFailure::new(reason, &attempt.name, Some(account)))
}

/// Stores any missing derived credentials of a verified local password in the background.
fn spawn_backfill(inner: &Arc<AuthState>, account: &Arc<Account>, attempt: &PasswordAttempt) {
    let Ok(password) = attempt.password.clone() else { return };
    if account.origin != AccountOrigin::Local || !inner.directory.is_writable() {
        return;
    }
    let (inner, account) = (inner.clone(), account.clone());
    tokio::spawn(async move {
        let changes = credentials::backfill(&inner.ctx, &account, &password).await;
        if changes.is_empty() {
            return;
        }
        let actor = Actor::System("authentication".to_owned());
        if let Err(error) = inner.directory.change(actor, Change::All(changes)).await {
            tracing::debug!(target: "debug", %error,
                "cannot store the data derived from a password");
        }
    });
}

async fn verify(
    inner: &Arc<AuthState>,
    attempt: &PasswordAttempt,
) -> Result<Identity, LoginFailure> {
    let anonymous_failure = |reason| LoginFailure::new(reason, &attempt.name, None);
    check_name(&attempt.name).map_err(anonymous_failure)?;
    if inner.lockout.is_locked(LockoutSubject::network(attempt.origin.address), inner.now()) {
        return Err(anonymous_failure(AuthError::LockedOut(
            "too many failures from this address".to_owned(),
        )));
    }
    let account = inner.directory.login(&attempt.name).filter(|account| account.user().is_some());
    let failed = |reason| LoginFailure::new(reason, &attempt.name, account.clone());
    let password = attempt.password.as_ref().map_err(|reason| failed(reason.clone()))?;
    let _permit = match inner.attempt_queue(&attempt.name, account.as_deref()) {
        Some(queue) => Some(queue.acquire().await.map_err(|_| failed(AuthError::Busy))?),
        None => None,
    };
    let is_password_change = attempt.new_password.is_some();
    let result = verify_password(inner, account.clone(), password, attempt).await;
    let (verified_account, proof) = result.map_err(failed)?;
    let credential = match proof {
        Proof::AppPassword(id) => Some(id),
        Proof::Password | Proof::PasswordInDoubt => None,
    };
    let identity = match is_password_change && credential.is_none() {
        true => inner.admission.admit_account(
            verified_account,
            attempt.mechanism,
            &attempt.origin,
            None,
        ),
        false => inner.admission.admit_with_credential(
            verified_account,
            attempt.mechanism,
            &attempt.origin,
            credential,
        ),
    };
    let mut identity = identity.map_err(failed)?;
    if proof == Proof::PasswordInDoubt {
        identity.grant.doubt_password(&inner.ctx);
    }
    inner.proxy.authorize(identity, &attempt.authzid, &attempt.origin).await.map_err(failed)
}

/// Which of an account's passwords a client knows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    Password,
    /// The present password or the previous one, which Active Directory still accepts.
    PasswordInDoubt,
    AppPassword(CredentialId),
}

/// The authenticated account, and what has authenticated it.
type VerifiedPassword = (Arc<Account>, Proof);

async fn verify_password(
    inner: &Arc<AuthState>,
    account: Option<Arc<Account>>,
    password: &Password,
    PasswordAttempt { mechanism, origin, new_password, .. }: &PasswordAttempt,
) -> Result<VerifiedPassword, AuthError> {
    let is_password_change = new_password.is_some();
    let Some(account) = account else {
        return Err(fail_after_dummy_hash(inner, password, AuthError::UnknownUser).await);
    };
    if let Err(reason) = inner.check_password_lockout(account.id, origin)
        && !is_app_password(password.as_sent())
    {
        return Err(fail_after_dummy_hash(inner, password, reason).await);
    }
    // The access rules are checked first, so that a login that is denied anyway reveals nothing
    // about the password.
    if let Err(reason) = inner.admission.check_access_rules(account.id, origin) {
        return Err(fail_after_dummy_hash(inner, password, reason).await);
    }
    match inner.find_app_password(account.id, password.as_sent(), origin.service) {
        // The web UI rejects app passwords, because a web session could be used to create more app
        // passwords.
        AppPasswordMatch::Valid(_) if admission::prompts_for_totp(*mechanism, origin.service) => {
            let reason = AuthError::NotAllowedHere(
                "app passwords cannot be used to sign in with a web browser".into(),
            );
            return Err(fail_after_dummy_hash(inner, password, reason).await);
        }
        AppPasswordMatch::Valid(id) => {
            inner.record_credential_use(
                &inner.credential_uses,
                id,
                (origin.service, origin.address),
            );
            return Ok((account, Proof::AppPassword(id)));
        }
        AppPasswordMatch::OtherService => {
            let service = origin.service.title();
            let text = format!("the app password is not valid for {service}");
            return Err(
                fail_after_dummy_hash(inner, password, AuthError::NotAllowedHere(text)).await
            );
        }
        AppPasswordMatch::Outdated => {
            let reason = AuthError::OutdatedCredential;
            return Err(fail_after_dummy_hash(inner, password, reason).await);
        }
        AppPasswordMatch::Unknown => {
            return Err(fail_after_dummy_hash(inner, password, AuthError::WrongPassword).await);
        }
        AppPasswordMatch::NotAppPassword => {}
    }
    verify_account_password(inner, account, password, is_password_change).await
}

/// Verifies the password of a user who has already presented a passkey. It may have expired.
pub(crate) async fn confirm(
    inner: &Arc<AuthState>,
    account: &Arc<Account>,
    password: &str,
    origin: &LoginOrigin,
) -> Result<Proof, AuthError> {
    let queue = inner.attempt_queue("", Some(account)).ok_or(AuthError::Busy)?;
    let _permit = queue.acquire().await.map_err(|_| AuthError::Busy)?;
    inner.check_password_lockout(account.id, origin)?;
    let password = Password::new(password)?;
    Ok(verify_account_password(inner, account.clone(), &password, true).await?.1)
}

/// Verifies the account's own password, either locally or with its external directory.
async fn verify_account_password(
    inner: &Arc<AuthState>,
    account: Arc<Account>,
    password: &Password,
    may_have_expired: bool,
) -> Result<VerifiedPassword, AuthError> {
    match (&account.origin, account.state.reason()) {
        (AccountOrigin::Local, _) => {
            let verifier = account.user().and_then(|user| user.password.as_ref());
            let end = inner.password_state(&account).valid_until;
            match inner.hasher.verify(verifier, password).await {
                Ok(true) if end.is_some_and(|end| end <= inner.now()) => {
                    Err(AuthError::OneTimePasswordExpired)
                }
                Ok(true) => Ok((account, Proof::Password)),
                Ok(false) => Err(AuthError::WrongPassword),
                Err(_) => Err(AuthError::Busy),
            }
        }
        // A disabled account is rejected without risking a failure at the domain controller.
        (AccountOrigin::Mapped { .. }, Some(reason)) => {
            Err(fail_after_dummy_hash(inner, password, AuthError::Disabled(reason.to_owned()))
                .await)
        }
        (AccountOrigin::Mapped { .. }, None) => {
            let (verified, proof) = verify_upstream(inner, &account, password).await;
            match verified {
                Ok(()) => {
                    inner.observe_password(&account, password).await;
                    // A verifier would keep the previous password valid during a later outage.
                    if proof != Proof::PasswordInDoubt {
                        inner.verifier_cache.store(&account, password);
                    }
                    Ok((account, proof))
                }
                Err(VerifyError::Rejected(AuthError::PasswordExpired)) if may_have_expired => {
                    inner.observe_password(&account, password).await;
                    Ok((account, proof))
                }
                // The cached verifier is used only if the directory gave no response.
                Err(VerifyError::Unreachable(text) | VerifyError::NoResponse(text)) => {
                    verify_from_cache(inner, account, password, text).await
                }
                Err(error) => Err(handle_rejection(inner, &account, password, error).await),
            }
        }
    }
}

/// Verifies a password with the account's external directory, unless that could lock the account
/// there. The proof also applies to a password that is correct but has expired.
async fn verify_upstream(
    inner: &AuthState,
    account: &Account,
    password: &Password,
) -> (Result<(), VerifyError>, Proof) {
    let likely_correct =
        async { inner.verifier_cache.verify(account, password).await == Some(true) };
    let mut proof = Proof::Password;
    let found = &mut proof;
    let bind = move |deadline| async move {
        let verified = mapped::verify(&inner.directories, account, password, deadline).await;
        if matches!(verified, Ok(()) | Err(VerifyError::Rejected(AuthError::PasswordExpired))) {
            *found = inner.check_password_is_current(account, password).await?;
        }
        verified
    };
    let secret = password.as_sent().as_bytes();
    let verified = inner.upstream.attempt(account, secret, likely_correct, bind).await;
    (verified, proof)
}

/// Converts a directory's rejection to an authentication error, and invalidates the cached verifier
/// if the rejection contradicts it.
pub(crate) async fn handle_rejection(
    inner: &AuthState,
    account: &Account,
    password: &Password,
    error: VerifyError,
) -> AuthError {
    if error.denies_account() {
        inner.verifier_cache.invalidate(account.id).await;
    }
    match error.into_auth_error() {
        AuthError::WrongPassword => {
            // If the rejected password matches the cached verifier, the verifier is outdated and is
            // removed. Every branch computes one Argon2id hash, so the timing is the same.
            match inner.verifier_cache.verify(account, password).await {
                Some(true) => inner.verifier_cache.invalidate(account.id).await,
                Some(false) => {}
                None => {
                    return fail_after_dummy_hash(inner, password, AuthError::WrongPassword).await;
                }
            }
            AuthError::WrongPassword
        }
        // An unknown user also costs one hash, so the timing matches even under load.
        reason if reason.is_guess() => fail_after_dummy_hash(inner, password, reason).await,
        reason => reason,
    }
}

/// Verifies a password against the cached verifier while the directory is unreachable, if caching
/// is enabled.
async fn verify_from_cache(
    inner: &AuthState,
    account: Arc<Account>,
    password: &Password,
    text: String,
) -> Result<VerifiedPassword, AuthError> {
    match inner.verifier_cache.verify(&account, password).await {
        Some(true) => {
            metrics::counter!("posthouse_auth_cached_total").increment(1);
            tracing::warn!(target: "security", name = %escaped(&account.name), why = ?text,
                "login verified against cached credentials");
            Ok((account, Proof::Password))
        }
        Some(false) => Err(AuthError::WrongPassword),
        None => Err(fail_after_dummy_hash(inner, password, AuthError::DirectoryDown(text)).await),
    }
}

/// Returns `reason` after computing a dummy hash, which takes as long as a failed verification.
async fn fail_after_dummy_hash(
    inner: &AuthState,
    password: &Password,
    reason: AuthError,
) -> AuthError {
    match inner.hasher.verify(None, password).await {
        Ok(_) => reason,
        Err(_) => AuthError::Busy,
    }
}

impl AuthState {
    /// Verifies the second factor after the first. Wrong codes have their own counter, which a
    /// correct password does not reset.
    pub(crate) async fn verify_second_factor(
        &self,
        mut identity: Identity,
        code: Option<&str>,
    ) -> Result<Identity, AuthError> {
        let account = identity.proxy_user.as_ref().unwrap_or(&identity.account).id;
        let Some(code) = code.filter(|code| !code.trim().is_empty()) else {
            return Err(AuthError::SecondFactorWanted);
        };
        let subject = LockoutSubject::SecondFactor(account);
        if self.lockout.is_locked(subject, self.now()) {
            return Err(AuthError::LockedOut(
                "too many incorrect two-factor codes for this account".to_owned(),
            ));
        }
        if !self.totp_verify(&self.used_values, account, code).await {
            return Err(AuthError::SecondFactorWrong);
        }
        self.lockout.record_success(subject);
        identity.grant.is_multi_factor = true;
        Ok(identity)
    }
}
