//! Exercises emails. The current leader assigns ids to delivered messages on demand, and clients
//! create drafts from uploads and file them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    BodyHash, Email, EmailEdit, EmailFilter, EmailId, EmailQuery, EmailRights, Flags, FolderScope,
    FolderUse, Message, NewEmail, QueryStart, Request, Response, Stores, ThreadId,
};

use super::cluster::APPEND_ONLY_MAILBOX;

/// An email's id, thread and body hash, and whether it is in the Archive folder.
pub(crate) type ObservedEmail = (EmailId, ThreadId, BodyHash, bool);

fn draft_text(number: u64) -> Bytes {
    let lines = "a line of a draft\r\n".repeat(if number.is_multiple_of(3) { 1000 } else { 1 });
    format!("References: <first@x>\r\nSubject: draft\r\n\r\n{number} {lines}").into()
}

/// Uploads a message, creates a draft from it and moves the draft to Archive. If the result is
/// `None`, some of the steps may have taken effect.
pub(crate) async fn file(stores: &Stores, number: u64) -> Option<Vec<ObservedEmail>> {
    let emails = stores.emails(APPEND_ONLY_MAILBOX, FolderScope::All);
    let folders = emails.folders().await.ok()?.value;
    let folder_id =
        |purpose| Some(folders.iter().find(|one| one.folder.purpose == purpose)?.folder.id);
    let body = emails.upload(draft_text(number)).await.ok()?;
    let Response::Body(bytes) =
        stores.request(Request::Body { mailbox: APPEND_ONLY_MAILBOX, body }).await.ok()?
    else {
        panic!("an upload that was acknowledged is not there")
    };
    let (message, flags, received) = (Message(bytes), Flags::default(), Timestamp(number));
    let new = NewEmail { folder: folder_id(FolderUse::Drafts)?, message, flags, received };
    let created = emails.create(new, None).await.ok()?.value;
    let edit = EmailEdit::Update { flags: Vec::new(), to: folder_id(FolderUse::Archive) };
    emails.edit(vec![(created.id, edit)], None, EmailRights::default()).await.ok()?;
    Some(vec![(created.id, created.thread, created.body, true)])
}

pub(crate) async fn list_emails(stores: &Stores) -> Option<Vec<ObservedEmail>> {
    let emails = stores.emails(APPEND_ONLY_MAILBOX, FolderScope::All);
    let folders = emails.folders().await.ok()?.value;
    let archive = folders.iter().find(|one| one.folder.purpose == FolderUse::Archive)?.folder.id;
    let (filter, sort, start) = (EmailFilter::And(Vec::new()), Vec::new(), QueryStart::Position(0));
    let all = EmailQuery {
        filter,
        sort,
        collapse: false,
        start,
        limit: EmailQuery::MAX_LIMIT,
        total: false,
    };
    let mut observed = Vec::new();
    for chunk in emails.query(all).await.ok()?.value.ids.chunks(Email::MAX_PER_REQUEST) {
        let found = emails.get(chunk.iter().map(|(id, _)| *id).collect(), false).await.ok()?.value;
        observed
            .extend(found.iter().map(|one| (one.id, one.thread, one.body, one.folder == archive)));
    }
    Some(observed)
}

/// Records the emails that clients have observed.
#[derive(Default)]
pub(crate) struct EmailChecker {
    ids: BTreeMap<EmailId, (ThreadId, BodyHash)>,
    bodies: BTreeMap<BodyHash, EmailId>,
    filed: BTreeSet<EmailId>,
}

impl EmailChecker {
    /// Records the emails and checks that the id and the thread of a message never change.
    pub(crate) fn observe(&mut self, observed: &[ObservedEmail]) -> Result<(), String> {
        for (id, thread, body, is_filed) in observed.iter().copied() {
            let same = *self.ids.entry(id).or_insert((thread, body)) == (thread, body);
            if !same || *self.bodies.entry(body).or_insert(id) != id {
                return Err(format!("{id:?} was another email before, or its message was"));
            }
            self.filed.extend(is_filed.then_some(id));
        }
        Ok(())
    }

    /// Checks that the final state contains every email that was observed, and that filed emails
    /// are still filed.
    pub(crate) fn verify(&mut self, observed: &[ObservedEmail]) -> Result<(), String> {
        self.observe(observed)?;
        let filed = observed.iter().filter(|one| one.3).count();
        match (observed.len(), filed) == (self.ids.len(), self.filed.len()) {
            true => Ok(()),
            false => Err(format!(
                "{} emails, {filed} filed; there were {}",
                observed.len(),
                self.summary()
            )),
        }
    }

    pub(crate) fn summary(&self) -> String {
        format!("{} emails, {} filed", self.ids.len(), self.filed.len())
    }
}

#[test]
fn checker_detects_changed_id_or_reverted_filing() {
    let email = |id, thread, body, is_filed| {
        (EmailId(id), ThreadId(thread), BodyHash([body; 32]), is_filed)
    };
    let passes = |end: &[ObservedEmail]| {
        let mut emails = EmailChecker::default();
        emails.observe(&[email(1, 1, 1, true)]).and_then(|()| emails.verify(end)).is_ok()
    };
    assert!(passes(&[email(1, 1, 1, true), email(2, 1, 2, false)]) && !passes(&[]));
    for wrong in
        [email(2, 1, 1, true), email(1, 2, 1, true), email(1, 1, 2, true), email(1, 1, 1, false)]
    {
        assert!(!passes(&[wrong]), "{wrong:?}");
    }
}
