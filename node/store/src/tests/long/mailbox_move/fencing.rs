//! Tests stale move drivers, concurrent drivers and replayed requests.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_cluster::GroupId;

use super::{model::run_client_during_move, *};
use crate::{ExportRequest, MoveOutcome, MoveStep, MoveTransport, Refusal};

fn send_step(bench: &mut TestBench, step: MoveStep) -> Response {
    bench.request(Request::Moving(step))
}

#[tokio::test]
async fn concurrent_drivers_of_one_move_do_not_interfere() {
    for seed in 0..4 {
        let cluster = MockCluster::new(2);
        let client = Arc::new(Mutex::new(RandomClient::new(&cluster, seed, ADA)));
        let move_request = cluster.request_move(1, ADA, 2);
        let active_client = client.clone();
        client.lock().remaining_changes = 60;
        // An import step that appears to come from another driver arrives in the middle of the
        // move, while a second driver runs concurrently.
        let (other, mut count) = (cluster.clone(), 0);
        cluster.before_request(move |state| {
            count += 1;
            active_client.lock().step(state);
            if count == 5 + seed as usize * 4 {
                let _ = &other;
                let step = Request::Moving(MoveStep::Import {
                    id: move_request.id,
                    step: count as u64,
                    chunks: vec![crate::MoveChunk::DeletedFolders(Vec::new())],
                });
                state.bench(2).request(step);
            }
        });
        let second = cluster.driver(move_request);
        let ends = futures_util::future::join(cluster.drive_to_completion(move_request), async {
            for _ in 0..20 {
                if let Ok(end) = second.drive().await {
                    return end;
                }
            }
            panic!("the second driver does not end");
        });
        assert_eq!(ends.await, (MoveOutcome::Moved, MoveOutcome::Moved), "seed {seed}");
        cluster.clear_hook();
        client.lock().check_against_reference(&cluster);
        cluster.check_invariants();
    }
}

#[tokio::test]
async fn replayed_move_steps_are_harmless() {
    let cluster = MockCluster::new(2);
    let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 9, ADA)));
    run_client_during_move(&cluster, &client, 40);
    let recorded = Arc::new(Mutex::new(Vec::<(GroupId, MoveStep)>::new()));
    let proxy = Arc::new(ReplayingProxy { cluster: cluster.clone(), recorded: recorded.clone() });
    let move_request = cluster.request_move(1, ADA, 2);
    let driver = crate::MoveDriver::new(
        Environment::real(),
        proxy,
        Arc::new(cluster.clone()),
        move_request,
        crate::MoveRateLimit::default(),
        Arc::new(|| true),
    );
    assert_eq!(driver.drive().await, Ok(MoveOutcome::Moved));
    cluster.clear_hook();
    let steps = recorded.lock().clone();
    assert!(steps.len() > 10);
    // The steps are replayed under new request ids, so that the response cache cannot deduplicate
    // them.
    for (store, step) in steps.iter().chain(steps.iter().rev()) {
        cluster.with(|state| send_step(state.bench(store.0), step.clone()));
    }
    client.lock().check_against_reference(&cluster);
    cluster.check_invariants();
}

/// Records every move step and replays an earlier step after each one.
struct ReplayingProxy {
    cluster: MockCluster,
    recorded: Arc<Mutex<Vec<(GroupId, MoveStep)>>>,
}

impl MoveTransport for ReplayingProxy {
    fn call(
        &self,
        store: GroupId,
        call: Call,
    ) -> posthouse_cluster::env::BoxFuture<Result<Response, crate::StoreError>> {
        if let Request::Moving(step) = &call.request {
            let mut recorded = self.recorded.lock();
            recorded.push((store, step.clone()));
            // Pick a recorded step to replay immediately after this one.
            let again = recorded[recorded.len() / 2].clone();
            drop(recorded);
            let response = self.cluster.call(store, call);
            let _ = self.cluster.with(|state| send_step(state.bench(again.0.0), again.1));
            return response;
        }
        self.cluster.call(store, call)
    }
}

