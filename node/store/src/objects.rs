//! Events, tasks, notes and contacts. They are stored in folders of their own kinds, which mail
//! clients do not see. An object is an item with a name and with [`ObjectMetadata`] that the caller
//! derives when storing it. Its bytes are stored unchanged, and each version is a new item.

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_mime::{ObjectKind, ObjectMetadata};
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, DeliveryId, Envelope, FolderId, FolderUse, MailboxId, Message, ModSeq,
    RelayRecipient, Uid,
};

/// Identifies an object. The id is never reused in a cluster, and it survives updates and moves
/// within the mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectId(pub u64);

/// Identifies a device that synchronises a mailbox and must not receive its own changes back, as in
/// ActiveSync. The protocol assigns the id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceId(pub u64);

/// A calendar, task list, address book or notebook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectFolder {
    pub id: FolderId,
    /// The kind of objects in the folder.
    pub purpose: FolderUse,
    /// The last segment of the folder's path, which is independent of its display name.
    pub slug: String,
    /// A value from a counter of the mailbox, which differs for a re-created folder.
    pub validity: u32,
    /// The highest modseq of any change to the folder's objects or properties.
    pub modseq: ModSeq,
    /// Tombstones up to this modseq have been pruned.
    pub horizon: ModSeq,
    /// The number of objects.
    pub exists: u32,
    /// The total size of the objects in bytes.
    pub size: u64,
    /// The shared properties and those of the requested viewer.
    pub properties: Vec<Property>,
}

impl ObjectFolder {
    /// Returns the viewer's own value of a property, or else the shared value.
    pub fn property(&self, name: &str) -> Option<&str> {
        let named = |viewer: bool| {
            let fits = |one: &&Property| one.name == name && one.viewer.is_some() == viewer;
            self.properties.iter().find(fits)
        };
        named(true).or_else(|| named(false))?.value.as_deref()
    }

    /// Returns whether the server generates the folder's objects, so that no user may change them.
    pub fn is_managed(&self) -> bool {
        self.property(Property::MANAGED).is_some()
    }

    /// Returns whether this is a calendar in which users keep their own events.
    pub fn is_ordinary_calendar(&self) -> bool {
        self.purpose == FolderUse::Calendar && !self.is_managed()
    }

    /// Returns the iCalendar component types that the folder accepts. The list is empty for an
    /// address book.
    pub fn components(&self) -> Vec<&str> {
        match (self.property(Property::COMPONENTS), self.purpose) {
            (Some(listed), _) => listed.split(',').collect(),
            (None, FolderUse::Calendar) => vec!["VEVENT"],
            (None, FolderUse::Tasks) => vec!["VTODO"],
            (None, FolderUse::Notes) => vec!["VJOURNAL"],
            _ => Vec::new(),
        }
    }

    /// Returns whether the folder accepts objects of this kind.
    pub fn accepts(&self, kind: ObjectKind) -> bool {
        let component = match kind {
            ObjectKind::Event => "VEVENT",
            ObjectKind::Task => "VTODO",
            ObjectKind::Note => "VJOURNAL",
            ObjectKind::Contact | ObjectKind::Group => {
                return self.purpose == FolderUse::Contacts;
            }
        };
        self.components().contains(&component)
    }
}

/// A property of a folder, such as its display name or colour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Property {
    /// The user to whom the value applies, or `None` for a shared value.
    pub viewer: Option<MailboxId>,
    pub name: String,
    /// The value. `None` removes the property.
    pub value: Option<String>,
}

impl Property {
    /// The display name of the folder.
    pub const NAME: &str = "name";
    /// The comma-separated component types that a calendar accepts.
    pub const COMPONENTS: &str = "components";
    /// The kind of a calendar whose events the server generates. Clients cannot set it.
    pub const MANAGED: &str = "managed";
    /// The maximum number of properties per folder.
    pub const MAX: usize = 2000;
    /// The maximum combined length of a name and its value.
    pub const MAX_BYTES: usize = 64 << 10;
}

/// The database row of an object, or the tombstone of a deleted one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectRow {
    pub id: ObjectId,
    /// The last segment of the object's path.
    pub name: String,
    /// The UID of the item that holds the current version, or 0 for a tombstone.
    pub uid: Uid,
    pub facts: ObjectMetadata,
    /// The modseq at which the object was created.
    pub created: ModSeq,
    /// The modseq of the last change.
    pub modseq: ModSeq,
    /// The modseq of the last change that is relevant to attendees, used as the schedule tag
    /// (RFC 6638 §3.2.10).
    pub schedule: ModSeq,
    /// The device that created the object in this folder, if known.
    pub created_by: Option<DeviceId>,
    /// The device that made the last change, if known.
    pub changed_by: Option<DeviceId>,
}

/// An object with the metadata of its current version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    pub row: ObjectRow,
    pub body: BodyHash,
    /// The size in bytes.
    pub size: u32,
    /// The time at which this version was stored.
    pub changed: Timestamp,
    /// The content, if requested.
    pub content: Option<Bytes>,
}

