//! `Mailbox/set` (RFC 8621 §2.5).

use posthouse_directory::{AccountId, Change};
use posthouse_filter::rules::follow_folder_rename;
use posthouse_mailbox::{activity_log::ActivityLogAction, is_descendant};
use posthouse_store::{
    EmailFolder, Folder, FolderId, FolderUse, ModSeq, PUBLIC_FOLDERS, Refusal, Request, Response,
};
use serde_json::{Value, json};
use unicode_normalization::UnicodeNormalization;

use super::{
    MailAccount, ids,
    mailbox::{ROLES, records},
    sharing,
};
use crate::{
    codec::{MethodError, Object, SetError, SetRequest, apply_patch},
    server::{MethodCall, MethodResult},
};

pub(super) const MAX_DEPTH: usize = 63;
/// The maximum length of a folder name in bytes.
pub(super) const MAX_NAME_LEN: usize = 255;

/// A snapshot of the folders before a change.
struct FolderTree {
    mail: MailAccount,
    folders: Vec<EmailFolder>,
    state: ModSeq,
}

pub(super) async fn set(call: &mut MethodCall, all: Object) -> MethodResult {
    let (set, mut tree) = (SetRequest::parse(&all)?, FolderTree::load(call).await?);
    let mut response = set.begin_response(&tree.mail.folders_state(tree.state))?;
    let mut pending = set.create;
    // Parents are created before their children.
    let has_pending_parent = |all: &std::collections::BTreeMap<String, Object>, folder: &Object| {
        let parent =
            folder.get("parentId").and_then(Value::as_str).and_then(|id| id.strip_prefix('#'));
        parent.is_some_and(|name| all.contains_key(name))
    };
    while let Some(name) = pending
        .iter()
        .min_by_key(|(_, folder)| has_pending_parent(&pending, folder))
        .map(|(name, _)| name.clone())
    {
        let folder = pending.remove(&name).unwrap_or_default();
        let created = tree.create(call, &folder).await;
        tree.reload(call).await;
        let created = created.map(|id| {
            call.created_ids.insert(name.clone(), ids::folder(id));
            let mut record = tree.record(id).unwrap_or_default();
            record.retain(|name, value| folder.get(name) != Some(value));
            record.insert("id".to_owned(), json!(ids::folder(id)));
            record.into()
        });
        response.created(&name, created);
    }
    for (id, changes) in &set.update {
        response
            .updated(call.resolve_id(id), tree.update(call, call.resolve_id(id), changes).await);
        tree.reload(call).await;
    }
    let remove_emails = all.get("onDestroyRemoveEmails") == Some(&Value::Bool(true));
    let mut destroy: Vec<_> = set.destroy.iter().map(|id| call.resolve_id(id).to_owned()).collect();
    // Children are destroyed before their parents.
    destroy.sort_by_cached_key(|id| {
        (std::cmp::Reverse(tree.folder(id).map_or(0, |folder| folder.name.len())), id.clone())
    });
    destroy.dedup();
    for id in destroy {
        response.destroyed(&id, tree.destroy(&id, remove_emails).await);
        tree.reload(call).await;
    }
    Ok(response.finish(&tree.mail.folders_state(tree.state)))
}

fn forbidden() -> SetError {
    SetError::forbidden("permission denied: ask the folder's owner or manager for access")
}

fn require(is_allowed: bool) -> Result<(), SetError> {
    if is_allowed { Ok(()) } else { Err(forbidden()) }
}

impl FolderTree {
    async fn load(call: &MethodCall) -> Result<Self, MethodError> {
        let mail = MailAccount::from_call(call).await?;
        let found = mail.emails.folders().await?;
        Ok(Self { mail, folders: found.value, state: found.folders_state })
    }

