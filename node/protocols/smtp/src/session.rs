//! The server side of an SMTP session as a state machine, without I/O, clock or directory access.
//!
//! [`Session::receive`] takes input, [`Session::advance`] returns the next action, and
//! [`Session::take_output`] returns the bytes for the client. A [`SessionAction`] that needs a
//! result must be completed with [`Session::answer`] before `advance` is called again.

mod auth;
mod command;
mod input;
mod starttls;
mod trace;
mod transaction;

use posthouse_auth::ConnectionTrace;
use posthouse_mta::{AuthenticatedUser, Channel, EarlyRejection, Recipient, Transaction};
use posthouse_smtp_proto::{
    Address, Auth, ChunkReader, DataReader, HeloName, LineReader, MailFrom, RcptTo, Rejection,
    Reply,
};

/// The role of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListenerMode {
    /// Port 25: mail from any client to local recipients.
    Transfer,
    /// Port 587: submission by local users, with STARTTLS.
    Submission,
    /// Port 465: submission by local users, with implicit TLS.
    SubmissionTls,
}

impl ListenerMode {
    pub(crate) const fn channel(self) -> Channel {
        if self.is_submission() { Channel::Submission } else { Channel::Transfer }
    }

    /// Returns whether the listener is for message submission by authenticated users (RFC 6409).
    pub const fn is_submission(self) -> bool {
        !matches!(self, Self::Transfer)
    }
}

/// The configurable limits of a session.
#[derive(Clone, Copy, Debug)]
pub struct SessionLimits {
    /// Maximum message size in bytes.
    pub max_message_size: u64,
    /// Maximum number of recipients of one message.
    pub max_recipients: usize,
    /// Maximum number of Received fields.
    pub max_hops: usize,
}

/// Maximum number of errors in one connection.
pub const MAX_ERRORS: u32 = 20;
/// Maximum number of failed authentication attempts in one connection.
pub const MAX_AUTH_FAILURES: u32 = 3;
/// Maximum number of commands, other than RCPT and BDAT, without an accepted message.
pub const MAX_COMMANDS: u32 = 200;
/// Maximum length of a line in a SASL exchange: 64 KiB in base64.
pub const MAX_SASL_LINE: usize = 64 * 1024 / 3 * 4 + 8;

/// The initial configuration of a session.
#[derive(Clone, Debug)]
pub struct SessionConfig {
    /// This host's name.
    pub host: String,
    /// The greeting names the product.
    pub names_product: bool,
    pub mode: ListenerMode,
    /// STARTTLS can be offered.
    pub tls_available: bool,
    /// The connection already uses TLS.
    pub tls: bool,
    pub limits: SessionLimits,
    /// The SASL mechanisms that are currently advertised.
    pub mechanisms: Vec<&'static str>,
    /// The domain that qualifies addresses without one, or `None` if the client is not on a private
    /// network.
    pub default_domain: Option<String>,
    /// The client's IP address as an address literal, such as `[192.0.2.1]`.
    pub client_literal: String,
}

/// An action that the I/O layer must perform for the session.
#[derive(Debug, PartialEq, Eq)]
pub enum SessionAction {
    /// Send the output, start TLS and then call [`Session::tls_started`].
    StartTls,
    /// Start a SASL exchange. The result is [`ActionResult::Auth`].
    StartAuth(Auth),
    /// Process the client's next SASL message. The result is [`ActionResult::Auth`].
    Sasl(Vec<u8>),
    /// Abandon the SASL exchange. This action has no result.
    CancelAuth,
    /// Check whether the user may send as this address. The result is [`ActionResult::Checked`].
    CheckSender(Address),
    /// Flush the queue for this domain (ETRN). The result is [`ActionResult::Checked`].
    Flush(String),
    /// Resolve a recipient. The result is [`ActionResult::Resolved`].
    Resolve {
        /// The arguments of RCPT.
        rcpt: Box<RcptTo>,
        /// The size declared with SIZE, or 0.
        size: u64,
    },
    /// Take responsibility for the message. The result is [`ActionResult::Accepted`].
    Accept(Box<Transaction>),
    /// Send the output and close the connection.
    Close,
}

/// The next step of a SASL exchange.
#[derive(Debug, PartialEq, Eq)]
pub enum AuthStep {
    /// The challenge to send to the client.
    Challenge(Vec<u8>),
    /// Authentication succeeded. Any additional data must be sent to the client first.
    Done(AuthenticatedUser, Vec<u8>),
    /// Authentication failed.
    Failed(Reply),
}

