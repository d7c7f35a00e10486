//! The authentication entry point for all protocols.

mod administration;
mod blocks;
mod certificates;
mod connections;
pub(crate) mod oidc;
mod passkeys;
pub(crate) mod stored_login;
pub(crate) mod two_factor;

use std::{
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use posthouse_cluster::Environment;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, Directory, DirectoryUpdate,
    DocumentSpace, DomainId, PasswordVerifier, Rights, key,
};
use tokio::sync::broadcast::{self, error::RecvError};
use zeroize::Zeroizing;

use crate::{
    AuthError, AuthOptions, DeviceKind, Exchange, FailureRecord, Identity, LoginOrigin, MECHANISMS,
    Mechanism, MechanismSpec, NetlogonForwarder, Service, SessionClient, SessionEndReason,
    SessionTimeouts, SessionWatch,
    auth_state::{AuthState, AuthTuning, LoginFailure},
    directory_access::DirectoryAccess,
    error::escaped,
    jobs::{JobReceiver, spawn_consumer},
    policy::{lockout::LockoutSubject, session_monitor},
    sasl::{
        ntlm_response,
        password::{PasswordAttempt, check_with_code},
        scram,
    },
    verify::{ntlm, password::text::Password},
};

/// Authenticates clients of every protocol. Cloning is cheap.
#[derive(Clone)]
pub struct Authenticator {
    pub(crate) inner: Arc<AuthState>,
}

impl Authenticator {
    /// Opens the vault, loads the keytab if there is one, and subscribes to directory updates.
    pub async fn open(directory: Directory, options: AuthOptions) -> Result<Self, String> {
        Self::with_directory(Arc::new(directory), options, AuthTuning::default()).await
    }

    pub(crate) async fn with_directory(
        directory: Arc<dyn DirectoryAccess>,
        options: AuthOptions,
        tuning: AuthTuning,
    ) -> Result<Self, String> {
        let clock = Environment::real().clock;
        // Opening the state runs on a blocking thread, because it computes an Argon2 hash (the
        // dummy verifier) and reads the vault key from disk.
        let opened =
            tokio::task::spawn_blocking(move || AuthState::open(directory, options, tuning, clock));
        let inner = Arc::new(opened.await.map_err(|e| e.to_string())??);
        let updates = inner.directory.updates();
        inner.reload_kerberos().await;
        inner.scram.refresh();
        inner.domain.reload(&inner);
        let directory = &*inner.directory;
        spawn_consumer(
            directory,
            "auth-settings",
            Arc::downgrade(&inner),
            updates,
            watch_directory,
        );
        let state = (Arc::downgrade(&inner.domain), Arc::downgrade(&inner.ctx));
        spawn_consumer(
            directory,
            "ntlm-domain",
            state,
            directory.updates(),
            ntlm::watch_membership,
        );
        let env = directory.environment();
        let updates = directory.updates();
        let run = move |monitor| session_monitor::run_monitor(monitor, updates.resubscribe());
        tokio::spawn(env.supervise("session-monitor", Arc::downgrade(&inner.session_monitor), run));
        Ok(Self { inner })
    }

