//! The state machine of the domain group. It applies proposals to the database and then updates the
//! index.

mod account_states;
mod accounts;
mod addressing;
mod administrators;
mod audit;
mod backup;
mod bayes;
pub(crate) mod certificates;
mod claims;
mod config;
mod context;
mod documents;
mod domain_renames;
mod domains;
mod dry_run;
mod ephemerals;
mod event_queues;
mod events;
mod invites;
mod linear_model;
mod links;
mod load;
mod mailboxes;
mod metadata;
mod moves;
mod nodes;
mod references;
mod replay;
mod retained_mailboxes;
mod rows;
mod schema;
mod sites;
mod store_sites;
mod stores;
mod sync;
#[cfg(test)]
mod tests;
mod unique_names;
mod validate;

use std::{collections::BTreeSet, path::Path, sync::Arc};

use bytes::Bytes;
use posthouse_cluster::{
    AppliedPosition, Command, LEVEL, MachineError, SchemaVersion, SnapshotJob, StateMachine,
    Timestamp, failpoint, sqlite::Database, variant_name,
};
use rusqlite::{Connection, OpenFlags, OptionalExtension, params};

pub(crate) use audit::read_audit;
pub(crate) use backup::RESTORE_ACTOR;
pub(crate) use backup::write_backup as write_copy;
pub use backup::{BACKUP_FILE, RestoredCluster, init_cluster_from_backup, lost_audit_entries};
pub use bayes::ScratchTraining;
pub(crate) use bayes::{read_bayes_table, read_bayes_totals, read_last_fading};
pub use dry_run::{PredictedSync, SyncDryRun};
pub(crate) use references::updated_document;
pub(crate) use replay::decode_response;

pub(crate) use validate::validate_account as check_account;

use crate::{
    AuditDraft, Change, ChangeOutcome, ChangeRefusedError, Proposal, shared_index::SharedIndex,
};
use context::{CommandContext, CommandEffect, CommandError, CommandResult};
use ephemerals::PURGE_BATCH_SIZE;

/// The number of responses that are cached to deduplicate retried proposals.
const MAX_CACHED_RESPONSES: i64 = 65_536;
/// The maximum nesting depth of [`Change::All`].
pub(crate) const MAX_NESTING: usize = 4;
/// The name of the database file, also within a snapshot.
pub(crate) const DATABASE_FILE: &str = "directory.sqlite";

/// The response to a proposal.
pub(crate) type ProposalResult = Result<ChangeOutcome, ChangeRefusedError>;

/// The state machine of the domain group.
pub(crate) struct DirectoryMachine {
    db: Database,
    shared: Arc<SharedIndex>,
}

impl DirectoryMachine {
    /// Opens or creates the database in `folder` and builds the index.
    pub(crate) fn open(folder: &Path, shared: Arc<SharedIndex>) -> Result<Self, MachineError> {
        std::fs::create_dir_all(folder)?;
        let mut db = Database::open(&folder.join(DATABASE_FILE), schema::MIGRATIONS)?;
        check_level(db.connection())?;
        replay::backfill(db.connection())?;
        *shared.index.write() = load::build_index(db.connection(), &shared)?;
        Ok(Self { db, shared })
    }

    /// Returns the path of the database file, for read-only connections.
    pub(crate) fn path(&self) -> &Path {
        self.db.path()
    }
}

impl StateMachine for DirectoryMachine {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.db.applied()
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        let mut responses = Vec::with_capacity(batch.len());
        let mut effect = CommandEffect::default();
        let mut transaction = self.db.connection().transaction()?;
        for command in batch {
            let mut savepoint = transaction.savepoint()?;
            let mut own = CommandEffect::default();
            match apply_command(&savepoint, command, &mut own) {
                Ok(bytes) => {
                    savepoint.commit()?;
                    effect.merge(own);
                    responses.push(bytes);
                }
                Err(CommandError::Refused(refusal)) => {
                    savepoint.rollback()?;
                    responses.push(encode_response(&Err(refusal))?);
                }
                Err(CommandError::Fatal(error)) => return Err(error),
            }
        }
        Database::set_applied(&transaction, applied)?;
        transaction.commit()?;
        load::update_index(self.db.connection(), &self.shared, &effect)?;
        Ok(responses)
    }

    fn command_kind(&self, command: &[u8]) -> String {
        command_kind(command)
    }

    fn schema(&self) -> SchemaVersion {
        self.db.schema()
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.db.checkpoint()
    }

    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        self.db.snapshot(&into.join(DATABASE_FILE))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.db.install(&from.join(DATABASE_FILE))?;
        check_level(self.db.connection())?;
        replay::backfill(self.db.connection())?;
        *self.shared.index.write() = load::build_index(self.db.connection(), &self.shared)?;
        self.shared.notify(crate::DirectoryUpdate::Configuration);
        self.shared.notify(crate::DirectoryUpdate::Moves);
        for space in crate::DocumentSpace::ALL {
            self.shared.notify(crate::DirectoryUpdate::Document(*space));
        }
        Ok(())
    }
}