/// The result of a [`SessionAction`].
#[derive(Debug, PartialEq, Eq)]
pub enum ActionResult {
    /// The result of `StartAuth` or `Sasl`.
    Auth(AuthStep),
    /// The reply for `CheckSender` or `Flush`.
    Checked(Reply),
    /// The reply for `Accept`, and the log id of the message.
    Accepted(Reply, String),
    /// The rejection for `CheckSender` or `Accept`.
    Rejected(Rejection),
    /// The result of `Resolve`.
    Resolved(Result<Recipient, Reply>),
}

#[derive(Debug, Default)]
enum SessionState {
    /// Reading commands outside a transaction.
    #[default]
    Idle,
    /// Reading commands after MAIL.
    Mail(Box<Transaction>),
    /// Reading the message after DATA.
    Data(Box<Transaction>, DataReader),
    /// Reading commands between BDAT chunks.
    BetweenChunks(Box<Transaction>, ChunkReader),
    /// Reading the octets of a chunk.
    Chunk(Box<Transaction>, ChunkReader, bool),
    /// Discarding the octets of a chunk that is rejected with this reply.
    SkipChunk(ChunkReader, Reply),
    /// The next line is a SASL message.
    Sasl,
    /// The next line acknowledges the server's final SASL data.
    SaslFinal(AuthenticatedUser),
    /// This state and the five that follow wait for the result of an action.
    Authenticating,
    CheckingSender(Box<MailFrom>),
    Flushing,
    Resolving(Box<Transaction>),
    Accepting,
    StartingTls,
    /// The connection is closing.
    Closed,
}

/// The input that the session expects, which determines the read timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedInput {
    /// A command or SASL line.
    Line,
    /// Message data.
    Data,
    /// Message data whose last line is a dot with non-standard line endings, which the client may
    /// regard as the end of data.
    BareTerminator,
}

/// The protocol state of one connection.
#[derive(Debug)]
pub struct Session {
    settings: SessionConfig,
    buffer: Vec<u8>,
    /// Where the body of the latest message was taken out of it.
    taken_at: Option<usize>,
    output: Vec<u8>,
    lines: LineReader,
    state: SessionState,
    helo: Option<HeloName>,
    extended: bool,
    user: Option<AuthenticatedUser>,
    errors: u32,
    auth_failures: u32,
    commands: u32,
    /// The recipient that is being resolved.
    pending_recipient: String,
    rejections: Vec<EarlyRejection>,
    pub(crate) trace: ConnectionTrace,
}

impl Session {
    /// Creates a session with the greeting in its output.
    pub fn new(settings: SessionConfig) -> Self {
        let product = if settings.names_product { " Posthouse" } else { "" };
        let output = format!("220 {} ESMTP{product}\r\n", settings.host).into_bytes();
        Self {
            settings,
            buffer: Vec::new(),
            taken_at: None,
            output,
            lines: LineReader::default(),
            state: SessionState::Idle,
            helo: None,
            extended: false,
            user: None,
            errors: 0,
            auth_failures: 0,
            commands: 0,
            pending_recipient: String::new(),
            rejections: Vec::new(),
            trace: ConnectionTrace::default(),
        }
    }

    /// Supplies the result of the action that [`Session::advance`] returned last. A result that
    /// does not match the action is ignored.
    pub fn answer(&mut self, answer: ActionResult) {
        match (std::mem::take(&mut self.state), answer) {
            (SessionState::Authenticating, ActionResult::Auth(step)) => self.on_auth_step(step),
            (SessionState::CheckingSender(mail), ActionResult::Checked(reply)) => {
                self.sender_checked(*mail, reply);
            }
            (SessionState::Flushing, ActionResult::Checked(reply)) => self.reject(reply),
            (SessionState::Resolving(transaction), ActionResult::Resolved(result)) => {
                let recipient = std::mem::take(&mut self.pending_recipient);
                if let Err(reply) = &result {
                    self.record_rejection(&transaction.mail, vec![recipient], *reply);
                }
                self.resolved(transaction, result);
            }
            (SessionState::Accepting, ActionResult::Accepted(reply, id)) => {
                self.accepted(reply, &id)
            }
            (SessionState::CheckingSender(mail), ActionResult::Rejected(refused)) => {
                self.record_rejection(&mail, Vec::new(), refused.reply);
                self.reject_with(refused.reply, refused.detail.as_deref());
            }
            (SessionState::Accepting, ActionResult::Rejected(refused)) => {
                self.reject_with(refused.reply, refused.detail.as_deref());
            }
            (state, _) => self.state = state,
        }
    }

