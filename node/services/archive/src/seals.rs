//! Seals. A seal is the hash of a volume's newest record, stored outside the volume's store.
//! Truncating or rewriting the chain breaks the seal.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use posthouse_directory::{Actor, Change, Directory, Document, DocumentSpace, UnreadableDocument};
use posthouse_store::{ArchiveChange, ChainGap, MailboxId, Volume};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Archive, Result};

/// A seal, with which later tampering with an archive volume can be detected.
///
/// It identifies a record that is never erased and whose hash covers all earlier records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ArchiveSeal)]
pub struct Seal {
    /// The record number.
    pub number: u32,
    /// The BLAKE3 hash of the record.
    pub hash: String,
}

/// A volume's last seal and its erasures, stored in the directory rather than in the volume's
/// store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SealState {
    /// The last seal.
    pub seal: Option<Seal>,
    /// The total number of messages that retention has announced for erasure. Verification reports
    /// a problem if more messages than this were erased.
    pub erased: u64,
    /// The hashes of the erasures that retention has announced since the last seal. A message count
    /// would not be enough, because a forged gap could link the chain to any record.
    pub announced: BTreeSet<String>,
    /// The integrity problem that blocks sealing and erasure, or empty if there is none.
    pub problem: String,
}

impl Document for SealState {
    const SPACE: DocumentSpace = DocumentSpace::Archive;
    type Key = Uuid;
}

/// Returns the hash that identifies an erasure in [`SealState::announced`].
pub(crate) fn erasure_hash(gaps: &[ChainGap]) -> String {
    let mut hasher = blake3::Hasher::new();
    for gap in gaps {
        hasher.update(&gap.previous.0).update(&gap.link.0).update(&gap.count.to_be_bytes());
    }
    HEXLOWER.encode(hasher.finalize().as_bytes())
}

impl SealState {
    pub fn load(directory: &Directory, volume: MailboxId) -> Result<Self, UnreadableDocument> {
        Ok(directory.get(volume.0)?.unwrap_or_default())
    }

    /// Returns every volume that has a state, including volumes that no store holds.
    pub fn volumes(directory: &Directory) -> Vec<MailboxId> {
        let all = directory.documents(DocumentSpace::Archive, &[]).into_iter();
        let ids = all.filter_map(|(key, _)| Uuid::from_slice(&key).ok()).map(MailboxId);
        ids.filter(|id| id.is_archive()).collect()
    }
}

impl Archive {
    /// Saves the state together with an audit log entry about the volume.
    pub(crate) async fn save_seal_state(
        &self,
        volume: MailboxId,
        state: &SealState,
        what: &str,
    ) -> Result<()> {
        let line = format!("volume {} of {}: {what}", volume.0.simple(), volume.month());
        let both = Change::All(vec![Change::put(volume.0, state), Change::Audit(line)]);
        Ok(self.directory.change(Actor::System("archive".into()), both).await?)
    }

    pub(crate) async fn record_problem(&self, volume: MailboxId, problem: &str) -> Result<()> {
        tracing::error!(target: "security", volume = %volume.0.simple(), "archive verification failed: {problem}");
        let before = SealState::load(&self.directory, volume)?;
        if before.problem == problem {
            return Ok(());
        }
        self.save_seal_state(volume, &SealState { problem: problem.to_owned(), ..before }, problem)
            .await
    }

    /// Seals the records added since the last seal, provided that the last seal is still valid. A
    /// new seal must not conceal tampering.
    pub(crate) async fn seal(&self, volume: Volume) -> Result<()> {
        let before = SealState::load(&self.directory, volume.id)?;
        let sealed = before.seal.as_ref().map_or(0, |seal| seal.number);
        let is_healthy = before.problem.is_empty();
        if sealed == volume.last && is_healthy {
            return Ok(());
        }
        if is_healthy && sealed < volume.last {
            self.change(&volume, ArchiveChange::Seal(volume.id)).await?;
        }
        let first = if is_healthy { sealed } else { 0 };
        let chain =
            self.verify_chain(self.volume(volume.id).await?, first, before.seal.as_slice()).await?;
        if let Some(problem) = chain.problems.first() {
            return self.record_problem(volume.id, problem).await;
        }
        let seal = chain
            .newest_permanent
            .map(|(number, link)| Seal { number, hash: HEXLOWER.encode(&link.0) });
        let what = seal.as_ref().map_or_else(
            || "passed verification again".to_owned(),
            |seal| format!("sealed at record {}, {}", seal.number, seal.hash),
        );
        let state = SealState { seal, erased: before.erased, ..SealState::default() };
        self.save_seal_state(volume.id, &state, &what).await
    }
}
