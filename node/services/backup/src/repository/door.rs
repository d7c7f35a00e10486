//! Repository access control: the passphrase for reading, and fencing tokens for writing.
//!
//! Targets offer no locks with defined behaviour after a power failure. Instead, each run creates
//! the next fencing token, an empty file, and checks that it is still the newest before deleting
//! anything and before writing its restore point. The newest token also identifies the cluster that
//! owns the repository.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_remote_storage::{Fault, Place, is_temporary};

use super::{
    Repository,
    keys::{Key, Wrapped},
    list,
};
use crate::{BackupError, Result};

const KEYS: &str = "keys";
const TURNS: &str = "turns";
const KEY_FILE: u64 = 4096;
/// The maximum number of wrapped key generations to try. Each attempt costs 64 MiB and CPU time.
const TRIES: usize = 4;

/// The right to write to the repository, valid until a later token is acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Turn {
    number: u64,
    cluster: u128,
    luck: u64,
}

impl Turn {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let number = u64::from(parts.next()?.parse::<u32>().ok()?);
        let cluster = u128::from_str_radix(parts.next()?, 16).ok()?;
        Some(Self { number, cluster, luck: u64::from_str_radix(parts.next()?, 16).ok()? })
    }

    fn path(self) -> String {
        format!("{TURNS}/{}-{:x}-{:x}", self.number, self.cluster, self.luck)
    }
}

/// Returns the paths of all key files, newest first, each with its wrapped key if that is intact.
async fn wrapped_keys(place: &dyn Place) -> Result<Vec<(String, Option<Wrapped>)>> {
    let mut all = Vec::new();
    for entry in list(place, KEYS).await? {
        if !entry.name.ends_with(".key") {
            continue;
        }
        let path = format!("{KEYS}/{}", entry.name);
        let wrapped = match place.read(&path, KEY_FILE).await {
            Ok(bytes) => Wrapped::read(&bytes)?,
            Err(error) => match error.fault {
                Fault::NotFound | Fault::TooLarge | Fault::Failed => None,
                _ => return Err(error.into()),
            },
        };
        all.push((path, wrapped));
    }
    all.sort_by_key(|(_, wrapped)| std::cmp::Reverse(wrapped.as_ref().map(Wrapped::number)));
    Ok(all)
}

impl Repository {
    /// Opens the repository on a target with its passphrase. This needs no state from the cluster
    /// that wrote the repository, and changes nothing.
    pub async fn open(place: Arc<dyn Place>, passphrase: &str) -> Result<Self> {
        let found = Self::find(place, passphrase).await?;
        found.map(|(repository, _)| repository).ok_or(BackupError::Empty)
    }

    /// Opens the repository on a target, or returns `None` if the target holds none.
    pub(crate) async fn find(
        place: Arc<dyn Place>,
        passphrase: &str,
    ) -> Result<Option<(Self, Wrapped)>> {
        let files = wrapped_keys(&*place).await?;
        let mut whole: Vec<_> = files.iter().filter_map(|(_, wrapped)| wrapped.clone()).collect();
        whole.dedup();
        if whole.is_empty() {
            let is_empty = files.is_empty() && list(&*place, "points").await?.is_empty();
            return if is_empty { Ok(None) } else { Err(BackupError::Lost(format!("{KEYS}/*"))) };
        }
        for wrapped in whole.into_iter().take(TRIES) {
            if let Some(key) = wrapped.open(passphrase).await? {
                return Ok(Some((Self::new(place, key), wrapped)));
            }
        }
        Err(BackupError::Passphrase)
    }

    /// Creates a repository with a random key, without writing anything yet.
    pub(crate) async fn begin(place: Arc<dyn Place>, passphrase: &str) -> Result<(Self, Wrapped)> {
        let key = Key::random();
        let wrapped = key.wrap(passphrase, 1).await?;
        Ok((Self::new(place, key), wrapped))
    }

    /// Returns the key wrapped with the newest passphrase: `known`, unless the passphrase has
    /// changed since. Fails if the target holds a different repository.
    pub(crate) async fn newest_key(&self, known: &Wrapped) -> Result<Wrapped> {
        let files = wrapped_keys(&*self.inner.place).await?;
        let whole: Vec<_> = files.into_iter().filter_map(|(_, wrapped)| wrapped).collect();
        match whole.iter().find(|wrapped| self.inner.key.is_in(wrapped)) {
            Some(there) if there.number() > known.number() => Ok(there.clone()),
            None if !whole.is_empty() => Err(BackupError::Another),
            _ => Ok(known.clone()),
        }
    }

    /// Ensures that the target has two copies of the wrapped key and none under an older
    /// passphrase. Returns the paths that had to be written.
    pub(crate) async fn keep_key(&self, wrapped: &Wrapped) -> Result<Vec<String>> {
        let (files, ours) = (wrapped_keys(&*self.inner.place).await?, self.inner.key.name());
        let paths = ["a", "b"].map(|copy| format!("{KEYS}/{ours}-{}-{copy}.key", wrapped.number()));
        let mut written = Vec::new();
        for path in &paths {
            if !files.iter().any(|there| there.0 == *path && there.1.as_ref() == Some(wrapped)) {
                self.put(path, wrapped.bytes()).await?;
                written.push(path.clone());
            }
        }
        for (path, _) in &files {
            if path.contains(&ours) && !paths.contains(path) {
                self.remove(path).await?;
            }
        }
        Ok(written)
    }

    async fn turns(&self) -> Result<Vec<Turn>> {
        Ok(self.list(TURNS).await?.iter().filter_map(|one| Turn::parse(&one.name)).collect())
    }

    /// Fails if another cluster owns the repository.
    pub(crate) async fn is_of(&self, cluster: u128) -> Result<()> {
        match self.turns().await?.into_iter().max() {
            Some(last) if last.cluster != cluster => Err(BackupError::NotOurs),
            _ => Ok(()),
        }
    }

    /// Acquires the next fencing token. Taking the repository from another cluster requires
    /// `force`.
    pub(crate) async fn take_turn(&self, cluster: u128, by_force: bool) -> Result<Turn> {
        let last = self.turns().await?.into_iter().max();
        if !by_force && last.is_some_and(|last| last.cluster != cluster) {
            return Err(BackupError::NotOurs);
        }
        // A takeover skips one number, so that a run that has just listed the tokens cannot outrank
        // it.
        let number = last.map_or(0, |last| last.number) + if by_force { 2 } else { 1 };
        let turn = Turn { number, cluster, luck: rand::random() };
        self.inner.place.put(&turn.path(), Bytes::new()).await?;
        self.check_turn(turn).await.map(|()| turn)
    }

    pub(crate) async fn check_turn(&self, turn: Turn) -> Result<()> {
        match self.turns().await?.into_iter().max() {
            Some(last) if last == turn => Ok(()),
            Some(last) if last.cluster != turn.cluster => Err(BackupError::NotOurs),
            _ => Err(BackupError::Overtaken),
        }
    }

    /// Removes older tokens, and temporary files that crashed writers left outside the pack
    /// folders.
    pub(crate) async fn clear_up(&self, turn: Turn) -> Result<()> {
        for folder in [KEYS, "points", super::DAMAGED, TURNS] {
            for entry in self.list(folder).await? {
                let is_over =
                    folder == TURNS && Turn::parse(&entry.name).is_some_and(|old| old < turn);
                if is_over || is_temporary(&entry.name) {
                    self.remove(&format!("{folder}/{}", entry.name)).await?;
                }
            }
        }
        Ok(())
    }
}
