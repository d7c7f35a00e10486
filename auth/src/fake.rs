//! An in-memory directory for tests, and authenticators that use it.

use std::{
    collections::{BTreeMap, HashMap},
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, Timestamp, env::BoxFuture};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Actor, Change, ChangeError, ChangeRefusedError,
    DirectoryUpdate, DocumentSpace, DomainId, PasswordVerifier, Rights, SETTINGS, Sid, SourceId,
    SourceSpec, UnreadableDocument, User, key, new_id,
};
use tokio::sync::broadcast;

use crate::{
    AuthOptions, Authenticator, LoginOrigin, Service, auth_state::AuthTuning,
    directory_access::DirectoryAccess, verify::password::Argon2Cost,
};

type Ephemerals = HashMap<(String, Vec<u8>), (Arc<Vec<u8>>, Timestamp)>;

/// Document texts by space and key.
type Documents = BTreeMap<(DocumentSpace, Vec<u8>), Arc<str>>;

/// An in-memory directory. Its fields are public so that each test can set up the state it needs.
pub(crate) struct MemoryDirectory {
    pub(crate) accounts: Mutex<Vec<Arc<Account>>>,
    pub(crate) settings: Mutex<HashMap<&'static str, u64>>,
    pub(crate) texts: Mutex<HashMap<&'static str, String>>,
    pub(crate) secrets: Mutex<HashMap<String, Arc<Vec<u8>>>>,
    pub(crate) ephemerals: Mutex<Ephemerals>,
    pub(crate) documents: Mutex<Documents>,
    pub(crate) groups: Mutex<HashMap<AccountId, Vec<AccountId>>>,
    pub(crate) disabled_groups: Mutex<HashMap<AccountId, Vec<AccountId>>>,
    pub(crate) delegates: Mutex<HashMap<AccountId, Vec<AccountId>>>,
    pub(crate) sids: Mutex<HashMap<AccountId, Sid>>,
    pub(crate) sources: Mutex<Vec<Arc<SourceSpec>>>,
    pub(crate) local_blocks: Mutex<HashMap<AccountId, String>>,
    pub(crate) writes: Mutex<usize>,
    pub(crate) audit: Mutex<Vec<String>>,
    /// Whether the quorum is lost.
    down: AtomicBool,
    /// Whether writes hang forever.
    silent: AtomicBool,
    /// Whether writes fail because the disk is full.
    pub(crate) disk_full: AtomicBool,
    /// Whether this is the only node.
    pub(crate) alone: AtomicBool,
    updates: broadcast::Sender<DirectoryUpdate>,
    env: Environment,
}

impl MemoryDirectory {
    pub(crate) fn new() -> Arc<Self> {
        let settings = HashMap::from([
            (key::LOCKOUT_ACCOUNT, 10),
            (key::LOCKOUT_ADDRESS, 50),
            (key::LOCKOUT_SECONDS, 300),
            (key::WEB_SESSION, 3600),
            (key::UPSTREAM_FAILURES, 3),
            (key::UPSTREAM_SECONDS, 1800),
            (key::CACHED_PASSWORDS_HOURS, 72),
            (key::TOTP_APP_PASSWORDS_ONLY, 1),
        ]);
        Arc::new(Self {
            env: Environment::real(),
            accounts: Mutex::default(),
            settings: Mutex::new(settings),
            texts: Mutex::default(),
            secrets: Mutex::default(),
            ephemerals: Mutex::default(),
            documents: Mutex::default(),
            groups: Mutex::default(),
            disabled_groups: Mutex::default(),
            delegates: Mutex::default(),
            sids: Mutex::default(),
            sources: Mutex::default(),
            local_blocks: Mutex::default(),
            writes: Mutex::default(),
            audit: Mutex::default(),
            down: AtomicBool::new(false),
            disk_full: AtomicBool::new(false),
            alone: AtomicBool::new(false),
            silent: AtomicBool::new(false),
            updates: broadcast::channel(16).0,
        })
    }

    pub(crate) fn put(&self, account: Account) {
        let mut accounts = self.accounts.lock();
        accounts.retain(|old| old.id != account.id);
        let id = account.id;
        accounts.push(Arc::new(account));
        let _ = self.updates.send(DirectoryUpdate::Account(id));
    }

