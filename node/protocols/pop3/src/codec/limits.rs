//! Every length, count and wait that a client controls, in one table.

use std::time::Duration;

/// Longest command line in bytes, without its end (RFC 2449 §4 has 255; names and passwords in UTF-8 are longer).
pub const LINE: usize = 1024;
/// Longest SASL message in bytes, decoded.
pub const SASL: usize = 64 * 1024;
/// Longest SASL line in bytes, in base64, with room for the AUTH command.
pub const SASL_LINE: usize = SASL / 3 * 4 + 256;
/// Failed sign-ons on one connection before it is closed.
pub const FAILED_SIGN_ONS: u32 = 5;
/// Commands that make no sense, one after the other, before the connection is closed.
pub const BAD_COMMANDS: u32 = 20;
/// Most messages that one session shows, the oldest ones.
pub const MESSAGES: usize = 500_000;
/// A command line before sign-on, a TLS handshake and a SASL answer must be complete by then.
pub const WAIT_BEFORE: Duration = Duration::from_secs(60);
/// A connection must be signed on by then.
pub const SIGN_ON: Duration = Duration::from_secs(300);
/// A signed-on client may be silent for so long, or for as long as the setting says if that is less: it keeps others
/// out of the mailbox. RFC 1939 §3 asks for 10 minutes at least.
pub const WAIT_IDLE: Duration = Duration::from_secs(600);
/// A client must take [`WRITE_CHUNK`] bytes by then.
pub const WAIT_WRITE: Duration = Duration::from_secs(60);
/// A client must take a whole message in [`WAIT_WRITE`] and the time that its size takes at so many bytes a second.
pub const RATE: u64 = 16 * 1024;
/// Output is handed to the network in pieces of about this size in bytes.
pub const WRITE_CHUNK: usize = 64 * 1024;
/// Bytes of messages that all connections together may hold in memory while they are sent.
pub const MEMORY: usize = 512 << 20;
/// A message waits so long for that memory before it is refused.
pub const WAIT_MEMORY: Duration = Duration::from_secs(30);

/// How long a connection waits for its client. Tests have less patience.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// [`WAIT_BEFORE`].
    pub before: Duration,
    /// [`SIGN_ON`].
    pub sign_on: Duration,
    /// [`WAIT_IDLE`].
    pub idle: Duration,
    /// [`WAIT_WRITE`].
    pub write: Duration,
    /// [`RATE`].
    pub rate: u64,
}

impl Waits {
    /// Those of the table.
    pub const STANDARD: Self = Self {
        before: WAIT_BEFORE,
        sign_on: SIGN_ON,
        idle: WAIT_IDLE,
        write: WAIT_WRITE,
        rate: RATE,
    };

    /// How long a client may take for a message of so many bytes.
    pub fn message(&self, size: usize) -> Duration {
        self.write + Duration::from_secs_f64(size as f64 / self.rate.max(1) as f64)
    }
}

/// One row of the table of limits.
#[derive(Clone, Copy, Debug)]
pub struct LimitSpec {
    /// What is limited, with its unit.
    pub what: &'static str,
    /// The limit.
    pub value: u64,
    /// What happens beyond it.
    pub beyond: &'static str,
}

const fn row(what: &'static str, value: u64, beyond: &'static str) -> LimitSpec {
    LimitSpec { what, value, beyond }
}

/// All limits, for the guide.
pub const LIMITS: &[LimitSpec] = &[
    row("command line, bytes", LINE as u64, "-ERR, connection closed"),
    row("SASL message, bytes", SASL as u64, "-ERR"),
    row("failed sign-ons on one connection", FAILED_SIGN_ONS as u64, "connection closed"),
    row("bad commands in a row", BAD_COMMANDS as u64, "connection closed"),
    row("messages that one session shows", MESSAGES as u64, "the oldest ones are shown"),
    row(
        "command line, handshake, SASL answer before sign-on, seconds",
        WAIT_BEFORE.as_secs(),
        "connection closed",
    ),
    row("time until sign-on, seconds", SIGN_ON.as_secs(), "connection closed"),
    row(
        "silence after sign-on, seconds (or `sessions.idle_seconds`, if less)",
        WAIT_IDLE.as_secs(),
        "connection closed, nothing deleted",
    ),
    row("time to take 64 KiB of output, seconds", WAIT_WRITE.as_secs(), "connection closed"),
    row("bytes of a message a second, 60 s later at the latest", RATE, "connection closed"),
    row(
        "memory for messages being sent, all connections, bytes",
        MEMORY as u64,
        "waits, then -ERR [SYS/TEMP]",
    ),
];
