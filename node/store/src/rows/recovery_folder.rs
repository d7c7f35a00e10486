//! Recoverable items are stored in hidden recovery folders. Each holds the items deleted from one
//! folder, in deletion order. All other metadata is in the folder's properties, so it is copied
//! wherever folders are copied.

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, OptionalExtension, Row, params};

use super::{FolderRow, MailboxRow, cached, purpose_from, purpose_number, signed};
use crate::{
    FolderId, FolderUse, MailEnvelope, MessageSummary, OriginalFolder, Property, RecoverableFilter,
    RecoverableItemId, RecoverableScope, Uid, UidSet, audit_log::truncate_line,
    folder_names::INBOX,
};

/// The name prefix of recovery folders, which no mail folder can have.
pub(crate) const ROOT: &str = "/bin/";
/// The [`crate::Property::viewer`] under which the store keeps its internal folder properties. No
/// account has this id.
pub(crate) const INTERNAL_VIEWER: [u8; 16] = [0xff; 16];
/// The name of the property that holds the [`RecoveryLabel`]. It sorts after the names of
/// [`UidStamp`] properties.
const LABEL_PROPERTY: &str = "from";
/// The name of the property that holds [`RecoveryFolder::restricted`] as ranges, such as `1:3 7:7`.
const RESTRICTED_PROPERTY: &str = "restricted";

/// The kind of deletion that a recovery folder holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecoveryKind {
    /// Individual items were deleted.
    Items,
    /// The whole folder was deleted and became the recovery folder.
    Folder,
    /// Items were deleted because a newer version replaced them.
    Replaced,
    /// Nobody deleted the items. Only a hold has kept them.
    Preserved,
}

impl RecoveryKind {
    const ALL: [Self; 4] = [Self::Items, Self::Folder, Self::Replaced, Self::Preserved];

    /// Returns whether a filter selects the items only with `include_replaced` or by their ids.
    pub(crate) fn is_replaced(self) -> bool {
        matches!(self, Self::Replaced | Self::Preserved)
    }
}

/// The origin of the items in a recovery folder.
#[derive(Clone, Debug)]
pub(crate) struct RecoveryLabel {
    pub kind: RecoveryKind,
    pub from: FolderId,
    pub purpose: FolderUse,
    pub name: String,
}

impl RecoveryLabel {
    pub(crate) fn new(kind: RecoveryKind, folder: &crate::Folder) -> Self {
        Self { kind, from: folder.id, purpose: folder.purpose, name: folder.name.clone() }
    }

    /// Loads the label. A default is returned if it is missing, which happens if the other store
    /// was lost during a mailbox move.
    pub(crate) fn load(db: &Connection, recovery_folder: FolderId) -> rusqlite::Result<Self> {
        let read = |text: String| {
            let mut words = text.splitn(4, ' ');
            let kind = *RecoveryKind::ALL.get(words.next()?.parse::<usize>().ok()?)?;
            let from = FolderId(words.next()?.parse().ok()?);
            let purpose = purpose_from(words.next()?.parse().ok()?);
            Some(Self { kind, from, purpose, name: words.next()?.to_owned() })
        };
        let (kind, purpose) = (RecoveryKind::Folder, FolderUse::None);
        let label = property(db, recovery_folder, INTERNAL_VIEWER, LABEL_PROPERTY)?.and_then(read);
        Ok(label.unwrap_or_else(|| Self {
            kind,
            from: recovery_folder,
            purpose,
            name: INBOX.into(),
        }))
    }

    pub(crate) fn save(&self, db: &Connection, recovery_folder: FolderId) -> rusqlite::Result<()> {
        let (kind, purpose) = (self.kind as u8, purpose_number(self.purpose));
        put(
            db,
            recovery_folder,
            LABEL_PROPERTY,
            &format!("{kind} {} {purpose} {}", self.from.0, self.name),
        )
    }
}

/// A timestamp attached to a UID. In a recovery folder, the items from this UID up to the next
/// stamp were deleted at that time. In a mail folder, the items below this UID had arrived by that
/// time.
#[derive(Clone, Debug)]
pub(crate) struct UidStamp {
    pub uid: Uid,
    pub at: Timestamp,
    pub by: String,
}

impl UidStamp {
    const WHERE: &str = "FROM properties WHERE folder = ? AND viewer = ? AND name < ':'";

    /// Returns the stamps of a folder in ascending UID order.
    pub(crate) fn all(db: &Connection, folder: FolderId) -> rusqlite::Result<Vec<Self>> {
        cached(db, &format!("SELECT name, value {} ORDER BY name", Self::WHERE))?
            .query_map(params![signed(folder.0), INTERNAL_VIEWER], Self::read)?
            .collect()
    }

    pub(crate) fn first(db: &Connection, folder: FolderId) -> rusqlite::Result<Option<Self>> {
        Self::one(db, folder, "ASC")
    }

    pub(crate) fn last(db: &Connection, folder: FolderId) -> rusqlite::Result<Option<Self>> {
        Self::one(db, folder, "DESC")
    }

