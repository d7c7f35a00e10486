//! Fuzzes the state machine by applying arbitrary bytes as a command to a populated store.

use std::cell::RefCell;

use bytes::Bytes;
use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::Connection;
use uuid::Uuid;

use super::{apply_command, emails, moves, recoverable_items};
use crate::{
    Call, DeliveryId, DsnMessage, Envelope, FlagChange, Flags, FolderChange, FolderDelivery,
    FolderId, FolderUse, LocalRecipient, MailboxId, Message, NewItem, ObjectChange, ObjectKind,
    ObjectMetadata, Precondition, Property, Quota, RelayRecipient, Request, RequestId, SpoolId,
    SpoolOutcome, UidSet,
    command::{Command, decode_response},
    prepare::prepare,
    schema::MIGRATIONS,
};

const ANNA: MailboxId = MailboxId(Uuid::from_u128(1));
const BERT: MailboxId = MailboxId(Uuid::from_u128(2));

/// Queries that return a row only if the counters or references are inconsistent.
const INVARIANTS: &[&str] = &[
    "SELECT 1 FROM folders f WHERE
        items <> (SELECT count(*) FROM items WHERE folder = f.id)
        OR size <> (SELECT total(size) FROM items WHERE folder = f.id)
        OR unseen <> (SELECT count(*) FROM items WHERE folder = f.id AND flags & 1 = 0)
        OR deleted <> (SELECT count(*) FROM items WHERE folder = f.id AND flags & 8 <> 0)
        OR uid_next <= (SELECT coalesce(max(uid), 0) FROM items WHERE folder = f.id)",
    "SELECT 1 FROM mailboxes m WHERE
        used_items <> (SELECT total(items) FROM folders WHERE mailbox = m.id AND purpose < 11)
        OR used_bytes <> (SELECT total(size) FROM folders WHERE mailbox = m.id AND purpose < 11)",
    "SELECT 1 FROM bodies b WHERE refs <> (SELECT count(*) FROM items WHERE body = b.id)
        + (SELECT count(*) FROM submissions WHERE body = b.id)
        + (SELECT count(*) FROM spool WHERE body = b.id)
        + (SELECT count(*) FROM object_versions WHERE body = b.id)
        + (SELECT count(*) FROM uploads WHERE body = b.id)",
    "SELECT 1 FROM items WHERE body NOT IN (SELECT id FROM bodies)",
    "SELECT 1 FROM items WHERE folder NOT IN (SELECT id FROM folders)",
    // A discarded folder has the negated row id of its mailbox.
    "SELECT 1 FROM folders WHERE mailbox > 0 AND mailbox NOT IN (SELECT id FROM mailboxes)",
    "SELECT 1 FROM spool WHERE body NOT IN (SELECT id FROM bodies)",
    "SELECT 1 FROM objects WHERE folder NOT IN (SELECT id FROM folders)",
    // In a mailbox that is being imported, an object may follow its item later.
    "SELECT 1 FROM items i JOIN folders f ON f.id = i.folder
        WHERE f.purpose BETWEEN 7 AND 10 AND f.mailbox > 0
        AND f.mailbox NOT IN (SELECT m.id FROM mailboxes m JOIN arrivals a ON m.uuid = a.id)
        AND NOT EXISTS (SELECT 1 FROM objects o WHERE o.folder = i.folder AND o.uid = i.uid)",
    "SELECT 1 FROM edited_drafts WHERE folder NOT IN (SELECT id FROM folders)",
    "SELECT 1 FROM documents WHERE mailbox NOT IN (SELECT id FROM mailboxes)",
    "SELECT 1 FROM document_usage u WHERE bytes <> (SELECT total(length(CAST(value AS BLOB)) + 256)
        FROM documents WHERE mailbox = u.mailbox AND space = u.space)",
    "SELECT 1 FROM properties WHERE folder NOT IN (SELECT id FROM folders)",
];

thread_local! {
    static STORE: RefCell<Connection> = RefCell::new(fixture_database().expect("an empty database in memory"));
}

