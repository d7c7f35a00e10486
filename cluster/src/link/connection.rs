//! Moves bytes between a TLS stream and a [`ConnectionRole`]. One task both reads and writes, so
//! that a request and its response need few wake-ups.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::BufMut;
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{
    output::{MAX_SLICES, OutgoingMessage, OutputBuffer},
    reassembly::{Message, Reassembler},
};
use crate::{Environment, env::BoxFuture};

const READ_BUFFER_SIZE: usize = 32 << 10;
/// Frame payloads of at least this size are read directly into their message, bypassing the read
/// buffer.
const MIN_DIRECT_READ: usize = 8 << 10;
/// The bytes transferred before the task yields.
const YIELD_AFTER_BYTES: usize = 256 << 10;
/// The maximum number of incomplete inbound messages. It exceeds the number that a sender
/// interleaves.
const MAX_INCOMPLETE: usize = 16;

/// The client or server logic of a connection.
pub(crate) trait ConnectionRole: Send + Unpin {
    /// Returns the next message to send. If there is none, `waker` is woken when one is available.
    fn next_outgoing(&mut self, waker: &Waker) -> Option<OutgoingMessage>;
    /// Handles a received message, and optionally returns an immediate reply.
    fn on_message(&mut self, message: Message) -> Result<Option<Message>, CloseReason>;
    /// Handles a keepalive tick. `heard` says whether bytes have arrived since the previous tick.
    fn on_tick(&mut self, heard: bool) -> Option<Message>;
    /// Returns whether more input may be read. If not, the waker of `next_outgoing` is woken when
    /// reading may resume.
    fn wants_input(&self) -> bool {
        true
    }
    /// Returns whether a draining connection has no work left.
    fn is_done(&self) -> bool;
}

/// The reason why a connection ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CloseReason {
    #[error("replaced by a newer connection")]
    Drained,
    #[error("{0}")]
    Aborted(String),
    #[error("no data was received from it for {0:?}")]
    IdleTimeout(Duration),
    #[error("the connection was closed by the peer ({0})")]
    Closed(String),
    #[error("protocol violation: {0}")]
    Protocol(String),
}

/// Lets another task close a connection.
#[derive(Debug, Default)]
pub(crate) struct ConnectionControl {
    abort: Mutex<Option<String>>,
    drain: AtomicBool,
    waker: AtomicWaker,
}

impl ConnectionControl {
    /// Closes the connection immediately.
    pub(crate) fn abort(&self, reason: &str) {
        self.abort.lock().get_or_insert_with(|| reason.to_owned());
        self.waker.wake();
    }

    /// Closes the connection once all started requests have completed.
    pub(crate) fn drain(&self) {
        self.drain.store(true, Ordering::Release);
        self.waker.wake();
    }
}

/// The keepalive settings of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeepaliveConfig {
    /// The interval between ticks.
    pub(crate) tick: Duration,
    /// The number of ticks without input after which the connection is closed. Ticks are counted
    /// instead of elapsed time, so that a suspension of this machine, however long, counts as a
    /// single tick.
    pub(crate) max_idle_ticks: u32,
}

/// A future that drives one connection until it closes.
pub(crate) struct Connection<S, R> {
    env: Environment,
    stream: S,
    role: R,
    control: Arc<ConnectionControl>,
    keepalive: KeepaliveConfig,
    input: Reassembler,
    output: OutputBuffer,
    buffer: Box<[u8]>,
    timer: BoxFuture<()>,
    heard: bool,
    idle_ticks: u32,
    unflushed: bool,
}

