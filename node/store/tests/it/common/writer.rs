//! The child process of the crash tests. Its writers report on standard output which operations
//! they start and which are acknowledged.

use std::{
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, Command, Stdio},
    sync::mpsc,
    time::{Duration, Instant},
};

use posthouse_cluster::Timestamp;
use posthouse_store::{Flags, Message, NewItem, Quota, Request, Response, Store};

use super::{Action, Op, WRITERS, disk, mailbox, open};

/// The variable that names the child's data directory. If it is not set, the process is not a
/// child.
pub(crate) const FOLDER: &str = "POSTHOUSE_TEST_FOLDER";
/// The variable that lists the unacknowledged operations of the previous run, separated by `;`.
pub(crate) const PENDING: &str = "POSTHOUSE_TEST_PENDING";
/// The variable that holds the number of each writer's next operation.
pub(crate) const NEXT: &str = "POSTHOUSE_TEST_NEXT";
/// The variable that holds the delay between two operations of a writer, in milliseconds.
pub(crate) const PAUSE: &str = "POSTHOUSE_TEST_PAUSE";
/// The variable that makes the child append this many items to the first INBOX, 1,000 at a time,
/// instead of running the writers.
pub(crate) const FILL: &str = "POSTHOUSE_TEST_FILL";
/// The line that signals that the writers are starting or that filling has finished.
const READY: &str = "READY";

/// One line of output from the child.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WriterReport {
    Ready,
    Started(Op),
    /// The operation was acknowledged. The number is the assigned UID, or 0 if there is none.
    Acknowledged(Op, u32),
}

fn print_line(line: &str) {
    let mut out = std::io::stdout().lock();
    // A write error means that the parent has gone, and this process is about to be killed anyway.
    let _ = writeln!(out, "\n{line}");
    let _ = out.flush();
}

/// Every test that calls [`spawn`] calls this first. In the child process it does not return.
pub(crate) fn run_if_child() {
    let Some(folder) = std::env::var_os(FOLDER) else { return };
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(run_writers(Path::new(&folder)));
    std::process::exit(0);
}

async fn run_writers(folder: &Path) {
    let (_node, store) = open(disk::environment(), folder).await.unwrap();
    for writer in 0..WRITERS {
        let request = Request::BeginMailbox { mailbox: mailbox(writer), quota: Quota::default() };
        store.request(request).await.unwrap();
    }
    let pending = std::env::var(PENDING).unwrap_or_default();
    for op in pending.split(';').filter_map(Op::parse) {
        execute(&store, op).await;
    }
    let number = |name| std::env::var(name).ok().and_then(|text: String| text.parse().ok());
    let next: u64 = number(NEXT).unwrap_or(1);
    let pause = Duration::from_millis(number(PAUSE).unwrap_or(0));
    if let Some(items) = number(FILL) {
        fill(&store, items).await;
        print_line(READY);
        std::future::pending::<()>().await;
    }
    print_line(READY);
    let writers =
        (0..WRITERS).map(|writer| tokio::spawn(run_writer(store.clone(), writer, next, pause)));
    futures_util::future::join_all(writers).await;
}

async fn run_writer(store: Store, writer: u64, next: u64, pause: Duration) {
    let mut own = Vec::new();
    for number in next..u64::MAX {
        let action = match number % 8 {
            1 => Action::Large,
            3 => Action::Deliver,
            5 => own.last().map_or(Action::Small, |uid| Action::Flag(*uid)),
            7 => own.pop().map_or(Action::Small, Action::Move),
            _ if writer == 0 && number % 61 == 0 => Action::Checkpoint,
            _ => Action::Small,
        };
        let uid = execute(&store, Op { writer, number, action }).await;
        if uid > 0 {
            own.push(uid);
        }
        tokio::time::sleep(pause).await;
    }
}

