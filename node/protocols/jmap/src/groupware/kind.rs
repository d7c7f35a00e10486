//! The four kinds of groupware records, and their ids.

use posthouse_directory::AccountId;
use posthouse_groupware::js::{format_local_time, parse_local_time};
use posthouse_store::{FolderId, FolderUse, ObjectFolder, ObjectId, ObjectKind};
use serde_json::{Value, json};

use crate::server::JmapAccount;

/// The AddressBook id of the global address list (GAL).
pub(super) const GAL_ID: &str = "company";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordKind {
    Event,
    Task,
    Note,
    Card,
}

impl RecordKind {
    pub(super) const ALL: [Self; 4] = [Self::Event, Self::Task, Self::Note, Self::Card];

    /// Returns the JMAP type names of the folder and of the record.
    pub(super) fn type_names(self) -> (&'static str, &'static str) {
        match self {
            Self::Event => ("Calendar", "CalendarEvent"),
            Self::Task => ("TaskList", "Task"),
            Self::Note => ("Notebook", "Note"),
            Self::Card => ("AddressBook", "ContactCard"),
        }
    }

    pub(super) fn object_kind(self) -> ObjectKind {
        match self {
            Self::Event => ObjectKind::Event,
            Self::Task => ObjectKind::Task,
            Self::Note => ObjectKind::Note,
            Self::Card => ObjectKind::Contact,
        }
    }

    pub(super) fn matches(self, kind: ObjectKind) -> bool {
        kind == self.object_kind() || (self, kind) == (Self::Card, ObjectKind::Group)
    }

    pub(super) fn folder_use(self) -> FolderUse {
        match self {
            Self::Event => FolderUse::Calendar,
            Self::Task => FolderUse::Tasks,
            Self::Note => FolderUse::Notes,
            Self::Card => FolderUse::Contacts,
        }
    }

    pub(super) fn is_accepted_by(self, folder: &ObjectFolder) -> bool {
        folder.accepts(self.object_kind())
    }

    /// Returns the name of the property that identifies a record's folder.
    pub(super) fn folder_property(self) -> &'static str {
        match self {
            Self::Event => "calendarIds",
            Self::Task => "taskListId",
            Self::Note => "notebookId",
            Self::Card => "addressBookIds",
        }
    }

    /// Returns the value of the folder property for the given folder id.
    pub(super) fn folder_value(self, folder: &str) -> Value {
        match self {
            Self::Event | Self::Card => json!({ folder: true }),
            Self::Task | Self::Note => json!(folder),
        }
    }
}

pub(super) fn folder_id(folder: FolderId) -> String {
    format!("f{}", folder.0)
}

/// The id of a stored object, or of one of its occurrences, identified by `recurrenceId`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordId {
    pub(crate) object: ObjectId,
    pub(crate) recurrence_id: Option<i64>,
}

impl RecordId {
    pub(super) fn from_object(object: ObjectId) -> Self {
        Self { object, recurrence_id: None }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let rest = text.strip_prefix('o')?;
        let (object, recurrence_id) = rest
            .split_once('_')
            .map_or((rest, None), |(one, recurrence_id)| (one, Some(recurrence_id)));
        let time = |recurrence_id: &str| {
            let [year, month, day, minute, second] =
                [0..4, 4..6, 6..11, 11..13, 13..15].map(|at| recurrence_id.get(at));
            parse_local_time(&format!("{}-{}-{}:{}:{}", year?, month?, day?, minute?, second?))
        };
        let id = Self {
            object: ObjectId(object.parse().ok()?),
            recurrence_id: recurrence_id.and_then(time),
        };
        (id.to_string() == text).then_some(id)
    }
}

impl std::fmt::Display for RecordId {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let recurrence_id = self.recurrence_id.map(|recurrence_id| {
            format!("_{}", format_local_time(recurrence_id).replace(['-', ':'], ""))
        });
        write!(out, "o{}{}", self.object.0, recurrence_id.unwrap_or_default())
    }
}

/// Returns the id of an account's card in the global address list.
pub(super) fn gal_card_id(account: AccountId) -> String {
    JmapAccount::format_id(account).replacen('a', "c", 1)
}

/// Returns the account that a card id from the global address list refers to.
pub(super) fn parse_gal_card_id(id: &str) -> Option<AccountId> {
    JmapAccount::parse_id(&format!("a{}", id.strip_prefix('c')?))
}
