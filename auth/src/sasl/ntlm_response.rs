//! Verifies an NTLM response and determines its account.
//!
//! A mapped user's identity is the one that the domain controller reports, not the one that the
//! client claims. A local user is looked up by name, and never matches if the client names a
//! foreign domain.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_directory::{Account, AccountOrigin, AccountState, Feature, key};
use posthouse_netlogon::NetworkLogon;
use rand::RngExt;
use tokio::time::Instant;

use crate::{
    AuthError, Identity, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    directory_access::DirectoryAccess,
    error::escaped,
    explain,
    policy::lockout::LockoutSubject,
    verify::{
        ntlm::{
            NtlmSession, PendingChallenge, TargetNames, contains,
            crypto::Key,
            domain::VerifiedLogon,
            local,
            server::{NtlmPolicy, UnverifiedResponse},
        },
        password::VerifyError,
    },
};

/// Returns whether NTLM is available on a connection. It requires TLS, a client address in the
/// configured networks, and either local NT hashes or a domain membership. Its exchange belongs to
/// a connection, so it cannot be used on one that a proxy shares between clients.
pub(crate) fn is_offered(inner: &AuthState, origin: &LoginOrigin) -> bool {
    origin.tls
        && !origin.is_forwarded
        && contains(&inner.directory.text(key::NTLM_NETWORKS), origin.address)
        && (inner.directory.flag(key::NTLM_LOCAL_HASHES) || inner.domain.names().is_some())
}

/// Creates the challenge in reply to a NEGOTIATE.
pub(crate) fn challenge(
    inner: &AuthState,
    negotiate: &[u8],
) -> Result<PendingChallenge, AuthError> {
    let names = inner.domain.names();
    let names = names.unwrap_or_else(|| TargetNames::standalone(&inner.options.host));
    PendingChallenge::new(negotiate, &names, rand::rng().random(), inner.now())
}

/// A successful NTLM authentication.
pub(crate) struct NtlmLogin {
    pub(crate) identity: Identity,
    pub(crate) session: NtlmSession,
}

/// Verifies an AUTHENTICATE and records any failure. The caller records a success, because it may
/// have further checks to make. The work runs in its own task, so the attempt counts even if the
/// client disconnects.
pub(crate) async fn verify(
    inner: Arc<AuthState>,
    pending: PendingChallenge,
    authenticate: Vec<u8>,
    origin: LoginOrigin,
) -> Result<NtlmLogin, AuthError> {
    let task = tokio::spawn(async move {
        let started = Instant::now();
        match check(&inner, pending, &authenticate, &origin).await {
            Ok(login) => {
                inner.reset_password_failures(login.identity.account.id, &origin);
                Ok(login)
            }
            Err(failure) => {
                let reason = inner.record_failure(failure, Mechanism::Ntlm, &origin);
                tokio::time::sleep_until(started + inner.tuning.min_failure_delay).await;
                Err(reason)
            }
        }
    });
    task.await.unwrap_or(Err(AuthError::Busy))
}

/// The service classes that mail clients name in a response, such as `imap`, `POP3` or `SMTPSVC`.
const MAIL_TARGETS: &[&str] = &["imap", "pop", "smtp", "sieve"];

/// Returns the requirements on a connection. Mail clients have their own, because few of them
/// support channel binding.
fn policy(inner: &AuthState, origin: &LoginOrigin) -> NtlmPolicy {
    let (setting, unbound_targets) = match origin.service.is_mail_protocol()
        && inner.directory.supports(Feature::NtlmMailBinding)
    {
        true => (key::NTLM_MAIL_REQUIRE_BINDING, MAIL_TARGETS),
        false => (key::NTLM_REQUIRE_BINDING, &[][..]),
    };
    NtlmPolicy {
        end_point: origin.channel_binding.clone(),
        require_binding: inner.directory.flag(setting),
        unbound_targets,
        max_skew: Duration::from_secs(inner.directory.integer(key::NTLM_MAX_SKEW)),
    }
}

async fn check(
    inner: &AuthState,
    pending: PendingChallenge,
    authenticate: &[u8],
    origin: &LoginOrigin,
) -> Result<NtlmLogin, LoginFailure> {
    let response = pending
        .parse_authenticate(authenticate, &policy(inner, origin), inner.now())
        .map_err(|refused| LoginFailure::new(refused.reason, &refused.user, None))?;
    let account = claimed(inner, &response);
    let name = name_for_log(&response, account.as_deref());
    let failed = |reason| LoginFailure::new(reason, &name, account.clone());
    if inner.lockout.is_locked(LockoutSubject::network(origin.address), inner.now()) {
        return Err(failed(AuthError::LockedOut("too many failures from this address".to_owned())));
    }
    let _permit = match inner.attempt_queue(&name, account.as_deref()) {
        Some(queue) => Some(queue.acquire().await.map_err(|_| failed(AuthError::Busy))?),
        None => None,
    };
    let Some(claimed) = account.clone() else { return Err(failed(AuthError::UnknownUser)) };
    let verified = verify_response(inner, claimed, &response, origin).await;
    let (verified_account, base) = verified.map_err(|reason| match reason {
        // The domain controller does not know a name under which the account was found here.
        AuthError::UnknownUser => {
            LoginFailure { explanation: Box::new(explain::ntlm_name()), ..failed(reason) }
        }
        _ => failed(reason),
    })?;
    let session = response.finish(&base).map_err(failed)?;
    let identity =
        inner.admission.admit(verified_account, Mechanism::Ntlm, origin).map_err(failed)?;
    Ok(NtlmLogin { identity, session })
}

