//! The private events of a mailbox. They hide the messages that arrived while they were not private.

use std::collections::BTreeMap;

use rusqlite::{Connection, params};

use crate::{
    Folder, FolderId, FolderUse, ModSeq, ObjectMetadata,
    error::OperationError,
    rows::{cached, signed, unsigned},
};

/// A hash of an event's UID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventKey([u8; 16]);

impl EventKey {
    pub(crate) fn of(uid: &str) -> Self {
        Self(blake3::hash(uid.as_bytes()).as_bytes().first_chunk().copied().unwrap_or_default())
    }
}

/// The state of a calendar: its id, its UIDVALIDITY and its highest modseq.
type CalendarState = (FolderId, u32, ModSeq);

#[derive(Clone, Default)]
pub(crate) struct PrivateEvents {
    /// The calendars from which the events were read.
    calendars: Vec<CalendarState>,
    /// The modseq of each event's last change.
    modseqs: BTreeMap<EventKey, ModSeq>,
}

impl PrivateEvents {
    /// Returns the modseq of an event's last change, or `None` if the event is not private.
    pub(super) fn modseq_of(&self, event: EventKey) -> Option<ModSeq> {
        self.modseqs.get(&event).copied()
    }

    pub(super) fn size(&self) -> usize {
        self.modseqs.len() * size_of::<(EventKey, ModSeq)>()
    }

    /// Reads the events again, unless no calendar among the mailbox's `folders` has changed.
    pub(super) fn reload(
        &self,
        db: &Connection,
        folders: &[Folder],
    ) -> Result<Option<Self>, OperationError> {
        let calendars = folders.iter().filter(|folder| folder.purpose == FolderUse::Calendar);
        let calendars: Vec<CalendarState> =
            calendars.map(|one| (one.id, one.uid_validity, one.highest_modseq)).collect();
        if calendars == self.calendars {
            return Ok(None);
        }
        // Tombstones count too, so that deleting a private event does not reveal its messages.
        let sql = "SELECT ident, modseq FROM objects WHERE folder = ? AND flags & ? != 0";
        let mut statement = cached(db, sql)?;
        let mut modseqs = BTreeMap::<EventKey, ModSeq>::new();
        for (calendar, ..) in &calendars {
            let mut rows = statement.query(params![signed(calendar.0), ObjectMetadata::PRIVATE])?;
            while let Some(row) = rows.next()? {
                let latest = modseqs.entry(EventKey::of(&row.get::<_, String>(0)?)).or_default();
                *latest = unsigned(row.get(1)?).max(*latest);
            }
        }
        Ok(Some(Self { calendars, modseqs }))
    }
}