    fn one(db: &Connection, folder: FolderId, order: &str) -> rusqlite::Result<Option<Self>> {
        cached(db, &format!("SELECT name, value {} ORDER BY name {order} LIMIT 1", Self::WHERE))?
            .query_row(params![signed(folder.0), INTERNAL_VIEWER], Self::read)
            .optional()
    }

    pub(crate) fn count(db: &Connection, folder: FolderId) -> rusqlite::Result<u32> {
        cached(db, &format!("SELECT count(*) {}", Self::WHERE))?
            .query_row(params![signed(folder.0), INTERNAL_VIEWER], |row| row.get(0))
    }

    fn read(row: &Row<'_>) -> rusqlite::Result<Self> {
        let (uid, value) = (row.get_ref(0)?.as_str()?, row.get_ref(1)?.as_str()?);
        let (at, by) = value.split_once(' ').unwrap_or((value, ""));
        let (uid, at) = (uid.parse().unwrap_or(0), Timestamp(at.parse().unwrap_or(0)));
        Ok(Self { uid, at, by: by.to_owned() })
    }

    pub(crate) fn save(&self, db: &Connection, folder: FolderId) -> rusqlite::Result<()> {
        put(db, folder, &format!("{:010}", self.uid), &format!("{} {}", self.at.0, self.by))
    }

    /// Deletes the stamps in an inclusive UID range.
    pub(crate) fn delete_range(
        db: &Connection,
        folder: FolderId,
        (first, last): (Uid, Uid),
    ) -> rusqlite::Result<()> {
        let sql = "DELETE FROM properties WHERE folder = ? AND viewer = ? AND name BETWEEN ? AND ?";
        let (first, last) = (format!("{first:010}"), format!("{last:010}"));
        cached(db, sql)?.execute(params![signed(folder.0), INTERNAL_VIEWER, first, last]).map(drop)
    }
}

fn put(db: &Connection, folder: FolderId, name: &str, value: &str) -> rusqlite::Result<()> {
    let sql = "INSERT OR REPLACE INTO properties (folder, viewer, name, value) VALUES (?, ?, ?, ?)";
    cached(db, sql)?.execute(params![signed(folder.0), INTERNAL_VIEWER, name, value]).map(drop)
}

fn property(
    db: &Connection,
    folder: FolderId,
    viewer: [u8; 16],
    name: &str,
) -> rusqlite::Result<Option<String>> {
    cached(db, "SELECT value FROM properties WHERE folder = ? AND viewer = ? AND name = ?")?
        .query_row(params![signed(folder.0), viewer, name], |row| row.get(0))
        .optional()
}

/// Returns the display name of a folder with this special use and name. `id` is the folder that
/// holds its properties.
pub(crate) fn title(
    db: &Connection,
    id: FolderId,
    purpose: FolderUse,
    name: &str,
) -> rusqlite::Result<String> {
    if purpose.is_mail() {
        return Ok(name.to_owned());
    }
    let slug = || name.rsplit('/').next().unwrap_or_default().to_owned();
    Ok(property(db, id, [0; 16], Property::NAME)?
        .map_or_else(slug, |name| truncate_line(&name, 500)))
}

/// A recovery folder with its metadata.
#[derive(Clone, Debug)]
pub(crate) struct RecoveryFolder {
    pub row: FolderRow,
    pub label: RecoveryLabel,
    pub origin: OriginalFolder,
    /// The folder from which the original folder's properties are read. This is the original folder
    /// if it still exists, even as a recovery folder, and otherwise this recovery folder.
    pub properties_folder: FolderId,
    /// The time at which items were last added.
    pub last_deletion: Timestamp,
    /// The UIDs that are withheld from users, whether or not their items still exist.
    pub restricted: UidSet,
}

impl RecoveryFolder {
    /// Returns all recovery folders of a mailbox, sorted by id.
    pub(crate) fn all(db: &Connection, mailbox: &MailboxRow) -> rusqlite::Result<Vec<Self>> {
        let folders = FolderRow::all(db, mailbox)?.into_iter();
        let folders: BTreeMap<_, _> = folders.map(|row| (row.folder.id, row)).collect();
        let mut recovery_folders = Vec::new();
        for (id, row) in folders.iter().filter(|(_, row)| row.is_recovery_folder()) {
            let label = RecoveryLabel::load(db, *id)?;
            let (properties_folder, name, is_deleted) = match folders.get(&label.from) {
                Some(deleted_folder) if deleted_folder.is_recovery_folder() => {
                    (label.from, RecoveryLabel::load(db, label.from)?.name, true)
                }
                Some(existing) => (label.from, existing.folder.name.clone(), false),
                None => {
                    let is_deleted = FolderRow::by_name(db, mailbox, &label.name)?.is_none();
                    (*id, label.name.clone(), is_deleted)
                }
            };
            let (purpose, title) =
                (label.purpose, title(db, properties_folder, label.purpose, &name)?);
            let last_deletion = UidStamp::last(db, *id)?.map_or(Timestamp(0), |stamp| stamp.at);
            let origin = OriginalFolder { name, title, purpose, is_deleted };
            recovery_folders.push(Self {
                row: row.clone(),
                label,
                origin,
                properties_folder,
                last_deletion,
                restricted: load_restricted(db, *id)?,
            });
        }
        Ok(recovery_folders)
    }