async fn fill(store: &Store, items: u64) {
    for thousand in 0..items / 1000 {
        let messages = (0..1000).map(|number| {
            let op = Op { writer: 0, number: thousand * 1000 + number, action: Action::Small };
            let message = Message(op.message().into());
            NewItem { message, flags: Flags::default(), received: Timestamp(op.number) }
        });
        let request = Request::Append {
            mailbox: mailbox(0),
            folder: "INBOX".into(),
            messages: messages.collect(),
        };
        match store.request(request).await {
            Ok(Response::Appended { .. }) => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Executes an operation and reports its start and its acknowledgement. Returns the UID of a
/// message that was appended to the writer's INBOX, or 0.
async fn execute(store: &Store, op: Op) -> u32 {
    if op.action == Action::Checkpoint {
        store.group().checkpoint().await.unwrap();
        return 0;
    }
    print_line(&format!("BEGIN {op}"));
    let uid = match store.call(op.call()).await {
        Ok(Response::Appended { uids, .. }) => uids[0],
        Ok(Response::Copied { .. } | Response::Flagged { .. } | Response::Accepted { .. }) => 0,
        other => panic!("{op}: {other:?}"),
    };
    print_line(&format!("DONE {uid} {op}"));
    uid
}

/// Starts a child process that works in `folder`, by running the current test again.
pub(crate) fn spawn(folder: &Path, variables: &[(&str, String)]) -> (Child, ChildOutput) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let test = std::thread::current();
    command.args([test.name().unwrap(), "--exact", "--nocapture", "--test-threads=1"]);
    command.env(FOLDER, folder).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.envs(variables.iter().map(|(name, value)| (name, value)));
    let mut child = command.spawn().unwrap();
    let (out, errors) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || {
        for line in BufReader::new(out).lines().map_while(Result::ok) {
            if let Some(report) = parse(&line)
                && sender.send(report).is_err()
            {
                break;
            }
        }
    });
    let (sender, stderr_receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let _ = sender.send(std::io::read_to_string(errors).unwrap_or_default());
    });
    (child, ChildOutput { lines, stderr: stderr_receiver })
}

fn parse(line: &str) -> Option<WriterReport> {
    if line == READY {
        return Some(WriterReport::Ready);
    }
    if let Some(op) = line.strip_prefix("BEGIN ") {
        return Some(WriterReport::Started(Op::parse(op)?));
    }
    let (uid, op) = line.strip_prefix("DONE ")?.split_once(' ')?;
    Some(WriterReport::Acknowledged(Op::parse(op)?, uid.parse().ok()?))
}

/// The output streams of a child process.
pub(crate) struct ChildOutput {
    lines: mpsc::Receiver<WriterReport>,
    stderr: mpsc::Receiver<String>,
}

impl ChildOutput {
    /// Collects reports until the child is ready, exits or times out.
    pub(crate) fn until_ready(&self) -> Vec<WriterReport> {
        let deadline = Instant::now() + Duration::from_secs(120);
        let mut reports = Vec::new();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.lines.recv_timeout(left) {
                Ok(WriterReport::Ready) => return reports,
                Ok(line) => reports.push(line),
                Err(_) => return reports,
            }
        }
    }

    /// Waits for the next report. Returns `None` if the child exits or times out.
    pub(crate) fn next_report(&self) -> Option<WriterReport> {
        self.lines.recv_timeout(Duration::from_secs(120)).ok()
    }

    /// Returns the reports that have arrived so far, without blocking.
    pub(crate) fn drain(&self) -> Vec<WriterReport> {
        self.lines.try_iter().filter(|report| *report != WriterReport::Ready).collect()
    }

    /// Returns all remaining reports of a child that has been killed.
    pub(crate) fn read_to_end(&self) -> Vec<WriterReport> {
        self.lines.iter().filter(|report| *report != WriterReport::Ready).collect()
    }

    /// Returns the standard error output of a child that has exited.
    pub(crate) fn stderr(&self) -> String {
        self.stderr.recv_timeout(Duration::from_secs(5)).unwrap_or_default()
    }
}
