//! Storage on an SMB 2 or 3 share.

mod negotiate;

use std::{sync::Arc, time::UNIX_EPOCH};

use bytes::Bytes;
use smb2::{
    ErrorKind, RenameOptions, Session, Tree,
    client::{Cipher, connection::Connection},
    msg::flush::FlushRequest,
    types::{Command, FileId, status::NtStatus},
};
use zeroize::Zeroizing;

use crate::{
    RemoteStorage, Result, StorageEntry, StorageEntryKind, StorageError, StorageErrorKind,
    async_trait, paths, pool::ConnectionPool,
};

/// NTSTATUS codes (MS-ERREF §2.3.1) for which the library has no error kind.
const QUOTA_EXCEEDED: u32 = 0xC000_0044;
const DISK_QUOTA_EXCEEDED: u32 = 0xC000_0802;
const WRITE_PROTECTED: u32 = 0xC000_00A2;

pub(crate) struct SmbStorage {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) share: String,
    pub(crate) root: String,
    pub(crate) user: String,
    pub(crate) password: Zeroizing<String>,
    pub(crate) pool: ConnectionPool<SmbConnection>,
}

/// A session on one share. DFS referrals are not followed, so that the password is used only with
/// the configured server.
pub(crate) struct SmbConnection {
    client: Connection,
    tree: Arc<Tree>,
}

fn map_error(subject: &str, error: &smb2::Error) -> StorageError {
    let kind = match (error.kind(), error.status().map(|status| status.0)) {
        (ErrorKind::DiskFull, _) | (_, Some(QUOTA_EXCEEDED | DISK_QUOTA_EXCEEDED)) => {
            StorageErrorKind::Full
        }
        (ErrorKind::NotFound | ErrorKind::NotADirectory, _) => StorageErrorKind::NotFound,
        (ErrorKind::AuthRequired | ErrorKind::AccessDenied | ErrorKind::GuestSessionRefused, _)
        | (_, Some(WRITE_PROTECTED)) => StorageErrorKind::AccessDenied,
        (ErrorKind::InvalidName | ErrorKind::IsADirectory, _) => StorageErrorKind::Invalid,
        (ErrorKind::DfsReferral, _) => {
            return StorageErrorKind::Invalid
                .error("the path is a DFS link: specify the server that stores the files");
        }
        (ErrorKind::ConnectionLost | ErrorKind::TimedOut | ErrorKind::Io, _)
        | (ErrorKind::SessionExpired, _) => StorageErrorKind::Unavailable,
        _ if error.is_retryable() => StorageErrorKind::Unavailable,
        _ => StorageErrorKind::Failed,
    };
    kind.error(format!("{}: {error}", paths::display_path(subject)))
}

/// Encrypts all further messages, for a share that requests it.
fn start_encryption(client: &mut Connection, session: &Session) -> Result<()> {
    let keys = session.encryption_key.clone().zip(session.decryption_key.clone());
    let (encryption_key, decryption_key) = keys.ok_or_else(|| {
        StorageErrorKind::Failed.error("the share requires encryption, which needs SMB 3")
    })?;
    // SMB 3.0 does not negotiate a cipher, because it has only one.
    let cipher = client.params().and_then(|params| params.cipher).unwrap_or(Cipher::Aes128Ccm);
    client.activate_encryption(encryption_key, decryption_key, cipher);
    Ok(())
}

impl SmbStorage {
    async fn connection(&self) -> Result<SmbConnection> {
        if let Some(connection) = self.pool.take() {
            return Ok(connection);
        }
        let (domain, user) = self.user.split_once('\\').unwrap_or(("", &self.user));
        let host = self.host.trim_matches(['[', ']']);
        let login_error = |error| map_error("SMB login", &error);
        let mut client = negotiate::connect(host, self.port).await.map_err(login_error)?;
        let session = Session::setup(&mut client, user, &self.password, domain).await;
        let session = session.map_err(login_error)?;
        let tree = Tree::connect(&mut client, &self.share).await;
        let tree = tree.map_err(|error| match error.kind() {
            // `NotFound` is avoided because callers would take it to refer to the file.
            ErrorKind::NotFound => {
                StorageErrorKind::Unavailable.error("the share does not exist on the server")
            }
            ErrorKind::AccessDenied => StorageErrorKind::AccessDenied.error(
                "the user has no access to the share, or the share requires a cipher other than \
                 AES-128",
            ),
            _ => map_error("the share", &error),
        })?;
        if tree.encrypt_data && !client.should_encrypt() {
            start_encryption(&mut client, &session)?;
        }
        Ok(SmbConnection { client, tree: Arc::new(tree) })
    }

