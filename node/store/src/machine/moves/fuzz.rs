//! Seed commands for fuzzing mailbox moves.

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use uuid::Uuid;

use crate::{
    BodyHash, DeliveryId, EmailCounters, EmailEvent, EmailId, EmailSummary, EmailsState, Flags,
    Folder, FolderId, FolderState, FolderUse, MailboxId, MailboxState, Message, MoveChunk, MoveId,
    MoveStep, MovedEmail, MovedItem, Request, RequestId, SyncPosition, ThreadId, UidSet,
};

const CARL: MailboxId = MailboxId(Uuid::from_u128(3));
const LEAVING: MoveId = MoveId(7 << 64);
const ARRIVING: MoveId = MoveId(8 << 64);
const FOLDER: FolderId = FolderId(1 << 33);
const BODY: &[u8] = b"Subject: moved\r\n\r\nmoved";

/// Returns the requests that start one outgoing move and partially import another mailbox.
pub(crate) fn fixture(source: MailboxId) -> Vec<Request> {
    let folder = Folder {
        id: FOLDER,
        name: "INBOX".into(),
        purpose: FolderUse::Inbox,
        subscribed: true,
        uid_validity: 4,
        uid_next: 9,
        highest_modseq: 20,
        exists: 1,
        unseen: 1,
        deleted: 0,
        size: BODY.len() as u64,
    };
    let folders = MoveChunk::Folders(vec![FolderState { folder, horizon: 2, tombstones: 1 }]);
    let steps = [
        MoveStep::BeginExport { mailbox: source, id: LEAVING, to: GroupId(2) },
        MoveStep::BeginImport { mailbox: CARL, id: ARRIVING, from: GroupId(3) },
        MoveStep::Import { id: ARRIVING, step: 1, chunks: vec![folders, items(&[3, 4]), email(3)] },
    ];
    steps.into_iter().map(Request::Moving).collect()
}

fn email(uid: u32) -> MoveChunk {
    let summary = EmailSummary { links: vec![1], ..EmailSummary::default() };
    let email = MovedEmail { id: EmailId(2), thread: ThreadId(1), uid, modseq: 12, summary };
    MoveChunk::Emails { folder: FOLDER, emails: vec![email] }
}

fn items(uids: &[u32]) -> MoveChunk {
    let item = |uid: &u32| MovedItem {
        uid: *uid,
        modseq: 11,
        flags: Flags { system: Flags::FLAGGED, keywords: vec!["$Junk".into()] },
        received: Timestamp(5),
        sent: None,
        size: BODY.len() as u32,
        body: BodyHash(*blake3::hash(BODY).as_bytes()),
    };
    let until = SyncPosition { modseq: 11, uid: 4 };
    let messages = vec![Message(Bytes::from_static(BODY))];
    MoveChunk::Items { folder: FOLDER, items: uids.iter().map(item).collect(), until, messages }
}

/// Returns requests that modify the data created by [`fixture`].
pub(crate) fn seeds() -> Vec<Request> {
    let (folder, until) = (FOLDER, SyncPosition { modseq: 12, uid: 3 });
    let (id, thread, at) = (EmailId(2), ThreadId(1), Timestamp(5));
    let counters = Some(EmailCounters { next_id: 3, state: 12, ..EmailCounters::default() });
    let (body, message) = (BodyHash(*blake3::hash(BODY).as_bytes()), Message(BODY.into()));
    let chunks = vec![
        email(4),
        MoveChunk::EmailEvents(vec![EmailEvent {
            modseq: 12,
            id,
            thread,
            from: None,
            to: Some(folder),
            at,
        }]),
        MoveChunk::EmailsState(EmailsState { counters, ..EmailsState::default() }),
        MoveChunk::Upload { body, at, message },
        items(&[4, 5]),
        MoveChunk::Tombstones { folder, ranges: vec![(12, 3, 3), (13, 1, 2)], until },
        MoveChunk::Retain { folder, uids: UidSet(vec![(5, 5)]), horizon: 12 },
        MoveChunk::Responses {
            responses: vec![(RequestId(9), Bytes::from_static(&[0]))],
            until: 4,
        },
        MoveChunk::Deliveries { deliveries: vec![DeliveryId(5)] },
        MoveChunk::Mailbox(MailboxState {
            modseq: 30,
            next_validity: 9,
            ..MailboxState::default()
        }),
        MoveChunk::DeletedFolders(vec![folder]),
    ];
    let mut steps: Vec<_> = chunks
        .into_iter()
        .map(|part| MoveStep::Import { id: ARRIVING, step: 2, chunks: vec![part] })
        .collect();
    steps.extend([
        MoveStep::Freeze { id: LEAVING, since: 0, items: 100, bytes: 10_000 },
        MoveStep::Abort { id: LEAVING },
        MoveStep::Drop { id: ARRIVING },
        MoveStep::Activate { id: ARRIVING },
        MoveStep::Salvage { mailbox: CARL, lost: GroupId(3) },
    ]);
    steps.into_iter().map(Request::Moving).collect()
}
