//! Stores Bayes token counts in rows of [`BUCKETS_PER_ROW`] buckets, so that training writes only
//! the rows that it changes.

use std::collections::BTreeMap;

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    rows,
    step::{Res, Step},
};
use crate::{ChangeRefusal, DomainId, Learnt, Lesson};

/// The number of buckets in a row. Each takes four bytes.
const ROW: u32 = 1_024;
/// The number of trained messages that are remembered per domain.
const MAX_MESSAGES: i64 = 20_000;
/// Surplus message records are pruned once per this many trained messages.
const EVERY: i64 = 256;

impl Step<'_> {
    /// Applies [`crate::Change::Train`].
    pub(super) fn learn(&mut self, lessons: Vec<Lesson>) -> Res<()> {
        if lessons.len() > Lesson::MAX
            || lessons.iter().any(|one| one.words.len() > Lesson::MAX_WORDS)
        {
            return Err(ChangeRefusal::Invalid("too much to learn at a time".into()).into());
        }
        lessons.iter().try_for_each(|lesson| self.learn_one(lesson))
    }

    fn learn_one(&mut self, lesson: &Lesson) -> Res<()> {
        let domain = lesson.domain.0.as_bytes();
        if rows::domain(self.db, lesson.domain)?.is_none() {
            return Ok(());
        }
        let sql = "select sequence, class from learnt_message where domain = ? and message = ?";
        let known: Option<(i64, i64)> = self
            .db
            .prepare_cached(sql)?
            .query_row(params![domain, lesson.message], |row| Ok((row.get(0)?, row.get(1)?)))
            .optional()?;
        let class = i64::from(lesson.version) * 2 + i64::from(lesson.is_spam);
        if let Some((sequence, before)) = known {
            if before == class {
                return Ok(());
            }
            // The earlier training can be undone only if the tokeniser version is the same, because
            // the tokens differ otherwise.
            if before / 2 == class / 2 {
                self.count(lesson, usize::from(before % 2 == 1), false)?;
            }
            self.db.execute("delete from learnt_message where sequence = ?", [sequence])?;
        }
        self.count(lesson, usize::from(lesson.is_spam), true)?;
        let sql = "insert into learnt_message (domain, message, class) values (?, ?, ?)";
        self.db.prepare_cached(sql)?.execute(params![domain, lesson.message, class])?;
        if self.db.last_insert_rowid() % EVERY == 0 {
            let sql = "delete from learnt_message where domain = ?1 and sequence <= (
                select sequence from learnt_message where domain = ?1
                order by sequence desc limit 1 offset ?2)";
            self.db.prepare_cached(sql)?.execute(params![domain, MAX_MESSAGES])?;
        }
        Ok(())
    }

    /// Adds a sample to the counts of `class`, or subtracts it.
    fn count(&self, lesson: &Lesson, at: usize, adds: bool) -> Res<()> {
        let domain = lesson.domain.0.as_bytes();
        let mut by_row: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        let mut words = lesson.words.clone();
        words.sort_unstable();
        words.dedup();
        for word in words.into_iter().filter(|word| (*word as usize) < Learnt::PLACES) {
            by_row.entry(word / ROW).or_default().push(word % ROW);
        }
        let mut rows = Vec::with_capacity(by_row.len());
        for (row, places) in by_row {
            rows.push((row, places, read_row(self.db, domain, row)?));
        }
        let is_full = |(_, places, counts): &(u32, Vec<u32>, Vec<u8>)| {
            places.iter().any(|place| get(counts, *place, at) == u16::MAX)
        };
        if adds && rows.iter().any(is_full) {
            self.halve(domain)?;
            for (row, _, counts) in &mut rows {
                *counts = read_row(self.db, domain, *row)?;
            }
        }
        for (row, places, mut counts) in rows {
            for place in places {
                let count = get(&counts, place, at);
                let changed = if adds { count.saturating_add(1) } else { count.saturating_sub(1) };
                set(&mut counts, place, at, changed);
            }
            write_row(self.db, domain, row, &counts)?;
        }
        let [mut good, mut spam] = messages(self.db, domain)?.unwrap_or_default();
        let count = if at == 0 { &mut good } else { &mut spam };
        *count = if adds { count.saturating_add(1) } else { count.saturating_sub(1) };
        self.write_messages(domain, [good, spam])
    }

    fn write_messages(&self, domain: &[u8], [good, spam]: [u32; 2]) -> Res<()> {
        let sql = "insert into learnt (domain, good, spam) values (?, ?, ?)
                   on conflict (domain) do update set good = excluded.good, spam = excluded.spam";
        self.db.prepare_cached(sql)?.execute(params![domain, good, spam])?;
        Ok(())
    }

    fn halve(&self, domain: &[u8]) -> Res<()> {
        for row in 0..Learnt::PLACES as u32 / ROW {
            let mut counts = read_row(self.db, domain, row)?;
            for place in 0..ROW {
                for at in [0, 1] {
                    let count = get(&counts, place, at);
                    set(&mut counts, place, at, count / 2);
                }
            }
            write_row(self.db, domain, row, &counts)?;
        }
        let all = messages(self.db, domain)?.unwrap_or_default();
        self.write_messages(domain, all.map(|count| count / 2))
    }

    /// Deletes the Bayes statistics of a domain that is being removed.
    pub(super) fn unlearn(&self, domain: DomainId) -> Res<()> {
        for table in ["learnt", "learnt_row", "learnt_message"] {
            self.db
                .execute(&format!("delete from {table} where domain = ?"), [domain.0.as_bytes()])?;
        }
        Ok(())
    }
}

