//! The limits on every length, count and delay that a client controls.

use std::time::Duration;

/// The maximum length of a command line in bytes, without its line ending. RFC 2449 §4 specifies
/// 255, but user names and passwords in UTF-8 can be longer.
pub const MAX_LINE: usize = 1024;
/// The maximum size of a decoded SASL message, in bytes.
pub const MAX_SASL_MESSAGE: usize = 64 * 1024;
/// The maximum length of a base64-encoded SASL line, in bytes, including room for the AUTH command.
pub const MAX_SASL_LINE: usize = MAX_SASL_MESSAGE / 3 * 4 + 256;
/// The number of failed logins after which the connection is closed.
pub const MAX_FAILED_LOGINS: u32 = 5;
/// The number of consecutive invalid commands after which the connection is closed.
pub const MAX_BAD_COMMANDS: u32 = 20;
/// The maximum number of messages in a maildrop. If the INBOX has more, a session lists only the
/// oldest ones.
pub const MAX_MESSAGES: usize = 500_000;
/// The time allowed before login for each command line, TLS handshake and SASL response.
pub const PRE_LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time after connecting within which a client must log in.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);
/// The inactivity timeout after login, unless a lower timeout is configured. It is the 10-minute
/// minimum of RFC 1939 §3, because an idle client keeps the mailbox locked.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The time within which a client must accept [`WRITE_CHUNK`] bytes.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The minimum download rate in bytes per second. A client must accept a whole message within
/// [`WRITE_TIMEOUT`] plus the time that its size takes at this rate.
pub const MIN_TRANSFER_RATE: u64 = 16 * 1024;
/// The approximate size in bytes of the chunks in which output is written to the network.
pub const WRITE_CHUNK: usize = 64 * 1024;
/// The memory in bytes that all connections together may use for messages that are being sent.
pub const MAX_MESSAGE_MEMORY: usize = 512 << 20;
/// The time that RETR or TOP waits for memory before it fails.
pub const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);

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

/// An entry of the table of limits.
#[derive(Clone, Copy, Debug)]
pub struct LimitSpec {
    /// The limited quantity and its unit.
    pub description: &'static str,
    pub value: u64,
    pub when_exceeded: &'static str,
}

const fn row(description: &'static str, value: u64, when_exceeded: &'static str) -> LimitSpec {
    LimitSpec { description, value, when_exceeded }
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
    row(
        "memory for messages being sent, all connections, bytes",
        MAX_MESSAGE_MEMORY as u64,
        "waits, then -ERR [SYS/TEMP]",
    ),
];
