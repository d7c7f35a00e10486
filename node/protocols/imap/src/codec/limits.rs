//! The limits on every length, depth and count that a client controls.

use std::time::Duration;

/// The maximum length of a command line before login, in bytes.
pub const LINE_BEFORE: usize = 8 * 1024;
/// The maximum size of a literal before login, in bytes. Without TLS, no literals are accepted
/// before login.
pub const LITERAL_BEFORE: usize = 4 * 1024;
/// The maximum length of the command text after login, in bytes, excluding literals.
pub const LINE_AFTER: usize = 64 * 1024;
/// The maximum size of a literal after login, in bytes, except for the message of APPEND.
pub const LITERAL_AFTER: usize = 64 * 1024;
pub const LITERALS: usize = 32;
/// The maximum size of a decoded SASL message, in bytes.
pub const SASL: usize = 64 * 1024;
/// The maximum length of a base64-encoded SASL line, in bytes, including room for the AUTHENTICATE
/// command.
pub const SASL_LINE: usize = SASL / 3 * 4 + 256;
/// The maximum number of keywords in the FLAGS response.
pub const KEYWORDS: usize = 200;
/// The maximum number of characters of the offending token that an error message quotes.
pub const SHOWN: usize = 40;
/// The maximum length of a tag, in bytes.
pub const TAG: usize = 64;
/// The maximum nesting depth of search keys. A chain of ORs counts as one level.
pub const SEARCH_DEPTH: usize = 64;
/// The maximum number of search keys in one command.
pub const SEARCH_KEYS: usize = 2_000;
/// The maximum number of items, flags, patterns or fields in one list.
pub const LIST_ITEMS: usize = 1_000;
/// The maximum number of patterns in one LIST command.
pub const PATTERNS: usize = 32;
/// The maximum cost of one LIST command: the total length of the patterns times the total length of
/// the mailbox names.
pub const LIST_WORK: usize = 50_000_000;
/// The maximum length of a LIST pattern or mailbox name as sent, in bytes.
pub const NAME: usize = 4 * 1024;
/// The maximum depth of a part number in a section.
pub const PART_DEPTH: usize = 100;
/// The number of failed logins after which the connection is closed.
pub const FAILED_SIGN_ONS: u32 = 5;
/// The number of consecutive invalid commands after which the connection is closed.
pub const BAD_COMMANDS: u32 = 20;
/// The time allowed before login for each command line, TLS handshake and SASL response.
pub const WAIT_BEFORE: Duration = Duration::from_secs(60);
/// The time after connecting within which a client must log in.
pub const SIGN_ON: Duration = Duration::from_secs(300);
/// The maximum time without input in the middle of a command.
pub const WAIT_WITHIN: Duration = Duration::from_secs(60);
/// The time within which a client must accept [`WRITE_CHUNK`] bytes.
pub const WAIT_WRITE: Duration = Duration::from_secs(60);
/// The size in bytes of the chunks in which output is written to the network.
pub const WRITE_CHUNK: usize = 64 * 1024;
/// The memory in bytes that all connections together may use for literals larger than
/// [`MAX_LITERAL`].
pub const APPEND_MEMORY: usize = 512 << 20;
/// The interval between keepalive responses during IDLE. Routers drop inactive connections, and the
/// cheapest ones do so after 5 minutes.
pub const STILL_HERE: Duration = Duration::from_secs(4 * 60);
/// The timeouts of a connection. Tests use shorter values.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// Defaults to [`PRE_LOGIN_TIMEOUT`].
    pub before: Duration,
    /// Defaults to [`LOGIN_TIMEOUT`].
    pub sign_on: Duration,
    /// Defaults to [`READ_TIMEOUT`].
    pub within: Duration,
    /// Defaults to [`WRITE_TIMEOUT`].
    pub write: Duration,
}

impl Waits {
    pub const STANDARD: Self =
        Self { before: WAIT_BEFORE, sign_on: SIGN_ON, within: WAIT_WITHIN, write: WAIT_WRITE };
}

/// The time that a large literal waits for memory before it is rejected.
pub const WAIT_MEMORY: Duration = Duration::from_secs(30);

/// An entry of the table of limits.
#[derive(Clone, Copy, Debug)]
pub struct LimitSpec {
    /// The limited quantity and its unit.
    pub what: &'static str,
    pub value: u64,
    pub beyond: &'static str,
}

const fn row(what: &'static str, value: u64, beyond: &'static str) -> LimitSpec {
    LimitSpec { what, value, beyond }
}

/// The table of limits that appears in the guide.
pub const LIMITS: &[LimitSpec] = &[
    row("command line before sign-on, bytes", LINE_BEFORE as u64, "BAD, then BYE"),
    row(
        "literal before sign-on under TLS, bytes (none without TLS)",
        LITERAL_BEFORE as u64,
        "refused before it is sent; BYE if not synchronizing",
    ),
    row("command text after sign-on, bytes", LINE_AFTER as u64, "BAD, then BYE"),
    row(
        "literal after sign-on other than a message, bytes",
        LITERAL_AFTER as u64,
        "refused before it is sent; BYE if not synchronizing",
    ),
    row("literals in one command", LITERALS as u64, "BAD, then BYE"),
    row("SASL message, bytes", SASL as u64, "BAD, then BYE"),
    row("tag, bytes", TAG as u64, "BAD"),
    row("nesting of search keys (a chain of ORs is one level)", SEARCH_DEPTH as u64, "BAD"),
    row("search keys in one command", SEARCH_KEYS as u64, "BAD"),
    row("elements of one list", LIST_ITEMS as u64, "BAD"),
    row("patterns of one LIST", PATTERNS as u64, "BAD"),
    row("characters of patterns × of names in one LIST", LIST_WORK as u64, "NO [LIMIT]"),
    row("mailbox name as sent, bytes", NAME as u64, "BAD"),
    row("depth of a part number", PART_DEPTH as u64, "BAD"),
    row("failed sign-ons on one connection", FAILED_SIGN_ONS as u64, "BYE"),
    row("bad commands in a row", BAD_COMMANDS as u64, "BYE"),
    row(
        "command line, handshake, SASL answer before sign-on, seconds",
        WAIT_BEFORE.as_secs(),
        "connection closed",
    ),
    row("time until sign-on, seconds", SIGN_ON.as_secs(), "BYE"),
    row("silence within a command, seconds", WAIT_WITHIN.as_secs(), "connection closed"),
    row("time to take 64 KiB of output, seconds", WAIT_WRITE.as_secs(), "connection closed"),
    row(
        "memory for large messages being appended, all connections, bytes",
        APPEND_MEMORY as u64,
        "waits, then NO [LIMIT] or BYE",
    ),
];

/// The size limits for a command in the current connection state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum length of the command text.
    pub line: usize,
    /// The maximum size of a literal.
    pub literal: usize,
    /// The maximum size of the message of APPEND.
    pub message: usize,
}

impl Limits {
    /// The limits before TLS. Literals are rejected so that the server reads no secret in
    /// plaintext.
    pub const CLEAR: Self = Self { line: LINE_BEFORE, literal: 0, message: 0 };
    /// The limits with TLS, before login.
    pub const BEFORE: Self = Self { line: LINE_BEFORE, literal: LITERAL_BEFORE, message: 0 };

    /// Returns the limits after login.
    pub const fn after(message: usize) -> Self {
        Self { line: LINE_AFTER, literal: LITERAL_AFTER, message }
    }
}
