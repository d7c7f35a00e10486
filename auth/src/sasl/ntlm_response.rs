//! Verifies an NTLM response and determines its account.
//!
//! A mapped user's identity is the one that the domain controller reports, not the one that the
//! client claims. A local user is found by name, and never under the name of a foreign domain.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_directory::{Account, Origin as AccountOrigin, State, key};
use posthouse_netlogon::Logon;
use rand::Rng;
use tokio::time::Instant;

use crate::{
    Identity, Mechanism, Origin, Reason,
    decide::lockout::Subject,
    inner::{Failure, Inner},
    people::People,
    prove::{
        ntlm::{
            Issued, Session, TargetNames, contains,
            crypto::Key,
            domain::Verified,
            local,
            server::{Answer, Rules},
        },
        password::Unproven,
    },
    reason::escaped,
};

/// Returns whether NTLM is available on a connection. It requires TLS, a client address in the
/// configured networks, and either local NT hashes or a domain membership.
pub(crate) fn is_offered(inner: &Inner, origin: &Origin) -> bool {
    origin.tls
        && contains(&inner.people.text(key::NTLM_NETWORKS), origin.address)
        && (inner.people.flag(key::NTLM_LOCAL_HASHES) || inner.domain.names().is_some())
}

/// Creates the challenge in reply to a NEGOTIATE.
pub(crate) fn challenge(inner: &Inner, negotiate: &[u8]) -> Result<Issued, Reason> {
    let names = inner.domain.names();
    let names = names.unwrap_or_else(|| TargetNames::alone(&inner.options.host));
    Issued::new(negotiate, &names, rand::rng().random(), inner.now())
}

/// A successful NTLM authentication.
pub(crate) struct Proven {
    pub(crate) identity: Identity,
    pub(crate) session: Session,
}

/// Verifies an AUTHENTICATE and records any failure. The caller records a success, because it may
/// have further checks to make. The work runs in its own task, so the attempt counts even if the
/// client disconnects.
pub(crate) async fn prove(
    inner: Arc<Inner>,
    issued: Issued,
    authenticate: Vec<u8>,
    origin: Origin,
) -> Result<Proven, Reason> {
    let task = tokio::spawn(async move {
        let started = Instant::now();
        match check(&inner, issued, &authenticate, &origin).await {
            Ok(proven) => {
                inner.lockout.succeed(proven.identity.account.id);
                Ok(proven)
            }
            Err(failure) => {
                let reason = inner.refused(failure, Mechanism::Ntlm, &origin);
                tokio::time::sleep_until(started + inner.tuning.floor).await;
                Err(reason)
            }
        }
    });
    task.await.unwrap_or(Err(Reason::Busy))
}

async fn check(
    inner: &Inner,
    issued: Issued,
    authenticate: &[u8],
    origin: &Origin,
) -> Result<Proven, Failure> {
    let rules = Rules {
        end_point: origin.channel_binding.clone(),
        require_binding: inner.people.flag(key::NTLM_REQUIRE_BINDING),
        max_skew: Duration::from_secs(inner.people.integer(key::NTLM_MAX_SKEW)),
    };
    let answer = issued
        .answer(authenticate, &rules, inner.now())
        .map_err(|refused| Failure::new(refused.reason, &refused.user, None))?;
    let account = claimed(inner, &answer);
    let name = shown(&answer, account.as_deref());
    let failed = |reason| Failure::new(reason, &name, account.clone());
    if inner.lockout.is_locked(Subject::network(origin.address), inner.now()) {
        return Err(failed(Reason::LockedOut("too many failures from this address".to_owned())));
    }
    let _place = match inner.queue(&name, account.as_deref()) {
        Some(queue) => Some(queue.acquire().await.map_err(|_| failed(Reason::Busy))?),
        None => None,
    };
    let Some(claimed) = account.clone() else { return Err(failed(Reason::UnknownUser)) };
    let (proven, base) = prove_response(inner, claimed, &answer, origin).await.map_err(failed)?;
    let session = answer.finish(&base).map_err(failed)?;
    let identity = inner.admission.identity(proven, Mechanism::Ntlm, origin).map_err(failed)?;
    Ok(Proven { identity, session })
}

