//! Tests the refusal of a second process with a node's identity.

use std::sync::atomic::Ordering;

use super::support::*;
use crate::{ca::CertificateAuthority, link::DuplicateInstance};

/// Starts another process of `original` at a new address, and lets it connect to `peer`.
async fn start_copy(
    authority: &CertificateAuthority,
    original: &TestNode,
    peer: &TestNode,
) -> TestNode {
    let builder = NodeBuilder { key: original.key.clone(), ..NodeBuilder::new(authority) };
    let copy = builder.build(original.id.0).await;
    copy.links.set_peers(vec![peer.peer()]);
    copy
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clone_is_refused_and_reported_even_after_the_original_stops() {
    let authority = authority();
    let nodes = nodes(&authority, 2).await;
    let clone = start_copy(&authority, &nodes[1], &nodes[0]).await;
    assert!(clone.request(nodes[0].id, b"x").await.is_err());
    let expected = [DuplicateInstance { node: clone.id, address: clone.address().ip() }];
    wait_until("the report", || nodes[0].links.duplicates() == expected).await;
    assert!(clone.links.is_duplicate());
    assert_eq!(nodes[0].echo.seen.load(Ordering::SeqCst), 0);
    nodes[1].request(nodes[0].id, b"x").await.unwrap();

    nodes[1].links.stop().await;
    nodes[0].links.set_peers(Vec::new());
    nodes[0].links.set_peers(vec![clone.peer()]);
    assert!(nodes[0].wait_for_link_error(clone.id).await.contains("refused copy"));
    assert!(!nodes[0].links.is_duplicate());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn original_displaces_a_clone_that_connected_first() {
    let authority = authority();
    let peer = NodeBuilder::new(&authority).build(1).await;
    let original = NodeBuilder::new(&authority).build(2).await;
    peer.links.set_peers(vec![original.peer()]);
    let clone = start_copy(&authority, &original, &peer).await;
    clone.request(peer.id, b"x").await.unwrap();
    original.links.set_peers(vec![peer.peer()]);
    wait_until("the refusal", || clone.links.is_duplicate()).await;
    wait_for_recovery(&original, peer.id).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_at_a_new_address_is_admitted_at_the_first_attempt() {
    let authority = authority();
    let nodes = nodes(&authority, 2).await;
    nodes[1].links.stop().await;
    let restarted = start_copy(&authority, &nodes[1], &nodes[0]).await;
    restarted.request(nodes[0].id, b"x").await.unwrap();
    assert_eq!(nodes[0].links.duplicates(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_that_a_power_failure_left_open_do_not_make_a_duplicate() {
    let authority = authority();
    let peer = NodeBuilder::new(&authority).build(1).await;
    let failed = NodeBuilder::new(&authority).build(2).await;
    let proxy = FaultProxy::start(failed.address()).await;
    failed.links.set_peers(vec![peer.peer()]);
    peer.links.set_peers(vec![failed.peer_at(proxy.address)]);
    wait_until("the link", || peer.links.all_up()).await;
    proxy.set_fault(BLACK_HOLE);
    let restarted = start_copy(&authority, &failed, &peer).await;
    wait_for_recovery(&restarted, peer.id).await;
    assert_eq!(peer.links.duplicates(), []);
}
