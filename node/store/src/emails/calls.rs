//! Typed methods for reading and modifying emails.

use bytes::Bytes;

use super::*;
use crate::{MailboxId, Refusal, Request, Response, StoreError, Stores};

/// An error from an operation on emails.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EmailError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Failed(#[from] StoreError),
}

type Answer<T> = Result<AsOf<T>, EmailError>;

/// A client for the emails of one mailbox, restricted to the folders that a user may see.
#[derive(Clone)]
pub struct Emails {
    stores: Stores,
    mailbox: MailboxId,
    among: Among,
}

impl Stores {
    /// Returns a client for the emails in the given folders of a mailbox.
    pub fn emails(&self, mailbox: MailboxId, among: Among) -> Emails {
        Emails { stores: self.clone(), mailbox, among }
    }
}

/// Awaits a response and extracts the value of the expected variant.
macro_rules! expect {
    ($answer:expr, $kind:pat => $value:expr) => {{
        let AsOf { value, state, folders_state, complete } = $answer.await?;
        match value {
            $kind => Ok(AsOf { value: $value, state, folders_state, complete }),
            _ => Err(wrong()),
        }
    }};
}

fn wrong() -> EmailError {
    StoreError::Unavailable("the store gave a wrong answer".into()).into()
}

impl Emails {
    /// Sends [`EmailRequest::State`].
    pub async fn state(&self) -> Answer<()> {
        expect!(self.ask(EmailQuestion::State), EmailAnswer::State => ())
    }

    /// Sends [`EmailRequest::Folders`].
    pub async fn folders(&self) -> Answer<Vec<EmailFolder>> {
        expect!(self.ask(EmailQuestion::Folders), EmailAnswer::Folders(all) => all)
    }

    /// Sends [`EmailRequest::Get`].
    pub async fn get(&self, ids: Vec<EmailId>, structure: bool) -> Answer<Vec<Email>> {
        expect!(self.ask(EmailQuestion::Get { ids, structure }), EmailAnswer::Emails(all) => all)
    }

    /// Sends [`EmailRequest::Items`].
    pub async fn of_items(&self, folder: FolderId, uids: Vec<Uid>) -> Answer<Vec<Email>> {
        expect!(self.ask(EmailQuestion::Items { folder, uids }), EmailAnswer::Emails(all) => all)
    }

    /// Sends [`EmailRequest::Threads`].
    pub async fn threads(&self, ids: Vec<ThreadId>) -> Answer<Vec<EmailThread>> {
        expect!(self.ask(EmailQuestion::Threads(ids)), EmailAnswer::Threads(all) => all)
    }

    /// Sends [`EmailRequest::Query`]. If the headers of many messages must be read first, the
    /// request is refused with [`Refusal::is_unfinished`] and the caller should retry.
    pub async fn query(&self, query: EmailQuery) -> Answer<Listed> {
        expect!(self.ask(EmailQuestion::Query(query.into())), EmailAnswer::Listed(part) => part)
    }

    /// Sends [`EmailRequest::Changes`].
    pub async fn changes(&self, since: Cursor, limit: u32) -> Answer<Changed<EmailId>> {
        expect!(self.ask(EmailQuestion::Changes { since, limit }), EmailAnswer::Changes(all) => all)
    }

    /// Sends [`EmailRequest::ThreadChanges`].
    pub async fn thread_changes(&self, since: Cursor, limit: u32) -> Answer<Changed<ThreadId>> {
        let question = EmailQuestion::ThreadChanges { since, limit };
        expect!(self.ask(question), EmailAnswer::ThreadChanges(all) => all)
    }

    /// Sends [`EmailRequest::FolderChanges`].
    pub async fn folder_changes(&self, since: ModSeq) -> Answer<Changed<FolderId>> {
        let question = EmailQuestion::FolderChanges { since };
        expect!(self.ask(question), EmailAnswer::FolderChanges(all) => all)
    }

    /// Sends [`EmailChange::Edit`].
    pub async fn edit(
        &self,
        edits: Vec<(EmailId, Edit)>,
        only_in: Option<ModSeq>,
        may: May,
    ) -> Answer<Edited> {
        let change = EmailChange::Edit { edits, only_in, may };
        expect!(self.change(change), EmailAnswer::Edited(edited) => edited)
    }

    /// Sends [`EmailChange::Create`]. The caller must check the right to add to the folder.
    pub async fn create(&self, new: NewEmail, only_in: Option<ModSeq>) -> Answer<Created> {
        if !self.among.has(new.folder) {
            return Err(Refusal::NoSuchFolder.into());
        }
        let change = EmailChange::Create { new, only_in, gist: Gist::default() };
        expect!(self.change(change), EmailAnswer::Created(created) => created)
    }

    /// Sends [`EmailChange::Upload`].
    pub async fn upload(&self, bytes: Bytes) -> Result<BodyHash, EmailError> {
        match self.change(EmailChange::Upload(Message(bytes))).await?.value {
            EmailAnswer::Uploaded(hash) => Ok(hash),
            _ => Err(wrong()),
        }
    }

    async fn ask(&self, question: EmailQuestion) -> Answer<EmailAnswer> {
        let (mailbox, among) = (self.mailbox, self.among.clone());
        self.call(Request::Emails { mailbox, among, question }).await
    }

    async fn change(&self, change: EmailChange) -> Answer<EmailAnswer> {
        self.call(Request::ChangeEmails { mailbox: self.mailbox, change }).await
    }

    async fn call(&self, request: Request) -> Answer<EmailAnswer> {
        if self.stores.level() < Request::EMAILS_LEVEL {
            return Err(StoreError::OutOfReach("not all nodes are updated yet".into()).into());
        }
        match self.stores.request(request).await? {
            Response::Emails(answer) => Ok(*answer),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(wrong()),
        }
    }
}