    /// Returns the stamp of each deletion, with the highest UID to which the stamp can apply.
    pub(crate) fn deletions(&self, db: &Connection) -> rusqlite::Result<Vec<(UidStamp, Uid)>> {
        let stamps = UidStamp::all(db, self.row.folder.id)?;
        let ends: Vec<Uid> = stamps.iter().skip(1).map(|next| next.uid.saturating_sub(1)).collect();
        Ok(stamps.into_iter().zip(ends.into_iter().chain([Uid::MAX])).collect())
    }

    pub(crate) fn save_restricted(&self, db: &Connection) -> rusqlite::Result<()> {
        let ranges = self.restricted.0.iter().map(|(first, last)| format!("{first}:{last}"));
        put(db, self.row.folder.id, RESTRICTED_PROPERTY, &ranges.collect::<Vec<_>>().join(" "))
    }

    /// Returns the UIDs of those items that are in this recovery folder.
    pub(crate) fn uids_among(&self, items: &[RecoverableItemId]) -> UidSet {
        let here = items.iter().filter(|id| id.recovery_folder == self.row.folder.id);
        UidSet::from_uids(here.map(|id| id.uid))
    }

    /// Returns the UIDs that lie outside a scope.
    fn uids_outside(&self, scope: RecoverableScope) -> UidSet {
        let all = UidSet(vec![(1, Uid::MAX)]);
        match scope {
            RecoverableScope::All => UidSet::default(),
            _ if self.label.kind == RecoveryKind::Preserved => all,
            RecoverableScope::Ordinary => self.restricted.clone(),
            RecoverableScope::Restricted => all.minus(&self.restricted),
            RecoverableScope::Deleted => UidSet::default(),
        }
    }

    /// Returns the UIDs that the filter selects within a scope, whether or not such items exist.
    pub(crate) fn selected_uids(
        &self,
        db: &Connection,
        scope: RecoverableScope,
        filter: &RecoverableFilter,
    ) -> rusqlite::Result<UidSet> {
        let OriginalFolder { name, title, is_deleted, .. } = &self.origin;
        let is_below = |above: &str| name.strip_prefix(above).is_some_and(|r| r.starts_with('/'));
        let is_from = |it: &String| it == name || it == title || *is_deleted && is_below(it);
        let all = UidSet(vec![(1, Uid::MAX)]);
        let selected = match &filter.items {
            _ if !filter.folder.as_ref().is_none_or(is_from) => UidSet::default(),
            Some(items) => self.uids_among(items),
            None if self.label.kind.is_replaced() && !filter.include_replaced => UidSet::default(),
            None => all,
        };
        let selected = selected.minus(&self.uids_outside(scope));
        let Some(since) = filter.since.filter(|_| !selected.is_empty()) else {
            return Ok(selected);
        };
        let earlier = self.deletions(db)?.into_iter().filter(|(stamp, _)| stamp.at < since);
        Ok(selected.minus(&UidSet::from_ranges(
            earlier.map(|(stamp, last_deletion)| (stamp.uid, last_deletion)),
        )))
    }
}

fn load_restricted(db: &Connection, recovery_folder: FolderId) -> rusqlite::Result<UidSet> {
    let text = property(db, recovery_folder, INTERNAL_VIEWER, RESTRICTED_PROPERTY)?;
    let read = |range: &str| {
        let (first, last) = range.split_once(':')?;
        Some((first.parse::<Uid>().ok()?, last.parse::<Uid>().ok()?))
    };
    Ok(UidSet::from_ranges(text.unwrap_or_default().split(' ').filter_map(read)))
}

/// Returns the envelope of a body as it was parsed when the body was stored.
pub(crate) fn envelope(db: &Connection, body: i64) -> rusqlite::Result<MailEnvelope> {
    // An encoded structure begins with the envelope.
    let read = |row: &Row<'_>| Ok(postcard::from_bytes(row.get_ref(0)?.as_blob()?).ok());
    let mut statement = cached(db, "SELECT bytes FROM structures WHERE body = ?")?;
    Ok(statement.query_row([body], read).optional()?.flatten().unwrap_or_default())
}

/// Returns the summary of a message, without decoding its encoded words.
pub(crate) fn summary(db: &Connection, body: i64) -> rusqlite::Result<MessageSummary> {
    envelope(db, body).map(summarise)
}

pub(crate) fn summarise(envelope: MailEnvelope) -> MessageSummary {
    let MailEnvelope { subject, from, message_id, .. } = envelope;
    let sender = from.into_iter().next().map_or_else(String::new, |from| {
        let (local, host) = (from.mailbox.unwrap_or_default(), from.host.unwrap_or_default());
        match from.name {
            Some(name) => format!("{} <{local}@{host}>", truncate_line(&name, 120)),
            None => format!("{local}@{host}"),
        }
    });
    MessageSummary {
        subject: truncate_line(&subject.unwrap_or_default(), 400),
        sender: truncate_line(&sender, 200),
        message_id: truncate_line(&message_id.unwrap_or_default(), 200),
    }
}
