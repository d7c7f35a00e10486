//! Test support: a state machine without a cluster, and constructors for test data.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_cluster::{AppliedPosition, Command, LEVEL, StateMachine, Timestamp};
use tempfile::TempDir;
use uuid::Uuid;

use crate::{
    Account, AccountId, AccountKind, AccountOrigin, Actor, AliasInfo, Change, ChangeOutcome,
    ChangeRefusedError, DeliveryTarget, Domain, DomainId, GroupInfo, Proposal, Rights, SourceId,
    SourceKind, SourceSpec, SyncBatch, User,
    machine::{DirectoryMachine, decode_response},
    shared_index::SharedIndex,
};

pub(crate) const DOMAIN: DomainId = DomainId(Uuid::from_u128(1));
pub(crate) const OTHER: DomainId = DomainId(Uuid::from_u128(2));
pub(crate) const SOURCE: SourceId = SourceId(Uuid::from_u128(3));

pub(crate) fn id(number: u128) -> AccountId {
    AccountId(Uuid::from_u128(number))
}

/// The time at which tests resolve addresses. It is later than the timestamps of all changes.
pub(crate) const NOW: Timestamp = Timestamp(1_000_000_000);

/// A state machine in its own temporary folder.
pub(crate) struct TestDirectory {
    pub(crate) folder: TempDir,
    pub(crate) shared: Arc<SharedIndex>,
    pub(crate) machine: DirectoryMachine,
    pub(crate) index: u64,
    pub(crate) log: Vec<Bytes>,
}

impl TestDirectory {
    /// Creates an empty directory.
    pub(crate) fn empty() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let shared = Arc::new(SharedIndex::new());
        let machine = DirectoryMachine::open(folder.path(), shared.clone()).unwrap();
        Self { folder, shared, machine, index: 0, log: Vec::new() }
    }

    /// Creates a directory with the primary domain `example.test`, its alias `example.org`, and the
    /// domain `other.test`.
    pub(crate) fn new() -> Self {
        let mut fixture = Self::empty();
        fixture.ok(Change::SetLevel(LEVEL));
        fixture.with_domains()
    }

    /// Like [`Self::new`], for tests of replay and of raising the level.
    pub(crate) fn at_level_1() -> Self {
        Self::empty().with_domains()
    }

    /// Like [`Self::new`], for states that only the previous release could store.
    pub(crate) fn at_previous_level() -> Self {
        let mut fixture = Self::empty();
        fixture.ok(Change::SetLevel(LEVEL - 1));
        fixture.with_domains()
    }

    pub(crate) fn with_source(mut self) -> Self {
        self.ok(Change::PutSource(Box::new(source())));
        self
    }

    /// Stores entries of [`SOURCE`], and removes the accounts with the given numbers from it.
    pub(crate) fn sync(&mut self, upserts: Vec<Account>, removed: &[u128]) -> ChangeOutcome {
        let cause = crate::SourceState::Removed.reason();
        let disables = removed.iter().map(|number| (id(*number), cause.to_owned())).collect();
        let batch = SyncBatch { source: SOURCE, upserts, disables, watermark: None, problem: None };
        self.ok(Change::Sync(Box::new(batch)))
    }

    /// Returns the addresses of an account, the primary one first.
    pub(crate) fn addresses(&self, number: u128) -> Vec<String> {
        let index = self.shared.index.read();
        index.view(id(number)).unwrap().addresses().map(str::to_owned).collect()
    }

    fn with_domains(mut self) -> Self {
        self.ok(Change::PutDomain(domain(DOMAIN, "example.test", &["example.org"])));
        self.ok(Change::PutDomain(domain(OTHER, "other.test", &[])));
        self
    }

    pub(crate) fn command(&self, id: u128, at: u64, change: Change) -> Bytes {
        let actor = Actor::System("test".into());
        let proposal = Proposal { id, at: Timestamp(at), actor, change };
        postcard::to_vec(&proposal).unwrap().into()
    }

    pub(crate) fn apply(&mut self, data: Bytes) -> Result<ChangeOutcome, ChangeRefusedError> {
        self.index += 1;
        self.log.push(data.clone());
        let applied = AppliedPosition { index: self.index, opaque: vec![7] };
        let command = Command { index: self.index, data };
        let responses = self.machine.apply(&[command], &applied).unwrap();
        decode_response(&responses[0]).unwrap()
    }

    pub(crate) fn run(&mut self, change: Change) -> Result<ChangeOutcome, ChangeRefusedError> {
        let number = u128::from(self.index) + 1;
        let command = self.command(number, 1_000 * (self.index + 1), change);
        self.apply(command)
    }

    pub(crate) fn ok(&mut self, change: Change) -> ChangeOutcome {
        self.run(change).unwrap()
    }

    pub(crate) fn put(&mut self, account: Account) -> AccountId {
        let id = account.id;
        self.ok(Change::PutAccount(Box::new(account)));
        id
    }

    pub(crate) fn account(&self, id: AccountId) -> Account {
        self.shared.index.read().entry(id).unwrap().account().unwrap()
    }

    /// Returns the sorted mailbox names and remote addresses to which `address` resolves.
    pub(crate) fn targets(&self, address: &str) -> Vec<String> {
        let index = self.shared.index.read();
        let mut names: Vec<String> = index
            .resolve(address, NOW)
            .targets
            .into_iter()
            .map(|target| match target {
                DeliveryTarget::Mailbox(id) => index.view(id).unwrap().name.to_owned(),
                DeliveryTarget::Remote(address) => address,
            })
            .collect();
        names.sort();
        names
    }
}

