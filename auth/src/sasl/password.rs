//! Password authentication for local users, mapped users and app passwords.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId, Actor, Change, Origin as AccountOrigin, State};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::{
    CredentialId, Identity, Mechanism, NtlmRefusal, Origin, Reason, credentials,
    decide::{admission, delegates, lockout::Subject},
    inner::{Failure, Inner},
    prove::{
        app_password::Found,
        password::{
            mapped, smartcard,
            text::{Password, check_name},
            unproven::Unproven,
        },
    },
    reason::escaped,
};

/// A name and password as supplied by a mechanism.
#[derive(Clone)]
pub(crate) struct Claim {
    pub(crate) mechanism: Mechanism,
    pub(crate) origin: Origin,
    pub(crate) name: String,
    pub(crate) password: Result<Password, Reason>,
    /// The authorization identity. It is empty if the client acts as itself.
    pub(crate) authzid: String,
    /// The new password, if this is a password change. The current password may then have expired.
    pub(crate) new_password: Option<Zeroizing<String>>,
}

/// Works like [`check_with_code`] without a second factor code.
pub(crate) async fn check(inner: Arc<Inner>, claim: Claim) -> Result<Identity, Reason> {
    check_with_code(inner, claim, None).await
}

/// Verifies a password login, and logs and records the result. If a second factor is required, the
/// login succeeds only with a valid code. The work runs in its own task, so the attempt counts even
/// if the client disconnects.
pub(crate) async fn check_with_code(
    inner: Arc<Inner>,
    claim: Claim,
    code: Option<String>,
) -> Result<Identity, Reason> {
    let mut claim = Claim { name: inner.full_name(&claim.name, &claim.origin), ..claim };
    if (claim.authzid.is_empty() || claim.authzid == claim.name)
        && let Some(names) = delegates::split(&inner, &claim.name, &claim.origin)
    {
        (claim.name, claim.authzid) = names;
    }
    let task = tokio::spawn(async move {
        let started = Instant::now();
        match judge(&inner, &claim, code.as_deref()).await {
            Ok(identity) => {
                inner.accepted(&identity, &claim.origin);
                Ok(identity)
            }
            Err(failure) => {
                let account = failure.account.clone();
                let reason = inner.refused(failure, claim.mechanism, &claim.origin);
                if let (Reason::WrongPassword, Some(account)) = (&reason, account) {
                    look_for_a_card(&inner, account, claim.name.clone());
                }
                // A missing code is not delayed, because the web UI is told about it anyway. With
                // external directories the delay is tripled, because a known user can take several
                // directory queries.
                if reason != Reason::SecondFactorWanted {
                    let times = if inner.people.sources().is_empty() { 1 } else { 3 };
                    tokio::time::sleep_until(started + inner.tuning.floor * times).await;
                }
                Err(reason)
            }
        }
    });
    task.await.unwrap_or(Err(Reason::Busy))
}

/// Reclassifies a wrong-password failure if the account requires a smart card. The check runs in
/// the background so that it does not affect the response time.
fn look_for_a_card(inner: &Inner, account: Arc<Account>, name: String) {
    let (directories, failures) = (inner.directories.clone(), inner.failures.clone());
    tokio::spawn(async move {
        if smartcard::is_the_cause(&directories, &account).await {
            failures.correct(&name, &Reason::Ntlm(NtlmRefusal::SmartcardOnly));
        }
    });
}

/// Verifies the password and then the second factor.
async fn judge(inner: &Arc<Inner>, claim: &Claim, code: Option<&str>) -> Result<Identity, Failure> {
    let identity = verify(inner, claim).await?;
    // The password belongs to the user who authenticated, not to the authorization identity.
    let signed_on = identity.acting.as_ref().unwrap_or(&identity.account);
    inner.lockout.succeed(signed_on.id);
    match (&claim.new_password, &claim.password) {
        // The new password is validated before the single-use code is consumed.
        (Some(new), Ok(old)) => {
            let judged = credentials::judge_new(inner, signed_on, old.as_sent(), new).await;
            judged.map_err(|reason| Failure::new(reason, &claim.name, Some(signed_on.clone())))?;
        }
        _ if identity.credential().is_none() && identity.acting.is_none() => {
            proven(inner, &identity.account, claim);
        }
        _ => {}
    }
    if admission::asks_for_code(claim.mechanism, claim.origin.service) {
        let judged = inner.second_factor(signed_on.id, code).await;
        judged.map_err(|reason| Failure::new(reason, &claim.name, Some(signed_on.clone())))?;
    }
    Ok(identity)
}