/// Applies the command, checks the invariants and rolls back.
pub(crate) fn command(data: &[u8]) {
    if let Ok(command) = Command::decode(data) {
        let encoded = command.encode().expect("what was decoded can be encoded");
        let again = Command::decode(&encoded).and_then(|command| command.encode());
        assert_eq!(again, Ok(encoded));
    }
    STORE.with_borrow_mut(|store| {
        let transaction = store.transaction().expect("a transaction");
        let mut events = Vec::new();
        let first = apply_command(&transaction, &mut events, &mut Vec::new(), data)
            .expect("a command never fails");
        decode_response(&first).expect("an answer can be read");
        if Command::decode(data).is_ok() {
            let again = apply_command(&transaction, &mut events, &mut Vec::new(), data)
                .expect("nor when it comes again");
            assert_eq!(first, again, "an answer is remembered");
        }
        check(&transaction, "the store");
    });
}

/// Panics if an invariant is violated.
pub(crate) fn check(store: &Connection, name: &str) {
    for sql in
        INVARIANTS.iter().chain(emails::fuzz::INVARIANTS).chain(recoverable_items::fuzz::INVARIANTS)
    {
        let mut statement = store.prepare_cached(sql).expect("a query");
        assert!(!statement.exists([]).expect("a result"), "{name}: {sql}");
    }
}

/// Returns a database populated by [`fixture`].
fn fixture_database() -> Result<Connection, MachineError> {
    let connection = Connection::open_in_memory()?;
    for step in MIGRATIONS {
        connection.execute_batch(step.sql())?;
    }
    for data in fixture() {
        apply_command(&connection, &mut Vec::new(), &mut Vec::new(), &data)?;
    }
    Ok(connection)
}

/// Returns the commands that create two mailboxes with folders and items, a spooled message, and
/// moves in progress.
fn fixture() -> Vec<Bytes> {
    let drafts = || "Drafts".to_owned();
    let mut requests = vec![
        Request::CreateMailbox { mailbox: ANNA, quota: Quota::default() },
        Request::CreateMailbox { mailbox: BERT, quota: Quota { bytes: Some(100), items: Some(3) } },
        Request::CreateFolder { mailbox: ANNA, name: "a/b".into(), purpose: FolderUse::None },
        append(ANNA, "INBOX", &["one", "two", "three"]),
        append(ANNA, &drafts(), &["one"]),
        append(BERT, "INBOX", &["two"]),
        deliver(),
        Request::CreateFolder { mailbox: BERT, name: "gone".into(), purpose: FolderUse::None },
        append(BERT, "gone", &["two"]),
        Request::DiscardFolder { mailbox: BERT, name: "gone".into() },
    ];
    requests.extend(moves::fuzz::fixture(BERT));
    let (purpose, slug) = (FolderUse::Calendar, "work".into());
    requests.push(objects(ObjectChange::CreateFolder {
        purpose,
        slug,
        properties: vec![property()],
    }));
    requests.push(put("old"));
    requests.extend(recoverable_items::fuzz::fixture(ANNA, CALENDAR));
    requests.push(put("a"));
    requests.extend(emails::fuzz::fixture(ANNA));
    encoded(requests)
}

