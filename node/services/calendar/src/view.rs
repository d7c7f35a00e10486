//! A calendar or address book as a particular user sees it.

use bytes::Bytes;
use posthouse_directory::{AccountId, MailboxAccess, ShareAccess};
use posthouse_groupware::{
    Calendar,
    sharing::{self, Excerpt},
};
use posthouse_store::{
    FolderId, FolderUse, MailboxId, Object, ObjectFolder, ObjectKind, ObjectMetadata,
};
use uuid::Uuid;

use crate::{CalendarError, ManagedKind};

/// The slug of a shared folder is this prefix followed by the folder ID.
pub const SHARED_PREFIX: &str = "shared-";

/// The summary that other users see for a private event.
const REDACTED_SUMMARY: &str = "Busy";

/// A folder, together with one viewer's access to it.
#[derive(Clone, Debug)]
pub struct CollectionView {
    pub owner: AccountId,
    /// The user in whose home the folder appears.
    pub viewer: Uuid,
    /// The last segment of the folder's path for this viewer.
    pub slug: String,
    /// The folder's record in the store.
    pub folder: ObjectFolder,
    /// The granted access, or `None` if the viewer is the owner.
    pub access: Option<ShareAccess>,
    /// Whether the viewer may send on behalf of the owner.
    pub may_send: bool,
    /// Whether the viewer may read private items.
    pub sees_private: bool,
    /// Whether `sees_private` comes from the owner's permission, and not from the access level.
    pub(crate) has_private_permission: bool,
    /// Whether this is the owner's default folder of its kind. Invitations arrive in the default
    /// calendar.
    pub is_default: bool,
    pub other_calendars: Vec<FolderId>,
    /// For free/busy access, the key with which resource names are hashed.
    pub masking_key: Option<[u8; 32]>,
    /// For free/busy access, what the viewer sees of each event.
    pub(crate) excerpt: Excerpt,
    /// For free/busy access, the owner's addresses. Events that the owner has declined count as
    /// free.
    pub(crate) owner_addresses: Vec<String>,
}

/// Returns whether the default calendar permission opens a folder. It applies only to the calendar
/// that the mailbox started with, so that deleting that calendar discloses no other.
pub(crate) fn is_open_by_default(opened: &MailboxAccess, folder: &ObjectFolder) -> bool {
    opened.reads_default_calendar() && folder.purpose == FolderUse::Calendar && folder.is_initial()
}

/// Returns the access to another account's folder that shares and the default calendar permission
/// grant. The birthday calendar discloses contacts, so only a share of its own opens it.
pub fn granted_access(opened: &MailboxAccess, folder: &ObjectFolder) -> Option<ShareAccess> {
    let is_birthdays = ManagedKind::of(folder) == Some(ManagedKind::Birthdays);
    if is_birthdays && !opened.has_explicit_share(folder.id.0) {
        return None;
    }
    opened.access(folder.id.0).max(is_open_by_default(opened, folder).then_some(ShareAccess::Read))
}

/// Returns whether `folder` is the one that the mailbox started with. If that calendar has been
/// deleted, invitations arrive in the first one that the store lists.
fn is_default(folder: &ObjectFolder, all: &[ObjectFolder]) -> bool {
    let calendars = all.iter().filter(|one| one.is_ordinary_calendar());
    let default_calendar = calendars.min_by_key(|one| !one.is_initial());
    folder.is_initial() || default_calendar.is_some_and(|one| one.id == folder.id)
}

impl CollectionView {
    /// Returns the owner's view of `folder`. `all` lists all of the owner's folders.
    pub fn for_owner(owner: AccountId, folder: &ObjectFolder, all: &[ObjectFolder]) -> Self {
        let is_other = |one: &&ObjectFolder| one.is_ordinary_calendar() && one.id != folder.id;
        Self {
            owner,
            viewer: owner.0,
            slug: folder.slug.clone(),
            folder: folder.clone(),
            access: None,
            may_send: true,
            sees_private: true,
            has_private_permission: false,
            is_default: is_default(folder, all),
            other_calendars: all.iter().filter(is_other).map(|one| one.id).collect(),
            masking_key: None,
            excerpt: Excerpt::Times,
            owner_addresses: Vec::new(),
        }
    }

