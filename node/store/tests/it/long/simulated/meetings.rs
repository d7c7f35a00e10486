//! Creates, renames and cancels events that have an attendee. The simulation never drains the
//! spool, so the spool holds all mail that was sent, including held submissions that were not
//! cancelled.

use std::collections::BTreeSet;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    BodyHash, DeviceId, FolderId, Message, ObjectChange, ObjectKind, ObjectMetadata,
    ObjectSelector, OutgoingMessage, Precondition, Refusal, Request, Response, SpoolId, Stores,
    SubmissionChange, SubmissionOptions,
};

use super::cluster::DELETION_MAILBOX;

/// An action on the event with a given number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MeetingAction {
    Invite,
    Rename,
    Cancel,
    /// Submits a held message. An even-numbered message is released and an odd-numbered one is
    /// cancelled; then the opposite is attempted.
    Submit,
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
    let folders = stores.mailbox(DELETION_MAILBOX).object_folders_with_defaults(None).await.ok()?;
    folders.iter().find(|folder| folder.slug == "calendar").map(|folder| folder.id)
}

/// Performs an action. If the result is `None`, the action may or may not have taken effect.
pub(crate) async fn perform(stores: &Stores, action: MeetingAction, number: u64) -> Option<()> {
    let (folder, name) = (calendar(stores).await?, number.to_string());
    let mail = |what, kind: u128| {
        let (id, to) = (kind << 64 | u128::from(number), ["guest@far.test".to_owned()]);
        vec![OutgoingMessage::new(id, "from@example.test", &to, text(what, number))]
    };
    let precondition = Precondition::Body(hash("event", number));
    let change = match action {
        MeetingAction::Invite => ObjectChange::Put {
            folder,
            facts: ObjectMetadata {
                ident: name.clone(),
                kind: ObjectKind::Event,
                first: 0,
                last: 1,
                flags: 0,
            },
            name,
            object: Message(Bytes::from(text("event", number))),
            keep_schedule_tag: false,
            by: Some(DeviceId(number)),
            precondition: Precondition::None,
            mail: mail("invitation", 1),
        },
        MeetingAction::Submit => return submit_held_message(stores, number).await,
        MeetingAction::Rename => {
            let new_name = format!("{number} renamed");
            ObjectChange::Move { folder, name, to: folder, new_name, replace: false, precondition }
        }
        MeetingAction::Cancel => {
            ObjectChange::Remove { folder, name, precondition, mail: mail("cancellation", 2) }
        }
    };
    let response =
        stores.request(Request::ChangeObjects { mailbox: DELETION_MAILBOX, change }).await;
    matches!(response, Ok(Response::Stored { .. } | Response::Done)).then_some(())
}

async fn submit_held_message(stores: &Stores, number: u64) -> Option<()> {
    let (key, to) = (3 << 64 | u128::from(number), ["guest@far.test".to_owned()]);
    let OutgoingMessage { delivery: id, envelope, recipients, message } =
        OutgoingMessage::new(key, "from@example.test", &to, text("letter", number));
    let (known, hold_until, note) = (Vec::new(), Some(Timestamp(0)), String::new());
    let options =
        Box::new(SubmissionOptions { owner: DELETION_MAILBOX, key, known, hold_until, note });
    let audit_note = String::new();
    let add = SubmissionChange::Add {
        id,
        options,
        audit_entry: audit_note,
        envelope,
        recipients,
        message,
    };
    let mut ends = [SubmissionChange::Release(id), SubmissionChange::Cancel(id)];
    ends.rotate_left((number % 2) as usize);
    for change in [add].into_iter().chain(ends) {
        let response = stores.request_in(super::cluster::STORE, Request::ChangeSubmission(change));
        if !matches!(
            response.await,
            Ok(Response::Submissions(_) | Response::Refused(Refusal::PreconditionFailed))
        ) {
            return None;
        }
    }
    Some(())
}

/// The events and the spooled mail as read through one node.
pub(crate) struct ObservedMeetings {
    /// The name and body hash of each event.
    events: Vec<(String, BodyHash)>,
    sent: Vec<BodyHash>,
}

