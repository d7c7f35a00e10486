//! Tests the order in which email ids are assigned, the retention of changes and uploads, and the
//! final cleanup.

use super::*;
use crate::{
    BodyHash,
    machine::{MAX_EVENTS, MAX_FOLDER_EVENTS, fuzz::check, has_expired_uploads},
};

const DAY: u64 = 24 * 3600 * 1000;
const TABLES: [&str; 7] = [
    "emails",
    "email_gists",
    "email_links",
    "email_events",
    "email_folders",
    "email_mailboxes",
    "uploads",
];

pub(super) fn upload(bench: &mut TestBench, bytes: Vec<u8>) -> BodyHash {
    let response = bench.request(change(EmailChange::Upload(Message(bytes.into()))));
    let Response::Emails(response) = response else { panic!("{response:?}") };
    let EmailResponse::Uploaded(hash) = response.value else { panic!("{response:?}") };
    hash
}

fn has_body(bench: &mut TestBench, mailbox: MailboxId, body: BodyHash) -> bool {
    matches!(bench.request(Request::Body { mailbox, body }), Response::Body(_))
}

fn sweep(bench: &mut TestBench) {
    while bench.request(Request::Sweep) == Response::More(true) {}
}

#[test]
fn email_tables_stay_empty_until_emails_are_requested() {
    let mut bench = TestBench::with_ada();
    bench.append_many(ADA, "INBOX", 3);
    let (mailbox, folder) = (ADA, bench.folder(ADA, "INBOX").id);
    bench.request_ok(Request::Move { mailbox, folder, uids: uid_set(&[1]), to: "Trash".into() });
    bench.request_ok(Request::RenameFolder { mailbox, from: "INBOX".into(), to: "Old".into() });
    bench.request_ok(Request::DiscardFolder { mailbox, name: "Old".into() });
    assert_eq!(TABLES.map(|table| bench.row_count(table)), [0; 7]);
}

#[test]
fn ids_are_assigned_to_new_mail_first_then_newest_to_oldest() {
    let mut bench = TestBench::with_ada();
    bench.append_many(ADA, "Archive", 300);
    bench.append_many(ADA, "INBOX", 600);
    let [inbox, archive] = ["INBOX", "Archive"].map(|name| bench.folder(ADA, name).id);
    let assign_batch = |bench: &mut TestBench| {
        let request = bench.next_id_assignment().unwrap();
        // Two successive leaders may both propose the same batch.
        bench.request_ok(request.clone());
        bench.request_ok(request);
        let all = bench.emails(&FolderScope::All);
        let uid_ranges = |folder| {
            UidSet::from_uids(all.iter().filter(|one| one.folder == folder).map(|one| one.uid)).0
        };
        (uid_ranges(inbox), uid_ranges(archive), bench.state().complete)
    };
    assert_eq!(assign_batch(&mut bench), (vec![(351, 600)], vec![], false));
    bench.append_many(ADA, "INBOX", 1);
    assert_eq!(assign_batch(&mut bench), (vec![(351, 601)], vec![(52, 300)], false));
    assert_eq!(assign_batch(&mut bench), (vec![(101, 601)], vec![(52, 300)], false));
    assert_eq!(assign_batch(&mut bench), (vec![(1, 601)], vec![(1, 300)], true));
    assert!(bench.next_id_assignment().is_none());
}

#[test]
fn change_log_is_limited_by_age_and_count() {
    let mut bench = TestBench::with_ada();
    let gone = bench.append_emails("Trash", &[message("a", "a", &[])]).remove(0);
    let since = bench.state().state;
    bench.edit(vec![(gone.id, EmailEdit::Destroy)], EmailRights::default());
    let destroyed = |bench: &TestBench, since: u64| {
        bench.changes(&FolderScope::All, since.into(), 5).map(|all| all.destroyed)
    };
    bench.now.0 += 30 * DAY;
    bench.append_many(ADA, "INBOX", 300);
    bench.assign_email_ids();
    assert_eq!(destroyed(&bench, since), Ok(vec![gone.id]));
    let (mailbox, folder, later) = (ADA, bench.folder(ADA, "INBOX").id, bench.state().state);
    let replace_keywords = |bench: &mut TestBench, round: u64| {
        let (uids, flags) = (UidSet(vec![ALL]), flags(0, &[&round.to_string()]));
        let change = FlagChange::Replace;
        bench.request_ok(Request::SetFlags {
            mailbox,
            folder,
            uids,
            change,
            flags,
            unchanged_since: None,
        });
    };
    bench.now.0 += 1;
    replace_keywords(&mut bench, 0);
    assert_eq!(
        (destroyed(&bench, since), destroyed(&bench, later)),
        (Err(Refusal::StateTooOld), Ok(vec![]))
    );
    (1..9).for_each(|round| replace_keywords(&mut bench, round));
    assert_eq!(destroyed(&bench, later), Err(Refusal::StateTooOld));
    assert!(bench.row_count("email_events") as u64 <= MAX_EVENTS + 256);
    assert_eq!(
        destroyed(&bench, bench.state().state + 1),
        Err(Refusal::StateTooOld),
        "it never was"
    );
    check(bench.reader(), "forgotten");
}