#[tokio::test]
async fn steps_of_stale_driver_are_rejected_after_move_ends() {
    let cluster = MockCluster::new(2);
    let move_request = cluster.request_move(1, ADA, 2);
    cluster.with(|state| state.mark(move_request.id, &MoveTransition::Aborting));
    assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::NotMoved);
    cluster.with(|state| {
        let (id, mailbox) = (move_request.id, ADA);
        let leave = MoveStep::BeginExport { mailbox, id, to: GroupId(2) };
        let response = send_step(state.bench(1), leave);
        assert!(
            matches!(&response, Response::Departure(departure) if !departure.state.is_open()),
            "{response:?}"
        );
        let over = Response::Refused(Refusal::MoveFinished);
        let arrive = MoveStep::BeginImport { mailbox, id, from: GroupId(1) };
        for (store, step) in [
            (2, arrive),
            (2, MoveStep::Activate { id }),
            (1, MoveStep::Detach { id }),
            (1, MoveStep::Erase { id }),
            (1, MoveStep::Freeze { id, since: 0, items: 9, bytes: 9 }),
        ] {
            assert_eq!(send_step(state.bench(store), step.clone()), over, "{step:?}");
        }
        let open = state.bench(1).request(Request::Export(ExportRequest::Departures));
        assert_eq!(open, Response::Exported(crate::ExportResponse::Departures(Vec::new())));
    });
    cluster.check_invariants();
}

#[test]
fn frozen_mailbox_is_read_only_and_detached_mailbox_redirects() {
    let cluster = MockCluster::new(2);
    let (id, mailbox, to) = (MoveId(77), ADA, GroupId(2));
    cluster.with(|state| {
        let bench = state.bench(1);
        let delivered =
            |bench: &mut TestBench| bench.request(deliver(vec![local(ADA), local(BOB)], vec![], "x"));
        send_step(bench, MoveStep::BeginExport { mailbox, id, to });
        assert!(matches!(delivered(bench), Response::Accepted { .. }));
        let freeze = |since| MoveStep::Freeze { id, since, items: 0, bytes: 0 };
        let not_yet = send_step(bench, freeze(0));
        assert!(matches!(not_yet, Response::Departure(one) if one.state == crate::DepartureState::Copying));
        send_step(bench, freeze(1000));
        let refused = Response::Refused(Refusal::Moving(ADA));
        let quota = Quota::default();
        assert_eq!(delivered(bench), refused);
        assert_eq!(bench.request(Request::CreateMailbox { mailbox, quota }), refused);
        assert_eq!(bench.request(Request::RemoveMailbox { mailbox }), refused);
        let inbox = bench.folder(ADA, "INBOX");
        assert_eq!(bench.items(ADA, inbox.id).len(), 1);
        send_step(bench, MoveStep::Detach { id });
        let moved = Response::Refused(Refusal::Moved { mailbox, to });
        assert_eq!(delivered(bench), moved);
        assert_eq!(bench.request(Request::Folders { mailbox }), moved);
        assert_eq!(bench.request(Request::CreateMailbox { mailbox, quota }), moved);
        let other = bench.request(deliver(vec![local(BOB)], vec![], "x"));
        assert!(matches!(other, Response::Accepted { .. }), "{other:?}");
    });
}

#[tokio::test]
async fn mailbox_removed_during_move_is_deleted_from_both_stores() {
    let cluster = MockCluster::new(2);
    let move_request = cluster.request_move(1, ADA, 2);
    let mut count = 0;
    cluster.before_request(move |state| {
        count += 1;
        if count == 10 {
            state.bench(1).request_ok(Request::RemoveMailbox { mailbox: ADA });
        }
    });
    assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::NotMoved);
    cluster.clear_hook();
    cluster.with(|state| {
        state.homes.remove(&ADA);
        assert_eq!(state.bench(2).row_count("mailboxes"), 0);
    });
    cluster.check_invariants();
}

#[tokio::test]
async fn move_is_aborted_if_copy_differs() {
    for sql in [
        "-- nothing",
        "UPDATE items SET flags = (flags & ~4) | (~flags & 4) WHERE uid = 1",
        "UPDATE items SET keywords = 'other' WHERE uid = 1",
        "UPDATE folders SET uid_next = uid_next + 1 WHERE name = 'INBOX'",
        "UPDATE folders SET subscribed = 1 - subscribed WHERE name = 'Sent'",
    ] {
        let cluster = MockCluster::new(2);
        let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 1, ADA)));
        client.lock().remaining_changes = 0;
        let move_request = cluster.request_move(1, ADA, 2);
        let mut done = false;
        cluster.before_request(move |state| {
            // At this point, all data has been copied but not yet verified.
            if !done && state.request_names.last() == Some(&"import mailbox") {
                done = true;
                let path = state.bench(2).machine.path();
                let _ = rusqlite::Connection::open(path).unwrap().execute(sql, []);
            }
        });
        let broken = !sql.starts_with("--");
        let expected = if broken { MoveOutcome::NotMoved } else { MoveOutcome::Moved };
        assert_eq!(cluster.drive_to_completion(move_request).await, expected, "{sql}");
        cluster.clear_hook();
        client.lock().check_against_reference(&cluster);
        cluster.check_invariants();
        let failed = cluster.with(|state| state.failures.clone());
        assert_eq!(failed.len(), usize::from(broken), "{failed:?}");
    }
}