/// Returns the seed corpus: commands that modify the data created by [`fixture`].
pub(crate) fn seeds() -> Vec<Bytes> {
    let (inbox, uids) = (FolderId(1), || UidSet(vec![(1, 2)]));
    let message = || Message(Bytes::from_static(b"Subject: r\r\n\r\nreport"));
    let flags = Flags { system: Flags::DELETED, keywords: vec!["$Junk".into()] };
    let change = FlagChange::Add;
    let folder = |change| Request::ChangeFolder { mailbox: ANNA, change };
    let deferred = SpoolOutcome::Deferred { error: "450 later".into(), delay_reported: true };
    let local = vec![LocalRecipient { mailbox: ANNA, address: "a@x.test".into() }];
    let report = DsnMessage { local, relay: vec![relay("c@y.test")], message: message() };
    let outgoing =
        crate::OutgoingMessage::new(1, "a@x.test", &["b@y.test".into()], b"\r\nx\r\n".to_vec());
    let mut requests = vec![
        append(ANNA, "INBOX", &["new", "newer"]),
        deliver(),
        deliver_to_folder(),
        Request::SetFlags {
            mailbox: ANNA,
            folder: inbox,
            uids: uids(),
            change,
            flags,
            unchanged_since: Some(9),
        },
        Request::Copy { mailbox: ANNA, folder: inbox, uids: uids(), to: "a/b".into() },
        Request::Move { mailbox: ANNA, folder: inbox, uids: uids(), to: "Drafts".into() },
        Request::Expunge { mailbox: ANNA, folder: inbox, uids: Some(uids()) },
        Request::Remove { mailbox: ANNA, folder: inbox, uids: uids() },
        Request::RenameFolder { mailbox: ANNA, from: "a".into(), to: "c".into() },
        Request::RemoveFolder { mailbox: ANNA, name: "a/b".into() },
        Request::Subscribe { mailbox: ANNA, name: "a/b".into(), subscribed: false },
        Request::RemoveMailbox { mailbox: ANNA },
        Request::BeginMailbox { mailbox: MailboxId(Uuid::from_u128(4)), quota: Quota::default() },
        Request::DiscardFolder { mailbox: ANNA, name: "a/b".into() },
        folder(FolderChange::Create { name: "d/e".into(), purpose: FolderUse::None }),
        folder(FolderChange::Rename { from: "a".into(), to: "f".into() }),
        folder(FolderChange::Discard { name: "a/b".into() }),
        Request::CopyWithin { mailbox: ANNA, folder: inbox, uids: uids(), to: "Trash".into() },
        Request::DiscardMailbox { mailbox: ANNA },
        Request::Sweep,
        Request::TransferMailbox { mailbox: BERT, to: ANNA, under: "Bert".into() },
        objects(ObjectChange::CreateFolder {
            purpose: FolderUse::Contacts,
            slug: "b".into(),
            properties: vec![property()],
        }),
        objects(ObjectChange::SetProperties { folder: CALENDAR, properties: vec![property()] }),
        objects(ObjectChange::DiscardFolder { folder: CALENDAR }),
        put("new"),
        put("a"),
        objects(ObjectChange::Remove {
            folder: CALENDAR,
            name: "a".into(),
            precondition: Precondition::None,
            mail: Vec::new(),
        }),
        objects(ObjectChange::Move {
            folder: CALENDAR,
            name: "a".into(),
            to: CALENDAR,
            new_name: "c".into(),
            replace: true,
            precondition: Precondition::Folder(10),
        }),
        Request::ChangeSubmission(crate::SubmissionChange::Add {
            id: crate::DeliveryId(1),
            options: crate::SubmissionOptions {
                owner: ANNA,
                key: 1,
                known: Vec::new(),
                hold_until: None,
                note: "{}".into(),
            }
            .into(),
            audit_entry: String::new(),
            envelope: outgoing.envelope,
            recipients: outgoing.recipients,
            message: outgoing.message,
        }),
        Request::SpoolRetry { id: None },
        Request::SpoolRemove { id: SpoolId(1) },
    ];
    requests.push(Request::SpoolUpdate {
        id: SpoolId(1),
        outcomes: vec![("b@y.test".into(), SpoolOutcome::Done), ("c@y.test".into(), deferred)],
        due: Timestamp(9),
        dsn: Some(Box::new(report)),
    });
    requests.extend(archiving());
    requests.extend(moves::fuzz::seeds());
    requests.extend(emails::fuzz::seeds(ANNA));
    requests.extend(recoverable_items::fuzz::seeds(ANNA, CALENDAR));
    // Use request ids that the fixture does not use.
    encoded(requests).into_iter().map(|bytes| with_new_request_id(&bytes)).collect()
}

fn archiving() -> [Request; 2] {
    let envelope = crate::ArchiveEnvelope {
        delivery: crate::DeliveryId(9),
        matched_scopes: vec![(None, crate::Direction::In)],
        sender: crate::ArchiveParty::default(),
        recipients: Vec::new(),
        authenticated: Vec::new(),
        client: None,
        author: "a@x.test".into(),
        subject: "one".into(),
    };
    let captures = vec![crate::ArchiveCapture { message: 0, envelope }];
    let import = crate::ArchiveChange::Import {
        volume: MailboxId::volume(crate::Month(1), &[1; 32]),
        modseq: 4,
        rows: vec![(1, Timestamp(2), true), (3, Timestamp(4), false)],
        bodies: ["record", "message", "seal"].map(|text| Message(text.into())).to_vec(),
    };
    [Request::Archived { request: Box::new(deliver()), captures }, Request::ChangeArchive(import)]
}

