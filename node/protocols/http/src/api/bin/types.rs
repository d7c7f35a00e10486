//! What is asked and answered about bins and trails. Times are milliseconds since the Unix epoch.

use posthouse_store::{Action, BinFolder, FolderUse, Origin, Taken, Trace};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

const fn default_limit() -> u32 {
    100
}

/// Which items of a bin.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct BinQuery {
    /// Only those with this in subject, sender or Message-ID, or in the text of an event or a contact; without case.
    #[serde(default)]
    pub(super) search: String,
    /// Only from the folder with this name or title, and from deleted ones below it.
    pub(super) folder: Option<String>,
    /// Only what was deleted then or later.
    pub(super) since: Option<u64>,
    /// Also drafts that newer ones have replaced, and events or contacts that are in another folder now.
    #[serde(default)]
    pub(super) replaced: bool,
    /// `next` of the page before.
    pub(super) after: Option<String>,
    /// At most so many, up to 1000.
    #[serde(default = "default_limit")]
    pub(super) limit: u32,
}

/// What a folder has.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BinKind {
    /// Messages.
    Mail,
    /// Events.
    Calendar,
    /// Tasks.
    Tasks,
    /// Notes.
    Notes,
    /// Contacts.
    Contacts,
}

/// The folder that something was deleted from.
#[derive(Serialize, ToSchema)]
pub(crate) struct BinOrigin {
    /// For `folder` in a search or a recovery.
    name: String,
    /// What people call it.
    title: String,
    /// What it has.
    kind: BinKind,
    /// It was deleted itself, and is made anew when something comes back.
    gone: bool,
}

impl From<Origin> for BinOrigin {
    fn from(Origin { name, title, purpose, is_gone }: Origin) -> Self {
        let kind = match purpose {
            FolderUse::Calendar => BinKind::Calendar,
            FolderUse::Tasks => BinKind::Tasks,
            FolderUse::Notes => BinKind::Notes,
            FolderUse::Contacts => BinKind::Contacts,
            _ => BinKind::Mail,
        };
        Self { name, title, kind, gone: is_gone }
    }
}

/// Something that was deleted.
#[derive(Serialize, ToSchema)]
pub(crate) struct BinItem {
    /// For `items` in a recovery.
    pub(super) id: String,
    /// Where it was.
    pub(super) folder: BinOrigin,
    /// Subject of a message, title of an event, name of a contact.
    pub(super) subject: String,
    /// Of a message.
    pub(super) sender: String,
    /// Of a message.
    pub(super) message_id: String,
    /// When a message came, or an object was stored last.
    pub(super) received: u64,
    /// In bytes.
    pub(super) size: u32,
    /// When it was deleted.
    pub(super) deleted: u64,
    /// By whom: an address, or what the server did by itself.
    pub(super) deleted_by: String,
    /// When its time is over.
    pub(super) until: u64,
    /// There is something newer in its place.
    pub(super) replaced: bool,
}

/// A page of a bin, what was deleted last first.
#[derive(Serialize, ToSchema)]
pub(crate) struct BinItemList {
    /// A search may give few or none and still go on.
    pub(super) items: Vec<BinItem>,
    /// There may be more: ask with this as `after`.
    pub(super) next: Option<String>,
    /// For how many days things are kept; 0: not at all.
    pub(super) days: u32,
}

/// What a bin has of one folder.
#[derive(Serialize, ToSchema)]
pub(crate) struct BinFolderView {
    /// The folder.
    folder: BinOrigin,
    /// How many items.
    items: u64,
    /// Their size.
    bytes: u64,
    /// When the last one was deleted.
    deleted: u64,
}

impl From<BinFolder> for BinFolderView {
    fn from(BinFolder { from, items, bytes, deleted }: BinFolder) -> Self {
        Self { folder: from.into(), items, bytes, deleted: deleted.0 }
    }
}

/// The folders that a bin has something of, by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct BinFolderList {
    /// The folders.
    pub(super) items: Vec<BinFolderView>,
    /// For how many days things are kept; 0: not at all.
    pub(super) days: u32,
}

