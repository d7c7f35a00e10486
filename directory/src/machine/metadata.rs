//! Cluster-wide numeric metadata: the cluster id, the cluster level and id counters.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

/// The key of a metadata value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetadataKey {
    /// The cluster's random id.
    ClusterId,
    /// The cluster level.
    Level,
    /// The highest node id ever allocated.
    LastNode,
    /// The highest store id ever allocated.
    LastStore,
    /// Set once the `mailbox` table has been backfilled.
    MailboxesBackfilled,
}

impl MetadataKey {
    fn name(self) -> &'static str {
        match self {
            Self::ClusterId => "cluster.id",
            Self::Level => "cluster.level",
            Self::LastNode => "node.last",
            Self::LastStore => "store.last",
            Self::MailboxesBackfilled => "mailbox.filled",
        }
    }
}

/// Returns the value, or `None` if it has never been set.
pub(crate) fn get(db: &Connection, key: MetadataKey) -> Result<Option<u128>, MachineError> {
    let sql = "select value from fact where name = ?";
    let row: Option<Vec<u8>> =
        db.prepare_cached(sql)?.query_row([key.name()], |row| row.get(0)).optional()?;
    let Some(row) = row else { return Ok(None) };
    let bytes: [u8; 16] = row.try_into().map_err(|_| {
        MachineError::Corrupt(format!("metadata value {} is not a number", key.name()))
    })?;
    Ok(Some(u128::from_be_bytes(bytes)))
}

pub(crate) fn put(db: &Connection, key: MetadataKey, value: u128) -> Result<(), MachineError> {
    let sql = "insert or replace into fact (name, value) values (?, ?)";
    db.prepare_cached(sql)?.execute(params![key.name(), value.to_be_bytes().as_slice()])?;
    Ok(())
}

/// Returns the cluster level, which is 1 until a level has been agreed.
pub(crate) fn level(db: &Connection) -> Result<u32, MachineError> {
    Ok(get(db, MetadataKey::Level)?.map_or(1, |level| u32::try_from(level).unwrap_or(u32::MAX)))
}

/// Records that a node or store id has been used.
pub(crate) fn record_id(
    db: &Connection,
    key: MetadataKey,
    number: u64,
) -> Result<(), MachineError> {
    let number = u128::from(number);
    match get(db, key)? {
        Some(known) if known >= number => Ok(()),
        _ => put(db, key, number),
    }
}

/// Allocates an id that has never been used. `table` holds the ids that were allocated before the
/// counter existed.
pub(crate) fn allocate_id(
    db: &Connection,
    key: MetadataKey,
    table: &str,
) -> Result<u64, MachineError> {
    let sql = format!("select coalesce(max(id), 0) from {table}");
    let highest: i64 = db.query_row(&sql, [], |row| row.get(0))?;
    let last = get(db, key)?.map_or(0, |last| u64::try_from(last).unwrap_or(u64::MAX));
    let next = last.max(highest.unsigned_abs()).saturating_add(1);
    put(db, key, u128::from(next))?;
    Ok(next)
}
