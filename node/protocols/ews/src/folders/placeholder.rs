//! The folders that Outlook for Mac and Apple Mail look up before they fetch mail, and for which
//! the server has no content.

use posthouse_items::Class;

use crate::{
    ids::{FolderKey, VirtualFolder},
    shape::Shape,
};

/// PidTagAttributeHidden.
const HIDDEN: u16 = 0x10F4;

/// An empty and hidden folder.
pub(crate) struct Placeholder {
    pub(crate) folder: VirtualFolder,
    pub(crate) distinguished: &'static str,
    pub(super) name: &'static str,
    /// A folder for contacts is below the default one, and any other at the top level.
    pub(super) class: Class,
    pub(super) folder_class: &'static str,
}

pub(crate) static PLACEHOLDERS: [Placeholder; 4] = [
    Placeholder {
        folder: VirtualFolder::Journal,
        distinguished: "journal",
        name: "Journal",
        class: Class::Email,
        folder_class: "IPF.Journal",
    },
    Placeholder {
        folder: VirtualFolder::ConversationHistory,
        distinguished: "conversationhistory",
        name: "Conversation History",
        class: Class::Email,
        folder_class: "IPF.Note",
    },
    Placeholder {
        folder: VirtualFolder::RecipientCache,
        distinguished: "recipientcache",
        name: "Recipient Cache",
        class: Class::Contacts,
        folder_class: "IPF.Contact.RecipientCache",
    },
    Placeholder {
        folder: VirtualFolder::QuickContacts,
        distinguished: "quickcontacts",
        name: "Quick Contacts",
        class: Class::Contacts,
        folder_class: "IPF.Contact.MOC.QuickContacts",
    },
];

impl Placeholder {
    pub(crate) fn of(key: FolderKey) -> Option<&'static Self> {
        PLACEHOLDERS.iter().find(|one| key == FolderKey::Virtual(one.folder))
    }
}

/// Returns whether a client asks which folders are hidden.
pub(super) fn knows_hidden_folders(shape: &Shape) -> bool {
    shape.extended.iter().any(|uri| uri.tag() == Some(HIDDEN))
}
