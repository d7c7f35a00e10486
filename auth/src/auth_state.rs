//! The state shared by all logins on a node.

use std::{
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    ops::Deref,
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::env::Clock;
use posthouse_directory::{Account, AccountId, key};
use tokio::sync::Semaphore;

use crate::{
    AuthError, AuthOptions, Blocks, CredentialId, FailureRecord, Identity, LoginOrigin, Mechanism,
    blocking_pool::BlockingPool,
    connection_registry::ConnectionRegistry,
    context::AuthContext,
    directory_access::DirectoryAccess,
    error::escaped,
    explain::{self, Explanation},
    hourly_throttle::HourlyThrottle,
    mechanism::MECHANISMS,
    password_expiry::ExpiryCache,
    policy::{
        admission::Admission,
        lockout::{Lockout, LockoutSubject},
        proxy_authz::ProxyAuthorizer,
        scram_availability,
        session_monitor::SessionMonitor,
        upstream_throttle::UpstreamThrottle,
    },
    protocol_trace::TraceRecorder,
    source_lookup::RefusedBinds,
    state::{
        auth_cache::AuthCache,
        failures::{FailureLog, MASKED_NAME},
        last_login::LastLoginRecorder,
        replay_cache::ReplayCache,
        sessions::SessionStore,
        verifier_cache::VerifierCache,
    },
    vault::Vault,
    verify::{
        certificates::ClientCertificates,
        kerberos::RealmConfig,
        keytab::KeytabStore,
        ntlm,
        oidc::client::MetadataCache,
        one_time::UsedValues,
        password::{Argon2Cost, Argon2Hasher, ExternalDirectories},
    },
};

/// The minimum response time for a failed password login. It makes unknown users, wrong passwords
/// and lockouts indistinguishable.
const MIN_FAILURE_DELAY: Duration = Duration::from_millis(300);
/// The maximum number of concurrent password checks for one account. Without this limit, an
/// attacker could submit many guesses in parallel before the lockout takes effect.
const MAX_CONCURRENT_ATTEMPTS: usize = 3;
/// The maximum number of Kerberos logins that wait for a thread. Each takes less than a
/// millisecond.
const MAX_KERBEROS_QUEUED: usize = 1_024;
/// The maximum number of concurrent password checks against a KDC.
const MAX_KDC_CALLS: usize = 8;
const MAX_KDC_QUEUED: usize = 64;
/// The number of semaphores that enforce [`MAX_CONCURRENT_ATTEMPTS`]. Each account is assigned to
/// one of them by a hash.
const QUEUE_COUNT: usize = 1_024;

/// Cost and delay parameters, which tests reduce so that they run faster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AuthTuning {
    pub(crate) cost: Argon2Cost,
    pub(crate) min_failure_delay: Duration,
}

impl Default for AuthTuning {
    fn default() -> Self {
        Self { cost: Argon2Cost::for_this_process(), min_failure_delay: MIN_FAILURE_DELAY }
    }
}

/// A failed login that has not been recorded yet.
#[derive(Debug)]
pub(crate) struct LoginFailure {
    pub(crate) reason: AuthError,
    /// The login name or principal, if known.
    pub(crate) name: String,
    /// The account that the login was for, if known.
    pub(crate) account: Option<Arc<Account>>,
    pub(crate) explanation: Box<Explanation>,
    /// A client has repeated a saved password that is no longer valid, so it is no new guess.
    pub(crate) is_repetition: bool,
}

impl LoginFailure {
    /// Creates a failure that is explained by its error alone.
    pub(crate) fn new(reason: AuthError, name: &str, account: Option<Arc<Account>>) -> Self {
        let explanation = Box::new(explain::reason(&reason));
        Self { reason, name: name.to_owned(), account, explanation, is_repetition: false }
    }
}

