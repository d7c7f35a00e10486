//! Writes the log files on a thread of its own, so that a slow or full disk never delays the code
//! that logs.

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{self, Receiver, SyncSender},
    },
    time::{Duration, Instant},
};

use posthouse_api_types::LogLine;

use super::stored::{LogRetention, StoredLog};

/// The number of lines by which the disk may fall behind before lines are dropped.
const MAX_BACKLOG: usize = 10_000;
/// How long a process that is about to end waits for the disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum interval between reports of dropped lines, which add to the backlog themselves.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// How long the writer sleeps when it has caught up. Lines that are logged meanwhile do not have to
/// wake it.
const IDLE_DELAY: Duration = Duration::from_millis(5);

enum WriteRequest {
    Line(Arc<LogLine>),
    /// Requests a reply when all earlier lines have been handled.
    Flush(SyncSender<()>),
    Retain(LogRetention),
}

/// The handle of the writer thread.
pub(super) struct LogWriter {
    pub(super) folder: PathBuf,
    requests: SyncSender<WriteRequest>,
    /// The number of lines that were not written and have not been reported yet.
    dropped: Arc<AtomicU64>,
}

impl LogWriter {
    pub(super) fn start(folder: PathBuf) -> io::Result<Self> {
        let (requests, received) = mpsc::sync_channel(MAX_BACKLOG);
        let dropped = Arc::new(AtomicU64::new(0));
        let (files, counter) = (StoredLog::new(&folder), dropped.clone());
        std::thread::Builder::new()
            .name("log-writer".to_owned())
            .spawn(move || write_lines(files, received, &counter))?;
        Ok(Self { folder, requests, dropped })
    }

    /// Queues a line, or drops it if the queue is full. This function never blocks.
    pub(super) fn write(&self, line: Arc<LogLine>) {
        if self.requests.try_send(WriteRequest::Line(line)).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Queues a change of the limits. Returns false if the queue is full.
    pub(super) fn retain(&self, retention: LogRetention) -> bool {
        self.requests.try_send(WriteRequest::Retain(retention)).is_ok()
    }

    /// Waits for the queued lines to be written, for at most [`FLUSH_TIMEOUT`].
    pub(super) fn flush(&self) {
        let (reply, done) = mpsc::sync_channel(1);
        if self.requests.try_send(WriteRequest::Flush(reply)).is_ok() {
            let _ = done.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

fn write_lines(mut files: StoredLog, requests: Receiver<WriteRequest>, dropped: &AtomicU64) {
    let (mut is_failing, mut next_report) = (false, Instant::now());
    let next_request = || {
        requests.try_recv().ok().or_else(|| {
            std::thread::sleep(IDLE_DELAY);
            requests.recv().ok()
        })
    };
    for request in std::iter::from_fn(next_request) {
        let outcome = match request {
            WriteRequest::Line(line) => files.append(&line),
            WriteRequest::Retain(retention) => {
                if let Err(error) = files.apply(retention) {
                    tracing::warn!(target: "warning", %error, "cannot delete old log lines");
                }
                continue;
            }
            WriteRequest::Flush(reply) => {
                let _ = reply.send(());
                continue;
            }
        };
        match &outcome {
            Ok(()) if dropped.load(Ordering::Relaxed) > 0 && Instant::now() >= next_report => {
                next_report = Instant::now() + REPORT_INTERVAL;
                tracing::warn!(target: "warning", lines = dropped.swap(0, Ordering::Relaxed),
                    "lines are missing from the log files: the disk was full, slow or faulty");
            }
            Ok(()) => {}
            Err(error) => {
                dropped.fetch_add(1, Ordering::Relaxed);
                // Only the first failure is logged, because the warning cannot be written either.
                if !is_failing {
                    tracing::warn!(target: "warning", %error,
                        "cannot write the log files; new log lines will not survive a restart");
                }
            }
        }
        is_failing = outcome.is_err();
    }
}

#[cfg(test)]
mod tests {
    use super::{super::buffer::tests::line, *};

    #[test]
    fn lines_are_dropped_and_counted_while_the_disk_is_stalled() {
        let (requests, _stalled) = mpsc::sync_channel(2);
        let writer = LogWriter { folder: PathBuf::new(), requests, dropped: Arc::default() };
        for _ in 0..5 {
            writer.write(Arc::new(line("mail", "a line")));
        }
        writer.flush();
        assert_eq!(writer.dropped.load(Ordering::Relaxed), 3);
    }
}
