//! Tests clients of the node port that are not nodes.

use std::{net::IpAddr, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::support::*;
use crate::{
    NodeId,
    link::{
        LinkTiming,
        limiter::{HandshakeLimiter, MAX_PER_ADDRESS, MAX_UNAUTHENTICATED},
    },
    network::Network,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unauthenticated_flood_does_not_block_peer() {
    let authority = authority();
    let first = NodeBuilder { timing: LinkTiming::default(), ..NodeBuilder::new(&authority) }
        .build(1)
        .await;
    let address = first.address();
    let flood = (0..200).map(|n: usize| async move {
        let mut tcp = TcpStream::connect(address).await.unwrap();
        // Each client sends nothing, the start of a TLS record, or garbage.
        let bytes = [&b""[..], b"\x16\x03\x01\x02\x00\x01", b"GET / HTTP/1.0\r\n\r\n"][n % 3];
        let _ = tcp.write_all(bytes).await;
        tcp
    });
    let clients = futures_util::future::join_all(flood).await;
    let second = NodeBuilder::new(&authority).build(2).await;
    let nodes = [first, second];
    introduce(&nodes);
    wait_until("all links", || nodes.iter().all(|node| node.links.all_up())).await;
    nodes[1].request(NodeId(1), b"x").await.unwrap();
    nodes[0].request(NodeId(2), b"x").await.unwrap();
    drop(clients);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_slow_and_garbage_clients_time_out() {
    let authority = authority();
    let timing = LinkTiming { handshake_timeout: Duration::from_millis(300), ..timing() };
    let node = NodeBuilder { timing, ..NodeBuilder::new(&authority) }.build(1).await;
    let mut pieces: Vec<Vec<u8>> = vec![vec![], vec![22, 3, 1], b"GET / HTTP/1.0\r\n\r\n".to_vec()];
    pieces.push([&[22, 3, 1, 0x40, 0][..], &[1; 20_000]].concat());
    pieces.push(vec![0xff; 300_000]);
    for piece in pieces {
        let mut tcp = TcpStream::connect(node.address()).await.unwrap();
        let _ = tcp.write_all(&piece).await;
        let closed = async { while matches!(tcp.read(&mut [0; 64]).await, Ok(1..)) {} };
        tokio::time::timeout(REQUEST_TIMEOUT, closed).await.unwrap();
    }
    wait_until("the gate to be empty", || node.links.unauthenticated_count() == 0).await;
}

#[test]
fn limiter_evicts_oldest_per_address_and_overall() {
    let limiter = Arc::new(HandshakeLimiter::default());
    let address = |n: u32| IpAddr::from([10, (n >> 16) as u8, (n >> 8) as u8, n as u8]);
    let mut peer = limiter.admit(address(1));
    let mut flood: Vec<_> = (0..1000).map(|_| limiter.admit(address(2))).collect();
    assert_eq!(limiter.len(), MAX_PER_ADDRESS + 1);
    assert!(
        peer.evicted
            .try_recv()
            .is_err_and(|e| e == tokio::sync::oneshot::error::TryRecvError::Empty)
    );
    flood.extend((0..1000).map(|n| limiter.admit(address(100 + n))));
    assert_eq!(limiter.len(), MAX_UNAUTHENTICATED);
    // An IPv6 /64 counts as one address.
    let v6: Vec<_> = (0..1000u128)
        .map(|n| limiter.admit(IpAddr::from((0x20010db8 << 96 | n).to_be_bytes())))
        .collect();
    assert_eq!(limiter.len(), MAX_UNAUTHENTICATED);
    drop((peer, flood, v6));
    assert_eq!(limiter.len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_without_certificate_is_refused() {
    use tokio_rustls::rustls::{ClientConfig, RootCertStore, pki_types::ServerName};
    let authority = authority();
    let node = NodeBuilder::new(&authority).build(1).await;
    let mut roots = RootCertStore::empty();
    roots.add(authority.certificate_der().to_vec().into()).unwrap();
    let provider = Arc::new(crate::tls::provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![crate::tls::ALPN_NODE.to_vec()];
    let tcp = TcpStream::connect(node.address()).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let stream = tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, tcp).await;
    // The client aborts because the name is not in the certificate. Otherwise the node would abort.
    assert!(stream.is_err());
    assert!(node.links.peers().is_empty());
}