/// Returns the time at which a command in the domain group's log was proposed, or `None` if the
/// command comes from an incompatible version.
pub fn proposed_at(command: &[u8]) -> Option<Timestamp> {
    postcard::from_bytes::<Proposal>(command).ok().map(|proposal| proposal.at)
}

/// Returns the names of the changes in a command.
fn command_kind(command: &[u8]) -> String {
    let Ok(proposal) = postcard::from_bytes::<Proposal>(command) else {
        return "unknown".to_owned();
    };
    let mut names = BTreeSet::new();
    let mut changes = vec![proposal.change];
    while let Some(change) = changes.pop() {
        match change {
            Change::All(nested) => changes.extend(nested),
            change => drop(names.insert(variant_name(&change))),
        }
    }
    Vec::from_iter(names).join(", ")
}

/// Reads the cluster level from the database in `folder`, which may be in use.
pub fn read_cluster_level(folder: &Path) -> Result<u32, MachineError> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    metadata::level(&Connection::open_with_flags(folder.join(DATABASE_FILE), flags)?)
}

/// Fails if the cluster level is higher than this release supports, so that it never encounters
/// unknown commands.
fn check_level(db: &Connection) -> Result<(), MachineError> {
    match metadata::level(db)? {
        agreed if agreed > LEVEL => Err(MachineError::Corrupt(format!(
            "the cluster is at level {agreed}, but this version supports only level {LEVEL}: \
             install a newer version"
        ))),
        _ => Ok(()),
    }
}

fn encode_response(response: &ProposalResult) -> Result<Bytes, MachineError> {
    postcard::to_vec(response)
        .map(Bytes::from)
        .map_err(|e| MachineError::Corrupt(format!("cannot encode the response: {e}")))
}

/// Executes one command, or returns the cached response if it has already been executed. Refusals
/// are not cached, because they change nothing and a retry may find a different state.
fn apply_command(
    db: &Connection,
    command: &Command,
    effect: &mut CommandEffect,
) -> CommandResult<Bytes> {
    let Ok(proposal) = postcard::from_bytes::<Proposal>(&command.data) else {
        let text = "cannot decode the command: it comes from another version";
        return Err(ChangeRefusedError::Invalid(text.into()).into());
    };
    let id = proposal.id.to_be_bytes();
    let sql = "select answer from done where id = ?";
    let cached: Option<Vec<u8>> =
        db.prepare_cached(sql)?.query_row([id.as_slice()], |row| row.get(0)).optional()?;
    if let Some(cached) = cached {
        return Ok(cached.into());
    }
    let (actor, at) = (&proposal.actor, proposal.at);
    let mut context = CommandContext { db, proposal: proposal.id, at, actor, effect };
    context.execute(proposal.change)?;
    failpoint::after_command(db, || command_kind(&command.data))?;
    let collisions = std::mem::take(&mut context.effect.collisions);
    let joined = context.effect.joined.take();
    let bytes = encode_response(&Ok(ChangeOutcome { collisions, joined }))?;
    let sql = "insert into done (id, answer) values (?, ?)";
    db.prepare_cached(sql)?.execute(params![id.as_slice(), bytes.as_ref()])?;
    db.prepare_cached("delete from done where sequence <= ?")?
        .execute([db.last_insert_rowid() - MAX_CACHED_RESPONSES])?;
    Ok(bytes)
}

