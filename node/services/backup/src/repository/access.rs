//! Repository access control: the passphrase for reading, and fencing tokens for writing.
//!
//! Targets offer no locks with defined behaviour after a power failure. Instead, each run creates
//! the next fencing token, an empty file, and checks that it is still the newest before deleting
//! anything and before writing its restore point. The newest token also identifies the cluster that
//! owns the repository.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_remote_storage::{RemoteStorage, StorageErrorKind, is_temporary};

use super::{
    Repository,
    keys::{RepositoryKey, WrappedKey, compression_marker},
    list,
};
use crate::{BackupError, Result};

const KEYS_FOLDER: &str = "keys";
/// The name of the [`compression_marker`] among the key files.
const MARKER_NAME: &str = "format-2.key";
const TOKENS_FOLDER: &str = "turns";
const MAX_KEY_FILE_SIZE: u64 = 4096;
/// The maximum number of wrapped key generations to try. Each attempt costs 64 MiB and CPU time.
const MAX_KEYS_TRIED: usize = 4;

/// The right to write to the repository, valid until a later token is acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FencingToken {
    number: u64,
    cluster: u128,
    nonce: u64,
}

impl FencingToken {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let number = u64::from(parts.next()?.parse::<u32>().ok()?);
        let cluster = u128::from_str_radix(parts.next()?, 16).ok()?;
        Some(Self { number, cluster, nonce: u64::from_str_radix(parts.next()?, 16).ok()? })
    }

    fn path(self) -> String {
        format!("{TOKENS_FOLDER}/{}-{:x}-{:x}", self.number, self.cluster, self.nonce)
    }
}

/// The path of a key file, with its wrapped key if that is intact.
type KeyFile = (String, Option<WrappedKey>);

/// Returns all key files, newest first.
async fn wrapped_keys(target: &dyn RemoteStorage) -> Result<Vec<KeyFile>> {
    let mut all = Vec::new();
    for entry in list(target, KEYS_FOLDER).await? {
        if !entry.name.ends_with(".key") || entry.name == MARKER_NAME {
            continue;
        }
        let path = format!("{KEYS_FOLDER}/{}", entry.name);
        let wrapped = match target.read(&path, MAX_KEY_FILE_SIZE).await {
            Ok(bytes) => WrappedKey::parse(&bytes)?,
            Err(error) => match error.kind {
                StorageErrorKind::NotFound
                | StorageErrorKind::TooLarge
                | StorageErrorKind::Failed => None,
                _ => return Err(error.into()),
            },
        };
        all.push((path, wrapped));
    }
    all.sort_by_key(|(_, wrapped)| std::cmp::Reverse(wrapped.as_ref().map(WrappedKey::generation)));
    Ok(all)
}

impl Repository {
    /// Opens the repository on a target with its passphrase. This needs no state from the cluster
    /// that wrote the repository, and changes nothing.
    pub async fn open(target: Arc<dyn RemoteStorage>, passphrase: &str) -> Result<Self> {
        let found = Self::find(target, passphrase).await?;
        found.map(|(repository, _)| repository).ok_or(BackupError::NoRepository)
    }

    /// Opens the repository on a target, or returns `None` if the target holds none.
    pub(crate) async fn find(
        target: Arc<dyn RemoteStorage>,
        passphrase: &str,
    ) -> Result<Option<(Self, WrappedKey)>> {
        let files = wrapped_keys(&*target).await?;
        let mut intact: Vec<_> = files.iter().filter_map(|(_, wrapped)| wrapped.clone()).collect();
        intact.dedup();
        if intact.is_empty() {
            let is_empty = files.is_empty() && list(&*target, "points").await?.is_empty();
            return if is_empty {
                Ok(None)
            } else {
                Err(BackupError::MissingOrDamaged(format!("{KEYS_FOLDER}/*")))
            };
        }
        for wrapped in intact.into_iter().take(MAX_KEYS_TRIED) {
            if let Some(key) = wrapped.unwrap_key(passphrase).await? {
                return Ok(Some((Self::new(target, key), wrapped)));
            }
        }
        Err(BackupError::WrongPassphrase)
    }

    /// Creates a repository with a random key, without writing anything yet.
    pub(crate) async fn create(
        target: Arc<dyn RemoteStorage>,
        passphrase: &str,
    ) -> Result<(Self, WrappedKey)> {
        let key = RepositoryKey::random();
        let wrapped = key.wrap(passphrase, 1).await?;
        Ok((Self::new(target, key), wrapped))
    }

    /// Returns the key wrapped with the newest passphrase: `known`, unless the passphrase has
    /// changed since. Fails if the target holds a different repository.
    pub(crate) async fn newest_key(&self, known: &WrappedKey) -> Result<WrappedKey> {
        let files = wrapped_keys(&*self.inner.target).await?;
        let intact: Vec<_> = files.into_iter().filter_map(|(_, wrapped)| wrapped).collect();
        match intact.iter().find(|wrapped| self.inner.key.authenticates(wrapped)) {
            Some(stored) if stored.generation() > known.generation() => Ok(stored.clone()),
            None if !intact.is_empty() => Err(BackupError::DifferentRepository),
            _ => Ok(known.clone()),
        }
    }

