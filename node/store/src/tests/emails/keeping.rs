//! Tests the order in which email ids are assigned, the retention of changes and uploads, and the
//! final cleanup.

use super::*;
use crate::{
    BodyHash,
    machine::{MAX_EVENTS, TOLD, fuzz::check, has_old_uploads},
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

pub(super) fn upload(bench: &mut Bench, bytes: Vec<u8>) -> BodyHash {
    let answer = bench.request(change(EmailChange::Upload(Message(bytes.into()))));
    let Response::Emails(answer) = answer else { panic!("{answer:?}") };
    let EmailAnswer::Uploaded(hash) = answer.value else { panic!("{answer:?}") };
    hash
}

fn has(bench: &mut Bench, mailbox: MailboxId, body: BodyHash) -> bool {
    matches!(bench.request(Request::Body { mailbox, body }), Response::Body(_))
}

fn sweep(bench: &mut Bench) {
    while bench.request(Request::Sweep) == Response::More(true) {}
}

#[test]
fn nothing_is_written_for_a_mailbox_whose_emails_nobody_asks_for() {
    let mut bench = Bench::with_ada();
    bench.append_many(ADA, "INBOX", 3);
    let (mailbox, folder) = (ADA, bench.folder(ADA, "INBOX").id);
    bench.done(Request::Move { mailbox, folder, uids: set(&[1]), to: "Trash".into() });
    bench.done(Request::RenameFolder { mailbox, from: "INBOX".into(), to: "Old".into() });
    bench.done(Request::DiscardFolder { mailbox, name: "Old".into() });
    assert_eq!(TABLES.map(|table| bench.rows(table)), [0; 7]);
}

#[test]
fn new_mail_is_numbered_first_then_the_newest_of_the_old() {
    let mut bench = Bench::with_ada();
    bench.append_many(ADA, "Archive", 300);
    bench.append_many(ADA, "INBOX", 600);
    let [inbox, archive] = ["INBOX", "Archive"].map(|name| bench.folder(ADA, name).id);
    let portion = |bench: &mut Bench| {
        let request = bench.numbering().unwrap();
        // Two successive leaders may both propose the same batch.
        bench.done(request.clone());
        bench.done(request);
        let all = bench.emails(&Among::All);
        let of = |folder| {
            UidSet::from_uids(all.iter().filter(|one| one.folder == folder).map(|one| one.uid)).0
        };
        (of(inbox), of(archive), bench.state().complete)
    };
    assert_eq!(portion(&mut bench), (vec![(351, 600)], vec![], false));
    bench.append_many(ADA, "INBOX", 1);
    assert_eq!(portion(&mut bench), (vec![(351, 601)], vec![(52, 300)], false));
    assert_eq!(portion(&mut bench), (vec![(101, 601)], vec![(52, 300)], false));
    assert_eq!(portion(&mut bench), (vec![(1, 601)], vec![(1, 300)], true));
    assert!(bench.numbering().is_none());
}

#[test]
fn changes_are_remembered_for_thirty_days_and_up_to_a_number() {
    let mut bench = Bench::with_ada();
    let gone = bench.letters("Trash", &[letter("a", "a", &[])]).remove(0);
    let since = bench.state().state;
    bench.edit(vec![(gone.id, Edit::Destroy)], May::default());
    let destroyed = |bench: &Bench, since: u64| {
        bench.changes(&Among::All, since.into(), 5).map(|all| all.destroyed)
    };
    bench.now.0 += 30 * DAY;
    bench.append_many(ADA, "INBOX", 300);
    bench.number();
    assert_eq!(destroyed(&bench, since), Ok(vec![gone.id]));
    let (mailbox, folder, later) = (ADA, bench.folder(ADA, "INBOX").id, bench.state().state);
    let mark = |bench: &mut Bench, round: u64| {
        let (uids, flags) = (UidSet(vec![ALL]), flags(0, &[&round.to_string()]));
        let change = FlagChange::Replace;
        bench.done(Request::SetFlags {
            mailbox,
            folder,
            uids,
            change,
            flags,
            unchanged_since: None,
        });
    };
    bench.now.0 += 1;
    mark(&mut bench, 0);
    assert_eq!(
        (destroyed(&bench, since), destroyed(&bench, later)),
        (Err(Refusal::Forgotten), Ok(vec![]))
    );
    (1..9).for_each(|round| mark(&mut bench, round));
    assert_eq!(destroyed(&bench, later), Err(Refusal::Forgotten));
    assert!(bench.rows("email_events") as u64 <= MAX_EVENTS + 256);
    assert_eq!(destroyed(&bench, bench.state().state + 1), Err(Refusal::Forgotten), "it never was");
    check(bench.reader(), "forgotten");
}

#[test]
fn a_large_folder_is_discarded_at_once_and_programs_begin_anew() {
    let mut bench = Bench::with_ada();
    bench.append_many(ADA, "Trash", TOLD as usize + 1);
    bench.number();
    let (since, email) = (bench.state().state, bench.emails(&Among::All).remove(0));
    bench.done(Request::DiscardFolder { mailbox: ADA, name: "Trash".into() });
    assert_eq!(bench.rows("emails"), TOLD + 1, "they are erased later");
    assert!(
        bench.emails(&Among::All).is_empty() && bench.get(&Among::All, vec![email.id]).is_empty()
    );
    assert_eq!(bench.changes(&Among::All, since.into(), 5), Err(Refusal::Forgotten));
    assert!(bench.changes(&Among::All, bench.state().state.into(), 5).is_ok());
    sweep(&mut bench);
    assert_eq!(bench.rows("emails") + bench.rows("email_gists"), 0);
}

#[test]
fn a_mailbox_that_is_removed_or_handed_over_leaves_nothing_behind() {
    let mailbox = ADA;
    for end in [
        Request::RemoveMailbox { mailbox },
        Request::DiscardMailbox { mailbox },
        Request::HandOver { mailbox, to: BOB, under: "Ada".into() },
    ] {
        let mut bench = Bench::with_ada();
        bench.done(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
        bench.letters("INBOX", &[letter("a", "a", &["b"])]);
        upload(&mut bench, b"bytes".to_vec());
        assert!(TABLES.iter().all(|table| bench.rows(table) > 0));
        bench.done(end.clone());
        sweep(&mut bench);
        assert_eq!(TABLES.map(|table| bench.rows(table)), [0; 7], "{end:?}");
        assert_eq!(bench.rows("bodies"), bench.rows("items"), "{end:?}");
        check(bench.reader(), "after the end");
    }
}

#[test]
fn an_upload_is_its_owners_for_a_day_and_counts_for_no_quota() {
    let mut bench = Bench::new();
    let quota = Quota { bytes: Some(10), items: Some(1) };
    [ADA, BOB]
        .into_iter()
        .for_each(|mailbox| bench.done(Request::CreateMailbox { mailbox, quota }));
    let [large, empty] = [50_000, 0].map(|size| upload(&mut bench, vec![0; size]));
    assert!(
        has(&mut bench, ADA, large) && has(&mut bench, ADA, empty) && !has(&mut bench, BOB, large)
    );
    let usage = crate::Usage::default();
    assert_eq!(bench.request(Request::Quota { mailbox: ADA }), Response::Quota { usage, quota });
    bench.now.0 += DAY;
    assert!(!has_old_uploads(bench.reader(), bench.now).unwrap());
    assert_eq!(upload(&mut bench, Vec::new()), empty, "its day begins again");
    bench.now.0 += 1;
    assert!(has_old_uploads(bench.reader(), bench.now).unwrap());
    sweep(&mut bench);
    assert!(!has(&mut bench, ADA, large) && has(&mut bench, ADA, empty));
    assert_eq!(bench.rows("bodies"), 1);
    check(bench.reader(), "uploads");
}

#[test]
fn beyond_their_room_the_oldest_uploads_go() {
    let mut bench = Bench::with_ada();
    let mut large = |number: u8| {
        bench.now.0 += 1;
        let request = change(EmailChange::Upload(Message(vec![number].into())));
        let call = Call { id: RequestId(number.into()), at: bench.now, request };
        let mut command =
            crate::command::Command::decode(&prepare(call).ok().unwrap().command).unwrap();
        // Declare a large size without allocating the bytes.
        command.bodies[0].size = (EmailChange::MAX_UPLOADED / 2) as u32;
        bench.apply(vec![command.encode().unwrap()]);
        command.bodies[0].hash
    };
    let all = [1, 2, 3].map(&mut large);
    assert_eq!(all.map(|body| has(&mut bench, ADA, body)), [false, true, true]);
}
