//! Tests CA rotation under load (attack A40).

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use super::support::*;
use crate::{
    Environment, NodeId,
    ca::{CertificateAuthority, VALIDITY},
    network::{Network, Service},
};

fn issue_certificate(authority: &CertificateAuthority, node: &TestNode) -> Vec<u8> {
    let now = Environment::real().clock.now();
    authority.issue_certificate(node.key.public_key(), node.id, now, VALIDITY).unwrap()
}

fn trust_cas(node: &TestNode, authorities: &[&CertificateAuthority]) {
    let authorities = authorities.iter().map(|one| one.certificate_der().to_vec());
    node.links.set_ca_certificates(authorities.collect()).unwrap();
}

/// Continuous requests of all classes between all nodes. None of them may fail.
struct Traffic {
    stop: Arc<AtomicBool>,
    tasks: Vec<(Arc<AtomicUsize>, tokio::task::JoinHandle<()>)>,
}

impl Traffic {
    fn start(nodes: &Arc<Vec<TestNode>>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let mut tasks = Vec::new();
        for from in 0..nodes.len() {
            for to in (0..nodes.len()).filter(|to| *to != from) {
                for service in [Service::RAFT, Service::STORE, Service::BODIES] {
                    let count = Arc::new(AtomicUsize::new(0));
                    let (nodes, stop, counted) =
                        (Arc::clone(nodes), Arc::clone(&stop), Arc::clone(&count));
                    let task = async move {
                        while !stop.load(Ordering::Relaxed) {
                            let size = if service == Service::BODIES { 300_000 } else { 40 };
                            let (node, request) = (&nodes[from], vec![3; size].into());
                            let response =
                                node.links.request(nodes[to].id, service, request, REQUEST_TIMEOUT);
                            response
                                .await
                                .unwrap_or_else(|error| panic!("{from} to {to}: {error}"));
                            counted.fetch_add(1, Ordering::Relaxed);
                            tokio::time::sleep(Duration::from_millis(2)).await;
                        }
                    };
                    tasks.push((count, tokio::spawn(task)));
                }
            }
        }
        Self { stop, tasks }
    }

    /// Waits until every task has received several more responses.
    async fn wait_for_progress(&self) {
        let count = |one: &Arc<AtomicUsize>| one.load(Ordering::Relaxed);
        let before: Vec<usize> = self.tasks.iter().map(|(one, _)| count(one)).collect();
        wait_until("traffic to go on", || {
            self.tasks.iter().zip(&before).all(|((one, _), before)| count(one) > before + 2)
        })
        .await;
    }

    async fn finish(self) {
        self.wait_for_progress().await;
        self.stop.store(true, Ordering::Relaxed);
        for (_, task) in self.tasks {
            task.await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_rotates_twice_under_load_without_failed_requests() {
    let mut current = authority();
    let nodes = Arc::new(nodes(&current, 3).await);
    let traffic = Traffic::start(&nodes);
    traffic.wait_for_progress().await;
    for _ in 0..2 {
        let next = authority();
        for node in nodes.iter() {
            trust_cas(node, &[&current, &next]);
        }
        for node in nodes.iter() {
            node.links.set_certificate(issue_certificate(&next, node)).unwrap();
            traffic.wait_for_progress().await;
        }
        let all_valid = |accepted| {
            let authorities = [next.certificate_der()];
            nodes.iter().all(|node| node.links.all_valid_under(&authorities, accepted))
        };
        wait_until("all to show the new certificates", || all_valid(true)).await;
        for node in nodes.iter() {
            trust_cas(node, &[&next]);
        }
        wait_until("connections that rest on the new authority only", || all_valid(false)).await;
        traffic.wait_for_progress().await;
        current = next;
    }
    traffic.finish().await;
    // A certificate from any other CA is refused.
    let late = NodeBuilder::new(&authority()).build(9).await;
    late.links.set_peers(vec![nodes[0].peer()]);
    assert!(late.request(NodeId(1), b"x").await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_missed_rotation_needs_new_certificate() {
    let old = authority();
    let nodes = nodes(&old, 2).await;
    let new = authority();
    let offline = NodeBuilder::new(&old).build(3).await;
    trust_cas(&nodes[0], &[&new]);
    nodes[0].links.set_certificate(issue_certificate(&new, &nodes[0])).unwrap();
    nodes[0].links.set_peers(vec![offline.peer()]);
    offline.links.set_peers(vec![nodes[0].peer()]);
    let problem = offline.wait_for_link_error(NodeId(1)).await;
    assert!(problem.contains(" CA "), "{problem}");
    trust_cas(&offline, &[&new]);
    offline.links.set_certificate(issue_certificate(&new, &offline)).unwrap();
    wait_until("it to be back", || offline.links.peers()[0].reachable).await;
    offline.request(NodeId(1), b"x").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_renews_under_load_without_failed_requests() {
    let authority = authority();
    let nodes = Arc::new(nodes(&authority, 2).await);
    let traffic = Traffic::start(&nodes);
    traffic.wait_for_progress().await;
    for _ in 0..5 {
        for node in nodes.iter() {
            node.links.set_certificate(issue_certificate(&authority, node)).unwrap();
            traffic.wait_for_progress().await;
        }
    }
    traffic.finish().await;
    // The replaced connections are closed.
    wait_until("old connections to end", || nodes.iter().all(|node| node.links.connections() == 6))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mismatched_certificate_and_empty_ca_list_are_rejected() {
    let authority = authority();
    let nodes = nodes(&authority, 2).await;
    assert!(nodes[0].links.set_certificate(issue_certificate(&authority, &nodes[1])).is_err());
    assert!(nodes[0].links.set_certificate(b"nothing".to_vec()).is_err());
    assert!(nodes[0].links.set_ca_certificates(vec![]).is_err());
    assert!(nodes[0].links.set_ca_certificates(vec![b"nothing".to_vec()]).is_err());
    nodes[0].request(NodeId(2), b"x").await.unwrap();
}