    /// Reloads the folders and the account, because a new folder brings new rights. Errors are
    /// ignored, since completed changes must still be reported.
    async fn reload(&mut self, call: &mut MethodCall) {
        if let Some(account) = call.context.account(&call.viewer, &call.account.id()) {
            call.account = account;
        }
        if let Ok(now) = Self::load(call).await {
            *self = now;
        }
    }

    fn folder(&self, id: &str) -> Option<&Folder> {
        let id = ids::parse_folder(id)?;
        self.folders
            .iter()
            .map(|one| &one.folder)
            .find(|folder| folder.id == id && self.mail.account.folder_access(folder).is_some())
    }

    fn record(&self, id: FolderId) -> Option<Object> {
        let found = records(&self.mail, &self.folders)
            .into_iter()
            .find(|record| record["id"] == ids::folder(id));
        found?.as_object().cloned()
    }

    /// Returns the folder that `parentId` specifies, or `None` for the top level. The viewer must
    /// be allowed to create a folder there.
    fn parent(&self, call: &MethodCall, id: &Value) -> Result<Option<&Folder>, SetError> {
        let missing = || SetError::invalid_property("parentId", "the folder does not exist");
        let find = || id.as_str().and_then(|id| self.folder(call.resolve_id(id)));
        let parent = if id.is_null() { None } else { Some(find().ok_or_else(missing)?) };
        require(self.mail.account.may_create_in(parent)).map(|()| parent)
    }

    /// Validates a folder name and returns the full name for the store. `parent` is the full name
    /// of the parent folder.
    fn full_name(&self, parent: Option<&str>, name: &Value) -> Result<String, SetError> {
        let name: String = name.as_str().unwrap_or_default().nfc().collect();
        if name.trim().is_empty()
            || name.len() > MAX_NAME_LEN
            || name.contains(|c: char| c == '/' || c.is_control())
        {
            return Err(SetError::invalid_property(
                "name",
                format!("the name must be 1 to {MAX_NAME_LEN} bytes long and must not contain /"),
            ));
        }
        let name = match parent.or(self.mail.account.owner.is_public().then_some(PUBLIC_FOLDERS)) {
            Some(parent) => format!("{parent}/{name}"),
            None if name.eq_ignore_ascii_case("inbox") => "INBOX".to_owned(),
            None => name,
        };
        if name.split('/').count() > MAX_DEPTH {
            return Err(SetError::invalid_property("parentId", "the folder is nested too deeply"));
        }
        match self.folders.iter().find(|one| one.folder.name == name) {
            Some(one) => {
                Err(already_exists().with("existingId", json!(ids::folder(one.folder.id))))
            }
            None if self.mail.account.is_activity_log_folder(&name) => Err(forbidden()),
            None => Ok(name),
        }
    }

