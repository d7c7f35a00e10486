//! Exercises emails. The current leader assigns ids to delivered messages on demand, and clients
//! create drafts from uploads and file them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    Among, BodyHash, Edit, Email, EmailId, EmailQuery, Filter, Flags, FolderUse, May, Message,
    NewEmail, Request, Response, Start, Stores, ThreadId,
};

use super::cluster::KEPT;

/// An email's id, thread and body hash, and whether it is in the Archive folder.
pub(crate) type Shown = (EmailId, ThreadId, BodyHash, bool);

fn text(number: u64) -> Bytes {
    let lines = "a line of a draft\r\n".repeat(if number.is_multiple_of(3) { 1000 } else { 1 });
    format!("References: <first@x>\r\nSubject: draft\r\n\r\n{number} {lines}").into()
}

/// Uploads a message, creates a draft from it and moves the draft to Archive. If the result is
/// `None`, some of the steps may have taken effect.
pub(crate) async fn file(stores: &Stores, number: u64) -> Option<Vec<Shown>> {
    let emails = stores.emails(KEPT, Among::All);
    let folders = emails.folders().await.ok()?.value;
    let of = |purpose| Some(folders.iter().find(|one| one.folder.purpose == purpose)?.folder.id);
    let body = emails.upload(text(number)).await.ok()?;
    let Response::Body(bytes) = stores.request(Request::Body { mailbox: KEPT, body }).await.ok()?
    else {
        panic!("an upload that was acknowledged is not there")
    };
    let (message, flags, received) = (Message(bytes), Flags::default(), Timestamp(number));
    let new = NewEmail { folder: of(FolderUse::Drafts)?, message, flags, received };
    let made = emails.create(new, None).await.ok()?.value;
    let edit = Edit::Update { flags: Vec::new(), to: of(FolderUse::Archive) };
    emails.edit(vec![(made.id, edit)], None, May::default()).await.ok()?;
    Some(vec![(made.id, made.thread, made.body, true)])
}

pub(crate) async fn look(stores: &Stores) -> Option<Vec<Shown>> {
    let emails = stores.emails(KEPT, Among::All);
    let folders = emails.folders().await.ok()?.value;
    let archive = folders.iter().find(|one| one.folder.purpose == FolderUse::Archive)?.folder.id;
    let (filter, sort, start) = (Filter::And(Vec::new()), Vec::new(), Start::Position(0));
    let all =
        EmailQuery { filter, sort, collapse: false, start, limit: EmailQuery::MAX, total: false };
    let mut shown = Vec::new();
    for some in emails.query(all).await.ok()?.value.ids.chunks(Email::MAX) {
        let found = emails.get(some.iter().map(|(id, _)| *id).collect(), false).await.ok()?.value;
        shown.extend(found.iter().map(|one| (one.id, one.thread, one.body, one.folder == archive)));
    }
    Some(shown)
}

/// Records the emails that clients have observed.
#[derive(Default)]
pub(crate) struct Emails {
    ids: BTreeMap<EmailId, (ThreadId, BodyHash)>,
    bodies: BTreeMap<BodyHash, EmailId>,
    filed: BTreeSet<EmailId>,
}

impl Emails {
    /// Records the emails and checks that the id and the thread of a message never change.
    pub(crate) fn saw(&mut self, shown: &[Shown]) -> Result<(), String> {
        for (id, thread, body, is_filed) in shown.iter().copied() {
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
    pub(crate) fn judge(&mut self, shown: &[Shown]) -> Result<(), String> {
        self.saw(shown)?;
        let filed = shown.iter().filter(|one| one.3).count();
        match (shown.len(), filed) == (self.ids.len(), self.filed.len()) {
            true => Ok(()),
            false => {
                Err(format!("{} emails, {filed} filed; there were {}", shown.len(), self.summary()))
            }
        }
    }

    pub(crate) fn summary(&self) -> String {
        format!("{} emails, {} filed", self.ids.len(), self.filed.len())
    }
}

#[test]
fn an_email_that_changes_its_id_or_goes_back_is_noticed() {
    let email = |id, thread, body, is_filed| {
        (EmailId(id), ThreadId(thread), BodyHash([body; 32]), is_filed)
    };
    let holds = |end: &[Shown]| {
        let mut emails = Emails::default();
        emails.saw(&[email(1, 1, 1, true)]).and_then(|()| emails.judge(end)).is_ok()
    };
    assert!(holds(&[email(1, 1, 1, true), email(2, 1, 2, false)]) && !holds(&[]));
    for wrong in
        [email(2, 1, 1, true), email(1, 2, 1, true), email(1, 1, 2, true), email(1, 1, 1, false)]
    {
        assert!(!holds(&[wrong]), "{wrong:?}");
    }
}
