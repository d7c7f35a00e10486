//! The handle that everybody uses.

use std::{
    collections::{HashMap, HashSet},
    path::PathBuf,
    sync::Arc,
};

use bytes::Bytes;
use posthouse_cluster::{
    Environment, Group, GroupId, GroupSpec, MachineError, Node, NodeId, OpenError, Timestamp,
    network::Network, sqlite::Readers,
};
use tokio::sync::{Semaphore, broadcast};

use crate::{
    Account, AccountId, AccountView, Actor, AuditEntry, Change, ChangeError, ChangeOutcome,
    ChangeRefusal, Collision, Domain, DomainId, FromSource, Invite, KindView, LeaverMail,
    LeaverPolicy, Limited, MailLimits, MailboxMove, NodeInfo, PersonEntry, Proposal, Resolution,
    Rights, SendAs, SettingType, SourceId, SourceSpec, Space, StateView, StoreId, StoreInfo,
    Succession, Target, User, Waiting, Writers,
    live::Live,
    machine::{
        self, DirectoryMachine, decode_answer, photographed, read_audit, read_photo, room_store,
        store_of,
    },
    name, settings, submit,
};

/// Connections for reading the audit log and photos.
const READERS: usize = 2;
/// Matches of a people search that are gathered first.
const FIRST_MATCHES: usize = 1_024;
/// Most accounts of one page.
const MAX_PAGE: usize = 1_000;
/// Most lines of the audit log in one answer.
const MAX_LINES: usize = 10_000;

/// Up to so many people of an event, each is looked up to find out who of them an account is.
const FEW_GUESTS: usize = 200;

/// How to open the directory.
#[derive(Clone, Debug)]
pub struct DirectoryOptions {
    /// Its folder.
    pub folder: PathBuf,
    /// If new: this node is its only member.
    pub bootstrap: bool,
}

/// Something in the directory changed. Sent after the change is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    /// An account was made, changed or removed.
    Account(AccountId),
    /// A domain, source, node, store or setting was changed.
    Configuration,
    /// An ephemeral of this space changed.
    Ephemeral(String),
    /// A move of a mailbox was asked for or got further.
    Moves,
    /// Documents of this space changed.
    Document(Space),
}

/// What to list.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// Only of this domain.
    pub domain: Option<DomainId>,
    /// Only accounts whose name, display name, address or telephone number contains this, without case.
    pub contains: String,
    /// Only this kind: `user`, `group`, `alias`, `contact`.
    pub kind: Option<&'static str>,
    /// Only accounts that were made before.
    pub made_before: Option<Timestamp>,
    /// Only accounts that are disabled for this cause: [`crate::State::SHARED`], [`crate::State::PUBLIC`].
    pub cause: Option<&'static str>,
    /// None of these.
    pub without: HashSet<AccountId>,
    /// Skip so many.
    pub offset: usize,
    /// At most so many (1,000).
    pub limit: usize,
}

/// How an address book search narrows people down before its filter is evaluated.
#[derive(Clone, Debug, Default)]
pub struct PersonQuery {
    /// Any of name, mail, phone starts with or contains one of these, without case; empty: everybody.
    pub contains_any: Vec<String>,
    /// Exactly one of these addresses, in any spelling; empty: any. Looked up, not searched for.
    pub addresses: Vec<String>,
    /// Exactly this account.
    pub account: Option<AccountId>,
}

/// The replicated directory. Cheap to clone.
#[derive(Clone)]
pub struct Directory {
    inner: Arc<Inner>,
}

struct Inner {
    live: Arc<Live>,
    group: Group,
    network: Arc<dyn Network>,
    readers: Readers,
    /// A search looks at up to a million lines of the audit log: one at a time, so that a reader is left for photos.
    searching: Arc<Semaphore>,
    environment: Environment,
    /// Highest level that this node takes part in.
    level: u32,
}

impl Directory {
    /// Opens the directory and starts the domain group.
    pub async fn open(node: &Node, options: DirectoryOptions) -> Result<Self, OpenError> {
        Self::open_from(node, options, &[]).await
    }

