//! Verifies the hash chain of an archive volume. Each record contains the hash of its predecessor.
//! When retention erases records, it appends an erasure record that describes the resulting gaps,
//! so that the chain can still be followed.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use posthouse_store::{BodyHash, ChainGap, MailboxId, RecordContent, Uid, Volume};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    Archive, ArchiveError, Result, Seal, SealState,
    rows::{RecordCursor, RecordRow, uid_range},
    seals::erasure_hash,
};

/// The maximum number of problems reported for one volume.
const MAX_PROBLEMS: usize = 100;
/// The number of records read per request.
const BATCH_SIZE: u32 = 1000;
/// The number of message bytes after which verification returns, to be continued by the next call.
const MAX_BYTES_PER_CALL: usize = 64 << 20;

/// The result of one stage of an integrity check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ArchiveVerificationReport)]
pub struct VerificationReport {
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
pub(crate) struct ChainVerifier {
    pub(crate) problems: Vec<String>,
    /// The newest record that retention never erases, which is any record that does not describe a
    /// message. It can serve as the next seal.
    pub(crate) newest_permanent: Option<(Uid, BodyHash)>,
    erased: u64,
    /// The number of each erasure record, with the hash by which [`SealState::announced`]
    /// identifies that erasure.
    erasures: Vec<(Uid, String)>,
    /// The hash that the next record to be checked must have, taken from the newer record that was
    /// just checked. It is `None` if unknown.
    expected: Option<BodyHash>,
    gaps: BTreeMap<BodyHash, ChainGap>,
    /// The seals whose records have not been reached yet.
    unmatched_seals: BTreeSet<(Uid, String)>,
}

impl ChainVerifier {
    fn report_problem(&mut self, text: String) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(text);
        }
    }

    /// Returns whether the chain leads to `link`, skipping erased gaps.
    fn links_to(&mut self, link: BodyHash) -> bool {
        while let Some(gap) = self.expected.and_then(|expected| self.gaps.remove(&expected)) {
            self.expected = Some(gap.previous);
        }
        self.expected.is_none_or(|expected| expected == link)
    }

    fn check_record(&mut self, RecordRow { stored, record, .. }: RecordRow) {
        let number = stored.number;
        if !self.links_to(stored.link) {
            self.report_problem(format!(
                "record {number} was modified, or a later record was removed"
            ));
        }
        self.expected = record.as_ref().map(|record| record.previous);
        let Some(record) = record else {
            return self.report_problem(format!("record {number} was modified"));
        };
        if let RecordContent::Mail { body, .. } = record.content {
            if stored.message != Some(body) {
                self.report_problem(format!("message {number} was removed or replaced"));
            }
            return;
        }
        self.newest_permanent.get_or_insert((number, stored.link));
        self.unmatched_seals.remove(&(number, HEXLOWER.encode(&stored.link.0)));
        if let RecordContent::Erased(gaps) = record.content {
            self.erasures.push((number, erasure_hash(&gaps)));
            self.erased += gaps.iter().map(|gap| u64::from(gap.count)).sum::<u64>();
            self.gaps.extend(gaps.into_iter().map(|gap| (gap.link, gap)));
        }
    }
}

impl Archive {
    /// Verifies the records from `first` onwards, and that each seal matches one of them. Messages
    /// are not read.
    pub(crate) async fn verify_chain(
        &self,
        volume: Volume,
        first: Uid,
        seals: &[Seal],
    ) -> Result<ChainVerifier> {
        let unmatched_seals = seals.iter().map(|seal| (seal.number, seal.hash.clone())).collect();
        let mut chain = ChainVerifier { unmatched_seals, ..ChainVerifier::default() };
        let mut rows =
            RecordCursor { ascending: false, ..self.rows(volume, uid_range(first, volume.last)) };
        while let Some(batch) = rows.next(BATCH_SIZE).await? {
            batch.into_iter().for_each(|row| chain.check_record(row));
        }
        if first <= 1 && !chain.links_to(volume.id.first_link()) {
            chain.report_problem("records were removed from the beginning of the volume".into());
        }
        for (number, _) in std::mem::take(&mut chain.unmatched_seals) {
            chain.report_problem(format!(
                "the seal at record {number} is broken: the volume was truncated or rewritten"
            ));
        }
        let SealState { seal, erased: allowed, announced, .. } =
            SealState::load(&self.directory, volume.id)?;
        // Only erasures after the last seal must match an announcement by retention. Earlier
        // erasures were checked before they were sealed.
        let sealed = seal.map_or(0, |seal| seal.number);
        let forged = (chain.erasures.iter())
            .find(|(number, hash)| *number > sealed && !announced.contains(hash))
            .map(|(number, _)| *number);
        if chain.erased > allowed {
            chain.report_problem(format!(
                "{} messages were deleted, but the retention rules account for only {allowed}",
                chain.erased
            ));
        } else if let Some(number) = forged {
            chain.report_problem(format!(
                "the deletion in record {number} was not made by a retention rule"
            ));
        }
        if !chain.problems.is_empty() && self.has_erased_since(volume).await? {
            return Err(ArchiveError::Unavailable(
                "expired messages are being deleted from the volume: try again".into(),
            ));
        }
        Ok(chain)
    }

    async fn has_erased_since(&self, volume: Volume) -> Result<bool> {
        let mut rows = self.rows(volume, uid_range(volume.last + 1, Uid::MAX));
        while let Some(batch) = rows.next(BATCH_SIZE).await? {
            let mut records = batch.into_iter().filter_map(|row| row.record);
            if records.any(|record| matches!(record.content, RecordContent::Erased(_))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Performs one stage of a volume's integrity check. The first stage (`after` is 0) checks the
    /// whole chain against the last seal and any externally stored seals. Every stage verifies a
    /// batch of messages. The result reveals nothing about their content.
    pub async fn verify(
        &self,
        id: MailboxId,
        after: Uid,
        external_seals: &[Seal],
    ) -> Result<VerificationReport> {
        // The seal is read before the volume, because a newer seal would refer to a record outside
        // the checked range.
        let seals = SealState::load(&self.directory, id)?
            .seal
            .into_iter()
            .chain(external_seals.iter().cloned());
        let seals: Vec<_> = seals.collect();
        let mut found = VerificationReport::default();
        let volume = match self.volume(id).await {
            Err(ArchiveError::NotFound) if !seals.is_empty() => {
                found.problems.push("the volume was sealed, but no store contains it".into());
                return Ok(found);
            }
            other => other?,
        };
        if after == 0 {
            let chain = self.verify_chain(volume, 1, &seals).await?;
            (found.problems, found.erased) = (chain.problems, chain.erased);
        }
        let mut rows = self.rows(volume, uid_range(after.saturating_add(1), volume.last));
        let mut bytes = 0;
        for row in rows.next(BATCH_SIZE).await?.unwrap_or_default() {
            found.next = Some(row.stored.number).filter(|number| *number < volume.last);
            // Rows without a readable record or without a message are skipped. The chain
            // verification has already reported any damage to them.
            let (Some(_), Some(body)) = (row.record, row.stored.message) else { continue };
            match self.body(&volume, body).await {
                Ok(message) => {
                    found.messages += 1;
                    bytes += message.len();
                }
                Err(ArchiveError::NotFound) if self.has_erased_since(volume).await? => {}
                Err(ArchiveError::Damaged(_) | ArchiveError::NotFound) => {
                    found.problems.push(format!("message {} was modified", row.stored.number));
                }
                Err(error) => return Err(error),
            }
            if bytes >= MAX_BYTES_PER_CALL {
                break;
            }
        }
        Ok(found)
    }
}