/// Stores any missing derived credentials of a verified local password in the background.
fn proven(inner: &Arc<Inner>, account: &Arc<Account>, claim: &Claim) {
    let Ok(password) = claim.password.clone() else { return };
    if account.origin != AccountOrigin::Local || !inner.people.can_change() {
        return;
    }
    let (inner, account) = (inner.clone(), account.clone());
    tokio::spawn(async move {
        let changes = credentials::complete(&inner.ground, &account, &password).await;
        if changes.is_empty() {
            return;
        }
        let actor = Actor::System("sign-on".to_owned());
        if let Err(error) = inner.people.change(actor, Change::All(changes)).await {
            tracing::debug!(target: "debug", %error, "what belongs to a password was not kept");
        }
    });
}

async fn verify(inner: &Arc<Inner>, claim: &Claim) -> Result<Identity, Failure> {
    let early = |reason| Failure::new(reason, &claim.name, None);
    check_name(&claim.name).map_err(early)?;
    if inner.lockout.is_locked(Subject::network(claim.origin.address), inner.now()) {
        return Err(early(Reason::LockedOut("too many failures from this address".to_owned())));
    }
    let account = inner.people.login(&claim.name).filter(|account| account.user().is_some());
    let failed = |reason| Failure::new(reason, &claim.name, account.clone());
    let password = claim.password.as_ref().map_err(|reason| failed(reason.clone()))?;
    let _place = match inner.queue(&claim.name, account.as_deref()) {
        Some(queue) => Some(queue.acquire().await.map_err(|_| failed(Reason::Busy))?),
        None => None,
    };
    let renews = claim.new_password.is_some();
    let proof = prove(inner, account.clone(), password, claim).await;
    let (proven, credential) = proof.map_err(failed)?;
    let identity = match renews && credential.is_none() {
        true => inner.admission.named(proven, claim.mechanism, &claim.origin, None),
        false => inner.admission.identity_by(proven, claim.mechanism, &claim.origin, credential),
    };
    let identity = identity.map_err(failed)?;
    inner.acting.act(identity, &claim.authzid, &claim.origin).await.map_err(failed)
}

/// The authenticated account, and the id of the app password if one was used.
type Proof = (Arc<Account>, Option<CredentialId>);

async fn prove(
    inner: &Arc<Inner>,
    account: Option<Arc<Account>>,
    password: &Password,
    Claim { mechanism, origin, new_password, .. }: &Claim,
) -> Result<Proof, Reason> {
    let renews = new_password.is_some();
    let Some(account) = account else {
        return Err(in_vain(inner, password, Reason::UnknownUser).await);
    };
    if inner.lockout.is_locked(Subject::Account(account.id), inner.now()) {
        let reason = Reason::LockedOut("too many failures for this account".to_owned());
        return Err(in_vain(inner, password, reason).await);
    }
    // The access rules are checked first, so that a login that is denied anyway reveals nothing
    // about the password.
    if let Err(reason) = inner.admission.allow_here(account.id, origin) {
        return Err(in_vain(inner, password, reason).await);
    }
    match inner.find_app_password(account.id, password.as_sent(), origin.service) {
        // The web UI rejects app passwords, because a session there could create more of them.
        Found::Proven(_) if admission::asks_for_code(*mechanism, origin.service) => {
            let reason = Reason::NotAllowedHere("an application password is not for pages".into());
            return Err(in_vain(inner, password, reason).await);
        }
        Found::Proven(id) => {
            inner.app_password_used(&inner.uses, id, (origin.service, origin.address));
            return Ok((account, Some(id)));
        }
        Found::OtherService => {
            let service = origin.service.title();
            let text = format!("the application password is not for {service}");
            return Err(in_vain(inner, password, Reason::NotAllowedHere(text)).await);
        }
        Found::Unknown => return Err(in_vain(inner, password, Reason::WrongPassword).await),
        Found::NotOne => {}
    }
    match (&account.origin, &account.state) {
        (AccountOrigin::Local, _) => {
            let verifier = account.user().and_then(|user| user.password.as_ref());
            match inner.local.verify(verifier, password).await {
                Ok(true) => Ok((account, None)),
                Ok(false) => Err(Reason::WrongPassword),
                Err(_) => Err(Reason::Busy),
            }
        }
        // A disabled account is rejected without risking a failure at the domain controller.
        (AccountOrigin::Mapped { .. }, State::Disabled(cause)) => {
            Err(in_vain(inner, password, Reason::Disabled(cause.clone())).await)
        }
        (AccountOrigin::Mapped { .. }, State::Enabled) => {
            match ask(inner, &account, password).await {
                Ok(()) => {
                    inner.cached.keep(&account, password);
                    Ok((account, None))
                }
                Err(Unproven::Answered(Reason::PasswordExpired)) if renews => Ok((account, None)),
                // The cached verifier is used only if the directory gave no response.
                Err(Unproven::NotReached(text) | Unproven::Unheard(text)) => {
                    away(inner, account, password, text).await
                }
                Err(unproven) => Err(refused(inner, &account, password, unproven).await),
            }
        }
    }
}