    async fn store_request(&self, request: Request) -> Result<Response, SetError> {
        match self.mail.context.stores.request(request).await? {
            Response::Refused(Refusal::FolderExists) => Err(already_exists()),
            Response::Refused(Refusal::FolderInUse) => Err(has_child_error()),
            Response::Refused(refusal @ Refusal::BadName) => {
                Err(SetError::invalid_property("name", refusal.to_string()))
            }
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }

    async fn change_directory(&self, changes: Vec<Change>) -> Result<(), SetError> {
        if changes.is_empty() {
            return Ok(());
        }
        let changed = self
            .mail
            .context
            .directory
            .change(self.mail.viewer.actor(), Change::All(changes))
            .await;
        changed.map_err(|error| SetError::new("serverUnavailable", error.to_string()))
    }

    /// Sets the subscription of a folder. Other users' folders are subscribed by default, and each
    /// viewer has a separate setting.
    async fn subscribe(
        &self,
        folder: FolderId,
        name: String,
        subscribed: bool,
    ) -> Result<(), SetError> {
        let account = &self.mail.account;
        if account.is_own() {
            let request = Request::Subscribe { mailbox: account.mailbox(), name, subscribed };
            return self.store_request(request).await.map(drop);
        }
        self.change_directory(Vec::from_iter(account.subscription_change(folder, subscribed))).await
    }

    async fn create(&self, call: &MethodCall, new: &Object) -> Result<FolderId, SetError> {
        let known = ["name", "parentId", "role", "sortOrder", "isSubscribed", "shareWith"];
        if let Some(other) = new.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(SetError::invalid_property(other, "the property cannot be set"));
        }
        let (mail, given) = (&self.mail, |name: &str| new.get(name).unwrap_or(&Value::Null));
        let parent = self.parent(call, given("parentId"))?;
        let name = self.full_name(parent.map(|parent| &*parent.name), given("name"))?;
        let is_free = |purpose| {
            !mail.account.owner.is_public()
                && self.folders.iter().all(|one| one.folder.purpose != purpose)
        };
        let purpose =
            match ROLES.iter().find(|(purpose, role)| given("role") == role && is_free(*purpose)) {
                Some((purpose, _)) => *purpose,
                None if given("role").is_null() => FolderUse::None,
                None => {
                    return Err(SetError::invalid_property(
                        "role",
                        "the role is unknown, or another folder has it",
                    ));
                }
            };
        let subscribed = parse_subscribed(given("isSubscribed"))?;
        let wanted = sharing::parse_share_with(mail, &[], given("shareWith"))?;
        let request =
            Request::CreateFolder { mailbox: mail.account.mailbox(), name: name.clone(), purpose };
        let Response::Folder(Folder { id, .. }) = self.store_request(request).await? else {
            return Err(SetError::not_found());
        };
        let mut changes = mail.context.directory.initial_shares(
            &mail.account.owner,
            parent.map(|parent| parent.id.0),
            id.0,
        );
        changes.extend(sharing::share_changes(mail, id, &[], &wanted));
        // Errors from sharing and subscribing are ignored. The folder has already been created, and
        // the response reports its actual state.
        let _ = (self.change_directory(changes).await, self.subscribe(id, name, subscribed).await);
        Ok(id)
    }

    async fn update(
        &self,
        call: &MethodCall,
        id: &str,
        changes: &Object,
    ) -> Result<Value, SetError> {
        let (mail, folder) = (&self.mail, self.folder(id).ok_or_else(SetError::not_found)?);
        let mut old = self.record(folder.id).ok_or_else(SetError::not_found)?;
        // A null `shareWith` is replaced with an empty map, so that a patch can add the first
        // sharee.
        if old["shareWith"].is_null() && changes.keys().any(|path| path.starts_with("shareWith/")) {
            old["shareWith"] = json!({});
        }
        let mut new = old.clone();
        apply_patch(&mut new, changes)?;
        let now = |name: &str| new.get(name).unwrap_or(&Value::Null);
        let is_changed = |name: &str| now(name) != old.get(name).unwrap_or(&Value::Null);
        let mutable = ["name", "parentId", "isSubscribed", "shareWith", "sortOrder"];
        if let Some(immutable) = old
            .keys()
            .chain(new.keys())
            .find(|name| is_changed(name) && !mutable.contains(&name.as_str()))
        {
            return Err(SetError::invalid_property(immutable, "the property cannot be changed"));
        }
        let subscribed = parse_subscribed(now("isSubscribed"))?;
        let mut shares = Vec::new();
        if is_changed("shareWith") {
            require(mail.account.may_manage(folder))?;
            let known = mail.context.directory.folder_shares(mail.account.owner.id, folder.id.0);
            shares = sharing::share_changes(
                mail,
                folder.id,
                &known,
                &sharing::parse_share_with(mail, &known, now("shareWith"))?,
            );
        }
        let mut name = folder.name.clone();
        if is_changed("name") || is_changed("parentId") {
            name = self.rename(folder, self.parent(call, now("parentId"))?, now("name")).await?;
        }
        self.change_directory(shares).await?;
        if is_changed("isSubscribed") {
            self.subscribe(folder.id, name, subscribed).await?;
        }
        // The sort order is derived from the role and cannot be set. If the client tried to change
        // it, the response reports the unchanged value.
        Ok(if is_changed("sortOrder") {
            json!({ "sortOrder": old["sortOrder"] })
        } else {
            Value::Null
        })
    }

