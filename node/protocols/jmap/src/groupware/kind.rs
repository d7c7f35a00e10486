//! The four kinds of groupware records, and their ids.

use posthouse_directory::AccountId;
use posthouse_groupware::js::{local_time, written_time};
use posthouse_store::{FolderId, FolderUse, ObjectFolder, ObjectId, ObjectKind};
use serde_json::{Value, json};

use crate::serve::Account;

/// The AddressBook id of the global address list (GAL).
pub(super) const COMPANY: &str = "company";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Event,
    Task,
    Note,
    Card,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::Event, Self::Task, Self::Note, Self::Card];

    /// Returns the JMAP type names of the folder and of the record.
    pub(super) fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Event => ("Calendar", "CalendarEvent"),
            Self::Task => ("TaskList", "Task"),
            Self::Note => ("Notebook", "Note"),
            Self::Card => ("AddressBook", "ContactCard"),
        }
    }

    pub(super) fn stored(self) -> ObjectKind {
        match self {
            Self::Event => ObjectKind::Event,
            Self::Task => ObjectKind::Task,
            Self::Note => ObjectKind::Note,
            Self::Card => ObjectKind::Contact,
        }
    }

    pub(super) fn is(self, kind: ObjectKind) -> bool {
        kind == self.stored() || (self, kind) == (Self::Card, ObjectKind::Group)
    }

    pub(super) fn purpose(self) -> FolderUse {
        match self {
            Self::Event => FolderUse::Calendar,
            Self::Task => FolderUse::Tasks,
            Self::Note => FolderUse::Notes,
            Self::Card => FolderUse::Contacts,
        }
    }

    pub(super) fn is_kept_in(self, folder: &ObjectFolder) -> bool {
        folder.takes(self.stored())
    }

    /// Returns the name of the property that identifies a record's folder.
    pub(super) fn place(self) -> &'static str {
        match self {
            Self::Event => "calendarIds",
            Self::Task => "taskListId",
            Self::Note => "notebookId",
            Self::Card => "addressBookIds",
        }
    }

    /// Returns the value of the folder property for the given folder id.
    pub(super) fn placed(self, folder: &str) -> Value {
        match self {
            Self::Event | Self::Card => json!({ folder: true }),
            Self::Task | Self::Note => json!(folder),
        }
    }

    /// Generates a resource name for a new object.
    pub(super) fn fresh_name(self) -> String {
        let ending = if self == Self::Card { "vcf" } else { "ics" };
        format!("{}.{ending}", posthouse_directory::fresh_id())
    }
}

pub(super) fn folder_id(folder: FolderId) -> String {
    format!("f{}", folder.0)
}

/// The id of a stored object, or of one of its occurrences, identified by `recurrenceId`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) object: ObjectId,
    pub(super) date: Option<i64>,
}

impl Id {
    pub(super) fn whole(object: ObjectId) -> Self {
        Self { object, date: None }
    }

    pub(super) fn read(text: &str) -> Option<Self> {
        let rest = text.strip_prefix('o')?;
        let (object, date) =
            rest.split_once('_').map_or((rest, None), |(one, date)| (one, Some(date)));
        let time = |date: &str| {
            let [year, month, day, minute, second] =
                [0..4, 4..6, 6..11, 11..13, 13..15].map(|at| date.get(at));
            local_time(&format!("{}-{}-{}:{}:{}", year?, month?, day?, minute?, second?))
        };
        let id = Self { object: ObjectId(object.parse().ok()?), date: date.and_then(time) };
        (id.to_string() == text).then_some(id)
    }
}

impl std::fmt::Display for Id {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let date = self.date.map(|date| format!("_{}", written_time(date).replace(['-', ':'], "")));
        write!(out, "o{}{}", self.object.0, date.unwrap_or_default())
    }
}

/// Returns the id of an account's card in the global address list.
pub(super) fn colleague_id(account: AccountId) -> String {
    Account::id_of(account).replacen('a', "c", 1)
}

/// Returns the account that a card id from the global address list refers to.
pub(super) fn colleague_of(id: &str) -> Option<AccountId> {
    Account::owner_of(&format!("a{}", id.strip_prefix('c')?))
}
