//! Who an NTLM response belongs to, and whether it is right.
//!
//! A mapped user is who the controller says, not who the client says. A local user is found by name, and never under the name
//! of a domain that is not ours.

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

/// Whether NTLM is on for a connection: under TLS, from an address of the setting, and if somebody could sign on with it.
pub(crate) fn is_offered(inner: &Inner, origin: &Origin) -> bool {
    origin.tls
        && contains(&inner.people.text(key::NTLM_NETWORKS), origin.address)
        && (inner.people.flag(key::NTLM_LOCAL_HASHES) || inner.domain.names().is_some())
}

/// Answers a NEGOTIATE.
pub(crate) fn challenge(inner: &Inner, negotiate: &[u8]) -> Result<Issued, Reason> {
    let names = inner.domain.names();
    let names = names.unwrap_or_else(|| TargetNames::alone(&inner.options.host));
    Issued::new(negotiate, &names, rand::rng().random(), inner.now())
}

/// Somebody who has proven who he is.
pub(crate) struct Proven {
    pub(crate) identity: Identity,
    pub(crate) session: Session,
}

/// Checks, counts, logs and records an AUTHENTICATE; the success is logged by [`Proven`]'s owner, who may have more to
/// check. Goes on to the end when the client hangs up: an attempt that was made counts.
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
    // Before anybody is asked: what is refused anyhow proves nothing to a guesser.
    inner.admission.allow_here(account.id, origin)?;
    match (&account.origin, &account.state) {
        (AccountOrigin::Local, _) => {
            let hash = local::hash_of(inner, &account);
            // Without a hash, one that nobody has is compared: it takes as long.
            let known = hash.is_some();
            let hash = hash.unwrap_or_else(|| Key::new(rand::rng().random()));
            let key = answer.verify(&hash).filter(|_| known).ok_or(Reason::WrongPassword)?;
            Ok((account, key))
        }
        // Not worth a failure at the domain controller.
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

/// Asks the controller, which counts wrong answers: no more of them than of wrong passwords. Two answers made with one password are
/// not alike, so each counts; who was right from the same address before is let through once more when all places are taken.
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

/// Whose account it would be. A mapped user's is only asked for at the controller, which has the last word.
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
        // What clients put in that know no domain: the name that we called ourselves in the challenge.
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

/// How the failure is found again: under a name of the account, or as the client wrote it if it is nobody's.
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
