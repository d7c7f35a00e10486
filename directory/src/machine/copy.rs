//! The directory as a file: what a backup has of it, and how a new cluster begins with that.

use std::path::Path;

use posthouse_cluster::{MachineError, Timestamp, sqlite::Database};
use rusqlite::{Connection, Transaction, backup::Backup, params};

use super::{
    FILE, check_level,
    facts::{self, Fact},
    mailboxes, rows, schema,
};
use crate::{Actor, AuditEntry, Kind, NodeInfo, NodeState, Space, StoreId, StoreInfo};

/// What belongs to the old cluster: its log, its stores, who was about to join or to move, and who was signed on.
const OF_THE_OLD_CLUSTER: &str = "
    delete from cluster_applied;
    delete from done;
    delete from store;
    delete from invite;
    delete from move;
    delete from ephemeral where space in ('session', 'joining', 'machine');
    update ephemeral_count set number = 0 where space in ('session', 'joining', 'machine');
";

/// The only node of a cluster that begins with the directory of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Beginning {
    /// Number of the node; the old cluster never had it.
    pub node: u64,
    /// The store that all mailboxes are in from now on.
    pub store: StoreId,
}

/// Writes all that `db` sees into the new file `to`. Blocks.
pub(crate) fn write(db: &Connection, to: &Path) -> Result<(), MachineError> {
    let mut copy = Connection::open(to)?;
    Backup::new(db, &mut copy)?.step(-1)?;
    copy.close().map_err(|(_, error)| error)?;
    Ok(())
}

/// Name of the file in the folder of a directory that [`crate::Directory::copy_to`] writes and [`begin`] takes.
pub const COPY: &str = FILE;

/// Makes the copy of a directory that lies in `folder` that of a new cluster, all or nothing: of one node, which is reached as `host`
/// and stands in `site`, and one store. The nodes of the old cluster are removed for good, `secrets` with these names are forgotten.
/// `cluster` is the new cluster's random number. Blocks.
///
/// Start the group with `bootstrap` and make a checkpoint before another node joins: what is in the file now is in no log.
///
/// # Errors
/// [`MachineError::Corrupt`] if a newer program wrote it; [`MachineError::Damaged`] if it is none.
pub fn begin(
    folder: &Path,
    (host, site): (&str, &str),
    secrets: &[&str],
    cluster: u128,
    at: Timestamp,
) -> Result<Beginning, MachineError> {
    let mut file = Database::open(&folder.join(FILE), schema::MIGRATIONS)?;
    check_level(file.connection())?;
    mailboxes::fill(file.connection())?;
    let db = file.connection().transaction()?;
    let node = facts::next(&db, Fact::LastNode, "node")?;
    let store = StoreId(facts::next(&db, Fact::LastStore, "store")?);
    remove_nodes(&db, at)?;
    db.execute_batch(OF_THE_OLD_CLUSTER)?;
    for name in secrets {
        db.execute("delete from secret where name = ?", [name])?;
    }
    let level = facts::level(&db)?;
    let text = format!("began a new cluster with node {node} ({host}) from a backup");
    let (host, site) = (host.to_owned(), site.to_owned());
    let info = NodeInfo { id: node, host, site, level, joined: at, ..NodeInfo::default() };
    rows::put(&db, "node", number(node)?, &info)?;
    let info = StoreInfo { id: store, home: node, replicas: vec![node], ..StoreInfo::default() };
    rows::put(&db, "store", mailboxes::column(store)?, &info)?;
    take_mailboxes(&db, store)?;
    facts::put(&db, Fact::ClusterId, cluster)?;
    let entry = AuditEntry { sequence: 0, at, actor: Actor::System("restore".into()), text };
    db.execute("insert into audit (data) values (?)", [schema::encode(&entry)?])?;
    db.commit()?;
    file.checkpoint()?;
    Ok(Beginning { node, store })
}

fn number(id: u64) -> Result<i64, MachineError> {
    i64::try_from(id).map_err(|_| MachineError::Corrupt(format!("node {id}")))
}

fn remove_nodes(db: &Transaction<'_>, at: Timestamp) -> Result<(), MachineError> {
    for mut node in rows::all::<NodeInfo>(db, "node")? {
        if node.is_member() {
            (node.state, node.removed) = (NodeState::Removed, Some(at));
            rows::put(db, "node", number(node.id)?, &node)?;
        }
    }
    Ok(())
}

/// Says of all mailboxes that they are in `store`.
fn take_mailboxes(db: &Transaction<'_>, store: StoreId) -> Result<(), MachineError> {
    let rooms = "update document set value = ? where space = ?";
    db.execute(rooms, params![store.0.to_string(), Space::RoomStore.key()])?;
    let kept = "update document set value = ? where space = ? and length(key) > 16";
    db.execute(kept, params![store.0.to_string(), Space::KeptMailbox.key()])?;
    for id in rows::ids(db, "select id from account where kind = 1 order by id", [])? {
        if let Some(mut account) = rows::account(db, id)?
            && let Kind::User(user) = &mut account.kind
        {
            user.store = Some(store);
            rows::put_account(db, &account)?;
        }
    }
    Ok(())
}
