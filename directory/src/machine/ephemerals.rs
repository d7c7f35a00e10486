//! Ephemeral entries, which hold expiring authentication state. Their size, number and lifetime are
//! bounded regardless of the input.

use rusqlite::{OptionalExtension, params};

use posthouse_cluster::Timestamp;

use super::{
    context::{CommandContext, CommandResult},
    replay::Rule,
};
use crate::ChangeRefusedError;

/// The maximum number of entries in one namespace. When it is full, the entry that expires first is
/// evicted.
pub(crate) const MAX_PER_SPACE: i64 = 200_000;
/// The maximum number of namespaces.
const MAX_SPACES: i64 = 64;
/// The maximum length of a namespace name, in bytes.
const MAX_SPACE_NAME_LEN: usize = 64;
/// The maximum length of a key, in bytes.
const MAX_KEY_LEN: usize = 512;
/// The maximum length of a value, in bytes.
const MAX_VALUE_LEN: usize = 64 * 1024;
/// The maximum number of expired entries that one [`crate::Change::PurgeExpired`] removes.
pub(super) const PURGE_BATCH_SIZE: usize = 4_096;

impl CommandContext<'_> {
    /// Applies [`crate::Change::PutEphemeral`].
    pub(super) fn put_ephemeral(
        &mut self,
        space: String,
        key: Vec<u8>,
        value: Option<Vec<u8>>,
        expires: u64,
        only_new: bool,
    ) -> CommandResult<()> {
        self.purge_on_old_write()?;
        let size = value.as_ref().map_or(0, Vec::len);
        if space.is_empty()
            || space.len() > MAX_SPACE_NAME_LEN
            || key.len() > MAX_KEY_LEN
            || size > MAX_VALUE_LEN
        {
            return Err(
                ChangeRefusedError::Invalid("the temporary entry is too large".into()).into()
            );
        }
        let present = self.has_ephemeral(&space, &key)?;
        if present && only_new && !self.is_expired(&space, &key)? {
            return Err(ChangeRefusedError::Exists.into());
        }
        if present {
            self.delete_ephemeral(&space, &key)?;
        }
        let Some(value) = value else { return Ok(()) };
        self.evict_if_full(&space)?;
        let expires = i64::try_from(expires).unwrap_or(i64::MAX);
        self.db
            .prepare_cached(
                "insert into ephemeral (space, key, value, expires) values (?, ?, ?, ?)",
            )?
            .execute(params![space, key, value, expires])?;
        self.db
            .prepare_cached(
                "insert into ephemeral_count (space, number) values (?, 1)
                 on conflict (space) do update set number = number + 1",
            )?
            .execute([&space])?;
        self.effect.ephemerals.insert((space, key));
        Ok(())
    }

    fn has_ephemeral(&self, space: &str, key: &[u8]) -> CommandResult<bool> {
        let sql = "select 1 from ephemeral where space = ? and key = ?";
        let found =
            self.db.prepare_cached(sql)?.query_row(params![space, key], |_| Ok(())).optional();
        Ok(found?.is_some())
    }

    fn is_expired(&self, space: &str, key: &[u8]) -> CommandResult<bool> {
        let sql = "select expires from ephemeral where space = ? and key = ?";
        let expires: i64 =
            self.db.prepare_cached(sql)?.query_row(params![space, key], |row| row.get(0))?;
        Ok(self.has_rule(Rule::ExplicitPurge)? && u64::try_from(expires).unwrap_or(0) <= self.at.0)
    }

    fn delete_ephemeral(&mut self, space: &str, key: &[u8]) -> CommandResult<()> {
        let sql = "delete from ephemeral where space = ? and key = ?";
        let deleted = self.db.prepare_cached(sql)?.execute(params![space, key])?;
        self.db
            .prepare_cached("update ephemeral_count set number = number - ? where space = ?")?
            .execute(params![deleted as i64, space])?;
        self.effect.ephemerals.insert((space.to_owned(), key.to_vec()));
        Ok(())
    }

    /// Removes at most `limit` entries that had expired by `before`, in order of expiry.
    pub(super) fn purge_expired(&mut self, before: Timestamp, limit: usize) -> CommandResult<()> {
        let before = i64::try_from(before.0).unwrap_or(i64::MAX);
        let sql = "select space, key from ephemeral where expires <= ?
                   order by expires, space, key limit ?";
        let expired: Vec<(String, Vec<u8>)> = {
            let mut statement = self.db.prepare_cached(sql)?;
            let rows = statement
                .query_map(params![before, limit as i64], |row| Ok((row.get(0)?, row.get(1)?)))?;
            rows.collect::<rusqlite::Result<_>>()?
        };
        for (space, key) in expired {
            self.delete_ephemeral(&space, &key)?;
        }
        Ok(())
    }

    fn evict_if_full(&mut self, space: &str) -> CommandResult<()> {
        let sql = "select number from ephemeral_count where space = ?";
        let number: Option<i64> =
            self.db.prepare_cached(sql)?.query_row([space], |row| row.get(0)).optional()?;
        if number.is_none() {
            let sql = "select count(*) from ephemeral_count";
            let spaces: i64 = self.db.query_row(sql, [], |row| row.get(0))?;
            if spaces >= MAX_SPACES {
                return Err(ChangeRefusedError::Invalid(
                    "there are too many namespaces for temporary entries".into(),
                )
                .into());
            }
        }
        if number.unwrap_or(0) < MAX_PER_SPACE {
            return Ok(());
        }
        let sql = "select key from ephemeral where space = ? order by expires, key limit 1";
        let first: Vec<u8> = self.db.query_row(sql, [space], |row| row.get(0))?;
        self.delete_ephemeral(space, &first)
    }
}