fn at(place: u32, class: usize) -> usize {
    place as usize * 4 + class * 2
}

fn get(counts: &[u8], place: u32, class: usize) -> u16 {
    let at = at(place, class);
    counts.get(at..at + 2).and_then(|two| two.try_into().ok()).map_or(0, u16::from_le_bytes)
}

fn set(counts: &mut [u8], place: u32, class: usize, count: u16) {
    let at = at(place, class);
    if let Some(two) = counts.get_mut(at..at + 2) {
        two.copy_from_slice(&count.to_le_bytes());
    }
}

fn read_row(db: &Connection, domain: &[u8], row: u32) -> rusqlite::Result<Vec<u8>> {
    let sql = "select counts from learnt_row where domain = ? and row = ?";
    let known = db.prepare_cached(sql)?.query_row(params![domain, row], |row| row.get(0));
    Ok(known.optional()?.unwrap_or_else(|| vec![0; ROW as usize * 4]))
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

fn messages(db: &Connection, domain: &[u8]) -> rusqlite::Result<Option<[u32; 2]>> {
    db.prepare_cached("select good, spam from learnt where domain = ?")?
        .query_row([domain], |row| Ok([row.get(0)?, row.get(1)?]))
        .optional()
}

/// Reads the complete Bayes statistics of a domain.
pub(crate) fn read_learnt(
    db: &Connection,
    domain: DomainId,
) -> Result<Option<Learnt>, MachineError> {
    let key = domain.0.as_bytes();
    let Some(messages) = messages(db, key)? else { return Ok(None) };
    let mut learnt = Learnt { messages, ..Learnt::default() };
    let mut statement = db.prepare_cached("select row, counts from learnt_row where domain = ?")?;
    let mut rows = statement.query([key])?;
    while let Some(row) = rows.next()? {
        let (number, counts) =
            (row.get::<_, u32>(0)?, row.get_ref(1)?.as_blob().unwrap_or_default());
        for place in 0..ROW {
            if let Some(slot) = learnt.counts.get_mut((number * ROW + place) as usize) {
                *slot = [get(counts, place, 0), get(counts, place, 1)];
            }
        }
    }
    Ok(Some(learnt))
}
