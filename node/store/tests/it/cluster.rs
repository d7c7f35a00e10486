//! Tests a replicated store: any node can serve it, no single node is required, and no mail is lost
//! or duplicated.

use std::{
    collections::BTreeSet,
    io::{Read, Seek, SeekFrom, Write},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use posthouse_cluster::{
    Group, GroupId, NodeId,
    env::BoxFuture,
    network::{MAX_MESSAGE_SIZE, RequestHandler, Service},
};
use posthouse_store::{
    BodyHash, Event, Item, ItemParts, MailboxId, Request, Response, StoreError, Stores, UidSet,
};
use tokio::time::Instant;
use uuid::Uuid;

use crate::common::cluster::{Cluster, deliver, sized_message, wait_until};

const ADA: MailboxId = MailboxId(Uuid::from_u128(0xada));
const LARGE_SIZE: usize = 100_000;

async fn inbox(stores: &Stores) -> Vec<Item> {
    let request = Request::Folder { mailbox: ADA, name: "INBOX".into() };
    let Response::Folder(folder) = stores.request(request).await.unwrap() else { panic!() };
    let uids = UidSet(vec![(1, u32::MAX)]);
    let (folder, parts) = (folder.id, ItemParts::default());
    let request = Request::Items { mailbox: ADA, folder, uids, parts, changed_since: 0 };
    let Response::Items { items, .. } = stores.request(request).await.unwrap() else { panic!() };
    items
}

async fn body(stores: &Stores, body: BodyHash) -> Result<Bytes, StoreError> {
    match stores.request(Request::Body { mailbox: ADA, body }).await? {
        Response::Body(bytes) => Ok(bytes),
        other => panic!("{other:?}"),
    }
}

async fn assert_accepted(stores: &Stores, request: Request) {
    let response = stores.request(request).await.unwrap();
    assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
}

async fn with_ada() -> Cluster {
    let cluster = Cluster::of_three().await;
    cluster.create_mailbox(ADA, 1).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_accepts_and_serves_mail() {
    let mut cluster = with_ada().await;
    cluster.add_store(GroupId(2), &[2]).await;
    for (number, size) in [(1, 100), (2, LARGE_SIZE), (3, 5 << 20)] {
        assert_accepted(
            cluster.stores(number),
            deliver(number.into(), &[ADA], &sized_message(number, size)),
        )
        .await;
        for node in 1..=3 {
            let items = inbox(cluster.stores(node)).await;
            assert_eq!(items.len(), number as usize, "node {node}");
            let last = items.last().unwrap().body;
            assert_eq!(
                body(cluster.stores(node), last).await.unwrap(),
                sized_message(number, size)
            );
        }
    }
    for service in [Service::STORE, Service::BODIES] {
        assert!(cluster.wires.max_message_size(service) < MAX_MESSAGE_SIZE / 4);
    }
    // A node without a replica can also serve the store.
    assert!(cluster.stores(1).store(GroupId(2)).is_none());
    let request = Request::Spool { after: posthouse_store::SpoolId(0), limit: 1, due: None };
    let spool = cluster.stores(1).request_in(GroupId(2), request).await.unwrap();
    assert_eq!(spool, Response::Spool(Vec::new()));
    // The node notices that the store is unreachable without sending another request.
    assert!(cluster.stores(1).is_reachable(GroupId(2)));
    cluster.wires.cut(NodeId(2), None);
    assert!(!cluster.stores(1).is_reachable(GroupId(2)));
}

#[tokio::test(start_paused = true)]
async fn leader_failover_loses_no_acknowledged_mail() {
    let cluster = with_ada().await;
    let stores = cluster.stores(2);
    let (mut longest, mut last) = (Duration::ZERO, Instant::now());
    for number in 0..60_u64 {
        if number == 20 {
            cluster.wires.cut(NodeId(1), None);
        }
        let size = if number % 3 == 0 { LARGE_SIZE } else { 200 };
        assert_accepted(stores, deliver(number.into(), &[ADA], &sized_message(number, size))).await;
        longest = longest.max(last.elapsed());
        last = Instant::now();
    }
    println!("longest gap {longest:?}");
    assert!(longest < Duration::from_secs(5), "{longest:?}");
    let items = inbox(cluster.stores(3)).await;
    assert_eq!(items.len(), 60, "each once");
    for (number, item) in items.iter().enumerate() {
        let size = if number % 3 == 0 { LARGE_SIZE } else { 200 };
        assert_eq!(body(stores, item.body).await.unwrap(), sized_message(number as u64, size));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_quorum_rejects_reads_and_writes_with_reason() {
    let cluster = with_ada().await;
    assert_accepted(cluster.stores(1), deliver(1, &[ADA], b"first\r\n")).await;
    cluster.wires.cut(NodeId(1), None);
    let new = cluster.leader(1, &[2, 3]).await;
    assert_accepted(cluster.stores(new), deliver(2, &[ADA], b"second\r\n")).await;
    let isolated = cluster.stores(1).with_timeout(Duration::from_secs(1));
    let request = Request::Folder { mailbox: ADA, name: "INBOX".into() };
    for request in [
        request,
        deliver(3, &[ADA], b"third\r\n"),
        deliver(4, &[ADA], &sized_message(4, LARGE_SIZE)),
    ] {
        let error = isolated.request(request).await.unwrap_err();
        let is_transient = matches!(error, StoreError::Unavailable(_) | StoreError::Unreachable(_));
        let text = error.to_string();
        assert!(is_transient && text.contains("store 1") && text.contains("quorum"), "{text}");
    }
    assert!(!isolated.is_reachable(GroupId(1)));
    cluster.wires.heal();
    let items = inbox(cluster.stores(1)).await;
    assert!(items.len() >= 2, "{items:?}");
    assert!(isolated.is_reachable(GroupId(1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_lost_response_is_stored_once() {
    let cluster = with_ada().await;
    for number in 1..=5 {
        cluster.wires.lose(Service::STORE, 2);
        assert_accepted(cluster.stores(2), deliver(number, &[ADA], b"text\r\n")).await;
        assert!(cluster.wires.all_responses_dropped(Service::STORE));
    }
    // The same delivery is repeated under a different request id.
    assert_accepted(cluster.stores(3), deliver(5, &[ADA], b"text\r\n")).await;
    assert_eq!(inbox(cluster.stores(3)).await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_fetches_missed_bodies_in_background() {
    let cluster = with_ada().await;
    cluster.wires.cut(NodeId(3), None);
    for number in 0..10 {
        assert_accepted(
            cluster.stores(1),
            deliver(number, &[ADA], &sized_message(number as u64, LARGE_SIZE)),
        )
        .await;
    }
    let late = cluster.store(3, 1);
    assert_eq!(late.state().fetched_bodies, 0);
    cluster.wires.heal();
    wait_until("all bodies came", || late.state().fetched_bodies == 10 && late.is_complete()).await;
    let state = late.state();
    assert!(state.complete && state.fetched_bytes > 10 * LARGE_SIZE as u64, "{state:?}");
    cluster.store(1, 1).group().transfer_leadership(NodeId(3)).await.unwrap();
    cluster.leader(1, &[3]).await;
    cluster.wires.cut(NodeId(1), Some(NodeId(3)));
    cluster.wires.cut(NodeId(1), Some(NodeId(2)));
    for item in inbox(cluster.stores(2)).await {
        body(cluster.stores(2), item.body).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn body_fetching_respects_rate_limit() {
    let cluster = with_ada().await;
    cluster.wires.cut(NodeId(3), None);
    for number in 0..10 {
        assert_accepted(
            cluster.stores(1),
            deliver(number, &[ADA], &sized_message(number as u64, LARGE_SIZE)),
        )
        .await;
    }
    let (late, rate) = (cluster.store(3, 1), 4 * LARGE_SIZE as u64);
    cluster.machine(3).node.set_copy_rate(rate);
    let started = Instant::now();
    cluster.wires.heal();
    wait_until("all bodies came", || late.state().fetched_bodies == 10).await;
    // The first body is not delayed by the rate limit.
    let min_duration = Duration::from_secs_f64(9.0 * LARGE_SIZE as f64 / rate as f64);
    assert!(started.elapsed() >= min_duration, "{:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_replica_gets_the_database_and_then_the_bodies() {
    let mut cluster = Cluster::new(2).await;
    cluster.add_store(GroupId(1), &[1]).await;
    cluster.create_mailbox(ADA, 1).await;
    for number in 0..20 {
        let size = if number % 2 == 0 { LARGE_SIZE } else { 100 };
        assert_accepted(
            cluster.stores(1),
            deliver(number, &[ADA], &sized_message(number as u64, size)),
        )
        .await;
    }
    let group = cluster.store(1, 1).group().clone();
    // The checkpoint truncates the log, so the new replica needs a snapshot.
    group.checkpoint().await.unwrap();
    let new = cluster.open(GroupId(1), 2, false).await;
    group.add_learner(NodeId(2)).await.unwrap();
    wait_until("it is complete", || {
        new.is_complete() && new.state().applied >= group.status().applied
    })
    .await;
    assert_eq!(new.state().fetched_bodies, 10);
    group.set_voters([NodeId(1), NodeId(2)].into()).await.unwrap();
    group.transfer_leadership(NodeId(2)).await.unwrap();
    cluster.leader(1, &[2]).await;
    let scrub = new.scrub(None).await.unwrap();
    assert_eq!((scrub.intact, scrub.damaged.len(), scrub.missing.len()), (20, 0, 0));
    assert_eq!(inbox(cluster.stores(2)).await.len(), 20);
}

/// Waits until a replica has the only body on its disk. A replica can apply a delivery before it has stored the body.
async fn wait_for_body(cluster: &Cluster, node: u64) {
    let (store, started) = (cluster.store(node, 1), Instant::now());
    while store.scrub(None).await.unwrap().intact == 0 {
        assert!(started.elapsed() < Duration::from_secs(20), "node {node} did not store the body");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Flips two bits in the subject of the first body in a replica's body log, which is not compressed.
fn corrupt_body(cluster: &Cluster, node: u64) {
    let folder = cluster.machine(node).folder.path().join("store-1/bodies");
    let mut files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let path = files.find(|path| path.extension().is_some_and(|end| end == "bodies")).unwrap();
    let mut file = std::fs::OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    for at in [88, 92] {
        file.seek(SeekFrom::Start(at)).unwrap();
        file.read_exact(&mut byte).unwrap();
        file.seek(SeekFrom::Start(at)).unwrap();
        file.write_all(&[byte[0] ^ 1]).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_body_is_repaired_from_another_replica_and_never_served() {
    let cluster = with_ada().await;
    assert_accepted(cluster.stores(1), deliver(1, &[ADA], &sized_message(1, LARGE_SIZE))).await;
    wait_until("all have it", || {
        (1..=3).all(|node| {
            cluster.store(node, 1).state().applied >= cluster.store(1, 1).state().applied
        })
    })
    .await;
    wait_for_body(&cluster, 3).await;
    let item = inbox(cluster.stores(1)).await.pop().unwrap();
    corrupt_body(&cluster, 1);
    assert_eq!(body(cluster.stores(2), item.body).await.unwrap(), sized_message(1, LARGE_SIZE));
    let scrub = cluster.store(1, 1).scrub(None).await.unwrap();
    assert_eq!((scrub.intact, scrub.repaired.len(), scrub.damaged.len()), (1, 0, 0), "{scrub:?}");
    // The scrub of a follower also detects and repairs the corruption.
    corrupt_body(&cluster, 3);
    let scrub = cluster.store(3, 1).scrub(None).await.unwrap();
    assert_eq!((scrub.repaired.len(), scrub.damaged.len()), (1, 0), "{scrub:?}");
    let scrub = cluster.store(3, 1).scrub(None).await.unwrap();
    assert_eq!((scrub.intact, scrub.repaired.len()), (1, 0), "{scrub:?}");
}

/// A stopped replica must not write, because another instance may already have opened the same
/// files.
#[tokio::test(flavor = "multi_thread")]
async fn stopped_replica_writes_no_bodies() {
    let cluster = with_ada().await;
    assert_accepted(cluster.stores(1), deliver(1, &[ADA], &sized_message(1, LARGE_SIZE))).await;
    let has_it = || cluster.store(3, 1).state().applied >= cluster.store(1, 1).state().applied;
    wait_until("the third has it", has_it).await;
    wait_for_body(&cluster, 3).await;
    let (old, item) = (cluster.store(3, 1), inbox(cluster.stores(1)).await.pop().unwrap());
    corrupt_body(&cluster, 3);
    cluster.machine(3).node.stop_group(GroupId(1)).await.unwrap();
    let folder = cluster.machine(3).folder.path().join("store-1/bodies");
    let files = || {
        let entries = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<_> = entries.map(|path| (std::fs::read(&path).unwrap(), path)).collect();
        files.sort();
        files
    };
    let before = files();
    let scrub = old.scrub(None).await.unwrap();
    assert_eq!(scrub.repaired, [item.body], "the others have it");
    assert!(before == files(), "and it is not written");
}

#[tokio::test(start_paused = true)]
async fn events_reach_every_node_at_once() {
    let mut cluster = Cluster::new(4).await;
    // The event feed of node 4 may start as soon as a store exists.
    let remote = cluster.stores(4).events();
    cluster.add_store(GroupId(1), &[1, 2, 3]).await;
    cluster.create_mailbox(ADA, 1).await;
    let mut watched: Vec<_> = (1..=3).map(|node| (node, cluster.stores(node).events())).collect();
    watched.push((4, remote));
    // On the node without a replica, the feed starts with `Event::Missed`.
    let (_, remote) = watched.last_mut().unwrap();
    while remote.recv().await.unwrap() != Event::Missed {}
    let mut times: Vec<Vec<Duration>> = vec![Vec::new(); 5];
    for number in 0..20_u64 {
        assert_accepted(cluster.stores(3), deliver(number.into(), &[ADA], b"text\r\n")).await;
        let since = Instant::now();
        for (node, events) in &mut watched {
            loop {
                match events.recv().await.unwrap() {
                    Event::Folder { mailbox: ADA, modseq, .. } if modseq >= number + 2 => break,
                    // The feed may restart. Its subscribers then check for changes themselves.
                    Event::Missed => break,
                    _ => {}
                }
            }
            times[*node as usize].push(since.elapsed());
        }
    }
    for (node, times) in times.iter_mut().enumerate().skip(1) {
        times.sort();
        println!("events at node {node}: median {:?}, longest {:?}", times[10], times[19]);
        // A node that polled for events would take longer than this in simulated time.
        assert!(times[10] < Duration::from_millis(200), "node {node}: {times:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_message_is_transferred_in_chunks() {
    let mut cluster = Cluster::new(2).await;
    cluster.add_store(GroupId(1), &[1]).await;
    cluster.create_mailbox(ADA, 1).await;
    let message = sized_message(1, 40 << 20);
    let since = Instant::now();
    assert_accepted(cluster.stores(2), deliver(1, &[ADA], &message)).await;
    let item = inbox(cluster.stores(2)).await.pop().unwrap();
    assert!(body(cluster.stores(2), item.body).await.unwrap() == message);
    println!("40 MiB there and back in {:?}", since.elapsed());
    assert!(cluster.wires.max_message_size(Service::BODIES) < MAX_MESSAGE_SIZE / 4);
}

#[tokio::test(start_paused = true)]
async fn forwarded_mail_waits_until_a_sole_voter_has_skipped_its_downtime() {
    let mut cluster = Cluster::new(2).await;
    cluster.add_store(GroupId(1), &[1]).await;
    cluster.create_mailbox(ADA, 1).await;
    let voter = cluster.stores(1);
    voter.set_starting(true);
    let mut delivery = pin!(assert_accepted(cluster.stores(2), deliver(1, &[ADA], b"text\r\n")));
    assert!(tokio::time::timeout(Duration::from_secs(1), &mut delivery).await.is_err());
    voter.skip_downtime(GroupId(1), 60_000).await.unwrap();
    voter.set_starting(false);
    delivery.await;
    assert_eq!(Vec::from_iter(inbox(voter).await.iter().map(|item| item.uid)), [601]);
}

#[tokio::test(start_paused = true)]
async fn starting_leader_of_several_voters_accepts_forwarded_mail() {
    let cluster = with_ada().await;
    cluster.stores(1).set_starting(true);
    assert_accepted(cluster.stores(2), deliver(1, &[ADA], b"text\r\n")).await;
}

/// Never responds.
struct SilentHandler;

impl RequestHandler for SilentHandler {
    fn handle(&self, _: NodeId, _: Bytes) -> BoxFuture<Result<Bytes, String>> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test(start_paused = true)]
async fn sole_voter_waits_once_for_a_nearby_learner_that_stores_no_body() {
    let mut cluster = Cluster::new(2).await;
    cluster.add_store(GroupId(1), &[1]).await;
    cluster.create_mailbox(ADA, 1).await;
    cluster.open(GroupId(1), 2, false).await;
    let group = cluster.store(1, 1).group().clone();
    group.add_learner(NodeId(2)).await.unwrap();
    group.set_nearby_nodes(&BTreeSet::from([NodeId(2)]));
    wait_until("the learner follows", || !group.synchronous_learners().is_empty()).await;
    let timeouts_of_delivery = async |number: u64| {
        let (start, message) = (Instant::now(), sized_message(number, LARGE_SIZE));
        assert_accepted(cluster.stores(1), deliver(number.into(), &[ADA], &message)).await;
        start.elapsed().as_millis() / Group::SYNCHRONOUS_TIMEOUT.as_millis()
    };
    assert_eq!(timeouts_of_delivery(1).await, 0);
    cluster.wires.end(NodeId(2)).serve(Service::BODIES, Arc::new(SilentHandler));
    assert_eq!(timeouts_of_delivery(2).await, 1);
    assert_eq!(timeouts_of_delivery(3).await, 0);
}
