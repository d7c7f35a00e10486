//! Creates, renames and cancels events that have an attendee. The simulation never drains the
//! spool, so the spool holds all mail that was sent, including held submissions that were not
//! cancelled.

use std::collections::BTreeSet;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    BodyHash, DeviceId, Facts, FolderId, Holding, Message, ObjectChange, ObjectKind, Only,
    Outgoing, Refusal, Request, Response, SpoolId, Stores, SubmissionChange, Which,
};

use super::cluster::SORTED;

/// An action on the event with a given number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Deed {
    Invite,
    Rename,
    CallOff,
    /// Submits a held message. An even-numbered message is released and an odd-numbered one is
    /// cancelled; then the opposite is attempted.
    Write,
}

/// Builds a message or an event. Every third one is too large to be stored inline in the Raft log.
fn text(what: &str, number: u64) -> Vec<u8> {
    let lines = if number.is_multiple_of(3) { 2000 } else { 1 };
    format!("Subject: {what}\r\n\r\n{}", format!("{what} {number}\r\n").repeat(lines)).into_bytes()
}

fn hash(what: &str, number: u64) -> BodyHash {
    BodyHash(*blake3::hash(&text(what, number)).as_bytes())
}

async fn calendar(stores: &Stores) -> Option<FolderId> {
    let folders = stores.object_folders(SORTED, None).await.ok()?.ok()?;
    folders.iter().find(|folder| folder.slug == "calendar").map(|folder| folder.id)
}

/// Performs an action. If the result is `None`, the action may or may not have taken effect.
pub(crate) async fn perform(stores: &Stores, deed: Deed, number: u64) -> Option<()> {
    let (folder, name) = (calendar(stores).await?, number.to_string());
    let mail = |what, kind: u128| {
        let (id, to) = (kind << 64 | u128::from(number), ["guest@far.test".to_owned()]);
        vec![Outgoing::new(id, "from@example.test", &to, text(what, number))]
    };
    let only = Only::Body(hash("event", number));
    let change = match deed {
        Deed::Invite => ObjectChange::Put {
            folder,
            facts: Facts {
                ident: name.clone(),
                kind: ObjectKind::Event,
                first: 0,
                last: 1,
                flags: 0,
            },
            name,
            object: Message(Bytes::from(text("event", number))),
            quiet: false,
            by: Some(DeviceId(number)),
            only: Only::Always,
            mail: mail("invitation", 1),
        },
        Deed::Write => return write(stores, number).await,
        Deed::Rename => {
            let new_name = format!("{number} renamed");
            ObjectChange::Move { folder, name, to: folder, new_name, replace: false, only }
        }
        Deed::CallOff => ObjectChange::Remove { folder, name, only, mail: mail("cancellation", 2) },
    };
    let answer = stores.request(Request::ChangeObjects { mailbox: SORTED, change }).await;
    matches!(answer, Ok(Response::Stored { .. } | Response::Done)).then_some(())
}

async fn write(stores: &Stores, number: u64) -> Option<()> {
    let (key, to) = (3 << 64 | u128::from(number), ["guest@far.test".to_owned()]);
    let Outgoing { delivery: id, envelope, recipients, message } =
        Outgoing::new(key, "from@example.test", &to, text("letter", number));
    let (known, until, note) = (Vec::new(), Some(Timestamp(0)), String::new());
    let holding = Box::new(Holding { owner: SORTED, key, known, until, note });
    let deed = String::new();
    let add = SubmissionChange::Add { id, holding, deed, envelope, recipients, message };
    let mut ends = [SubmissionChange::Release(id), SubmissionChange::Cancel(id)];
    ends.rotate_left((number % 2) as usize);
    for change in [add].into_iter().chain(ends) {
        let answer = stores.request_in(super::cluster::STORE, Request::ChangeSubmission(change));
        if !matches!(
            answer.await,
            Ok(Response::Submissions(_) | Response::Refused(Refusal::Changed))
        ) {
            return None;
        }
    }
    Some(())
}

/// The events and the spooled mail as read through one node.
pub(crate) struct Shown {
    /// The name and body hash of each event.
    events: Vec<(String, BodyHash)>,
    sent: Vec<BodyHash>,
}

