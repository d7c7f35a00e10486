//! Stores the last use of groups and aliases, and the start of the period that it covers.

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use rusqlite::{Result, Row, params, types::Type};
use uuid::Uuid;

use super::{TrackingDb, to_i64};
use crate::tracking::GroupUse;

impl TrackingDb {
    /// Stores the start of the recording, unless it began earlier.
    pub(in crate::tracking) fn start_group_use(&self, now: Timestamp) -> Result<()> {
        let sql = "insert or ignore into group_use_start (id, at) values (0, ?)";
        self.0.execute(sql, [to_i64(now.0)]).map(drop)
    }

    pub(in crate::tracking) fn write_group_use(
        &mut self,
        all: &BTreeMap<AccountId, u64>,
    ) -> Result<()> {
        if all.is_empty() {
            return Ok(());
        }
        let transaction = self.0.transaction()?;
        for (id, at) in all {
            let sql = "insert or replace into group_use (account, at) values (?, ?)";
            transaction.prepare_cached(sql)?.execute(params![id.0.to_string(), to_i64(*at)])?;
        }
        transaction.commit()
    }

    /// Shortens the covered period first, so that it never includes deleted records.
    pub(super) fn expire_group_use(&self, before: i64) -> Result<()> {
        self.0.execute("update group_use_start set at = ?1 where at < ?1", [before])?;
        self.0.execute("delete from group_use where at < ?", [before]).map(drop)
    }

    pub(in crate::tracking) fn group_use(&self) -> Result<GroupUse> {
        let since: i64 =
            self.0.query_row("select at from group_use_start", [], |row| row.get(0))?;
        let mut statement = self.0.prepare_cached("select account, at from group_use")?;
        let last_received = statement.query_map([], read_row)?.collect::<Result<_>>()?;
        Ok(GroupUse { since: since.unsigned_abs(), last_received })
    }
}

fn read_row(row: &Row<'_>) -> Result<(AccountId, u64)> {
    let id = Uuid::try_parse(&row.get::<_, String>(0)?)
        .map_err(|error| rusqlite::Error::FromSqlConversionFailure(0, Type::Text, error.into()))?;
    Ok((AccountId(id), row.get::<_, i64>(1)?.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::{super::DAY, *};

    #[test]
    fn covered_period_survives_a_restart_and_ends_where_records_expire() {
        let [old, recent] = [1, 2].map(|id| AccountId(Uuid::from_u128(id)));
        let mut db = TrackingDb::open(":memory:".as_ref()).unwrap();
        db.start_group_use(Timestamp(DAY)).unwrap();
        db.write_group_use(&[(old, 2 * DAY), (recent, 2 * DAY)].into()).unwrap();
        db.start_group_use(Timestamp(3 * DAY)).unwrap();
        db.write_group_use(&[(recent, 20 * DAY)].into()).unwrap();
        for (today, since, expected) in [
            (400, 1, vec![(old, 2 * DAY), (recent, 20 * DAY)]),
            (410, 10, vec![(recent, 20 * DAY)]),
        ] {
            db.expire_statistics(Timestamp(today * DAY)).unwrap();
            let last_received = expected.into_iter().collect();
            assert_eq!(db.group_use().unwrap(), GroupUse { since: since * DAY, last_received });
        }
    }
}
