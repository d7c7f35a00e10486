//! A calendar or an address book as somebody sees it.

use bytes::Bytes;
use posthouse_directory::{Access, AccountId};
use posthouse_groupware::{Calendar, sharing};
use posthouse_store::{Facts, FolderId, FolderUse, MailboxId, Object, ObjectFolder, ObjectKind};
use uuid::Uuid;

use crate::Fault;

/// Paths of shared folders begin so; the folder's number follows.
pub const SHARED: &str = "shared-";

/// What others see of a private event.
const BUSY: &str = "Busy";

/// A folder as somebody sees it.
#[derive(Clone, Debug)]
pub struct Place {
    /// Whose it is.
    pub owner: AccountId,
    /// In whose home it is seen.
    pub viewer: Uuid,
    /// Last part of its path for this viewer.
    pub slug: String,
    /// What the store says of it.
    pub folder: ObjectFolder,
    /// `None`: it is the viewer's own.
    pub access: Option<Access>,
    /// The viewer writes in the owner's name.
    pub may_send: bool,
    /// The viewer sees private events.
    pub sees_all: bool,
    /// The owner's other calendars.
    pub others: Vec<FolderId>,
    /// Makes the names of events for whoever may only see when they are.
    pub veil: Option<[u8; 32]>,
    /// For the same viewer, the addresses of the owner: what that one has declined takes no time.
    pub(crate) addresses: Vec<String>,
}

impl Place {
    /// A folder as its owner sees it, who has all of these.
    pub fn own(owner: AccountId, folder: &ObjectFolder, all: &[ObjectFolder]) -> Self {
        let is_other =
            |one: &&ObjectFolder| one.purpose == FolderUse::Calendar && one.id != folder.id;
        Self {
            owner,
            viewer: owner.0,
            slug: folder.slug.clone(),
            folder: folder.clone(),
            access: None,
            may_send: true,
            sees_all: true,
            others: all.iter().filter(is_other).map(|one| one.id).collect(),
            veil: None,
            addresses: Vec::new(),
        }
    }

    /// Tells what one viewer gets from what another one does, or the same one with other rights: programs fetch it anew then.
    pub fn mark(&self) -> &'static str {
        match self.access {
            None => "",
            Some(Access::Busy) => "-b",
            Some(Access::Read) => "-r",
            Some(Access::Write) => "-w",
            Some(Access::Own) => "-o",
        }
    }

    /// The name that the viewer knows an object by. Most programs make names of UIDs, and some make those of titles.
    pub fn name_of(&self, name: &str) -> String {
        let Some(veil) = &self.veil else { return name.to_owned() };
        let hash = blake3::keyed_hash(veil, name.as_bytes()).to_hex();
        format!("{}.ics", hash.get(..32).unwrap_or_default())
    }

    /// Whether the viewer knows of an object.
    pub fn shows(&self, object: &Object) -> bool {
        let Facts { kind, flags, .. } = &object.row.facts;
        let takes_time = flags & (Facts::TRANSPARENT | Facts::OVER) == 0;
        self.veil.is_none() || *kind == ObjectKind::Event && takes_time
    }

    /// The text of an object as the viewer may see it.
    pub fn seen(&self, object: &Object) -> Bytes {
        let (text, flags) = (object.content.clone().unwrap_or_default(), object.row.facts.flags);
        let is_hidden = self.hides(object);
        let is_same = self.veil.is_none() && !is_hidden && flags & Facts::ALARM == 0;
        if self.access.is_none() || self.is_cards() || is_same {
            return text;
        }
        let Ok(calendar) = Calendar::parse(&text) else { return Bytes::new() };
        let name = self.name_of(&object.row.name);
        match self.veil {
            Some(_) => {
                let calendar = sharing::free_if_declined(&calendar, &self.addresses);
                sharing::only_times(&calendar, BUSY, name.trim_end_matches(".ics"))
            }
            None if is_hidden => sharing::redacted(&calendar, BUSY),
            None => sharing::without_alarms(&calendar),
        }
        .into()
    }

    /// Where it is.
    pub fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.0)
    }

    /// The state of the folder, for whoever wants to know what changed since.
    pub fn token(&self) -> String {
        format!("{}{}", self.token_start(), self.folder.modseq)
    }

    /// What all of its states begin with.
    pub fn token_start(&self) -> String {
        format!("urn:posthouse:sync:{}-{}{}-", self.folder.id.0, self.folder.validity, self.mark())
    }

    /// Whether it is an address book.
    pub fn is_cards(&self) -> bool {
        self.folder.purpose == FolderUse::Contacts
    }

    /// Whether the viewer may do so much.
    pub fn allows(&self, access: Access) -> bool {
        self.access.is_none_or(|own| own >= access)
    }

    /// Whether an object is private, and somebody else's.
    pub fn hides(&self, object: &Object) -> bool {
        !self.sees_all && object.row.facts.flags & Facts::PRIVATE != 0
    }

    /// Refuses to change such a one: whoever cannot see it would change it blindly.
    pub fn check_change(&self, object: &Object) -> Result<(), Fault> {
        if self.hides(object) { Err(Fault::Private(object.row.name.clone())) } else { Ok(()) }
    }
}
