//! Seed commands and invariants for fuzzing emails.

use bytes::Bytes;
use posthouse_cluster::Timestamp;

use crate::{
    EmailChange, EmailEdit, EmailId, EmailRights, EmailSummary, FlagChange, Flags, FolderId,
    IdAssignment, MailboxId, Message, NewEmail, Request,
};

/// Queries that return a row only if an invariant is violated.
pub(crate) const INVARIANTS: &[&str] = &[
    "SELECT 1 FROM emails e WHERE NOT EXISTS (SELECT 1 FROM items i
        WHERE (i.folder, i.uid, i.flags, i.body) = (e.folder, e.uid, e.flags, e.body)
        AND i.keywords IS e.keywords)",
    "SELECT 1 FROM email_folders n JOIN folders f ON f.id = n.folder AND f.mailbox = n.mailbox
     WHERE f.purpose <> 11 AND (n.numbered, n.emails, n.unread, n.threads, n.unread_threads) <> (SELECT count(*),
        count(iif(flags & 8 = 0, 1, NULL)), count(iif(flags & 25 = 0, 1, NULL)),
        count(DISTINCT iif(flags & 8 = 0, thread, NULL)),
        count(DISTINCT iif(flags & 25 = 0, thread, NULL)) FROM emails WHERE folder = n.folder)",
    "SELECT 1 WHERE (SELECT count(*) FROM emails) <> (SELECT count(*) FROM email_gists)",
    "SELECT 1 FROM email_links l WHERE NOT EXISTS
        (SELECT 1 FROM emails e WHERE e.mailbox = l.mailbox AND e.id = l.id)",
    "SELECT 1 FROM (SELECT mailbox FROM emails UNION SELECT mailbox FROM email_events
        UNION SELECT mailbox FROM email_folders UNION SELECT mailbox FROM email_mailboxes
        UNION SELECT mailbox FROM uploads) WHERE mailbox NOT IN (SELECT id FROM mailboxes)",
];

const INBOX: FolderId = FolderId(1);

fn summary() -> EmailSummary {
    EmailSummary { links: vec![5, -6], preview: "one".into(), has_attachment: true }
}

fn assign_ids(uids: &[u32]) -> EmailChange {
    let items = uids.iter().map(|uid| (*uid, summary())).collect();
    EmailChange::AssignIds(vec![IdAssignment { folder: INBOX, span: (1, 2), items }])
}

fn upload(bytes: &'static [u8]) -> EmailChange {
    EmailChange::Upload(Message(Bytes::from_static(bytes)))
}

/// Returns the requests that create two emails of one thread in the first folder, and an upload.
pub(crate) fn fixture(mailbox: MailboxId) -> [Request; 2] {
    [assign_ids(&[1, 2]), upload(b"bytes")].map(|change| Request::ChangeEmails { mailbox, change })
}

/// Returns requests that modify the data created by [`fixture`].
pub(crate) fn seeds(mailbox: MailboxId) -> [Request; 4] {
    let flags = Flags { system: Flags::SEEN, keywords: vec!["$Junk".into()] };
    let update =
        EmailEdit::Update { flags: vec![(FlagChange::Add, flags.clone())], to: Some(FolderId(2)) };
    let edits = vec![(EmailId(1025), update), (EmailId(1026), EmailEdit::Destroy)];
    let message = Message(Bytes::from_static(b"Message-ID: <a@x>\r\n\r\nnew"));
    let new = NewEmail { folder: INBOX, message, flags, received: Timestamp(5) };
    let edit = EmailChange::Edit { edits, if_in_state: None, rights: EmailRights::default() };
    let create = EmailChange::Create { new, if_in_state: None, summary: summary() };
    [assign_ids(&[2, 3]), upload(b"more"), edit, create]
        .map(|change| Request::ChangeEmails { mailbox, change })
}
