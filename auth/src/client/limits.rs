//! The limits that the protocols have in common.

use std::time::Duration;

/// The maximum size of a decoded SASL message, in bytes.
pub const MAX_SASL_MESSAGE: usize = 64 * 1024;
/// The maximum length of a base64-encoded SASL line, in bytes, including room for the command.
pub const MAX_SASL_LINE: usize = MAX_SASL_MESSAGE / 3 * 4 + 256;
/// The number of failed logins after which the connection is closed.
pub const MAX_FAILED_LOGINS: u32 = 5;
/// The number of consecutive invalid commands after which the connection is closed.
pub const MAX_BAD_COMMANDS: u32 = 20;
/// The time allowed before login for each command line, TLS handshake and SASL response.
pub const PRE_LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time after connecting within which a client must log in.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(300);
/// The time within which a client must accept [`WRITE_CHUNK`] bytes.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time for which a closing connection waits for the client.
pub const LINGER_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a command waits for memory before it fails.
pub const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of bytes that are read at once.
pub const READ_CHUNK: usize = 8 * 1024;
/// The size in bytes of the chunks in which output is written to the network.
pub const WRITE_CHUNK: usize = 64 * 1024;
/// The minimum transfer rate of a message, in bytes per second. A client has [`WRITE_TIMEOUT`] plus
/// the time that the message takes at this rate.
pub const MIN_TRANSFER_RATE: u64 = 16 * 1024;

/// An entry of a protocol's table of limits in the guide.
#[derive(Clone, Copy, Debug)]
pub struct LimitSpec {
    /// The limited quantity and its unit.
    pub description: &'static str,
    pub value: u64,
    pub when_exceeded: &'static str,
}

pub const fn row(description: &'static str, value: u64, when_exceeded: &'static str) -> LimitSpec {
    LimitSpec { description, value, when_exceeded }
}