/// Verifies a password with the account's external directory, unless that could lock the account
/// there.
async fn ask(inner: &Inner, account: &Account, password: &Password) -> Result<(), Unproven> {
    let likely = async { inner.cached.fits(account, password).await == Some(true) };
    let ask = |deadline| mapped::verify(&inner.directories, account, password, deadline);
    inner.upstream.guard(account, password.as_sent().as_bytes(), likely, ask).await
}

/// Converts a directory's rejection to an authentication error, and invalidates the cached verifier
/// if the rejection contradicts it.
pub(crate) async fn refused(
    inner: &Inner,
    account: &Account,
    password: &Password,
    unproven: Unproven,
) -> Reason {
    if unproven.shuts_out() {
        inner.cached.forget(account.id).await;
    }
    match unproven.into_reason() {
        Reason::WrongPassword => {
            // Every branch computes one Argon2id hash, so the timing is the same.
            match inner.cached.fits(account, password).await {
                Some(true) => inner.cached.forget(account.id).await,
                Some(false) => {}
                None => return in_vain(inner, password, Reason::WrongPassword).await,
            }
            Reason::WrongPassword
        }
        // An unknown user also costs one hash, so the timing matches even under load.
        reason if reason.is_guess() => in_vain(inner, password, reason).await,
        reason => reason,
    }
}

/// Verifies a password against the cached verifier while the directory is unreachable, if caching
/// is enabled.
async fn away(
    inner: &Inner,
    account: Arc<Account>,
    password: &Password,
    text: String,
) -> Result<Proof, Reason> {
    match inner.cached.fits(&account, password).await {
        Some(true) => {
            metrics::counter!("posthouse_auth_cached_total").increment(1);
            tracing::warn!(target: "security", name = %escaped(&account.name), why = ?text, "signed on by the verifier of an earlier sign-on");
            Ok((account, None))
        }
        Some(false) => Err(Reason::WrongPassword),
        None => Err(in_vain(inner, password, Reason::DirectoryDown(text)).await),
    }
}

/// Returns `reason` after computing a dummy hash, which takes as long as a failed verification.
async fn in_vain(inner: &Inner, password: &Password, reason: Reason) -> Reason {
    match inner.local.verify(None, password).await {
        Ok(_) => reason,
        Err(_) => Reason::Busy,
    }
}

impl Inner {
    /// Verifies the second factor after a correct password. Wrong codes have their own counter,
    /// which a correct password does not reset.
    async fn second_factor(&self, account: AccountId, code: Option<&str>) -> Result<(), Reason> {
        if !self.totp_state(account).on {
            return Ok(());
        }
        let Some(code) = code.filter(|code| !code.trim().is_empty()) else {
            return Err(Reason::SecondFactorWanted);
        };
        let subject = Subject::SecondFactor(account);
        if self.lockout.is_locked(subject, self.now()) {
            return Err(Reason::LockedOut("too many wrong codes for this account".to_owned()));
        }
        if !self.totp_verify(&self.used_codes, account, code).await {
            return Err(Reason::SecondFactorWrong);
        }
        self.lockout.code_fits(account);
        Ok(())
    }
}
