//! Seed commands and invariants for fuzzing recoverable items.

use posthouse_cluster::Timestamp;

use crate::{
    Actor, DeletedItemRetention, FolderChange, FolderId, MailboxId, ObjectChange, Precondition,
    RecoverableChange, RecoverableFilter, Request, UidSet,
};

/// Queries that return a row only if an invariant is violated.
pub(crate) const INVARIANTS: &[&str] = &[
    "SELECT 1 FROM trail WHERE mailbox NOT IN (SELECT id FROM mailboxes)",
    "SELECT 1 FROM objects o JOIN folders f ON f.id = o.folder
     WHERE f.purpose = 11 AND f.mailbox > 0 AND o.uid > 0
        AND f.mailbox NOT IN (SELECT m.id FROM mailboxes m JOIN arrivals a ON m.uuid = a.id)
        AND f.mailbox NOT IN (SELECT m.id FROM mailboxes m JOIN departures d ON m.uuid = d.id)
        AND NOT EXISTS (SELECT 1 FROM items i WHERE i.folder = o.folder AND i.uid = o.uid)",
];

const INBOX: FolderId = FolderId(1);

fn audited(days: u32, request: Request) -> Request {
    let (by, retention) =
        (Box::new(Actor::server("fuzz")), DeletedItemRetention { days, on_hold: false });
    Request::Audited { by, retention, request: Box::new(request) }
}

fn remove(mailbox: MailboxId, folder: FolderId, name: &str) -> Request {
    let (name, precondition, mail) = (name.into(), Precondition::None, Vec::new());
    Request::ChangeObjects {
        mailbox,
        change: ObjectChange::Remove { folder, name, precondition, mail },
    }
}

/// Returns the requests that make one message and the calendar object `old` recoverable.
pub(crate) fn fixture(mailbox: MailboxId, calendar: FolderId) -> Vec<Request> {
    let message = Request::Remove { mailbox, folder: INBOX, uids: UidSet(vec![(4, 4)]) };
    vec![audited(30, message), audited(30, remove(mailbox, calendar, "old"))]
}

pub(crate) fn seeds(mailbox: MailboxId, calendar: FolderId) -> Vec<Request> {
    let recoverable = |change| Request::ChangeRecoverable { mailbox, change };
    let folder = |change| Request::ChangeFolder { mailbox, change };
    let (uids, since) = (|| UidSet(vec![(1, 2)]), Some(Timestamp(3)));
    let from =
        RecoverableFilter { folder: Some("INBOX".into()), since, ..RecoverableFilter::default() };
    let mut seeds: Vec<_> = [
        Request::Remove { mailbox, folder: INBOX, uids: uids() },
        Request::Move { mailbox, folder: INBOX, uids: uids(), to: "Trash".into() },
        folder(FolderChange::Discard { name: "Drafts".into() }),
        folder(FolderChange::Rename { from: "a".into(), to: "g".into() }),
        remove(mailbox, calendar, "a"),
        Request::ChangeObjects {
            mailbox,
            change: ObjectChange::DiscardFolder { folder: calendar },
        },
        recoverable(RecoverableChange::Recover { filter: RecoverableFilter::default(), to: None }),
        recoverable(RecoverableChange::Recover {
            filter: from.clone(),
            to: Some("back/here".into()),
        }),
        recoverable(RecoverableChange::Purge(from)),
        recoverable(RecoverableChange::RecordArrivals(vec![INBOX])),
        recoverable(RecoverableChange::ResetFutureStamps),
        recoverable(RecoverableChange::RemoveEmpty(FolderId(3))),
    ]
    .map(|request| audited(30, request))
    .into();
    seeds.push(audited(0, recoverable(RecoverableChange::Expire)));
    seeds
}
