//! Events, tasks, notes and contacts. They lie in folders of their own kinds, which mail programs do not see. An object is an item with a
//! name and with [`Facts`], found out by whoever stores it; its bytes stay as they came. Each version is a new item.

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_mime::{Facts, ObjectKind};
use serde::{Deserialize, Serialize};

use crate::{
    BodyHash, DeliveryId, Envelope, FolderId, FolderUse, MailboxId, Message, ModSeq,
    RelayRecipient, Uid,
};

/// An object of a mailbox. Never used twice in a cluster; stays when the object changes, or moves within its mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectId(pub u64);

/// A device that keeps a copy of a mailbox and must not be sent what it has sent itself, as with ActiveSync. Its protocol numbers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceId(pub u64);

/// A calendar, a list of tasks, an address book or a notebook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectFolder {
    /// Its id.
    pub id: FolderId,
    /// What is in it.
    pub purpose: FolderUse,
    /// Last part of its path. Stays whatever people call it.
    pub slug: String,
    /// From a counter of the mailbox: a folder that was made anew has another one.
    pub validity: u32,
    /// Highest modification sequence of anything in it, and of its properties.
    pub modseq: ModSeq,
    /// What went up to here is forgotten.
    pub horizon: ModSeq,
    /// Number of objects.
    pub exists: u32,
    /// Sum of their sizes in bytes.
    pub size: u64,
    /// Those for everybody, and those for the viewer who was named.
    pub properties: Vec<Property>,
}

impl ObjectFolder {
    /// Value of a property for everybody, or the viewer's own one.
    pub fn property(&self, name: &str) -> Option<&str> {
        let named = |viewer: bool| {
            let fits = |one: &&Property| one.name == name && one.viewer.is_some() == viewer;
            self.properties.iter().find(fits)
        };
        named(true).or_else(|| named(false))?.value.as_deref()
    }

    /// Components that a calendar takes, as iCalendar calls them. None in an address book.
    pub fn components(&self) -> Vec<&str> {
        match (self.property(Property::COMPONENTS), self.purpose) {
            (Some(listed), _) => listed.split(',').collect(),
            (None, FolderUse::Calendar) => vec!["VEVENT"],
            (None, FolderUse::Tasks) => vec!["VTODO"],
            (None, FolderUse::Notes) => vec!["VJOURNAL"],
            _ => Vec::new(),
        }
    }

    /// Whether it is for such objects.
    pub fn takes(&self, kind: ObjectKind) -> bool {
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

/// Something that is said of a folder: its name, its colour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Property {
    /// For whom alone; `None`: for everybody.
    pub viewer: Option<MailboxId>,
    /// What.
    pub name: String,
    /// `None` takes it away.
    pub value: Option<String>,
}

impl Property {
    /// What people call the folder.
    pub const NAME: &str = "name";
    /// Which components a calendar takes, with commas between them.
    pub const COMPONENTS: &str = "components";
    /// Most properties of one folder.
    pub const MAX: usize = 2000;
    /// Longest name and value in bytes.
    pub const MAX_BYTES: usize = 64 << 10;
}

/// An object as the database has it, or what is left of a removed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectRow {
    /// Its id.
    pub id: ObjectId,
    /// Last part of its path.
    pub name: String,
    /// The item that is its present version; 0: it was removed.
    pub uid: Uid,
    /// What is known of it.
    pub facts: Facts,
    /// When it was made.
    pub born: ModSeq,
    /// When it changed last.
    pub modseq: ModSeq,
    /// When something changed that guests have to know (RFC 6638 §3.2.10).
    pub schedule: ModSeq,
    /// The device that has put it into this folder, if one said so.
    pub made_by: Option<DeviceId>,
    /// The device that the last change came from, if one said so.
    pub changed_by: Option<DeviceId>,
}

/// An object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The row of the database.
    pub row: ObjectRow,
    /// Its bytes.
    pub body: BodyHash,
    /// Their number.
    pub size: u32,
    /// When it was stored.
    pub changed: Timestamp,
    /// The bytes themselves, if asked for.
    pub content: Option<Bytes>,
}