    pub(crate) fn remove(&self, id: AccountId) {
        self.accounts.lock().retain(|account| account.id != id);
        let _ = self.updates.send(DirectoryUpdate::Account(id));
    }

    pub(crate) fn set(&self, key: &'static str, value: u64) {
        self.settings.lock().insert(key, value);
    }

    pub(crate) fn set_down(&self, down: bool) {
        self.down.store(down, SeqCst);
    }

    pub(crate) fn set_silent(&self, silent: bool) {
        self.silent.store(silent, SeqCst);
    }

    /// Returns whether a change requires a key to be new that already exists.
    fn has_conflict(&self, change: &Change) -> bool {
        match change {
            Change::All(changes) => changes.iter().any(|change| self.has_conflict(change)),
            Change::PutEphemeral { space, key, only_new: true, .. } => {
                self.ephemeral(space, key).is_some()
            }
            _ => false,
        }
    }

    fn apply(&self, change: Change) {
        match change {
            Change::All(changes) => changes.into_iter().for_each(|change| self.apply(change)),
            Change::PutEphemeral { space, key, value, expires, .. } => {
                let mut ephemerals = self.ephemerals.lock();
                match value {
                    Some(value) => {
                        ephemerals.insert((space, key), (Arc::new(value), expires));
                    }
                    None => {
                        ephemerals.remove(&(space, key));
                    }
                }
            }
            Change::PutSecret { name, ciphertext } => {
                self.secrets.lock().insert(name, Arc::new(ciphertext));
                let _ = self.updates.send(DirectoryUpdate::Configuration);
            }
            Change::PutDocument { space, key, value } => {
                let mut documents = self.documents.lock();
                match value {
                    Some(value) => documents.insert((space, key), value.into()),
                    None => documents.remove(&(space, key)),
                };
                let _ = self.updates.send(DirectoryUpdate::Document(space));
            }
            Change::SetPassword { account, verifier } => {
                let found = self.account(account);
                let mut account = found.map(|found| (*found).clone()).expect("an account");
                if let AccountKind::User(user) = &mut account.kind {
                    user.password = Some(verifier);
                }
                self.put(account);
            }
            Change::Audit(text) => self.audit.lock().push(text),
            Change::Set(setting) => {
                let spec = SETTINGS.iter().find(|spec| spec.name == setting.name).expect("one");
                let text = setting.value.map(|json| serde_json::from_str(&json).expect("a text"));
                self.texts.lock().insert(spec.name, text.unwrap_or_default());
                let _ = self.updates.send(DirectoryUpdate::Configuration);
            }
            other => panic!("not faked: {other:?}"),
        }
    }
}

impl DirectoryAccess for MemoryDirectory {
    fn protocols_disabled_by_rules(&self, _: AccountId) -> Vec<String> {
        Vec::new()
    }

    fn environment(&self) -> &Environment {
        &self.env
    }

    fn login(&self, name: &str) -> Option<Arc<Account>> {
        let name = name.to_lowercase();
        let matches_name = |account: &&Arc<Account>| {
            account.name == name
                || account.user().is_some_and(|user| user.login_names.contains(&name))
        };
        self.accounts.lock().iter().find(matches_name).cloned()
    }

    fn principal(&self, principal: &str) -> Option<Arc<Account>> {
        let has = |account: &&Arc<Account>| {
            let user = account.user();
            user.is_some_and(|u| u.principals.iter().any(|p| p.eq_ignore_ascii_case(principal)))
        };
        self.accounts.lock().iter().find(has).cloned()
    }

    fn with_sid(&self, sid: &Sid) -> Vec<Arc<Account>> {
        let sids = self.sids.lock();
        sids.iter().filter(|(_, own)| *own == sid).filter_map(|(id, _)| self.account(*id)).collect()
    }

    fn sid_of(&self, id: AccountId) -> Option<Sid> {
        self.sids.lock().get(&id).cloned()
    }

    fn source_access(&self, id: AccountId) -> posthouse_directory::SourceAccess {
        let directory: &dyn DirectoryAccess = self;
        let attributes = directory.get::<posthouse_directory::SourceAttributes>(id);
        attributes.unwrap().unwrap_or_default().access
    }

    fn account(&self, id: AccountId) -> Option<Arc<Account>> {
        self.accounts.lock().iter().find(|account| account.id == id).cloned()
    }

