//! Tests the wire format and the effect of tampering (attack A41).

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::Waker,
    time::Duration,
};

use bytes::Bytes;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, TlsStream};

use super::support::*;
use crate::{
    Environment, NodeId,
    link::{
        channel::max_pending_requests,
        connection::{CloseReason, Connection, ConnectionRole, KeepaliveConfig},
        frame::{
            FrameError, FrameHeader, FrameKind, HEADER_LEN, Hello, MAX_FRAME_PAYLOAD, VERSION,
        },
        hello,
        output::{MAX_SLICES, OutgoingMessage, OutputBuffer},
        reassembly::{Message, Reassembler},
        verifier::{self, PeerCertVerifier},
    },
    network::{MAX_MESSAGE_SIZE, Network, TrafficClass},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sniffed_bytes_contain_neither_payload_nor_names() {
    let (nodes, proxy) = with_proxy(timing()).await;
    let canary = b"a canary that nobody may see";
    for _ in 0..20 {
        nodes[0].request(NodeId(2), canary).await.unwrap();
    }
    let seen = proxy.seen.lock().clone();
    assert!(seen.len() > 2000);
    let hidden: [&[u8]; 4] = [canary, b"urn:posthouse:node", b"Example", nodes[0].key.public_key()];
    for hidden in hidden {
        assert!(!seen.windows(hidden.len()).any(|window| window == hidden));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flipped_bits_and_duplicate_records_only_break_connection() {
    let (nodes, proxy) = with_proxy(timing()).await;
    for fault in [FLIP_BIT, DUPLICATE] {
        let request = Bytes::from_static(b"do it once");
        let before = nodes[1].echo.seen.load(Ordering::SeqCst);
        proxy.set_fault(fault);
        let timeout = Duration::from_secs(2);
        let service = crate::network::Service::STORE;
        let result = nodes[0].links.request(NodeId(2), service, request, timeout).await;
        // A duplicated record may be handled before its duplicate is detected.
        assert!(result.is_err() || fault == DUPLICATE, "{fault}: {result:?}");
        let seen = nodes[1].echo.seen.load(Ordering::SeqCst) - before;
        assert!(seen <= 1, "{fault}: done {seen} times");
        proxy.set_fault(PASS);
        wait_for_recovery(&nodes[0], NodeId(2)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_traffic_is_rejected() {
    let (nodes, proxy) = with_proxy(timing()).await;
    let seen = proxy.seen.lock().clone();
    let before = nodes[1].echo.seen.load(Ordering::SeqCst);
    let mut again = TcpStream::connect(nodes[1].address()).await.unwrap();
    let _ = again.write_all(&seen).await;
    let _ = again.shutdown().await;
    let _ = again.read_to_end(&mut Vec::new()).await;
    assert_eq!(nodes[1].echo.seen.load(Ordering::SeqCst), before);
    nodes[0].request(NodeId(2), b"x").await.unwrap();
}

/// Opens a connection from node 1 to node 2 on which the test writes the frames itself.
async fn raw_connection(nodes: &[TestNode], greeting: &Hello) -> TlsStream<TcpStream> {
    let instance = nodes[0].links.inner.instances.own();
    connect_with_hello(nodes, &Hello { instance, ..*greeting }).await
}

async fn connect_with_hello(nodes: &[TestNode], greeting: &Hello) -> TlsStream<TcpStream> {
    let trust = nodes[0].links.trust();
    let verifier = PeerCertVerifier::new(&trust, Some(NodeId(2)));
    let config = verifier::client_config(&trust, verifier).unwrap();
    let tcp = TcpStream::connect(nodes[1].address()).await.unwrap();
    let connector = TlsConnector::from(std::sync::Arc::new(config));
    let stream = connector.connect("node.invalid".try_into().unwrap(), tcp).await.unwrap();
    let mut stream = TlsStream::from(stream);
    hello::send(&mut stream, FrameKind::Hello, &greeting.encode()).await.unwrap();
    stream
}

fn greeting() -> Hello {
    let instance = crate::link::frame::Instance { id: 7, is_duplicate: false };
    Hello { version: VERSION, level: 2, from: 1, to: 2, class: 1, instance }
}

/// Reads the next frame that is not a keepalive.
async fn next_frame(stream: &mut TlsStream<TcpStream>) -> Option<(FrameKind, u64)> {
    loop {
        let mut header = [0; HEADER_LEN];
        stream.read_exact(&mut header).await.ok()?;
        let header = FrameHeader::decode(&header).unwrap();
        stream.read_exact(&mut vec![0; header.frame_len as usize]).await.ok()?;
        if header.kind != FrameKind::Keepalive {
            return Some((header.kind, header.id));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_frame_kind_is_reported_and_connection_survives() {
    let nodes = nodes(&authority(), 2).await;
    let mut stream = raw_connection(&nodes, &greeting()).await;
    let instance = nodes[1].links.inner.instances.own();
    assert_eq!(
        hello::receive(&mut stream).await.unwrap(),
        Hello { from: 2, to: 1, instance, ..greeting() }
    );
    let newer = FrameHeader {
        frame_len: 3,
        message_len: 3,
        id: 5,
        kind: FrameKind::Other(200),
        service: 0,
    };
    stream.write_all(&[&newer.encode()[..], b"abc"].concat()).await.unwrap();
    assert_eq!(next_frame(&mut stream).await, Some((FrameKind::Unknown, 5)));
    let request =
        FrameHeader { frame_len: 1, message_len: 1, id: 6, kind: FrameKind::Request, service: 16 };
    stream.write_all(&[&request.encode()[..], b"x"].concat()).await.unwrap();
    assert_eq!(next_frame(&mut stream).await, Some((FrameKind::Response, 6)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hello_with_wrong_version_or_node_is_refused_with_reason() {
    let nodes = nodes(&authority(), 2).await;
    let cases = [
        (Hello { version: 9, ..greeting() }, "version 9"),
        (Hello { to: 7, ..greeting() }, "this is node 2"),
        (Hello { from: 7, ..greeting() }, "the peer is node 1"),
        (Hello { class: 77, ..greeting() }, "class 77"),
    ];
    for (greeting, reason) in cases {
        let mut stream = raw_connection(&nodes, &greeting).await;
        let refused = hello::receive(&mut stream).await.unwrap_err().to_string();
        assert!(refused.contains(reason), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversize_frames_and_garbage_inside_tls_end_the_connection_only() {
    let nodes = nodes(&authority(), 2).await;
    let raw = |part: u32, total: u32, kind: u8| {
        let mut bytes = [0; HEADER_LEN];
        bytes[..4].copy_from_slice(&part.to_be_bytes());
        bytes[4..8].copy_from_slice(&total.to_be_bytes());
        bytes[16] = kind;
        bytes.to_vec()
    };
    let bad = [
        raw(u32::MAX, u32::MAX, 1),
        raw(MAX_FRAME_PAYLOAD as u32 + 1, MAX_FRAME_PAYLOAD as u32 + 1, 1),
        raw(10, MAX_MESSAGE_SIZE as u32 + 1, 1),
        raw(0, 10, 1),
        raw(11, 10, 1),
        raw(2000, 2000, 6),
        vec![0xff; 4096],
    ];
    for bytes in bad {
        let mut stream = raw_connection(&nodes, &greeting()).await;
        hello::receive(&mut stream).await.unwrap();
        stream.write_all(&bytes).await.unwrap();
        assert_eq!(next_frame(&mut stream).await, None, "{bytes:?}");
    }
    assert_eq!(nodes[1].echo.seen.load(Ordering::SeqCst), 0);
    nodes[0].request(NodeId(2), b"x").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn half_open_connection_times_out() {
    let authority = authority();
    let first = NodeBuilder::new(&authority).build(1).await;
    let second =
        NodeBuilder { timing: short_idle_timeout(), ..NodeBuilder::new(&authority) }.build(2).await;
    let nodes = [first, second];
    introduce(&nodes);
    wait_until("both links", || nodes.iter().all(|node| node.links.all_up())).await;
    nodes[0].request(NodeId(2), b"x").await.unwrap();
    wait_until("all links", || nodes[1].links.connections() == 6).await;
    let mut stream = raw_connection(&nodes, &greeting()).await;
    hello::receive(&mut stream).await.unwrap();
    wait_until("one more", || nodes[1].links.connections() == 7).await;
    // The client sends nothing more and never closes the connection.
    wait_until("it to be given up", || nodes[1].links.connections() == 6).await;
    assert_eq!(next_frame(&mut stream).await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn excess_requests_get_busy_and_are_not_dispatched() {
    let nodes = nodes(&authority(), 2).await;
    let bulk = Hello { class: hello::encode_class(TrafficClass::Bulk), ..greeting() };
    let mut stream = raw_connection(&nodes, &bulk).await;
    hello::receive(&mut stream).await.unwrap();
    let limit = max_pending_requests(TrafficClass::Bulk);
    for id in 0..=limit as u64 {
        let header =
            FrameHeader { frame_len: 5, message_len: 5, id, kind: FrameKind::Request, service: 18 };
        stream.write_all(&[&header.encode()[..], b"never"].concat()).await.unwrap();
    }
    assert_eq!(next_frame(&mut stream).await, Some((FrameKind::Busy, limit as u64)));
    assert_eq!(nodes[1].echo.seen.load(Ordering::SeqCst), limit);
}

/// Echoes every message immediately.
struct EchoRole(Arc<AtomicUsize>);

impl ConnectionRole for EchoRole {
    fn next_outgoing(&mut self, _: &Waker) -> Option<OutgoingMessage> {
        None
    }

    fn on_message(&mut self, message: Message) -> Result<Option<Message>, CloseReason> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Ok(Some(message))
    }

    fn on_tick(&mut self, _: bool) -> Option<Message> {
        None
    }

    fn is_done(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn peer_that_never_reads_gets_backpressure() {
    let (mut near, far) = tokio::io::duplex(4096);
    let seen = Arc::new(AtomicUsize::new(0));
    let keepalive = KeepaliveConfig { tick: Duration::from_millis(20), max_idle_ticks: 5 };
    let role = EchoRole(Arc::clone(&seen));
    let connection = Connection::new(&Environment::real(), far, role, Arc::default(), keepalive);
    let connection = tokio::spawn(connection);
    let pings = 100_000;
    let bytes: Vec<u8> = (0..pings)
        .flat_map(|id| {
            FrameHeader { frame_len: 0, message_len: 0, id, kind: FrameKind::Ping, service: 0 }
                .encode()
        })
        .collect();
    let all = tokio::time::timeout(Duration::from_secs(1), near.write_all(&bytes)).await;
    let read = seen.load(Ordering::SeqCst);
    assert!(all.is_err() && read > 0 && read < pings as usize / 2, "{read}");
    // The peer is throttled rather than idle, and the connection resumes when it reads.
    assert!(!connection.is_finished());
    let mut responses = vec![0; 1 << 20];
    while near.read(&mut responses).await.unwrap() > 0 && seen.load(Ordering::SeqCst) == read {}
    assert!(seen.load(Ordering::SeqCst) > read);
    drop(near);
    assert!(matches!(connection.await.unwrap(), CloseReason::Closed(_) | CloseReason::Protocol(_)));
}

/// Reassembles all messages in `bytes`, fed in chunks of `chunk_size`.
fn messages(bytes: &[u8], chunk_size: usize) -> Result<Vec<Message>, FrameError> {
    let mut reassembler = Reassembler::new(16);
    let mut messages = Vec::new();
    for mut data in bytes.chunks(chunk_size) {
        while !data.is_empty() {
            messages.extend(reassembler.feed(&mut data)?);
        }
    }
    assert!(reassembler.is_idle());
    Ok(messages)
}

#[test]
fn messages_round_trip_and_small_ones_overtake_large_ones() {
    let message = |id: u64, size: usize| Message {
        kind: FrameKind::Request,
        service: 16,
        id,
        payload: vec![id as u8; size].into(),
    };
    let sent = [message(1, 300_000), message(2, 100_000), message(3, 10), message(4, 0)];
    let mut output = OutputBuffer::default();
    for message in &sent {
        output.push(message.clone());
    }
    let mut bytes = Vec::new();
    while !output.is_empty() {
        output.fill();
        let mut slices = [std::io::IoSlice::new(&[]); MAX_SLICES];
        let count = output.slices(&mut slices);
        // This simulates a socket that accepts only partial writes.
        let taken: Vec<u8> = slices[..count].iter().flat_map(|s| s.to_vec()).take(50_001).collect();
        output.advance(taken.len());
        bytes.extend(taken);
    }
    for chunk_size in [1, 20, 4096, bytes.len()] {
        let received = messages(&bytes, chunk_size).unwrap();
        let order: Vec<u64> = received.iter().map(|message| message.id).collect();
        assert_eq!(order, [3, 4, 2, 1], "{chunk_size}");
        for message in &sent {
            assert!(received.contains(message));
        }
    }
}

#[test]
fn inconsistent_frames_and_excess_partial_messages_are_rejected() {
    let frame_len = |id: u64, frame_len: u32, message_len: u32, service: u8| {
        let header = FrameHeader { frame_len, message_len, id, kind: FrameKind::Request, service };
        [&header.encode()[..], &vec![0; frame_len as usize]].concat()
    };
    let cases = [
        [frame_len(1, 5, 10, 1), frame_len(1, 6, 10, 1)].concat(),
        [frame_len(1, 5, 10, 1), frame_len(1, 5, 11, 1)].concat(),
        [frame_len(1, 5, 10, 1), frame_len(1, 5, 10, 2)].concat(),
        [frame_len(1, 5, 10, 1), frame_len(1, 10, 10, 1)].concat(),
    ];
    for bytes in cases {
        assert_eq!(messages(&bytes, 64), Err(FrameError::Inconsistent));
    }
    let many: Vec<u8> = (0..17).flat_map(|id| frame_len(id, 1, 2, 1)).collect();
    assert_eq!(messages(&many, 64), Err(FrameError::TooManyIncomplete));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hello_of_an_earlier_release_is_refused_only_while_the_original_runs() {
    let nodes = nodes(&authority(), 2).await;
    let mut clone = connect_with_hello(&nodes, &greeting()).await;
    assert!(hello::receive(&mut clone).await.is_err());
    nodes[0].links.stop().await;
    let mut rolled_back = connect_with_hello(&nodes, &greeting()).await;
    hello::receive(&mut rolled_back).await.unwrap();
}
