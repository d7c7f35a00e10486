//! Stores Bayes token counts in rows of [`BUCKETS_PER_ROW`] buckets, so that training writes only
//! the rows that it changes.

use std::collections::BTreeMap;

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    context::{CommandContext, CommandResult},
    rows,
};
use crate::{BayesTable, ChangeRefusedError, DomainId, TrainingSample};

/// The number of buckets in a row. Each takes four bytes.
const BUCKETS_PER_ROW: u32 = 1_024;
/// The number of trained messages that are remembered per domain.
const MAX_MESSAGES: i64 = 20_000;
/// Surplus message records are pruned once per this many trained messages.
const PRUNE_INTERVAL: i64 = 256;

impl CommandContext<'_> {
    /// Applies [`crate::Change::Train`].
    pub(super) fn train(&mut self, samples: Vec<TrainingSample>) -> CommandResult<()> {
        if samples.len() > TrainingSample::MAX
            || samples.iter().any(|one| one.tokens.len() > TrainingSample::MAX_TOKENS)
        {
            return Err(
                ChangeRefusedError::Invalid("the spam training batch is too large".into()).into()
            );
        }
        samples.iter().try_for_each(|sample| self.train_sample(sample))
    }

    fn train_sample(&mut self, sample: &TrainingSample) -> CommandResult<()> {
        let domain = sample.domain.0.as_bytes();
        if rows::domain(self.db, sample.domain)?.is_none() {
            return Ok(());
        }
        let sql = "select sequence, class from learnt_message where domain = ? and message = ?";
        let known: Option<(i64, i64)> = self
            .db
            .prepare_cached(sql)?
            .query_row(params![domain, sample.message], |row| Ok((row.get(0)?, row.get(1)?)))
            .optional()?;
        let class = i64::from(sample.version) * 2 + i64::from(sample.is_spam);
        if let Some((sequence, before)) = known {
            if before == class {
                return Ok(());
            }
            // The earlier training can be undone only if the tokeniser version is the same, because
            // the tokens differ otherwise.
            if before / 2 == class / 2 {
                self.update_counts(sample, usize::from(before % 2 == 1), false)?;
            }
            self.db.execute("delete from learnt_message where sequence = ?", [sequence])?;
        }
        self.update_counts(sample, usize::from(sample.is_spam), true)?;
        let sql = "insert into learnt_message (domain, message, class) values (?, ?, ?)";
        self.db.prepare_cached(sql)?.execute(params![domain, sample.message, class])?;
        if self.db.last_insert_rowid() % PRUNE_INTERVAL == 0 {
            let sql = "delete from learnt_message where domain = ?1 and sequence <= (
                select sequence from learnt_message where domain = ?1
                order by sequence desc limit 1 offset ?2)";
            self.db.prepare_cached(sql)?.execute(params![domain, MAX_MESSAGES])?;
        }
        Ok(())
    }

    /// Adds a sample to the counts of `class`, or subtracts it.
    fn update_counts(
        &self,
        sample: &TrainingSample,
        class: usize,
        increment: bool,
    ) -> CommandResult<()> {
        let domain = sample.domain.0.as_bytes();
        let mut by_row: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        let mut tokens = sample.tokens.clone();
        tokens.sort_unstable();
        tokens.dedup();
        for token in tokens.into_iter().filter(|token| (*token as usize) < BayesTable::BUCKETS) {
            by_row.entry(token / BUCKETS_PER_ROW).or_default().push(token % BUCKETS_PER_ROW);
        }
        let mut rows = Vec::with_capacity(by_row.len());
        for (row, buckets) in by_row {
            rows.push((row, buckets, read_row(self.db, domain, row)?));
        }
        let is_full = |(_, buckets, counts): &(u32, Vec<u32>, Vec<u8>)| {
            buckets.iter().any(|bucket| get_count(counts, *bucket, class) == u16::MAX)
        };
        if increment && rows.iter().any(is_full) {
            self.halve_counts(domain)?;
            for (row, _, counts) in &mut rows {
                *counts = read_row(self.db, domain, *row)?;
            }
        }
        for (row, buckets, mut counts) in rows {
            for bucket in buckets {
                let count = get_count(&counts, bucket, class);
                let changed =
                    if increment { count.saturating_add(1) } else { count.saturating_sub(1) };
                set_count(&mut counts, bucket, class, changed);
            }
            write_row(self.db, domain, row, &counts)?;
        }
        let [mut ham, mut spam] = read_message_counts(self.db, domain)?.unwrap_or_default();
        let count = if class == 0 { &mut ham } else { &mut spam };
        *count = if increment { count.saturating_add(1) } else { count.saturating_sub(1) };
        self.write_message_counts(domain, [ham, spam])
    }

    fn write_message_counts(&self, domain: &[u8], [ham, spam]: [u32; 2]) -> CommandResult<()> {
        let sql = "insert into learnt (domain, good, spam) values (?, ?, ?)
                   on conflict (domain) do update set good = excluded.good, spam = excluded.spam";
        self.db.prepare_cached(sql)?.execute(params![domain, ham, spam])?;
        Ok(())
    }

    fn halve_counts(&self, domain: &[u8]) -> CommandResult<()> {
        for row in 0..BayesTable::BUCKETS as u32 / BUCKETS_PER_ROW {
            let mut counts = read_row(self.db, domain, row)?;
            for bucket in 0..BUCKETS_PER_ROW {
                for at in [0, 1] {
                    let count = get_count(&counts, bucket, at);
                    set_count(&mut counts, bucket, at, count / 2);
                }
            }
            write_row(self.db, domain, row, &counts)?;
        }
        let all = read_message_counts(self.db, domain)?.unwrap_or_default();
        self.write_message_counts(domain, all.map(|count| count / 2))
    }

    /// Deletes the Bayes statistics of a domain that is being removed.
    pub(super) fn delete_bayes_table(&self, domain: DomainId) -> CommandResult<()> {
        for table in ["learnt", "learnt_row", "learnt_message"] {
            self.db
                .execute(&format!("delete from {table} where domain = ?"), [domain.0.as_bytes()])?;
        }
        Ok(())
    }
}