    /// Returns the names of the mechanisms to advertise on this connection, strongest first.
    pub fn offered_mechanisms(&self, origin: &LoginOrigin) -> Vec<&'static str> {
        let listed = |spec: &&MechanismSpec| {
            self.is_available(spec, origin)
                && (spec.mechanism != Mechanism::ScramSha256Plus
                    || self.inner.scram.advertises_plus())
        };
        MECHANISMS.iter().filter(listed).map(|spec| spec.name).collect()
    }

    /// Returns whether the mechanism can be used on this connection. A usable mechanism is not
    /// necessarily advertised; see [`Authenticator::offered_mechanisms`].
    fn is_available(&self, spec: &MechanismSpec, origin: &LoginOrigin) -> bool {
        // Kerberos needs TLS too, because no SASL security layer protects the session after it.
        let is_exempt = matches!(spec.mechanism, Mechanism::Plain | Mechanism::Login);
        spec.services.contains(&origin.service)
            && (origin.tls || (is_exempt && self.allows_plaintext_password(origin)))
            && match spec.mechanism {
                Mechanism::ScramSha256 => self.inner.scram.is_offered(),
                Mechanism::ScramSha256Plus => {
                    self.inner.scram.is_offered() && scram::can_bind(origin)
                }
                Mechanism::External => self.inner.certificates.can_authenticate(origin),
                Mechanism::OauthBearer | Mechanism::XOauth2 => {
                    self.inner.oidc_provider().is_some_and(|it| it.accepts_mail_clients())
                }
                Mechanism::Ntlm => ntlm_response::is_offered(&self.inner, origin),
                Mechanism::GssSpnego | Mechanism::Negotiate => {
                    self.inner.has_keytab() || ntlm_response::is_offered(&self.inner, origin)
                }
                _ => !spec.needs_keytab || self.inner.has_keytab(),
            }
    }

    /// Returns whether the client is a device that may submit mail with a password but without TLS.
    fn allows_plaintext_password(&self, origin: &LoginOrigin) -> bool {
        origin.service == crate::Service::Submission
            && crate::verify::ntlm::contains(
                &self.inner.directory.text(key::SMTP_PLAINTEXT_AUTH_NETWORKS),
                origin.address,
            )
    }

    /// Starts a SASL or HTTP Negotiate exchange. The mechanism name is case-insensitive. Returns
    /// [`AuthError::NotAvailable`] if the mechanism is not available.
    pub fn start(&self, mechanism: &str, origin: LoginOrigin) -> Result<Exchange, AuthError> {
        let named = MECHANISMS.iter().find(|spec| spec.name.eq_ignore_ascii_case(mechanism));
        match named {
            Some(spec) if self.is_available(spec, &origin) => {
                Ok(Exchange::new(self.inner.clone(), spec.mechanism, origin))
            }
            _ => {
                let reason = AuthError::NotAvailable(escaped(mechanism));
                let mechanism = named.map_or(Mechanism::Password, |spec| spec.mechanism);
                Err(self.inner.record_failure(
                    LoginFailure::new(reason, "", None),
                    mechanism,
                    &origin,
                ))
            }
        }
    }

    /// Verifies a password supplied by the protocol itself (IMAP LOGIN, LDAP simple bind, HTTP
    /// form). TLS is required.
    ///
    /// An unknown user and a wrong password take the same time and have the same
    /// [`AuthError::client_message`]. The web UI also requires the second factor if the account has
    /// one; see [`Authenticator::verify_web_login`].
    pub async fn verify_password(
        &self,
        name: &str,
        password: &str,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        self.verify_password_and_code(name, password, None, origin).await
    }

    pub(crate) async fn verify_password_and_code(
        &self,
        name: &str,
        password: &str,
        code: Option<&str>,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let attempt = PasswordAttempt {
            mechanism: Mechanism::Password,
            origin: origin.clone(),
            name: name.to_owned(),
            password: Password::new(password),
            authzid: String::new(),
            new_password: None,
        };
        self.verify_credentials(attempt, code.map(str::to_owned)).await
    }

    /// Verifies a password login. Without TLS, the login is rejected before the password is
    /// examined, unless the client's network is exempt.
    pub(crate) async fn verify_credentials(
        &self,
        attempt: PasswordAttempt,
        code: Option<String>,
    ) -> Result<Identity, AuthError> {
        if !attempt.origin.tls && !self.allows_plaintext_password(&attempt.origin) {
            let reason = AuthError::NotAvailable("password authentication without TLS".to_owned());
            let failure = LoginFailure::new(reason, &attempt.name, None);
            return Err(self.inner.record_failure(failure, Mechanism::Password, &attempt.origin));
        }
        check_with_code(self.inner.clone(), attempt, code).await
    }

    /// Computes an Argon2id verifier on the blocking pool, waiting while the pool is overloaded.
    /// Use [`Authenticator::new_password`] to derive the other stored credentials as well.
    pub async fn hash_password(&self, password: &str) -> PasswordVerifier {
        self.inner.hasher.hash(password).await
    }

    /// Creates a web session for an authenticated identity and returns an opaque token, of which
    /// only the hash is replicated. If the directory is not writable because there is no quorum or
    /// the disk is full, the session is stored on this node only.
    pub async fn create_session(
        &self,
        identity: &Identity,
        client: SessionClient,
    ) -> Result<String, AuthError> {
        if self.missing_step(identity).is_some() {
            return Err(AuthError::SecondFactorWanted);
        }
        let created = self.inner.sessions.create(&identity.grant, client, self.inner.now()).await;
        created.map_err(|error| AuthError::DirectoryDown(error.to_string()))
    }

    /// Returns the identity for a web session token received from `address`.
    ///
    /// Every call revalidates the session, so it ends when the account is disabled or its password
    /// changes. This call does not reset the idle timeout; see [`Authenticator::touch_session`].
    pub fn session(&self, token: &str, address: IpAddr) -> Option<Identity> {
        let inner = &self.inner;
        let grant = inner.sessions.valid_grant(token, address, inner.now())?;
        let access = (&*inner.admission.rules(), Service::Http, address);
        let validated = inner.validate_session(&grant, access);
        let account = validated.inspect_err(|cause| {
            tracing::info!(target: "security", account = ?grant.account.0, %address, cause = ?cause.to_string(),
                "web session ended");
        });
        let account = account.ok()?;
        let rights = match self.is_session_extended(token) {
            true => Rights::None,
            false => inner.directory.rights(account.id),
        };
        Some(Identity { account, mechanism: grant.mechanism, rights, grant, proxy_user: None })
    }

    /// Records user activity (a key press or click) in a web session, which resets its idle timeout
    /// on all nodes.
    pub fn touch_session(&self, token: &str, address: IpAddr) {
        self.inner.sessions.used(token, address, self.inner.now());
    }

    /// Returns the kind of device on which a web session was started.
    pub fn session_device(&self, token: &str) -> DeviceKind {
        self.inner.sessions.device(token, self.inner.now())
    }

    /// Returns whether a web session has outlasted the ordinary lifetime because the user stays
    /// signed in. It must then grant no administrative access.
    pub fn is_session_extended(&self, token: &str) -> bool {
        self.inner.sessions.is_extended(token, self.inner.now())
    }

    /// Returns the maximum lifetime of a persistent session, or `None` if a session that is not
    /// used would last no longer than an ordinary one.
    pub fn persistent_session_length(&self, domain: Option<DomainId>) -> Option<Duration> {
        let timeouts = |kind| SessionTimeouts::from_settings(&*self.inner.directory, domain, kind);
        let SessionTimeouts { length, idle } = timeouts(DeviceKind::Persistent);
        (length.min(idle.unwrap_or(length)) > timeouts(DeviceKind::Own).length).then_some(length)
    }

    /// Returns the web session timeouts for the users of a domain.
    pub fn session_timeouts(&self, domain: DomainId, computer: DeviceKind) -> SessionTimeouts {
        SessionTimeouts::from_settings(&*self.inner.directory, Some(domain), computer)
    }

    /// Returns whether the access rules allow an account that has authenticated to one service to
    /// use the service of `origin` from its address.
    pub fn is_allowed(&self, account: AccountId, origin: &LoginOrigin) -> bool {
        let rules = self.inner.admission.rules();
        rules.check(&*self.inner.directory, account, origin.service, origin.address).is_ok()
    }

    /// Starts monitoring the session of a long-lived connection, such as IMAP. The returned handle
    /// reports when the session must end, for example because the account was disabled.
    pub fn watch_session(&self, identity: &Identity, origin: &LoginOrigin) -> SessionWatch {
        self.inner.session_monitor.watch(identity.grant.clone(), origin.service, origin.address)
    }

    /// Checks that an earlier login is still valid, and returns its identity with the current
    /// account data and rights.
    pub fn revalidate(
        &self,
        identity: Identity,
        origin: &LoginOrigin,
    ) -> Result<Identity, SessionEndReason> {
        let access = (&*self.inner.admission.rules(), origin.service, origin.address);
        let account = self.inner.validate_session(&identity.grant, access)?;
        Ok(Identity { rights: self.inner.directory.rights(account.id), account, ..identity })
    }

    /// Ends all sessions of an account, for the web UI and every protocol, on all nodes.
    pub async fn sign_out(&self, actor: Actor, account: AccountId) -> Result<(), ChangeError> {
        let Some(change) = self.inner.next_epoch_change(account) else { return Ok(()) };
        let audit_entry = (self.inner.directory.account(account))
            .map(|account| Change::Audit(format!("signed out {} everywhere", account.name)));
        let changes = [change].into_iter().chain(audit_entry).collect();
        self.inner.directory.change(actor, Change::All(changes)).await
    }

    /// Ends a web session.
    pub async fn end_session(&self, token: &str) {
        if let Err(error) = self.inner.sessions.end(token, self.inner.now()).await {
            tracing::warn!(target: "warning", %error,
                "cannot replicate the end of a web session; it has ended on this node only");
        }
    }

    /// Stores a keytab, encrypted and replicated, and activates it. The error describes the problem
    /// with the keytab.
    pub async fn put_keytab(&self, actor: Actor, keytab: &[u8]) -> Result<Vec<String>, String> {
        let entries = self.inner.keytabs.put(&self.inner.vault, actor, keytab).await?;
        self.inner.reload_kerberos().await;
        if self.inner.has_keytab() {
            Ok(entries)
        } else {
            Err("the keytab was stored, but the Kerberos library rejected it; see the log"
                .to_owned())
        }
    }

    /// Describes each entry of the active keytab: principal, key version and encryption type.
    pub fn keytab(&self) -> Vec<String> {
        self.inner.keytabs.list()
    }

    /// Sets the forwarder that passes NTLM logon requests to the node that holds the Netlogon
    /// secure channel.
    pub fn set_netlogon_forwarder(&self, forwarder: Arc<dyn NetlogonForwarder>) {
        self.inner.domain.set_forwarder(forwarder);
    }

    /// Handles a request that another node sent through its [`NetlogonForwarder`].
    pub async fn handle_netlogon_request(&self, request: &str) -> Result<Vec<u8>, String> {
        self.inner.domain.handle_forwarded(&self.inner, request).await
    }

    /// Encrypts a secret for the replicated directory, with a key that is stored in the node's data
    /// directory. The same `context` is required to decrypt it.
    pub fn seal(&self, context: &str, secret: &[u8]) -> Vec<u8> {
        self.inner.vault.seal(context, secret)
    }

    /// Decrypts the output of [`Authenticator::seal`].
    pub fn unseal(&self, context: &str, ciphertext: &[u8]) -> Option<Vec<u8>> {
        self.inner.vault.unseal(context, ciphertext).map(|secret| secret.to_vec())
    }

    /// Encrypts a secret and stores it in the replicated directory under a name such as
    /// `cluster.authority`.
    pub async fn put_secret(
        &self,
        actor: Actor,
        name: &str,
        secret: &[u8],
    ) -> Result<(), ChangeError> {
        let ciphertext = self.inner.vault.seal(name, secret);
        let change = Change::PutSecret { name: name.to_owned(), ciphertext };
        self.inner.directory.change(actor, change).await
    }

    /// Stores a secret unless one with this name exists. If several nodes try at once, all of them
    /// afterwards read the same secret.
    pub async fn put_secret_if_absent(
        &self,
        actor: Actor,
        name: &str,
        secret: &[u8],
    ) -> Result<(), ChangeError> {
        if self.secret(name).is_some() {
            return Ok(());
        }
        self.put_first_ciphertext(actor, name, self.seal(name, secret)).await
    }

    /// Stores an encrypted secret that this node does not have, unless another node was faster.
    pub(crate) async fn put_first_ciphertext(
        &self,
        actor: Actor,
        name: &str,
        ciphertext: Vec<u8>,
    ) -> Result<(), ChangeError> {
        // The marker only has to outlast the time in which another node can be unaware of the secret.
        let marker =
            self.inner.use_marker("first-secret", name.as_bytes(), Duration::from_hours(1));
        let put = Change::PutSecret { name: name.to_owned(), ciphertext };
        match self.inner.directory.change(actor, Change::All(vec![marker, put])).await {
            Err(ChangeError::Refused(ChangeRefusedError::Exists)) => Ok(()),
            result => result,
        }
    }

    /// Returns the named secret. Returns `None` if it does not exist, or if it was encrypted with a
    /// different key, which is logged.
    pub fn secret(&self, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        let ciphertext = self.inner.directory.secret(name)?;
        let secret = self.inner.vault.unseal(name, &ciphertext);
        if secret.is_none() {
            tracing::error!(target: "error", name,
                "cannot decrypt a secret that was encrypted with a different vault key");
        }
        secret
    }

    /// Returns the vault's root key for a joining node (see [`crate::seed_vault`]). All nodes share this
    /// key. It may leave a node only in the authenticated, encrypted response to a join request.
    pub fn vault_key(&self) -> Zeroizing<Vec<u8>> {
        self.inner.vault.key()
    }

    /// Returns the log line of a failed login without its name, if that was typed and matches no
    /// account. Earlier releases logged such a name, which may be a password.
    pub fn mask_log_line(&self, text: &str) -> Option<String> {
        self.inner.mask_log_line(text)
    }

    /// Returns the most recent login failures, newest first. If `name` is given, returns only the
    /// failures of that account, under any of its names. A name without a domain that the primary
    /// domain does not have selects the users of all other domains who have it.
    pub fn failures(&self, name: Option<&str>, limit: usize) -> Vec<FailureRecord> {
        let directory = &self.inner.directory;
        let account_id =
            |name: &str| directory.login(name).or_else(|| directory.principal(name)).map(|a| a.id);
        let accounts = name.map_or_else(Vec::new, |name| match account_id(name) {
            Some(id) => vec![id],
            None => self.inner.namesakes(name).iter().map(|(_, account)| account.id).collect(),
        });
        // Names are recorded in escaped form, which doubles the backslash of `DOMAIN\user`.
        let same = |tried: &str| {
            account_id(&tried.replace("\\\\", "\\")).is_some_and(|id| accounts.contains(&id))
        };
        self.inner.failures.newest(name, limit, same)
    }

    /// Lifts the lockout that Posthouse has imposed on an account or IP address. A lockout in an
    /// external directory is not affected.
    pub async fn unlock(&self, name: &str) {
        let mut subjects = Vec::new();
        if let Ok(address) = name.parse::<IpAddr>() {
            subjects.push(LockoutSubject::network(address));
        } else if let Some(account) = self.inner.directory.login(name) {
            self.inner.upstream.reset(account.id).await;
            subjects.extend(LockoutSubject::all_of(account.id));
        }
        for subject in subjects {
            let actor = Actor::System("lockout".to_owned());
            self.inner.lockout.unlock(subject, actor, self.inner.now()).await;
        }
    }
}

/// Applies directory updates until the authenticator is dropped.
async fn watch_directory(
    inner: Weak<AuthState>,
    mut updates: JobReceiver<broadcast::Receiver<DirectoryUpdate>>,
) {
    loop {
        match updates.recv().await {
            Ok(DirectoryUpdate::Configuration) | Err(RecvError::Lagged(_)) => match inner.upgrade()
            {
                Some(inner) => {
                    inner.reload_kerberos().await;
                    inner.certificates.apply_settings();
                    inner.certificates.invalidate_registry();
                    inner.scram.refresh();
                }
                None => return,
            },
            Ok(
                update @ (DirectoryUpdate::Account(_)
                | DirectoryUpdate::Document(DocumentSpace::Credential)),
            ) => {
                let Some(inner) = inner.upgrade() else { return };
                if matches!(update, DirectoryUpdate::Document(_)) {
                    inner.certificates.invalidate_registry();
                }
                inner.scram.refresh();
            }
            Ok(_) => {}
            Err(RecvError::Closed) => return,
        }
    }
}