impl<S, R> Connection<S, R>
where
    S: AsyncRead + AsyncWrite + Unpin,
    R: ConnectionRole,
{
    pub(crate) fn new(
        env: &Environment,
        stream: S,
        role: R,
        control: Arc<ConnectionControl>,
        keepalive: KeepaliveConfig,
    ) -> Self {
        Self {
            env: env.clone(),
            stream,
            role,
            control,
            keepalive,
            input: Reassembler::new(MAX_INCOMPLETE),
            output: OutputBuffer::default(),
            buffer: vec![0; READ_BUFFER_SIZE].into(),
            timer: env.clock.sleep(Duration::ZERO),
            heard: true,
            idle_ticks: 0,
            unflushed: false,
        }
    }

    fn run(&mut self, cx: &mut Context<'_>) -> Poll<CloseReason> {
        self.control.waker.register(cx.waker());
        if let Some(reason) = self.control.abort.lock().take() {
            return Poll::Ready(CloseReason::Aborted(reason));
        }
        let mut moved = 0;
        loop {
            // The stream is read even if writing fails, and a read error takes precedence, because
            // the peer may have sent its reason for closing.
            let written = self.write(cx);
            let read = self.read(cx);
            if let Poll::Ready(Err(end)) = read {
                return Poll::Ready(end);
            }
            if let Poll::Ready(Err(error)) = written {
                return Poll::Ready(closed(&error));
            }
            let ticked = self.tick(cx);
            match (written, read, ticked) {
                (Poll::Pending, Poll::Pending, Poll::Pending) => break,
                (_, _, Poll::Ready(Some(end))) => return Poll::Ready(end),
                (written, read, _) => {
                    let bytes = |poll| if let Poll::Ready(Ok(n)) = poll { n } else { 0 };
                    moved += bytes(written) + bytes(read.map_err(|_| io::ErrorKind::Other.into()));
                }
            }
            if moved > YIELD_AFTER_BYTES {
                cx.waker().wake_by_ref();
                break;
            }
        }
        let draining = self.control.drain.load(Ordering::Acquire);
        if draining && self.output.is_empty() && self.role.is_done() {
            return Poll::Ready(CloseReason::Drained);
        }
        Poll::Pending
    }

    /// Writes pending output and returns the number of bytes written.
    fn write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        while self.output.has_room() {
            let Some(outgoing) = self.role.next_outgoing(cx.waker()) else { break };
            self.output.push(outgoing);
        }
        self.output.fill();
        let mut slices = [io::IoSlice::new(&[]); MAX_SLICES];
        let count = self.output.slices(&mut slices);
        if count == 0 {
            if self.unflushed {
                ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
                self.unflushed = false;
            }
            return Poll::Pending;
        }
        let slices = slices.get(..count).unwrap_or_default();
        let n = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, slices))?;
        if n == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        self.output.advance(n);
        self.unflushed = true;
        Poll::Ready(Ok(n))
    }

    /// Reads available input, passes complete messages to the role, and returns the number of bytes
    /// read.
    fn read(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, CloseReason>> {
        if !self.wants_input() {
            return Poll::Pending;
        }
        let stream = Pin::new(&mut self.stream);
        if let Some((bytes, left)) =
            self.input.direct_buffer().filter(|(_, left)| *left >= MIN_DIRECT_READ)
        {
            let mut rest = bytes.limit(left);
            let n = ready!(tokio_util::io::poll_read_buf(stream, cx, &mut rest));
            let n = self.heard(n.map_err(|error| closed(&error))?)?;
            if let Some(message) = self.input.advance_direct(n) {
                self.dispatch(message)?;
            }
            return Poll::Ready(Ok(n));
        }
        let mut buffer = ReadBuf::new(&mut self.buffer);
        ready!(stream.poll_read(cx, &mut buffer)).map_err(|error| closed(&error))?;
        let n = buffer.filled().len();
        let n = self.heard(n)?;
        let mut at = 0;
        while at < n {
            let mut data = self.buffer.get(at..n).unwrap_or_default();
            let before = data.len();
            let message = self.input.feed(&mut data);
            at += before - data.len();
            if let Some(message) =
                message.map_err(|error| CloseReason::Protocol(error.to_string()))?
            {
                self.dispatch(message)?;
            }
        }
        Poll::Ready(Ok(n))
    }

    /// Applies backpressure: input is not read from a peer that does not read its responses.
    fn wants_input(&self) -> bool {
        self.role.wants_input() && !self.output.is_full()
    }

    fn heard(&mut self, n: usize) -> Result<usize, CloseReason> {
        if n == 0 {
            return Err(CloseReason::Closed("end".into()));
        }
        self.heard = true;
        Ok(n)
    }

    fn dispatch(&mut self, message: Message) -> Result<(), CloseReason> {
        if let Some(response) = self.role.on_message(message)? {
            self.output.push(response);
        }
        Ok(())
    }

    /// Runs the keepalive timer. Returns a close reason if the peer has been idle for too long.
    fn tick(&mut self, cx: &mut Context<'_>) -> Poll<Option<CloseReason>> {
        ready!(self.timer.as_mut().poll(cx));
        self.timer = self.env.clock.sleep(self.keepalive.tick);
        // The peer does not count as idle while reading is suspended. TCP_USER_TIMEOUT detects a
        // host that accepts no data.
        let heard = std::mem::take(&mut self.heard) || !self.wants_input();
        self.idle_ticks = if heard { 0 } else { self.idle_ticks + 1 };
        if self.idle_ticks > self.keepalive.max_idle_ticks {
            return Poll::Ready(Some(CloseReason::IdleTimeout(
                self.keepalive.tick * self.keepalive.max_idle_ticks,
            )));
        }
        if let Some(message) = self.role.on_tick(heard) {
            self.output.push(message);
        }
        Poll::Ready(None)
    }
}

fn closed(error: &io::Error) -> CloseReason {
    CloseReason::Closed(crate::tls::describe_error(error))
}

impl<S, R> Future for Connection<S, R>
where
    S: AsyncRead + AsyncWrite + Unpin,
    R: ConnectionRole,
{
    type Output = CloseReason;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<CloseReason> {
        self.run(cx)
    }
}
