//! Deduplicates deliveries. A delivery that has taken effect is ignored if it arrives again by any
//! route.

use rusqlite::{Connection, OptionalExtension, params};

use super::{ApplyContext, OperationError};
use crate::{
    DeliveryId, MailboxId,
    api::DAY_MILLIS,
    rows::{cached, signed, unsigned},
};

/// Deliveries are retained for this many days, counting only days on which there were deliveries.
const RETENTION_DAYS: u64 = 30;
/// Expired records are pruned during each delivery whose id is a multiple of this number.
const PRUNE_INTERVAL: u128 = 16;
/// The maximum number of records that one command prunes.
const PRUNE_BATCH_SIZE: i64 = 1024;

/// The target to which a message was delivered.
#[derive(Clone, Copy)]
pub(super) enum DeliveryTarget {
    Mailbox(MailboxId),
    /// All recipients outside the store, which share one spool entry.
    Spool,
}

impl DeliveryTarget {
    fn key(&self) -> &[u8] {
        match self {
            Self::Mailbox(mailbox) => mailbox.0.as_bytes(),
            Self::Spool => &[],
        }
    }
}

impl ApplyContext<'_> {
    /// Returns whether this delivery has already taken effect.
    pub(super) fn is_delivered(
        &self,
        target: DeliveryTarget,
        delivery: DeliveryId,
    ) -> Result<bool, OperationError> {
        let mut known =
            cached(self.db, "SELECT 1 FROM deliveries WHERE mailbox = ? AND delivery = ?")?;
        Ok(known.exists(params![target.key(), delivery.0.to_be_bytes()])?)
    }

    /// Records that a delivery has taken effect.
    pub(super) fn record_delivery(
        &self,
        target: DeliveryTarget,
        delivery: DeliveryId,
    ) -> Result<(), OperationError> {
        let day = self.current_day()?;
        cached(
            self.db,
            "INSERT OR IGNORE INTO deliveries (mailbox, delivery, day) VALUES (?, ?, ?)",
        )?
        .execute(params![target.key(), delivery.0.to_be_bytes(), signed(day)])?;
        Ok(())
    }

    /// Prunes a batch of expired records if the delivery id is a multiple of [`PRUNE_INTERVAL`].
    pub(super) fn prune_deliveries(&self, delivery: DeliveryId) -> Result<(), OperationError> {
        if !delivery.0.is_multiple_of(PRUNE_INTERVAL) {
            return Ok(());
        }
        let Some(limit) = self.current_day()?.checked_sub(RETENTION_DAYS) else { return Ok(()) };
        cached(
            self.db,
            "DELETE FROM deliveries WHERE (mailbox, delivery) IN
             (SELECT mailbox, delivery FROM deliveries WHERE day < ? LIMIT ?)",
        )?
        .execute([signed(limit), PRUNE_BATCH_SIZE])?;
        Ok(())
    }

    /// Lets the days be counted again after a command with a time from the future.
    pub(super) fn reset_future_days(&self) -> Result<(), OperationError> {
        cached(self.db, "UPDATE days SET date = ?1 WHERE date > ?1")?
            .execute([signed(self.at.0 / DAY_MILLIS)])?;
        Ok(())
    }

    /// Returns the current day number, which counts the distinct days seen in command timestamps. A
    /// forward clock jump advances it by one, and a backward jump has no effect.
    fn current_day(&self) -> Result<u64, OperationError> {
        let date = self.at.0 / DAY_MILLIS;
        let last = cached(self.db, "SELECT day, date FROM days ORDER BY day DESC LIMIT 1")?
            .query_row([], |row| Ok((unsigned(row.get(0)?), unsigned(row.get(1)?))))
            .optional()?;
        match last {
            Some((day, last)) if date <= last => Ok(day),
            last => {
                let day = last.map_or(0, |(day, _)| day + 1);
                cached(self.db, "INSERT INTO days (day, date) VALUES (?, ?)")?
                    .execute([signed(day), signed(date)])?;
                Ok(day)
            }
        }
    }
}

/// Returns the delivery ids of a mailbox above `after` in ascending order, for a move to another
/// store.
pub(super) fn list_for_mailbox(
    db: &Connection,
    mailbox: MailboxId,
    after: DeliveryId,
    limit: usize,
) -> Result<Vec<DeliveryId>, OperationError> {
    let mut statement = cached(
        db,
        "SELECT delivery FROM deliveries WHERE mailbox = ? AND delivery > ? ORDER BY delivery LIMIT ?",
    )?;
    let key = params![mailbox.0.as_bytes(), after.0.to_be_bytes(), limit as i64];
    let rows = statement.query_map(key, |row| row.get(0))?;
    Ok(rows.map(|id| id.map(|id| DeliveryId(u128::from_be_bytes(id)))).collect::<Result<_, _>>()?)
}
