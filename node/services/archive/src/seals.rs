//! Seals: the hash of a volume's newest record, noted outside its store. Whoever cuts a chain off or writes it anew breaks them.

use std::collections::BTreeSet;

use posthouse_directory::{Actor, Change, Directory, Space};
use posthouse_store::{ArchiveChange, Gap, MailboxId, Volume};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Archive, Result, rows::hex};

/// A record that is never erased, and stands for all before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ArchiveSeal)]
pub struct Seal {
    /// Its number.
    pub number: u32,
    /// Its BLAKE3 hash.
    pub hash: String,
}

/// What the directory knows of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sealing {
    /// The last seal.
    pub seal: Option<Seal>,
    /// How many messages retention has set out to erase.
    pub erased: u64,
    /// The hashes of the erasures that it has set out to do since the last seal. A gap leads the chain to whatever it names, so a
    /// number of messages would not do.
    pub announced: BTreeSet<String>,
    /// Why it gets no new seal, and nothing is erased from it.
    pub problem: String,
}

/// What an erasure is called in [`Sealing::announced`].
pub(crate) fn erasure(gaps: &[Gap]) -> String {
    let mut hasher = blake3::Hasher::new();
    for gap in gaps {
        hasher.update(&gap.previous.0).update(&gap.link.0).update(&gap.count.to_be_bytes());
    }
    hex(hasher.finalize().as_bytes())
}

impl Sealing {
    /// Of one volume.
    pub fn of(directory: &Directory, volume: MailboxId) -> Self {
        let text = directory.document(Space::Archive, volume.0.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Of all that have one, also of those that no store has any more.
    pub fn all(directory: &Directory) -> Vec<(MailboxId, Self)> {
        let all = directory.documents(Space::Archive, &[]).into_iter();
        let ids = all.filter_map(|(key, _)| Uuid::from_slice(&key).ok()).map(MailboxId);
        ids.filter(|id| id.is_archive()).map(|id| (id, Self::of(directory, id))).collect()
    }
}

impl Archive {
    /// Keeps it, with a line in the audit log about the volume.
    pub(crate) async fn note(&self, volume: MailboxId, now: &Sealing, what: &str) -> Result<()> {
        let (key, value) = (volume.0.as_bytes().to_vec(), serde_json::to_string(now).ok());
        let line = format!("volume {} of {}: {what}", volume.0.simple(), volume.month());
        let put = Change::PutDocument { space: Space::Archive, key, value };
        let both = Change::All(vec![put, Change::Audit(line)]);
        Ok(self.directory.change(Actor::System("archive".into()), both).await?)
    }

    pub(crate) async fn note_problem(&self, volume: MailboxId, problem: &str) -> Result<()> {
        tracing::error!(target: "security", volume = %volume.0.simple(), "the archive is not what it was: {problem}");
        let before = Sealing::of(&self.directory, volume);
        if before.problem == problem {
            return Ok(());
        }
        self.note(volume, &Sealing { problem: problem.to_owned(), ..before }, problem).await
    }

    /// Seals what has come since the last seal, if that still holds: a new one must not cover up what was done.
    pub(crate) async fn seal(&self, volume: Volume) -> Result<()> {
        let before = Sealing::of(&self.directory, volume.id);
        let sealed = before.seal.as_ref().map_or(0, |seal| seal.number);
        let is_sound = before.problem.is_empty();
        if sealed == volume.last && is_sound {
            return Ok(());
        }
        if is_sound && sealed < volume.last {
            self.change(&volume, ArchiveChange::Seal(volume.id)).await?;
        }
        let first = if is_sound { sealed } else { 0 };
        let walk = self.walk(self.volume(volume.id).await?, first, before.seal.as_slice()).await?;
        if let Some(problem) = walk.problems.first() {
            return self.note_problem(volume.id, problem).await;
        }
        let seal = walk.lasting.map(|(number, link)| Seal { number, hash: hex(&link.0) });
        let what = seal.as_ref().map_or_else(
            || "it is in order again".to_owned(),
            |seal| format!("sealed at record {}, {}", seal.number, seal.hash),
        );
        let now = Sealing { seal, erased: before.erased, ..Sealing::default() };
        self.note(volume.id, &now, &what).await
    }
}
