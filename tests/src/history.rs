//! Records the operations of clients and their results during fault injection, with timestamps from
//! one monotonic clock. [`crate::checker`] checks the resulting history.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    sync::{Mutex, PoisonError},
    time::Instant,
};

use anyhow::Result;
use serde::{Deserialize, Serialize};

/// An operation that a client attempted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// Delivers a message by SMTP.
    Deliver {
        /// The owner of the INBOX.
        mailbox: String,
        /// The Message-ID, which is unique to this operation.
        id: String,
    },
    /// Stores a message with IMAP APPEND.
    Append {
        /// The owner of the INBOX.
        mailbox: String,
        /// The Message-ID, which is unique to this operation.
        id: String,
    },
    /// Removes one message with UID EXPUNGE.
    Expunge {
        /// The owner of the INBOX.
        mailbox: String,
        uid: u32,
    },
    /// Lists all messages from a UID upwards.
    List {
        /// The owner of the INBOX.
        mailbox: String,
        /// The first UID.
        from: u32,
    },
    /// Writes a register, which is the flags of a message or a setting.
    Write { register: String, value: u64 },
    /// Reads a register.
    Read { register: String },
    /// Creates an event with an attendee by CalDAV.
    Invite {
        /// The event's resource name, UID and summary, which are unique to this operation.
        id: String,
    },
    /// Marks a restart of the node. The code that restarted the node records it.
    Start,
}

/// The observed state of a mailbox.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxView {
    /// The UIDVALIDITY value.
    pub validity: u32,
    /// The UIDNEXT value.
    pub next: u32,
    /// The HIGHESTMODSEQ value.
    pub modseq: u64,
    /// The Message-IDs of the listed messages, by UID.
    pub messages: BTreeMap<u32, String>,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OpOutcome {
    /// The operation was acknowledged.
    Done,
    /// APPEND was acknowledged with this UIDVALIDITY and UID.
    Placed(u32, u32),
    /// A listing returned this state.
    Seen(MailboxView),
    /// A register read returned this value.
    Value(u64),
    /// The operation was rejected with a temporary error.
    Temporary(String),
    /// The operation was rejected with a permanent error.
    Permanent(String),
    /// The outcome is unknown, because the connection failed or no response arrived.
    Unknown(String),
}

impl OpOutcome {
    /// Returns whether the operation was acknowledged.
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Done | Self::Placed(..) | Self::Seen(_) | Self::Value(_))
    }
}

/// One operation with its timing and outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpRecord {
    /// The client's id. A client runs one operation at a time.
    pub client: u32,
    /// The node that the client was connected to.
    pub node: usize,
    /// The time before the request was sent, in nanoseconds since the recorder was created.
    pub begin: u64,
    /// The time after the response arrived or the client gave up, on the same scale.
    pub end: u64,
    pub op: Op,
    pub outcome: OpOutcome,
}

/// Records client operations in memory and optionally as JSON lines.
pub struct HistoryRecorder {
    start: Instant,
    state: Mutex<(Vec<OpRecord>, Option<BufWriter<File>>)>,
}

impl HistoryRecorder {
    /// Creates an empty recorder. If `file` is given, the records are also written to it.
    pub fn new(file: Option<&Path>) -> Result<Self> {
        let file = file.map(File::create).transpose()?.map(BufWriter::new);
        Ok(Self { start: Instant::now(), state: Mutex::new((Vec::new(), file)) })
    }

    /// Returns the nanoseconds since the recorder was created.
    pub fn now(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Runs `act` and records the operation with its outcome.
    pub fn record(
        &self,
        client: u32,
        node: usize,
        op: Op,
        act: impl FnOnce() -> OpOutcome,
    ) -> OpOutcome {
        let begin = self.now();
        let outcome = act();
        let record =
            OpRecord { client, node, begin, end: self.now(), op, outcome: outcome.clone() };
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(file) = &mut state.1 {
            let line = serde_json::to_string(&record).unwrap_or_default();
            let _ = writeln!(file, "{line}");
        }
        state.0.push(record);
        outcome
    }

    /// Returns all records so far, sorted by start time.
    pub fn history(&self) -> Vec<OpRecord> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(file) = &mut state.1 {
            let _ = file.flush();
        }
        let mut all = state.0.clone();
        all.sort_by_key(|record| record.begin);
        all
    }
}
