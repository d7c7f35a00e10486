//! The directory operations that authentication needs, as a trait so that tests can run without a
//! cluster.

use std::sync::Arc;

use posthouse_cluster::{Environment, env::BoxFuture};
use posthouse_directory::{
    Account, AccountId, Actor, Change, ChangeError, Directory, DirectoryUpdate, Document,
    DocumentKey, DocumentSpace, DomainId, Feature, Rights, Sid, SourceAccess, SourceSpec,
    SyncConflict, UnreadableDocument,
};
use serde::de::DeserializeOwned;
use tokio::sync::broadcast;

pub(crate) trait DirectoryAccess: Send + Sync + 'static {
    /// Returns the environment that supervises background jobs.
    fn environment(&self) -> &Environment;
    fn login(&self, name: &str) -> Option<Arc<Account>>;
    fn principal(&self, principal: &str) -> Option<Arc<Account>>;
    /// Returns the accounts that have this SID.
    fn with_sid(&self, sid: &Sid) -> Vec<Arc<Account>>;
    /// Returns the SID of an account, if a sync has stored one.
    fn sid_of(&self, id: AccountId) -> Option<Sid>;
    /// See [`Directory::source_access`].
    fn source_access(&self, id: AccountId) -> SourceAccess;
    fn account(&self, id: AccountId) -> Option<Arc<Account>>;
    /// Returns the user with this name in a domain, even if the matching mail address belongs to
    /// another account.
    fn called(&self, name: &str, host: &str) -> Option<Arc<Account>>;
    /// Returns the names of all domains, without their aliases.
    fn domain_names(&self) -> Vec<String>;
    fn domain_name(&self, id: DomainId) -> Option<String>;
    /// See [`Directory::set_local_block`].
    fn set_local_block(&self, id: AccountId, reason: Option<String>);
    /// See [`Directory::login_conflict`].
    fn login_conflict(&self, id: AccountId) -> Option<SyncConflict>;
    /// Iterates over all users without copying a large directory at once.
    fn users(&self) -> Box<dyn Iterator<Item = Account>>;
    /// Returns one spelling for all variants of a name that [`DirectoryAccess::login`] treats as
    /// equal. It is used for a name that may match no account.
    fn canonical_name(&self, name: &str) -> String;
    fn rights(&self, id: AccountId) -> Rights;
    fn sources(&self) -> Vec<Arc<SourceSpec>>;
    fn integer(&self, key: &str) -> u64;
    fn flag(&self, key: &str) -> bool;
    /// Returns a text setting.
    fn text(&self, key: &str) -> String;
    fn secret(&self, name: &str) -> Option<Arc<Vec<u8>>>;
    fn ephemeral(&self, space: &str, key: &[u8]) -> Option<Arc<Vec<u8>>>;
    /// Returns all unexpired entries of an ephemeral space, which is a namespace of replicated
    /// entries that expire, such as sessions or lockouts.
    fn ephemerals(&self, space: &str) -> Vec<(Vec<u8>, Arc<Vec<u8>>)>;
    fn document(&self, space: DocumentSpace, key: &[u8]) -> Option<Arc<str>>;
    /// Returns all documents of a space whose keys begin with `prefix`.
    fn documents(&self, space: DocumentSpace, prefix: &[u8]) -> Vec<(Vec<u8>, Arc<str>)>;
    /// See [`Directory::report_unreadable`].
    fn report_unreadable(
        &self,
        space: DocumentSpace,
        key: &[u8],
        text: &Arc<str>,
        error: &serde_json::Error,
    ) -> UnreadableDocument;
    /// Replaces each named group in a network list with its networks.
    fn expand_network_groups(&self, list: &str) -> String;
    /// Returns the groups of an account, including nested ones.
    fn groups(&self, id: AccountId) -> Vec<AccountId>;
    /// Works like [`DirectoryAccess::groups`] but includes disabled groups.
    fn memberships(&self, id: AccountId) -> Vec<AccountId>;
    /// Returns the users and groups that are delegates of a shared mailbox, according to the
    /// directory that defines the mailbox.
    fn delegates(&self, mailbox: AccountId) -> Vec<AccountId>;
    /// Returns the keywords of the protocols that the account rules turn off for a user.
    fn protocols_disabled_by_rules(&self, user: AccountId) -> Vec<String>;
    /// See [`Directory::supports`].
    fn supports(&self, feature: Feature) -> bool;
    fn change(&self, actor: Actor, change: Change) -> BoxFuture<Result<(), ChangeError>>;
    /// Returns whether a write can currently succeed, which requires a quorum.
    fn is_writable(&self) -> bool;
    /// See [`Directory::is_stale`].
    fn is_stale(&self) -> bool;
    /// Returns whether this is the only node.
    fn is_single_node(&self) -> bool;
    fn updates(&self) -> broadcast::Receiver<DirectoryUpdate>;
}

