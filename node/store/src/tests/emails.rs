//! Tests emails, threads, change tracking and email queries.

mod editing;
mod gists;
mod keeping;
mod listing;
mod moved;
mod running;
mod user;

use super::*;
use crate::{
    Among, AsOf, By, Changed, Cursor, Edit, Edited, Email, EmailAnswer, EmailChange, EmailCounts,
    EmailId, EmailQuery, EmailQuestion, Filter, FlagChange, FolderChange, FolderUse, Keyword,
    Listed, May, Numbering, Order, Refusal, Start, ThreadId,
    read::emails::{Found, View, gist, unnumbered},
};

/// Builds a message with the given Message-ID whose References field lists `parents`.
fn letter(id: &str, subject: &str, answers: &[&str]) -> String {
    let references: Vec<_> = answers.iter().map(|id| format!("<{id}@x>")).collect();
    let references = references.join(" ");
    format!("Message-ID: <{id}@x>\r\nReferences: {references}\r\nSubject: {subject}\r\n\r\n{id}")
}

fn query(filter: Filter) -> EmailQuery {
    let (sort, start) = (Vec::new(), Start::Position(0));
    EmailQuery { filter, sort, collapse: false, start, limit: EmailQuery::MAX, total: true }
}

fn moved_to(folder: FolderId) -> Edit {
    Edit::Update { flags: Vec::new(), to: Some(folder) }
}

fn flagged(system: u8, keywords: &[&str]) -> Edit {
    Edit::Update { flags: vec![(FlagChange::Add, flags(system, keywords))], to: None }
}

fn change(change: EmailChange) -> Request {
    Request::ChangeEmails { mailbox: ADA, change }
}

/// These helpers use Ada's mailbox.
impl Bench {
    /// Builds the command that assigns ids to the next batch of emails, as the leader would.
    pub(super) fn numbering(&self) -> Option<Request> {
        let view = View::of(&self.reader, ADA, &Among::All).ok()?;
        let portions = unnumbered(&view, true).unwrap()?.into_iter().map(|portion| {
            let read = |(uid, body)| (uid, gist::of(&load(&self.bodies, body).unwrap()));
            let items = portion.items.into_iter().rev().map(read).collect();
            Numbering { folder: portion.folder, span: portion.span, items }
        });
        Some(change(EmailChange::Number(portions.collect())))
    }

    pub(super) fn number(&mut self) {
        while let Some(request) = self.numbering() {
            self.done(request);
        }
    }

    fn ask(&self, among: &Among, question: EmailQuestion) -> Result<AsOf<EmailAnswer>, Refusal> {
        let view = View::of(&self.reader, ADA, among);
        match view.and_then(|view| view.answer(&question, &self.memory.lists, &Found::default())) {
            Ok(answer) => Ok(answer),
            Err(Stop::Refused(refusal)) => Err(refusal),
            Err(failed) => panic!("{failed:?}"),
        }
    }

    fn state(&self) -> AsOf<EmailAnswer> {
        self.ask(&Among::All, EmailQuestion::State).unwrap()
    }

    fn list(&self, among: &Among, query: EmailQuery) -> Result<Listed, Refusal> {
        match self.ask(among, EmailQuestion::Query(query.into()))?.value {
            EmailAnswer::Listed(listed) => Ok(listed),
            other => panic!("{other:?}"),
        }
    }

    fn get(&self, among: &Among, ids: Vec<EmailId>) -> Vec<Email> {
        match self.ask(among, EmailQuestion::Get { ids, structure: false }).unwrap().value {
            EmailAnswer::Emails(emails) => emails,
            other => panic!("{other:?}"),
        }
    }

    /// Returns all emails in ascending order of id.
    pub(super) fn emails(&self, among: &Among) -> Vec<Email> {
        let all = self.list(among, query(Filter::And(Vec::new()))).unwrap();
        let mut ids: Vec<_> = all.ids.into_iter().map(|(id, _)| id).collect();
        ids.sort_unstable();
        ids.chunks(Email::MAX).flat_map(|ids| self.get(among, ids.to_vec())).collect()
    }

    fn counts(&self, folder: FolderId) -> EmailCounts {
        match self.ask(&Among::Only(vec![folder]), EmailQuestion::Folders).unwrap().value {
            EmailAnswer::Folders(folders) if folders.len() == 1 => folders[0].counts,
            other => panic!("{other:?}"),
        }
    }

    fn changes(
        &self,
        among: &Among,
        since: Cursor,
        limit: u32,
    ) -> Result<Changed<EmailId>, Refusal> {
        match self.ask(among, EmailQuestion::Changes { since, limit })?.value {
            EmailAnswer::Changes(changed) => Ok(changed),
            other => panic!("{other:?}"),
        }
    }

    fn edit(&mut self, edits: Vec<(EmailId, Edit)>, may: May) -> Edited {
        let answer = self.request(change(EmailChange::Edit { edits, only_in: None, may }));
        let Response::Emails(answer) = answer else { panic!("{answer:?}") };
        let EmailAnswer::Edited(edited) = answer.value else { panic!("{answer:?}") };
        edited
    }

    /// Appends messages and assigns their email ids.
    fn letters(&mut self, folder: &str, texts: &[String]) -> Vec<Email> {
        let uids = self.append(ADA, folder, &texts.iter().map(String::as_str).collect::<Vec<_>>());
        self.number();
        let question = EmailQuestion::Items { folder: self.folder(ADA, folder).id, uids };
        match self.ask(&Among::All, question).unwrap().value {
            EmailAnswer::Emails(emails) => emails,
            other => panic!("{other:?}"),
        }
    }
}
