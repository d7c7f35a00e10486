//! The authentication entry point for all protocols.

mod administration;
mod certificates;

use std::{
    net::IpAddr,
    sync::{Arc, Weak},
};

use posthouse_cluster::Environment;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, Directory, DomainId, PasswordVerifier, Space, Update,
    key,
};
use tokio::sync::broadcast::{self, error::RecvError};
use zeroize::Zeroizing;

use crate::{
    AuthOptions, ChannelHolder, Computer, Exchange, FailureRecord, Identity, MECHANISMS, Mechanism,
    MechanismSpec, Origin, Reason, Seat, Service, Standing, Terms,
    decide::{leavers, lockout::Subject},
    inner::{Failure, Inner, Tuning},
    people::People,
    prove::{ntlm, password::text::Password},
    reason::escaped,
    sasl::{
        ntlm_response,
        password::{Claim, check_with_code},
        scram,
    },
};

/// Authenticates clients of every protocol. Cloning is cheap.
#[derive(Clone)]
pub struct Authenticator {
    pub(crate) inner: Arc<Inner>,
}

impl Authenticator {
    /// Opens the vault, loads the keytab if there is one, and subscribes to directory updates.
    pub async fn open(directory: Directory, options: AuthOptions) -> Result<Self, String> {
        Self::over(Arc::new(directory), options, Tuning::default()).await
    }

    pub(crate) async fn over(
        people: Arc<dyn People>,
        options: AuthOptions,
        tuning: Tuning,
    ) -> Result<Self, String> {
        let clock = Environment::real().clock;
        // Hashing the dummy verifier with Argon2 and reading the vault key both block.
        let opened =
            tokio::task::spawn_blocking(move || Inner::open(people, options, tuning, clock));
        let inner = Arc::new(opened.await.map_err(|e| e.to_string())??);
        let updates = inner.people.updates();
        inner.follow_keytab().await;
        inner.scram.look();
        inner.domain.look(&inner);
        tokio::spawn(follow(Arc::downgrade(&inner), updates));
        let (domain, ground) = (Arc::downgrade(&inner.domain), Arc::downgrade(&inner.ground));
        tokio::spawn(ntlm::follow(domain, ground, inner.people.updates()));
        tokio::spawn(leavers::follow(Arc::downgrade(&inner.leavers), inner.people.updates()));
        Ok(Self { inner })
    }

