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

/// The spaces that the restore of a mailbox may read. Credentials and publication tokens are
/// deliberately absent.
const SPACES: [DocumentSpace; 13] = [
    DocumentSpace::Share,
    DocumentSpace::Inheritance,
    DocumentSpace::Delegate,
    DocumentSpace::SieveScript,
    DocumentSpace::Identity,
    DocumentSpace::Preferences,
    DocumentSpace::WorkingHours,
    DocumentSpace::TeamSetting,
    DocumentSpace::ConversationNote,
    DocumentSpace::MessageAuthor,
    DocumentSpace::RuleAuthor,
    DocumentSpace::InternetCalendar,
    DocumentSpace::FolderPosition,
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

/// Writes the directory database of a restore point to the folder `scratch`, calls `read` with its
/// path, and removes the folder.
pub(super) async fn read_database(
    repository: &Repository,
    point: &RestorePoint,
    scratch: &Path,
    read: impl FnOnce(&Path) -> rusqlite::Result<SavedDirectory> + Send + 'static,
) -> Result<SavedDirectory> {
    let loaded = async {
        let path = scratch.join(BACKUP_FILE);
        tokio::fs::create_dir_all(scratch).await?;
        let mut file = tokio::fs::File::create(&path).await?;
        for chunk in &point.directory {
            file.write_all(&repository.read_manifest::<Bytes>(*chunk).await?).await?;
        }
        file.flush().await?;
        crate::blocking(move || read(&path).map_err(BackupError::storage)).await
    };
    let loaded = loaded.await;
    remove_dir(scratch).await.and(loaded)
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
        let mut saved =
            read_database(repository, point, scratch, move |path| Self::read(path, mailbox))
                .await?;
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
        let db = Connection::open(path)?;
        let mut saved = Self::read_accounts(&db)?;
        let prefix = mailbox.map(|id| id.as_bytes().to_vec()).unwrap_or_default();
        let is_share = |space| matches!(space, DocumentSpace::Share | DocumentSpace::Inheritance);
        for space in SPACES.into_iter().filter(|space| mailbox.is_some() || is_share(*space)) {
            saved.read_documents(&db, space, &prefix)?;
        }
        Ok(saved)
    }

    /// Reads all accounts, and all documents of those that `is_wanted` selects.
    pub(super) fn read_selected(
        path: &Path,
        is_wanted: impl Fn(&Account) -> bool,
    ) -> rusqlite::Result<Self> {
        let db = Connection::open(path)?;
        let mut saved = Self::read_accounts(&db)?;
        let wanted: Vec<_> =
            saved.accounts.values().filter(|one| is_wanted(one)).map(|one| one.id).collect();
        for id in wanted {
            for space in DocumentSpace::ALL.iter().filter(|space| space.is_keyed_by_account()) {
                saved.read_documents(&db, *space, id.0.as_bytes())?;
            }
        }
        Ok(saved)
    }

    fn read_accounts(db: &Connection) -> rusqlite::Result<Self> {
        let mut saved = Self::default();
        let mut accounts = db.prepare("select data from account")?;
        for row in accounts.query_map([], |row| row.get::<_, Vec<u8>>(0))? {
            // An unreadable account counts as absent, so it is granted nothing.
            if let Some((&ACCOUNT_ROW_VERSION, data)) = row?.split_first()
                && let Ok(account) = postcard::from_bytes::<Account>(data)
            {
                saved.accounts.insert(account.id, account);
            }
        }
        Ok(saved)
    }

    fn read_documents(
        &mut self,
        db: &Connection,
        space: DocumentSpace,
        prefix: &[u8],
    ) -> rusqlite::Result<()> {
        let sql = "select key, value from document where space = ? and key between ? and ?";
        let mut documents = db.prepare(sql)?;
        let mut rows = documents.query(params![space.key(), prefix, upper_bound(prefix)])?;
        while let Some(row) = rows.next()? {
            self.documents.insert((space, row.get(0)?), row.get(1)?);
        }
        Ok(())
    }

    /// Returns the documents whose keys start with `prefix`, each with the rest of its key.
    pub(super) fn documents(&self, space: DocumentSpace, prefix: &[u8]) -> Vec<(&[u8], &str)> {
        let all = self.documents.range((space, prefix.to_vec())..(space, upper_bound(prefix)));
        all.filter_map(|((_, key), text)| Some((key.strip_prefix(prefix)?, text.as_str())))
            .collect()
    }
}