fn with_new_request_id(data: &[u8]) -> Bytes {
    let command = Command::decode(data).map(|mut command| {
        command.call.id.0 += 1_000;
        command.encode()
    });
    command.and_then(|encoded| encoded).unwrap_or_default()
}

fn encoded(requests: Vec<Request>) -> Vec<Bytes> {
    let calls = requests.into_iter().zip(1..).map(|(request, number)| Call {
        id: RequestId(number),
        at: Timestamp(7),
        request,
    });
    calls.filter_map(|call| prepare(call).ok()).map(|prepared| prepared.command).collect()
}

/// The last folder that [`fixture`] creates.
const CALENDAR: FolderId = FolderId(16);

fn objects(change: ObjectChange) -> Request {
    Request::ChangeObjects { mailbox: ANNA, change }
}

fn property() -> Property {
    Property { viewer: Some(BERT), name: "name".into(), value: Some("Work".into()) }
}

fn put(name: &str) -> Request {
    let (first, last) = (i64::MIN, i64::MAX);
    let facts =
        ObjectMetadata { ident: name.into(), kind: ObjectKind::Event, first, last, flags: 1 };
    let object = Message(Bytes::from_static(b"BEGIN:VCALENDAR"));
    let (keep_schedule_tag, precondition, mail) = (true, Precondition::None, Vec::new());
    let (name, by) = (name.into(), Some(crate::DeviceId(7)));
    objects(ObjectChange::Put {
        folder: CALENDAR,
        name,
        object,
        facts,
        keep_schedule_tag,
        by,
        precondition,
        mail,
    })
}

fn append(mailbox: MailboxId, folder: &str, texts: &[&str]) -> Request {
    let new = |text: &&str| NewItem {
        message: Message(Bytes::from(format!("Subject: {text}\r\n\r\n{text}"))),
        flags: Flags::default(),
        received: Timestamp(5),
    };
    Request::Append { mailbox, folder: folder.into(), messages: texts.iter().map(new).collect() }
}

fn relay(address: &str) -> RelayRecipient {
    RelayRecipient::new(address.into(), None, 6)
}

fn deliver_to_folder() -> Request {
    let recipient = LocalRecipient { mailbox: ANNA, address: "a@x.test".into() };
    let Request::Deliver { envelope, relay, message, .. } = deliver() else { unreachable!() };
    let (delivery, local) =
        (DeliveryId(1), vec![FolderDelivery::without_flags(recipient, FolderUse::Junk)]);
    Request::DeliverTo { delivery, envelope, local, relay, message }
}

fn deliver() -> Request {
    let envelope = Envelope {
        sender: "s@x.test".into(),
        envelope_id: None,
        return_full: false,
        eight_bit: false,
        utf8: false,
    };
    Request::Deliver {
        envelope,
        local: vec![LocalRecipient { mailbox: ANNA, address: "a@x.test".into() }],
        relay: vec![relay("b@y.test"), relay("c@y.test")],
        message: Message(Bytes::from_static(b"Subject: d\r\n\r\ndelivered")),
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn mutated_commands_preserve_invariants() {
        let seeds = seeds();
        assert_eq!(seeds.len(), 67);
        let mut random = StdRng::seed_from_u64(31);
        let mut decoded = 0;
        for round in 0..3_000 {
            let mut bytes = seeds[round % seeds.len()].to_vec();
            for _ in 0..random.random_range(0..4) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..4) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, random.random()),
                    2 => bytes[at] ^= 1 << random.random_range(0..8),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            decoded += usize::from(Command::decode(&bytes).is_ok());
            command(&bytes);
        }
        assert!(decoded > 500, "{decoded}");
    }

    #[test]
    fn every_seed_command_succeeds() {
        for seed in seeds() {
            let mut store = fixture_database().unwrap();
            let transaction = store.transaction().unwrap();
            let response =
                apply_command(&transaction, &mut Vec::new(), &mut Vec::new(), &seed).unwrap();
            let response = decode_response(&response).unwrap();
            assert!(!matches!(response, crate::Response::Refused(_)), "{response:?}");
        }
    }
}
