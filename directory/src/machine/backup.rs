//! Writes the directory to a backup file, and initialises a new cluster from such a file.

use std::path::Path;

use posthouse_cluster::{MachineError, Timestamp, sqlite::Database};
use rusqlite::{Connection, OpenFlags, Transaction, backup::Backup, params};

use super::{
    DATABASE_FILE, check_level, mailboxes,
    metadata::{self, MetadataKey},
    rows, schema,
};
use crate::{
    AccountKind, Actor, AuditDetails, AuditEntry, DocumentSpace, MembershipState, NodeInfo,
    Standby, StoreId, StoreInfo,
};

/// Deletes the state that belongs to the old cluster: its log position, stores, invitations,
/// pending joins, mailbox moves and login sessions.
const DELETE_OLD_CLUSTER_STATE: &str = "
    delete from cluster_applied;
    delete from done;
    delete from store;
    delete from invite;
    delete from move;
    delete from ephemeral where space in ('session', 'joining', 'machine');
    update ephemeral_count set number = 0 where space in ('session', 'joining', 'machine');
";

/// The actor of the audit entry that records a restore.
pub(crate) const RESTORE_ACTOR: &str = "restore";

/// The single node and store of a cluster that was initialised from another cluster's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredCluster {
    /// The node's id, which the old cluster never used.
    pub node: u64,
    /// The store to which all mailboxes are now assigned.
    pub store: StoreId,
}

/// Copies the database as `db` sees it to the new file `to`. This function blocks.
pub(crate) fn write_backup(db: &Connection, to: &Path) -> Result<(), MachineError> {
    let mut copy = Connection::open(to)?;
    Backup::new(db, &mut copy)?.step(-1)?;
    copy.close().map_err(|(_, error)| error)?;
    Ok(())
}

/// The name of the file that [`crate::Directory::backup_to`] writes and that
/// [`init_cluster_from_backup`] expects in its folder.
pub const BACKUP_FILE: &str = DATABASE_FILE;

/// Atomically converts the directory backup in `folder` into the directory of a new cluster, which
/// has one store and one node with the given `host` and `site`. The nodes of the old cluster are
/// removed permanently, and the secrets named in `secrets` are deleted. `cluster` is the new
/// cluster's random id. It begins on standby. This function blocks.
///
/// The caller must start the group with `bootstrap` and take a checkpoint before another node
/// joins, because the contents of the file are not in any log.
///
/// # Errors
/// Returns [`MachineError::Corrupt`] if a newer release wrote the file, and
/// [`MachineError::Damaged`] if it is not a valid database.
pub fn init_cluster_from_backup(
    folder: &Path,
    (host, site): (&str, &str),
    secrets: &[&str],
    cluster: u128,
    standby: Standby,
) -> Result<RestoredCluster, MachineError> {
    let at = standby.restored;
    let mut file = Database::open(&folder.join(DATABASE_FILE), schema::MIGRATIONS)?;
    check_level(file.connection())?;
    super::replay::backfill(file.connection())?;
    let db = file.connection().transaction()?;
    let node = metadata::allocate_id(&db, MetadataKey::LastNode, "node")?;
    let store = StoreId(metadata::allocate_id(&db, MetadataKey::LastStore, "store")?);
    remove_nodes(&db, at)?;
    db.execute_batch(DELETE_OLD_CLUSTER_STATE)?;
    for name in secrets {
        db.execute("delete from secret where name = ?", [name])?;
    }
    let level = metadata::level(&db)?;
    let text = format!("began a new cluster with node {node} ({host}) from a backup");
    let (host, site) = (host.to_owned(), site.to_owned());
    let info = NodeInfo { id: node, host, site, level, joined: at, ..NodeInfo::default() };
    rows::put(&db, "node", node_key(node)?, &info)?;
    let info = StoreInfo { id: store, home: node, replicas: vec![node], ..StoreInfo::default() };
    rows::put(&db, "store", mailboxes::store_key(store)?, &info)?;
    assign_all_mailboxes(&db, store)?;
    metadata::put(&db, MetadataKey::ClusterId, cluster)?;
    begin_standby(&db, standby)?;
    let actor = Actor::System(RESTORE_ACTOR.into());
    let entry = AuditEntry { sequence: 0, at, actor, text, details: AuditDetails::default() };
    db.execute("insert into audit (data) values (?)", [schema::encode(&entry)?])?;
    db.commit()?;
    file.checkpoint()?;
    Ok(RestoredCluster { node, store })
}

/// Returns the audit entries of the diverged directory in the folder `copy` that the directory in
/// the folder `current` lacks, oldest first. This function blocks.
pub fn lost_audit_entries(copy: &Path, current: &Path) -> Result<Vec<AuditEntry>, MachineError> {
    let open = |folder: &Path| {
        Connection::open_with_flags(folder.join(DATABASE_FILE), OpenFlags::SQLITE_OPEN_READ_ONLY)
    };
    let copy = open(copy)?;
    let current = open(current)?;
    let mut lost: Vec<AuditEntry> = Vec::new();
    let latest = |db, before| super::read_audit(db, before, 1, |_| true).map(|mut one| one.pop());
    while let Some(entry) = latest(&copy, lost.last().map(|entry| entry.sequence))? {
        let kept = latest(&current, Some(entry.sequence + 1))?;
        if kept.is_some_and(|kept| kept.at == entry.at && kept.text == entry.text) {
            break;
        }
        lost.push(entry);
    }
    lost.reverse();
    Ok(lost)
}

fn begin_standby(db: &Transaction<'_>, standby: Standby) -> Result<(), MachineError> {
    let value = serde_json::to_string(&standby);
    let value = value.map_err(|error| MachineError::Corrupt(error.to_string()))?;
    db.execute(
        "insert into document values (?, ?, ?) on conflict do update set value = excluded.value",
        params![DocumentSpace::Standby.key(), Standby::KEY.as_bytes(), value],
    )?;
    Ok(())
}

fn node_key(id: u64) -> Result<i64, MachineError> {
    i64::try_from(id).map_err(|_| MachineError::Corrupt(format!("node {id}")))
}

fn remove_nodes(db: &Transaction<'_>, at: Timestamp) -> Result<(), MachineError> {
    for mut node in rows::all::<NodeInfo>(db, "node")? {
        if node.is_member() {
            (node.state, node.removed) = (MembershipState::Removed, Some(at));
            rows::put(db, "node", node_key(node.id)?, &node)?;
        }
    }
    Ok(())
}

/// Assigns all mailboxes to `store`.
fn assign_all_mailboxes(db: &Transaction<'_>, store: StoreId) -> Result<(), MachineError> {
    let rooms = "update document set value = ? where space = ?";
    db.execute(rooms, params![store.0.to_string(), DocumentSpace::RoomStore.key()])?;
    let retained = "update document set value = ? where space = ? and length(key) > 16";
    db.execute(retained, params![store.0.to_string(), DocumentSpace::RetainedMailbox.key()])?;
    for id in rows::query_ids(db, "select id from account where kind = 1 order by id", [])? {
        if let Some(mut account) = rows::account(db, id)?
            && let AccountKind::User(user) = &mut account.kind
        {
            user.store = Some(store);
            rows::put_account(db, &account)?;
        }
    }
    Ok(())
}
