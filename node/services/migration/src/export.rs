//! Exports mailboxes as files that other software can read. The files are generated as the stream
//! is consumed.
//!
//! | path in each mailbox's directory | content |
//! | --- | --- |
//! | `Mail/INBOX.mbox`, `Mail/Work/2026.mbox` or `Maildir/`, `Maildir/.Work.2026/` | mail |
//! | `Calendars/`, `Tasks/`, `Notes/`, `Address books/` | one `.ics` or `.vcf` file per collection |
//! | `Team notes.json` | the internal notes of a team inbox |
//! | `Recoverable items/` | what else a mailbox on legal hold contains |
//! | `Not exported.txt` | anything that could not be exported |

#[cfg(test)]
mod hold_tests;
mod mailbox;
mod pack;
#[cfg(test)]
mod tests;
mod unpack;

use std::io;

use bytes::Bytes;
use posthouse_store::{CallError, CallResult, MailboxId, RecoverableItemsError, Stores};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use utoipa::ToSchema;

pub use self::unpack::Unpacker;
use self::{mailbox::PathAllocator, pack::ExportSink};

/// The file format for exported mail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ExportFormat {
    /// One file per folder (mboxrd).
    #[default]
    Mbox,
    /// One file per message (Maildir++).
    Maildir,
}

/// How the exported files are combined into one stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ExportPacking {
    /// A ZIP archive of any size.
    #[default]
    Zip,
    /// A stream of files for the command-line tool, which writes each file to disk as it arrives.
    Pieces,
}

/// The counts of an export.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportSummary {
    pub mailboxes: u64,
    pub messages: u64,
    /// The number of events, tasks, notes and contacts.
    pub objects: u64,
    /// The number of damaged items, which are listed in `Not exported.txt`.
    pub missing: u64,
}

/// An error that aborts an export.
#[derive(Debug, thiserror::Error)]
enum ExportError {
    #[error(transparent)]
    Store(#[from] CallError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    RecoverableItems(#[from] RecoverableItemsError),
}

/// An export of one or more mailboxes. The caller checks permissions.
pub struct MailboxExport {
    pub stores: Stores,
    /// The mailboxes, each with the address that names its directory.
    pub mailboxes: Vec<(MailboxId, String)>,
    pub format: ExportFormat,
    pub packing: ExportPacking,
    /// Whether mailboxes on legal hold are exported with all that the hold keeps.
    pub includes_held_items: bool,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
}

impl MailboxExport {
    /// Maximum number of messages in a Maildir export as ZIP. The archive's central directory stays
    /// in memory until the end.
    pub const MAX_FILES: u64 = 500_000;

    /// Returns whether the export exceeds [`Self::MAX_FILES`]. This also verifies that the stores
    /// respond, while an error can still be reported.
    pub async fn is_too_large(&self) -> CallResult<bool> {
        let mut messages = 0;
        for (id, _) in &self.mailboxes {
            let folders = mailbox::mail_folders(&self.stores, *id).await?;
            messages += folders.iter().map(|folder| u64::from(folder.exists)).sum::<u64>();
        }
        Ok((self.format, self.packing) == (ExportFormat::Maildir, ExportPacking::Zip)
            && messages > Self::MAX_FILES)
    }

    /// Starts the export, which proceeds as fast as the stream is read and stops when the receiver
    /// is dropped. After an error, the stream lacks a valid ending, so readers reject it.
    pub fn start(self) -> mpsc::Receiver<io::Result<Bytes>> {
        let (sender, receiver) = mpsc::channel(2);
        tokio::spawn(async move {
            if let Err(why) = self.write(ExportSink::new(self.packing, sender.clone())).await
                && sender.send(Err(io::Error::other(why.to_string()))).await.is_ok()
            {
                tracing::warn!(%why, "mailbox export failed");
            }
        });
        receiver
    }

    async fn write(&self, mut sink: ExportSink) -> Result<(), ExportError> {
        let (mut summary, mut names) = (ExportSummary::default(), PathAllocator::default());
        for (id, name) in &self.mailboxes {
            let root = names.allocate("", name);
            mailbox::write(self, *id, &root, &mut sink, &mut summary).await?;
            summary.mailboxes += 1;
        }
        Ok(sink.finish(summary).await?)
    }
}