/// All components of the authenticator. Only code that coordinates several components takes the
/// whole state.
pub(crate) struct AuthState {
    pub(crate) ctx: Arc<AuthContext>,
    pub(crate) tuning: AuthTuning,
    /// The Argon2id hasher.
    pub(crate) hasher: Arc<Argon2Hasher>,
    pub(crate) lockout: Lockout,
    pub(crate) sessions: SessionStore,
    pub(crate) connections: ConnectionRegistry,
    pub(crate) traces: Arc<TraceRecorder>,
    pub(crate) failures: Arc<FailureLog>,
    /// Limits how often the last use of an app password or API token is written.
    pub(crate) credential_uses: HourlyThrottle<CredentialId>,
    pub(crate) last_logins: LastLoginRecorder,
    /// The password verifiers used while an external directory is unreachable.
    pub(crate) verifier_cache: Arc<VerifierCache>,
    /// Recently verified HTTP Basic credentials.
    pub(crate) auth_cache: Arc<AuthCache>,
    /// Limits how many wrong passwords are sent to an external directory, so that the directory
    /// does not lock the account.
    pub(crate) upstream: UpstreamThrottle,
    /// The TOTP codes and challenges that were used on this node.
    pub(crate) used_values: UsedValues,
    pub(crate) admission: Arc<Admission>,
    pub(crate) proxy: ProxyAuthorizer,
    pub(crate) session_monitor: Arc<SessionMonitor>,
    pub(crate) keytabs: Arc<KeytabStore>,
    pub(crate) realms: RealmConfig,
    /// The pool for Kerberos library calls that are CPU-bound.
    pub(crate) kerberos_pool: BlockingPool,
    pub(crate) directories: Arc<ExternalDirectories>,
    pub(crate) replays: Arc<ReplayCache>,
    pub(crate) certificates: ClientCertificates,
    /// Whether SCRAM works for every user, which decides whether it is advertised.
    pub(crate) scram: Arc<scram_availability::ScramAvailability>,
    pub(crate) oidc_metadata: MetadataCache,
    pub(crate) expiries: ExpiryCache,
    /// The Active Directory domain that the cluster has joined.
    pub(crate) domain: Arc<ntlm::NtlmDomain>,
    queues: Vec<Semaphore>,
    random: RandomState,
}

/// Gives direct access to the shared context.
impl Deref for AuthState {
    type Target = AuthContext;

    fn deref(&self) -> &AuthContext {
        &self.ctx
    }
}

