//! Places where files lie: a folder, an SMB or NFS share, S3 storage. Knows nothing of mail.
//!
//! A [`Location`] says where a place is, and [`Location::open`] gives the [`Place`]. [`net`] and [`http`] are the way to
//! a server that an administrator has named.
#![forbid(unsafe_code)]

mod error;
mod folder;
mod guarded;
pub mod http;
mod location;
mod names;
pub mod net;
mod nfs;
mod pool;
mod s3;
mod smb;

pub use async_trait::async_trait;
use bytes::Bytes;

pub use self::{
    error::{Error, Fault, Result},
    location::Location,
    names::{is_temporary, join, shown},
};

/// Where files lie.
///
/// A path is relative to the place, with `/` between its names; the empty one is the place itself. `.` and `..` are
/// refused. Every call has a time limit and connects anew if it must; calls may run side by side.
#[async_trait]
pub trait Place: Send + Sync {
    /// What is in a folder, ordered by name. [`Fault::NotFound`] if there is no such folder; S3 knows no empty folders,
    /// so there it is the same. The place itself is never "not found": it is empty or away.
    async fn list(&self, folder: &str) -> Result<Vec<Entry>>;

    /// `length` bytes from `offset` on; fewer only where the file ends.
    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes>;

    /// A whole file. [`Fault::TooLarge`] if it has more than `most` bytes.
    async fn read(&self, path: &str, most: u64) -> Result<Bytes> {
        let content = self.read_range(path, 0, most.saturating_add(1)).await?;
        if content.len() as u64 > most {
            return Err(Fault::TooLarge.of(format!("{} has more than {most} bytes", shown(path))));
        }
        Ok(content)
    }

    /// Makes or replaces a file, and the folders above it. It is there whole or not at all, and on disk when this returns.
    /// A crash may leave a file for which [`is_temporary`] holds.
    async fn put(&self, path: &str, content: Bytes) -> Result<()>;

    /// Removes a file. One that is not there is no error.
    async fn remove(&self, path: &str) -> Result<()>;
}

/// One thing in a folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name, good for paths. Bytes that are no UTF-8 stand as private characters: [`shown`] is for people.
    pub name: String,
    /// What it is.
    pub kind: Kind,
    /// Bytes of a file.
    pub size: u64,
    /// When it was last written, in seconds since 1970.
    pub modified: Option<i64>,
}

/// What an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A plain file.
    File,
    /// A folder.
    Folder,
    /// A link, a device, or something that cannot be looked at.
    Other,
}
