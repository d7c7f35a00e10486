//! The limits on every length, count and delay that a client controls.

use std::time::Duration;

pub use posthouse_auth::client::limits::*;

/// The maximum length of a command line in bytes, without its line ending. RFC 2449 §4 specifies
/// 255, but user names and passwords in UTF-8 can be longer.
pub const MAX_LINE: usize = 1024;
/// The maximum number of messages in a maildrop. If the INBOX has more, a session lists only the
/// oldest ones.
pub const MAX_MESSAGES: usize = 500_000;
/// The inactivity timeout after login, unless a lower timeout is configured. It is the 10-minute
/// minimum of RFC 1939 §3, because an idle client keeps the mailbox locked.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The timeouts of a connection. Tests use shorter values.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// Defaults to [`PRE_LOGIN_TIMEOUT`].
    pub pre_login: Duration,
    /// Defaults to [`LOGIN_TIMEOUT`].
    pub login: Duration,
    /// Defaults to [`IDLE_TIMEOUT`].
    pub idle: Duration,
    /// Defaults to [`WRITE_TIMEOUT`].
    pub write: Duration,
    /// Defaults to [`MIN_TRANSFER_RATE`].
    pub min_transfer_rate: u64,
}

impl Timeouts {
    pub const DEFAULT: Self = Self {
        pre_login: PRE_LOGIN_TIMEOUT,
        login: LOGIN_TIMEOUT,
        idle: IDLE_TIMEOUT,
        write: WRITE_TIMEOUT,
        min_transfer_rate: MIN_TRANSFER_RATE,
    };

    /// Returns the time within which a client must accept a message of `size` bytes.
    pub fn message_timeout(&self, size: usize) -> Duration {
        self.write + Duration::from_secs_f64(size as f64 / self.min_transfer_rate.max(1) as f64)
    }
}

/// The table of limits that appears in the guide.
pub const LIMITS: &[LimitSpec] = &[
    row("command line, bytes", MAX_LINE as u64, "-ERR, connection closed"),
    row("SASL message, bytes", MAX_SASL_MESSAGE as u64, "-ERR"),
    row("failed logins per connection", MAX_FAILED_LOGINS as u64, "connection closed"),
    row("consecutive invalid commands", MAX_BAD_COMMANDS as u64, "connection closed"),
    row("messages listed per session", MAX_MESSAGES as u64, "the oldest messages are listed"),
    row(
        "timeout for a command, TLS handshake or SASL response before login, seconds",
        PRE_LOGIN_TIMEOUT.as_secs(),
        "connection closed",
    ),
    row("login timeout, seconds", LOGIN_TIMEOUT.as_secs(), "connection closed"),
    row(
        "idle timeout after login, seconds (or `sessions.idle_seconds`, if less)",
        IDLE_TIMEOUT.as_secs(),
        "connection closed, nothing deleted",
    ),
    row(
        "timeout for the client to read 64 KiB of output, seconds",
        WRITE_TIMEOUT.as_secs(),
        "connection closed",
    ),
    row(
        "minimum download rate of a message, bytes per second (plus 60 seconds)",
        MIN_TRANSFER_RATE,
        "connection closed",
    ),
];
