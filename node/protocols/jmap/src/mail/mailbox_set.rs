//! `Mailbox/set` (RFC 8621 §2.5).

use posthouse_directory::Feature;
use posthouse_mailbox::{
    FolderOrder, MailboxError, NewFolder, Subscriptions, ancestors, is_descendant,
};
use posthouse_store::{EmailFolder, Folder, FolderId, FolderUse, PUBLIC_FOLDERS, Refusal};
use serde_json::{Value, json};
use unicode_normalization::UnicodeNormalization;

use super::{
    FoldersVersion, MailAccount, ids,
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
    order: FolderOrder,
    state: FoldersVersion,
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

fn folder_error(error: MailboxError) -> SetError {
    match error {
        MailboxError::Refused(Refusal::FolderExists) => already_exists(),
        MailboxError::Refused(Refusal::FolderInUse) => has_child_error(),
        MailboxError::Refused(Refusal::BadName) => {
            SetError::invalid_property("name", error.to_string())
        }
        MailboxError::InvalidParent => SetError::invalid_property("parentId", error.to_string()),
        MailboxError::TooManyShares => SetError::invalid_property("shareWith", error.to_string()),
        MailboxError::Protected => {
            SetError::forbidden("the Inbox cannot be renamed, moved or deleted")
        }
        other => other.into(),
    }
}

/// Null stands for the default of RFC 8621 §2.
fn parse_sort_order(value: &Value) -> Result<u32, SetError> {
    let number = if value.is_null() { Some(0) } else { value.as_u64() };
    number
        .and_then(|number| u32::try_from(number).ok())
        .filter(|number| *number < 1 << 31)
        .ok_or_else(|| {
            SetError::invalid_property(
                "sortOrder",
                "the value must be an integer from 0 to 2147483647",
            )
        })
}

impl FolderTree {
    async fn load(call: &MethodCall) -> Result<Self, MethodError> {
        let mail = MailAccount::from_call(call).await?;
        let (order, found) = (mail.folder_order().await?, mail.emails.folders().await?);
        let state = FoldersVersion::new(found.folders_state, &order);
        Ok(Self { mail, folders: found.value, order, state })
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
        let found = records(&self.mail, &self.folders, &self.order)
            .into_iter()
            .find(|record| record["id"] == ids::folder(id));
        found?.as_object().cloned()
    }

    /// Returns the full name of the folder that `parentId` specifies, or `None` for the top level.
    fn parent(&self, call: &MethodCall, id: &Value) -> Result<Option<&str>, SetError> {
        match id.as_str().and_then(|id| self.folder(call.resolve_id(id))) {
            Some(parent) => Ok(Some(parent.name.as_str())),
            None if id.is_null() => Ok(None),
            None => Err(SetError::invalid_property("parentId", "the folder does not exist")),
        }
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
            None => Ok(name),
        }
    }

    fn check_order_supported(&self) -> Result<(), SetError> {
        let is_supported = self.mail.context.directory.supports(Feature::FolderOrder);
        let text = "folders can be arranged when all nodes have been updated";
        is_supported.then_some(()).ok_or_else(|| SetError::forbidden(text))
    }

    async fn set_sort_order(&self, id: FolderId, sort_order: u32) -> Result<(), SetError> {
        let mail = &self.mail;
        let documents = mail.context.documents(mail.account.owner.id);
        // `self.folders` lacks those that the viewer cannot see, whose positions must remain.
        let all = mail.account.all_folders(&mail.context.stores).await?;
        let existing: Vec<_> = all.iter().map(|folder| folder.id).collect();
        Ok(self.order.set(documents, mail.viewer.actor(), id, sort_order, &existing).await?)
    }

    async fn create(&self, call: &MethodCall, new: &Object) -> Result<FolderId, SetError> {
        let known = ["name", "parentId", "role", "sortOrder", "isSubscribed", "shareWith"];
        if let Some(other) = new.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(SetError::invalid_property(other, "the property cannot be set"));
        }
        let (mail, given) = (&self.mail, |name: &str| new.get(name).unwrap_or(&Value::Null));
        let parent = self.parent(call, given("parentId"))?;
        let name = self.full_name(parent, given("name"))?;
        let is_free = |purpose| {
            mail.account.may_assign_special_use()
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
        let sort_order = parse_sort_order(given("sortOrder"))?;
        let wanted = sharing::parse_share_with(mail, &[], given("shareWith"))?;
        let shares = sharing::share_changes(&[], &wanted);
        let new = NewFolder { purpose, subscriptions: Subscriptions::Automatic, shares };
        let folder = mail.writer().add_folder(&name, new).await.map_err(folder_error)?.folder;
        if !subscribed {
            // An error is ignored, because the response reports the folder's actual state.
            let _ = unsubscribe_new(call, &folder.name).await;
        }
        if !given("sortOrder").is_null() && self.check_order_supported().is_ok() {
            // The response also reports the actual sort order.
            let _ = self.set_sort_order(folder.id, sort_order).await;
        }
        Ok(folder.id)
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
        let sort_order = parse_sort_order(now("sortOrder"))?;
        // The checks come first, so that a refused update changes nothing.
        if (is_changed("shareWith") || is_changed("sortOrder")) && !mail.account.may_manage(folder)
        {
            return Err(MailboxError::Denied.into());
        }
        if is_changed("sortOrder") {
            self.check_order_supported()?;
        }
        let mut shares = Vec::new();
        if is_changed("shareWith") {
            let known = mail.context.directory.folder_shares(mail.account.owner.id, folder.id.0);
            shares = sharing::share_changes(
                &known,
                &sharing::parse_share_with(mail, &known, now("shareWith"))?,
            );
        }
        let writer = mail.writer();
        let mut name = folder.name.clone();
        if is_changed("name") || is_changed("parentId") {
            // An unchanged `parentId` is the nearest visible ancestor, which may not be the parent.
            let parent = match is_changed("parentId") {
                true => self.parent(call, now("parentId"))?,
                false => ancestors(&folder.name).next(),
            };
            name = self.full_name(parent, now("name"))?;
            writer.move_folder(folder.id, &name).await.map_err(folder_error)?;
        }
        if !shares.is_empty() {
            writer.change_shares(folder, &shares).await.map_err(folder_error)?;
        }
        if is_changed("isSubscribed") {
            writer.set_subscription(&name, subscribed).await?;
        }
        if is_changed("sortOrder") {
            self.set_sort_order(folder.id, sort_order).await?;
        }
        Ok(Value::Null)
    }

    async fn destroy(&self, id: &str, remove_emails: bool) -> Result<(), SetError> {
        let (mail, folder) = (&self.mail, self.folder(id).ok_or_else(SetError::not_found)?);
        mail.account.check_deletable(folder).map_err(folder_error)?;
        if self.folders.iter().any(|one| is_descendant(&one.folder.name, &folder.name)) {
            return Err(has_child_error());
        }
        // The folder is read again, because the check for remaining messages needs current counts.
        let now = mail.emails.folders().await?.value;
        let now = now.iter().map(|one| &one.folder).find(|now| now.id == folder.id);
        let folder = now.ok_or_else(SetError::not_found)?;
        if folder.exists > folder.deleted && !remove_emails {
            return Err(SetError::new("mailboxHasEmail", "the folder contains messages"));
        }
        mail.writer().delete_folder(folder.id, Subscriptions::Automatic).await.map_err(folder_error)
    }
}

/// Opens the account again, because the rights that the call started with omit the new folder.
async fn unsubscribe_new(call: &MethodCall, name: &str) -> Result<(), MethodError> {
    let mail = MailAccount::from_id(&call.context, &call.viewer, &call.account.id()).await?;
    Ok(mail.writer().set_subscription(name, false).await?)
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