pub(crate) fn domain(id: DomainId, name: &str, aliases: &[&str]) -> Domain {
    Domain {
        id,
        name: name.into(),
        aliases: aliases.iter().map(|a| (*a).into()).collect(),
        primary: id == DOMAIN,
        description: String::new(),
    }
}

pub(crate) fn account(number: u128, name: &str, kind: AccountKind) -> Account {
    Account::new(id(number), DOMAIN, name, kind)
}

pub(crate) fn user(number: u128, name: &str, addresses: &[&str]) -> Account {
    let mut account = account(number, name, AccountKind::User(User::default()));
    account.addresses = addresses.iter().map(|a| (*a).into()).collect();
    account
}

pub(crate) fn admin(number: u128, name: &str) -> Account {
    account(number, name, AccountKind::User(User { rights: Rights::Full, ..User::default() }))
}

pub(crate) fn group(number: u128, name: &str, addresses: &[&str], members: &[u128]) -> Account {
    let members = members.iter().map(|m| id(*m)).collect();
    let mut account =
        account(number, name, AccountKind::Group(GroupInfo { members, rights: Rights::None }));
    account.addresses = addresses.iter().map(|a| (*a).into()).collect();
    account
}

pub(crate) fn alias(number: u128, name: &str, targets: &[&str]) -> Account {
    let targets = targets.iter().map(|t| (*t).into()).collect();
    account(number, name, AccountKind::Alias(AliasInfo { targets }))
}

/// Marks an account as mapped from the test source.
pub(crate) fn mapped(mut account: Account, key: u8) -> Account {
    let dn = format!("cn={}", account.name);
    account.origin = AccountOrigin::Mapped { source: SOURCE, key: vec![key], dn };
    account
}

pub(crate) fn source() -> SourceSpec {
    SourceSpec {
        directory_domain: "ad.example.test".into(),
        bind_name: "reader@ad.example.test".into(),
        ..SourceSpec::new(SOURCE, DOMAIN, "AD", SourceKind::ActiveDirectory)
    }
}

/// Returns a user of the test source whose key is the number of the account.
pub(crate) fn entry(number: u8, name: &str, addresses: &[&str]) -> Account {
    mapped(user(number.into(), name, addresses), number)
}

pub(crate) fn hosted(local: &str) -> crate::HostedAddress {
    (DOMAIN, local.to_owned()).into()
}
