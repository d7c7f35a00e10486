//! Tests submissions that are held, released and cancelled.

use bytes::Bytes;
use posthouse_cluster::Timestamp;

use super::{ADA, BOB, Bench, envelope, relay};
use crate::{
    DeliveryId, Holding, Message, Refusal, Request, Response, SpoolEntry, SpoolId, Submission,
    SubmissionChange::{self, Cancel, Forget, Release},
    UndoStatus::{self, Cancelled, Final, Pending},
    WhichSubmissions,
};

const DAY: u64 = 24 * 3600 * 1000;

fn add(id: u128, key: u128, known: &[u128], until: Option<u64>) -> SubmissionChange {
    let known = known.iter().copied().map(DeliveryId).collect();
    SubmissionChange::Add {
        id: DeliveryId(id),
        holding: Holding { owner: ADA, key, known, until: until.map(Timestamp), note: "n".into() }
            .into(),
        deed: String::new(),
        envelope: envelope("ada@example.test"),
        recipients: vec![relay("bob@example.test"), relay("out@elsewhere.test")],
        message: Message(Bytes::from(format!("Subject: {key}\r\n\r\ntext\r\n"))),
    }
}

impl Bench {
    fn submit(&mut self, change: SubmissionChange) -> Result<(u128, UndoStatus), Refusal> {
        match self.request(Request::ChangeSubmission(change)) {
            Response::Submissions(all) => Ok((all[0].id.0, all[0].status)),
            Response::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }

    fn submitted(&mut self, which: WhichSubmissions) -> Vec<Submission> {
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

const ALL: WhichSubmissions = WhichSubmissions::Of { owner: ADA, key: None, notes: true };

#[test]
fn what_is_held_enters_the_spool_at_its_time_as_if_it_were_accepted_then() {
    let mut bench = Bench::with_ada();
    let then = bench.now.0 + 30 * DAY;
    assert_eq!(bench.submit(add(1, 7, &[], Some(then))), Ok((1, Pending)));
    assert_eq!(crate::read::totals(&bench.reader).unwrap().spooled, 1);
    bench.done(Request::SpoolRetry { id: None });
    assert_eq!(bench.queued(), []);
    assert_eq!(bench.submitted(WhichSubmissions::Due(Timestamp(then - 1))), []);
    assert_eq!(bench.submit(Release(DeliveryId(1))), Err(Refusal::Changed));

    let mut bench = bench.restart();
    bench.now = Timestamp(then + 5);
    assert_eq!(bench.submitted(WhichSubmissions::Due(bench.now)).len(), 1);
    assert_eq!(bench.submit(Release(DeliveryId(1))), Ok((1, Final)));
    for late in [Release(DeliveryId(1)), Cancel(DeliveryId(1))] {
        assert_eq!(bench.submit(late), Err(Refusal::Changed));
    }
    let [entry] = &bench.queued()[..] else { panic!() };
    assert_eq!((entry.accepted, entry.due), (bench.now, bench.now));
    assert_eq!((entry.delivery, entry.recipients.len()), (Some(DeliveryId(1)), 2));
    assert!(matches!(bench.request(Request::SpoolBody { id: entry.id }), Response::Body(_)));
    assert_eq!(bench.submitted(WhichSubmissions::Due(bench.now)), []);
}

#[test]
fn what_is_called_back_never_goes_and_leaves_no_bytes() {
    let mut bench = Bench::with_ada();
    let then = bench.now.0;
    bench.submit(add(1, 7, &[], Some(then))).unwrap();
    for _ in 0..2 {
        assert_eq!(bench.submit(Cancel(DeliveryId(1))), Ok((1, Cancelled)));
    }
    assert_eq!(bench.submit(Release(DeliveryId(1))), Err(Refusal::Changed));
    assert_eq!(bench.submit(Cancel(DeliveryId(2))), Err(Refusal::NotFound));
    assert_eq!(bench.queued(), []);
    let bodies = bench.reader.query_row("SELECT count(*) FROM bodies", [], |row| row.get(0));
    assert_eq!(bodies, Ok(0));
}

#[test]
fn a_repetition_goes_once_and_one_that_comes_late_does_not_undo_a_cancel() {
    let mut bench = Bench::with_ada();
    let then = Some(bench.now.0 + 20_000);
    assert_eq!(bench.submit(add(1, 7, &[], then)), Ok((1, Pending)));
    assert_eq!(bench.submit(add(2, 7, &[], then)), Ok((1, Pending)));
    bench.submit(Cancel(DeliveryId(1))).unwrap();
    assert_eq!(bench.submit(add(3, 7, &[], None)), Ok((1, Cancelled)));
    assert_eq!(bench.queued(), []);
    // A client that has seen the cancelled submission really intends to send the message again.
    for id in [4, 5] {
        assert_eq!(bench.submit(add(id, 7, &[1], None)), Ok((4, Final)));
    }
    assert_eq!((bench.queued().len(), bench.submitted(ALL).len()), (1, 2));
    assert_eq!(bench.submitted(WhichSubmissions::Of { owner: BOB, key: None, notes: true }), []);
}

#[test]
fn so_many_wait_and_so_many_are_kept_for_so_long() {
    let mut bench = Bench::with_ada();
    let (most, then) = (u128::from(Submission::MAX_PENDING), Some(bench.now.0 + 60 * DAY));
    for id in 0..most {
        bench.submit(add(id, id, &[], then)).unwrap();
    }
    assert_eq!(bench.submit(add(most, most, &[], then)), Err(Refusal::OverQuota(vec![ADA])));
    for id in most..most + u128::from(Submission::MAX_KEPT) + 5 {
        bench.submit(add(id, id, &[], None)).unwrap();
    }
    let all = (Submission::MAX_PENDING + Submission::MAX_KEPT) as usize;
    assert_eq!(bench.submitted(ALL).len(), all);
    bench.submit(Forget(DeliveryId(0))).unwrap();
    bench.now = Timestamp(bench.now.0 + 8 * DAY);
    for id in 1000..1004 {
        bench.submit(add(id, id, &[], None)).unwrap();
    }
    let left = bench.submitted(ALL);
    assert_eq!(left.len(), Submission::MAX_PENDING as usize + 4);
    assert!(left[0].forgotten && left[0].status == Pending && left[0].note == "n");
}
