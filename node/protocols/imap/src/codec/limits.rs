//! The limits on every length, depth and count that a client controls.

use std::time::Duration;

pub use posthouse_auth::client::limits::*;

/// The maximum length of a command line before login, in bytes.
pub const MAX_LINE_PRE_LOGIN: usize = 8 * 1024;
/// The maximum size of a literal before login, in bytes. Without TLS, no literals are accepted
/// before login.
pub const MAX_LITERAL_PRE_LOGIN: usize = 4 * 1024;
/// The maximum length of the command text after login, in bytes, excluding literals.
pub const MAX_LINE: usize = 64 * 1024;
/// The maximum size of a literal after login, in bytes, except for the message of APPEND.
pub const MAX_LITERAL: usize = 64 * 1024;
pub const MAX_LITERALS_PER_COMMAND: usize = 32;
/// The maximum number of keywords in the FLAGS response.
pub const MAX_ADVERTISED_KEYWORDS: usize = 200;
/// The maximum number of characters of the offending token that an error message quotes.
pub const MAX_ERROR_TOKEN: usize = 40;
/// The maximum length of a tag, in bytes.
pub const MAX_TAG: usize = 64;
/// The maximum nesting depth of search keys. A chain of ORs counts as one level.
pub const MAX_SEARCH_DEPTH: usize = 64;
/// The maximum number of search keys in one command.
pub const MAX_SEARCH_KEYS: usize = 2_000;
/// The maximum number of items, flags, patterns or fields in one list.
pub const MAX_LIST_ITEMS: usize = 1_000;
/// The maximum size of the sections and decoded parts that one FETCH takes from a message, as a
/// multiple of its size. [`FETCH_ALLOWANCE`] is added.
pub const MAX_FETCH_COPIES: usize = 3;
/// Lets a client ask for many sections of a small message.
pub const FETCH_ALLOWANCE: usize = 1 << 20;
/// The maximum number of patterns in one LIST command.
pub const MAX_PATTERNS: usize = 32;
/// The maximum cost of one LIST command: the total length of the patterns times the total length of
/// the mailbox names.
pub const MAX_LIST_COST: usize = 50_000_000;
/// The maximum length of a LIST pattern or mailbox name as sent, in bytes.
pub const MAX_MAILBOX_NAME: usize = 4 * 1024;
/// The maximum depth of a part number in a section.
pub const MAX_PART_DEPTH: usize = 100;
/// The maximum time without input in the middle of a command.
pub const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between keepalive responses during IDLE. Routers drop inactive connections, and the
/// cheapest ones do so after 5 minutes.
pub const IDLE_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(4 * 60);

/// The timeouts of a connection. Tests use shorter values.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// Defaults to [`PRE_LOGIN_TIMEOUT`].
    pub pre_login: Duration,
    /// Defaults to [`LOGIN_TIMEOUT`].
    pub login: Duration,
    /// Defaults to [`READ_TIMEOUT`].
    pub read: Duration,
    /// Defaults to [`WRITE_TIMEOUT`].
    pub write: Duration,
}

impl Timeouts {
    pub const DEFAULT: Self = Self {
        pre_login: PRE_LOGIN_TIMEOUT,
        login: LOGIN_TIMEOUT,
        read: READ_TIMEOUT,
        write: WRITE_TIMEOUT,
    };
}

/// The table of limits that appears in the guide.
pub const LIMITS: &[LimitSpec] = &[
    row("command line before login, bytes", MAX_LINE_PRE_LOGIN as u64, "BAD, then BYE"),
    row(
        "literal before login with TLS, bytes (none without TLS)",
        MAX_LITERAL_PRE_LOGIN as u64,
        "rejected before it is sent; BYE if non-synchronising",
    ),
    row("command text after login, bytes", MAX_LINE as u64, "BAD, then BYE"),
    row(
        "literal after login other than a message, bytes",
        MAX_LITERAL as u64,
        "rejected before it is sent; BYE if non-synchronising",
    ),
    row("literals in one command", MAX_LITERALS_PER_COMMAND as u64, "BAD, then BYE"),
    row("SASL message, bytes", MAX_SASL_MESSAGE as u64, "BAD, then BYE"),
    row("tag, bytes", MAX_TAG as u64, "BAD"),
    row("nesting of search keys (a chain of ORs is one level)", MAX_SEARCH_DEPTH as u64, "BAD"),
    row("search keys in one command", MAX_SEARCH_KEYS as u64, "BAD"),
    row("elements of one list", MAX_LIST_ITEMS as u64, "BAD"),
    row("patterns of one LIST", MAX_PATTERNS as u64, "BAD"),
    row("pattern characters × name characters in one LIST", MAX_LIST_COST as u64, "NO [LIMIT]"),
    row("mailbox name as sent, bytes", MAX_MAILBOX_NAME as u64, "BAD"),
    row("depth of a part number", MAX_PART_DEPTH as u64, "BAD"),
    row("failed logins per connection", MAX_FAILED_LOGINS as u64, "BYE"),
    row("consecutive invalid commands", MAX_BAD_COMMANDS as u64, "BYE"),
    row(
        "timeout for a command, TLS handshake or SASL response before login, seconds",
        PRE_LOGIN_TIMEOUT.as_secs(),
        "connection closed",
    ),
    row(
        "sections and decoded parts of one FETCH beyond 1 MiB, as a multiple of the message's size",
        MAX_FETCH_COPIES as u64,
        "NO [LIMIT]",
    ),
    row("login timeout, seconds", LOGIN_TIMEOUT.as_secs(), "BYE"),
    row("idle timeout within a command, seconds", READ_TIMEOUT.as_secs(), "connection closed"),
    row(
        "timeout for the client to read 64 KiB of output, seconds",
        WRITE_TIMEOUT.as_secs(),
        "connection closed",
    ),
    row(
        "memory for messages being received by all protocols, bytes",
        posthouse_memory::RECEIVING_BYTES as u64,
        "waits, then NO [LIMIT] or BYE",
    ),
];

/// The size limits for a command in the current connection state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandLimits {
    /// The maximum length of the command text.
    pub line: usize,
    /// The maximum size of a literal.
    pub literal: usize,
    /// The maximum size of the message of APPEND.
    pub message: usize,
}

impl CommandLimits {
    /// The limits before TLS. Literals are rejected so that the server reads no secret in
    /// plaintext.
    pub const PLAINTEXT: Self = Self { line: MAX_LINE_PRE_LOGIN, literal: 0, message: 0 };
    /// The limits with TLS, before login.
    pub const PRE_LOGIN: Self =
        Self { line: MAX_LINE_PRE_LOGIN, literal: MAX_LITERAL_PRE_LOGIN, message: 0 };

    /// Returns the limits after login.
    pub const fn authenticated(message: usize) -> Self {
        Self { line: MAX_LINE, literal: MAX_LITERAL, message }
    }
}