    /// Returns the pending output, which must be sent before more input is read.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Returns the rejections since the last call.
    pub fn take_rejections(&mut self) -> Vec<EarlyRejection> {
        std::mem::take(&mut self.rejections)
    }

    fn record_rejection(&mut self, mail: &MailFrom, recipients: Vec<String>, reply: Reply) {
        // These two rejections are not recorded in message tracking. The client sends excess
        // recipients in another transaction, and a command out of sequence is not a delivery
        // attempt.
        if !matches!(reply, Reply::TooManyRecipients | Reply::BadSequence) {
            let sender =
                mail.path.as_ref().map(|path| path.address.to_string()).unwrap_or_default();
            self.rejections.push(EarlyRejection { sender, recipients, reply });
        }
    }

    fn record_message_rejection(&mut self, transaction: &Transaction, reply: Reply) {
        let recipients = transaction.recipients.iter().map(|to| to.address.to_string());
        self.record_rejection(&transaction.mail, recipients.collect(), reply);
    }

    /// Returns the authenticated user.
    pub fn user(&self) -> Option<&AuthenticatedUser> {
        self.user.as_ref()
    }

    /// Returns the transaction whose next recipient is being resolved.
    pub fn resolving_transaction(&self) -> Option<&Transaction> {
        match &self.state {
            SessionState::Resolving(transaction) => Some(transaction),
            _ => None,
        }
    }

    /// Returns the client's HELO name.
    pub fn helo(&self) -> String {
        self.helo.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    /// Returns whether the client sent EHLO.
    pub fn is_extended(&self) -> bool {
        self.extended
    }

    /// Sets the SASL mechanisms to advertise.
    pub fn set_mechanisms(&mut self, mechanisms: Vec<&'static str>) {
        self.settings.mechanisms = mechanisms;
    }

    /// Returns the input that is expected next.
    pub fn expects(&self) -> ExpectedInput {
        match &self.state {
            SessionState::Data(_, reader) if reader.has_bare_terminator() => {
                ExpectedInput::BareTerminator
            }
            SessionState::Data(..) | SessionState::Chunk(..) | SessionState::SkipChunk(..) => {
                ExpectedInput::Data
            }
            _ => ExpectedInput::Line,
        }
    }

    /// Closes the session because the client timed out.
    pub fn timed_out(&mut self) {
        let reply = match self.expects() {
            ExpectedInput::BareTerminator => Reply::BadEndOfData,
            _ => Reply::Timeout,
        };
        self.close(reply);
    }

    /// Closes the session for shutdown, but only between commands, where the client can interpret
    /// the reply.
    pub fn stop(&mut self) {
        if self.expects() == ExpectedInput::Line {
            self.close(Reply::ShuttingDown);
        }
    }

    /// Closes the session because the user's access was revoked, but only between commands, where
    /// the client can interpret the reply.
    pub fn revoke(&mut self, reply: Reply) {
        if self.expects() == ExpectedInput::Line {
            self.close(reply);
        }
    }

    /// Returns the maximum message size in bytes and the reply for a larger message.
    fn size_limit(&self) -> (u64, Reply) {
        let all = self.settings.limits.max_message_size;
        match self.user.as_ref().and_then(|user| user.max_message_size) {
            Some(own) if own < all => (own, Reply::TooLargeForAccount),
            _ => (all, Reply::TooLarge),
        }
    }

    fn reply(&mut self, reply: Reply) {
        self.reply_with(reply, None);
    }

    fn reply_with(&mut self, reply: Reply, detail: Option<&str>) {
        // The detail can contain the client's input.
        self.trace.response(|| {
            let (code, enhanced, text) = reply.parts();
            format!("{code} {enhanced} {text}")
        });
        reply.write_with(detail, &mut self.output);
        if reply.code() == 421 || reply == Reply::BareLineEnding {
            self.state = SessionState::Closed;
        }
    }

    fn close(&mut self, reply: Reply) {
        self.reply(reply);
        self.state = SessionState::Closed;
    }

    /// Sends the reply to a failed command and closes the connection after too many errors.
    fn reject(&mut self, reply: Reply) {
        self.reject_with(reply, None);
    }

    fn reject_with(&mut self, reply: Reply, detail: Option<&str>) {
        self.reply_with(reply, detail);
        // Exceeding the recipient limit is not a client error, because the client sends the rest in
        // another transaction.
        if reply.is_error() && reply != Reply::TooManyRecipients {
            self.errors += 1;
        }
        if self.errors >= MAX_ERRORS && !matches!(self.state, SessionState::Closed) {
            self.close(Reply::TooManyErrors);
        }
    }
}

#[cfg(test)]
mod tests;