/// Verifies the response for the claimed account. Returns the authenticated account and the session base key.
async fn prove_response(
    inner: &Inner,
    account: Arc<Account>,
    answer: &Answer,
    origin: &Origin,
) -> Result<(Arc<Account>, Key), Reason> {
    check_lockout(inner, &account)?;
    // The access rules are checked first, so that a login that is denied anyway reveals nothing
    // about the password.
    inner.admission.allow_here(account.id, origin)?;
    match (&account.origin, &account.state) {
        (AccountOrigin::Local, _) => {
            let hash = local::hash_of(inner, &account);
            // If no hash is stored, a random one is checked so that the timing is the same.
            let known = hash.is_some();
            let hash = hash.unwrap_or_else(|| Key::new(rand::rng().random()));
            let key = answer.verify(&hash).filter(|_| known).ok_or(Reason::WrongPassword)?;
            Ok((account, key))
        }
        // A disabled account is rejected without risking a failure at the domain controller.
        (AccountOrigin::Mapped { .. }, State::Disabled(cause)) => {
            Err(Reason::Disabled(cause.clone()))
        }
        (AccountOrigin::Mapped { .. }, State::Enabled) => {
            let question = Logon {
                user: answer.user.clone(),
                domain: answer.domain.clone(),
                workstation: answer.workstation.clone(),
                challenge: answer.challenge(),
                nt_response: answer.nt_response.clone(),
            };
            let verified = ask(inner, &account, question, origin.address).await?;
            let proven = authenticated(&*inner.people, account, &verified)?;
            check_lockout(inner, &proven)?;
            Ok((proven, verified.session_key))
        }
    }
}

fn check_lockout(inner: &Inner, account: &Account) -> Result<(), Reason> {
    if inner.lockout.is_locked(Subject::Account(account.id), inner.now()) {
        return Err(Reason::LockedOut("too many failures for this account".to_owned()));
    }
    Ok(())
}

/// Returns the account of the user whom the domain controller has authenticated. It differs from the claimed account if the login
/// name has been reassigned since the last sync. Names are compared only while one of the two SIDs is unknown.
fn authenticated(
    people: &dyn People,
    claimed: Arc<Account>,
    verified: &Verified,
) -> Result<Arc<Account>, Reason> {
    let name = format!("{}\\{}", verified.domain, verified.account);
    if let Some(sid) = &verified.sid {
        let preference =
            |account: &Arc<Account>| (account.id == claimed.id, account.state == State::Enabled);
        if let Some(account) = people.with_sid(sid).into_iter().max_by_key(preference) {
            return Ok(account);
        }
        if people.sid_of(claimed.id).is_some() {
            return Err(Reason::SidMismatch(escaped(&name), sid.to_string()));
        }
    }
    let found = people.login(&name).filter(|found| found.id == claimed.id);
    found.ok_or_else(|| Reason::NotMapped(escaped(&name)))
}

/// Submits a response to the domain controller, under the same throttle as passwords because the
/// controller counts failures. Responses for the same password differ, so each one counts. A client
/// that has succeeded from the same address before gets one extra attempt when all slots are
/// occupied.
async fn ask(
    inner: &Inner,
    account: &Account,
    question: Logon,
    address: IpAddr,
) -> Result<Verified, Reason> {
    if !question.fits() {
        return Err(Reason::Malformed("the NTLM response is too long".to_owned()));
    }
    let proof = question.nt_response.clone();
    let ask = async |deadline| {
        inner.domain.ask(inner, question, deadline).await.map_err(Unproven::Answered)
    };
    let likely = async { inner.upstream.take_credit(account.id, address) };
    let asked = inner.upstream.guard(account, &proof, likely, ask).await;
    let verified = asked.map_err(Unproven::into_reason)?;
    inner.upstream.give_credit(account.id, address);
    Ok(verified)
}

/// Returns the account that the response claims. For a mapped user, the domain controller's result
/// takes precedence.
fn claimed(inner: &Inner, answer: &Answer) -> Option<Arc<Account>> {
    let (user, domain) = (answer.user.as_str(), answer.domain.as_str());
    let people = &inner.people;
    let found = if domain.is_empty() {
        people.login(user)
    } else if user.contains(['@', '\\']) {
        None
    } else if domain.contains('.') {
        people.login(&format!("{user}@{domain}"))
    } else {
        // A client that has no domain sends the server's name from the challenge.
        let alone = TargetNames::alone(&inner.options.host).nb_computer;
        let member = inner.domain.names();
        let ours = member.as_ref().map_or(&alone, |names| &names.nb_computer);
        let local = || {
            let own = domain.eq_ignore_ascii_case(ours);
            let bare = own.then(|| people.login(user)).flatten();
            bare.filter(|account| account.origin == AccountOrigin::Local)
        };
        people.login(&format!("{domain}\\{user}")).or_else(local)
    };
    found.filter(|account| account.user().is_some())
}

/// Returns the name under which a failure is recorded: a name of the account, or the client's own
/// spelling if the account is unknown.
fn shown(answer: &Answer, account: Option<&Account>) -> String {
    let Some(account) = account else {
        return match answer.domain.as_str() {
            "" => answer.user.clone(),
            domain => format!("{domain}\\{}", answer.user),
        };
    };
    let logins = account.user().map(|user| user.login_names.as_slice()).unwrap_or_default();
    logins.iter().find(|name| name.contains('@')).unwrap_or(&account.name).clone()
}
