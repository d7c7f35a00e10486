//! Reads Outlook's PST and OST files (MS-PST), and converts their items to MIME, iCalendar and
//! vCard. See decision 55.
//!
//! [`PstFile::open`] finds the folders, [`PstFile::list`] describes the items of one, and
//! [`PstFile::read`] converts an item. The results depend only on the file and the [`TargetUser`].
//! Damage affects only the items that it touches, and every loss is returned as a [`Remark`].
#![forbid(unsafe_code)]
// The reader shares some definitions with the writer in `testing`, which exports them.
#![cfg_attr(not(feature = "testing"), allow(unused, unreachable_pub))]

mod address;
mod code_page;
mod convert;
mod cursor;
mod file;
mod folders;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod item;
mod listing;
mod ltp;
mod named_properties;
mod ndb;
mod properties;
mod tags;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use address::{AddressResolver, TargetUser};
pub use convert::MailState;
pub use file::PstFile;
pub use folders::{Folder, SpecialUse};
pub use item::ItemKind;
pub use listing::{Entry, FolderListing, ItemLocation};
pub use ndb::ReadAt;

/// The maximum amount of data in one item, including its attachments, in bytes.
const MAX_ITEM_SIZE: usize = 256 << 20;

/// The reason why a file or an item cannot be read. It contains no user's text.
#[derive(Debug, thiserror::Error)]
pub enum PstError {
    #[error("the file is not a PST or OST file")]
    NotPst,
    #[error("the file has the unknown format version {0}")]
    UnknownVersion(u16),
    #[error("the file uses the unknown encryption method {0}")]
    UnknownEncryption(u8),
    #[error("the file is encrypted with Windows Information Protection: export it without that")]
    Protected,
    #[error("{0} is damaged: repair the file with Outlook's scanpst")]
    Damaged(&'static str),
    #[error("the item is larger than {} MB", MAX_ITEM_SIZE >> 20)]
    ItemTooLarge,
    #[error("the file refers to far more data than it contains: repair it with Outlook's scanpst")]
    TooMuchData,
    #[error("the file cannot be read: {0}")]
    Io(#[from] std::io::Error),
    #[error("the item cannot be converted: {0}")]
    Appointment(#[from] posthouse_exchange::appointment::AppointmentError),
    #[error("the item cannot be converted: {0}")]
    Object(#[from] posthouse_exchange::merge::MergeError),
}

type Result<T> = std::result::Result<T, PstError>;

/// Something that was changed or left behind, described for an administrator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// The item or folder that is affected.
    pub subject: String,
    pub reason: String,
}

impl Remark {
    fn new(subject: impl Into<String>, reason: impl ToString) -> Self {
        Self { subject: subject.into(), reason: reason.to_string() }
    }
}