    fn users(&self) -> Box<dyn Iterator<Item = Account>> {
        let accounts = self.accounts.lock().clone().into_iter();
        Box::new(accounts.map(|a| (*a).clone()).filter(|account| account.user().is_some()))
    }

    fn expand_network_groups(&self, list: &str) -> String {
        let plain = list.split(',').map(str::trim).map(|part| match part.strip_prefix('@') {
            None => part.to_owned(),
            Some(name) => {
                let group = self.document(DocumentSpace::Networks, name.as_bytes());
                group.map(|list| list.to_string()).unwrap_or_default()
            }
        });
        plain.collect::<Vec<_>>().join(", ")
    }

    fn called(&self, name: &str, host: &str) -> Option<Arc<Account>> {
        let has_name = |account: &Arc<Account>| account.name == format!("{name}@{host}");
        self.accounts.lock().iter().find(|account| has_name(account)).cloned()
    }

    fn domain_names(&self) -> Vec<String> {
        let accounts = self.accounts.lock();
        let names = accounts.iter().filter_map(|account| account.name.split_once('@'));
        let names: std::collections::BTreeSet<_> = names.map(|(_, domain)| domain).collect();
        names.into_iter().map(str::to_owned).collect()
    }

    fn domain_name(&self, _: DomainId) -> Option<String> {
        Some("example.test".to_owned())
    }

    fn set_local_block(&self, id: AccountId, reason: Option<String>) {
        match reason {
            Some(reason) => self.local_blocks.lock().insert(id, reason),
            None => self.local_blocks.lock().remove(&id),
        };
        let _ = self.updates.send(DirectoryUpdate::Account(id));
    }

    fn login_conflict(&self, _: AccountId) -> Option<posthouse_directory::SyncConflict> {
        None
    }

    fn canonical_name(&self, name: &str) -> String {
        name.to_lowercase()
    }

    fn rights(&self, id: AccountId) -> Rights {
        self.account(id).and_then(|a| a.user().map(|u| u.rights)).unwrap_or_default()
    }

    fn sources(&self) -> Vec<Arc<SourceSpec>> {
        self.sources.lock().clone()
    }

    fn integer(&self, key: &str) -> u64 {
        self.settings.lock().get(key).copied().unwrap_or(0)
    }

    fn flag(&self, key: &str) -> bool {
        self.integer(key) != 0
    }

    fn text(&self, key: &str) -> String {
        self.texts.lock().get(key).cloned().unwrap_or_default()
    }

    fn secret(&self, name: &str) -> Option<Arc<Vec<u8>>> {
        self.secrets.lock().get(name).cloned()
    }

    fn ephemeral(&self, space: &str, key: &[u8]) -> Option<Arc<Vec<u8>>> {
        let now = Environment::real().clock.now();
        let ephemerals = self.ephemerals.lock();
        let (value, expires) = ephemerals.get(&(space.to_owned(), key.to_vec()))?;
        (*expires > now).then(|| value.clone())
    }

    fn ephemerals(&self, space: &str) -> Vec<(Vec<u8>, Arc<Vec<u8>>)> {
        let ephemerals = self.ephemerals.lock();
        let of = ephemerals.iter().filter(|((one, _), _)| one == space);
        of.map(|((_, key), (value, _))| (key.clone(), value.clone())).collect()
    }

    fn document(&self, space: DocumentSpace, key: &[u8]) -> Option<Arc<str>> {
        self.documents.lock().get(&(space, key.to_vec())).cloned()
    }

    fn documents(&self, space: DocumentSpace, prefix: &[u8]) -> Vec<(Vec<u8>, Arc<str>)> {
        let documents = self.documents.lock();
        let of = documents.iter().filter(|((s, key), _)| *s == space && key.starts_with(prefix));
        of.map(|((_, key), text)| (key.clone(), text.clone())).collect()
    }

    fn report_unreadable(
        &self,
        space: DocumentSpace,
        key: &[u8],
        _: &Arc<str>,
        _: &serde_json::Error,
    ) -> UnreadableDocument {
        UnreadableDocument { space, key: key.to_vec() }
    }

    fn groups(&self, id: AccountId) -> Vec<AccountId> {
        self.groups.lock().get(&id).cloned().unwrap_or_default()
    }

    fn memberships(&self, id: AccountId) -> Vec<AccountId> {
        let disabled = self.disabled_groups.lock().get(&id).cloned();
        [self.groups(id), disabled.unwrap_or_default()].concat()
    }

