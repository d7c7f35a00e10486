//! The state shared by all logins on a node.

use std::{
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    ops::Deref,
    sync::{Arc, OnceLock},
    time::Duration,
};

use posthouse_cluster::env::Clock;
use posthouse_directory::{Account, key};
use tokio::sync::Semaphore;

use crate::{
    AuthOptions, CredentialId, FailureRecord, Identity, Mechanism, Origin, Reason,
    decide::{
        acting::Acting,
        admission::Admission,
        leavers::Leavers,
        lockout::{Lockout, Subject},
        offer,
        upstream::Upstream,
    },
    explain::{self, Explanation},
    ground::Ground,
    hourly::Hourly,
    people::People,
    pool::Pool,
    prove::{
        certificates::Certificates,
        kerberos::Realms,
        keytab::Keytabs,
        ntlm,
        password::{Cost, Directories, Local},
        second_factor::UsedCodes,
    },
    reason::escaped,
    remember::{
        failures::Failures, last_sign_on::LastSignOns, proofs::Proofs, replays::Replays,
        sessions::Sessions, verifiers::Cached,
    },
    sasl::TokenVerifier,
    vault::Vault,
};

/// The minimum response time for a failed password login. It makes unknown users, wrong passwords
/// and lockouts indistinguishable.
const FAILURE_FLOOR: Duration = Duration::from_millis(300);
/// The maximum number of concurrent password checks for one account. Without it, parallel guesses
/// could outrun the lockout.
const CONCURRENT_GUESSES: usize = 3;
/// The maximum number of Kerberos logins queued for a thread. Each takes less than a millisecond.
const MAX_WAITING: usize = 1_024;
/// The maximum number of concurrent password checks against a KDC.
const KDC_CALLS: usize = 8;
const MAX_KDC_WAITING: usize = 64;
/// The number of queues over which accounts are distributed.
const QUEUES: usize = 1_024;

/// Parameters that tests reduce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tuning {
    pub(crate) cost: Cost,
    pub(crate) floor: Duration,
}

impl Default for Tuning {
    fn default() -> Self {
        Self { cost: Cost::default(), floor: FAILURE_FLOOR }
    }
}

/// A failed login that has not been recorded yet.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) reason: Reason,
    /// The login name or principal, if known.
    pub(crate) name: String,
    /// The account that the login was for, if known.
    pub(crate) account: Option<Arc<Account>>,
    pub(crate) explanation: Box<Explanation>,
}

impl Failure {
    /// Creates a failure that is explained by its error alone.
    pub(crate) fn new(reason: Reason, name: &str, account: Option<Arc<Account>>) -> Self {
        let explanation = Box::new(explain::reason(&reason));
        Self { reason, name: name.to_owned(), account, explanation }
    }
}

/// All components of the authenticator. Only code that coordinates several components takes the
/// whole state.
pub(crate) struct Inner {
    pub(crate) ground: Arc<Ground>,
    pub(crate) tuning: Tuning,
    /// The Argon2id hasher.
    pub(crate) local: Arc<Local>,
    pub(crate) lockout: Lockout,
    pub(crate) sessions: Sessions,
    pub(crate) failures: Arc<Failures>,
    /// Limits how often the use of an app password is recorded.
    pub(crate) uses: Hourly<CredentialId>,
    pub(crate) last_sign_ons: LastSignOns,
    /// The password verifiers used while an external directory is unreachable.
    pub(crate) cached: Arc<Cached>,
    /// Recently verified HTTP Basic credentials.
    pub(crate) proofs: Arc<Proofs>,
    /// Limits the wrong passwords that are sent to an external directory.
    pub(crate) upstream: Upstream,
    /// The TOTP codes that were used on this node.
    pub(crate) used_codes: UsedCodes,
    pub(crate) admission: Arc<Admission>,
    pub(crate) acting: Acting,
    pub(crate) leavers: Arc<Leavers>,
    pub(crate) keytabs: Arc<Keytabs>,
    pub(crate) realms: Realms,
    /// The pool for Kerberos library calls that are CPU-bound.
    pub(crate) kerberos: Pool,
    /// The pool for calls that wait for a KDC. It is separate so that an unresponsive KDC does not
    /// delay other logins.
    pub(crate) kdc: Arc<Pool>,
    pub(crate) directories: Arc<Directories>,
    pub(crate) replays: Arc<Replays>,
    pub(crate) certificates: Certificates,
    /// Whether SCRAM works for every user.
    pub(crate) scram: Arc<offer::Everybody>,
    /// The verifier of OAUTHBEARER tokens.
    pub(crate) bearer: OnceLock<Arc<dyn TokenVerifier>>,
    /// The Active Directory domain that the cluster has joined.
    pub(crate) domain: Arc<ntlm::Domain>,
    queues: Vec<Semaphore>,
    random: RandomState,
}

/// Gives direct access to the shared context.
impl Deref for Inner {
    type Target = Ground;

    fn deref(&self) -> &Ground {
        &self.ground
    }
}