#[test]
fn discarding_large_folder_is_immediate_and_forces_client_resync() {
    let mut bench = TestBench::with_ada();
    bench.append_many(ADA, "Trash", MAX_FOLDER_EVENTS as usize + 1);
    bench.assign_email_ids();
    let (since, email) = (bench.state().state, bench.emails(&FolderScope::All).remove(0));
    bench.request_ok(Request::DiscardFolder { mailbox: ADA, name: "Trash".into() });
    assert_eq!(bench.row_count("emails"), MAX_FOLDER_EVENTS + 1, "they are erased later");
    assert!(
        bench.emails(&FolderScope::All).is_empty()
            && bench.get(&FolderScope::All, vec![email.id]).is_empty()
    );
    assert_eq!(bench.changes(&FolderScope::All, since.into(), 5), Err(Refusal::StateTooOld));
    assert!(bench.changes(&FolderScope::All, bench.state().state.into(), 5).is_ok());
    sweep(&mut bench);
    assert_eq!(bench.row_count("emails") + bench.row_count("email_gists"), 0);
}

#[test]
fn removed_or_transferred_mailbox_leaves_no_email_rows() {
    let mailbox = ADA;
    for end in [
        Request::RemoveMailbox { mailbox },
        Request::DiscardMailbox { mailbox },
        Request::TransferMailbox { mailbox, to: BOB, under: "Ada".into() },
    ] {
        let mut bench = TestBench::with_ada();
        bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
        bench.append_emails("INBOX", &[message("a", "a", &["b"])]);
        upload(&mut bench, b"bytes".to_vec());
        assert!(TABLES.iter().all(|table| bench.row_count(table) > 0));
        bench.request_ok(end.clone());
        sweep(&mut bench);
        assert_eq!(TABLES.map(|table| bench.row_count(table)), [0; 7], "{end:?}");
        assert_eq!(bench.row_count("bodies"), bench.row_count("items"), "{end:?}");
        check(bench.reader(), "after the end");
    }
}

#[test]
fn upload_is_private_expires_after_a_day_and_uses_no_quota() {
    let mut bench = TestBench::new();
    let quota = Quota { bytes: Some(10), items: Some(1) };
    [ADA, BOB]
        .into_iter()
        .for_each(|mailbox| bench.request_ok(Request::CreateMailbox { mailbox, quota }));
    let [large, empty] = [50_000, 0].map(|size| upload(&mut bench, vec![0; size]));
    assert!(
        has_body(&mut bench, ADA, large)
            && has_body(&mut bench, ADA, empty)
            && !has_body(&mut bench, BOB, large)
    );
    let usage = crate::Usage::default();
    assert_eq!(bench.request(Request::Quota { mailbox: ADA }), Response::Quota { usage, quota });
    bench.now.0 += DAY;
    assert!(!has_expired_uploads(bench.reader(), bench.now).unwrap());
    assert_eq!(upload(&mut bench, Vec::new()), empty, "its day begins again");
    bench.now.0 += 1;
    assert!(has_expired_uploads(bench.reader(), bench.now).unwrap());
    sweep(&mut bench);
    assert!(!has_body(&mut bench, ADA, large) && has_body(&mut bench, ADA, empty));
    assert_eq!(bench.row_count("bodies"), 1);
    check(bench.reader(), "uploads");
}

#[test]
fn oldest_uploads_are_evicted_at_size_limit() {
    let mut bench = TestBench::with_ada();
    let mut large = |number: u8| {
        bench.now.0 += 1;
        let request = change(EmailChange::Upload(Message(vec![number].into())));
        let call = Call { id: RequestId(number.into()), at: bench.now, request };
        let mut command =
            crate::command::Command::decode(&prepare(call).ok().unwrap().command).unwrap();
        // Declare a large size without allocating the bytes.
        command.bodies[0].size = (EmailChange::MAX_UPLOAD_BYTES / 2) as u32;
        bench.apply(vec![command.encode().unwrap()]);
        command.bodies[0].hash
    };
    let all = [1, 2, 3].map(&mut large);
    assert_eq!(all.map(|body| has_body(&mut bench, ADA, body)), [false, true, true]);
}
