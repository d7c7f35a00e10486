//! File storage in a local directory, on an SMB or NFS share, or in an S3 bucket. The crate knows
//! nothing about mail.
//!
//! A [`StorageLocation`] describes the storage, and [`StorageLocation::open`] returns a
//! [`RemoteStorage`] for it. [`net`] and [`http`] connect to servers that an administrator has
//! configured.
#![forbid(unsafe_code)]

mod error;
mod folder;
mod guarded;
pub mod http;
mod location;
pub mod net;
mod nfs;
mod paths;
mod pool;
mod s3;
mod smb;

pub use async_trait::async_trait;
use bytes::Bytes;

pub use self::{
    error::{Result, StorageError, StorageErrorKind},
    location::StorageLocation,
    paths::{display_path, is_temporary, join},
};

/// A file storage backend.
///
/// Paths are relative to the storage root and use `/` as the separator. The empty path is the root,
/// and `.` and `..` are rejected. Every call has a timeout and reconnects if necessary. Calls may
/// run concurrently.
#[async_trait]
pub trait RemoteStorage: Send + Sync {
    /// Lists a folder, sorted by name. Returns [`StorageErrorKind::NotFound`] if the folder does
    /// not exist, or if it is empty on S3, which has no empty folders. The root is never reported
    /// as not found: it is either empty or unavailable.
    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>>;

    /// Reads `length` bytes at `offset`. Returns fewer only at the end of the file.
    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes>;

    /// Reads a whole file. Returns [`StorageErrorKind::TooLarge`] if it exceeds `max_size` bytes.
    async fn read(&self, path: &str, max_size: u64) -> Result<Bytes> {
        let content = self.read_range(path, 0, max_size.saturating_add(1)).await?;
        if content.len() as u64 > max_size {
            return Err(StorageErrorKind::TooLarge
                .error(format!("{} is larger than {max_size} bytes", display_path(path))));
        }
        Ok(content)
    }

    /// Atomically creates or replaces a file, creating its parent folders. The file is durable when
    /// the call returns. A crash may leave a file that [`is_temporary`] recognises.
    async fn put(&self, path: &str, content: Bytes) -> Result<()>;

    /// Removes a file. A missing file is not an error.
    async fn remove(&self, path: &str) -> Result<()>;
}

/// An entry in a folder listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageEntry {
    /// The name, usable in paths. Bytes that are not valid UTF-8 are mapped to private-use
    /// characters; use [`display_path`] for output.
    pub name: String,
    pub kind: StorageEntryKind,
    /// The size of a file in bytes.
    pub size: u64,
    /// The modification time, in seconds since the Unix epoch.
    pub modified: Option<i64>,
}

/// The type of a folder entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageEntryKind {
    /// A regular file.
    File,
    Folder,
    /// A symbolic link, a device, or an entry whose metadata cannot be read.
    Other,
}
