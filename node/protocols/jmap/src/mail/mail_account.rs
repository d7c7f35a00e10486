//! Access to the mail of an account, restricted to the viewer's rights.

use std::{collections::BTreeMap, sync::Arc};

use axum::body::Bytes;
use posthouse_directory::{Share, ShareAccess, key};
use posthouse_store::{
    BodyHash, ChangeCursor, Email, EmailError, EmailId, EmailRights, Emails, Folder, FolderId,
    FolderScope, MailboxId, ModSeq, PUBLIC_FOLDERS, Refusal, Request, Response,
    SharedMailboxAuditEntry,
};

use super::{ids, view::MessageLocation};
use crate::{
    codec::{MethodError, SetError},
    server::{JmapAccount, JmapContext, MethodCall, Viewer},
};

pub(crate) struct MailAccount {
    pub(crate) context: Arc<JmapContext>,
    pub(crate) viewer: Viewer,
    pub(crate) account: JmapAccount,
    /// The emails in the folders that the viewer may read.
    pub(crate) emails: Emails,
    /// The viewer's access to each folder. `None` means unrestricted access.
    rights: Option<BTreeMap<FolderId, ShareAccess>>,
    visible_folders: FolderScope,
}

impl From<EmailError> for MethodError {
    fn from(error: EmailError) -> Self {
        match error {
            EmailError::Refused(refusal) => refusal.into(),
            EmailError::Failed(error) => error.into(),
        }
    }
}

impl From<EmailError> for SetError {
    fn from(error: EmailError) -> Self {
        match error {
            EmailError::Refused(refusal) => refusal.into(),
            EmailError::Failed(error) => error.into(),
        }
    }
}

/// Returns whether the folder `name` is a descendant of `ancestor`.
pub(super) fn is_descendant(name: &str, ancestor: &str) -> bool {
    name.strip_prefix(ancestor).is_some_and(|rest| rest.starts_with('/'))
}

impl MailAccount {
    pub(crate) async fn from_call(call: &MethodCall) -> Result<Self, MethodError> {
        Self::open(&call.context, &call.viewer, &call.account).await
    }

    /// Opens the account with the given id. The id `me` selects the viewer's own account.
    pub(crate) async fn from_id(
        context: &Arc<JmapContext>,
        viewer: &Viewer,
        id: &str,
    ) -> Result<Self, MethodError> {
        let account = if id == "me" {
            Some(context.own_account(viewer))
        } else {
            context.account(viewer, id)
        };
        let account = account.filter(super::has_mail);
        let account = account.ok_or_else(|| MethodError::new("accountNotFound", ""))?;
        Self::open(context, viewer, &account).await
    }

    pub(crate) async fn open(
        context: &Arc<JmapContext>,
        viewer: &Viewer,
        account: &JmapAccount,
    ) -> Result<Self, MethodError> {
        let emails = context.stores.emails(account.mailbox(), FolderScope::All);
        let (context, viewer, account) = (context.clone(), viewer.clone(), account.clone());
        let mut mail = Self {
            context,
            viewer,
            account,
            emails,
            rights: None,
            visible_folders: FolderScope::All,
        };
        if mail.account.is_own() && !mail.account.owner.is_shared_mailbox() {
            return Ok(mail);
        }
        let folders = mail.all_folders().await?;
        let rights = folders.iter().filter_map(|folder| Some((folder.id, mail.access(folder)?)));
        let rights: BTreeMap<_, _> = rights.collect();
        if mail.account.owner.is_public()
            || mail.account.access(FolderId(Share::ALL)) < Some(ShareAccess::Read)
        {
            mail.visible_folders = FolderScope::Only(rights.keys().copied().collect());
            mail.emails =
                mail.context.stores.emails(mail.account.mailbox(), mail.visible_folders.clone());
        }
        mail.rights = Some(rights);
        Ok(mail)
    }

    /// Returns all folders, including those that are hidden from the viewer.
    pub(super) async fn all_folders(&self) -> Result<Vec<Folder>, MethodError> {
        match self
            .context
            .stores
            .request(Request::Folders { mailbox: self.account.mailbox() })
            .await?
        {
            Response::Folders(all) => Ok(all.into_iter().filter(Folder::is_present).collect()),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(MethodError::new("serverFail", "another answer than was asked for")),
        }
    }

    /// Returns the viewer's access to a folder, or `None` if the folder is hidden from the viewer.
    pub(super) fn access(&self, folder: &Folder) -> Option<ShareAccess> {
        let access =
            self.account.access(folder.id).filter(|access| *access >= ShareAccess::Read)?;
        let is_visible =
            !self.account.owner.is_public() || is_descendant(&folder.name, PUBLIC_FOLDERS);
        is_visible.then_some(if self.is_journal_folder(&folder.name) {
            ShareAccess::Read
        } else {
            access
        })
    }

