//! Benchmarks node links over loopback: the round-trip time of small requests, the rate of
//! concurrent requests, and the throughput of large ones. Run it with
//! `cargo run --release --example link_rate`.
#![allow(clippy::unwrap_used, reason = "a measurement that cannot begin should say so and end")]

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use posthouse_cluster::{
    Environment, NodeId,
    ca::{CertificateAuthority, NodeKey, VALIDITY},
    env::BoxFuture,
    link::{LinkOptions, LinkTiming, Links, Peer},
    network::{Network, RequestHandler, Service},
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Responds with the first bytes of the request.
struct PrefixEcho;

impl RequestHandler for PrefixEcho {
    fn handle(&self, _: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        Box::pin(async move { Ok(request.slice(..request.len().min(64))) })
    }
}

async fn start_node(authority: &CertificateAuthority, number: u64) -> (Links, Peer) {
    let env = Environment::real();
    let (id, key) = (NodeId(number), NodeKey::generate().unwrap());
    let certificate =
        authority.issue_certificate(key.public_key(), id, env.clock.now(), VALIDITY).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hash = key.public_key_hash();
    let options = LinkOptions {
        id,
        key,
        certificate,
        ca_certificates: vec![authority.certificate_der().to_vec()],
        listener,
        level: 1,
        timing: LinkTiming::default(),
    };
    let links = Links::start(env, options).unwrap();
    for service in [Service::RAFT, Service::STORE, Service::BODIES] {
        links.serve(service, Arc::new(PrefixEcho));
    }
    let addresses = vec![links.local_addr().to_string()];
    (links, Peer { node: id, addresses, key: hash, removed: false })
}

async fn send_request(links: &Links, service: Service, request: &Bytes) {
    links.request(NodeId(2), service, request.clone(), REQUEST_TIMEOUT).await.unwrap();
}

async fn round_trips(links: &Links, size: usize, count: usize) {
    let request = Bytes::from(vec![1; size]);
    let mut times = Vec::with_capacity(count);
    for _ in 0..count {
        let since = Instant::now();
        send_request(links, Service::RAFT, &request).await;
        times.push(since.elapsed());
    }
    times.sort_unstable();
    let at = |part: f64| times[((count - 1) as f64 * part) as usize];
    println!("round trip {size:>6} B: p50 {:?}, p90 {:?}, p99 {:?}", at(0.5), at(0.9), at(0.99));
}

async fn concurrent_requests(links: &Links, concurrency: usize, count: usize) {
    let request = Bytes::from(vec![1; 100]);
    let since = Instant::now();
    let clients = (0..concurrency).map(|_| async {
        for _ in 0..count / concurrency {
            send_request(links, Service::STORE, &request).await;
        }
    });
    futures_util::future::join_all(clients).await;
    let rate = count as f64 / since.elapsed().as_secs_f64();
    println!("{concurrency:>4} at a time, 100 B: {rate:.0} questions/s");
}

async fn bulk(links: &Links, size: usize, total: usize) {
    let request = Bytes::from(vec![1; size]);
    let since = Instant::now();
    for _ in 0..total / size / 4 {
        let four = (0..4).map(|_| send_request(links, Service::BODIES, &request));
        futures_util::future::join_all(four).await;
    }
    let rate = total as f64 / since.elapsed().as_secs_f64() / 1e6;
    println!("bodies of {} KiB: {rate:.0} MB/s", size >> 10);
}

#[tokio::main]
async fn main() {
    let authority =
        CertificateAuthority::generate("rate", Environment::real().clock.now()).unwrap();
    let (first, one) = start_node(&authority, 1).await;
    let (second, two) = start_node(&authority, 2).await;
    first.set_peers(vec![two]);
    second.set_peers(vec![one]);
    while !first.peers().iter().all(|peer| peer.reachable) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    tokio::time::sleep(Duration::from_millis(200)).await;
    // The benchmark runs on a runtime task, as the server's requests do.
    let task = tokio::spawn(async move {
        round_trips(&first, 64, 2_000).await;
        for size in [64, 1024, 16 << 10] {
            round_trips(&first, size, 10_000).await;
        }
        for concurrency in [16, 256] {
            concurrent_requests(&first, concurrency, 100_000).await;
        }
        bulk(&first, 256 << 10, 1 << 30).await;
        bulk(&first, 4 << 20, 1 << 30).await;
    });
    task.await.unwrap();
}