    /// Returns the suffix of ETags and sync tokens for the viewer's access level. Clients therefore
    /// fetch everything again when their access changes.
    pub fn access_suffix(&self) -> String {
        let level = match self.access {
            None => "",
            Some(ShareAccess::Busy) => match self.excerpt {
                Excerpt::Times => "-b",
                Excerpt::Organizer => "-bo",
                Excerpt::Titles => "-bt",
                Excerpt::Descriptions => "-bd",
            },
            Some(ShareAccess::Read) => "-r",
            Some(ShareAccess::Write) if self.shares_alarms() => "-wa",
            Some(ShareAccess::Write) => "-w",
            Some(ShareAccess::Own) if self.shares_alarms() => "-oa",
            Some(ShareAccess::Own) => "-o",
        };
        format!("{level}{}", if self.shares_private() { "p" } else { "" })
    }

    /// Returns whether the owner permits the viewer to see private items. When this changes,
    /// clients must replace their copies.
    pub fn shares_private(&self) -> bool {
        self.has_private_permission && !self.is_address_book()
    }

    /// Returns whether private contacts do not exist for the viewer. Unlike a private event, a
    /// contact has nothing that could be shown in its place.
    pub fn hides_private_cards(&self) -> bool {
        self.is_address_book() && !self.sees_private
    }

    /// Returns a number below 8 that tells apart the views which omit objects, and is 0 for all
    /// others. Clients must read the folder again when it changes. They store it, so the values are
    /// fixed.
    pub fn filter_id(&self) -> u8 {
        match self.masking_key.map(|_| self.excerpt) {
            None => u8::from(self.hides_private_cards()),
            Some(Excerpt::Times) => 2,
            Some(Excerpt::Organizer) => 3,
            Some(Excerpt::Titles) => 4,
            Some(Excerpt::Descriptions) => 5,
        }
    }

    /// Returns the validity under which the viewer's clients cache the folder.
    pub fn sync_validity(&self) -> u32 {
        self.folder.validity ^ (u32::from(self.filter_id()) << 28)
    }

    /// Returns whether the viewer sees and sets the alarms, which always remind the owner.
    pub fn manages_alarms(&self) -> bool {
        self.may_send && self.allows(ShareAccess::Write)
    }

    /// Returns whether the viewer manages the alarms of another account. When this changes, clients
    /// must replace their copies, because saving one that lacks the alarms would remove them.
    pub fn shares_alarms(&self) -> bool {
        self.access.is_some() && self.manages_alarms() && !self.is_address_book()
    }

    /// Returns the resource name that the viewer sees. A viewer with free/busy access sees only a
    /// hash, because the name can reveal the event's title: most clients derive names from UIDs,
    /// and some derive UIDs from titles.
    pub fn visible_name(&self, name: &str) -> String {
        let Some(key) = &self.masking_key else { return name.to_owned() };
        let hash = blake3::keyed_hash(key, name.as_bytes()).to_hex();
        format!("{}.ics", hash.get(..32).unwrap_or_default())
    }

    /// Returns whether an object is listed for the viewer. A card that comes directly from the
    /// store must first pass [`crate::CalendarService::mark_private_cards`].
    pub fn is_visible(&self, object: &Object) -> bool {
        let ObjectMetadata { kind, flags, .. } = &object.row.facts;
        let is_busy = flags & (ObjectMetadata::TRANSPARENT | ObjectMetadata::CLOSED) == 0;
        let is_redacted = self.is_redacted(object);
        match self.masking_key {
            None => !(is_redacted && self.is_address_book()),
            Some(_) => {
                *kind == ObjectKind::Event && (is_busy || self.excerpt.has_titles() && !is_redacted)
            }
        }
    }