impl CommandContext<'_> {
    /// Validates and applies one proposal, and writes its audit entries.
    fn execute(&mut self, change: Change) -> CommandResult<()> {
        let affects_admins = affects_administrators(&change);
        let from_sync = is_source_sync(&change);
        let had_admin = affects_admins && administrators::has_full_administrator(self.db)?;
        self.apply_change(change, 0)?;
        if self.effect.claims_released {
            // Retrying other accounts can produce collisions. Those appear in the audit log and the
            // collision list, but the response keeps only this change's own collisions.
            let own = std::mem::take(&mut self.effect.collisions);
            self.retry_degraded()?;
            self.effect.collisions = own;
        }
        self.follow_addresses()?;
        if had_admin && !administrators::has_full_administrator(self.db)? {
            if !from_sync {
                return Err(ChangeRefusedError::LastAdministrator.into());
            }
            self.audit("no full administrator can sign in");
        }
        self.write_events()?;
        self.write_audit()
    }

    fn apply_change(&mut self, change: Change, depth: usize) -> CommandResult<()> {
        match change {
            Change::All(_) if depth >= MAX_NESTING => {
                Err(ChangeRefusedError::Invalid("changes are nested too deeply".into()).into())
            }
            Change::All(changes) => {
                changes.into_iter().try_for_each(|c| self.apply_change(c, depth + 1))
            }
            Change::PutDomain(domain) => self.put_domain(domain),
            Change::RemoveDomain(id) => self.remove_domain(id),
            Change::PutAccount(account) => self.put_account(*account, None),
            Change::PutAccountIn { account, site } => self.put_account(*account, Some(&site)),
            Change::RemoveAccount(id) => self.remove_account(id),
            Change::SetPassword { account, verifier } => self.set_password(account, verifier),
            Change::SetState { account, state } => self.set_state(account, state),
            Change::SetRights { account, rights } => self.set_rights(account, rights),
            Change::Set(setting) => self.set_setting(setting),
            Change::PutSource(source) => self.put_source(*source),
            Change::RemoveSource(id) => self.remove_source(id),
            Change::Sync(batch) => self.sync(*batch),
            Change::SourceProgress { source, watermark, problem } => {
                self.source_progress(source, watermark, problem)
            }
            Change::PutNodeV1(node) => self.put_node_v1(node),
            Change::PutStoreV1(store) => self.put_store(store.into()),
            Change::PutSecret { name, ciphertext } => self.put_secret(name, &ciphertext),
            Change::PutEphemeral { space, key, value, expires, only_new } => {
                self.put_ephemeral(space, key, value, expires.0, only_new)
            }
            Change::PutDocument { space, key, value } => self.put_document(space, key, value),
            Change::ReleaseDocuments { space, keys } => {
                keys.into_iter().try_for_each(|key| self.write_document(space, key, None))
            }
            Change::IfUnchanged { account, changed } => self.check_unchanged(account, changed),
            Change::IfDocument { space, key, value } => {
                self.check_document(space, &key, value.as_deref())
            }
            Change::IfLastAudit(sequence) => self.check_last_audit(sequence),
            Change::IfAltered => self.check_altered(),
            Change::IfWatermark { source, watermark } => self.check_watermark(source, watermark),
            Change::IfUsersAtMost { domain, max } => self.check_user_count(domain, max),
            Change::EditMembers { group, add, remove } => self.edit_members(group, &add, &remove),
            Change::ReleaseAddress { account, address } => self.release_address(account, &address),
            Change::SetManualAddressing { account, manual } => {
                self.set_manual_addressing(account, manual)
            }
            Change::SetRuleAddressing { account, rules } => {
                self.set_rule_addressing(account, rules)
            }
            Change::Merge(pairs) => self.merge(&pairs),
            Change::MakeLocal(account) => self.make_local(account),
            Change::SetPublished { account, published } => self.set_published(account, published),
            Change::PurgeExpired(before) => self.purge_expired(before, PURGE_BATCH_SIZE),
            Change::Train(samples) => self.train(samples),
            Change::TrainByUsers(samples) => self.train_by_users(&samples),
            Change::FadeTraining { domain, keep } => self.fade_training(domain, keep),
            Change::CountSpamMarkings { domain, added } => self.count_spam_markings(domain, added),
            Change::EndBackup(end) => self.end_backup(end),
            Change::AcknowledgeEvents { channel, through } => {
                self.acknowledge_events(channel, through)
            }
            Change::Audit(text) => {
                self.audit(text);
                Ok(())
            }
            Change::AuditAction(action) => {
                self.effect.audit_entries.push(AuditDraft::object(*action));
                Ok(())
            }
            other => self.apply_cluster_change(other),
        }
    }

    fn check_last_audit(&self, expected: u64) -> CommandResult<()> {
        match last_audit_sequence(self.db)? == expected {
            true => Ok(()),
            false => Err(ChangeRefusedError::ConcurrentModification.into()),
        }
    }

    fn check_altered(&self) -> CommandResult<()> {
        let CommandEffect { is_altered, accounts, ephemerals, .. } = &*self.effect;
        match *is_altered || !accounts.is_empty() || !ephemerals.is_empty() {
            true => Ok(()),
            false => Err(ChangeRefusedError::NoEffect.into()),
        }
    }

    /// Applies a change to nodes, stores or mailbox moves.
    fn apply_cluster_change(&mut self, change: Change) -> CommandResult<()> {
        match change {
            Change::PutNode(node) => self.put_node(node),
            Change::PutStore(store) => self.put_store(store),
            Change::PutInvite(invite) => self.put_invite(invite),
            Change::RevokeInvite(id) => self.revoke_invite(&id),
            Change::Join(join) => self.join(*join),
            Change::NodeReport { id, links, key, version, level } => {
                self.node_report(id, links, key, version, level)
            }
            Change::SetSite { node, site } => self.set_site(node, &site),
            Change::SetNodeState { node, state } => self.set_node_state(node, state),
            Change::RemoveNode { id, force } => self.remove_node(id, force),
            Change::SetLevel(level) => self.set_level(level),
            Change::SetStore { account, store } => self.set_store(account, store),
            Change::RetireStore(id) => self.retire_store(id),
            Change::RemoveStore(id) => self.remove_store(id),
            Change::PutMove(request) => self.put_move(request),
            Change::MoveState { id, state } => self.move_state(id, state),
            _ => {
                Err(ChangeRefusedError::Invalid("this type of change is not supported".into())
                    .into())
            }
        }
    }
}

