//! A calendar or address book as a particular user sees it.

use bytes::Bytes;
use posthouse_directory::{Access, AccountId};
use posthouse_groupware::{Calendar, sharing};
use posthouse_store::{Facts, FolderId, FolderUse, MailboxId, Object, ObjectFolder, ObjectKind};
use uuid::Uuid;

use crate::Fault;

/// The slug of a shared folder is this prefix followed by the folder ID.
pub const SHARED: &str = "shared-";

/// The summary that other users see for a private event.
const BUSY: &str = "Busy";

/// A folder, together with one viewer's access to it.
#[derive(Clone, Debug)]
pub struct Place {
    pub owner: AccountId,
    /// The user in whose home the folder appears.
    pub viewer: Uuid,
    /// The last segment of the folder's path for this viewer.
    pub slug: String,
    /// The folder's record in the store.
    pub folder: ObjectFolder,
    /// The granted access, or `None` if the viewer is the owner.
    pub access: Option<Access>,
    /// Whether the viewer may send on behalf of the owner.
    pub may_send: bool,
    /// Whether the viewer may read private events.
    pub sees_all: bool,
    pub others: Vec<FolderId>,
    /// For free/busy access, the key with which resource names are hashed.
    pub veil: Option<[u8; 32]>,
    /// For free/busy access, the owner's addresses. Events that the owner has declined count as
    /// free.
    pub(crate) addresses: Vec<String>,
}

impl Place {
    /// Returns the owner's view of `folder`. `all` lists all of the owner's folders.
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

    /// Returns the suffix of ETags and sync tokens for the viewer's access level. Clients therefore
    /// fetch everything again when their access changes.
    pub fn mark(&self) -> &'static str {
        match self.access {
            None => "",
            Some(Access::Busy) => "-b",
            Some(Access::Read) => "-r",
            Some(Access::Write) => "-w",
            Some(Access::Own) => "-o",
        }
    }

    /// Returns the resource name that the viewer sees. Most clients derive names from UIDs, and
    /// some derive UIDs from titles.
    pub fn name_of(&self, name: &str) -> String {
        let Some(veil) = &self.veil else { return name.to_owned() };
        let hash = blake3::keyed_hash(veil, name.as_bytes()).to_hex();
        format!("{}.ics", hash.get(..32).unwrap_or_default())
    }

    /// Returns whether an object is listed for the viewer.
    pub fn shows(&self, object: &Object) -> bool {
        let Facts { kind, flags, .. } = &object.row.facts;
        let takes_time = flags & (Facts::TRANSPARENT | Facts::OVER) == 0;
        self.veil.is_none() || *kind == ObjectKind::Event && takes_time
    }

    /// Returns the content of an object, redacted for the viewer.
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

    /// Returns the mailbox that contains the folder.
    pub fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.0)
    }

    /// Returns the current sync token of the folder.
    pub fn token(&self) -> String {
        format!("{}{}", self.token_start(), self.folder.modseq)
    }

    /// Returns the prefix that all sync tokens of this view share.
    pub fn token_start(&self) -> String {
        format!("urn:posthouse:sync:{}-{}{}-", self.folder.id.0, self.folder.validity, self.mark())
    }

    pub fn is_cards(&self) -> bool {
        self.folder.purpose == FolderUse::Contacts
    }

    /// Returns whether the viewer has at least this access.
    pub fn allows(&self, access: Access) -> bool {
        self.access.is_none_or(|own| own >= access)
    }

    /// Returns whether an object is private and the viewer may not read it.
    pub fn hides(&self, object: &Object) -> bool {
        !self.sees_all && object.row.facts.flags & Facts::PRIVATE != 0
    }

    /// Rejects changes to a redacted object, whose content the viewer would overwrite without
    /// seeing it.
    pub fn check_change(&self, object: &Object) -> Result<(), Fault> {
        if self.hides(object) { Err(Fault::Private(object.row.name.clone())) } else { Ok(()) }
    }
}
