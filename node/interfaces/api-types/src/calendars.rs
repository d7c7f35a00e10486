//! Calendars, task lists, notebooks and address books.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::sharing::{AccessLevel, ColleagueView, ShareView};

/// The kind of objects in a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CalendarKind {
    /// Events, and any other objects that clients store in calendars.
    Calendar,
    /// Tasks.
    Tasks,
    /// Notes.
    Notes,
    /// Contacts.
    Contacts,
}

/// A calendar, task list, notebook or address book.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CalendarView {
    /// The collection ID.
    pub id: String,
    /// The kind of objects in the collection.
    pub kind: CalendarKind,
    /// The display name.
    pub name: String,
    /// Number of events, tasks, notes or contacts in it.
    pub objects: u32,
    /// The CalDAV or CardDAV URL.
    pub address: String,
    /// The users and groups with whom the collection is shared.
    pub shares: Vec<ShareView>,
    /// The publication settings, if the calendar is published.
    pub publication: Option<PublicationView>,
}

/// A calendar or address book that another account has shared.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SharedCalendarView {
    /// The collection ID, which is unique per owner.
    pub id: String,
    /// The kind of objects in the collection.
    pub kind: CalendarKind,
    /// The display name.
    pub name: String,
    /// Number of events, tasks, notes or contacts in it.
    pub objects: u32,
    /// The CalDAV or CardDAV URL.
    pub address: String,
    /// The owner.
    pub owner: ColleagueView,
    /// The access level.
    pub access: AccessLevel,
    /// Whether the collection is shown in clients.
    pub subscribed: bool,
}

/// All calendars and address books that are visible to a user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CalendarList {
    /// The user's own collections.
    pub items: Vec<CalendarView>,
    /// The collections shared with the user.
    pub others: Vec<SharedCalendarView>,
    /// The owners whose shared collections cannot be listed at the moment.
    pub silent: Vec<ColleagueView>,
}

/// A new calendar or address book.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CalendarInput {
    /// The display name.
    pub name: String,
    /// The kind of collection.
    pub kind: CalendarKind,
}

/// The publication settings of a calendar.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PublicationView {
    /// The URL, which gives read access to anyone who knows it. It is omitted when an administrator
    /// lists calendars.
    pub address: Option<String>,
    /// Whether only free/busy information is published.
    pub busy_only: bool,
    /// Whether descriptions are published.
    #[serde(default)]
    pub descriptions: bool,
}

/// The publication settings to apply to a calendar.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PublicationInput {
    /// Whether only free/busy information is published. Otherwise, titles and places are too.
    pub busy_only: bool,
    /// Whether descriptions are published as well. It has no effect with `busy_only`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub descriptions: bool,
}

/// An entry that was not imported.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SkippedImportEntry {
    /// The subject or the contact's name; may be empty.
    pub what: String,
    /// The reason why the entry was rejected.
    pub why: String,
}

/// The result of an import.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct CalendarImport {
    /// The number of events, tasks, notes or contacts that were added.
    pub new: usize,
    /// The number of existing entries that were replaced by a newer version.
    pub changed: usize,
    /// The number of existing entries that were left unchanged.
    pub same: usize,
    /// The number of entries that were rejected.
    pub refused: usize,
    /// The reasons for the first 20 rejections.
    pub reasons: Vec<SkippedImportEntry>,
    /// The number of entries that were not processed before the time limit. Import the file again
    /// to continue.
    pub left: usize,
    /// The columns, rows and versions that were skipped, and the values that could not be read or
    /// were guessed. After 100 warnings, a last one counts the rest.
    #[serde(default)]
    #[schema(required)]
    pub warnings: Vec<SkippedImportEntry>,
    /// Set if the charset was guessed. The parameter `charset` selects another.
    #[serde(default)]
    pub guess: Option<CharsetGuess>,
}

/// The guessed charset of a file.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CharsetGuess {
    /// The web name of the charset, such as `windows-1252`.
    pub charset: String,
    /// The first 20 values that are not ASCII, which show whether the guess is right.
    pub names: Vec<String>,
}