    fn delegates(&self, mailbox: AccountId) -> Vec<AccountId> {
        self.delegates.lock().get(&mailbox).cloned().unwrap_or_default()
    }

    fn supports(&self, _: posthouse_directory::Feature) -> bool {
        true
    }

    fn change(&self, _: Actor, change: Change) -> BoxFuture<Result<(), ChangeError>> {
        *self.writes.lock() += 1;
        if self.silent.load(SeqCst) {
            return Box::pin(std::future::pending());
        }
        if self.down.load(SeqCst) {
            return Box::pin(async { Err(ChangeError::NoQuorum(String::new())) });
        }
        if self.disk_full.load(SeqCst) {
            return Box::pin(async { Err(ChangeError::DiskFull) });
        }
        if self.has_conflict(&change) {
            return Box::pin(async { Err(ChangeRefusedError::Exists.into()) });
        }
        self.apply(change);
        Box::pin(async { Ok(()) })
    }

    fn is_stale(&self) -> bool {
        false
    }

    fn is_writable(&self) -> bool {
        !self.down.load(SeqCst)
    }

    fn is_single_node(&self) -> bool {
        self.alone.load(SeqCst)
    }

    fn updates(&self) -> broadcast::Receiver<DirectoryUpdate> {
        self.updates.subscribe()
    }
}

/// Returns an authenticator over `fake` with cheap Argon2id parameters, and the guard of its
/// temporary directory.
pub(crate) async fn authenticator(
    fake: Arc<MemoryDirectory>,
) -> (Authenticator, tempfile::TempDir) {
    tuned_authenticator(fake, 64, Duration::from_millis(1)).await
}

/// Works like [`authenticator`] for a second node that has joined and received the vault key of
/// `first`.
pub(crate) async fn joined_authenticator(
    fake: Arc<MemoryDirectory>,
    first: &Authenticator,
) -> (Authenticator, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    crate::seed_vault(folder.path(), &first.vault_key()).unwrap();
    open(fake, folder, 64, Duration::from_millis(1)).await
}

/// Returns an authenticator with the given Argon2id memory cost and minimum failure delay.
pub(crate) async fn tuned_authenticator(
    fake: Arc<MemoryDirectory>,
    memory_kib: u32,
    min_failure_delay: Duration,
) -> (Authenticator, tempfile::TempDir) {
    open(fake, tempfile::tempdir().unwrap(), memory_kib, min_failure_delay).await
}

async fn open(
    fake: Arc<MemoryDirectory>,
    folder: tempfile::TempDir,
    memory_kib: u32,
    min_failure_delay: Duration,
) -> (Authenticator, tempfile::TempDir) {
    let options =
        AuthOptions { folder: folder.path().to_owned(), host: "mail.example.test".to_owned() };
    let tuning = AuthTuning { cost: Argon2Cost { memory_kib, passes: 1 }, min_failure_delay };
    (Authenticator::with_directory(fake, options, tuning).await.unwrap(), folder)
}

/// Returns the SID `S-1-5-21-<rid>` in binary format.
pub(crate) fn binary_sid(rid: u8) -> Vec<u8> {
    vec![1, 2, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, rid, 0, 0, 0]
}

pub(crate) fn sid(rid: u8) -> Sid {
    Sid::from_bytes(&binary_sid(rid)).expect("a valid SID")
}

pub(crate) fn user(name: &str, password: Option<PasswordVerifier>) -> Account {
    Account::new(
        AccountId(new_id()),
        DomainId(new_id()),
        name,
        AccountKind::User(User { password, ..User::default() }),
    )
}

/// Returns a user of an external directory with the given Kerberos principal.
pub(crate) fn mapped(name: &str, source: SourceId, principal: &str) -> Account {
    let mut account = user(name, None);
    account.origin =
        AccountOrigin::Mapped { source, key: name.as_bytes().to_vec(), dn: format!("CN={name}") };
    if let AccountKind::User(user) = &mut account.kind {
        user.principals.push(principal.to_owned());
    }
    account
}

pub(crate) fn origin(service: Service, tls: bool) -> LoginOrigin {
    let address = IpAddr::from([192, 0, 2, 1]);
    let origin = LoginOrigin::new(service, address);
    if tls { origin.with_tls(crate::TlsSessionInfo::default()) } else { origin }
}
