//! Access to the mail of an account, restricted to the viewer's rights.

use std::{collections::BTreeMap, sync::Arc};

use axum::body::Bytes;
use posthouse_directory::{Access, Share, key};
use posthouse_store::{
    Among, BodyHash, Cursor, Deed, Email, EmailError, EmailId, Emails, Folder, FolderId, MailboxId,
    May, ModSeq, PUBLIC_FOLDERS, Refusal, Request, Response,
};

use super::{ids, view::Place};
use crate::{
    codec::{MethodError, SetError},
    serve::{Account, Call, Context, Viewer},
};

pub(crate) struct Mail {
    pub(crate) context: Arc<Context>,
    pub(crate) viewer: Viewer,
    pub(crate) account: Account,
    /// The emails in the folders that the viewer may read.
    pub(crate) emails: Emails,
    /// The viewer's access to each folder. `None` means unrestricted access.
    rights: Option<BTreeMap<FolderId, Access>>,
    among: Among,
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
pub(super) fn is_below(name: &str, above: &str) -> bool {
    name.strip_prefix(above).is_some_and(|rest| rest.starts_with('/'))
}

impl Mail {
    pub(crate) async fn of(call: &Call) -> Result<Self, MethodError> {
        Self::open(&call.context, &call.viewer, &call.account).await
    }

    /// Opens the account with the given id. The id `me` selects the viewer's own account.
    pub(crate) async fn named(
        context: &Arc<Context>,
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
        context: &Arc<Context>,
        viewer: &Viewer,
        account: &Account,
    ) -> Result<Self, MethodError> {
        let emails = context.stores.emails(account.mailbox(), Among::All);
        let (context, viewer, account) = (context.clone(), viewer.clone(), account.clone());
        let mut mail = Self { context, viewer, account, emails, rights: None, among: Among::All };
        if mail.account.is_own() && !mail.account.owner.is_shared_mailbox() {
            return Ok(mail);
        }
        let folders = mail.all_folders().await?;
        let rights = folders.iter().filter_map(|folder| Some((folder.id, mail.access(folder)?)));
        let rights: BTreeMap<_, _> = rights.collect();
        if mail.account.owner.is_public()
            || mail.account.access(FolderId(Share::ALL)) < Some(Access::Read)
        {
            mail.among = Among::Only(rights.keys().copied().collect());
            mail.emails = mail.context.stores.emails(mail.account.mailbox(), mail.among.clone());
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
            Response::Folders(all) => Ok(all.into_iter().filter(Folder::is_there).collect()),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(MethodError::new("serverFail", "another answer than was asked for")),
        }
    }

    /// Returns the viewer's access to a folder, or `None` if the folder is hidden from the viewer.
    pub(super) fn access(&self, folder: &Folder) -> Option<Access> {
        let access = self.account.access(folder.id).filter(|access| *access >= Access::Read)?;
        let is_there = !self.account.owner.is_public() || is_below(&folder.name, PUBLIC_FOLDERS);
        is_there.then_some(if self.is_journal(&folder.name) { Access::Read } else { access })
    }

    /// Returns whether `name` is the journal folder of a shared mailbox or one of its descendants.
    /// These folders are read-only for all users.
    pub(super) fn is_journal(&self, name: &str) -> bool {
        self.account.owner.is_shared_mailbox()
            && (name == Deed::FOLDER || is_below(name, Deed::FOLDER))
    }

    /// Returns the viewer's access to the emails in a folder, or `None` if the folder is not
    /// visible.
    pub(super) fn right(&self, folder: FolderId) -> Option<Access> {
        self.rights.as_ref().map_or(Some(Access::Own), |rights| rights.get(&folder).copied())
    }

    pub(super) fn may(&self) -> May {
        let Some(rights) = &self.rights else { return May::default() };
        let changed = rights.iter().filter(|(_, access)| **access >= Access::Write);
        let changed = Among::Only(changed.map(|(id, _)| *id).collect());
        May {
            see: self.among.clone(),
            mark_seen: changed.clone(),
            flag: changed.clone(),
            add: changed.clone(),
            remove: changed,
        }
    }

    /// Returns a suffix that invalidates state strings when the set of visible folders changes. The
    /// store does not track rights.
    fn mark(&self) -> String {
        match &self.among {
            Among::All => String::new(),
            Among::Only(folders) => mark(&format!("{folders:?}")),
        }
    }

    /// Returns a suffix that invalidates Mailbox state strings when the rights or shares that the
    /// records report change.
    fn folders_mark(&self) -> String {
        let shares = self.context.directory.shares_of(self.account.owner.id);
        let is_told = |share: &&Share| self.right(FolderId(share.folder)) == Some(Access::Own);
        let shares: Vec<_> = shares.iter().filter(is_told).collect();
        match self.account.is_own() && shares.is_empty() {
            true => String::new(),
            false => mark(&format!("{:?} {:?} {shares:?}", self.among, self.account.opened)),
        }
    }

    /// Formats the state string for emails and threads.
    pub(crate) fn state(&self, at: impl Into<Cursor>) -> String {
        let Cursor { modseq, within } = at.into();
        format!(
            "{modseq}{}{}",
            within.map(|id| format!("_{}", id.0)).unwrap_or_default(),
            self.mark()
        )
    }

    pub(super) fn read_state(&self, state: &str) -> Option<Cursor> {
        let state = state.strip_suffix(&self.mark())?;
        Some(match state.split_once('_') {
            Some((modseq, id)) => {
                Cursor { modseq: ids::number(modseq)?, within: Some(EmailId(ids::number(id)?)) }
            }
            None => ids::number(state)?.into(),
        })
    }

    pub(super) fn folders_state(&self, at: ModSeq) -> String {
        format!("{at}{}", self.folders_mark())
    }

    pub(super) fn read_folders_state(&self, state: &str) -> Option<ModSeq> {
        ids::number(state.strip_suffix(&self.folders_mark())?)
    }

    /// Returns the email with the given id if the viewer may read it.
    pub(crate) async fn email(&self, id: &str) -> Result<Option<Email>, MethodError> {
        let Some(id) = ids::read_email(id) else { return Ok(None) };
        Ok(self.emails.get(vec![id], false).await?.value.pop())
    }

    /// Returns the raw message, or `None` if it has been deleted in the meantime.
    pub(crate) async fn bytes(&self, email: &Email) -> Result<Option<Bytes>, MethodError> {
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

    pub(super) fn allows_remote(&self) -> bool {
        let (directory, domain) = (&self.context.directory, self.viewer.identity.account.domain);
        directory.flag(key::WEB_REMOTE_PICTURES)
            && directory.appearance(domain).allow.remote_pictures()
    }

    pub(super) fn place(&self, blob: String) -> Place {
        Place { account: self.account.id(), blob, allows_remote: self.allows_remote() }
    }
}

fn mark(of: &str) -> String {
    format!("-{}", &blake3::hash(of.as_bytes()).to_hex()[..12])
}
