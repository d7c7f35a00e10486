//! Lists the calendars, task lists and address books of a mailbox.

use crate::{
    FolderUse, MailboxId, ObjectChange, ObjectFolder, Property, Refusal, Request, Response,
    StoreError, Stores, default_folders::DEFAULT_OBJECT_FOLDERS,
};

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
