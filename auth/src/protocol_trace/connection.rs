//! The trace of an IMAP, POP3 or SMTP connection.

use std::{fmt, net::SocketAddr, sync::Arc};

use posthouse_directory::AccountId;

use super::TraceRecorder;
use crate::ConnectionInfo;

/// The length at which a command or a response is cut off.
const MAX_LINE_LEN: usize = 1000;

/// Adds the commands and responses of a connection to its user's trace whenever that trace runs.
/// The default value stands for a connection without a user, and records nothing.
#[derive(Default)]
pub struct ConnectionTrace(Option<Box<Connection>>);

struct Connection {
    recorder: Arc<TraceRecorder>,
    account: AccountId,
    protocol: &'static str,
    peer: SocketAddr,
}

impl ConnectionTrace {
    pub(crate) fn new(
        recorder: Arc<TraceRecorder>,
        account: AccountId,
        info: &ConnectionInfo,
    ) -> Self {
        let connection = Connection { recorder, account, protocol: info.protocol, peer: info.peer };
        Self(Some(Box::new(connection)))
    }

    pub fn is_running(&self) -> bool {
        self.0.as_ref().is_some_and(|connection| connection.recorder.is_running(connection.account))
    }

    /// Records input from the client. `text` is called only if the trace is running.
    pub fn command(&self, text: impl FnOnce() -> String) {
        self.record('>', text);
    }

    /// Records output of the server. `text` is called only if the trace is running.
    pub fn response(&self, text: impl FnOnce() -> String) {
        self.record('<', text);
    }

    /// See [`TraceRecorder::pseudonym`].
    pub fn pseudonym(&self, name: &str) -> String {
        let Some(connection) = &self.0 else { return String::new() };
        connection.recorder.pseudonym(connection.account, name)
    }

    fn record(&self, direction: char, text: impl FnOnce() -> String) {
        let Some(Connection { recorder, account, protocol, peer }) = self.0.as_deref() else {
            return;
        };
        recorder.record(*account, || {
            let mut text = text();
            if text.len() > MAX_LINE_LEN {
                text.truncate(text.floor_char_boundary(MAX_LINE_LEN));
                text.push_str(" (truncated)");
            }
            format!("{protocol} {peer} {direction} {}\n", text.trim_end())
        });
    }
}

impl Drop for ConnectionTrace {
    fn drop(&mut self) {
        self.record('-', || "session ended".to_owned());
    }
}

impl fmt::Debug for ConnectionTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionTrace").finish_non_exhaustive()
    }
}