    /// Returns the content of an object, redacted for the viewer.
    pub fn visible_content(&self, object: &Object) -> Bytes {
        let (text, flags) = (object.content.clone().unwrap_or_default(), object.row.facts.flags);
        let is_hidden = self.is_redacted(object);
        let hides_alarms = flags & ObjectMetadata::ALARM != 0 && !self.manages_alarms();
        let is_same = self.masking_key.is_none() && !is_hidden && !hides_alarms;
        if self.access.is_none() || self.is_address_book() || is_same {
            return text;
        }
        let Ok(calendar) = Calendar::parse(&text) else { return Bytes::new() };
        let name = self.visible_name(&object.row.name);
        match self.masking_key {
            Some(_) => {
                let calendar = sharing::free_if_declined(&calendar, &self.owner_addresses);
                let uid = name.trim_end_matches(".ics");
                sharing::excerpt(&calendar, self.excerpt, REDACTED_SUMMARY, uid)
            }
            None if is_hidden => sharing::redact_private(&calendar, REDACTED_SUMMARY),
            None => sharing::without_alarms(&calendar),
        }
        .into()
    }

    /// Returns the mailbox that contains the folder.
    pub fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.0)
    }

    /// Returns the current sync token of the folder.
    pub fn sync_token(&self) -> String {
        format!("{}{}", self.sync_token_prefix(), self.folder.modseq)
    }

    /// Returns the prefix that all sync tokens of this view share.
    pub fn sync_token_prefix(&self) -> String {
        self.prefix_with(&self.personal_alarms_suffix())
    }

    /// Like [`Self::sync_token_prefix`], for a protocol that has no personal alarms.
    pub fn state_prefix(&self) -> String {
        self.prefix_with("")
    }

    fn prefix_with(&self, alarms: &str) -> String {
        format!(
            "urn:posthouse:sync:{}-{}{}{}{alarms}-",
            self.folder.id.0,
            self.folder.validity,
            self.access_suffix(),
            if self.hides_private_cards() { "h" } else { "" }
        )
    }

    pub fn is_address_book(&self) -> bool {
        self.folder.purpose == FolderUse::Contacts
    }

    /// Returns whether the viewer has at least this access. Nobody has `Write` access to a managed
    /// calendar, not even a viewer whose `Own` access permits renaming and sharing it.
    pub fn allows(&self, access: ShareAccess) -> bool {
        let is_read_only = access == ShareAccess::Write && self.folder.is_managed();
        !is_read_only && self.access.is_none_or(|own| own >= access)
    }

    /// Fails unless the viewer has at least this access.
    pub fn check_access(&self, access: ShareAccess) -> Result<(), CalendarError> {
        if self.allows(access) { Ok(()) } else { Err(CalendarError::AccessDenied(access)) }
    }

    pub(crate) fn check_accepts(&self, kind: ObjectKind) -> Result<(), CalendarError> {
        if self.folder.accepts(kind) { Ok(()) } else { Err(CalendarError::UnsupportedKind) }
    }

    /// Generates a resource name for a new object.
    pub fn new_object_name(&self) -> String {
        let extension = if self.is_address_book() { "vcf" } else { "ics" };
        format!("{}.{extension}", posthouse_directory::new_id())
    }

    /// Returns whether an object is private and the viewer may not read it.
    pub fn is_redacted(&self, object: &Object) -> bool {
        !self.sees_private && object.row.facts.flags & ObjectMetadata::PRIVATE != 0
    }

    /// Rejects changes to a redacted object, whose content the viewer would overwrite without
    /// seeing it.
    pub fn check_modifiable(&self, object: &Object) -> Result<(), CalendarError> {
        if self.is_redacted(object) {
            Err(CalendarError::Private(object.row.name.clone()))
        } else {
            Ok(())
        }
    }
}
