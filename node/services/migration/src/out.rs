//! Moving out: mailboxes as files that other programs read, made while they are taken.
//!
//! | in the folder of each mailbox | what |
//! | --- | --- |
//! | `Mail/INBOX.mbox`, `Mail/Work/2026.mbox` or `Maildir/`, `Maildir/.Work.2026/` | mail |
//! | `Calendars/`, `Tasks/`, `Notes/`, `Address books/` | an `.ics` or `.vcf` for each |
//! | `Not exported.txt` | what is missing, if anything is |

mod mailbox;
mod pack;
#[cfg(test)]
mod tests;
mod unpack;

use std::io;

use bytes::Bytes;
use posthouse_store::{MailboxId, StoreError, Stores};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use utoipa::ToSchema;

pub use self::unpack::Unpacker;
use self::{mailbox::Names, pack::Sink};

/// How mail is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ExportFormat)]
pub enum Format {
    /// A file for each folder (mboxrd).
    #[default]
    Mbox,
    /// A file for each message (Maildir++).
    Maildir,
}

/// How the files become one stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ExportPacking)]
pub enum Packing {
    /// ZIP, of any size.
    #[default]
    Zip,
    /// For the command line, which writes the files while they come.
    Pieces,
}

/// What was written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// Mailboxes.
    pub mailboxes: u64,
    /// Messages.
    pub messages: u64,
    /// Events, tasks, notes and contacts.
    pub objects: u64,
    /// Those that are damaged here, and named in `Not exported.txt`.
    pub missing: u64,
}

/// Why an export ended before its end.
#[derive(Debug, thiserror::Error)]
enum Stop {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{0}")]
    Refused(String),
}

/// Mailboxes that are to be written. Rights are checked by the caller.
pub struct Export {
    /// Where they are.
    pub stores: Stores,
    /// Each with what its folder is called: an address.
    pub mailboxes: Vec<(MailboxId, String)>,
    /// How mail is written.
    pub format: Format,
    /// How the files are packed.
    pub packing: Packing,
    /// In seconds since the Unix epoch.
    pub now: i64,
}

impl Export {
    /// Most messages of a ZIP file with one file for each: their list is held in memory until its end.
    pub const MAX_FILES: u64 = 500_000;

    /// Whether there are more than [`Self::MAX_FILES`]. It also shows that the stores answer, while that can still be said.
    pub async fn is_too_large(&self) -> Result<bool, StoreError> {
        let mut messages = 0;
        for (id, _) in &self.mailboxes {
            let folders = mailbox::mail_folders(&self.stores, *id).await?.unwrap_or_default();
            messages += folders.iter().map(|folder| u64::from(folder.exists)).sum::<u64>();
        }
        Ok((self.format, self.packing) == (Format::Maildir, Packing::Zip)
            && messages > Self::MAX_FILES)
    }

    /// Works as fast as the bytes are taken, and ends when nobody takes them. After an error the stream has no end that a reader accepts.
    pub fn begin(self) -> mpsc::Receiver<io::Result<Bytes>> {
        let (sender, receiver) = mpsc::channel(2);
        tokio::spawn(async move {
            if let Err(why) = self.write(Sink::new(self.packing, sender.clone())).await
                && sender.send(Err(io::Error::other(why.to_string()))).await.is_ok()
            {
                tracing::warn!(%why, "an export broke off");
            }
        });
        receiver
    }

    async fn write(&self, mut sink: Sink) -> Result<(), Stop> {
        let (mut written, mut names) = (Written::default(), Names::default());
        for (id, name) in &self.mailboxes {
            let top = names.level("", name);
            mailbox::write(self, *id, &top, &mut sink, &mut written).await?;
            written.mailboxes += 1;
        }
        Ok(sink.end(written).await?)
    }
}
