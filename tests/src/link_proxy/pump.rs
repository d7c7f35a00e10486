//! Copies the bytes of one proxied connection and applies the link conditions.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{mpsc, watch},
    time::{Instant, sleep_until, timeout_at},
};

use super::{LinkConditions, LinkState};

/// The maximum number of bytes that are forwarded as a unit.
const MAX_CHUNK_SIZE: usize = 16 << 10;
/// Limits the data in flight, as a TCP window would.
const MAX_CHUNKS_IN_FLIGHT: usize = 256;

/// Copies bytes in both directions until both are closed, one fails, or the link is reset.
pub(super) async fn copy_bidirectional(
    mut downstream: TcpStream,
    mut upstream: TcpStream,
    forward: watch::Receiver<LinkState>,
    reverse: watch::Receiver<LinkState>,
    resets: (u64, u64),
) {
    let (mut one, mut other) = (forward.clone(), reverse.clone());
    let ended = {
        let (downstream_read, downstream_write) = downstream.split();
        let (upstream_read, upstream_write) = upstream.split();
        tokio::select! {
            _ = async { tokio::join!(pump(downstream_read, upstream_write, forward), pump(upstream_read, downstream_write, reverse)) } => true,
            _ = one.wait_for(|state| state.1 != resets.0) => false,
            _ = other.wait_for(|state| state.1 != resets.1) => false,
        }
    };
    if !ended {
        // A zero linger time closes the sockets with a reset, so that data in flight is lost.
        let _ = (downstream.set_zero_linger(), upstream.set_zero_linger());
    }
}

async fn pump(input: ReadHalf<'_>, output: WriteHalf<'_>, link: watch::Receiver<LinkState>) {
    let (send, receive) = mpsc::channel(MAX_CHUNKS_IN_FLIGHT);
    tokio::join!(read(input, send, link.clone()), write(output, receive, link));
}

/// Reads chunks and computes when the latency of each has passed. An empty chunk marks the end of
/// the stream.
async fn read(
    mut input: ReadHalf<'_>,
    send: mpsc::Sender<(Instant, Vec<u8>)>,
    link: watch::Receiver<LinkState>,
) {
    loop {
        let mut chunk = vec![0; MAX_CHUNK_SIZE];
        let length = input.read(&mut chunk).await.unwrap_or(0);
        chunk.truncate(length);
        let due = Instant::now() + link.borrow().0.latency(length);
        if send.send((due, chunk)).await.is_err() || length == 0 {
            return;
        }
    }
}

/// Writes the chunks in order. The bandwidth limit is applied here, so that a backlog drains as
/// soon as the limit is lifted.
async fn write(
    mut output: WriteHalf<'_>,
    mut receive: mpsc::Receiver<(Instant, Vec<u8>)>,
    mut link: watch::Receiver<LinkState>,
) {
    let mut busy_until = Instant::now();
    while let Some((due, chunk)) = receive.recv().await {
        sleep_until(due).await;
        let rate = link.borrow().0.rate;
        if rate > 0 {
            let transmission = Duration::from_secs_f64(chunk.len() as f64 / rate as f64);
            busy_until = busy_until.max(due) + transmission;
            let _ = timeout_at(busy_until, link.wait_for(|state| state.0.rate != rate)).await;
            busy_until = busy_until.min(Instant::now());
        }
        if link.wait_for(|state| !state.0.blackhole).await.is_err() {
            return;
        }
        if chunk.is_empty() {
            let _ = output.shutdown().await;
            return;
        }
        if output.write_all(&chunk).await.is_err() {
            return;
        }
    }
}

impl LinkConditions {
    fn latency(&self, length: usize) -> Duration {
        let mut time = self.delay + self.jitter.mul_f64(random());
        if length > 0 && self.stall > 0.0 && random() < self.stall {
            time += Self::RETRANSMISSION_DELAY;
        }
        time
    }
}

/// Returns a number between 0 and 1. It is not seeded, because kernel scheduling makes link faults
/// irreproducible anyway.
fn random() -> f64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0) as f64 / u64::MAX as f64
}