/// Which items: those of which all that is given is true. One of `items`, `folder`, `since` and `all` is needed.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BinChoice {
    /// These ids, up to 1000. What is in the bin no more is passed over.
    pub(super) items: Option<Vec<String>>,
    /// From the folder with this name or title, and from deleted ones below it.
    pub(super) folder: Option<String>,
    /// Deleted then or later.
    pub(super) since: Option<u64>,
    /// Everything.
    #[serde(default)]
    pub(super) all: bool,
    /// For a recovery: not where they were. Messages go into the folder of this name, which is made if need be; events and contacts
    /// into the calendar or address book with this title, if there is one.
    pub(super) to: Option<String>,
}

/// What has left a bin.
#[derive(Serialize, ToSchema)]
pub(crate) struct BinOutcome {
    /// How many items.
    items: u64,
    /// The folders that they are in now, up to 20.
    folders: Vec<String>,
    /// Events or contacts that stay in the bin: their folder has another version by now. They can go `to` another one.
    in_the_way: u64,
    /// There are too many for one request: send the same again.
    more: bool,
}

impl From<Taken> for BinOutcome {
    fn from(Taken { items, folders, in_the_way, more, .. }: Taken) -> Self {
        Self { items, folders, in_the_way, more }
    }
}

/// Which lines of a trail.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct TrailQuery {
    /// Only those with this in subject, sender, Message-ID, folders, who or client; without case.
    #[serde(default)]
    pub(super) search: String,
    /// Only from then on.
    pub(super) since: Option<u64>,
    /// `next` of the page before.
    pub(super) after: Option<u64>,
    /// At most so many, up to 1000.
    #[serde(default = "default_limit")]
    pub(super) limit: u32,
}

/// What was done.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TrailAction {
    /// A message went to another folder.
    Moved,
    /// A message was deleted.
    Deleted,
    /// A draft was deleted for a newer one, or when it was sent.
    Replaced,
    /// A message came back from the bin.
    Recovered,
    /// A folder got another name or place.
    FolderMoved,
    /// A folder, a calendar or an address book was deleted.
    FolderDeleted,
    /// Items of a folder were erased from the bin.
    Erased,
}

/// Who moved or deleted something.
#[derive(Serialize, ToSchema)]
pub(crate) struct TrailLine {
    /// When.
    at: u64,
    /// An address, or what the server did by itself.
    who: String,
    /// `IMAP`, `POP3`, `DAV`, `JMAP` or `API`; empty for the server.
    protocol: String,
    /// What the program calls itself, if it does.
    program: String,
    /// Where it was in the network.
    address: String,
    /// What.
    action: TrailAction,
    /// From which folder.
    from: String,
    /// To which one.
    to: Option<String>,
    /// How many items: 1 for a message.
    items: u64,
    /// Of a message.
    subject: String,
    /// Of a message.
    sender: String,
    /// Of a message.
    message_id: String,
}

impl From<Trace> for TrailLine {
    fn from(Trace { at, by, action, from, to, message, items }: Trace) -> Self {
        let message = message.unwrap_or_default();
        Self {
            at: at.0,
            who: by.name,
            protocol: by.protocol,
            program: by.program,
            address: by.address,
            action: match action {
                Action::Moved => TrailAction::Moved,
                Action::Deleted => TrailAction::Deleted,
                Action::Replaced => TrailAction::Replaced,
                Action::Recovered => TrailAction::Recovered,
                Action::FolderMoved => TrailAction::FolderMoved,
                Action::FolderDeleted => TrailAction::FolderDeleted,
                Action::Erased => TrailAction::Erased,
            },
            from,
            to,
            items,
            subject: message.subject,
            sender: message.sender,
            message_id: message.message_id,
        }
    }
}

/// Lines of the last 30 days, the last one first.
#[derive(Serialize, ToSchema)]
pub(crate) struct TrailList {
    /// The lines.
    pub(super) items: Vec<TrailLine>,
    /// There are more: ask with this as `after`.
    pub(super) next: Option<u64>,
}
