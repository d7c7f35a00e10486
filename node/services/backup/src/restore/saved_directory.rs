//! Reads accounts, shares and settings from a restore point: from its copy of the directory
//! database, and from the documents of a mailbox.

use std::{
    collections::{BTreeMap, HashMap},
    path::Path,
};

use bytes::Bytes;
use posthouse_directory::{Account, AccountId, BACKUP_FILE, DocumentSpace};
use posthouse_store::{DocumentRow, MailboxId};
use rusqlite::{Connection, params};
use tokio::io::AsyncWriteExt;
use uuid::Uuid;

use crate::{
    BackupError, Repository, RestorePoint, Result, repository::manifest::MailboxManifest,
    restore_test::remove_dir,
};

/// The spaces that a restore may read. Credentials and publication tokens are deliberately absent.
const SPACES: [DocumentSpace; 5] = [
    DocumentSpace::Share,
    DocumentSpace::Delegate,
    DocumentSpace::SieveScript,
    DocumentSpace::Identity,
    DocumentSpace::Preferences,
];
/// The version byte that precedes an account in its row.
const ACCOUNT_ROW_VERSION: u8 = 1;

#[derive(Default)]
pub(super) struct SavedDirectory {
    pub(super) accounts: HashMap<AccountId, Account>,
    documents: BTreeMap<(DocumentSpace, Vec<u8>), String>,
}

/// Returns a key that sorts after all document keys with this prefix.
fn upper_bound(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[0xff; 64]].concat()
}

impl SavedDirectory {
    /// Loads the documents of one mailbox, or only the shares of all mailboxes. The database is
    /// written to the folder `scratch`, which is removed afterwards.
    pub(super) async fn load(
        repository: &Repository,
        point: &RestorePoint,
        mailbox: Option<Uuid>,
        scratch: &Path,
    ) -> Result<Self> {
        let loaded = async {
            let path = scratch.join(BACKUP_FILE);
            tokio::fs::create_dir_all(scratch).await?;
            let mut file = tokio::fs::File::create(&path).await?;
            for chunk in &point.directory {
                file.write_all(&repository.read_manifest::<Bytes>(*chunk).await?).await?;
            }
            file.flush().await?;
            crate::blocking(move || Self::read(&path, mailbox).map_err(BackupError::storage)).await
        };
        let loaded = loaded.await;
        let mut saved = remove_dir(scratch).await.and(loaded)?;
        if let Some(mailbox) = mailbox.and_then(|id| point.mailbox(MailboxId(id))) {
            let manifest: MailboxManifest = repository.read_manifest(mailbox.manifest).await?;
            for part in manifest.documents {
                saved.overlay(repository.read_manifest(part).await?);
            }
        }
        Ok(saved)
    }

    /// Adds the documents of a store, which replace those of the directory.
    fn overlay(&mut self, rows: Vec<DocumentRow>) {
        for row in rows {
            let Some(space) = SPACES.into_iter().find(|space| space.key() == row.space) else {
                continue;
            };
            match row.value {
                Some(text) => self.documents.insert((space, row.key), text),
                None => self.documents.remove(&(space, row.key)),
            };
        }
    }

    pub(super) fn read(path: &Path, mailbox: Option<Uuid>) -> rusqlite::Result<Self> {
        let (db, mut saved) = (Connection::open(path)?, Self::default());
        let mut accounts = db.prepare("select data from account")?;
        for row in accounts.query_map([], |row| row.get::<_, Vec<u8>>(0))? {
            // An unreadable account counts as absent, so it is granted nothing.
            if let Some((&ACCOUNT_ROW_VERSION, data)) = row?.split_first()
                && let Ok(account) = postcard::from_bytes::<Account>(data)
            {
                saved.accounts.insert(account.id, account);
            }
        }
        let prefix = mailbox.map(|id| id.as_bytes().to_vec()).unwrap_or_default();
        let sql = "select key, value from document where space = ? and key between ? and ?";
        let mut documents = db.prepare(sql)?;
        for space in SPACES.into_iter().filter(|s| mailbox.is_some() || *s == DocumentSpace::Share)
        {
            let mut rows = documents.query(params![space.key(), prefix, upper_bound(&prefix)])?;
            while let Some(row) = rows.next()? {
                saved.documents.insert((space, row.get(0)?), row.get(1)?);
            }
        }
        Ok(saved)
    }

    /// Returns the documents whose keys start with `prefix`, each with the rest of its key.
    pub(super) fn documents(&self, space: DocumentSpace, prefix: &[u8]) -> Vec<(&[u8], &str)> {
        let all = self.documents.range((space, prefix.to_vec())..(space, upper_bound(prefix)));
        all.filter_map(|((_, key), text)| Some((key.strip_prefix(prefix)?, text.as_str())))
            .collect()
    }
}