/// Verifies the response for the claimed account. Returns the authenticated account and the session base key.
async fn verify_response(
    inner: &AuthState,
    account: Arc<Account>,
    response: &UnverifiedResponse,
    origin: &LoginOrigin,
) -> Result<(Arc<Account>, Key), AuthError> {
    inner.check_password_lockout(account.id, origin)?;
    // The access rules are checked first, so that a login that is denied anyway reveals nothing
    // about the password.
    inner.admission.check_access_rules(account.id, origin)?;
    match (&account.origin, account.state.reason()) {
        (AccountOrigin::Local, _) => {
            let hash = local::stored_hash(inner, &account);
            // If no hash is stored, a random one is checked so that the timing is the same.
            let known = hash.is_some();
            let hash = hash.unwrap_or_else(|| Key::new(rand::rng().random()));
            let key = response.verify(&hash).filter(|_| known).ok_or(AuthError::WrongPassword)?;
            Ok((account, key))
        }
        // A disabled account is rejected without risking a failure at the domain controller.
        (AccountOrigin::Mapped { .. }, Some(reason)) => Err(AuthError::Disabled(reason.to_owned())),
        (AccountOrigin::Mapped { .. }, None) => {
            let logon = NetworkLogon {
                user: response.user.clone(),
                domain: response.domain.clone(),
                workstation: response.workstation.clone(),
                challenge: response.challenge(),
                nt_response: response.nt_response.clone(),
            };
            let verified = validate_with_controller(inner, &account, logon, origin.address).await?;
            let verified_account = authenticated_account(&*inner.directory, account, &verified)?;
            inner.check_password_lockout(verified_account.id, origin)?;
            Ok((verified_account, verified.session_key))
        }
    }
}

/// Returns the account of the user whom the domain controller has authenticated. It differs from
/// the claimed account if the login name has been reassigned since the last sync. The account is
/// matched by SID, and by name only if the controller's response or the claimed account has no SID.
fn authenticated_account(
    directory: &dyn DirectoryAccess,
    claimed: Arc<Account>,
    verified: &VerifiedLogon,
) -> Result<Arc<Account>, AuthError> {
    let name = format!("{}\\{}", verified.domain, verified.account);
    if let Some(sid) = &verified.sid {
        let preference = |account: &Arc<Account>| {
            (account.id == claimed.id, account.state == AccountState::Enabled)
        };
        if let Some(account) = directory.with_sid(sid).into_iter().max_by_key(preference) {
            return Ok(account);
        }
        if directory.sid_of(claimed.id).is_some() {
            return Err(AuthError::SidMismatch(escaped(&name), sid.to_string()));
        }
    }
    let found = directory.login(&name).filter(|found| found.id == claimed.id);
    found.ok_or_else(|| AuthError::NotMapped(escaped(&name)))
}

/// Submits a response to the domain controller, under the same throttle as passwords because the
/// controller counts failures. Responses for the same password differ, so each one counts. A client
/// that has succeeded from the same address before gets one extra attempt when all slots are
/// occupied.
async fn validate_with_controller(
    inner: &AuthState,
    account: &Account,
    logon: NetworkLogon,
    address: IpAddr,
) -> Result<VerifiedLogon, AuthError> {
    if !logon.is_within_size_limit() {
        return Err(AuthError::Malformed("the NTLM response is too long".to_owned()));
    }
    let proof = logon.nt_response.clone();
    let validate = async |deadline| {
        inner.domain.validate_logon(inner, logon, deadline).await.map_err(VerifyError::Rejected)
    };
    let likely_correct = async { inner.upstream.take_credit(account.id, address) };
    let result = inner.upstream.attempt(account, &proof, likely_correct, validate).await;
    let verified = result.map_err(VerifyError::into_auth_error)?;
    inner.upstream.grant_credit(account.id, address);
    Ok(verified)
}

/// Returns the account that the response claims. For a mapped user, the domain controller's result
/// takes precedence.
fn claimed(inner: &AuthState, response: &UnverifiedResponse) -> Option<Arc<Account>> {
    let (user, domain) = (response.user.as_str(), response.domain.as_str());
    let directory = &inner.directory;
    let found = if domain.is_empty() {
        directory.login(user)
    } else if user.contains(['@', '\\']) {
        None
    } else if domain.contains('.') {
        directory.login(&format!("{user}@{domain}"))
    } else {
        // A client that has no domain sends the server's name from the challenge in the domain
        // field, so that name selects a local user.
        let alone = TargetNames::standalone(&inner.options.host).nb_computer;
        let member = inner.domain.names();
        let ours = member.as_ref().map_or(&alone, |names| &names.nb_computer);
        let local = || {
            let own = domain.eq_ignore_ascii_case(ours);
            let bare = own.then(|| directory.login(user)).flatten();
            bare.filter(|account| account.origin == AccountOrigin::Local)
        };
        directory.login(&format!("{domain}\\{user}")).or_else(local)
    };
    found.filter(|account| account.user().is_some())
}

/// Returns the name under which a failure is recorded: a name of the account, or the client's own
/// spelling if the account is unknown.
fn name_for_log(response: &UnverifiedResponse, account: Option<&Account>) -> String {
    let Some(account) = account else {
        return match response.domain.as_str() {
            "" => response.user.clone(),
            domain => format!("{domain}\\{}", response.user),
        };
    };
    let logins = account.user().map(|user| user.login_names.as_slice()).unwrap_or_default();
    logins.iter().find(|name| name.contains('@')).unwrap_or(&account.name).clone()
}
