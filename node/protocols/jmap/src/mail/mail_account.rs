//! Access to the mail of an account, restricted to the viewer's rights.

use std::sync::Arc;

use axum::body::Bytes;
use posthouse_directory::{Actor, Share, ShareAccess, key};
use posthouse_mailbox::{FolderOrder, FolderRights, MailboxBackend, MailboxError, MailboxWriter};
use posthouse_store::{
    BodyHash, CallError, ChangeCursor, Email, EmailId, Emails, FolderId, FolderScope, MailboxId,
    ModSeq, Refusal,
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
    pub(crate) rights: FolderRights,
}

/// What a Mailbox state string stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FoldersVersion {
    pub(super) folders: ModSeq,
    /// The version of the [`FolderOrder`].
    pub(super) order: ModSeq,
}

impl FoldersVersion {
    pub(super) fn new(folders: ModSeq, order: &FolderOrder) -> Self {
        Self { folders, order: order.version() }
    }

    pub(super) fn encode(self) -> String {
        match self.order {
            0 => self.folders.to_string(),
            order => format!("{}o{order}", self.folders),
        }
    }

    pub(super) fn decode(text: &str) -> Option<Self> {
        let (folders, order) = text.split_once('o').unwrap_or((text, "0"));
        Some(Self { folders: ids::parse_number(folders)?, order: ids::parse_number(order)? })
    }
}

impl From<MailboxError> for MethodError {
    fn from(error: MailboxError) -> Self {
        match error {
            MailboxError::Refused(refusal) => refusal.into(),
            MailboxError::Failed(error) => error.into(),
            MailboxError::Directory(error) => Self::new("serverUnavailable", error.to_string()),
            other => Self::new("forbidden", other.to_string()),
        }
    }
}

impl From<MailboxError> for SetError {
    fn from(error: MailboxError) -> Self {
        match error {
            MailboxError::Refused(refusal) => refusal.into(),
            MailboxError::Failed(error) => error.into(),
            other => MethodError::from(other).into(),
        }
    }
}

impl From<CallError> for MethodError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal.into(),
            CallError::Failed(error) => error.into(),
        }
    }
}

impl From<CallError> for SetError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal.into(),
            CallError::Failed(error) => error.into(),
        }
    }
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
        let account = account.filter(|account| account.has_mail());
        let account = account.ok_or_else(|| MethodError::new("accountNotFound", ""))?;
        Self::open(context, viewer, &account).await
    }

    pub(crate) async fn open(
        context: &Arc<JmapContext>,
        viewer: &Viewer,
        account: &JmapAccount,
    ) -> Result<Self, MethodError> {
        let rights = FolderRights::load(account, &context.stores).await?;
        let emails = account.emails(&context.stores, rights.read_scope().clone());
        let (context, viewer, account) = (context.clone(), viewer.clone(), account.clone());
        Ok(Self { context, viewer, account, emails, rights })
    }

    pub(crate) fn writer(&self) -> MailboxWriter<'_> {
        let context = &self.context;
        let backend =
            MailboxBackend::Node { directory: &context.directory, stores: &context.stores };
        let actor = Actor::Account(self.viewer.identity.authenticated_user().id);
        MailboxWriter::new(backend, &self.account, actor)
    }

    /// Returns a suffix that invalidates state strings when the set of visible folders or the
    /// access to private messages changes. The store does not track rights.
    fn state_suffix(&self) -> String {
        match self.rights.read_scope() {
            scope if self.account.has_privacy_exception() => {
                hash_suffix(&format!("{scope:?} private"))
            }
            FolderScope::All => String::new(),
            FolderScope::Only(folders) => hash_suffix(&format!("{folders:?}")),
        }
    }

    /// Returns a suffix that invalidates Mailbox state strings when the rights or shares that the
    /// records report change.
    fn folders_state_suffix(&self) -> String {
        let shares = self.context.directory.all_folder_shares(self.account.owner.id);
        let is_visible =
            |share: &&Share| self.rights.access(FolderId(share.folder)) == Some(ShareAccess::Own);
        let shares: Vec<_> = shares.iter().filter(is_visible).collect();
        match self.account.is_own() && shares.is_empty() {
            true => String::new(),
            false => hash_suffix(&format!(
                "{:?} {:?} {shares:?}",
                self.rights.read_scope(),
                self.account.shared_access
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

    pub(super) async fn folder_order(&self) -> Result<FolderOrder, MethodError> {
        Ok(FolderOrder::load(self.context.documents(self.account.owner.id)).await?)
    }

    pub(super) fn folders_state(&self, at: FoldersVersion) -> String {
        format!("{}{}", at.encode(), self.folders_state_suffix())
    }

    pub(super) fn parse_folders_state(&self, state: &str) -> Option<FoldersVersion> {
        FoldersVersion::decode(state.strip_suffix(&self.folders_state_suffix())?)
    }

    /// Returns the email with the given id if the viewer may read it.
    pub(crate) async fn email(&self, id: &str) -> Result<Option<Email>, MethodError> {
        let Some(id) = ids::parse_email(id) else { return Ok(None) };
        Ok(self.emails.get(vec![id], false).await?.value.pop())
    }

    /// Returns the raw message, or `None` if it has been deleted in the meantime.
    pub(crate) async fn message_bytes(&self, email: &Email) -> Result<Option<Bytes>, MethodError> {
        posthouse_memory::charge(email.size as usize).await;
        self.body(self.account.mailbox(), email.body).await
    }

    pub(super) async fn body(
        &self,
        mailbox: MailboxId,
        body: BodyHash,
    ) -> Result<Option<Bytes>, MethodError> {
        match self.context.stores.mailbox(mailbox).body(body).await {
            Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
            found => Ok(Some(found?)),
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