pub(crate) async fn look(stores: &Stores) -> Option<Shown> {
    let (folder, which, after) = (calendar(stores).await?, Which::All, String::new());
    let request = Request::Objects { mailbox: SORTED, folder, which, after, content: false };
    let Ok(Response::Objects { objects, more: false }) = stores.request(request).await else {
        return None;
    };
    let events = objects.into_iter().map(|object| (object.row.name, object.body)).collect();
    let (mut sent, mut after) = (Vec::new(), SpoolId(0));
    loop {
        let request = Request::Spool { after, limit: 100, due: None };
        let Ok(Response::Spool(entries)) = stores.request_in(super::cluster::STORE, request).await
        else {
            return None;
        };
        let Some(last) = entries.last() else { return Some(Shown { events, sent }) };
        after = last.id;
        sent.extend(entries.iter().map(|entry| entry.body));
    }
}

/// Records which actions were attempted and which of them were acknowledged.
#[derive(Default)]
pub(crate) struct Meetings {
    tried: BTreeSet<(Deed, u64)>,
    pub(crate) acknowledged: BTreeSet<(Deed, u64)>,
}

impl Meetings {
    /// Chooses the next action. A rename or cancellation applies to an event that certainly exists
    /// and has not been touched since; if there is none, the action creates a new event with this
    /// number.
    pub(crate) fn next(&mut self, deed: Deed, number: u64) -> (Deed, u64) {
        let is_alone = |number: &u64| {
            [Deed::Rename, Deed::CallOff].iter().all(|deed| !self.tried.contains(&(*deed, *number)))
        };
        // Even-numbered events are skipped because their creation is retried, and an earlier
        // attempt may still be in flight.
        let events = self.acknowledged.iter().filter(|(deed, _)| *deed != Deed::Write);
        let mut once = events.map(|(_, number)| *number).filter(|number| number % 2 == 1);
        let stored = once.find(is_alone);
        let next = match stored {
            _ if deed == Deed::Write => (deed, number),
            Some(stored) if deed != Deed::Invite => (deed, stored),
            _ => (Deed::Invite, number),
        };
        self.tried.insert(next);
        next
    }

    pub(crate) fn judge(&self, shown: &Shown) -> Result<(), String> {
        let mut known = (0, 0);
        for (_, number) in self.tried.iter().filter(|(deed, _)| *deed == Deed::Invite) {
            let sent = |what| {
                let wanted = hash(what, *number);
                shown.sent.iter().filter(|hash| **hash == wanted).count()
            };
            let (invited, off, event) =
                (sent("invitation"), sent("cancellation"), hash("event", *number));
            let names: Vec<_> =
                shown.events.iter().filter(|one| one.1 == event).map(|one| &one.0).collect();
            let is_done = |deed| self.acknowledged.contains(&(deed, *number));
            let holds = invited <= 1
                && names.len() + off == invited
                && (!is_done(Deed::Invite) || invited == 1)
                && (!is_done(Deed::CallOff) || off == 1)
                && (!is_done(Deed::Rename) || names.iter().any(|name| name.ends_with("renamed")));
            if !holds {
                return Err(format!(
                    "event {number} is there as {names:?}, with {invited} invitations and {off} cancellations"
                ));
            }
            known = (known.0 + names.len(), known.1 + invited + off);
        }
        for written @ (_, number) in self.tried.iter().filter(|(deed, _)| *deed == Deed::Write) {
            let letter = hash("letter", *number);
            let sent = shown.sent.iter().filter(|hash| **hash == letter).count();
            let most = usize::from(number.is_multiple_of(2));
            if sent > most || (self.acknowledged.contains(written) && sent < most) {
                return Err(format!("letter {number} went {sent} times"));
            }
            known.1 += sent;
        }
        match known == (shown.events.len(), shown.sent.len()) {
            true => Ok(()),
            false => Err("there are events or invitations that nobody has made".to_owned()),
        }
    }
}

#[test]
fn an_event_without_its_one_invitation_is_noticed() {
    let mut meetings = Meetings::default();
    let asked = meetings.next(Deed::Invite, 1);
    let holds = |meetings: &Meetings, events: usize, invitations: usize| {
        let events = vec![("1".to_owned(), hash("event", 1)); events];
        meetings.judge(&Shown { events, sent: vec![hash("invitation", 1); invitations] }).is_ok()
    };
    assert!(holds(&meetings, 0, 0) && holds(&meetings, 1, 1));
    assert!(!holds(&meetings, 1, 0) && !holds(&meetings, 0, 1) && !holds(&meetings, 1, 2));
    meetings.acknowledged.insert(asked);
    assert!(!holds(&meetings, 0, 0));
}
