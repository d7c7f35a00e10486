//! Identifies the mailbox that a folder operation acts on, and whether the caller is its owner or
//! an administrator.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId, Actor, Change, Share, ShareeError, ShareeScope};
use posthouse_mailbox::AccessError;
use posthouse_store::{
    Folder, FolderUse, MailboxId, Object, ObjectFolder, ObjectSelector, PUBLIC_FOLDERS,
};
use uuid::Uuid;

use crate::{
    Caller, HttpContext, Problem,
    api::{accounts, calendars::naming},
    validate,
};

/// Authorised access to the folders of one account.
pub(in crate::api) struct MailboxAccess {
    pub(in crate::api) owner: Arc<Account>,
    pub(in crate::api) actor: Actor,
    /// The calling administrator, or `None` if the caller is the owner.
    pub(in crate::api) administrator: Option<Caller>,
}

impl MailboxAccess {
    /// Opens the caller's own mailbox.
    pub(in crate::api) fn for_owner(caller: &Caller) -> Result<Self, Problem> {
        let owner = caller.account.clone();
        let owner = owner.ok_or_else(|| Problem::forbidden("the command line has no mailbox"))?;
        Ok(Self { owner, actor: caller.actor.clone(), administrator: None })
    }

    /// Opens a user's mailbox for an administrator.
    pub(in crate::api) fn for_administrator(caller: &Caller, owner: Arc<Account>) -> Self {
        Self { owner, actor: caller.actor.clone(), administrator: Some(caller.clone()) }
    }

    /// Opens a user's mailbox for changes by an administrator. Fails if the user has higher rights
    /// than the caller.
    pub(in crate::api) fn for_update(
        context: &HttpContext,
        caller: &Caller,
        id: Uuid,
    ) -> Result<Self, Problem> {
        Ok(Self::for_administrator(caller, accounts::find_modifiable(context, caller, "user", id)?))
    }

    pub(in crate::api) fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.id.0)
    }

    /// Returns all calendars, task lists, notebooks and address books, with the default ones first.
    pub(in crate::api) async fn folders(
        &self,
        context: &HttpContext,
    ) -> Result<Vec<ObjectFolder>, Problem> {
        let client = context.stores.mailbox(self.mailbox());
        let mut folders = match self.owner.is_public() || self.owner.user().is_none() {
            // Public folders and resources have no default folders.
            true => client.object_folders(None).await?,
            false => client.object_folders_with_defaults(Some(self.mailbox())).await?,
        };
        // Ids ascend in order of creation.
        folders.sort_by_key(|folder| folder.id);
        Ok(folders)
    }

    pub(in crate::api) async fn folder(
        &self,
        context: &HttpContext,
        id: u64,
    ) -> Result<ObjectFolder, Problem> {
        let found = self.folders(context).await?.into_iter().find(|folder| folder.id.0 == id);
        found.ok_or_else(|| Problem::not_found("calendar or address book"))
    }

    /// Returns the mail folders, sorted by name.
    pub(super) async fn mail_folders(&self, context: &HttpContext) -> Result<Vec<Folder>, Problem> {
        let mut folders = context.stores.mailbox(self.mailbox()).folders().await?;
        let is_shown =
            |folder: &Folder| !self.owner.is_public() || self.display_name(folder) != folder.name;
        folders.retain(|folder| folder.is_present() && is_shown(folder));
        Ok(folders)
    }

    pub(super) async fn mail_folder(
        &self,
        context: &HttpContext,
        id: u64,
    ) -> Result<Folder, Problem> {
        let found = self.mail_folders(context).await?.into_iter().find(|folder| folder.id.0 == id);
        found.ok_or_else(|| Problem::not_found("folder"))
    }

    /// Returns the name of a mail folder, without the prefix of public folders.
    pub(super) fn display_name<'a>(&self, folder: &'a Folder) -> &'a str {
        let public =
            folder.name.strip_prefix(PUBLIC_FOLDERS).and_then(|rest| rest.strip_prefix('/'));
        public.filter(|_| self.owner.is_public()).unwrap_or(&folder.name)
    }

    /// Returns a description of a folder of any kind, and whether the folder can contain events.
    pub(super) async fn describe_folder(
        &self,
        context: &HttpContext,
        id: u64,
    ) -> Result<(String, bool), Problem> {
        if id == Share::ALL {
            return Ok(("all folders".to_owned(), true));
        }
        match self.folders(context).await?.iter().find(|folder| folder.id.0 == id) {
            Some(folder) => Ok((naming::describe(folder), folder.purpose == FolderUse::Calendar)),
            None => {
                Ok((format!("the folder {}", self.mail_folder(context, id).await?.name), false))
            }
        }
    }

    /// Resolves the account to share with. Administrators can also name accounts that are hidden
    /// from the address book.
    pub(super) fn resolve_sharee(
        &self,
        context: &HttpContext,
        who: &str,
    ) -> Result<AccountId, Problem> {
        let who = validate::line("who", who)?;
        if who.is_empty() {
            return Err(Problem::invalid("who", "a user or group is required"));
        }
        let mut visibility = context.directory.sharee_scope(self.owner.domain);
        if let Some(caller) = &self.administrator {
            visibility = ShareeScope {
                only_domain: visibility.only_domain.or(caller.domain_scope()),
                include_hidden: true,
                ..visibility
            };
        }
        match context.directory.resolve_sharee(&who, visibility) {
            Ok(who) if who == self.owner.id => Err(AccessError::Owner.into()),
            Ok(who) => Ok(who),
            Err(error) => Err(Problem::invalid("who", error.to_string()).remedy(match error {
                ShareeError::NoMailbox(_) => "Specify individual users or groups.",
                ShareeError::NotFound(_) | ShareeError::Ambiguous(_) => {
                    "Enter the address as it appears in the global address list."
                }
            })),
        }
    }

    /// Reads the objects of a folder in batches, with or without their content, and calls `each`
    /// for every object.
    pub(in crate::api) async fn objects(
        &self,
        context: &HttpContext,
        folder: &ObjectFolder,
        (selection, content): (ObjectSelector, bool),
        mut each: impl FnMut(Object),
    ) -> Result<(), Problem> {
        let client = context.stores.mailbox(self.mailbox());
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = client.objects_page(folder.id, selection.clone(), after, content).await?;
            next = page.continues_after();
            page.objects.into_iter().for_each(&mut each);
        }
        Ok(())
    }

    /// Returns the audit entry for an administrator's action. Users' changes to their own folders
    /// are private.
    pub(super) fn audit_entry(&self, context: &HttpContext, what: &str) -> Option<String> {
        let owner_name = accounts::qualified_name(context, &self.owner);
        self.administrator.is_some().then(|| format!("folders of {owner_name}: {what}"))
    }

    /// Applies directory changes together with their audit entry.
    pub(in crate::api) async fn apply(
        &self,
        context: &HttpContext,
        mut changes: Vec<Change>,
        what: String,
    ) -> Result<(), Problem> {
        changes.extend(self.audit_entry(context, &what).map(Change::Audit));
        if changes.is_empty() {
            return Ok(());
        }
        Ok(context.directory.change(self.actor.clone(), Change::All(changes)).await?)
    }

    /// Records an administrator's action in the audit log without changing anything else.
    pub(in crate::api) async fn audit(
        &self,
        context: &HttpContext,
        what: String,
    ) -> Result<(), Problem> {
        self.apply(context, Vec::new(), what).await
    }
}