    /// Returns the names of the mechanisms to advertise on this connection, strongest first.
    pub fn offered(&self, origin: &Origin) -> Vec<&'static str> {
        let listed = |spec: &&MechanismSpec| {
            self.offers(spec, origin)
                && (spec.mechanism != Mechanism::ScramSha256Plus || self.inner.scram.lists_plus())
        };
        MECHANISMS.iter().filter(listed).map(|spec| spec.name).collect()
    }

    /// Returns whether the mechanism can be used. [`Authenticator::offered_mechanisms`] may still
    /// omit it.
    fn offers(&self, spec: &MechanismSpec, origin: &Origin) -> bool {
        spec.services.contains(&origin.service)
            && (origin.tls || !self.needs_tls(spec))
            && match spec.mechanism {
                Mechanism::ScramSha256 => self.inner.scram.is_offered(),
                Mechanism::ScramSha256Plus => {
                    self.inner.scram.is_offered() && scram::can_bind(origin)
                }
                Mechanism::External => self.inner.certificates.may_sign_on(origin),
                Mechanism::OauthBearer => self.inner.bearer.get().is_some(),
                Mechanism::Ntlm => ntlm_response::is_offered(&self.inner, origin),
                Mechanism::GssSpnego | Mechanism::Negotiate => {
                    self.inner.has_keytab() || ntlm_response::is_offered(&self.inner, origin)
                }
                _ => !spec.needs_keytab || self.inner.has_keytab(),
            }
    }

    fn needs_tls(&self, spec: &MechanismSpec) -> bool {
        // Only the Kerberos mechanisms can work without TLS.
        spec.needs_tls || self.inner.people.flag(key::KERBEROS_TLS)
    }

    /// Starts a SASL or HTTP Negotiate exchange. The mechanism name is case-insensitive. Returns
    /// [`AuthError::NotAvailable`] if the mechanism is not available.
    pub fn start(&self, mechanism: &str, origin: Origin) -> Result<Exchange, Reason> {
        let named = MECHANISMS.iter().find(|spec| spec.name.eq_ignore_ascii_case(mechanism));
        match named {
            Some(spec) if self.offers(spec, &origin) => {
                Ok(Exchange::new(self.inner.clone(), spec.mechanism, origin))
            }
            _ => {
                let reason = Reason::NotAvailable(escaped(mechanism));
                let mechanism = named.map_or(Mechanism::Password, |spec| spec.mechanism);
                Err(self.inner.refused(Failure::new(reason, "", None), mechanism, &origin))
            }
        }
    }

    /// Verifies a password supplied by the protocol itself (IMAP LOGIN, LDAP simple bind, HTTP
    /// form). TLS is required.
    ///
    /// An unknown user and a wrong password take the same time and have the same
    /// [`AuthError::client_message`]. The web UI also requires the second factor if the account has
    /// one; see [`Authenticator::verify_web_login`].
    pub async fn password(
        &self,
        name: &str,
        password: &str,
        origin: &Origin,
    ) -> Result<Identity, Reason> {
        self.password_and_code(name, password, None, origin).await
    }

    pub(crate) async fn password_and_code(
        &self,
        name: &str,
        password: &str,
        code: Option<&str>,
        origin: &Origin,
    ) -> Result<Identity, Reason> {
        let claim = Claim {
            mechanism: Mechanism::Password,
            origin: origin.clone(),
            name: name.to_owned(),
            password: Password::new(password),
            authzid: String::new(),
            new_password: None,
        };
        self.checked(claim, code.map(str::to_owned)).await
    }

    /// Verifies a password login. Without TLS, the login is rejected before the password is
    /// examined.
    pub(crate) async fn checked(
        &self,
        claim: Claim,
        code: Option<String>,
    ) -> Result<Identity, Reason> {
        if !claim.origin.tls {
            let reason = Reason::NotAvailable("a password without TLS".to_owned());
            let failure = Failure::new(reason, &claim.name, None);
            return Err(self.inner.refused(failure, Mechanism::Password, &claim.origin));
        }
        check_with_code(self.inner.clone(), claim, code).await
    }

    /// Computes an Argon2id verifier on the blocking pool, waiting while the pool is overloaded.
    /// Use [`Authenticator::new_password`] to derive the other stored credentials as well.
    pub async fn hash_password(&self, password: &str) -> PasswordVerifier {
        self.inner.local.hash(password).await
    }

    /// Creates a web session for an authenticated identity and returns an opaque token, of which
    /// only the hash is replicated. If the directory is not writable because there is no quorum or
    /// the disk is full, the session is stored on this node only.
    pub async fn create_session(&self, identity: &Identity, seat: Seat) -> Result<String, Reason> {
        let made = self.inner.sessions.create(&identity.grant, seat, self.inner.now()).await;
        made.map_err(|error| Reason::DirectoryDown(error.to_string()))
    }

    /// Returns the identity for a web session token received from `address`.
    ///
    /// Every call revalidates the session, so it ends when the account is disabled or its password
    /// changes. This call does not reset the idle timeout; see [`Authenticator::touch_session`].
    pub fn session(&self, token: &str, address: IpAddr) -> Option<Identity> {
        let inner = &self.inner;
        let grant = inner.sessions.holding(token, address, inner.now())?;
        let place = (&*inner.admission.rules(), Service::Http, address);
        let judged = inner.judge(&grant, place);
        let account = judged.inspect_err(|cause| {
            tracing::info!(target: "security", account = ?grant.account.0, %address, cause = ?cause.to_string(), "a web session is over");
        });
        let account = account.ok()?;
        let rights = inner.people.rights(account.id);
        Some(Identity { account, mechanism: grant.mechanism, rights, grant, acting: None })
    }

    /// Records user activity (a key press or click) in a web session, which resets its idle timeout
    /// on all nodes.
    pub async fn session_used(&self, token: &str, address: IpAddr) {
        self.inner.sessions.used(token, address, self.inner.now()).await;
    }

    /// Returns the kind of device on which a web session was started.
    pub fn session_computer(&self, token: &str) -> Computer {
        self.inner.sessions.computer(token, self.inner.now())
    }

    /// Returns the web session timeouts for the users of a domain.
    pub fn session_terms(&self, domain: DomainId, computer: Computer) -> Terms {
        Terms::of(&*self.inner.people, domain, computer)
    }

    /// Returns whether the access rules allow an account that has authenticated to one service to
    /// use the service of `origin` from its address.
    pub fn is_allowed(&self, account: AccountId, origin: &Origin) -> bool {
        self.inner.admission.allow_here(account, origin).is_ok()
    }

    /// Starts monitoring a session of a protocol with long-lived connections.
    pub fn watch(&self, identity: &Identity, origin: &Origin) -> Standing {
        self.inner.leavers.watch(identity.grant.clone(), origin.service, origin.address)
    }

    /// Ends all sessions of an account, for the web UI and every protocol, on all nodes.
    pub async fn sign_out(&self, actor: Actor, account: AccountId) -> Result<(), ChangeError> {
        match self.inner.next_epoch(account) {
            Some(change) => self.inner.people.change(actor, change).await,
            None => Ok(()),
        }
    }

    /// Ends a web session.
    pub async fn end_session(&self, token: &str) {
        if let Err(error) = self.inner.sessions.end(token, self.inner.now()).await {
            tracing::warn!(target: "warning", %error, "a web session has ended on this node only");
        }
    }

    /// Stores a keytab, encrypted and replicated, and activates it. The error describes the problem
    /// with the keytab.
    pub async fn put_keytab(&self, actor: Actor, keytab: &[u8]) -> Result<Vec<String>, String> {
        let entries = self.inner.keytabs.put(&self.inner.vault, actor, keytab).await?;
        self.inner.follow_keytab().await;
        if self.inner.has_keytab() {
            Ok(entries)
        } else {
            Err("the keytab is stored, but the Kerberos library refuses it; see the log".to_owned())
        }
    }

    /// Describes each entry of the active keytab: principal, key version and encryption type.
    pub fn keytab(&self) -> Vec<String> {
        self.inner.keytabs.list()
    }

    /// Sets the forwarder that passes NTLM logon requests to the node that holds the Netlogon
    /// secure channel.
    pub fn ask_domain_through(&self, holder: Arc<dyn ChannelHolder>) {
        self.inner.domain.set_holder(holder);
    }

    /// Handles a request that another node sent through its [`NetlogonForwarder`].
    pub async fn answer_for_domain(&self, question: &str) -> Result<Vec<u8>, String> {
        self.inner.domain.answer(&self.inner, question).await
    }

    /// Encrypts a secret for the replicated directory, with a key that is stored in the node's data
    /// directory.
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
        self.inner.people.change(actor, change).await
    }

    /// Returns the named secret. Returns `None` if it does not exist, or if it was encrypted with a
    /// different key, which is logged.
    pub fn secret(&self, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        let ciphertext = self.inner.people.secret(name)?;
        let secret = self.inner.vault.unseal(name, &ciphertext);
        if secret.is_none() {
            tracing::error!(target: "error", name, "a secret was sealed with another vault key");
        }
        secret
    }

    /// Returns the vault key for a joining node (see [`crate::seed_vault`]). All nodes share this
    /// key. It may leave a node only in the authenticated, encrypted response to a join request.
    pub fn vault_key(&self) -> Zeroizing<Vec<u8>> {
        self.inner.vault.key()
    }

    /// Returns the most recent login failures, newest first. If `name` is given, returns only the
    /// failures of that account, under any of its names.
    pub fn failures(&self, name: Option<&str>, limit: usize) -> Vec<FailureRecord> {
        let people = &self.inner.people;
        let who = |name: &str| people.login(name).or_else(|| people.principal(name)).map(|a| a.id);
        let account = name.and_then(who);
        let same = |tried: &str| account.is_some() && who(tried) == account;
        self.inner.failures.newest(name, limit, same)
    }

    /// Removes the Posthouse lockout of an account or IP address.
    pub async fn unlock(&self, name: &str) {
        let subject = match name.parse::<IpAddr>() {
            Ok(address) => Some(Subject::network(address)),
            Err(_) => self.inner.people.login(name).map(|account| Subject::Account(account.id)),
        };
        if let Some(subject) = subject {
            let actor = Actor::System("lock-out".to_owned());
            if let Subject::Account(account) = subject {
                self.inner.upstream.give_back_all(account).await;
                let codes = Subject::SecondFactor(account);
                self.inner.lockout.unlock(codes, actor.clone(), self.inner.now()).await;
            }
            self.inner.lockout.unlock(subject, actor, self.inner.now()).await;
        }
    }
}

/// Applies directory updates until the authenticator is dropped.
async fn follow(inner: Weak<Inner>, mut updates: broadcast::Receiver<Update>) {
    loop {
        match updates.recv().await {
            Ok(Update::Configuration) | Err(RecvError::Lagged(_)) => match inner.upgrade() {
                Some(inner) => {
                    inner.follow_keytab().await;
                    inner.certificates.follow();
                    inner.certificates.forget();
                    inner.scram.look();
                }
                None => return,
            },
            Ok(update @ (Update::Account(_) | Update::Document(Space::Credential))) => {
                let Some(inner) = inner.upgrade() else { return };
                if matches!(update, Update::Document(_)) {
                    inner.certificates.forget();
                }
                inner.scram.look();
            }
            Ok(_) => {}
            Err(RecvError::Closed) => return,
        }
    }
}