pub(crate) fn last_audit_sequence(db: &Connection) -> rusqlite::Result<u64> {
    let mut statement = db.prepare_cached("select coalesce(max(sequence), 0) from audit")?;
    statement.query_row([], |row| row.get(0).map(i64::unsigned_abs))
}

/// Returns whether the change contains a source sync, which must not be refused.
fn is_source_sync(change: &Change) -> bool {
    match change {
        Change::All(changes) => changes.iter().any(is_source_sync),
        other => matches!(other, Change::Sync(_)),
    }
}

/// Returns whether the change could remove the rights of the last administrator.
fn affects_administrators(change: &Change) -> bool {
    match change {
        Change::All(changes) => changes.iter().any(affects_administrators),
        Change::PutAccount(_)
        | Change::PutAccountIn { .. }
        | Change::RemoveAccount(_)
        | Change::SetState { .. }
        | Change::SetRights { .. }
        | Change::RemoveSource(_)
        | Change::EditMembers { .. }
        | Change::Merge(_)
        | Change::MakeLocal(_)
        | Change::Sync(_) => true,
        Change::PutDomain(_)
        | Change::RemoveDomain(_)
        | Change::SetPassword { .. }
        | Change::Set(_)
        | Change::PutSource(_)
        | Change::SourceProgress { .. }
        | Change::PutNodeV1(_)
        | Change::PutStoreV1(_)
        | Change::PutSecret { .. }
        | Change::PutEphemeral { .. }
        | Change::PurgeExpired(_)
        | Change::PutDocument { .. }
        | Change::ReleaseDocuments { .. }
        | Change::SetPublished { .. }
        | Change::ReleaseAddress { .. }
        | Change::SetManualAddressing { .. }
        | Change::SetRuleAddressing { .. }
        | Change::Train(_)
        | Change::TrainByUsers(_)
        | Change::FadeTraining { .. }
        | Change::CountSpamMarkings { .. }
        | Change::IfUnchanged { .. }
        | Change::IfDocument { .. }
        | Change::IfLastAudit(_)
        | Change::IfAltered
        | Change::IfWatermark { .. }
        | Change::IfUsersAtMost { .. }
        | Change::EndBackup(_)
        | Change::AcknowledgeEvents { .. }
        | Change::Audit(_)
        | Change::AuditAction(_)
        | Change::PutNode(_)
        | Change::PutStore(_)
        | Change::PutInvite(_)
        | Change::RevokeInvite(_)
        | Change::Join(_)
        | Change::NodeReport { .. }
        | Change::SetSite { .. }
        | Change::SetNodeState { .. }
        | Change::RemoveNode { .. }
        | Change::SetLevel(_)
        | Change::SetStore { .. }
        | Change::RetireStore(_)
        | Change::RemoveStore(_)
        | Change::PutMove(_)
        | Change::MoveState { .. } => false,
    }
}

pub(crate) fn accounts_with_photo(
    db: &Connection,
    among: &[crate::AccountId],
) -> Result<std::collections::HashSet<crate::AccountId>, MachineError> {
    let sql = "select account from photo where account = ?";
    let mut found = std::collections::HashSet::new();
    for account in among {
        found.extend(rows::query_ids(db, sql, [account.0.as_bytes()])?);
    }
    Ok(found)
}

/// Reads the photo of an account.
pub(crate) fn read_photo(
    db: &Connection,
    account: crate::AccountId,
) -> Result<Option<Vec<u8>>, MachineError> {
    let sql = "select jpeg from photo where account = ?";
    let row = db.prepare_cached(sql)?.query_row([account.0.as_bytes()], |row| row.get(0));
    Ok(row.optional()?)
}