/// Selects objects in a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectSelector {
    All,
    /// The objects with these names, at most [`ObjectSelector::MAX_KEYS`]. Unknown names are
    /// omitted.
    Names(Vec<String>),
    /// The object with this UID.
    Uid(String),
    /// The objects that may have an occurrence in the range, given in seconds since the Unix epoch.
    TimeRange {
        /// The inclusive start.
        from: i64,
        /// The exclusive end.
        to: i64,
    },
    /// The objects with these ids, at most [`ObjectSelector::MAX_KEYS`]. Ids that are not in the
    /// folder are omitted.
    Ids(Vec<ObjectId>),
    /// The tombstones of objects that were deleted or moved away after a modseq. A moved object
    /// leaves a tombstone with a different id and the same `created`.
    DeletedSince(ModSeq),
    /// The earlier versions of an object that are still kept, oldest first and in one page. The name
    /// and the time range are those of the current version.
    Versions {
        id: ObjectId,
        /// Selects only the version with this modseq, as a request for content must.
        modseq: Option<ModSeq>,
    },
}

/// Returns the last path segment that a removed user's calendar or address book has in the mailbox
/// to which it is transferred.
pub fn transferred_slug(folder: u64) -> String {
    format!("of-{folder}")
}

impl ObjectSelector {
    /// The maximum number of names or ids in one request.
    pub const MAX_KEYS: usize = 1000;
}

/// A condition that must hold for a change to be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Precondition {
    None,
    /// No object with the name exists.
    NotExists,
    /// The object's content has this hash.
    Body(BodyHash),
    /// The folder has not changed since this modseq.
    Folder(ModSeq),
}

/// A message, such as an invitation, that is spooled atomically with a change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OutgoingMessage {
    /// The id by which the message is deduplicated.
    pub delivery: DeliveryId,
    pub envelope: Envelope,
    pub recipients: Vec<RelayRecipient>,
    pub message: Message,
}

impl OutgoingMessage {
    /// Creates a message from a local user or a room that requests a DSN only on failure. The id
    /// must be unique.
    pub fn new(id: u128, from: &str, to: &[String], message: Vec<u8>) -> Self {
        let recipients = to.iter().map(|address| RelayRecipient::new(address.clone(), None, 2));
        let envelope = Envelope {
            sender: from.to_owned(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: !from.is_ascii() || to.iter().any(|to| !to.is_ascii()),
        };
        let (recipients, message) = (recipients.collect(), Message(message.into()));
        Self { delivery: DeliveryId(id), envelope, recipients, message }
    }
}

/// The operations of [`crate::Request::ChangeObjects`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ObjectChange {
    /// Creates a folder and returns it in [`crate::Response::ObjectFolders`].
    CreateFolder {
        /// The kind of folder, which must not be a mail use.
        purpose: FolderUse,
        /// The last segment of the folder's path.
        slug: String,
        properties: Vec<Property>,
    },
    /// Sets or removes properties of a folder.
    SetProperties {
        folder: FolderId,
        /// The properties to change. All others are kept.
        properties: Vec<Property>,
    },
    /// Deletes a folder.
    DiscardFolder { folder: FolderId },
    /// Stores an object. Refused if another object in the folder has the same UID. Returns
    /// [`crate::Response::Stored`].
    Put {
        folder: FolderId,
        name: String,
        object: Message,
        facts: ObjectMetadata,
        /// The change is not relevant to attendees.
        keep_schedule_tag: bool,
        /// The device that already has exactly this content.
        by: Option<DeviceId>,
        precondition: Precondition,
        /// The messages to send with the change.
        mail: Vec<OutgoingMessage>,
    },
    /// Deletes an object.
    Remove {
        folder: FolderId,
        name: String,
        precondition: Precondition,
        /// The messages to send with the change.
        mail: Vec<OutgoingMessage>,
    },
    /// Moves an object to another folder of the mailbox, or renames it. Returns
    /// [`crate::Response::Stored`].
    Move {
        /// The source folder.
        folder: FolderId,
        name: String,
        /// The target folder.
        to: FolderId,
        new_name: String,
        /// Whether an existing object with the new name is replaced.
        replace: bool,
        precondition: Precondition,
    },
    /// Like [`Self::Put`], but keeps the replaced version for [`ObjectSelector::Versions`].
    PutVersion {
        folder: FolderId,
        name: String,
        object: Message,
        facts: ObjectMetadata,
        keep_schedule_tag: bool,
        by: Option<DeviceId>,
        precondition: Precondition,
        mail: Vec<OutgoingMessage>,
    },
}

impl FolderUse {
    /// Returns whether folders with this use hold mail.
    pub fn is_mail(self) -> bool {
        !self.is_hidden()
            && !matches!(self, Self::Calendar | Self::Tasks | Self::Contacts | Self::Notes)
    }

    /// Returns whether folders with this use are hidden from all protocols and exempt from the
    /// quota.
    pub fn is_hidden(self) -> bool {
        matches!(self, Self::Recovery | Self::Quarantine)
    }
}
