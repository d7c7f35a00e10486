//! The one entry for all protocols.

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

/// Answers every protocol in the same way. Cheap to clone.
#[derive(Clone)]
pub struct Authenticator {
    pub(crate) inner: Arc<Inner>,
}

impl Authenticator {
    /// Opens the vault and prepares the keytab, if there is one. Follows the directory's updates.
    pub async fn open(directory: Directory, options: AuthOptions) -> Result<Self, String> {
        Self::over(Arc::new(directory), options, Tuning::default()).await
    }

    pub(crate) async fn over(
        people: Arc<dyn People>,
        options: AuthOptions,
        tuning: Tuning,
    ) -> Result<Self, String> {
        let clock = Environment::real().clock;
        // Argon2 for the dummy verifier and reading the key take a moment.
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

    /// Mechanism names to offer now to a connection like `origin`, strongest first.
    pub fn offered(&self, origin: &Origin) -> Vec<&'static str> {
        let listed = |spec: &&MechanismSpec| {
            self.offers(spec, origin)
                && (spec.mechanism != Mechanism::ScramSha256Plus || self.inner.scram.lists_plus())
        };
        MECHANISMS.iter().filter(listed).map(|spec| spec.name).collect()
    }

    /// Whether it can be used. [`Authenticator::offered`] may leave it out all the same.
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
        // what does without TLS are tickets
        spec.needs_tls || self.inner.people.flag(key::KERBEROS_TLS)
    }

    /// Starts a SASL exchange (or HTTP Negotiate) by mechanism name, any case. [`Reason::NotAvailable`] if it is not offered.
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

    /// Verifies a password that the protocol itself brought (IMAP LOGIN, LDAP simple bind, HTTP form). Equal time and
    /// equal [`Reason::public`] for unknown user and wrong password. Refused without TLS. On the pages a second factor is wanted
    /// where there is one: see [`Authenticator::web_password`].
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

    /// No password is looked at without TLS.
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

    /// Makes a verifier alone: argon2id, on the blocking pool. Waits as long as there is too much to do. What else belongs to a password
    /// is made by [`Authenticator::new_password`].
    pub async fn hash_password(&self, password: &str) -> PasswordVerifier {
        self.inner.local.hash(password).await
    }

    /// Makes a web session for a signed-on identity: an opaque token, replicated by its hash. Where the directory cannot
    /// be written, because this side of the cluster has no majority or the disk is full, the session is kept on this node only.
    pub async fn create_session(&self, identity: &Identity, seat: Seat) -> Result<String, Reason> {
        let made = self.inner.sessions.create(&identity.grant, seat, self.inner.now()).await;
        made.map_err(|error| Reason::DirectoryDown(error.to_string()))
    }

    /// The identity behind a web session token that came from this address. Judged again each time: a disabled account is
    /// signed out, and one whose password was changed since. Asking does not keep it alive: see [`Authenticator::session_used`].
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

    /// Somebody has pressed a key or clicked in a web session: its idle time begins anew, on all nodes.
    pub async fn session_used(&self, token: &str, address: IpAddr) {
        self.inner.sessions.used(token, address, self.inner.now()).await;
    }

    /// Whose computer a web session was begun at.
    pub fn session_computer(&self, token: &str) -> Computer {
        self.inner.sessions.computer(token, self.inner.now())
    }

    /// How long web sessions hold for the users of a domain.
    pub fn session_terms(&self, domain: DomainId, computer: Computer) -> Terms {
        Terms::of(&*self.inner.people, domain, computer)
    }

    /// Whether the access rules let somebody who has signed on to one service use another from there.
    pub fn is_allowed(&self, account: AccountId, origin: &Origin) -> bool {
        self.inner.admission.allow_here(account, origin).is_ok()
    }

    /// Watches over a session of a protocol that keeps connections open.
    pub fn watch(&self, identity: &Identity, origin: &Origin) -> Standing {
        self.inner.leavers.watch(identity.grant.clone(), origin.service, origin.address)
    }

    /// Ends all sessions of an account, on all nodes: of the web and of every protocol.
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

    /// Stores a keytab (encrypted, replicated) and takes it into use. The error says what is wrong with it.
    pub async fn put_keytab(&self, actor: Actor, keytab: &[u8]) -> Result<Vec<String>, String> {
        let entries = self.inner.keytabs.put(&self.inner.vault, actor, keytab).await?;
        self.inner.follow_keytab().await;
        if self.inner.has_keytab() {
            Ok(entries)
        } else {
            Err("the keytab is stored, but the Kerberos library refuses it; see the log".to_owned())
        }
    }

    /// Entries of the present keytab: principal, kvno, enctype, in words.
    pub fn keytab(&self) -> Vec<String> {
        self.inner.keytabs.list()
    }

    /// Lets another node ask the domain's controllers about NTLM sign-ons, where `holder` leads to one.
    pub fn ask_domain_through(&self, holder: Arc<dyn ChannelHolder>) {
        self.inner.domain.set_holder(holder);
    }

    /// Answers what another node asked through its [`ChannelHolder`].
    pub async fn answer_for_domain(&self, question: &str) -> Result<Vec<u8>, String> {
        self.inner.domain.answer(&self.inner, question).await
    }

    /// Encrypts a secret for the replicated directory with a key that stays in the node's folder.
    pub fn seal(&self, context: &str, secret: &[u8]) -> Vec<u8> {
        self.inner.vault.seal(context, secret)
    }

    /// Decrypts what [`Authenticator::seal`] made.
    pub fn unseal(&self, context: &str, ciphertext: &[u8]) -> Option<Vec<u8>> {
        self.inner.vault.unseal(context, ciphertext).map(|secret| secret.to_vec())
    }

    /// Seals a secret and puts it into the replicated directory under a name, such as `cluster.authority`.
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

    /// The secret of that name. `None` if there is none, or if it was sealed with another key (which is logged).
    pub fn secret(&self, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        let ciphertext = self.inner.people.secret(name)?;
        let secret = self.inner.vault.unseal(name, &ciphertext);
        if secret.is_none() {
            tracing::error!(target: "error", name, "a secret was sealed with another vault key");
        }
        secret
    }

    /// The key that secrets are sealed with, for a node that joins (see [`crate::seed_vault`]). Every node has the same one;
    /// it may leave only through the authenticated, encrypted answer to a join.
    pub fn vault_key(&self) -> Zeroizing<Vec<u8>> {
        self.inner.vault.key()
    }

    /// The newest failures, newest first; only of `name` if given, whichever of its names the account tried.
    pub fn failures(&self, name: Option<&str>, limit: usize) -> Vec<FailureRecord> {
        let people = &self.inner.people;
        let who = |name: &str| people.login(name).or_else(|| people.principal(name)).map(|a| a.id);
        let account = name.and_then(who);
        let same = |tried: &str| account.is_some() && who(tried) == account;
        self.inner.failures.newest(name, limit, same)
    }

    /// Unlocks an account, or an address, that was locked out here.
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

/// Follows the directory until the authenticator is dropped.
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