/// Which objects of a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Which {
    /// All.
    All,
    /// Those with these names; [`Which::MAX`] at most. What is not there is left out.
    Names(Vec<String>),
    /// The one with this UID.
    Ident(String),
    /// Those that may take place from `from` up to `to`, in seconds since the Unix epoch.
    Span {
        /// Beginning.
        from: i64,
        /// End; does not belong to it.
        to: i64,
    },
    /// Level 11. Those with these ids; [`Which::MAX`] at most. What is not in the folder is left out.
    Ids(Vec<ObjectId>),
    /// Level 11. What is left of those that were removed, or moved away, after a modseq: their rows alone. One that was moved has left
    /// a row with another id and the same `born`.
    Gone(ModSeq),
}

/// Last part of the path by which an heir has a calendar or an address book of somebody who left.
pub fn inherited(folder: u64) -> String {
    format!("of-{folder}")
}

impl Which {
    /// Most names at once.
    pub const MAX: usize = 1000;
}

/// What must be true for a change to be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Only {
    /// Nothing.
    Always,
    /// There is no object of that name.
    New,
    /// These are its bytes.
    Body(BodyHash),
    /// Nothing in the folder has changed since.
    Folder(ModSeq),
}

/// A message that goes out with a change, or not at all: an invitation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outgoing {
    /// Takes effect once.
    pub delivery: DeliveryId,
    /// Envelope.
    pub envelope: Envelope,
    /// Who gets it.
    pub recipients: Vec<RelayRecipient>,
    /// The message.
    pub message: Message,
}

impl Outgoing {
    /// A message of one of our users, or of a room, that nobody has to be told of if it arrives. The id must be one that no other
    /// message has.
    pub fn new(id: u128, from: &str, to: &[String], message: Vec<u8>) -> Self {
        let recipients = to.iter().map(|address| RelayRecipient {
            address: address.clone(),
            original: None,
            notify: 2,
        });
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

/// What [`crate::Request::ChangeObjects`] does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ObjectChange {
    /// Makes a folder → [`crate::Response::ObjectFolders`] with that one.
    Make {
        /// What for; no kind of mail.
        purpose: FolderUse,
        /// Last part of its path.
        slug: String,
        /// What is said of it.
        properties: Vec<Property>,
    },
    /// Says something of a folder.
    Describe {
        /// Which.
        folder: FolderId,
        /// What is new; all others stay.
        properties: Vec<Property>,
    },
    /// Removes a folder.
    Discard {
        /// Which.
        folder: FolderId,
    },
    /// Stores an object → [`crate::Response::Stored`]. Refused if another object of the folder has its UID.
    Put {
        /// Where.
        folder: FolderId,
        /// Its name.
        name: String,
        /// Its bytes.
        object: Message,
        /// What is known of it.
        facts: Facts,
        /// Nothing changes that guests have to know.
        quiet: bool,
        /// The device that has these very bytes already.
        by: Option<DeviceId>,
        /// Condition.
        only: Only,
        /// Goes out with it.
        mail: Vec<Outgoing>,
    },
    /// Removes an object.
    Remove {
        /// Where.
        folder: FolderId,
        /// Its name.
        name: String,
        /// Condition.
        only: Only,
        /// Goes out with it.
        mail: Vec<Outgoing>,
    },
    /// Moves an object to another folder of the mailbox, or gives it another name → [`crate::Response::Stored`].
    Move {
        /// Where it is.
        folder: FolderId,
        /// Its name there.
        name: String,
        /// Where it goes.
        to: FolderId,
        /// Its name then.
        new_name: String,
        /// An object of that name goes.
        replace: bool,
        /// Condition.
        only: Only,
    },
}

impl FolderUse {
    /// Whether a folder for this is one of mail.
    pub fn is_mail(self) -> bool {
        !matches!(self, Self::Calendar | Self::Tasks | Self::Contacts | Self::Notes | Self::Bin)
    }
}
