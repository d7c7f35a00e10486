//! [`Directory`], the handle through which other crates read and change the directory.

mod account_rules;
mod address_book;
mod address_owners;
mod audit;
mod bayes;
mod client_names;
mod clock;
pub(crate) mod copied_shares;
mod documents;
mod former_addresses;
mod former_grants;
pub(crate) mod guard;
mod inheritance;
pub(crate) mod level;
mod local_blocks;
mod networks;
pub(crate) mod proxies;
mod routes;
mod sharing;
mod sites;
pub(crate) mod writes;

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    path::PathBuf,
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use posthouse_cluster::{
    Environment, Group, GroupId, GroupSpec, MachineError, Node, NodeId, OpenError, Timestamp,
    network::Network, sqlite::ReaderPool,
};
use tokio::sync::{Semaphore, broadcast};

use crate::{
    Account, AccountEntry, AccountId, AccountKindView, AccountState, AccountView, Actor,
    AuditEntry, Change, ChangeError, ChangeOutcome, ChangeRefusedError, Collision, DeliveryTarget,
    DirectoryUpdate, DocumentSpace, Domain, DomainId, Invite, LeaverMail, LeaverPolicy,
    MailLimitViolations, MailLimits, MailboxMove, MailboxTransfer, NodeInfo, Proposal,
    QueuedRecipientFlags, Resolution, Rights, SendAs, SenderIdentity, SenderRestrictions,
    SettingType, SourceAttributes, SourceId, SourceSpec, StoreId, StoreInfo, UnreadableDocument,
    User,
    cluster::{room_store, store_of},
    machine::{
        self, DirectoryMachine, accounts_with_photo, decode_response, read_audit, read_photo,
    },
    name, settings,
    shared_index::SharedIndex,
    submit,
};

/// The number of database connections for reading the audit log and photos.
const READER_CONNECTIONS: usize = 2;
/// The number of matches that the first pass of an address book search collects.
const FIRST_PASS_MATCHES: usize = 1_024;
/// The maximum number of accounts in one page.
const MAX_PAGE_SIZE: usize = 1_000;
/// The maximum number of audit entries in one response.
const MAX_AUDIT_RESULTS: usize = 10_000;

/// The number of event attendees up to which [`Directory::own_addresses_among`] always resolves
/// every address.
const MAX_ATTENDEE_LOOKUPS: usize = 200;

/// The options for opening the directory.
#[derive(Clone, Debug)]
pub struct DirectoryOptions {
    /// The path under which the database is stored.
    pub folder: PathBuf,
    /// Whether a new domain group starts with this node as its only member.
    pub bootstrap: bool,
}

/// The filter and page of an account listing.
#[derive(Clone, Debug, Default)]
pub struct AccountFilter {
    /// Matches only accounts in this domain.
    pub domain: Option<DomainId>,
    /// Matches only accounts whose name, display name, address or telephone number contains this
    /// text, ignoring case.
    pub contains: String,
    /// Whether `contains` also matches the department and the job title.
    pub searches_job: bool,
    /// Matches only these accounts.
    pub among: Option<HashSet<AccountId>>,
    /// Matches only this kind: `user`, `group`, `alias` or `contact`.
    pub kind: Option<&'static str>,
    /// Matches only accounts created before this time.
    pub created_before: Option<Timestamp>,
    /// Matches only accounts in this state.
    pub state: Option<AccountState>,
    pub excluded: HashSet<AccountId>,
    /// The number of matches to skip.
    pub offset: usize,
    /// The page size, capped at 1,000.
    pub limit: usize,
}

/// The criteria that select candidates for an address book search before its filter is evaluated.
#[derive(Clone, Debug, Default)]
pub struct PersonQuery {
    /// Matches entries whose name, address or telephone number contains one of these texts,
    /// ignoring case. An empty list matches all entries.
    pub contains_any: Vec<String>,
    /// Matches entries that have one of these addresses, in any spelling. This is an index lookup
    /// rather than a substring search. An empty list imposes no restriction.
    pub addresses: Vec<String>,
    /// Matches only this account.
    pub account: Option<AccountId>,
}

/// A handle to the replicated directory. It is cheap to clone.
#[derive(Clone)]
pub struct Directory {
    inner: Arc<Inner>,
}

struct Inner {
    live: Arc<SharedIndex>,
    group: Group,
    network: Arc<dyn Network>,
    readers: ReaderPool,
    /// Allows one audit log search at a time. A search scans up to a million entries, and one
    /// reader must stay available for photos.
    scan_permits: Arc<Semaphore>,
    environment: Environment,
    clock_anchor: Mutex<clock::ClockAnchor>,
    /// The highest level that this node supports.
    level: u32,
    /// The accounts that count as disabled on this node, each with the reason.
    local_blocks: RwLock<HashMap<AccountId, String>>,
}

