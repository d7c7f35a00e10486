//! Tests requests and responses.

use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures_util::{FutureExt, future::join_all};

use super::support::*;
use crate::{
    NodeId,
    link::{LinkTiming, channel::max_pending_requests, frame::MAX_REASON_LEN},
    network::{LinkError, MAX_MESSAGE_SIZE, Network, PeerEvent, Service, TrafficClass},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_of_all_sizes_succeed_and_refusals_carry_reason() {
    let nodes = nodes(&authority(), 2).await;
    for size in [0, 1, 100, 4 << 10, 5000, 64 << 10, (64 << 10) + 1, 1 << 20, MAX_MESSAGE_SIZE] {
        let request = vec![size as u8; size];
        assert_eq!(nodes[0].request(NodeId(2), &request).await.unwrap(), request, "{size}");
    }
    let refused = nodes[0].request(NodeId(2), b"refuse").await;
    assert_eq!(refused, Err(LinkError::Refused(NodeId(2), "no".into())));
    let explained = nodes[0].request(NodeId(2), b"explain").await;
    assert_eq!(explained, Err(LinkError::Refused(NodeId(2), "ä".repeat(MAX_REASON_LEN / 2))));
    let too_large = nodes[0].request(NodeId(2), &vec![0; MAX_MESSAGE_SIZE + 1]).await;
    assert!(matches!(too_large, Err(LinkError::Refused(..))), "{too_large:?}");
    let nowhere =
        nodes[0].links.request(NodeId(2), Service(99), Bytes::new(), REQUEST_TIMEOUT).await;
    assert!(matches!(nowhere, Err(LinkError::Refused(_, text)) if text.contains("service 99")));
    let unknown = nodes[0].request(NodeId(9), b"x").await;
    assert!(matches!(unknown, Err(LinkError::Unreachable(..))), "{unknown:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_requests_queue_and_get_their_own_responses() {
    let nodes = nodes(&authority(), 2).await;
    let pending =
        (0..5000u32).map(|n| {
            let node = &nodes[0];
            async move {
                node.request(NodeId(2), &n.to_be_bytes()).await.unwrap() == n.to_be_bytes()[..]
            }
        });
    let responses = join_all(pending).await;
    assert!(responses.iter().all(|right| *right));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_beyond_limit_are_not_delivered() {
    let nodes = nodes(&authority(), 2).await;
    let bound = max_pending_requests(TrafficClass::Bulk);
    let send =
        |timeout| nodes[0].links.request(NodeId(2), Service::BODIES, "never".into(), timeout);
    let open: Vec<_> = (0..bound).map(|_| tokio::spawn(send(REQUEST_TIMEOUT))).collect();
    wait_until("all to be handed over", || nodes[1].echo.seen.load(Ordering::SeqCst) == bound)
        .await;
    let surplus = send(Duration::from_millis(50)).await;
    assert!(matches!(surplus, Err(LinkError::Unreachable(..))), "{surplus:?}");
    assert_eq!(nodes[1].echo.seen.load(Ordering::SeqCst), bound);
    // Other classes are unaffected.
    assert!(nodes[0].request(NodeId(2), b"x").await.is_ok());
    open.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_timeout_is_lost_not_unreachable() {
    let nodes = nodes(&authority(), 2).await;
    let timeout = Duration::from_millis(100);
    nodes[0].request(NodeId(2), b"x").await.unwrap();
    let mut late = nodes[0].links.request(NodeId(2), Service::STORE, "never".into(), timeout);
    // The first poll queues the request. The timeout cannot take effect before the next poll.
    assert_eq!(late.as_mut().now_or_never(), None);
    wait_until("the request", || nodes[1].echo.seen.load(Ordering::SeqCst) == 2).await;
    let late = late.await;
    assert!(matches!(late, Err(LinkError::Lost(..))), "{late:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_loses_pending_requests_and_becomes_unreachable() {
    let nodes = nodes(&authority(), 2).await;
    let hints = Arc::new(parking_lot::Mutex::new(Vec::new()));
    let noted = Arc::clone(&hints);
    nodes[0].links.watch(Arc::new(move |node, hint| noted.lock().push((node, hint))));
    nodes[0].request(NodeId(2), b"x").await.unwrap();
    wait_until("the peer", || nodes[0].links.peers()[0].reachable).await;
    let open = nodes[0].links.request(NodeId(2), Service::STORE, "never".into(), REQUEST_TIMEOUT);
    let open = tokio::spawn(open);
    wait_until("the question", || nodes[1].echo.seen.load(Ordering::SeqCst) == 2).await;
    nodes[1].links.stop().await;
    // The bind fails if the node still listens. This socket does not listen, so the peer's reconnection is refused.
    let port = tokio::net::TcpSocket::new_v4().unwrap();
    port.set_reuseaddr(true).unwrap();
    port.bind(nodes[1].address()).unwrap();
    let lost = open.await.unwrap();
    let Err(LinkError::Lost(_, reason)) = &lost else { panic!("{lost:?}") };
    // The closed connection ends the request, not the request timeout or the idle timeout.
    assert!(!reason.contains("timed out") && !reason.contains("no data was received"), "{reason}");
    wait_until("the hint", || hints.lock().contains(&(NodeId(2), PeerEvent::Died))).await;
    assert!(!hints.lock().contains(&(NodeId(2), PeerEvent::Silent)));
    let later = nodes[0].request(NodeId(2), b"x").await;
    assert!(matches!(later, Err(LinkError::Unreachable(..))), "{later:?}");
    wait_until("the state to show it", || !nodes[0].links.peers()[0].reachable).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_black_hole_is_detected_by_idle_timeout_and_link_recovers() {
    let (nodes, proxy) = with_proxy(short_idle_timeout()).await;
    eventually("an answer", || nodes[0].links.peers()[0].round_trip).await;
    let since = Instant::now();
    proxy.set_fault(BLACK_HOLE);
    let lost = nodes[0].request(NodeId(2), b"x").await;
    let Err(LinkError::Lost(_, reason) | LinkError::Unreachable(_, reason)) = &lost else {
        panic!("{lost:?}")
    };
    assert!(reason.contains("no data was received from it for 300ms"), "{reason}");
    assert!(since.elapsed() > Duration::from_millis(100), "{:?}", since.elapsed());
    wait_until("the state to show it", || !nodes[0].links.peers()[0].reachable).await;
    proxy.set_fault(PASS);
    wait_for_recovery(&nodes[0], NodeId(2)).await;
    wait_until("the link to count as healed", || nodes[0].links.peers()[0].reachable).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn round_trip_clock_and_level_of_a_peer_are_measured() {
    let authority = authority();
    let hour = 3_600_000;
    let first = NodeBuilder::new(&authority).build(1).await;
    let second =
        NodeBuilder { env: skewed_env(hour), ..NodeBuilder::new(&authority) }.build(2).await;
    let nodes = [first, second];
    introduce(&nodes);
    // A slow sample makes the clock difference inaccurate, until later samples supersede it.
    let is_fast = |round_trip: Duration| round_trip < Duration::from_secs(1);
    let state = eventually("a round trip below one second", || {
        nodes[0].links.peers().into_iter().find(|state| state.round_trip.is_some_and(is_fast))
    })
    .await;
    assert!(state.reachable && state.problem.is_none(), "{state:?}");
    let difference = state.clock_difference.unwrap();
    assert!((difference - hour).abs() < 2000, "{difference}");
    assert_eq!(nodes[0].links.level(NodeId(2)), Some(2));
    assert_eq!(nodes[0].links.level(NodeId(3)), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_bodies_do_not_delay_small_requests() {
    let nodes = nodes(&authority(), 2).await;
    let (links, body) = (&nodes[0].links, Bytes::from(vec![7; MAX_MESSAGE_SIZE]));
    let mut transferred = 0;
    let bodies = async {
        while transferred < 30 {
            links.request(NodeId(2), Service::BODIES, body.clone(), REQUEST_TIMEOUT).await.unwrap();
            transferred += 1;
        }
    };
    let small = async {
        wait_until("a body", || nodes[1].echo.seen.load(Ordering::SeqCst) > 0).await;
        for service in [Service::RAFT, Service::STORE].into_iter().cycle().take(120) {
            links.request(NodeId(2), service, "x".into(), REQUEST_TIMEOUT).await.unwrap();
        }
    };
    // If the requests of either service waited behind a body, 60 bodies would be transferred first.
    tokio::select! {
        () = bodies => panic!("the small requests waited for the bodies"),
        () = small => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_requests_of_the_same_class_do_not_delay_small_ones() {
    let nodes = nodes(&authority(), 2).await;
    wait_until("the peer", || nodes[0].links.peers()[0].reachable).await;
    let body = Bytes::from(vec![7; MAX_MESSAGE_SIZE]);
    let send = |_| nodes[0].links.request(NodeId(2), Service::STORE, body.clone(), REQUEST_TIMEOUT);
    let mut large = Box::pin(join_all((0..4).map(send)));
    // The first poll queues the large requests ahead of the small one.
    assert!(large.as_mut().now_or_never().is_none());
    tokio::select! {
        biased;
        response = nodes[0].request(NodeId(2), b"x") => assert_eq!(response.unwrap(), "x"),
        _ = large.as_mut() => panic!("the small request finished last"),
    }
    for response in large.await {
        assert_eq!(response.unwrap().len(), MAX_MESSAGE_SIZE);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dialer_falls_back_to_working_address() {
    let authority = authority();
    let nodes = nodes(&authority, 2).await;
    let dead = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut peer = nodes[1].peer();
    // The first address never responds, the second refuses, and the third is invalid.
    let refusing = "127.0.0.1:1".to_owned();
    let others = [dead.local_addr().unwrap().to_string(), refusing, "nowhere".to_owned()];
    peer.addresses.splice(0..0, others);
    let third = NodeBuilder { timing: LinkTiming::default(), ..NodeBuilder::new(&authority) }
        .build(3)
        .await;
    third.links.set_peers(vec![peer]);
    nodes[1].links.set_peers(vec![third.peer()]);
    wait_until("the peer", || third.links.peers()[0].reachable).await;
    assert!(third.request(NodeId(2), b"x").await.is_ok());
}