    fn key_paths(&self, wrapped: &WrappedKey) -> [String; 2] {
        let (ours, generation) = (self.inner.key.name(), wrapped.generation());
        ["a", "b"].map(|copy| format!("{KEYS_FOLDER}/{ours}-{generation}-{copy}.key"))
    }

    /// Returns the paths of the copies of the wrapped key that are missing or damaged.
    pub(crate) async fn check_key_files(&self, wrapped: &WrappedKey) -> Result<Vec<String>> {
        let files = wrapped_keys(&*self.inner.target).await?;
        Ok(self.bad_key_paths(&files, wrapped))
    }

    fn bad_key_paths(&self, files: &[KeyFile], wrapped: &WrappedKey) -> Vec<String> {
        let is_bad = |path: &String| {
            !files.iter().any(|stored| stored.0 == *path && stored.1.as_ref() == Some(wrapped))
        };
        self.key_paths(wrapped).into_iter().filter(is_bad).collect()
    }

    /// Ensures that the target has two copies of the wrapped key and none under an older
    /// passphrase. Returns the paths that had to be written.
    pub(crate) async fn ensure_key_files(&self, wrapped: &WrappedKey) -> Result<Vec<String>> {
        let files = wrapped_keys(&*self.inner.target).await?;
        let written = self.bad_key_paths(&files, wrapped);
        for path in &written {
            self.put(path, wrapped.bytes()).await?;
        }
        let (ours, paths) = (self.inner.key.name(), self.key_paths(wrapped));
        for (path, _) in files {
            if path.contains(&ours) && !paths.contains(&path) {
                self.remove(&path).await?;
            }
        }
        Ok(written)
    }

    /// Ensures that older releases refuse the repository. They read all key files before they open,
    /// test or prune it. This must precede the first compressed pack.
    pub(crate) async fn ensure_compression_marker(&self) -> Result<()> {
        let (path, marker) = (format!("{KEYS_FOLDER}/{MARKER_NAME}"), compression_marker());
        match self.inner.target.read(&path, MAX_KEY_FILE_SIZE).await {
            Ok(stored) if stored == marker => Ok(()),
            _ => self.put(&path, marker).await,
        }
    }

    async fn list_tokens(&self) -> Result<Vec<FencingToken>> {
        Ok(self
            .list(TOKENS_FOLDER)
            .await?
            .iter()
            .filter_map(|one| FencingToken::parse(&one.name))
            .collect())
    }

    /// Fails if another cluster owns the repository.
    pub(crate) async fn check_owner(&self, cluster: u128) -> Result<()> {
        match self.list_tokens().await?.into_iter().max() {
            Some(last) if last.cluster != cluster => Err(BackupError::OwnedByOtherCluster),
            _ => Ok(()),
        }
    }

    /// Acquires the next fencing token. Taking the repository from another cluster requires
    /// `force`.
    pub(crate) async fn acquire_token(&self, cluster: u128, force: bool) -> Result<FencingToken> {
        let last = self.list_tokens().await?.into_iter().max();
        if !force && last.is_some_and(|last| last.cluster != cluster) {
            return Err(BackupError::OwnedByOtherCluster);
        }
        // A takeover skips one number, so that its token is higher than the one that a concurrent
        // run of the previous owner may be about to create.
        let number = last.map_or(0, |last| last.number) + if force { 2 } else { 1 };
        let token = FencingToken { number, cluster, nonce: rand::random() };
        self.inner.target.put(&token.path(), Bytes::new()).await?;
        self.check_token(token).await.map(|()| token)
    }

    pub(crate) async fn check_token(&self, token: FencingToken) -> Result<()> {
        match self.list_tokens().await?.into_iter().max() {
            Some(last) if last == token => Ok(()),
            Some(last) if last.cluster != token.cluster => Err(BackupError::OwnedByOtherCluster),
            _ => Err(BackupError::Fenced),
        }
    }

    /// Removes older tokens, and temporary files that crashed writers left outside the pack
    /// folders.
    pub(crate) async fn remove_stale_files(&self, token: FencingToken) -> Result<()> {
        for folder in [KEYS_FOLDER, "points", super::DAMAGED_FOLDER, TOKENS_FOLDER] {
            for entry in self.list(folder).await? {
                let is_stale = folder == TOKENS_FOLDER
                    && FencingToken::parse(&entry.name).is_some_and(|old| old < token);
                if is_stale || is_temporary(&entry.name) {
                    self.remove(&format!("{folder}/{}", entry.name)).await?;
                }
            }
        }
        Ok(())
    }
}