pub(crate) async fn read_meetings(stores: &Stores) -> Option<ObservedMeetings> {
    let (folder, selector, after) = (calendar(stores).await?, ObjectSelector::All, String::new());
    let request =
        Request::Objects { mailbox: DELETION_MAILBOX, folder, selector, after, content: false };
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
        let Some(last) = entries.last() else { return Some(ObservedMeetings { events, sent }) };
        after = last.id;
        sent.extend(entries.iter().map(|entry| entry.body));
    }
}

/// Records which actions were attempted and which of them were acknowledged.
#[derive(Default)]
pub(crate) struct MeetingChecker {
    attempted: BTreeSet<(MeetingAction, u64)>,
    pub(crate) acknowledged: BTreeSet<(MeetingAction, u64)>,
}

impl MeetingChecker {
    /// Chooses the next action. A rename or cancellation applies to an event that certainly exists
    /// and has not been touched since; if there is none, the action creates a new event with this
    /// number.
    pub(crate) fn next(&mut self, action: MeetingAction, number: u64) -> (MeetingAction, u64) {
        let is_untouched = |number: &u64| {
            [MeetingAction::Rename, MeetingAction::Cancel]
                .iter()
                .all(|action| !self.attempted.contains(&(*action, *number)))
        };
        // Even-numbered events are skipped because their creation is retried, and an earlier
        // attempt may still be in flight.
        let events =
            self.acknowledged.iter().filter(|(action, _)| *action != MeetingAction::Submit);
        let mut once = events.map(|(_, number)| *number).filter(|number| number % 2 == 1);
        let stored = once.find(is_untouched);
        let next = match stored {
            _ if action == MeetingAction::Submit => (action, number),
            Some(stored) if action != MeetingAction::Invite => (action, stored),
            _ => (MeetingAction::Invite, number),
        };
        self.attempted.insert(next);
        next
    }

    pub(crate) fn verify(&self, observed: &ObservedMeetings) -> Result<(), String> {
        let mut known = (0, 0);
        for (_, number) in
            self.attempted.iter().filter(|(action, _)| *action == MeetingAction::Invite)
        {
            let sent = |what| {
                let wanted = hash(what, *number);
                observed.sent.iter().filter(|hash| **hash == wanted).count()
            };
            let (invited, cancelled, event) =
                (sent("invitation"), sent("cancellation"), hash("event", *number));
            let names: Vec<_> =
                observed.events.iter().filter(|one| one.1 == event).map(|one| &one.0).collect();
            let is_done = |action| self.acknowledged.contains(&(action, *number));
            let holds = invited <= 1
                && names.len() + cancelled == invited
                && (!is_done(MeetingAction::Invite) || invited == 1)
                && (!is_done(MeetingAction::Cancel) || cancelled == 1)
                && (!is_done(MeetingAction::Rename)
                    || names.iter().any(|name| name.ends_with("renamed")));
            if !holds {
                return Err(format!(
                    "event {number} is there as {names:?}, with {invited} invitations and {cancelled} cancellations"
                ));
            }
            known = (known.0 + names.len(), known.1 + invited + cancelled);
        }
        for submission @ (_, number) in
            self.attempted.iter().filter(|(action, _)| *action == MeetingAction::Submit)
        {
            let message = hash("letter", *number);
            let sent = observed.sent.iter().filter(|hash| **hash == message).count();
            let max_sent = usize::from(number.is_multiple_of(2));
            if sent > max_sent || (self.acknowledged.contains(submission) && sent < max_sent) {
                return Err(format!("letter {number} went {sent} times"));
            }
            known.1 += sent;
        }
        match known == (observed.events.len(), observed.sent.len()) {
            true => Ok(()),
            false => Err("there are events or invitations that nobody has made".to_owned()),
        }
    }
}

#[test]
fn checker_detects_missing_or_duplicate_invitation() {
    let mut meetings = MeetingChecker::default();
    let invitation = meetings.next(MeetingAction::Invite, 1);
    let holds = |meetings: &MeetingChecker, events: usize, invitations: usize| {
        let events = vec![("1".to_owned(), hash("event", 1)); events];
        meetings
            .verify(&ObservedMeetings { events, sent: vec![hash("invitation", 1); invitations] })
            .is_ok()
    };
    assert!(holds(&meetings, 0, 0) && holds(&meetings, 1, 1));
    assert!(!holds(&meetings, 1, 0) && !holds(&meetings, 0, 1) && !holds(&meetings, 1, 2));
    meetings.acknowledged.insert(invitation);
    assert!(!holds(&meetings, 0, 0));
}
