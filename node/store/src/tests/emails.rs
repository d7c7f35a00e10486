//! Tests emails, threads, change tracking and email queries.

mod editing;
mod lifecycle;
mod live_store;
mod mailbox_move;
mod queries;
mod query_changes;
mod random_user;
mod summaries;

use super::*;
use crate::{
    ChangeCursor, ChangeSet, EditResult, Email, EmailChange, EmailComparator, EmailCounts,
    EmailEdit, EmailFilter, EmailId, EmailQuery, EmailQueryResult, EmailRequest, EmailResponse,
    EmailRights, EmailSortProperty, FlagChange, FolderChange, FolderScope, FolderUse, IdAssignment,
    Keyword, QueryStart, Refusal, ThreadId, WithState,
    read::emails::{MailboxView, TextMatches, next_unassigned, summary},
};

/// Builds a message with the given Message-ID whose References field lists `parents`.
fn message(id: &str, subject: &str, parents: &[&str]) -> String {
    let references: Vec<_> = parents.iter().map(|id| format!("<{id}@x>")).collect();
    let references = references.join(" ");
    format!("Message-ID: <{id}@x>\r\nReferences: {references}\r\nSubject: {subject}\r\n\r\n{id}")
}

fn query(filter: EmailFilter) -> EmailQuery {
    let (sort, start) = (Vec::new(), QueryStart::Position(0));
    EmailQuery { filter, sort, collapse: false, start, limit: EmailQuery::MAX_LIMIT, total: true }
}

fn move_edit(folder: FolderId) -> EmailEdit {
    EmailEdit::Update { flags: Vec::new(), to: Some(folder) }
}

fn add_flags_edit(system: u8, keywords: &[&str]) -> EmailEdit {
    EmailEdit::Update { flags: vec![(FlagChange::Add, flags(system, keywords))], to: None }
}

fn change(change: EmailChange) -> Request {
    Request::ChangeEmails { mailbox: ADA, change }
}

/// These helpers use Ada's mailbox.
impl TestBench {
    /// Builds the command that assigns ids to the next batch of emails, as the leader would.
    pub(super) fn next_id_assignment(&self) -> Option<Request> {
        let view = MailboxView::load(&self.reader, ADA, &FolderScope::All).ok()?;
        let batches = next_unassigned(&view, true).unwrap()?.into_iter().map(|batch| {
            let read =
                |(uid, body)| (uid, summary::summarise(&load_body(&self.bodies, body).unwrap()));
            let items = batch.items.into_iter().rev().map(read).collect();
            IdAssignment { folder: batch.folder, span: batch.span, items }
        });
        Some(change(EmailChange::AssignIds(batches.collect())))
    }

    pub(super) fn assign_email_ids(&mut self) {
        while let Some(request) = self.next_id_assignment() {
            self.request_ok(request);
        }
    }

    fn read_emails(
        &self,
        among: &FolderScope,
        question: EmailRequest,
    ) -> Result<WithState<EmailResponse>, Refusal> {
        let view = MailboxView::load(&self.reader, ADA, among);
        match view
            .and_then(|view| view.execute(&question, &self.memory.queries, &TextMatches::default()))
        {
            Ok(response) => Ok(response),
            Err(OperationError::Refused(refusal)) => Err(refusal),
            Err(failed) => panic!("{failed:?}"),
        }
    }

    fn state(&self) -> WithState<EmailResponse> {
        self.read_emails(&FolderScope::All, EmailRequest::State).unwrap()
    }

    fn list(&self, among: &FolderScope, query: EmailQuery) -> Result<EmailQueryResult, Refusal> {
        match self.read_emails(among, EmailRequest::Query(query.into()))?.value {
            EmailResponse::Query(listed) => Ok(listed),
            other => panic!("{other:?}"),
        }
    }

    fn get(&self, among: &FolderScope, ids: Vec<EmailId>) -> Vec<Email> {
        match self.read_emails(among, EmailRequest::Get { ids, structure: false }).unwrap().value {
            EmailResponse::Emails(emails) => emails,
            other => panic!("{other:?}"),
        }
    }

    /// Returns all emails in ascending order of id.
    pub(super) fn emails(&self, among: &FolderScope) -> Vec<Email> {
        let all = self.list(among, query(EmailFilter::And(Vec::new()))).unwrap();
        let mut ids: Vec<_> = all.ids.into_iter().map(|(id, _)| id).collect();
        ids.sort_unstable();
        ids.chunks(Email::MAX_PER_REQUEST).flat_map(|ids| self.get(among, ids.to_vec())).collect()
    }

    fn counts(&self, folder: FolderId) -> EmailCounts {
        match self
            .read_emails(&FolderScope::Only(vec![folder]), EmailRequest::Folders)
            .unwrap()
            .value
        {
            EmailResponse::Folders(folders) if folders.len() == 1 => folders[0].counts,
            other => panic!("{other:?}"),
        }
    }

    fn changes(
        &self,
        among: &FolderScope,
        since: ChangeCursor,
        limit: u32,
    ) -> Result<ChangeSet<EmailId>, Refusal> {
        match self.read_emails(among, EmailRequest::Changes { since, limit })?.value {
            EmailResponse::Changes(changed) => Ok(changed),
            other => panic!("{other:?}"),
        }
    }

    fn edit(&mut self, edits: Vec<(EmailId, EmailEdit)>, rights: EmailRights) -> EditResult {
        let response = self.request(change(EmailChange::Edit { edits, if_in_state: None, rights }));
        let Response::Emails(response) = response else { panic!("{response:?}") };
        let EmailResponse::Edited(edited) = response.value else { panic!("{response:?}") };
        edited
    }

    /// Appends messages and assigns their email ids.
    fn append_emails(&mut self, folder: &str, texts: &[String]) -> Vec<Email> {
        let uids = self.append(ADA, folder, &texts.iter().map(String::as_str).collect::<Vec<_>>());
        self.assign_email_ids();
        let question = EmailRequest::Items { folder: self.folder(ADA, folder).id, uids };
        match self.read_emails(&FolderScope::All, question).unwrap().value {
            EmailResponse::Emails(emails) => emails,
            other => panic!("{other:?}"),
        }
    }
}