impl Inner {
    pub(crate) fn open(
        people: Arc<dyn People>,
        options: AuthOptions,
        tuning: Tuning,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, String> {
        let (vault, folder) = (Vault::open(&options.folder)?, options.folder.clone());
        let ground = Arc::new(Ground { people: people.clone(), options, clock, vault });
        let local = Arc::new(Local::new(tuning.cost)?);
        let proofs = Arc::new(Proofs::default());
        let admission = Arc::new(Admission::new(ground.clone()));
        let keytabs = Arc::new(Keytabs::new(people.clone(), folder.clone()));
        let kdc = Arc::new(Pool::new(KDC_CALLS, MAX_KDC_WAITING));
        let directories = Directories::new(ground.clone(), keytabs.clone(), kdc.clone());
        Ok(Self {
            lockout: Lockout::new(people.clone()),
            sessions: Sessions::new(people.clone()),
            failures: Arc::default(),
            uses: Hourly::default(),
            last_sign_ons: LastSignOns::new(people),
            cached: Arc::new(Cached::new(ground.clone(), local.clone(), proofs.clone())),
            upstream: Upstream::new(ground.clone()),
            used_codes: UsedCodes::default(),
            acting: Acting::new(admission.clone()),
            leavers: Arc::new(Leavers::new(admission.clone())),
            realms: Realms::new(&folder),
            kerberos: Pool::per_core(MAX_WAITING),
            replays: Arc::new(Replays::new(ground.clone())),
            certificates: Certificates::new(ground.clone()),
            scram: Arc::new(offer::Everybody::new(ground.clone())),
            bearer: OnceLock::new(),
            domain: Arc::new(ntlm::Domain::new(directories.binder.clone())),
            directories: Arc::new(directories),
            queues: (0..QUEUES).map(|_| Semaphore::new(CONCURRENT_GUESSES)).collect(),
            random: RandomState::new(),
            ground,
            tuning,
            local,
            proofs,
            admission,
            keytabs,
            kdc,
        })
    }

    pub(crate) fn has_keytab(&self) -> bool {
        self.keytabs.acceptor().is_some()
    }

    /// Reloads the keytab and the KDC addresses of the sources from the directory, on a blocking
    /// thread.
    pub(crate) async fn follow_keytab(self: &Arc<Self>) {
        let inner = self.clone();
        let follow = move || {
            inner.keytabs.follow(&inner.vault);
            inner.realms.follow(&*inner.people);
        };
        let _ = tokio::task::spawn_blocking(follow).await;
    }

    /// Returns the semaphore that limits concurrent attempts for this account, or for this name if
    /// it is unknown.
    pub(crate) fn queue(&self, name: &str, account: Option<&Account>) -> Option<&Semaphore> {
        let hash = match account {
            Some(account) => self.random.hash_one(account.id),
            None => self.random.hash_one(name.to_lowercase()),
        };
        self.queues.get(hash as usize % QUEUES)
    }

    /// Returns whether the address is exempt from lockout, typically because many users share it.
    fn is_exempt(&self, address: IpAddr) -> bool {
        let text = self.people.text(key::LOCKOUT_EXEMPT);
        ntlm::contains(&text, address)
    }

    /// Logs a successful login and updates the metrics and the last login time.
    pub(crate) fn accepted(&self, identity: &Identity, origin: &Origin) {
        let mechanism = identity.mechanism.name();
        metrics::counter!("posthouse_auth_accepted_total", "mechanism" => mechanism).increment(1);
        tracing::info!(
            target: "security", service = origin.service.kerberos_name(), address = %origin.address,
            mechanism, name = %escaped(&identity.account.name), "signed on"
        );
        // The last login belongs to the user who authenticated, not to the owner of the mailbox.
        let who = identity.acting.as_ref().unwrap_or(&identity.account);
        self.last_sign_ons.note(who.id, origin.service, self.now());
    }

    /// Logs and records a failed login, and applies the lockout after too many guesses.
    pub(crate) fn refused(
        &self,
        failure: Failure,
        mechanism: Mechanism,
        origin: &Origin,
    ) -> Reason {
        let Failure { reason, name, account, explanation } = failure;
        let explanation = *explanation;
        let now = self.now();
        if reason.is_guess() {
            let subject = |account: &Arc<Account>| match reason {
                Reason::SecondFactorWrong => Subject::SecondFactor(account.id),
                _ => Subject::Account(account.id),
            };
            if let Some(account) = &account
                && self.lockout.fail(subject(account), now)
            {
                tracing::warn!(target: "security", name = %escaped(&account.name), "account locked out");
            }
            if !self.is_exempt(origin.address)
                && self.lockout.fail(Subject::network(origin.address), now)
            {
                tracing::warn!(target: "security", address = %origin.address, "address locked out");
            }
        }
        let service = origin.service.kerberos_name();
        let (mechanism, name) = (mechanism.name(), escaped(&name));
        metrics::counter!(
            "posthouse_auth_refused_total", "mechanism" => mechanism, "reason" => reason.label()
        )
        .increment(1);
        tracing::warn!(
            target: "security", service, address = %origin.address, mechanism, name = %name,
            reason = %escaped(&reason.to_string()), "sign-on refused"
        );
        self.failures.push(FailureRecord {
            at: now,
            service: service.to_owned(),
            address: origin.address,
            mechanism: mechanism.to_owned(),
            name,
            reason: reason.clone(),
            codes: explanation.codes,
            findings: explanation.findings,
            remedies: explanation.remedies,
        });
        reason
    }
}
