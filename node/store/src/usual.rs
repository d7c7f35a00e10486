//! Calendars and address books that everybody has without making them.

use crate::{
    FolderUse, MailboxId, ObjectChange, ObjectFolder, Property, Refusal, Request, Response,
    StoreError, Stores,
};

/// In the mailbox of a domain's public folders, those of mail lie below this one: none is taken for its INBOX or its archive.
pub const PUBLIC_FOLDERS: &str = "Public";

/// What for, last part of the path, and what people call it.
pub const USUAL_FOLDERS: &[(FolderUse, &str, &str)] = &[
    (FolderUse::Calendar, "calendar", "Calendar"),
    (FolderUse::Tasks, "tasks", "Tasks"),
    (FolderUse::Contacts, "contacts", "Contacts"),
];

impl MailboxId {
    const LEDGER: &[u8] = b"moving";

    /// Of a mailbox that belongs to nobody: a move from elsewhere notes in it what it has brought.
    pub fn ledger(of: &[u8]) -> Self {
        let mut bytes = [0; 16];
        let hash = blake3::hash(of);
        bytes.iter_mut().zip(Self::LEDGER.iter().chain(hash.as_bytes())).for_each(|(to, from)| {
            *to = *from;
        });
        Self(uuid::Uuid::from_bytes(bytes))
    }

    /// Whether it is such a one.
    pub fn is_ledger(self) -> bool {
        self.0.as_bytes().starts_with(Self::LEDGER)
    }
}

impl Stores {
    /// Folders of objects, those that everybody has among them: they are made when somebody looks for the first time. `viewer`: as in
    /// [`Request::ObjectFolders`].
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
            let missing: Vec<_> = USUAL_FOLDERS.iter().filter(is_missing).collect();
            if missing.is_empty() || is_last {
                return Ok(Ok(found));
            }
            for (purpose, slug, name) in missing {
                let (named, value) = (Property::NAME.to_owned(), Some((*name).to_owned()));
                let properties = vec![Property { viewer: None, name: named, value }];
                let (purpose, slug) = (*purpose, (*slug).to_owned());
                let change = ObjectChange::Make { purpose, slug, properties };
                match self.request(Request::ChangeObjects { mailbox, change }).await? {
                    // somebody else made it at this moment
                    Response::Refused(Refusal::FolderExists) | Response::ObjectFolders(_) => {}
                    Response::Refused(refusal) => return Ok(Err(refusal)),
                    _ => {}
                }
            }
        }
        Ok(Ok(Vec::new()))
    }
}
