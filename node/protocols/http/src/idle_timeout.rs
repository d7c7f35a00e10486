//! Disconnects clients that neither send nor read.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep},
};

/// The maximum time without progress while a write is pending.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// The maximum time without any traffic. It is longer than the time that a response may take to
/// start. It also catches an HTTP/2 client that has vanished or never sends its preface.
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);

/// The long polls of one connection. The connection is not idle while one of them is running.
#[derive(Clone, Default)]
pub(crate) struct LongPolls(Arc<Mutex<LongPollState>>);

#[derive(Default)]
struct LongPollState {
    running: usize,
    /// The idle time counts from the end of a poll, because its response is written later.
    last_ended: Option<Instant>,
}

/// Suspends the idle timeout of a connection until it is dropped.
pub(crate) struct LongPoll(LongPolls);

impl LongPolls {
    pub(crate) fn start(&self) -> LongPoll {
        self.0.lock().running += 1;
        LongPoll(self.clone())
    }

    /// Returns the last time at which a poll was running.
    fn last_active(&self) -> Option<Instant> {
        let state = self.0.lock();
        if state.running > 0 { Some(Instant::now()) } else { state.last_ended }
    }
}

impl Drop for LongPoll {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        state.running -= 1;
        state.last_ended = Some(Instant::now());
    }
}

/// A stream whose reads fail after [`IDLE_TIMEOUT`] and whose writes fail after [`WRITE_TIMEOUT`].
pub(crate) struct TimeoutStream<S> {
    stream: S,
    long_polls: LongPolls,
    last_progress: Instant,
    idle_timer: Pin<Box<Sleep>>,
    write_timer: Pin<Box<Sleep>>,
    writing: bool,
}

impl<S> TimeoutStream<S> {
    pub(crate) fn new(stream: S, long_polls: LongPolls) -> Self {
        Self {
            stream,
            long_polls,
            last_progress: Instant::now(),
            idle_timer: Box::pin(sleep(IDLE_TIMEOUT)),
            write_timer: Box::pin(sleep(WRITE_TIMEOUT)),
            writing: false,
        }
    }

    fn watch_read(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<()>>,
    ) -> Poll<io::Result<()>> {
        if result.is_ready() {
            self.last_progress = Instant::now();
            return result;
        }
        while self.idle_timer.as_mut().poll(cx).is_ready() {
            let polled = self.long_polls.last_active().unwrap_or(self.last_progress);
            let due = self.last_progress.max(polled) + IDLE_TIMEOUT;
            if due <= Instant::now() {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            self.idle_timer.as_mut().reset(due);
        }
        Poll::Pending
    }

    fn watch_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.writing = false;
            self.last_progress = Instant::now();
            return result;
        }
        if !self.writing {
            self.writing = true;
            self.write_timer.as_mut().reset(Instant::now() + WRITE_TIMEOUT);
        }
        match self.write_timer.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TimeoutStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.watch_read(cx, result)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimeoutStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, data);
        self.watch_write(cx, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, data);
        self.watch_write(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// Flushes without recording progress, because hyper flushes on every poll even if nothing was
    /// written.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_flush(cx);
        if result.is_ready() { result } else { self.watch_write(cx, result) }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.watch_write(cx, result)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn write_times_out_when_the_client_does_not_read() {
        let (ours, _theirs) = tokio::io::duplex(16);
        let mut stream = TimeoutStream::new(ours, LongPolls::default());
        let before = Instant::now();
        let error = stream.write_all(&[0; 64]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(before.elapsed() >= WRITE_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn read_times_out_only_when_the_client_stays_idle() {
        let (ours, mut theirs) = tokio::io::duplex(16);
        let mut stream = TimeoutStream::new(ours, LongPolls::default());
        let before = Instant::now();
        let mut byte = [0];
        for _ in 0..3 {
            let sent = async {
                sleep(IDLE_TIMEOUT - Duration::from_secs(1)).await;
                theirs.write_all(b"x").await.unwrap();
            };
            let (read, ()) = tokio::join!(stream.read_exact(&mut byte), sent);
            read.unwrap();
        }
        assert!(before.elapsed() > 2 * IDLE_TIMEOUT);
        let silent = Instant::now();
        let error = stream.read_exact(&mut byte).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(silent.elapsed() >= IDLE_TIMEOUT && silent.elapsed() < 2 * IDLE_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_time_counts_from_the_end_of_the_last_long_poll() {
        let (ours, _theirs) = tokio::io::duplex(16);
        let long_polls = LongPolls::default();
        let mut stream = TimeoutStream::new(ours, long_polls.clone());
        let (first, second) = (long_polls.start(), long_polls.start());
        let (before, heartbeat) = (Instant::now(), Duration::from_secs(3540));
        let wait = async {
            drop(first);
            sleep(heartbeat).await;
            drop(second);
        };
        let (read, ()) = tokio::join!(stream.read_u8(), wait);
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(before.elapsed().as_secs(), (heartbeat + IDLE_TIMEOUT).as_secs());
    }
}
