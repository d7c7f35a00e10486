//! Predicts the conflicts of a sync by applying it to a scratch database, so that a preview follows
//! the same rules as the sync itself. Only the accounts that share a name or address with another
//! one are copied, which keeps the database small.

use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasher, RandomState},
};

use posthouse_cluster::{LEVEL, MachineError, Timestamp};
use rusqlite::Connection;

use super::{
    context::{CommandContext, CommandEffect, CommandError, CommandResult},
    load, metadata, rows, schema, validate,
};
use crate::{
    Account, AccountEntry, AccountId, AccountOrigin, AccountState, Actor, Directory, Domain,
    SourceSpec, SyncBatch, SyncConflict,
    claim::{claims, local_addresses, mail_key},
    shared_index::SharedIndex,
};

/// The state against which a sync is tried.
pub struct SyncDryRun {
    level: u32,
    /// The primary domain comes first.
    domains: Vec<Domain>,
    accounts: Vec<AccountEntry>,
    extra_addresses: HashMap<AccountId, Vec<String>>,
    /// The problems of the accounts that already have a conflict.
    problems: HashMap<AccountId, Vec<String>>,
}

/// How a sync would turn out.
#[derive(Debug, Default)]
pub struct PredictedSync {
    pub conflicts: Vec<SyncConflict>,
    /// The source's accounts that compete for a name or address, as they would be stored.
    pub accounts: Vec<AccountEntry>,
}

impl SyncDryRun {
    /// Starts from a cluster that has nothing but this domain and these accounts.
    pub fn in_new_domain(domain: Domain, accounts: Vec<Account>) -> Self {
        let accounts = accounts.into_iter().map(|one| AccountEntry::new(one, &[])).collect();
        let (extra_addresses, problems) = Default::default();
        Self { level: LEVEL, domains: vec![domain], accounts, extra_addresses, problems }
    }

    /// Starts from the current state of a cluster.
    pub fn in_directory(directory: &Directory) -> Self {
        directory.read(Self::from_index)
    }

    pub(crate) fn from_index(index: &crate::index::Index) -> Self {
        let collisions = index.configuration.collisions.iter();
        Self {
            level: index.configuration.level,
            domains: index.domains().iter().map(|domain| Domain::clone(domain)).collect(),
            accounts: index.sorted_entries().cloned().collect(),
            extra_addresses: index.extra_addresses.clone(),
            problems: collisions.map(|one| (one.account, one.problems.clone())).collect(),
        }
    }

    /// Predicts the result of storing the `incoming` accounts of a source, which are read twice.
    pub fn predict<I: Iterator<Item = Account>>(
        &self,
        source: &SourceSpec,
        incoming: impl Fn() -> I,
    ) -> Result<PredictedSync, MachineError> {
        let db = Connection::open_in_memory()?;
        for migration in schema::MIGRATIONS {
            db.execute_batch(migration.sql())?;
        }
        metadata::put(&db, metadata::MetadataKey::Level, self.level.into())?;
        rows::put(&db, "source", source.id.0.as_bytes(), source)?;
        let (actor, mut effect) = (Actor::System("preview".into()), CommandEffect::default());
        let mut context = CommandContext {
            db: &db,
            proposal: 0,
            at: Timestamp(0),
            actor: &actor,
            effect: &mut effect,
        };
        self.apply(&mut context, source, incoming).map_err(|error| match error {
            CommandError::Fatal(error) => error,
            CommandError::Refused(refusal) => MachineError::Corrupt(refusal.to_string()),
        })?;
        let index = load::build_index(&db, &SharedIndex::new())?;
        Ok(PredictedSync {
            conflicts: index.conflicts(source.id),
            accounts: index.accounts_of(source.id),
        })
    }

    fn apply<I: Iterator<Item = Account>>(
        &self,
        context: &mut CommandContext<'_>,
        source: &SourceSpec,
        incoming: impl Fn() -> I,
    ) -> CommandResult<()> {
        for domain in &self.domains {
            context.put_domain(domain.clone())?;
        }
        let existing = || self.accounts.iter().filter_map(AccountEntry::account);
        let contested = Contested::among(existing().chain(incoming()), context.db);
        for mut account in existing().filter(|account| contested.contains(account)) {
            // The conflict is decided again, and must not pass for an administrator's decision.
            let problems = self.problems.get(&account.id).map_or(&[][..], Vec::as_slice);
            if account.state.view().is_disabled_by_conflict(problems) {
                account.state = AccountState::Enabled;
            }
            let extra = self.extra_addresses.get(&account.id).map_or(&[][..], Vec::as_slice);
            rows::put_extra_addresses(context.db, account.id, extra)?;
            match context.write_account(None, account) {
                // Two stored accounts can have the same address since the domains last changed.
                Ok(()) | Err(CommandError::Refused(_)) => {}
                Err(fatal) => return Err(fatal),
            }
        }
        for account in incoming().filter(|account| contested.contains(account)) {
            context.sync(SyncBatch {
                source: source.id,
                upserts: vec![account],
                disables: Vec::new(),
                watermark: None,
                problem: None,
            })?;
        }
        context.retry_degraded()
    }
}

/// The accounts that can have a conflict. Hashes stand for names and accounts, because a collision
/// only adds an account to the dry run.
struct Contested {
    hasher: RandomState,
    accounts: HashSet<u64>,
}

impl Contested {
    fn among(accounts: impl Iterator<Item = Account>, db: &Connection) -> Self {
        let mut contested = Self { hasher: RandomState::new(), accounts: HashSet::new() };
        let mut first_claimants: HashMap<u64, u64> = HashMap::new();
        for mut account in accounts {
            let identity = contested.identity(&account);
            let mut problems = Vec::new();
            validate::sanitise(&mut account, db, &mut problems);
            if validate::validate_account(&mut account, db).is_err() || !problems.is_empty() {
                contested.accounts.insert(identity);
            }
            let addresses = local_addresses(&account, db).into_iter();
            let claimed = claims(&account, db).into_iter();
            let claimed = claimed.map(|claim| claim.address_key().unwrap_or(&claim.key).to_owned());
            for key in addresses.map(|(domain, local)| mail_key(domain, &local)).chain(claimed) {
                let first =
                    *first_claimants.entry(contested.hasher.hash_one(key)).or_insert(identity);
                if first != identity {
                    contested.accounts.extend([first, identity]);
                }
            }
        }
        contested
    }

    /// A mapped account is identified by its key, because a preview gives it a new id.
    fn identity(&self, account: &Account) -> u64 {
        match &account.origin {
            AccountOrigin::Mapped { source, key, .. } => self.hasher.hash_one((source, key)),
            AccountOrigin::Local => self.hasher.hash_one(account.id),
        }
    }

    fn contains(&self, account: &Account) -> bool {
        self.accounts.contains(&self.identity(account))
    }
}