impl AuthState {
    pub(crate) fn open(
        directory: Arc<dyn DirectoryAccess>,
        options: AuthOptions,
        tuning: AuthTuning,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, String> {
        let (vault, folder) =
            (Vault::open(&options.folder, directory.clone())?, options.folder.clone());
        let blocks = Arc::new(Blocks::open(directory.clone(), &folder)?);
        let ctx = Arc::new(AuthContext {
            directory: directory.clone(),
            options,
            clock,
            vault,
            blocks,
            refused_binds: RefusedBinds::default(),
        });
        let hasher = Arc::new(Argon2Hasher::new(tuning.cost)?);
        let auth_cache = Arc::new(AuthCache::default());
        let admission = Arc::new(Admission::new(ctx.clone()));
        let keytabs = Arc::new(KeytabStore::new(directory.clone(), folder.clone()));
        let kdc_pool = Arc::new(BlockingPool::new(MAX_KDC_CALLS, MAX_KDC_QUEUED));
        let directories = ExternalDirectories::new(ctx.clone(), keytabs.clone(), kdc_pool);
        Ok(Self {
            lockout: Lockout::new(directory.clone()),
            connections: ConnectionRegistry::default(),
            traces: Arc::new(TraceRecorder::new(ctx.clone())),
            sessions: SessionStore::new(directory.clone()).with_journal(&folder, ctx.now()),
            failures: Arc::default(),
            credential_uses: HourlyThrottle::default(),
            last_logins: LastLoginRecorder::new(directory),
            verifier_cache: Arc::new(VerifierCache::new(
                ctx.clone(),
                hasher.clone(),
                auth_cache.clone(),
            )),
            upstream: UpstreamThrottle::new(ctx.clone()),
            used_values: UsedValues::default(),
            proxy: ProxyAuthorizer::new(admission.clone()),
            session_monitor: Arc::new(SessionMonitor::new(admission.clone())),
            realms: RealmConfig::new(&folder),
            kerberos_pool: BlockingPool::per_core(MAX_KERBEROS_QUEUED),
            replays: Arc::new(ReplayCache::new(ctx.clone())),
            certificates: ClientCertificates::new(ctx.clone()),
            scram: Arc::new(scram_availability::ScramAvailability::new(ctx.clone())),
            oidc_metadata: MetadataCache::default(),
            domain: Arc::new(ntlm::NtlmDomain::new(directories.controllers.clone())),
            expiries: ExpiryCache::default(),
            directories: Arc::new(directories),
            queues: (0..QUEUE_COUNT).map(|_| Semaphore::new(MAX_CONCURRENT_ATTEMPTS)).collect(),
            random: RandomState::new(),
            ctx,
            tuning,
            hasher,
            auth_cache,
            admission,
            keytabs,
        })
    }

    pub(crate) fn has_keytab(&self) -> bool {
        self.keytabs.acceptor().is_some()
    }

    /// Reloads the keytab and the KDC addresses of the sources from the directory, on a blocking
    /// thread.
    pub(crate) async fn reload_kerberos(self: &Arc<Self>) {
        let inner = self.clone();
        let reload = move || {
            inner.keytabs.reload(&inner.vault);
            inner.realms.update(&*inner.directory);
        };
        let _ = tokio::task::spawn_blocking(reload).await;
    }

    /// Returns the semaphore that limits concurrent attempts for this account, or for this name if
    /// it is unknown.
    pub(crate) fn attempt_queue(
        &self,
        name: &str,
        account: Option<&Account>,
    ) -> Option<&Semaphore> {
        let hash = match account {
            Some(account) => self.random.hash_one(account.id),
            None => self.random.hash_one(name.to_lowercase()),
        };
        self.queues.get(hash as usize % QUEUE_COUNT)
    }

    /// Returns whether the address is exempt from lockout, typically because many users share it.
    fn is_exempt(&self, address: IpAddr) -> bool {
        [key::LOCKOUT_EXEMPT, key::PROXY_PROTOCOL_NETWORKS, key::PROXY_FORWARDED_NETWORKS]
            .into_iter()
            .any(|setting| ntlm::contains(&self.directory.text(setting), address))
    }

    /// Returns the counter for the passwords that are tried for an account from this origin.
    fn password_subject(&self, account: AccountId, origin: &LoginOrigin) -> LockoutSubject {
        match self.last_logins.is_known(account, origin.address, self.now()) {
            true => LockoutSubject::KnownAddresses(account),
            false => LockoutSubject::Account(account),
        }
    }

    /// Fails if the account's password is locked out for this origin.
    pub(crate) fn check_password_lockout(
        &self,
        account: AccountId,
        origin: &LoginOrigin,
    ) -> Result<(), AuthError> {
        match self.lockout.is_locked(self.password_subject(account, origin), self.now()) {
            true => Err(AuthError::LockedOut("too many failures for this account".to_owned())),
            false => Ok(()),
        }
    }

    /// Resets the count of wrong passwords for this origin after a correct one.
    pub(crate) fn reset_password_failures(&self, account: AccountId, origin: &LoginOrigin) {
        self.lockout.record_success(self.password_subject(account, origin));
    }

    /// Returns whether a client has sent a name that belongs to no user in any domain.
    fn is_unknown(&self, name: &str) -> bool {
        !name.is_empty() && self.directory.login(name).is_none() && self.namesakes(name).is_empty()
    }

    /// See [`crate::Authenticator::mask_log_line`].
    pub(crate) fn mask_log_line(&self, text: &str) -> Option<String> {
        let (before, rest) = text.strip_prefix("login failed ")?.split_once(" name=")?;
        // A long name can have displaced the reason.
        let (name, after) = rest.split_at(rest.rfind(" reason=").unwrap_or(rest.len()));
        let all = MECHANISMS.iter().map(|spec| spec.mechanism).chain([Mechanism::Password]);
        let is_typed = all
            .filter(|mechanism| mechanism.is_password_based())
            .any(|mechanism| before.ends_with(&format!("mechanism={:?}", mechanism.name())));
        let name = name.replace(r"\'", "'").replace(r"\\", r"\");
        (is_typed && self.is_unknown(&name))
            .then(|| format!("login failed {before} name={MASKED_NAME}{after}"))
    }

    /// Logs a successful login and updates the metrics and the last login time.
    pub(crate) fn record_success(&self, identity: &Identity, origin: &LoginOrigin) {
        let mechanism = identity.mechanism.name();
        metrics::counter!("posthouse_auth_accepted_total", "mechanism" => mechanism).increment(1);
        tracing::info!(
            target: "security", service = origin.service.kerberos_name(), address = %origin.address,
            mechanism, name = %escaped(&identity.account.name), account = %identity.account.id.0,
            "login succeeded"
        );
        self.traces.record_login(identity.account.id, origin, identity.mechanism, "succeeded");
        // The last login belongs to the user who authenticated, not to the owner of the mailbox.
        let authenticated = identity.proxy_user.as_ref().unwrap_or(&identity.account);
        self.last_logins.record(authenticated.id, origin.service, origin.address, self.now());
    }

    /// Records the success or failure of a login to `account`.
    pub(crate) fn record_outcome(
        &self,
        result: Result<Identity, AuthError>,
        account: Option<Arc<Account>>,
        mechanism: Mechanism,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        result.inspect(|identity| self.record_success(identity, origin)).map_err(|reason| {
            let name = account.as_ref().map(|account| account.name.clone()).unwrap_or_default();
            self.record_failure(LoginFailure::new(reason, &name, account), mechanism, origin)
        })
    }

    /// Records a login that failed before its user was known.
    pub(crate) fn record_unnamed_failure(
        &self,
        reason: AuthError,
        mechanism: Mechanism,
        origin: &LoginOrigin,
    ) -> AuthError {
        self.record_failure(LoginFailure::new(reason, "", None), mechanism, origin)
    }

    /// Logs and records a failed login, and applies the lockout after too many guesses.
    pub(crate) fn record_failure(
        &self,
        failure: LoginFailure,
        mechanism: Mechanism,
        origin: &LoginOrigin,
    ) -> AuthError {
        let LoginFailure { reason, name, account, explanation, is_repetition } = failure;
        // The user or the password may be newer than this node's configuration.
        let reason =
            if self.directory.is_stale() { AuthError::stale_configuration() } else { reason };
        let mut explanation = *explanation;
        if let (AuthError::Disabled(_), Some(account)) = (&reason, &account)
            && let Some(conflict) = self.directory.login_conflict(account.id)
        {
            explanation.add_conflict(conflict);
        }
        let now = self.now();
        if reason.is_guess() {
            let subject = |account: &Arc<Account>| match reason {
                AuthError::SecondFactorWrong => LockoutSubject::SecondFactor(account.id),
                _ => self.password_subject(account.id, origin),
            };
            if let Some(account) = &account
                && !is_repetition
                && self.lockout.record_failure(subject(account), now)
            {
                tracing::warn!(target: "security", name = %escaped(&account.name), "account locked out");
            }
            if !self.is_exempt(origin.address)
                && self.lockout.record_failure(LockoutSubject::network(origin.address), now)
            {
                tracing::warn!(target: "security", address = %origin.address, "address locked out");
            }
        }
        if let Some(account) = &account {
            self.traces.record_login(account.id, origin, mechanism, reason.label());
        }
        let service = origin.service.kerberos_name();
        let is_masked =
            account.is_none() && mechanism.is_password_based() && self.is_unknown(&name);
        let shown = if is_masked { MASKED_NAME.to_owned() } else { escaped(&name) };
        let mechanism = mechanism.name();
        metrics::counter!(
            "posthouse_auth_refused_total", "mechanism" => mechanism, "reason" => reason.label()
        )
        .increment(1);
        tracing::warn!(
            target: "security", service, address = %origin.address, mechanism, name = %shown,
            reason = %escaped(&reason.to_string()), "login failed"
        );
        let record = FailureRecord {
            at: now,
            service: service.to_owned(),
            address: origin.address,
            mechanism: mechanism.to_owned(),
            name: shown,
            reason: reason.clone(),
            codes: explanation.codes,
            findings: explanation.findings,
            remedies: explanation.remedies,
        };
        self.failures.push(record, &name);
        reason
    }
}