fn byte_offset(bucket: u32, class: usize) -> usize {
    bucket as usize * 4 + class * 2
}

fn get_count(counts: &[u8], bucket: u32, class: usize) -> u16 {
    let at = byte_offset(bucket, class);
    counts.get(at..at + 2).and_then(|two| two.try_into().ok()).map_or(0, u16::from_le_bytes)
}

fn set_count(counts: &mut [u8], bucket: u32, class: usize, count: u16) {
    let at = byte_offset(bucket, class);
    if let Some(two) = counts.get_mut(at..at + 2) {
        two.copy_from_slice(&count.to_le_bytes());
    }
}

fn read_row(db: &Connection, domain: &[u8], row: u32) -> rusqlite::Result<Vec<u8>> {
    let sql = "select counts from learnt_row where domain = ? and row = ?";
    let known = db.prepare_cached(sql)?.query_row(params![domain, row], |row| row.get(0));
    Ok(known.optional()?.unwrap_or_else(|| vec![0; BUCKETS_PER_ROW as usize * 4]))
}

pub(super) fn write_row(
    db: &Connection,
    domain: &[u8],
    row: u32,
    counts: &[u8],
) -> rusqlite::Result<()> {
    let sql = "insert into learnt_row (domain, row, counts) values (?, ?, ?)
               on conflict (domain, row) do update set counts = excluded.counts";
    db.prepare_cached(sql)?.execute(params![domain, row, counts])?;
    Ok(())
}

fn read_message_counts(db: &Connection, domain: &[u8]) -> rusqlite::Result<Option<[u32; 2]>> {
    db.prepare_cached("select good, spam from learnt where domain = ?")?
        .query_row([domain], |row| Ok([row.get(0)?, row.get(1)?]))
        .optional()
}

/// Reads the complete Bayes statistics of a domain.
pub(crate) fn read_bayes_table(
    db: &Connection,
    domain: DomainId,
) -> Result<Option<BayesTable>, MachineError> {
    let key = domain.0.as_bytes();
    let Some(messages) = read_message_counts(db, key)? else { return Ok(None) };
    let mut table = BayesTable { messages, ..BayesTable::default() };
    let mut statement = db.prepare_cached("select row, counts from learnt_row where domain = ?")?;
    let mut rows = statement.query([key])?;
    while let Some(row) = rows.next()? {
        let (number, counts) =
            (row.get::<_, u32>(0)?, row.get_ref(1)?.as_blob().unwrap_or_default());
        for bucket in 0..BUCKETS_PER_ROW {
            if let Some(slot) = table.counts.get_mut((number * BUCKETS_PER_ROW + bucket) as usize) {
                *slot = [get_count(counts, bucket, 0), get_count(counts, bucket, 1)];
            }
        }
    }
    Ok(Some(table))
}
