//! The kind and name of a calendar, task list, notebook or address book.

use posthouse_api_types::CalendarKind;
use posthouse_store::{FolderUse, ObjectFolder, Property};

pub(super) fn kind_of(purpose: FolderUse) -> CalendarKind {
    match purpose {
        FolderUse::Tasks => CalendarKind::Tasks,
        FolderUse::Notes => CalendarKind::Notes,
        FolderUse::Contacts => CalendarKind::Contacts,
        _ => CalendarKind::Calendar,
    }
}

pub(super) fn purpose_of(kind: CalendarKind) -> FolderUse {
    match kind {
        CalendarKind::Calendar => FolderUse::Calendar,
        CalendarKind::Tasks => FolderUse::Tasks,
        CalendarKind::Notes => FolderUse::Notes,
        CalendarKind::Contacts => FolderUse::Contacts,
    }
}

/// Returns the name of this kind in messages.
pub(super) fn kind_label(kind: CalendarKind) -> &'static str {
    match kind {
        CalendarKind::Calendar => "calendar",
        CalendarKind::Tasks => "task list",
        CalendarKind::Notes => "notebook",
        CalendarKind::Contacts => "address book",
    }
}

pub(super) fn display_name(folder: &ObjectFolder) -> String {
    folder.property(Property::NAME).unwrap_or(&folder.slug).to_owned()
}

/// Returns the kind and name of a folder, for the audit log.
pub(in crate::api) fn describe(folder: &ObjectFolder) -> String {
    format!("the {} {}", kind_label(kind_of(folder.purpose)), display_name(folder))
}
