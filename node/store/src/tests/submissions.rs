//! Tests submissions that are held, released and cancelled.

use bytes::Bytes;
use posthouse_cluster::Timestamp;

use super::{ADA, BOB, TestBench, envelope, relay};
use crate::{
    DeliveryId, Message, Refusal, Request, Response, SpoolEntry, SpoolId, Submission,
    SubmissionChange::{self, Cancel, Hide, Release},
    SubmissionOptions, SubmissionQuery,
    UndoStatus::{self, Cancelled, Final, Pending},
};

const DAY: u64 = 24 * 3600 * 1000;

fn add(id: u128, key: u128, known: &[u128], until: Option<u64>) -> SubmissionChange {
    let known = known.iter().copied().map(DeliveryId).collect();
    SubmissionChange::Add {
        id: DeliveryId(id),
        options: SubmissionOptions {
            owner: ADA,
            key,
            known,
            hold_until: until.map(Timestamp),
            note: "n".into(),
        }
        .into(),
        audit_entry: String::new(),
        envelope: envelope("ada@example.test"),
        recipients: vec![relay("bob@example.test"), relay("out@elsewhere.test")],
        message: Message(Bytes::from(format!("Subject: {key}\r\n\r\ntext\r\n"))),
    }
}

impl TestBench {
    fn submit(&mut self, change: SubmissionChange) -> Result<(u128, UndoStatus), Refusal> {
        match self.request(Request::ChangeSubmission(change)) {
            Response::Submissions(all) => Ok((all[0].id.0, all[0].status)),
            Response::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }

    fn submissions(&mut self, which: SubmissionQuery) -> Vec<Submission> {
        match self.request(Request::Submissions(which)) {
            Response::Submissions(all) => all,
            other => panic!("{other:?}"),
        }
    }

    fn queued(&mut self) -> Vec<SpoolEntry> {
        match self.request(Request::Spool { after: SpoolId(0), limit: 100, due: None }) {
            Response::Spool(entries) => entries,
            other => panic!("{other:?}"),
        }
    }
}

const ALL: SubmissionQuery = SubmissionQuery::ByOwner { owner: ADA, key: None, notes: true };

#[test]
fn held_submission_enters_spool_as_new_at_release_time() {
    let mut bench = TestBench::with_ada();
    let release_time = bench.now.0 + 30 * DAY;
    assert_eq!(bench.submit(add(1, 7, &[], Some(release_time))), Ok((1, Pending)));
    assert_eq!(crate::read::totals(&bench.reader).unwrap().spooled, 1);
    bench.request_ok(Request::SpoolRetry { id: None });
    assert_eq!(bench.queued(), []);
    assert_eq!(bench.submissions(SubmissionQuery::Due(Timestamp(release_time - 1))), []);
    assert_eq!(bench.submit(Release(DeliveryId(1))), Err(Refusal::PreconditionFailed));

    let mut bench = bench.restart();
    bench.now = Timestamp(release_time + 5);
    assert_eq!(bench.submissions(SubmissionQuery::Due(bench.now)).len(), 1);
    assert_eq!(bench.submit(Release(DeliveryId(1))), Ok((1, Final)));
    for late in [Release(DeliveryId(1)), Cancel(DeliveryId(1))] {
        assert_eq!(bench.submit(late), Err(Refusal::PreconditionFailed));
    }
    let [entry] = &bench.queued()[..] else { panic!() };
    assert_eq!((entry.accepted, entry.due), (bench.now, bench.now));
    assert_eq!((entry.delivery, entry.recipients.len()), (Some(DeliveryId(1)), 2));
    assert!(matches!(bench.request(Request::SpoolBody { id: entry.id }), Response::Body(_)));
    assert_eq!(bench.submissions(SubmissionQuery::Due(bench.now)), []);
}

#[test]
fn cancelled_submission_is_never_sent_and_its_body_is_deleted() {
    let mut bench = TestBench::with_ada();
    let release_time = bench.now.0;
    bench.submit(add(1, 7, &[], Some(release_time))).unwrap();
    for _ in 0..2 {
        assert_eq!(bench.submit(Cancel(DeliveryId(1))), Ok((1, Cancelled)));
    }
    assert_eq!(bench.submit(Release(DeliveryId(1))), Err(Refusal::PreconditionFailed));
    assert_eq!(bench.submit(Cancel(DeliveryId(2))), Err(Refusal::NotFound));
    assert_eq!(bench.queued(), []);
    let bodies = bench.reader.query_row("SELECT count(*) FROM bodies", [], |row| row.get(0));
    assert_eq!(bodies, Ok(0));
}

#[test]
fn repeated_submission_is_deduplicated_and_does_not_undo_cancel() {
    let mut bench = TestBench::with_ada();
    let release_time = Some(bench.now.0 + 20_000);
    assert_eq!(bench.submit(add(1, 7, &[], release_time)), Ok((1, Pending)));
    assert_eq!(bench.submit(add(2, 7, &[], release_time)), Ok((1, Pending)));
    bench.submit(Cancel(DeliveryId(1))).unwrap();
    assert_eq!(bench.submit(add(3, 7, &[], None)), Ok((1, Cancelled)));
    assert_eq!(bench.queued(), []);
    // A client that has seen the cancelled submission really intends to send the message again.
    for id in [4, 5] {
        assert_eq!(bench.submit(add(id, 7, &[1], None)), Ok((4, Final)));
    }
    assert_eq!((bench.queued().len(), bench.submissions(ALL).len()), (1, 2));
    assert_eq!(
        bench.submissions(SubmissionQuery::ByOwner { owner: BOB, key: None, notes: true }),
        []
    );
}

#[test]
fn submissions_are_limited_by_count_and_age() {
    let mut bench = TestBench::with_ada();
    let (max_pending, release_time) =
        (u128::from(Submission::MAX_PENDING), Some(bench.now.0 + 60 * DAY));
    for id in 0..max_pending {
        bench.submit(add(id, id, &[], release_time)).unwrap();
    }
    assert_eq!(
        bench.submit(add(max_pending, max_pending, &[], release_time)),
        Err(Refusal::OverQuota(vec![ADA]))
    );
    for id in max_pending..max_pending + u128::from(Submission::MAX_RETAINED) + 5 {
        bench.submit(add(id, id, &[], None)).unwrap();
    }
    let all = (Submission::MAX_PENDING + Submission::MAX_RETAINED) as usize;
    assert_eq!(bench.submissions(ALL).len(), all);
    bench.submit(Hide(DeliveryId(0))).unwrap();
    bench.now = Timestamp(bench.now.0 + 8 * DAY);
    for id in 1000..1004 {
        bench.submit(add(id, id, &[], None)).unwrap();
    }
    let left = bench.submissions(ALL);
    assert_eq!(left.len(), Submission::MAX_PENDING as usize + 4);
    assert!(left[0].hidden && left[0].status == Pending && left[0].note == "n");
}