impl dyn DirectoryAccess + '_ {
    /// Works like [`Directory::get`].
    pub(crate) fn get<T: Document>(&self, key: T::Key) -> Result<Option<T>, UnreadableDocument> {
        let key = key.encode();
        self.document(T::SPACE, &key).map(|text| self.decode(T::SPACE, &key, &text)).transpose()
    }

    /// Works like [`Directory::get_all`].
    pub(crate) fn get_all<T: Document>(&self) -> Vec<(T::Key, T)> {
        let decode = |(key, text): (Vec<u8>, Arc<str>)| {
            Some((T::Key::decode(&key)?, self.decode(T::SPACE, &key, &text).ok()?))
        };
        self.documents(T::SPACE, &[]).into_iter().filter_map(decode).collect()
    }

    /// Decodes a stored text, and reports the document if that fails.
    pub(crate) fn decode<T: DeserializeOwned>(
        &self,
        space: DocumentSpace,
        key: &[u8],
        text: &Arc<str>,
    ) -> Result<T, UnreadableDocument> {
        serde_json::from_str(text).map_err(|error| self.report_unreadable(space, key, text, &error))
    }
}

impl DirectoryAccess for Directory {
    fn protocols_disabled_by_rules(&self, user: AccountId) -> Vec<String> {
        self.protocols_disabled_by_rules(user, crate::Service::ALL.iter().map(|one| one.keyword()))
    }

    fn environment(&self) -> &Environment {
        self.environment()
    }

    fn login(&self, name: &str) -> Option<Arc<Account>> {
        self.user_by_login(name)
    }

    fn principal(&self, principal: &str) -> Option<Arc<Account>> {
        self.user_by_principal(principal)
    }

    fn with_sid(&self, sid: &Sid) -> Vec<Arc<Account>> {
        self.accounts_by_sid(sid)
    }

    fn sid_of(&self, id: AccountId) -> Option<Sid> {
        self.source_attributes(id).sid
    }

    fn source_access(&self, id: AccountId) -> SourceAccess {
        self.source_access(id)
    }

    fn account(&self, id: AccountId) -> Option<Arc<Account>> {
        self.account(id)
    }

    fn users(&self) -> Box<dyn Iterator<Item = Account>> {
        Box::new(self.users())
    }

    fn called(&self, name: &str, host: &str) -> Option<Arc<Account>> {
        self.user_by_name(name, host)
    }

    fn domain_names(&self) -> Vec<String> {
        self.domains().iter().map(|domain| domain.name.clone()).collect()
    }

    fn domain_name(&self, id: DomainId) -> Option<String> {
        self.domains().iter().find(|domain| domain.id == id).map(|domain| domain.name.clone())
    }

    fn set_local_block(&self, id: AccountId, reason: Option<String>) {
        self.set_local_block(id, reason);
    }

    fn login_conflict(&self, id: AccountId) -> Option<SyncConflict> {
        self.login_conflict(id)
    }

    fn canonical_name(&self, name: &str) -> String {
        let name = name.trim().to_lowercase();
        let (local, domain) = match name.rsplit_once('@') {
            Some((local, host)) => (local, self.domain_by_name(host)),
            None => (name.as_str(), self.domains().into_iter().next()),
        };
        domain.map_or_else(|| name.clone(), |domain| format!("{local}@{}", domain.name))
    }

    fn rights(&self, id: AccountId) -> Rights {
        self.rights(id)
    }

    fn sources(&self) -> Vec<Arc<SourceSpec>> {
        self.sources()
    }

    fn integer(&self, key: &str) -> u64 {
        self.integer(key)
    }

    fn flag(&self, key: &str) -> bool {
        self.flag(key)
    }

    fn text(&self, key: &str) -> String {
        self.text(key)
    }

    fn secret(&self, name: &str) -> Option<Arc<Vec<u8>>> {
        self.secret(name)
    }

    fn ephemeral(&self, space: &str, key: &[u8]) -> Option<Arc<Vec<u8>>> {
        self.ephemeral(space, key)
    }

    fn ephemerals(&self, space: &str) -> Vec<(Vec<u8>, Arc<Vec<u8>>)> {
        self.ephemerals(space)
    }

    fn document(&self, space: DocumentSpace, key: &[u8]) -> Option<Arc<str>> {
        self.document(space, key)
    }

    fn expand_network_groups(&self, list: &str) -> String {
        self.expand_network_groups(list)
    }

    fn documents(&self, space: DocumentSpace, prefix: &[u8]) -> Vec<(Vec<u8>, Arc<str>)> {
        self.documents(space, prefix)
    }

    fn report_unreadable(
        &self,
        space: DocumentSpace,
        key: &[u8],
        text: &Arc<str>,
        error: &serde_json::Error,
    ) -> UnreadableDocument {
        self.report_unreadable(space, key, text, error)
    }

    fn groups(&self, id: AccountId) -> Vec<AccountId> {
        self.groups(id)
    }

    fn memberships(&self, id: AccountId) -> Vec<AccountId> {
        self.memberships(id)
    }

    fn delegates(&self, mailbox: AccountId) -> Vec<AccountId> {
        self.shared_mailbox_members(mailbox)
    }

    fn supports(&self, feature: Feature) -> bool {
        self.supports(feature)
    }

    fn change(&self, actor: Actor, change: Change) -> BoxFuture<Result<(), ChangeError>> {
        let directory = self.clone();
        Box::pin(async move { directory.change(actor, change).await })
    }

    fn is_writable(&self) -> bool {
        self.has_quorum()
    }

    fn is_stale(&self) -> bool {
        self.is_stale()
    }

    fn is_single_node(&self) -> bool {
        self.is_single_node()
    }

    fn updates(&self) -> broadcast::Receiver<DirectoryUpdate> {
        self.updates()
    }
}