    async fn rename(
        &self,
        folder: &Folder,
        parent: Option<&Folder>,
        name: &Value,
    ) -> Result<String, SetError> {
        if folder.purpose == FolderUse::Inbox {
            return Err(SetError::forbidden("the Inbox cannot be renamed, moved or deleted"));
        }
        if parent.is_some_and(|parent| {
            parent.id == folder.id || is_descendant(&parent.name, &folder.name)
        }) {
            return Err(SetError::invalid_property(
                "parentId",
                "a folder cannot be moved into itself or its subfolders",
            ));
        }
        let MailAccount { account, context, .. } = &self.mail;
        let all = account.all_folders(&context.stores).await.map_err(MethodError::from)?;
        require(account.may_rename(folder, &all))?;
        let (from, to) =
            (folder.name.clone(), self.full_name(parent.map(|parent| &*parent.name), name)?);
        let entry = ActivityLogAction::FolderRenamed { from: &from, to: &to }.entry();
        let request = Request::RenameFolder { mailbox: account.mailbox(), from, to: to.clone() };
        self.store_request(request).await?;
        self.mail.record_activity_log_entry(entry).await;
        let owner = AccountId(account.mailbox().0);
        let rules = follow_folder_rename(&context.directory, owner, &folder.name, &to);
        if !rules.is_empty() {
            // The folder has been renamed, so a failure to update the mail rules is ignored.
            let _ = context.directory.change(self.mail.viewer.actor(), Change::All(rules)).await;
        }
        Ok(to)
    }

    async fn destroy(&self, id: &str, remove_emails: bool) -> Result<(), SetError> {
        let (mail, folder) = (&self.mail, self.folder(id).ok_or_else(SetError::not_found)?);
        require(mail.account.may_manage(folder))?;
        if folder.purpose == FolderUse::Inbox {
            return Err(SetError::forbidden("the Inbox cannot be renamed, moved or deleted"));
        }
        if self.folders.iter().any(|one| is_descendant(&one.folder.name, &folder.name)) {
            return Err(has_child_error());
        }
        // The folder is read again, because the store deletes it by name and because the check for
        // remaining messages needs current counts.
        let now = mail.emails.folders().await?.value;
        let now = now.iter().map(|one| &one.folder).find(|now| now.id == folder.id);
        let folder = now.ok_or_else(SetError::not_found)?;
        if folder.exists > folder.deleted && !remove_emails {
            return Err(SetError::new("mailboxHasEmail", "the folder contains messages"));
        }
        let (mailbox, name) = (mail.account.mailbox(), folder.name.clone());
        self.store_request(Request::RemoveFolder { mailbox, name: name.clone() }).await?;
        // The store keeps the subscription of a deleted folder, as IMAP requires, so it is removed
        // explicitly. A failure to remove the shares is ignored, because folder ids are never
        // reused and a leftover share grants nothing.
        let _ = self.store_request(Request::Subscribe { mailbox, name, subscribed: false }).await;
        let _ = self
            .change_directory(mail.context.directory.unshare(mail.account.owner.id, folder.id.0))
            .await;
        mail.record_activity_log_entry(ActivityLogAction::FolderDeleted(&folder.name).entry())
            .await;
        Ok(())
    }
}

fn parse_subscribed(value: &Value) -> Result<bool, SetError> {
    value.as_bool().or(value.is_null().then_some(true)).ok_or_else(|| {
        SetError::invalid_property("isSubscribed", "the value must be true or false")
    })
}

fn already_exists() -> SetError {
    SetError::new("alreadyExists", "a folder with this name already exists")
}

fn has_child_error() -> SetError {
    SetError::new("mailboxHasChild", "the folder has subfolders")
}
