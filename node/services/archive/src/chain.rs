//! Verifies the hash chain of a volume. Each record contains the hash of its predecessor, and an
//! erasure record describes the gaps that it leaves.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_store::{BodyHash, Gap, MailboxId, Recorded, Uid, Volume};
use serde::Serialize;
use utoipa::ToSchema;

use crate::{
    Archive, ArchiveError, Result, Seal, Sealing,
    rows::{Row, Rows, between, hex},
    seals::erasure,
};

/// The maximum number of problems reported for one volume.
const PROBLEMS: usize = 100;
/// The number of records read per request.
const PORTION: u32 = 1000;
/// The number of message bytes after which verification returns, to be continued by the next call.
const BYTES: usize = 64 << 20;

/// The result of one stage of an integrity check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = ArchiveCheck)]
pub struct Verified {
    /// The number of messages that were read and are unchanged.
    pub messages: u32,
    /// The number of messages that retention has erased.
    pub erased: u64,
    /// The problems found.
    pub problems: Vec<String>,
    /// The record after which the check continues.
    pub next: Option<u32>,
}

/// The state of a backwards pass over the hash chain.
#[derive(Default)]
pub(crate) struct Walk {
    pub(crate) problems: Vec<String>,
    /// The newest record that is never erased.
    pub(crate) lasting: Option<(Uid, BodyHash)>,
    erased: u64,
    /// The numbers of the erasure records, with their hashes in the announced form.
    erasures: Vec<(Uid, String)>,
    /// The hash that the next record must have according to its successor, or `None` if unknown.
    expected: Option<BodyHash>,
    gaps: BTreeMap<BodyHash, Gap>,
    /// The seals whose records have not been reached yet.
    unseen: BTreeSet<(Uid, String)>,
}

impl Walk {
    fn problem(&mut self, text: String) {
        if self.problems.len() < PROBLEMS {
            self.problems.push(text);
        }
    }

    /// Returns whether the chain leads to `link`, skipping erased gaps.
    fn arrives_at(&mut self, link: BodyHash) -> bool {
        while let Some(gap) = self.expected.and_then(|expected| self.gaps.remove(&expected)) {
            self.expected = Some(gap.previous);
        }
        self.expected.is_none_or(|expected| expected == link)
    }

    fn step(&mut self, Row { stored, record, .. }: Row) {
        let number = stored.number;
        if !self.arrives_at(stored.link) {
            self.problem(format!("record {number} was changed, or one behind it was removed"));
        }
        self.expected = record.as_ref().map(|record| record.previous);
        let Some(record) = record else {
            return self.problem(format!("record {number} was changed"));
        };
        if let Recorded::Mail { body, .. } = record.what {
            if stored.message != Some(body) {
                self.problem(format!("message {number} was removed or replaced"));
            }
            return;
        }
        self.lasting.get_or_insert((number, stored.link));
        self.unseen.remove(&(number, hex(&stored.link.0)));
        if let Recorded::Erased(gaps) = record.what {
            self.erasures.push((number, erasure(&gaps)));
            self.erased += gaps.iter().map(|gap| u64::from(gap.count)).sum::<u64>();
            self.gaps.extend(gaps.into_iter().map(|gap| (gap.link, gap)));
        }
    }
}

impl Archive {
    /// Verifies the records from `first` onwards, and that each seal matches one of them. Messages
    /// are not read.
    pub(crate) async fn walk(&self, volume: Volume, first: Uid, seals: &[Seal]) -> Result<Walk> {
        let unseen = seals.iter().map(|seal| (seal.number, seal.hash.clone())).collect();
        let mut walk = Walk { unseen, ..Walk::default() };
        let mut rows = Rows { ascending: false, ..self.rows(volume, between(first, volume.last)) };
        while let Some(some) = rows.next(PORTION).await? {
            some.into_iter().for_each(|row| walk.step(row));
        }
        if first <= 1 && !walk.arrives_at(volume.id.first_link()) {
            walk.problem("records at its beginning were removed".into());
        }
        for (number, _) in std::mem::take(&mut walk.unseen) {
            walk.problem(format!(
                "the seal at record {number} is broken: it was cut off or written anew"
            ));
        }
        let Sealing { seal, erased: allowed, announced, .. } =
            Sealing::of(&self.directory, volume.id);
        // Earlier erasures were checked before they were sealed.
        let sealed = seal.map_or(0, |seal| seal.number);
        let forged = (walk.erasures.iter())
            .find(|(number, hash)| *number > sealed && !announced.contains(hash))
            .map(|(number, _)| *number);
        if walk.erased > allowed {
            walk.problem(format!(
                "{} messages were erased, only {allowed} by retention",
                walk.erased
            ));
        } else if let Some(number) = forged {
            walk.problem(format!("the erasure in record {number} is not of retention"));
        }
        if !walk.problems.is_empty() && self.has_erased_since(volume).await? {
            return Err(ArchiveError::Unavailable(
                "retention is erasing from it: try again".into(),
            ));
        }
        Ok(walk)
    }

    async fn has_erased_since(&self, volume: Volume) -> Result<bool> {
        let mut rows = self.rows(volume, between(volume.last + 1, Uid::MAX));
        while let Some(some) = rows.next(PORTION).await? {
            let mut records = some.into_iter().filter_map(|row| row.record);
            if records.any(|record| matches!(record.what, Recorded::Erased(_))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Verifies one stage of a volume. The first stage (`after` is 0) checks the whole chain
    /// against the last seal and any externally stored seals. Every stage reads a batch of
    /// messages. The result reveals nothing about their content.
    pub async fn verify(&self, id: MailboxId, after: Uid, kept: &[Seal]) -> Result<Verified> {
        // The seal is read before the volume, because a newer seal would refer to a record outside
        // the checked range.
        let seals = Sealing::of(&self.directory, id).seal.into_iter().chain(kept.iter().cloned());
        let seals: Vec<_> = seals.collect();
        let mut found = Verified::default();
        let volume = match self.volume(id).await {
            Err(ArchiveError::NotFound) if !seals.is_empty() => {
                found.problems.push("it was sealed, and no store has it".into());
                return Ok(found);
            }
            other => other?,
        };
        if after == 0 {
            let walk = self.walk(volume, 1, &seals).await?;
            (found.problems, found.erased) = (walk.problems, walk.erased);
        }
        let mut rows = self.rows(volume, between(after.saturating_add(1), volume.last));
        let mut bytes = 0;
        for row in rows.next(PORTION).await?.unwrap_or_default() {
            found.next = Some(row.stored.number).filter(|number| *number < volume.last);
            // The chain verification has already reported the other cases.
            let (Some(_), Some(body)) = (row.record, row.stored.message) else { continue };
            match self.body(&volume, body).await {
                Ok(message) => {
                    found.messages += 1;
                    bytes += message.len();
                }
                Err(ArchiveError::NotFound) if self.has_erased_since(volume).await? => {}
                Err(ArchiveError::Damaged(_) | ArchiveError::NotFound) => {
                    found.problems.push(format!("message {} was changed", row.stored.number));
                }
                Err(error) => return Err(error),
            }
            if bytes >= BYTES {
                break;
            }
        }
        Ok(found)
    }
}