    /// Returns whether `name` is the journal folder of a shared mailbox or one of its descendants.
    /// These folders are read-only for all users.
    pub(super) fn is_journal_folder(&self, name: &str) -> bool {
        self.account.owner.is_shared_mailbox()
            && (name == SharedMailboxAuditEntry::FOLDER
                || is_descendant(name, SharedMailboxAuditEntry::FOLDER))
    }

    /// Returns the viewer's access to the emails in a folder, or `None` if the folder is not
    /// visible.
    pub(super) fn email_access(&self, folder: FolderId) -> Option<ShareAccess> {
        self.rights.as_ref().map_or(Some(ShareAccess::Own), |rights| rights.get(&folder).copied())
    }

    pub(super) fn permissions(&self) -> EmailRights {
        let Some(rights) = &self.rights else { return EmailRights::default() };
        let writable = rights.iter().filter(|(_, access)| **access >= ShareAccess::Write);
        let writable = FolderScope::Only(writable.map(|(id, _)| *id).collect());
        EmailRights {
            read: self.visible_folders.clone(),
            set_seen: writable.clone(),
            set_flags: writable.clone(),
            add: writable.clone(),
            remove: writable,
        }
    }

    /// Returns a suffix that invalidates state strings when the set of visible folders changes. The
    /// store does not track rights.
    fn state_suffix(&self) -> String {
        match &self.visible_folders {
            FolderScope::All => String::new(),
            FolderScope::Only(folders) => hash_suffix(&format!("{folders:?}")),
        }
    }

    /// Returns a suffix that invalidates Mailbox state strings when the rights or shares that the
    /// records report change.
    fn folders_state_suffix(&self) -> String {
        let shares = self.context.directory.shares_of(self.account.owner.id);
        let is_visible =
            |share: &&Share| self.email_access(FolderId(share.folder)) == Some(ShareAccess::Own);
        let shares: Vec<_> = shares.iter().filter(is_visible).collect();
        match self.account.is_own() && shares.is_empty() {
            true => String::new(),
            false => hash_suffix(&format!(
                "{:?} {:?} {shares:?}",
                self.visible_folders, self.account.shared_access
            )),
        }
    }

    /// Formats the state string for emails and threads.
    pub(crate) fn state(&self, at: impl Into<ChangeCursor>) -> String {
        let ChangeCursor { modseq, within } = at.into();
        format!(
            "{modseq}{}{}",
            within.map(|id| format!("_{}", id.0)).unwrap_or_default(),
            self.state_suffix()
        )
    }

    pub(super) fn parse_state(&self, state: &str) -> Option<ChangeCursor> {
        let state = state.strip_suffix(&self.state_suffix())?;
        Some(match state.split_once('_') {
            Some((modseq, id)) => ChangeCursor {
                modseq: ids::parse_number(modseq)?,
                within: Some(EmailId(ids::parse_number(id)?)),
            },
            None => ids::parse_number(state)?.into(),
        })
    }

    pub(super) fn folders_state(&self, at: ModSeq) -> String {
        format!("{at}{}", self.folders_state_suffix())
    }

    pub(super) fn parse_folders_state(&self, state: &str) -> Option<ModSeq> {
        ids::parse_number(state.strip_suffix(&self.folders_state_suffix())?)
    }

    /// Returns the email with the given id if the viewer may read it.
    pub(crate) async fn email(&self, id: &str) -> Result<Option<Email>, MethodError> {
        let Some(id) = ids::parse_email(id) else { return Ok(None) };
        Ok(self.emails.get(vec![id], false).await?.value.pop())
    }

    /// Returns the raw message, or `None` if it has been deleted in the meantime.
    pub(crate) async fn message_bytes(&self, email: &Email) -> Result<Option<Bytes>, MethodError> {
        self.body(self.account.mailbox(), email.body).await
    }

    pub(super) async fn body(
        &self,
        mailbox: MailboxId,
        body: BodyHash,
    ) -> Result<Option<Bytes>, MethodError> {
        match self.context.stores.request(Request::Body { mailbox, body }).await? {
            Response::Body(bytes) => Ok(Some(bytes)),
            Response::Refused(refusal) if refusal != Refusal::NotFound => Err(refusal.into()),
            _ => Ok(None),
        }
    }

    pub(super) fn allows_remote_images(&self) -> bool {
        let (directory, domain) = (&self.context.directory, self.viewer.identity.account.domain);
        directory.flag(key::WEB_REMOTE_IMAGES)
            && directory.appearance(domain).allow.remote_pictures()
    }

    pub(super) fn message_location(&self, blob: String) -> MessageLocation {
        MessageLocation {
            account: self.account.id(),
            blob,
            allows_remote_images: self.allows_remote_images(),
        }
    }
}

fn hash_suffix(text: &str) -> String {
    format!("-{}", &blake3::hash(text.as_bytes()).to_hex()[..12])
}
