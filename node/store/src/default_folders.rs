//! The default calendar, task list and address book that every user has.

use crate::{
    FolderUse, MailboxId, ObjectChange, ObjectFolder, Property, Refusal, Request, Response,
    StoreError, Stores,
};

/// The parent of all mail folders in a domain's public folder mailbox. It prevents any of them from
/// being treated as that mailbox's INBOX or archive.
pub const PUBLIC_FOLDERS: &str = "Public";

/// The special use, the last path segment and the display name of each default folder.
pub const DEFAULT_OBJECT_FOLDERS: &[(FolderUse, &str, &str)] = &[
    (FolderUse::Calendar, "calendar", "Calendar"),
    (FolderUse::Tasks, "tasks", "Tasks"),
    (FolderUse::Contacts, "contacts", "Contacts"),
];

impl MailboxId {
    const MIGRATION_STATE_PREFIX: &[u8] = b"moving";

    /// Returns the id of an ownerless mailbox in which a migration from another server records what
    /// it has imported.
    pub fn migration_state(key: &[u8]) -> Self {
        let mut bytes = [0; 16];
        let hash = blake3::hash(key);
        bytes.iter_mut().zip(Self::MIGRATION_STATE_PREFIX.iter().chain(hash.as_bytes())).for_each(
            |(to, from)| {
                *to = *from;
            },
        );
        Self(uuid::Uuid::from_bytes(bytes))
    }

    /// Returns whether this id identifies a migration state mailbox.
    pub fn is_migration_state(self) -> bool {
        self.0.as_bytes().starts_with(Self::MIGRATION_STATE_PREFIX)
    }
}

impl Stores {
    /// Returns the object folders of a mailbox, and creates the default ones on first access.
    /// `viewer` is as in [`Request::ObjectFolders`].
    pub async fn object_folders(
        &self,
        mailbox: MailboxId,
        viewer: Option<MailboxId>,
    ) -> Result<Result<Vec<ObjectFolder>, Refusal>, StoreError> {
        for is_last in [false, true] {
            let found = match self.request(Request::ObjectFolders { mailbox, viewer }).await? {
                Response::ObjectFolders(folders) => folders,
                Response::Refused(refusal) => return Ok(Err(refusal)),
                _ => Vec::new(),
            };
            let is_missing = |(purpose, ..): &&(FolderUse, &str, &str)| {
                !found.iter().any(|folder| folder.purpose == *purpose)
            };
            let missing: Vec<_> = DEFAULT_OBJECT_FOLDERS.iter().filter(is_missing).collect();
            if missing.is_empty() || is_last {
                return Ok(Ok(found));
            }
            for (purpose, slug, name) in missing {
                let (named, value) = (Property::NAME.to_owned(), Some((*name).to_owned()));
                let properties = vec![Property { viewer: None, name: named, value }];
                let (purpose, slug) = (*purpose, (*slug).to_owned());
                let change = ObjectChange::CreateFolder { purpose, slug, properties };
                match self.request(Request::ChangeObjects { mailbox, change }).await? {
                    // A concurrent request may have just created the folder.
                    Response::Refused(Refusal::FolderExists) | Response::ObjectFolders(_) => {}
                    Response::Refused(refusal) => return Ok(Err(refusal)),
                    _ => {}
                }
            }
        }
        Ok(Ok(Vec::new()))
    }
}
