//! Tests peer authentication (attack A39).

use std::{sync::atomic::Ordering, time::Duration};

use super::support::*;
use crate::{
    NodeId,
    ca::{NodeKey, VALIDITY},
    link::Peer,
    network::{LinkError, Network},
};

const DAY: i64 = 24 * 3_600_000;

fn removed(peer: Peer) -> Peer {
    Peer { removed: true, ..peer }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_is_disconnected_notified_and_refused() {
    let nodes = nodes(&authority(), 3).await;
    nodes[2].request(NodeId(1), b"x").await.unwrap();
    nodes[0].request(NodeId(3), b"x").await.unwrap();
    let open = nodes[2].links.request(
        NodeId(1),
        crate::network::Service::STORE,
        "never".into(),
        REQUEST_TIMEOUT,
    );
    let open = tokio::spawn(open);
    wait_until("the question", || nodes[0].echo.seen.load(Ordering::SeqCst) == 2).await;
    let rest = || vec![nodes[0].peer(), nodes[1].peer(), removed(nodes[2].peer())];
    nodes[0].links.set_peers(rest());
    nodes[1].links.set_peers(rest());
    let lost = open.await.unwrap();
    assert!(matches!(lost, Err(LinkError::Lost(..))), "{lost:?}");
    wait_until("the removed node to know", || nodes[2].links.is_removed()).await;
    let seen = nodes[0].echo.seen.load(Ordering::SeqCst);
    let refused = nodes[2].request(NodeId(1), b"x").await;
    let reports_removal = matches!(&refused, Err(LinkError::Unreachable(_, reason)) if reason.contains("removed from the cluster"));
    assert!(reports_removal, "{refused:?}");
    assert!(nodes[2].wait_for_link_error(NodeId(2)).await.contains("removed from the cluster"));
    assert_eq!(nodes[0].echo.seen.load(Ordering::SeqCst), seen);
    // The other nodes neither list nor contact the removed node, and keep working.
    assert!(nodes[0].links.peers().iter().all(|state| state.node != NodeId(3)));
    assert!(matches!(nodes[0].request(NodeId(3), b"x").await, Err(LinkError::Unreachable(..))));
    assert!(!nodes[0].links.is_removed());
    nodes[0].request(NodeId(2), b"x").await.unwrap();
}

/// Checks that node 1 rejects an impostor of node 2, and that the impostor sees the expected error.
async fn assert_impostor_rejected(
    how: &str,
    make: impl AsyncFnOnce(&ImpostorContext<'_>) -> TestNode,
    expected_error: &str,
) {
    let authority = authority();
    let nodes = nodes(&authority, 2).await;
    nodes[0].request(NodeId(2), b"x").await.unwrap();
    let impostor = make(&ImpostorContext { authority: &authority, real: &nodes[1] }).await;
    impostor.links.set_peers(vec![nodes[0].peer()]);
    let problem = impostor.wait_for_link_error(NodeId(1)).await;
    assert!(problem.contains(expected_error), "{how}: {problem}");
    assert!(impostor.request(NodeId(1), b"x").await.is_err(), "{how}");
    assert_eq!(nodes[0].echo.seen.load(Ordering::SeqCst), 0, "{how}");
    // Node 1 also rejects the impostor when it connects to the impostor's address.
    nodes[0].links.set_peers(vec![]);
    nodes[0].links.set_peers(vec![nodes[1].peer_at(impostor.address())]);
    let result = nodes[0].request(NodeId(2), b"a secret").await;
    assert!(matches!(result, Err(LinkError::Unreachable(..))), "{how}: {result:?}");
    assert_eq!(impostor.echo.seen.load(Ordering::SeqCst), 0, "{how}");
}

struct ImpostorContext<'a> {
    authority: &'a crate::ca::CertificateAuthority,
    real: &'a TestNode,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_from_foreign_ca_is_refused() {
    let own_authority = async |_: &ImpostorContext<'_>| {
        let own = authority();
        let node = NodeBuilder::new(&own).build(2).await;
        // This impostor trusts only its own CA.
        node
    };
    // The impostor itself detects that node 1 belongs to another cluster.
    assert_impostor_rejected("own authority", own_authority, "not issued by a CA").await;
    let trusts_both = async |context: &ImpostorContext<'_>| {
        let own = authority();
        let node = NodeBuilder::new(&own).build(2).await;
        let both = [&own, context.authority].map(|one| one.certificate_der().to_vec());
        node.links.set_ca_certificates(both.to_vec()).unwrap();
        node
    };
    assert_impostor_rejected("own authority, believes both", trusts_both, "does not trust the CA")
        .await;
    let own_authority_real_key = async |context: &ImpostorContext<'_>| {
        let own = authority();
        let node =
            NodeBuilder { key: context.real.key.clone(), ..NodeBuilder::new(&own) }.build(2).await;
        let both = [&own, context.authority].map(|one| one.certificate_der().to_vec());
        node.links.set_ca_certificates(both.to_vec()).unwrap();
        node
    };
    assert_impostor_rejected(
        "stolen key, own authority",
        own_authority_real_key,
        "does not trust the CA",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_for_unpinned_key_is_refused() {
    let other_key =
        async |context: &ImpostorContext<'_>| NodeBuilder::new(context.authority).build(2).await;
    assert_impostor_rejected("another key", other_key, "know this node's ID or key").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unlisted_node_is_refused_until_listed() {
    let authority = authority();
    let nodes = nodes(&authority, 1).await;
    let new = NodeBuilder::new(&authority).build(9).await;
    new.links.set_peers(vec![nodes[0].peer()]);
    let problem = new.wait_for_link_error(NodeId(1)).await;
    assert!(problem.contains("may be out of date"), "{problem}");
    nodes[0].links.set_peers(vec![new.peer()]);
    wait_until("the new node to be let in", || new.links.peers()[0].reachable).await;
    new.request(NodeId(1), b"x").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_node_at_peer_address_is_rejected() {
    let nodes = nodes(&authority(), 3).await;
    nodes[0].links.set_peers(vec![]);
    let confused = Peer { addresses: nodes[2].peer().addresses, ..nodes[1].peer() };
    nodes[0].links.set_peers(vec![confused]);
    let problem = nodes[0].wait_for_link_error(NodeId(2)).await;
    assert!(
        problem.contains("not yet known") || problem.contains("it identifies as node 3"),
        "{problem}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_close_when_pinned_key_changes() {
    let nodes = nodes(&authority(), 2).await;
    nodes[1].request(NodeId(1), b"x").await.unwrap();
    wait_until("the peer", || nodes[1].links.peers()[0].reachable).await;
    let other = NodeKey::generate().unwrap().public_key_hash();
    nodes[0].links.set_peers(vec![Peer { key: other, ..nodes[1].peer() }]);
    let problem = nodes[1].wait_for_link_error(NodeId(1)).await;
    assert!(problem.contains("ID or key"), "{problem}");
    let problem = nodes[0].wait_for_link_error(NodeId(2)).await;
    assert!(problem.contains("its key does not match"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_certificates_and_clock_skew_are_refused_and_explained() {
    let authority = authority();
    let cases = [("its certificate", 60 * DAY), ("its clock is behind", -60 * DAY)];
    for (what, by) in cases {
        let right = NodeBuilder::new(&authority).build(1).await;
        let wrong =
            NodeBuilder { env: skewed_env(by), ..NodeBuilder::new(&authority) }.build(2).await;
        let nodes = [right, wrong];
        introduce(&nodes);
        let problem = nodes[1].wait_for_link_error(NodeId(1)).await;
        assert!(problem.contains("clock"), "{what}: {problem}");
        assert!(problem.contains("expired") || problem.contains("becomes valid"), "{problem}");
    }
    // This certificate has expired by every clock, including its owner's.
    let past = Duration::ZERO;
    let expired = NodeBuilder { validity: past, ..NodeBuilder::new(&authority) }.build(2).await;
    let good = NodeBuilder { validity: VALIDITY, ..NodeBuilder::new(&authority) }.build(1).await;
    tokio::time::sleep(Duration::from_millis(1100)).await;
    let nodes = [good, expired];
    introduce(&nodes);
    let problem = nodes[0].wait_for_link_error(NodeId(2)).await;
    assert!(problem.contains("expired"), "{problem}");
    let problem = nodes[1].wait_for_link_error(NodeId(1)).await;
    assert!(problem.contains("must be renewed"), "{problem}");
    assert_eq!(nodes[0].echo.seen.load(Ordering::SeqCst), 0);
}
