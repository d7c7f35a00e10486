//! Seed commands and invariants for fuzzing recoverable items.

use posthouse_cluster::Timestamp;

use crate::{
    Actor, BinChange, FolderChange, FolderId, Keep, MailboxId, ObjectChange, Only, Pick, Request,
    UidSet,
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

fn act(days: u32, request: Request) -> Request {
    let (by, keep) = (Box::new(Actor::server("fuzz")), Keep { days, held: false });
    Request::Act { by, keep, request: Box::new(request) }
}

fn remove(mailbox: MailboxId, folder: FolderId, name: &str) -> Request {
    let (name, only, mail) = (name.into(), Only::Always, Vec::new());
    Request::ChangeObjects { mailbox, change: ObjectChange::Remove { folder, name, only, mail } }
}

/// Returns the requests that make one message and the calendar object `old` recoverable.
pub(crate) fn furniture(mailbox: MailboxId, calendar: FolderId) -> Vec<Request> {
    let message = Request::Remove { mailbox, folder: INBOX, uids: UidSet(vec![(4, 4)]) };
    vec![act(30, message), act(30, remove(mailbox, calendar, "old"))]
}

pub(crate) fn seeds(mailbox: MailboxId, calendar: FolderId) -> Vec<Request> {
    let bin = |change| Request::ChangeBin { mailbox, change };
    let folder = |change| Request::ChangeFolder { mailbox, change };
    let (uids, since) = (|| UidSet(vec![(1, 2)]), Some(Timestamp(3)));
    let from = Pick { folder: Some("INBOX".into()), since, ..Pick::default() };
    let mut seeds: Vec<_> = [
        Request::Remove { mailbox, folder: INBOX, uids: uids() },
        Request::Move { mailbox, folder: INBOX, uids: uids(), to: "Trash".into() },
        folder(FolderChange::Discard { name: "Drafts".into() }),
        folder(FolderChange::Rename { from: "a".into(), to: "g".into() }),
        remove(mailbox, calendar, "a"),
        Request::ChangeObjects { mailbox, change: ObjectChange::Discard { folder: calendar } },
        bin(BinChange::Recover { pick: Pick::default(), to: None }),
        bin(BinChange::Recover { pick: from.clone(), to: Some("back/here".into()) }),
        bin(BinChange::Erase(from)),
        bin(BinChange::NoteEntries(vec![INBOX])),
        bin(BinChange::RemoveEmpty(FolderId(3))),
    ]
    .map(|request| act(30, request))
    .into();
    seeds.push(act(0, bin(BinChange::Expire)));
    seeds
}