    /// As [`Self::open`]. A database that was lost is replaced from one of `others` first ([`Node::start_group_from`]).
    pub async fn open_from(
        node: &Node,
        options: DirectoryOptions,
        others: &[NodeId],
    ) -> Result<Self, OpenError> {
        let live = Arc::new(Live::new());
        let folder = options.folder;
        let (shared, env) = (live.clone(), node.environment().clone());
        let opened = node.environment().blocking(move || {
            let machine = DirectoryMachine::open(&folder, shared)?;
            let readers = Readers::open(&env, machine.path(), READERS)?;
            Ok::<_, MachineError>((machine, readers))
        });
        let (machine, readers) = opened.await.map_err(OpenError::Storage)??;
        let (level, agreed) = (node.level(), live.index.read().configuration.level);
        if agreed > level {
            let text = format!(
                "the cluster has agreed on level {agreed}, this node takes part up to level {level}"
            );
            return Err(MachineError::Corrupt(text).into());
        }
        let spec =
            GroupSpec { id: GroupId::DOMAIN, name: "domain".into(), bootstrap: options.bootstrap };
        let group = node.start_group_from(spec, Box::new(machine), others).await?;
        let (environment, network) = (node.environment().clone(), node.network().clone());
        let searching = Arc::new(Semaphore::new(READERS - 1));
        let inner = Inner { live, group, network, readers, searching, environment, level };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&crate::index::Index) -> T) -> T {
        look(&self.inner.live.index.read())
    }

    /// A whole account, made of an entry of the index once nothing is locked any more.
    fn copy(
        &self,
        find: impl FnOnce(&crate::index::Index) -> Option<&PersonEntry>,
    ) -> Option<Arc<Account>> {
        let entry = self.read(|index| find(index).cloned())?;
        entry.account().map(Arc::new)
    }

    /// Changes something. Returns once a majority has it on disk and this node's index shows it.
    pub async fn change(&self, actor: Actor, change: Change) -> Result<(), ChangeError> {
        self.change_outcome(actor, change).await.map(|_| ())
    }

    /// As [`Directory::change`], and says what came of it.
    pub async fn change_outcome(
        &self,
        actor: Actor,
        change: Change,
    ) -> Result<ChangeOutcome, ChangeError> {
        self.reach(change.level()).await?;
        let environment = &self.inner.environment;
        let proposal =
            Proposal { id: environment.random.u128(), at: environment.clock.now(), actor, change };
        let command = postcard::to_allocvec(&proposal)
            .map(Bytes::from)
            .map_err(|error| ChangeRefusal::Invalid(error.to_string()))?;
        let answer = self.propose(command).await?;
        let answer = decode_answer(&answer)
            .map_err(|error| ChangeError::Unavailable(format!("unknown answer: {error}")))?;
        Ok(answer?)
    }

    /// Checks that a level is agreed. A node on its own agrees with itself at once.
    async fn reach(&self, needed: u32) -> Result<(), ChangeError> {
        let agreed = self.level();
        if agreed >= needed {
            return Ok(());
        }
        if !self.reaches(needed) {
            return Err(ChangeRefusal::LevelTooLow { needed, agreed }.into());
        }
        let raise = Change::SetLevel(self.inner.level);
        Box::pin(self.change(Actor::System("level of the program".into()), raise)).await
    }

    /// Whether changes of this level can be made: it is agreed, or this node has only itself to agree with.
    pub fn reaches(&self, level: u32) -> bool {
        let alone = || self.nodes().iter().filter(|node| node.is_member()).count() < 2;
        self.level() >= level || (self.inner.level >= level && alone())
    }

    /// The highest level that all members know, if it is above the agreed one: what the leader of the domain group
    /// proposes with [`Change::SetLevel`].
    pub fn level_to_agree_on(&self) -> Option<u32> {
        let nodes = self.nodes();
        let known = match nodes.iter().filter(|node| node.is_member()).count() {
            0 => return None,
            1 => self.inner.level,
            _ => nodes.iter().filter(|n| n.is_member()).map(|n| n.level).min().unwrap_or(1),
        };
        Some(known.min(self.inner.level)).filter(|level| *level > self.level())
    }

    async fn propose(&self, command: Bytes) -> Result<Bytes, ChangeError> {
        let Inner { group, environment, network, .. } = &*self.inner;
        submit::submit(group, &*environment.clock, &**network, command).await
    }

    /// Why settings cannot be changed on this node at the moment, as the rest of a sentence that says that they cannot;
    /// `None`: they can.
    pub fn read_only_reason(&self) -> Option<String> {
        if self.has_quorum() {
            return None;
        }
        let missing = submit::missing(&self.inner.group, &*self.inner.network);
        Some(format!("this node reaches no majority of the cluster{missing}"))
    }

    /// Whether the node is set up: there is a primary domain.
    pub fn is_set_up(&self) -> bool {
        self.read(|index| index.primary().is_some())
    }

    /// Where mail for `address` goes, with the steps.
    pub fn resolve(&self, address: &str) -> Resolution {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.resolve(address, now))
    }

    /// Where mail goes that was accepted for the mailbox of the user with this address, and waited since: aliases are not
    /// followed again.
    pub fn resolve_user(&self, address: &str, waiting: Waiting) -> Resolution {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.resolve_user(address, waiting, now))
    }

    /// Whether mail that was accepted for this mailbox is not resolved anew: its owner has left, or forwards mail.
    pub fn is_settled(&self, account: AccountId) -> bool {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.is_settled(account, now))
    }

    /// What becomes of the mail of a domain's leavers, unless they have something of their own.
    pub fn leaver_policy(&self, domain: DomainId) -> LeaverPolicy {
        self.read(|index| index.leaver_policy(domain))
    }

    /// What becomes of a user's mail after leaving, where that is not what the domain says.
    pub fn leaver_mail(&self, account: AccountId) -> Option<LeaverMail> {
        self.read(|index| index.leaver_mail(account))
    }

    /// Largest sum of item sizes and largest number of items of an account's mailbox: its own limits, or the default. `None` is no limit,
    /// and so is 0, also where it was stored.
    pub fn quota(&self, account: &Account) -> (Option<u64>, Option<u64>) {
        let default = self.integer(crate::key::QUOTA_BYTES);
        account.user().map_or_else(|| User::default().quota(default), |user| user.quota(default))
    }

    /// Mail limits that an account has of its own, whatever its groups say.
    pub fn own_mail_limits(&self, account: AccountId) -> MailLimits {
        self.read(|index| index.own_mail_limits(account))
    }

    /// Mail limits that hold for a user: own ones and those of groups, nested ones too.
    pub fn mail_limits(&self, user: AccountId) -> MailLimits {
        self.read(|index| index.mail_limits(user))
    }

    /// Takes those out of `targets` whom this mail may not reach, because its sender or they themselves have mail of their own
    /// domain only. `sender` is the user who sends it; `None`: somebody who has not signed on.
    pub fn limit_mail(&self, sender: Option<AccountId>, targets: &mut Vec<Target>) -> Limited {
        self.read(|index| index.limit_mail(sender, targets))
    }

    /// What the source of an account says of its mail.
    pub fn from_source(&self, account: AccountId) -> FromSource {
        self.read(|index| index.said(account).cloned()).unwrap_or_default()
    }

    /// The same of all accounts that there is something to say of.
    pub fn all_from_source(&self) -> HashMap<AccountId, FromSource> {
        self.read(|index| index.all_said().clone())
    }

    /// Addresses that mapped accounts have besides those of their source: old ones, and those that were added here.
    pub fn all_kept(&self) -> HashMap<AccountId, Vec<String>> {
        self.read(|index| index.kept.clone())
    }

    /// Who may write to an account.
    pub fn writers(&self, account: AccountId) -> Writers {
        self.read(|index| index.writers(account))
    }

    /// The same as an administrator decided it; `None`: what its source says counts.
    pub fn own_writers(&self, account: AccountId) -> Option<Writers> {
        self.read(|index| index.own_writers(account))
    }

    /// The account that an address belongs to, if this sender may not write to it. `None` as sender is somebody who has not signed on. An
    /// alias has no such rule, wherever it leads, and neither has a group within another.
    pub fn closed_to(&self, address: &str, sender: Option<AccountId>) -> Option<AccountId> {
        self.read(|index| index.closed_to(address, sender))
    }

    /// Who gets the mailbox of a user who is being removed.
    pub fn succession(&self, account: AccountId) -> Option<Succession> {
        let text = self.document(Space::Succession, account.0.as_bytes())?;
        serde_json::from_str(&text).ok()
    }

    /// Users who are being removed, with who gets their mailboxes.
    pub fn successions(&self) -> Vec<(AccountId, Succession)> {
        let all = self.documents(Space::Succession, &[]).into_iter();
        let read = |(key, text): (Vec<u8>, Arc<str>)| {
            let id = AccountId(uuid::Uuid::from_slice(&key).ok()?);
            Some((id, serde_json::from_str(&text).ok()?))
        };
        all.filter_map(read).collect()
    }

    /// The user that signs on as `name`: login name (primary domain), address, UPN, `DOMAIN\name`. No wildcards.
    pub fn login(&self, name: &str) -> Option<Arc<Account>> {
        self.copy(|index| index.login(name))
    }

    /// The user who is called so in the domain of this name, whoever has the address.
    pub fn user_called(&self, name: &str, host: &str) -> Option<Arc<Account>> {
        let domain = self.domain_named(host)?.id;
        let name = name::local(name)?;
        self.copy(|index| index.user_called(domain, &name).and_then(|user| index.entry(user.id)))
    }

    /// The user behind a Kerberos principal `user@REALM`.
    pub fn principal(&self, principal: &str) -> Option<Arc<Account>> {
        self.copy(|index| index.principal(principal))
    }

    /// Returns the accounts that have this SID. There are several if more than one source has mapped the same user.
    pub fn with_sid(&self, sid: &crate::Sid) -> Vec<Arc<Account>> {
        let ids = self.read(|index| index.with_sid(sid).to_vec());
        ids.into_iter().filter_map(|id| self.account(id)).collect()
    }

    /// An account by id.
    pub fn account(&self, id: AccountId) -> Option<Arc<Account>> {
        self.copy(|index| index.entry(id))
    }

    /// An account with its addresses spelled out, by id.
    pub fn entry(&self, id: AccountId) -> Option<PersonEntry> {
        self.read(|index| index.entry(id).cloned())
    }

    /// Accounts of exactly this name in a domain: of any kind, and aliases can be several.
    pub fn named(&self, domain: DomainId, name: &str) -> Vec<PersonEntry> {
        let name = name::fold(name.trim());
        self.read(|index| index.named(domain, &name))
    }

    /// The photo of an account (JPEG).
    pub async fn photo(&self, id: AccountId) -> Result<Option<Vec<u8>>, MachineError> {
        self.inner.readers.read(move |db| read_photo(db, id)).await
    }

    /// Who has a photo.
    pub async fn photographed(&self) -> Result<HashSet<AccountId>, MachineError> {
        self.inner.readers.read(photographed).await
    }

    /// An account by the key that a source knows it by.
    pub fn mapped(&self, source: SourceId, key: &[u8]) -> Option<Arc<Account>> {
        self.copy(|index| index.mapped(source, key))
    }

    /// All accounts of a source.
    pub fn accounts_of(&self, source: SourceId) -> Vec<PersonEntry> {
        self.read(|index| index.accounts_of(source))
    }

    /// Mapped accounts that do not have all that their source says, because others have it.
    pub fn collisions(&self) -> Vec<Collision> {
        self.read(|index| index.configuration.collisions.clone())
    }

    /// The address that is shown for an account: its first address, or `name@domain`.
    pub fn address_of(&self, account: &Account) -> Option<String> {
        self.read(|index| index.view(account.id).map(|view| view.mail().to_owned()))
            .filter(|mail| !mail.is_empty())
    }

    /// Which of these addresses are an account's own, whatever way they lead to it, and the one that is shown for it; in small letters.
    pub fn own_among(
        &self,
        account: AccountId,
        named: impl Iterator<Item = String>,
    ) -> Vec<String> {
        let (shown, named) = (self.addresses_of(account), named.collect::<Vec<_>>());
        let is_shown =
            |address: &&String| shown.iter().any(|own| own.eq_ignore_ascii_case(address));
        let mut own: Vec<String> = named.iter().filter(is_shown).cloned().collect();
        // of a company that is invited as a whole, nobody is called by a second name
        if own.is_empty() || named.len() <= FEW_GUESTS {
            // an alias that leads to nobody else is one's own; a group is not, whoever may write as it
            let leads_here = |address: &String| match self.holder_of(address) {
                Some(holder) => holder.id == account,
                None => self.may_send_as(account, address),
            };
            own.extend(named.into_iter().filter(leads_here));
        }
        own.extend(shown.first().map(|one| one.to_lowercase()));
        own.sort_unstable();
        own.dedup();
        own
    }

    /// All addresses of an account, the one that is shown first.
    pub fn addresses_of(&self, account: AccountId) -> Vec<String> {
        self.read(|index| {
            let view = index.view(account);
            view.map(|view| view.addresses().map(str::to_owned).collect()).unwrap_or_default()
        })
    }

    /// Who has this address, in any spelling, or one that it is a subaddress of ([`crate::key::SUBADDRESS_SIGN`]): hidden and disabled
    /// accounts too, aliases not.
    pub fn with_address(&self, address: &str) -> Vec<Arc<Account>> {
        let found = self.read(|index| {
            let mut all = index.bases_of(address);
            all.push(address.to_owned());
            index.with_addresses(&all)
        });
        found.iter().filter_map(PersonEntry::account).map(Arc::new).collect()
    }

    /// Who is meant by an address: its holder, or else that of the longest address that it is a subaddress of. A user or a room before
    /// a group that has the same.
    pub fn holder_of(&self, address: &str) -> Option<Arc<Account>> {
        let found = self.read(|index| {
            let all = std::iter::once(address.to_owned()).chain(index.bases_of(address));
            all.map(|one| index.with_addresses(&[one])).find(|found| !found.is_empty())
        })?;
        let is_group = |entry: &&PersonEntry| matches!(entry.view().kind, KindView::Group(_));
        found.iter().min_by_key(is_group).and_then(PersonEntry::account).map(Arc::new)
    }

    /// The addresses that a new user or contact would get mail by, or why it would be refused if it were made now.
    pub fn check_new(&self, account: &Account) -> Result<Vec<String>, ChangeRefusal> {
        self.read(|index| index.check_new(account))
    }

    /// Whether `address` is this user's own: by name or address, also with something after the sign of
    /// [`crate::key::SUBADDRESS_SIGN`].
    pub fn is_address_of(&self, user: AccountId, address: &str) -> bool {
        self.read(|index| index.is_address_of(user, address))
    }

    /// Whether mail may be sent by this user as `address`: it is the user's own, or that of an alias (not a pattern) that leads to
    /// nobody else, or that of a group that the user is in and whose members may do so.
    pub fn may_send_as(&self, user: AccountId, address: &str) -> bool {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.may_send_as(user, address, now))
    }

    /// Who may send with the address of a group.
    pub fn send_as(&self, group: AccountId) -> SendAs {
        self.read(|index| index.send_as(group))
    }

    /// Name of the group with this address that the user is in: what an administrator can let its members send as.
    pub fn group_to_send_as(&self, user: AccountId, address: &str) -> Option<String> {
        self.read(|index| index.group_to_send_as(user, address))
    }

    /// Effective rights: the strongest of own and those of groups, nested ones too.
    pub fn rights(&self, account: AccountId) -> Rights {
        self.read(|index| index.rights(account))
    }

    /// Groups that an account is in, nested ones too.
    pub fn groups(&self, account: AccountId) -> Vec<AccountId> {
        self.read(|index| index.groups(account).into_iter().collect())
    }

    /// Groups that an account is in, nested and disabled ones too.
    pub fn memberships(&self, account: AccountId) -> Vec<AccountId> {
        self.read(|index| index.memberships(account).into_iter().collect())
    }

    /// Accounts for an administrator, by name: the page and how many there are in all.
    pub fn list(&self, listing: &Listing) -> (Vec<Arc<Account>>, usize) {
        let (mut page, mut total) = (Vec::new(), 0);
        let wanted = listing.offset..listing.offset.saturating_add(listing.limit.min(MAX_PAGE));
        self.listed(listing, |entry| {
            page.extend(wanted.contains(&total).then(|| entry.clone()));
            total += 1;
        });
        (page.iter().filter_map(PersonEntry::account).map(Arc::new).collect(), total)
    }

    /// As [`Directory::list`], by `key` first, which may read the directory.
    pub fn list_by<K: Ord>(
        &self,
        listing: &Listing,
        key: impl Fn(&crate::AccountView<'_>) -> K,
    ) -> (Vec<Arc<Account>>, usize) {
        let mut all = Vec::new();
        self.listed(listing, |entry| all.push(entry.clone()));
        all.sort_by_cached_key(|entry| key(&entry.view()));
        let page = all.iter().skip(listing.offset).take(listing.limit.min(MAX_PAGE));
        (page.filter_map(PersonEntry::account).map(Arc::new).collect(), all.len())
    }

    fn listed(&self, listing: &Listing, mut add: impl FnMut(&PersonEntry)) {
        let fits = |entry: &&PersonEntry| {
            let account = entry.view();
            listing.domain.is_none_or(|domain| domain == account.domain)
                && listing.kind.is_none_or(|kind| kind == account.kind_name())
                && listing.made_before.is_none_or(|before| account.created < before)
                && listing.cause.is_none_or(|cause| account.state == StateView::Disabled(cause))
                && !listing.without.contains(&account.id)
        };
        self.read(|index| {
            if listing.contains.trim().is_empty() {
                return index.in_order().filter(fits).for_each(&mut add);
            }
            let mut found = index.containing(std::slice::from_ref(&listing.contains));
            found.retain(fits);
            found.sort_by_key(|entry| entry.name_and_id());
            found.into_iter().for_each(&mut add);
        });
    }

    /// All users, of all domains, by name; each is copied when its turn comes.
    pub fn users(&self) -> impl Iterator<Item = Account> + use<> {
        let is_user = |entry: &&PersonEntry| entry.view().user().is_some();
        let users: Vec<_> = self.read(|index| index.in_order().filter(is_user).cloned().collect());
        users.into_iter().filter_map(|entry| entry.account())
    }

    /// How many accounts [`Directory::people`] looks at, at most, whether they are shown or not.
    pub fn effort(&self, query: &PersonQuery) -> usize {
        match (query.account, query.addresses.len()) {
            (Some(_), _) => 1,
            (None, 0) => self.read(|index| index.effort(&query.contains_any)),
            (None, addresses) => addresses,
        }
    }

    /// Candidates for an address book search; `visit` returns false to stop. Unpublished and disabled accounts
    /// and aliases are left out. `visit` may ask the directory: nothing is locked while it runs.
    pub fn people(
        &self,
        query: &PersonQuery,
        visit: &mut dyn FnMut(&PersonEntry, AccountView<'_>) -> bool,
    ) {
        let mut show = |entry: &PersonEntry| {
            let account = entry.view();
            !account.is_shown() || visit(entry, account)
        };
        if let Some(id) = query.account {
            self.entry(id).iter().all(show);
            return;
        }
        if !query.addresses.is_empty() {
            self.read(|index| index.with_addresses(&query.addresses)).iter().all(show);
            return;
        }
        // most who search want few: gathering all matches before the first is shown would be wasted
        let mut seen = HashSet::new();
        for limit in [FIRST_MATCHES, usize::MAX] {
            let (candidates, all): (Vec<PersonEntry>, bool) = self.read(|index| {
                let (found, all) = index.some_containing(&query.contains_any, limit);
                (found.into_iter().cloned().collect(), all)
            });
            // who came the first time does not come again
            let once = all && seen.is_empty();
            let mut new = candidates.iter().filter(|entry| once || seen.insert(entry.id()));
            if !new.all(&mut show) || all {
                return;
            }
        }
    }

    /// All domains, primary first.
    pub fn domains(&self) -> Vec<Arc<Domain>> {
        self.read(|index| index.domains())
    }

    /// The domain of this name, main or alias, in any spelling.
    pub fn domain_named(&self, name: &str) -> Option<Arc<Domain>> {
        let name = name::domain(name)?;
        self.read(|index| index.domains())
            .into_iter()
            .find(|domain| domain.name == name || domain.aliases.contains(&name))
    }

    /// All sources.
    pub fn sources(&self) -> Vec<Arc<SourceSpec>> {
        self.read(|index| index.configuration.sources.clone())
    }

    /// All nodes.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.read(|index| index.configuration.nodes.clone())
    }

    /// Whether there is no node but this one.
    pub fn is_alone(&self) -> bool {
        self.read(|index| index.configuration.nodes.iter().filter(|n| n.is_member()).count() < 2)
    }

    /// All stores.
    pub fn stores(&self) -> Vec<StoreInfo> {
        self.read(|index| index.configuration.stores.clone())
    }

    /// Invitations: open, used and expired ones.
    pub fn invites(&self) -> Vec<Invite> {
        self.read(|index| index.configuration.invites.clone())
    }

    /// Moves of mailboxes: all open ones, and the last finished ones; in no particular order.
    pub fn moves(&self) -> Vec<MailboxMove> {
        self.read(|index| index.moves.values().cloned().collect())
    }

    /// One of [`Self::moves`].
    pub fn mailbox_move(&self, id: u128) -> Option<MailboxMove> {
        self.read(|index| index.moves.get(&id).cloned())
    }

    /// Whether a store is gone for good with all that was in it: an administrator has removed its last replica.
    pub fn is_lost(&self, store: StoreId) -> bool {
        self.read(|index| index.is_lost(store))
    }

    /// Nodes that were removed.
    pub fn removed_nodes(&self) -> Vec<NodeInfo> {
        let mut nodes = self.nodes();
        nodes.retain(|node| !node.is_member());
        nodes
    }

    /// The agreed level of the cluster; 1 before anything was agreed.
    pub fn level(&self) -> u32 {
        self.read(|index| index.configuration.level.max(1))
    }

    /// Random number of the cluster, once level 2 is agreed.
    pub fn cluster_id(&self) -> Option<u128> {
        self.read(|index| index.configuration.cluster)
    }

    /// Name of the cluster: that of its primary domain. Empty before the set-up.
    pub fn cluster_name(&self) -> String {
        self.read(|index| index.primary().map(|domain| domain.name.clone()).unwrap_or_default())
    }

    /// The store of the mailbox of a user, of the calendar of a room, or of a kept mailbox; `None` if there is none of them.
    pub fn store_of(&self, account: AccountId) -> Option<StoreId> {
        self.read(|index| match &index.view(account)?.kind {
            KindView::User(user) => Some(store_of(user.store)),
            KindView::Resource(_) => {
                let noted = index.document(Space::RoomStore, account.0.as_bytes());
                Some(room_store(noted.as_deref(), &index.configuration.stores))
            }
            _ => None,
        })
        .or_else(|| self.store_of_kept(account))
    }

    /// Rooms and things, each of which has a calendar.
    pub fn rooms(&self) -> Vec<AccountId> {
        self.read(|index| index.rooms().collect())
    }

    /// How many mailboxes a store has by the directory, whether the store answers or not.
    pub fn mailboxes(&self, store: StoreId) -> u64 {
        self.read(|index| index.mailboxes.get(&store).copied().unwrap_or(0))
    }

    /// Value of an integer setting ([`crate::key`]), or its default. 0 for a name that is no integer setting.
    pub fn integer(&self, key: &str) -> u64 {
        let is_integer = settings::spec(key)
            .is_some_and(|spec| matches!(spec.kind, SettingType::Integer { .. }));
        debug_assert!(is_integer, "{key} is not an integer setting");
        self.setting(key).and_then(|value| value.parse().ok()).unwrap_or(0)
    }

    /// Whether a setting that is true or false is true.
    pub fn flag(&self, key: &str) -> bool {
        self.setting(key).as_deref() == Some("true")
    }

    /// Value of a text setting, or its default. Empty for a name that is no text setting.
    pub fn text(&self, key: &str) -> String {
        let text = self.read(|index| index.configuration.text(key));
        let of_networks =
            |spec: &settings::SettingSpec| matches!(spec.kind, SettingType::Networks { .. });
        match text.contains('@') && settings::spec(key).is_some_and(of_networks) {
            true => self.without_names(&text),
            false => text,
        }
    }

    /// JSON of any setting, or its default; `None` if there is no such setting.
    pub fn setting(&self, key: &str) -> Option<String> {
        self.read(|index| index.configuration.setting(key))
    }

    /// An encrypted blob.
    pub fn secret(&self, name: &str) -> Option<Arc<Vec<u8>>> {
        self.read(|index| index.configuration.secrets.get(name).cloned())
    }

    /// A piece of sign-on state that has not expired at the present time.
    pub fn ephemeral(&self, space: &str, key: &[u8]) -> Option<Arc<Vec<u8>>> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.ephemeral(space, key, now))
    }

    /// All pieces of sign-on state of a space that have not expired, with their keys, in no order.
    pub fn ephemerals(&self, space: &str) -> Vec<(Vec<u8>, Arc<Vec<u8>>)> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.ephemerals(space, now))
    }

    /// Forgets all sign-on state that had expired by then. Readers pass it over anyway, by their own clocks; here the time has
    /// to be one that no single wrong clock can make.
    pub async fn forget_expired(&self, before: Timestamp) -> Result<(), ChangeError> {
        let forget = Change::ForgetExpired(before);
        while self.level() >= forget.level() && self.read(|index| index.has_expired(before)) {
            self.change(Actor::System("sign-on state has expired".into()), forget.clone()).await?;
        }
        Ok(())
    }

    /// A document.
    pub fn document(&self, space: Space, key: &[u8]) -> Option<Arc<str>> {
        self.read(|index| index.document(space, key))
    }

    /// All documents of a space whose keys begin with `prefix`, in order of their keys.
    pub fn documents(&self, space: Space, prefix: &[u8]) -> Vec<(Vec<u8>, Arc<str>)> {
        self.read(|index| index.documents(space, prefix))
    }

    /// The newest lines of the audit log before `before` (exclusive) that are wanted, newest first.
    pub async fn audit(
        &self,
        before: Option<u64>,
        limit: usize,
        wanted: impl Fn(&AuditEntry) -> bool + Send + 'static,
    ) -> Result<Vec<AuditEntry>, ChangeError> {
        let limit = limit.min(MAX_LINES);
        let permit = self.inner.searching.clone().acquire_owned().await;
        let permit = permit.map_err(|error| ChangeError::Storage(error.to_string()))?;
        let read = self.inner.readers.read(move |db| {
            // whoever asked may go away; the reader is busy until here all the same
            let _permit = permit;
            read_audit(db, before, limit, wanted)
        });
        let read = read.await;
        read.map_err(|error| ChangeError::Storage(error.to_string()))
    }

    /// Writes all of it, with everything that was agreed on before the call, into the new file `to`. Secrets in it stay sealed;
    /// verifiers of passwords do not.
    pub async fn copy_to(&self, to: PathBuf) -> Result<(), ChangeError> {
        let barrier = self.inner.group.read_barrier().await;
        barrier.map_err(|error| ChangeError::Unavailable(error.to_string()))?;
        let permit = self.inner.searching.clone().acquire_owned().await;
        let _permit = permit.map_err(|error| ChangeError::Storage(error.to_string()))?;
        let written = self.inner.readers.read(move |db| machine::write_copy(db, &to)).await;
        written.map_err(|error| ChangeError::Storage(error.to_string()))
    }

    pub(crate) fn readers(&self) -> &Readers {
        &self.inner.readers
    }

    /// Updates from now on.
    pub fn updates(&self) -> broadcast::Receiver<Update> {
        self.inner.live.updates.subscribe()
    }

    /// State of the domain group.
    pub fn status(&self) -> posthouse_cluster::GroupStatus {
        self.inner.group.status()
    }

    /// Node that leads the domain group, where known.
    pub fn leader(&self) -> Option<posthouse_cluster::NodeId> {
        self.inner.group.status().leader
    }

    /// Whether this node reaches a majority, as far as it knows: whether settings can be changed.
    pub fn has_quorum(&self) -> bool {
        self.inner.group.status().quorum
    }

    /// The domain group.
    pub fn group(&self) -> &Group {
        &self.inner.group
    }

    /// What the node was given from outside: clock, randomness, tasks.
    pub fn environment(&self) -> &Environment {
        &self.inner.environment
    }
}
