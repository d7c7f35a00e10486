//! Typed methods for reading and modifying emails.

use bytes::Bytes;

use super::*;
use crate::{CallError, MailboxId, Refusal, Request, Response, Stores};

type EmailResult<T> = Result<WithState<T>, CallError>;

/// A client for the emails of one mailbox, restricted to the folders that a user may see.
#[derive(Clone)]
pub struct Emails {
    stores: Stores,
    mailbox: MailboxId,
    folder_scope: FolderScope,
    hides_private: bool,
}

impl Stores {
    /// Returns a client for the emails in the given folders of a mailbox.
    pub fn emails(&self, mailbox: MailboxId, folder_scope: FolderScope) -> Emails {
        Emails { stores: self.clone(), mailbox, folder_scope, hides_private: false }
    }
}

/// Awaits a response and extracts the value of the expected variant.
macro_rules! expect {
    ($answer:expr, $kind:pat => $value:expr) => {{
        let WithState { value, state, folders_state, complete } = $answer.await?;
        match value {
            $kind => Ok(WithState { value: $value, state, folders_state, complete }),
            _ => Err(CallError::unexpected_response()),
        }
    }};
}

impl Emails {
    /// Sets whether reads and edits treat private messages as absent.
    pub fn hiding_private(self, hides_private: bool) -> Self {
        Self { hides_private, ..self }
    }

    /// Sends [`EmailRequest::State`].
    pub async fn state(&self) -> EmailResult<()> {
        expect!(self.read(EmailRequest::State), EmailResponse::State => ())
    }

    /// Sends [`EmailRequest::Folders`].
    pub async fn folders(&self) -> EmailResult<Vec<EmailFolder>> {
        expect!(self.read(EmailRequest::Folders), EmailResponse::Folders(all) => all)
    }

    /// Sends [`EmailRequest::Get`].
    pub async fn get(&self, ids: Vec<EmailId>, structure: bool) -> EmailResult<Vec<Email>> {
        expect!(self.read(EmailRequest::Get { ids, structure }), EmailResponse::Emails(all) => all)
    }

    /// Like [`Self::get`]. The importance is stored with the structure, so it is known only if
    /// that is requested.
    pub async fn get_with_importance(
        &self,
        ids: Vec<EmailId>,
        structure: bool,
    ) -> EmailResult<Vec<EmailWithImportance>> {
        if structure {
            let request = EmailRequest::GetWithImportance(ids);
            return expect!(self.read(request), EmailResponse::EmailsWithImportance(all) => all);
        }
        let unknown = |email| EmailWithImportance { email, importance: None };
        expect!(
            self.read(EmailRequest::Get { ids, structure }),
            EmailResponse::Emails(all) => all.into_iter().map(unknown).collect()
        )
    }

    /// Sends [`EmailRequest::Items`].
    pub async fn get_by_uid(&self, folder: FolderId, uids: Vec<Uid>) -> EmailResult<Vec<Email>> {
        expect!(self.read(EmailRequest::Items { folder, uids }), EmailResponse::Emails(all) => all)
    }

    /// Sends [`EmailRequest::Threads`].
    pub async fn threads(&self, ids: Vec<ThreadId>) -> EmailResult<Vec<EmailThread>> {
        expect!(self.read(EmailRequest::Threads(ids)), EmailResponse::Threads(all) => all)
    }

    /// Sends [`EmailRequest::Query`]. If the headers of many messages must be read first, the
    /// request is refused with [`Refusal::is_unfinished`] and the caller should retry.
    pub async fn query(&self, query: EmailQuery) -> EmailResult<EmailQueryResult> {
        expect!(self.read(EmailRequest::Query(query.into())), EmailResponse::Query(part) => part)
    }

    /// Returns whether [`Self::query_changes`] supports this query.
    pub fn supports_query_changes(&self, query: &EmailQuery) -> bool {
        query.mutability() != Mutability::Untracked
    }

    /// Sends [`EmailRequest::QueryChanges`]. An unsupported query is refused with
    /// [`Refusal::StateTooOld`], because the caller must run the query again in both cases.
    pub async fn query_changes(
        &self,
        query: EmailQuery,
        since: ModSeq,
        up_to: Option<EmailId>,
    ) -> EmailResult<EmailQueryChanges> {
        if !self.supports_query_changes(&query) {
            return Err(Refusal::StateTooOld.into());
        }
        let request = EmailRequest::QueryChanges { query: query.into(), since, up_to };
        expect!(self.read(request), EmailResponse::QueryChanges(changes) => changes)
    }

    /// Sends [`EmailRequest::Changes`].
    pub async fn changes(
        &self,
        since: ChangeCursor,
        limit: u32,
    ) -> EmailResult<ChangeSet<EmailId>> {
        expect!(self.read(EmailRequest::Changes { since, limit }), EmailResponse::Changes(all) => all)
    }

    /// Sends [`EmailRequest::ThreadChanges`].
    pub async fn thread_changes(
        &self,
        since: ChangeCursor,
        limit: u32,
    ) -> EmailResult<ChangeSet<ThreadId>> {
        let query = EmailRequest::ThreadChanges { since, limit };
        expect!(self.read(query), EmailResponse::ThreadChanges(all) => all)
    }

    /// Sends [`EmailRequest::FolderChanges`].
    pub async fn folder_changes(&self, since: ModSeq) -> EmailResult<ChangeSet<FolderId>> {
        let query = EmailRequest::FolderChanges { since };
        expect!(self.read(query), EmailResponse::FolderChanges(all) => all)
    }

    /// Sends [`EmailChange::Edit`].
    pub async fn edit(
        &self,
        edits: Vec<(EmailId, EmailEdit)>,
        if_in_state: Option<ModSeq>,
        rights: EmailRights,
    ) -> EmailResult<EditResult> {
        let change = EmailChange::Edit { edits, if_in_state, rights };
        expect!(self.change(change), EmailResponse::Edited(edited) => edited)
    }

    /// Sends [`EmailChange::Create`]. The caller must check the right to add to the folder.
    pub async fn create(
        &self,
        new: NewEmail,
        if_in_state: Option<ModSeq>,
    ) -> EmailResult<CreatedEmail> {
        if !self.folder_scope.contains(new.folder) {
            return Err(Refusal::NoSuchFolder.into());
        }
        let change = EmailChange::Create { new, if_in_state, summary: EmailSummary::default() };
        expect!(self.change(change), EmailResponse::Created(created) => created)
    }

    /// Sends [`EmailChange::Upload`].
    pub async fn upload(&self, bytes: Bytes) -> Result<BodyHash, CallError> {
        match self.change(EmailChange::Upload(Message(bytes))).await?.value {
            EmailResponse::Uploaded(hash) => Ok(hash),
            _ => Err(CallError::unexpected_response()),
        }
    }

    async fn read(&self, query: EmailRequest) -> EmailResult<EmailResponse> {
        let (mailbox, folder_scope) = (self.mailbox, self.folder_scope.clone());
        self.call(Request::Emails { mailbox, folder_scope, query }).await
    }

    async fn change(&self, change: EmailChange) -> EmailResult<EmailResponse> {
        self.call(Request::ChangeEmails { mailbox: self.mailbox, change }).await
    }

    async fn call(&self, request: Request) -> EmailResult<EmailResponse> {
        let request = if self.hides_private { request.without_private() } else { request };
        match self.stores.request(request).await? {
            Response::Emails(response) => Ok(*response),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(CallError::unexpected_response()),
        }
    }
}