impl Directory {
    /// Opens the directory and starts the domain group.
    pub async fn open(node: &Node, options: DirectoryOptions) -> Result<Self, OpenError> {
        Self::open_from(node, options, &[]).await
    }

    /// Works like [`Self::open`], but first restores a lost database from one of `others`
    /// ([`Node::start_group_from`]).
    pub async fn open_from(
        node: &Node,
        options: DirectoryOptions,
        others: &[NodeId],
    ) -> Result<Self, OpenError> {
        let live = Arc::new(SharedIndex::new());
        let folder = options.folder;
        let (shared, env) = (live.clone(), node.environment().clone());
        let opened = node.environment().blocking(move || {
            let last_write = clock::last_write(&folder);
            let machine = DirectoryMachine::open(&folder, shared)?;
            let readers = ReaderPool::open(&env, machine.path(), READER_CONNECTIONS)?;
            Ok::<_, MachineError>((machine, readers, last_write))
        });
        let (machine, readers, last_write) = opened.await.map_err(OpenError::Storage)??;
        let level = level::supported_by(node, &live)?;
        // An unreadable audit log must not prevent the start, but it cannot vouch for the clock.
        let activity = readers.read(move |db| clock::activity(db, last_write)).await;
        let activity = activity.unwrap_or_else(|_| vec![crate::GuardedTime::EARLIEST]);
        let clock_anchor =
            Mutex::new(clock::ClockAnchor::estimate(&*node.environment().clock, &activity));
        let spec =
            GroupSpec { id: GroupId::DOMAIN, name: "domain".into(), bootstrap: options.bootstrap };
        let group = node.start_group_from(spec, Box::new(machine), others).await?;
        let (environment, network) = (node.environment().clone(), node.network().clone());
        let scan_permits = Arc::new(Semaphore::new(READER_CONNECTIONS - 1));
        let inner = Inner {
            live,
            group,
            network,
            readers,
            scan_permits,
            environment,
            clock_anchor,
            level,
            local_blocks: RwLock::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn read<T>(&self, f: impl FnOnce(&crate::index::Index) -> T) -> T {
        f(&self.inner.live.index.read())
    }

    /// Finds an index entry and unpacks it into a full account after releasing the index lock.
    fn load_account(
        &self,
        find: impl FnOnce(&crate::index::Index) -> Option<&AccountEntry>,
    ) -> Option<Arc<Account>> {
        let entry = self.read(|index| find(index).cloned())?;
        entry.account().map(|account| Arc::new(self.with_local_block(account)))
    }

    /// Applies a change. Returns once a quorum has it on disk and this node's index reflects it.
    pub async fn change(&self, actor: Actor, change: Change) -> Result<(), ChangeError> {
        self.change_with_outcome(actor, change).await.map(|_| ())
    }

    /// Works like [`Directory::change`], and returns the outcome.
    pub async fn change_with_outcome(
        &self,
        actor: Actor,
        change: Change,
    ) -> Result<ChangeOutcome, ChangeError> {
        let change = self.with_user_limits(change)?;
        Box::pin(guard::guarded(change, |change| self.submit_observed(actor, change))).await
    }

    async fn submit_change(
        &self,
        actor: Actor,
        change: Change,
    ) -> Result<ChangeOutcome, ChangeError> {
        self.require_level(&change).await?;
        let environment = &self.inner.environment;
        let proposal =
            Proposal { id: environment.random.u128(), at: environment.clock.now(), actor, change };
        let command = postcard::to_vec(&proposal)
            .map(Bytes::from)
            .map_err(|error| ChangeRefusedError::Invalid(error.to_string()))?;
        let response = self.propose(command).await?;
        let response = decode_response(&response)
            .map_err(|error| ChangeError::Unavailable(format!("unrecognised response: {error}")))?;
        Ok(response?)
    }

    /// Waits until this node has applied every change that any node acknowledged before the call.
    /// It fails within a few seconds if this node cannot reach a quorum.
    pub async fn catch_up(&self) -> Result<(), ChangeError> {
        let Inner { group, environment, network, .. } = &*self.inner;
        submit::read_barrier(group, &*environment.clock, &**network).await
    }

    async fn propose(&self, command: Bytes) -> Result<Bytes, ChangeError> {
        let Inner { group, environment, network, .. } = &*self.inner;
        submit::submit(group, &*environment.clock, &**network, command).await
    }

    /// Returns why the directory is currently read-only on this node, as a clause for an error
    /// message, or `None` if it is writable. It remains writable while the leader is changing,
    /// because a change waits for the new leader.
    pub fn read_only_reason(&self) -> Option<String> {
        let status = self.status();
        if status.quorum || status.changing_leader {
            return None;
        }
        if status.failed_entry.is_some() {
            return Some("an internal error has stopped the configuration database".to_owned());
        }
        Some(match submit::read_only_error(&self.inner.group, &*self.inner.network) {
            ChangeError::NoQuorum(missing) => {
                format!("this node cannot reach a quorum of the cluster{missing}")
            }
            ChangeError::DiskFull => "the disk of this node is full".to_owned(),
            // Every user can read this text, and the cause may contain file names.
            _ => "the storage of this node has failed or is full".to_owned(),
        })
    }

    /// Returns whether setup is complete, that is, whether a primary domain exists.
    pub fn is_set_up(&self) -> bool {
        self.read(|index| index.primary().is_some())
    }

    /// Resolves `address` to its delivery targets and records the steps taken.
    pub fn resolve(&self, address: &str) -> Resolution {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.resolve(address, now))
    }

    /// Returns the mailing list or public folder that handles mail for exactly this address.
    pub fn list_address(&self, address: &str) -> Option<crate::ListAddress> {
        self.read(|index| index.list_address(address))
    }

    /// Resolves queued mail that was accepted for the mailbox of the user with this address.
    /// Aliases are not expanded again.
    pub fn resolve_user(&self, address: &str, flags: QueuedRecipientFlags) -> Resolution {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.resolve_user(address, flags, now))
    }

