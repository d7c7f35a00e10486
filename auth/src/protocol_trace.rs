//! Records the protocol traces of users in the memory of this node.
//!
//! The recorder belongs to the authenticator, which every protocol has. The device service decides
//! which traces run, and collects them from all nodes.
//!
//! An entry is built from values that are known to be safe. It is never built by removing secrets
//! from the input, because a malformed request can have a password or a message in any position.

mod connection;

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

pub use connection::ConnectionTrace;
use parking_lot::{Mutex, RwLock};
use posthouse_cluster::{Timestamp, env::Clock};
use posthouse_directory::AccountId;

use crate::{LoginOrigin, Mechanism, context::AuthContext};

/// The size of one user's trace on one node. The oldest entries are dropped first.
const MAX_BUFFER_BYTES: usize = 2 << 20;

/// Returns the word of the space-separated `allow_list` that equals `word`, ignoring case.
pub fn allowed_word(allow_list: &'static str, word: impl AsRef<[u8]>) -> Option<&'static str> {
    allow_list.split(' ').find(|allowed| allowed.as_bytes().eq_ignore_ascii_case(word.as_ref()))
}

#[derive(Default)]
struct TraceBuffer {
    entries: VecDeque<(Timestamp, Box<str>)>,
    bytes: usize,
}

impl TraceBuffer {
    fn push(&mut self, at: Timestamp, text: String) {
        self.bytes += text.len();
        self.entries.push_back((at, text.into()));
        while self.bytes > MAX_BUFFER_BYTES {
            self.remove_oldest();
        }
    }

    fn remove_oldest(&mut self) {
        self.bytes -= self.entries.pop_front().map_or(0, |(_, text)| text.len());
    }
}

/// The protocol traces of one node.
pub struct TraceRecorder {
    context: Arc<AuthContext>,
    clock: Arc<dyn Clock>,
    /// Whether `ends` has entries. While no trace runs, a request reads only this flag.
    is_in_use: AtomicBool,
    ends: RwLock<HashMap<AccountId, Timestamp>>,
    buffers: Mutex<HashMap<AccountId, TraceBuffer>>,
}

impl TraceRecorder {
    pub(crate) fn new(context: Arc<AuthContext>) -> Self {
        let clock = context.directory.environment().clock.clone();
        Self {
            context,
            clock,
            is_in_use: AtomicBool::new(false),
            ends: RwLock::default(),
            buffers: Mutex::default(),
        }
    }

    /// Replaces the end times of all traces. `load` runs under the lock, so that a concurrent call
    /// cannot overwrite its result with an older one.
    pub fn reload(&self, load: impl FnOnce() -> HashMap<AccountId, Timestamp>) {
        let now = self.clock.now();
        let mut ends = self.ends.write();
        *ends = load();
        ends.retain(|_, end| now < *end);
        self.is_in_use.store(!ends.is_empty(), Ordering::Release);
    }

    pub fn is_running(&self, account: AccountId) -> bool {
        self.is_in_use.load(Ordering::Acquire)
            && self.ends.read().get(&account).is_some_and(|end| self.clock.now() < *end)
    }

    /// Adds an entry to a user's trace. `text` is called only if the trace is running.
    pub fn record(&self, account: AccountId, text: impl FnOnce() -> String) {
        if self.is_running(account) {
            let text = text();
            self.buffers.lock().entry(account).or_default().push(self.clock.now(), text);
        }
    }

    pub(crate) fn record_login(
        &self,
        account: AccountId,
        origin: &LoginOrigin,
        mechanism: Mechanism,
        outcome: &'static str,
    ) {
        self.record(account, || {
            let service =
                if origin.is_managesieve { "ManageSieve" } else { origin.service.title() };
            format!(
                "{service} login from {} with {}: {outcome}\n",
                origin.address.to_canonical(),
                mechanism.name()
            )
        });
    }

    /// Returns a short hash by which equal names in a user's trace can be matched. The hash is
    /// keyed, so a reader cannot test guesses.
    pub fn pseudonym(&self, account: AccountId, name: &str) -> String {
        let parts = [account.0.as_bytes().as_slice(), name.as_bytes()];
        let [a, b, c, d, ..] = self.context.keyed_hash("protocol trace", &parts);
        format!("#{:08x}", u32::from_be_bytes([a, b, c, d]))
    }

    /// Returns the entries of a user with their times, oldest first.
    pub fn entries(&self, account: AccountId) -> Vec<(Timestamp, Box<str>)> {
        let buffers = self.buffers.lock();
        buffers.get(&account).map(|buffer| Vec::from(buffer.entries.clone())).unwrap_or_default()
    }

    pub fn remove_older_than(&self, age: Duration) {
        let now = self.clock.now();
        self.buffers.lock().retain(|_, buffer| {
            while buffer.entries.front().is_some_and(|(at, _)| now.since(*at) >= age) {
                buffer.remove_oldest();
            }
            !buffer.entries.is_empty()
        });
    }
}