    fn path(&self, path: &str) -> String {
        paths::join(&self.root, path)
    }
}

impl SmbConnection {
    async fn read(&mut self, path: &str, offset: u64, length: u64) -> smb2::Result<Vec<u8>> {
        let file = self.tree.open_file_reader(self.client.clone(), path).await?;
        let content = file.read_at(offset, length).await;
        file.close().await?;
        content
    }

    async fn create_dirs(&mut self, folder: &str) -> smb2::Result<()> {
        let mut at = String::new();
        for name in folder.split('/') {
            at = paths::join(&at, name);
            // Existence is checked first, because the user may not be allowed to create directories
            // above the storage root.
            if self.tree.stat(&mut self.client, &at).await.is_err()
                && let Err(error) = self.tree.create_directory(&mut self.client, &at).await
                && error.kind() != ErrorKind::AlreadyExists
            {
                return Err(error);
            }
        }
        Ok(())
    }

    async fn put(&mut self, path: &str, content: &[u8]) -> smb2::Result<()> {
        let folder = paths::split(path).0;
        let temporary = paths::join(folder, &paths::temporary_name());
        let mut file =
            match self.tree.create_file_writer_exclusive(self.client.clone(), &temporary).await {
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    self.create_dirs(folder).await?;
                    self.tree.create_file_writer_exclusive(self.client.clone(), &temporary).await?
                }
                file => file?,
            };
        let mut written = file.write_chunk(content).await;
        if written.is_ok() {
            written = file.flush_checkpoint().await.map(drop);
        }
        // The file is always closed, because an open file cannot be deleted.
        let closed = if written.is_ok() { file.finish().await } else { file.abort().await };
        let mut done = written.and(closed).map(drop);
        if done.is_ok() {
            let replace = RenameOptions::new().replace_if_exists(true);
            done = self.tree.rename_with(&mut self.client, &temporary, path, replace).await;
        }
        if done.is_err() {
            let _ = self.tree.delete_file(&mut self.client, &temporary).await;
            return done;
        }
        // SMB cannot flush a directory to make the rename durable. The file is flushed under its
        // new name instead, which also commits the file system's journal.
        let (file, _) = self.tree.open_file_readwrite(&mut self.client, path).await?;
        let flushed = self.flush(file).await;
        flushed.and(self.tree.close_handle(&mut self.client, file).await)
    }

    async fn flush(&mut self, file_id: FileId) -> smb2::Result<()> {
        let (command, request) = (Command::Flush, FlushRequest { file_id });
        let response = self.client.execute(command, &request, Some(self.tree.tree_id)).await?;
        match response.header.status {
            NtStatus::SUCCESS => Ok(()),
            status => Err(smb2::Error::Protocol { status, command }),
        }
    }
}

fn entry(found: smb2::DirectoryEntry) -> StorageEntry {
    let (kind, size) = match (found.is_link(), found.is_directory) {
        (true, _) => (StorageEntryKind::Other, 0),
        (_, true) => (StorageEntryKind::Folder, 0),
        _ => (StorageEntryKind::File, found.size),
    };
    let since = found.modified.to_system_time().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    StorageEntry {
        name: found.name,
        kind,
        size,
        modified: since.map(|since| since.as_secs() as i64),
    }
}

#[async_trait]
impl RemoteStorage for SmbStorage {
    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>> {
        let mut connection = self.connection().await?;
        let done = match connection
            .tree
            .list_directory(&mut connection.client, &self.path(folder))
            .await
        {
            Ok(found) => Ok(found.into_iter().map(entry).collect()),
            Err(error) if folder.is_empty() && error.kind() == ErrorKind::NotFound => {
                Ok(Vec::new())
            }
            Err(error) => Err(map_error(&format!("{folder}/"), &error)),
        };
        self.pool.release(connection, done)
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        let mut connection = self.connection().await?;
        let done = connection.read(&self.path(path), offset, length).await;
        self.pool
            .release(connection, done.map(Bytes::from).map_err(|error| map_error(path, &error)))
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        let mut connection = self.connection().await?;
        let done = connection.put(&self.path(path), &content).await;
        self.pool.release(connection, done.map_err(|error| map_error(path, &error)))
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let mut connection = self.connection().await?;
        let done = connection.tree.delete_file(&mut connection.client, &self.path(path)).await;
        self.pool.release(connection, done.map_err(|error| map_error(path, &error)))
    }
}
