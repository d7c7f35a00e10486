//! Calls for events, tasks, notes, contacts and their folders.

use super::{
    CallError, CallResult, MailboxClient, ObjectChangePage, ObjectPage, StoredObject, call,
};
use crate::{
    DEFAULT_OBJECT_FOLDERS, DeviceId, FolderId, FolderUse, MailboxId, Message, ModSeq, Object,
    ObjectChange, ObjectFolder, ObjectMetadata, ObjectSelector, OutgoingMessage, Precondition,
    Property, Refusal, Request, Response,
};

/// The fields of [`ObjectChange::PutVersion`].
#[derive(Clone, Debug)]
pub struct ObjectPut {
    pub folder: FolderId,
    pub name: String,
    pub object: Message,
    pub facts: ObjectMetadata,
    pub keep_schedule_tag: bool,
    pub by: Option<DeviceId>,
    pub precondition: Precondition,
    pub mail: Vec<OutgoingMessage>,
}

/// The fields of [`ObjectChange::Move`].
#[derive(Clone, Debug)]
pub struct ObjectMove {
    pub folder: FolderId,
    pub name: String,
    pub to: FolderId,
    pub new_name: String,
    pub replace: bool,
    pub precondition: Precondition,
}

impl MailboxClient<'_> {
    /// Sends [`Request::ObjectFolders`].
    pub async fn object_folders(self, viewer: Option<MailboxId>) -> CallResult<Vec<ObjectFolder>> {
        let request = Request::ObjectFolders { mailbox: self.mailbox, viewer };
        call!(self, request, Response::ObjectFolders(folders) => folders)
    }

    /// Like [`Self::object_folders`], but creates the default folder of each kind that has none.
    pub async fn object_folders_with_defaults(
        self,
        viewer: Option<MailboxId>,
    ) -> CallResult<Vec<ObjectFolder>> {
        let found = self.object_folders(viewer).await?;
        let mut is_complete = true;
        for &(purpose, slug, name) in DEFAULT_OBJECT_FOLDERS.iter() {
            if found.iter().any(|folder| folder.purpose == purpose && !folder.is_managed()) {
                continue;
            }
            is_complete = false;
            let value = Some(name.to_owned());
            let properties = vec![Property { viewer: None, name: Property::NAME.into(), value }];
            match self.create_object_folder(purpose, slug, properties).await {
                // A concurrent request may have just created the folder.
                Ok(_) | Err(CallError::Refused(Refusal::FolderExists)) => {}
                Err(error) => return Err(error),
            }
        }
        if is_complete { Ok(found) } else { self.object_folders(viewer).await }
    }

    /// Sends [`Request::Objects`].
    pub async fn objects_page(
        self,
        folder: FolderId,
        selector: ObjectSelector,
        after: String,
        content: bool,
    ) -> CallResult<ObjectPage> {
        let request = Request::Objects { mailbox: self.mailbox, folder, selector, after, content };
        call!(self, request, Response::Objects { objects, more } => ObjectPage { objects, more })
    }

    /// Returns all selected objects, reading as many pages as necessary.
    pub async fn objects(
        self,
        folder: FolderId,
        selector: ObjectSelector,
        content: bool,
    ) -> CallResult<Vec<Object>> {
        let mut all = Vec::new();
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = self.objects_page(folder, selector.clone(), after, content).await?;
            next = page.continues_after();
            all.extend(page.objects);
        }
        Ok(all)
    }

    /// Sends [`Request::ObjectChanges`].
    pub async fn object_changes(
        self,
        folder: FolderId,
        since: ModSeq,
        limit: u32,
    ) -> CallResult<ObjectChangePage> {
        let request = Request::ObjectChanges { mailbox: self.mailbox, folder, since, limit };
        call!(self, request, Response::ObjectChanges { changed, removed, modseq, more } => {
            ObjectChangePage { changed, removed, modseq, more }
        })
    }

    /// Sends [`ObjectChange::CreateFolder`].
    pub async fn create_object_folder(
        self,
        purpose: FolderUse,
        slug: &str,
        properties: Vec<Property>,
    ) -> CallResult<ObjectFolder> {
        let change = ObjectChange::CreateFolder { purpose, slug: slug.to_owned(), properties };
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        let created = call!(self, request, Response::ObjectFolders(created) => created)?;
        created.into_iter().next().ok_or_else(CallError::unexpected_response)
    }

    /// Sends [`ObjectChange::SetProperties`].
    pub async fn set_properties(
        self,
        folder: FolderId,
        properties: Vec<Property>,
    ) -> CallResult<()> {
        let change = ObjectChange::SetProperties { folder, properties };
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`ObjectChange::DiscardFolder`].
    pub async fn remove_object_folder(self, folder: FolderId) -> CallResult<()> {
        let change = ObjectChange::DiscardFolder { folder };
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`ObjectChange::PutVersion`].
    pub async fn put_object(self, put: ObjectPut) -> CallResult<StoredObject> {
        let ObjectPut { folder, name, object, facts, keep_schedule_tag, by, precondition, mail } =
            put;
        let change = ObjectChange::PutVersion {
            folder,
            name,
            object,
            facts,
            keep_schedule_tag,
            by,
            precondition,
            mail,
        };
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        call!(self, request, Response::Stored { id, modseq, schedule, is_new } => {
            StoredObject { id, modseq, schedule, is_new }
        })
    }

    /// Sends [`ObjectChange::Remove`].
    pub async fn remove_object(
        self,
        folder: FolderId,
        name: &str,
        precondition: Precondition,
        mail: Vec<OutgoingMessage>,
    ) -> CallResult<()> {
        let change = ObjectChange::Remove { folder, name: name.to_owned(), precondition, mail };
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`ObjectChange::Move`].
    pub async fn move_object(self, object: ObjectMove) -> CallResult<StoredObject> {
        let ObjectMove { folder, name, to, new_name, replace, precondition } = object;
        let change = ObjectChange::Move { folder, name, to, new_name, replace, precondition };
        let request = Request::ChangeObjects { mailbox: self.mailbox, change };
        call!(self, request, Response::Stored { id, modseq, schedule, is_new } => {
            StoredObject { id, modseq, schedule, is_new }
        })
    }
}