    /// Returns whether mail that was accepted for this mailbox must be delivered there without
    /// being resolved again. This is the case if the owner is a leaver (a disabled or expired user)
    /// or forwards mail.
    pub fn is_delivery_final(&self, account: AccountId) -> bool {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.is_delivery_final(account, now))
    }

    /// Returns the policy for the mail of a domain's leavers. A per-user setting overrides it.
    pub fn leaver_policy(&self, domain: DomainId) -> Result<LeaverPolicy, UnreadableDocument> {
        self.read(|index| index.leaver_policy(domain))
    }

    /// Returns the user's override of the domain's leaver policy, if there is one.
    pub fn leaver_mail(
        &self,
        account: AccountId,
    ) -> Result<Option<LeaverMail>, UnreadableDocument> {
        self.read(|index| index.leaver_mail(account))
    }

    /// Returns the size and item limits of an account's mailbox: its own limits, or else those of
    /// the account rules, or else the default. `None` means unlimited.
    pub fn quota(&self, account: &Account) -> (Option<u64>, Option<u64>) {
        let default = self.integer(crate::key::QUOTA_BYTES);
        // Unreadable rules may grant more than the default, and a lower quota would refuse mail.
        let (outcome, default) = match self.rule_outcome(account.id) {
            Ok(outcome) => (outcome, default),
            Err(_) => (crate::RuleOutcome::default(), 0),
        };
        outcome.quota(account.user().unwrap_or(&User::default()), default)
    }

    /// Returns the mail limits set directly on an account, ignoring its groups.
    pub fn own_mail_limits(&self, account: AccountId) -> Result<MailLimits, UnreadableDocument> {
        self.read(|index| index.own_mail_limits(account))
    }

    /// Returns the effective mail limits of a user, including those of direct and nested groups.
    pub fn mail_limits(&self, user: AccountId) -> Result<MailLimits, UnreadableDocument> {
        self.read(|index| index.mail_limits(user))
    }

    /// Removes the targets that the message must not reach because the sender or the recipient is
    /// restricted to their own domain. `sender` is `None` for an unauthenticated client.
    pub fn apply_mail_limits(
        &self,
        sender: Option<AccountId>,
        targets: &mut Vec<DeliveryTarget>,
    ) -> Result<MailLimitViolations, UnreadableDocument> {
        self.read(|index| index.apply_mail_limits(sender, targets))
    }

    /// Returns the mail attributes that the account's source defines.
    pub fn source_attributes(&self, account: AccountId) -> SourceAttributes {
        self.read(|index| index.source_attributes(account).cloned()).unwrap_or_default()
    }

    /// Returns the source attributes of all accounts that have any.
    pub fn all_source_attributes(&self) -> HashMap<AccountId, SourceAttributes> {
        self.read(|index| index.all_source_attributes().clone())
    }

    /// Returns the addresses that mapped accounts have in addition to those from their source:
    /// former addresses and locally added ones.
    pub fn all_extra_addresses(&self) -> HashMap<AccountId, Vec<String>> {
        self.read(|index| index.extra_addresses.clone())
    }

    /// Returns the effective restrictions on who may send to an account.
    pub fn sender_restrictions(
        &self,
        account: AccountId,
    ) -> Result<SenderRestrictions, UnreadableDocument> {
        self.read(|index| index.sender_restrictions(account))
    }

    /// Returns the sender restrictions set by an administrator. `None` means that those from the
    /// source apply.
    pub fn local_sender_restrictions(
        &self,
        account: AccountId,
    ) -> Result<Option<SenderRestrictions>, UnreadableDocument> {
        self.read(|index| index.local_sender_restrictions(account))
    }

    /// Returns the account that owns `address` if `sender` may not send to it. `sender` is `None`
    /// for an unauthenticated client. [`Self::resolve_for`] also looks behind the address.
    pub fn restricted_recipient<'a>(
        &self,
        address: &str,
        sender: impl Into<SenderIdentity<'a>>,
    ) -> Result<Option<AccountId>, UnreadableDocument> {
        self.read(|index| index.restricted_recipient(address, sender.into()))
    }

    /// Returns the pending mailbox transfer of a user who is being removed.
    pub fn mailbox_transfer(
        &self,
        account: AccountId,
    ) -> Result<Option<MailboxTransfer>, UnreadableDocument> {
        self.get(account)
    }

    /// Returns all users who are being removed, with their pending mailbox transfers.
    pub fn mailbox_transfers(&self) -> Vec<(AccountId, MailboxTransfer)> {
        self.get_all()
    }

    /// Finds the user who logs in as `name`: a login name in the primary domain, an address, a UPN
    /// or `DOMAIN\name`. Wildcard aliases never match.
    pub fn user_by_login(&self, name: &str) -> Option<Arc<Account>> {
        self.load_account(|index| index.user_by_login(name))
    }

    /// Finds the user named `name` in the domain `host`, regardless of which account owns the
    /// matching address. A login name from a source matches if it cannot be a username.
    pub fn user_by_name(&self, name: &str, host: &str) -> Option<Arc<Account>> {
        let domain = self.domain_by_name(host)?.id;
        self.load_account(|index| match name::local(name) {
            Some(name) => index.entry(index.user_by_name(domain, &name)?.id),
            None => index.entry(index.user_by_source_login(domain, name)?),
        })
    }

    /// Finds the user who has the Kerberos principal `user@REALM`.
    pub fn user_by_principal(&self, principal: &str) -> Option<Arc<Account>> {
        self.load_account(|index| index.user_by_principal(principal))
    }

    /// Returns the accounts that have this SID. There are several if more than one source has mapped the same user.
    pub fn accounts_by_sid(&self, sid: &crate::Sid) -> Vec<Arc<Account>> {
        let ids = self.read(|index| index.accounts_by_sid(sid).to_vec());
        ids.into_iter().filter_map(|id| self.account(id)).collect()
    }

    pub fn account(&self, id: AccountId) -> Option<Arc<Account>> {
        self.load_account(|index| index.entry(id))
    }

    /// Returns the index entry of an account, which includes its fully qualified addresses.
    pub fn entry(&self, id: AccountId) -> Option<AccountEntry> {
        self.read(|index| index.entry(id).cloned())
    }

    /// Returns the accounts of any kind that have exactly this name in a domain. Several aliases
    /// can share a name.
    pub fn entries_by_name(&self, domain: DomainId, name: &str) -> Vec<AccountEntry> {
        let name = name::fold(name.trim());
        self.read(|index| index.entries_by_name(domain, &name))
    }

    /// Returns the account's photo as JPEG.
    pub async fn photo(&self, id: AccountId) -> Result<Option<Vec<u8>>, MachineError> {
        self.inner.readers.read(move |db| read_photo(db, id)).await
    }

    /// Returns those of the accounts `among` that have a photo.
    pub async fn accounts_with_photo(
        &self,
        among: Vec<AccountId>,
    ) -> Result<HashSet<AccountId>, MachineError> {
        self.inner.readers.read(move |db| accounts_with_photo(db, &among)).await
    }

    /// Finds a mapped account by its key in the source.
    pub fn mapped_account(&self, source: SourceId, key: &[u8]) -> Option<Arc<Account>> {
        self.load_account(|index| index.mapped(source, key))
    }

    /// Returns the enabled users that have full rights.
    pub fn administrators(&self) -> BTreeSet<AccountId> {
        self.read(|index| index.administrators())
    }

    /// Returns all accounts that are mapped from `source`.
    pub fn accounts_of(&self, source: SourceId) -> Vec<AccountEntry> {
        self.read(|index| index.accounts_of(source))
    }

    /// Returns the mapped accounts that lack a name or address from their source because another
    /// account owns it.
    pub fn collisions(&self) -> Vec<Collision> {
        self.read(|index| index.configuration.collisions.clone())
    }

    /// Returns the current conflicts of a source's accounts, starting with those that the source
    /// does not decide itself. Accounts that are disabled for another reason are omitted.
    pub fn conflicts(&self, source: SourceId) -> Vec<crate::SyncConflict> {
        self.read(|index| index.conflicts(source))
    }

    /// Returns the current conflicts of one account.
    pub fn conflicts_of(&self, account: AccountId) -> Vec<crate::SyncConflict> {
        self.read(|index| index.conflicts_of(account))
    }

    /// Returns the conflict that explains a failed login to a disabled account: the account's own,
    /// or that of a new user who is waiting for the account's name.
    pub fn login_conflict(&self, account: AccountId) -> Option<crate::SyncConflict> {
        self.read(|index| index.login_conflict(account))
    }

    /// Returns the account's primary address: its first address, or `name@domain`.
    pub fn address_of(&self, account: &Account) -> Option<String> {
        self.read(|index| index.view(account.id).map(|view| view.primary_address().to_owned()))
            .filter(|mail| !mail.is_empty())
    }

    /// Returns those `candidates` that belong to `account`, directly or through an alias, together
    /// with its primary address in lower case.
    pub fn own_addresses_among(
        &self,
        account: AccountId,
        candidates: impl Iterator<Item = String>,
    ) -> Vec<String> {
        let (addresses, candidates) = (self.addresses_of(account), candidates.collect::<Vec<_>>());
        let is_listed =
            |address: &&String| addresses.iter().any(|own| own.eq_ignore_ascii_case(address));
        let mut own: Vec<String> = candidates.iter().filter(is_listed).cloned().collect();
        // A long list is not resolved once one of its addresses has matched directly, because an
        // invitation to a whole organisation does not address anyone by a secondary name.
        if own.is_empty() || candidates.len() <= MAX_ATTENDEE_LOOKUPS {
            // An alias that expands only to this account counts as its own address. A group does
            // not, even if the account may send as the group.
            let belongs_to_account = |address: &String| match self.address_owner(address) {
                Some(holder) => holder.id == account,
                None => self.may_send_as(account, address),
            };
            own.extend(candidates.into_iter().filter(belongs_to_account));
        }
        own.extend(addresses.first().map(|one| one.to_lowercase()));
        own.sort_unstable();
        own.dedup();
        own
    }

    /// Returns all addresses of an account, with the primary address first.
    pub fn addresses_of(&self, account: AccountId) -> Vec<String> {
        self.read(|index| {
            let view = index.view(account);
            view.map(|view| view.addresses().map(str::to_owned).collect()).unwrap_or_default()
        })
    }

    /// Returns the accounts that own `address`, in any spelling, or an address of which it is a
    /// subaddress ([`crate::key::SUBADDRESS_SEPARATOR`]). Hidden and disabled accounts are
    /// included, but aliases are not.
    pub fn accounts_by_address(&self, address: &str) -> Vec<Arc<Account>> {
        let found = self.read(|index| {
            let mut all = index.subaddress_bases(address);
            all.push(address.to_owned());
            index.entries_by_addresses(&all)
        });
        found.iter().filter_map(AccountEntry::account).map(Arc::new).collect()
    }

    /// Returns the owner of `address`, or else the owner of the longest address of which it is a
    /// subaddress. A user or room takes precedence over a group with the same address.
    pub fn address_owner(&self, address: &str) -> Option<Arc<Account>> {
        let found = self.read(|index| {
            let all = std::iter::once(address.to_owned()).chain(index.subaddress_bases(address));
            all.map(|one| index.entries_by_addresses(&[one])).find(|found| !found.is_empty())
        })?;
        let is_group =
            |entry: &&AccountEntry| matches!(entry.view().kind, AccountKindView::Group(_));
        found.iter().min_by_key(is_group).and_then(AccountEntry::account).map(Arc::new)
    }

    /// Returns the addresses that a new user or contact would have, or the reason why creating it
    /// now would be refused.
    pub fn validate_new_account(
        &self,
        account: &Account,
    ) -> Result<Vec<String>, ChangeRefusedError> {
        self.read(|index| index.validate_new_account(account))
    }

    /// Returns whether `address` is one of the user's own addresses, or a subaddress of one
    /// ([`crate::key::SUBADDRESS_SEPARATOR`]).
    pub fn is_address_of(&self, user: AccountId, address: &str) -> bool {
        self.read(|index| index.is_address_of(user, address))
    }

    /// Returns whether `user` may send as `address`. The address must be the user's own, a
    /// non-wildcard alias that expands only to the user, or the address of one of the user's groups
    /// that grants Send As to its members.
    pub fn may_send_as(&self, user: AccountId, address: &str) -> bool {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.may_send_as(user, address, now))
    }

    /// Returns the sender identities of an account: its [addresses](Self::addresses_of), followed
    /// by the sorted non-wildcard aliases that expand only to it. Aliases are not published in the
    /// address list.
    pub fn own_addresses(&self, account: AccountId) -> Vec<String> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.own_addresses(account, now))
    }

    /// Returns the Send As permission of a group.
    pub fn send_as(&self, group: AccountId) -> SendAs {
        self.read(|index| index.send_as(group))
    }

    /// Returns the name of the group that has `address` and contains `user`. An administrator can
    /// grant Send As to the members of that group.
    pub fn group_to_send_as(&self, user: AccountId, address: &str) -> Option<String> {
        self.read(|index| index.group_to_send_as(user, address))
    }

    /// Returns the effective rights: the strongest of the account's own rights and those of its
    /// direct and nested groups.
    pub fn rights(&self, account: AccountId) -> Rights {
        self.read(|index| index.rights(account))
    }

    /// Returns the enabled groups that contain the account, directly or through nesting.
    pub fn groups(&self, account: AccountId) -> Vec<AccountId> {
        self.read(|index| index.groups(account).into_iter().collect())
    }

    /// Returns all groups that contain the account, including nested and disabled ones.
    pub fn memberships(&self, account: AccountId) -> Vec<AccountId> {
        self.read(|index| index.memberships(account).into_iter().collect())
    }

    /// Returns one page of the matching accounts, sorted by name, and the total number of matches.
    pub fn list(&self, filter: &AccountFilter) -> (Vec<Arc<Account>>, usize) {
        let (mut page, mut total) = (Vec::new(), 0);
        let range = filter.offset..filter.offset.saturating_add(filter.limit.min(MAX_PAGE_SIZE));
        self.for_each_match(filter, |entry| {
            page.extend(range.contains(&total).then(|| entry.clone()));
            total += 1;
        });
        (page.iter().filter_map(AccountEntry::account).map(Arc::new).collect(), total)
    }

    /// Works like [`Directory::list`], but sorts by `key` first. `key` may read the directory.
    pub fn list_by<K: Ord>(
        &self,
        filter: &AccountFilter,
        key: impl Fn(&crate::AccountView<'_>) -> K,
    ) -> (Vec<Arc<Account>>, usize) {
        let mut all = Vec::new();
        self.for_each_match(filter, |entry| all.push(entry.clone()));
        all.sort_by_cached_key(|entry| key(&entry.view()));
        let page = all.iter().skip(filter.offset).take(filter.limit.min(MAX_PAGE_SIZE));
        (page.filter_map(AccountEntry::account).map(Arc::new).collect(), all.len())
    }

    /// Returns all accounts that match, regardless of the filter's page.
    pub fn list_all(&self, filter: &AccountFilter) -> impl Iterator<Item = Account> + use<> {
        let mut all = Vec::new();
        self.for_each_match(filter, |entry| all.push(entry.clone()));
        all.into_iter().filter_map(|entry| entry.account())
    }

    fn for_each_match(&self, filter: &AccountFilter, mut add: impl FnMut(&AccountEntry)) {
        let is_match = |entry: &&AccountEntry| {
            let account = entry.view();
            filter.domain.is_none_or(|domain| domain == account.domain)
                && filter.kind.is_none_or(|kind| kind == account.kind_name())
                && filter.created_before.is_none_or(|before| account.created < before)
                && filter.state.as_ref().is_none_or(|state| account.state == state.view())
                && !filter.excluded.contains(&account.id)
                && filter.among.as_ref().is_none_or(|among| among.contains(&account.id))
        };
        self.read(|index| {
            if filter.contains.trim().is_empty() {
                return index.sorted_entries().filter(is_match).for_each(&mut add);
            }
            let mut found = index.search(std::slice::from_ref(&filter.contains));
            if filter.searches_job {
                found.extend(index.search_job(&filter.contains));
            }
            found.retain(is_match);
            found.sort_by_cached_key(|entry| entry.name_and_id());
            found.dedup_by_key(|entry| entry.id());
            found.into_iter().for_each(&mut add);
        });
    }

    /// Iterates over the users of all domains, sorted by name. Each account is unpacked lazily.
    pub fn users(&self) -> impl Iterator<Item = Account> + use<> {
        let is_user = |entry: &&AccountEntry| entry.view().user().is_some();
        let users: Vec<_> =
            self.read(|index| index.sorted_entries().filter(is_user).cloned().collect());
        users.into_iter().filter_map(|entry| entry.account())
    }

    /// Returns an upper bound on the number of accounts that [`Directory::search_people`] examines,
    /// including hidden ones.
    pub fn search_cost(&self, query: &PersonQuery) -> usize {
        match (query.account, query.addresses.len()) {
            (Some(_), _) => 1,
            (None, 0) => self.read(|index| index.search_cost(&query.contains_any)),
            (None, addresses) => addresses,
        }
    }

    /// Calls `visit` for each candidate of an address book search until it returns false. Aliases
    /// and hidden or disabled accounts are skipped. No lock is held while `visit` runs, so it may
    /// query the directory.
    pub fn search_people(
        &self,
        query: &PersonQuery,
        visit: &mut dyn FnMut(&AccountEntry, AccountView<'_>) -> bool,
    ) {
        let mut show = |entry: &AccountEntry| {
            let account = entry.view();
            !account.is_in_address_book() || visit(entry, account)
        };
        if let Some(id) = query.account {
            self.entry(id).iter().all(show);
            return;
        }
        if !query.addresses.is_empty() {
            self.read(|index| index.entries_by_addresses(&query.addresses)).iter().all(show);
            return;
        }
        // Most clients want only a few results, so the first pass avoids collecting all matches.
        let mut seen = HashSet::new();
        for limit in [FIRST_PASS_MATCHES, usize::MAX] {
            let (candidates, all): (Vec<AccountEntry>, bool) = self.read(|index| {
                let (found, all) = index.search_with_limit(&query.contains_any, limit);
                (found.into_iter().cloned().collect(), all)
            });
            // The second pass skips the entries that the first pass visited.
            let once = all && seen.is_empty();
            let mut new = candidates.iter().filter(|entry| once || seen.insert(entry.id()));
            if !new.all(&mut show) || all {
                return;
            }
        }
    }

    /// Returns all domains, with the primary domain first.
    pub fn domains(&self) -> Vec<Arc<Domain>> {
        self.read(|index| index.domains())
    }

    /// Finds a domain by its name or an alias, in any spelling.
    pub fn domain_by_name(&self, name: &str) -> Option<Arc<Domain>> {
        let name = name::domain(name)?;
        self.read(|index| index.domains())
            .into_iter()
            .find(|domain| domain.name == name || domain.aliases.contains(&name))
    }

    pub fn sources(&self) -> Vec<Arc<SourceSpec>> {
        self.read(|index| index.configuration.sources.clone())
    }

    /// Returns the sources that are read over LDAP, which excludes SCIM sources.
    pub fn ldap_sources(&self) -> Vec<Arc<SourceSpec>> {
        self.sources().into_iter().filter(|source| source.kind.uses_ldap()).collect()
    }

    /// Returns all nodes, including removed ones.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.read(|index| index.configuration.nodes.clone())
    }

    /// Returns whether this node is the only member of the cluster.
    pub fn is_single_node(&self) -> bool {
        self.read(|index| index.configuration.nodes.iter().filter(|n| n.is_member()).count() < 2)
    }

    pub fn stores(&self) -> Vec<StoreInfo> {
        self.read(|index| index.configuration.stores.clone())
    }

    /// Returns all invitations, including used and expired ones.
    pub fn invites(&self) -> Vec<Invite> {
        self.read(|index| index.configuration.invites.clone())
    }

    /// Returns all unfinished mailbox moves and the most recently finished ones, in no particular
    /// order.
    pub fn moves(&self) -> Vec<MailboxMove> {
        self.read(|index| index.moves.values().cloned().collect())
    }

    /// Finds one of [`Self::moves`] by id.
    pub fn mailbox_move(&self, id: u128) -> Option<MailboxMove> {
        self.read(|index| index.moves.get(&id).cloned())
    }

    /// Returns whether a store and its contents are permanently lost because an administrator
    /// removed its last replica.
    pub fn is_lost(&self, store: StoreId) -> bool {
        self.read(|index| index.is_lost(store))
    }

    pub fn removed_nodes(&self) -> Vec<NodeInfo> {
        let mut nodes = self.nodes();
        nodes.retain(|node| !node.is_member());
        nodes
    }

    /// Returns the cluster's random id.
    pub fn cluster_id(&self) -> Option<u128> {
        self.read(|index| index.configuration.cluster)
    }

    /// Returns the cluster name, which is the name of the primary domain. It is empty before setup.
    pub fn cluster_name(&self) -> String {
        self.read(|index| index.primary().map(|domain| domain.name.clone()).unwrap_or_default())
    }

    /// Returns the store that holds a user's mailbox, a room's calendar or a retained mailbox, or
    /// `None` for any other id.
    pub fn store_of(&self, account: AccountId) -> Option<StoreId> {
        self.read(|index| match &index.view(account)?.kind {
            AccountKindView::User(user) => Some(store_of(user.store)),
            AccountKindView::Resource(_) => {
                let noted = index.document(DocumentSpace::RoomStore, account.0.as_bytes());
                Some(room_store(noted.as_deref(), &index.configuration.stores))
            }
            _ => None,
        })
        .or_else(|| self.retained_mailbox_store(account))
    }

    /// Returns all rooms and equipment. Each has a calendar.
    pub fn rooms(&self) -> Vec<AccountId> {
        self.read(|index| index.rooms().collect())
    }

    /// Returns the number of mailboxes that the directory assigns to `store`. The store does not
    /// need to be reachable.
    pub fn mailbox_count(&self, store: StoreId) -> u64 {
        self.read(|index| index.mailbox_counts.get(&store).copied().unwrap_or(0))
    }

    /// Returns the value of an integer setting ([`crate::key`]), or its default. Returns 0 if `key`
    /// is not an integer setting.
    pub fn integer(&self, key: &str) -> u64 {
        let is_integer = settings::spec(key)
            .is_some_and(|spec| matches!(spec.kind, SettingType::Integer { .. }));
        debug_assert!(is_integer, "{key} is not an integer setting");
        self.setting(key).and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// Returns the value of a Boolean setting.
    pub fn flag(&self, key: &str) -> bool {
        self.setting(key).as_deref() == Some("true")
    }

    /// Returns the value of a text setting, or its default. Returns an empty string if `key` is not
    /// a text setting.
    pub fn text(&self, key: &str) -> String {
        let text = self.read(|index| index.configuration.text(key));
        let of_networks =
            |spec: &settings::SettingSpec| matches!(spec.kind, SettingType::Networks { .. });
        match text.contains('@') && settings::spec(key).is_some_and(of_networks) {
            true => self.expand_network_groups(&text),
            false => text,
        }
    }

    /// Returns the JSON value of any setting, or its default. Returns `None` if the setting does
    /// not exist.
    pub fn setting(&self, key: &str) -> Option<String> {
        self.read(|index| index.configuration.setting(key))
    }

    /// Returns the encrypted blob stored under `name`.
    pub fn secret(&self, name: &str) -> Option<Arc<Vec<u8>>> {
        self.read(|index| index.configuration.secrets.get(name).cloned())
    }

    /// Returns an ephemeral entry unless it has expired.
    pub fn ephemeral(&self, space: &str, key: &[u8]) -> Option<Arc<Vec<u8>>> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.ephemeral(space, key, now))
    }

    /// Returns the unexpired ephemeral entries of a namespace with their keys, in no particular
    /// order.
    pub fn ephemerals(&self, space: &str) -> Vec<(Vec<u8>, Arc<Vec<u8>>)> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.ephemerals(space, now))
    }

    /// Purges all ephemeral entries that had expired by `before`. Readers already ignore expired
    /// entries according to their own clocks. `before` must be the
    /// [`crate::ClockStatus::expiry_time`].
    pub async fn purge_expired(&self, before: Timestamp) -> Result<(), ChangeError> {
        let purge = Change::PurgeExpired(before);
        while self.read(|index| index.has_expired(before)) {
            self.change(Actor::System("expiry of sign-in state".into()), purge.clone()).await?;
        }
        Ok(())
    }

    /// Returns the audit entries that match `predicate` and have a sequence number below `before`,
    /// newest first.
    pub async fn search_audit_log(
        &self,
        before: Option<u64>,
        limit: usize,
        predicate: impl Fn(&AuditEntry) -> bool + Send + 'static,
    ) -> Result<Vec<AuditEntry>, ChangeError> {
        let limit = limit.min(MAX_AUDIT_RESULTS);
        let permit = self.inner.scan_permits.clone().acquire_owned().await;
        let permit = permit.map_err(|error| ChangeError::Storage(error.to_string()))?;
        let read = self.inner.readers.read(move |db| {
            // The caller may be cancelled, but the reader stays busy until this closure returns, so
            // the closure holds the permit.
            let _permit = permit;
            read_audit(db, before, limit, predicate)
        });
        let read = read.await;
        read.map_err(|error| ChangeError::Storage(error.to_string()))
    }

    /// Visits all audit entries that match `predicate`, newest first.
    pub async fn scan_audit_log(
        &self,
        predicate: fn(&AuditEntry) -> bool,
        mut visit: impl FnMut(&AuditEntry),
    ) -> Result<(), ChangeError> {
        let mut before = None;
        loop {
            let page = self.search_audit_log(before, MAX_AUDIT_RESULTS, predicate).await?;
            let Some(last) = page.last() else { return Ok(()) };
            before = Some(last.sequence);
            page.iter().for_each(&mut visit);
        }
    }

    /// Writes the whole database to the new file `to`, including every change committed before the
    /// call. Secrets in the copy stay encrypted, but password verifiers are not encrypted.
    pub async fn backup_to(&self, to: PathBuf) -> Result<(), ChangeError> {
        let barrier = self.inner.group.read_barrier().await;
        barrier.map_err(|error| ChangeError::Unavailable(error.to_string()))?;
        let permit = self.inner.scan_permits.clone().acquire_owned().await;
        let _permit = permit.map_err(|error| ChangeError::Storage(error.to_string()))?;
        let written = self.inner.readers.read(move |db| machine::write_copy(db, &to)).await;
        written.map_err(|error| ChangeError::Storage(error.to_string()))
    }

    pub(crate) fn readers(&self) -> &ReaderPool {
        &self.inner.readers
    }

    /// Subscribes to future updates.
    pub fn updates(&self) -> broadcast::Receiver<DirectoryUpdate> {
        self.inner.live.updates.subscribe()
    }

    /// Returns the status of the domain group.
    pub fn status(&self) -> posthouse_cluster::GroupStatus {
        self.inner.group.status()
    }

    /// Returns the leader of the domain group, if it is known.
    pub fn leader(&self) -> Option<posthouse_cluster::NodeId> {
        self.inner.group.status().leader
    }

    /// Returns whether this node believes that it can reach a quorum, which is required for
    /// changes.
    pub fn has_quorum(&self) -> bool {
        self.inner.group.status().quorum
    }

    /// Returns whether this node knows that it lacks committed changes. It must then neither admit
    /// a user nor reject mail permanently. A node that is merely cut off is not stale.
    pub fn is_stale(&self) -> bool {
        self.inner.group.is_stale()
    }

    /// Returns the domain group.
    pub fn group(&self) -> &Group {
        &self.inner.group
    }

    /// Returns the node's injected environment: its clock, random source and task spawner.
    pub fn environment(&self) -> &Environment {
        &self.inner.environment
    }
}
