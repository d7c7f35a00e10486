//! The table of SMTP replies.

use crate::DataError;

macro_rules! replies {
    ($($(#[doc = $doc:literal])+ $name:ident = $code:literal, $enhanced:literal, $text:literal;)*) => {
        /// Every reply that the server sends, except for the greeting, the EHLO response and SASL
        /// challenges.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Reply { $($(#[doc = $doc])+ $name,)* }

        impl Reply {
            /// All replies, for tests and documentation.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the reply code (RFC 5321 §4.2.3), the enhanced status code (RFC 3463) and
            /// the text. They are defined only in this table.
            pub const fn parts(self) -> (u16, &'static str, &'static str) {
                match self { $(Self::$name => ($code, $enhanced, $text),)* }
            }
        }
    };
}

replies! {
    /// The reply to HELP.
    Help = 214, "2.0.0", "Posthouse, free software under AGPL-3.0-or-later; see RFC 5321 for the commands";
    /// The reply to STARTTLS.
    ReadyForTls = 220, "2.0.0", "ready to start TLS";
    /// The reply to QUIT.
    Bye = 221, "2.0.0", "bye";
    /// Authentication succeeded.
    AuthSucceeded = 235, "2.7.0", "authentication successful";
    /// The command succeeded.
    Ok = 250, "2.0.0", "ok";
    /// The sender was accepted.
    SenderOk = 250, "2.1.0", "sender ok";
    /// The recipient was accepted.
    RecipientOk = 250, "2.1.5", "recipient ok";
    /// A quorum has the message on disk.
    Accepted = 250, "2.0.0", "message accepted";
    /// A quorum has the message on disk, but the store of a mailbox is unreachable, so its copy
    /// waits in the spool.
    AcceptedQueued = 250, "2.0.0", "message accepted; queued for a mailbox that is temporarily unavailable";
    /// The reply to ETRN.
    QueueStarted = 250, "2.0.0", "queuing started for this domain";
    /// The reply to a BDAT chunk other than the last.
    ChunkOk = 250, "2.0.0", "chunk received";
    /// The reply to VRFY, which discloses nothing about accounts.
    CannotVerify = 252, "2.5.0", "cannot VRFY user, but will accept message and attempt delivery";
    /// The reply to DATA.
    StartMail = 354, "", "end data with <CRLF>.<CRLF>";
    /// The server is shutting down and closes the connection.
    ShuttingDown = 421, "4.3.2", "service shutting down";
    /// The client timed out, and the server closes the connection.
    Timeout = 421, "4.4.2", "timeout exceeded";
    /// The connection limit is reached, and the server closes the connection.
    TooManyConnections = 421, "4.7.0", "too many connections";
    /// The per-user connection limit is reached, and the server closes the connection.
    TooManyUserConnections = 421, "4.7.0", "too many connections for this user";
    /// The error limit is reached, and the server closes the connection.
    TooManyErrors = 421, "4.7.0", "too many errors";
    /// The limit on unknown recipients is reached, and the server closes the connection.
    TooManyUnknownRecipients = 421, "4.7.0", "too many unknown recipients";
    /// The command limit is reached, and the server closes the connection.
    TooManyCommands = 421, "4.7.0", "too many commands without a message";
    /// The authenticated account was disabled, and the server closes the connection.
    AccountDisabled = 421, "4.7.0", "the account is no longer enabled";
    /// The session's credentials or rights were revoked, and the server closes the connection.
    AuthRevoked = 421, "4.7.0", "account password or permissions changed, authenticate again";
    /// The client has reached the hourly limit on messages.
    ClientRateExceeded = 450, "4.7.1", "too many messages from your IP address, try again later";
    /// The reverse DNS lookup of the client failed temporarily.
    ReverseDnsUnavailable = 450, "4.7.25", "reverse DNS lookup of your IP address failed, try again later";
    /// The DNS lookup of the sender's domain failed temporarily.
    SenderDomainUnavailable = 450, "4.1.8", "DNS lookup of the sender domain failed, try again later";
    /// The message is suspicious, and its server has yet to show that it retries (RFC 6647).
    Greylisted = 451, "4.7.1", "greylisted, try again later";
    /// The virus scanner is unavailable or too slow.
    ScannerUnavailable = 451, "4.7.1", "virus scanner unavailable, try again later";
    /// Content filtering timed out.
    FilterTimeout = 451, "4.7.1", "content filter timed out, try again later";
    /// The other server of a split domain did not answer the recipient callout.
    CalloutFailed = 451, "4.4.1", "recipient verification failed: the server for this address is unavailable, try again later";
    /// The user has reached the limit on external recipients.
    OutboundLimitExceeded = 451, "4.7.1", "external recipient limit exceeded: try again later, or contact your administrator";
    /// The store has no quorum or no leader, or a disk has failed.
    StoreUnavailable = 451, "4.3.0", "mail storage temporarily unavailable, try again later";
    /// A stored restriction, route or filter setting is unreadable.
    ConfigurationError = 451, "4.3.5", "server configuration error, try again later";
    /// The disk is full.
    DiskFull = 452, "4.3.1", "insufficient system storage or disk error, try again later";
    /// A legal hold on a sender or recipient cannot keep the message. The text must not reveal the
    /// hold.
    RecoverableItemsFull = 452, "4.2.2", "a mailbox has no room for recoverable items: ask an administrator to raise its quota";
    /// The user has reached the limit on messages that are held to be sent later.
    TooManyHeld = 452, "4.3.1", "too many scheduled messages for this account";
    /// The memory budget for incoming messages is exhausted.
    NoMemory = 452, "4.3.1", "too many messages in progress, try again later";
    /// The transaction has reached the recipient limit.
    TooManyRecipients = 452, "4.5.3", "too many recipients, send the rest in another transaction";
    /// The directory is unavailable.
    AuthUnavailable = 454, "4.7.0", "temporary authentication failure, try again later";
    /// The server has no certificate.
    TlsUnavailable = 454, "4.7.0", "TLS is not available";
    /// ETRN named a domain that is not routed to another server.
    EtrnNotAllowed = 459, "4.7.1", "ETRN not allowed: this server does not queue mail for that domain";
    /// The command is not recognised.
    UnknownCommand = 500, "5.5.2", "command not recognised";
    /// The command line exceeds the length limit.
    LineTooLong = 500, "5.5.6", "line too long";
    /// The arguments cannot be parsed.
    SyntaxError = 501, "5.5.4", "syntax error in arguments";
    /// The address has no domain, and no default domain applies.
    NoDomain = 501, "5.1.3", "the address needs a domain, as in name@example.com";
    /// The MAIL FROM path is invalid.
    BadSender = 501, "5.1.7", "syntax error in sender address";
    /// The RCPT TO path is invalid or contains a source route.
    BadRecipient = 501, "5.1.3", "syntax error in recipient address";
    /// The SASL message is malformed.
    SaslMalformed = 501, "5.5.2", "malformed authentication response";
    /// The client cancelled the SASL exchange with `*`.
    SaslCancelled = 501, "5.7.0", "authentication cancelled";
    /// The command is recognised but not offered.
    NotImplemented = 502, "5.5.1", "command not implemented";
    /// The command is out of sequence.
    BadSequence = 503, "5.5.1", "bad sequence of commands";
    /// The client sent data after STARTTLS without waiting for the reply.
    PipelinedTls = 503, "5.5.1", "improper command pipelining after STARTTLS";
    /// The SASL mechanism is not available.
    UnknownMechanism = 504, "5.5.4", "authentication mechanism not supported, or not available without TLS";
    /// A command contains a bare CR or LF.
    BareLineEnding = 521, "5.5.2", "bare CR or LF received: lines must end with CRLF";
    /// The client sent data before the greeting, and the server closes the connection.
    EarlyTalker = 521, "5.5.1", "protocol error: data sent before the greeting";
    /// The command requires authentication.
    AuthRequired = 530, "5.7.0", "authentication required";
    /// The command requires TLS.
    TlsRequired = 530, "5.7.0", "must issue a STARTTLS command first";
    /// Authentication failed. The reply does not distinguish a wrong name, a wrong password and
    /// other causes.
    AuthFailed = 535, "5.7.8", "authentication failed";
    /// The password is correct but must be changed.
    PasswordExpired = 535, "5.7.8", "the password has expired or must be changed: change it in webmail first";
    /// The recipient is unknown.
    NoSuchMailbox = 550, "5.1.1", "user unknown";
    /// The recipient is a group that resolves to no mailbox or address.
    EmptyGroup = 550, "5.1.1", "this group has no members who can receive mail";
    /// The recipient has left the organisation, and the leaver policy rejects their mail.
    RecipientHasLeft = 550, "5.1.6", "recipient has left the organisation and no longer accepts mail";
    /// The message failed DMARC, and the policy of the From domain is to reject it.
    DmarcRejected = 550, "5.7.1", "message rejected by the DMARC policy of the sender domain";
    /// The message failed SPF, and the administrator has chosen to reject such mail (RFC 7372).
    SpfRejected = 550, "5.7.23", "the SPF record of the sender domain does not authorise your server";
    /// The client's IP address has no PTR record (RFC 7372).
    NoReverseDns = 550, "5.7.25", "your IP address has no reverse DNS (PTR) record";
    /// No name in the client's PTR records resolves to its IP address.
    ReverseDnsMismatch = 550, "5.7.25", "the reverse DNS name of your IP address does not resolve to that address";
    /// The sender's domain has neither MX nor address records.
    UnknownSenderDomain = 550, "5.1.8", "the sender domain has no MX or address record";
    /// The sender's domain has a null MX record (RFC 7505 §4.2).
    SenderHasNullMx = 550, "5.7.27", "the sender domain has a null MX record";
    /// An external client used an envelope sender in a local domain.
    LocalSenderNeedsAuth = 550, "5.7.1", "senders in this domain must authenticate on the submission port";
    /// The spam score reached the rejection threshold.
    SpamRejected = 550, "5.7.1", "message rejected as spam; if this is a mistake, contact the postmaster of the recipient domain";
    /// A block list or an administrator's rule rejected the message.
    SenderBlocked = 550, "5.7.1", "sender blocked by local policy; if this is a mistake, contact the postmaster of the recipient domain";
    /// A virus scanner reported a virus.
    VirusFound = 550, "5.7.1", "message rejected: virus detected";
    /// The message has an attachment of a blocked type.
    AttachmentBlocked = 550, "5.7.1", "message rejected: attachment type not allowed";
    /// A mail flow rule for outbound or internal mail rejects the message. The reply names the rule.
    RuleRejected = 550, "5.7.1", "message rejected by a mail flow rule";
    /// The address accepts only DMARC and TLS reports, and the message is neither.
    NotAReport = 550, "5.7.1", "this address accepts only DMARC and TLS reports";
    /// The account is locked for sending because it far exceeded its limit on external recipients.
    SendingLocked = 550, "5.7.1", "your account is locked for sending because it far exceeded the external recipient limit: contact your administrator";
    /// The recipient domain is not local, and the client has not authenticated.
    RelayDenied = 550, "5.7.1", "relaying denied; authenticate, or ask for this client to be added to the relay networks";
    /// The From or Sender field contains an address that the user does not own.
    FromNotOwned = 550, "5.7.1", "you are not allowed to use this From or Sender address";
    /// The account is restricted to its own domain, and the address resolves to a recipient in
    /// another domain, whether local or remote.
    OwnDomainOnly = 550, "5.7.1", "your account may send only within its own domain, and this address delivers to another domain";
    /// The list or user accepts mail only from certain senders, and the authenticated sender is not
    /// among them.
    RecipientRestricted = 550, "5.7.1", "you are not allowed to send to this address: contact its owner or your administrator";
    /// The recipient accepts mail only from its own domain or from authenticated users. External
    /// senders get no further detail.
    ExternalSenderDenied = 550, "5.7.1", "this address does not accept mail from external senders";
    /// A group names the envelope sender, but the author is another one or is not authenticated.
    SenderNotVerified = 550, "5.7.1", "this group accepts mail only from named senders: the From address must be one of them and pass aligned DKIM or SPF";
    /// A temporary DNS error prevents the verification of a named sender.
    SenderVerificationUnavailable = 451, "4.4.3", "this group accepts mail only from named senders, and a DNS error prevents their verification: try again later";
    /// The posting rules of a mailing list deny the post.
    ListPostDenied = 550, "5.7.2", "you are not allowed to post to this mailing list";
    /// The mailing list requires a subject.
    ListNeedsSubject = 550, "5.6.0", "posts to this mailing list must have a subject";
    /// Only an administrator can add members to the mailing list.
    ListClosed = 550, "5.7.2", "this mailing list does not accept subscription requests";
    /// The daily limit on posts that await moderation is reached.
    ListModerationLimit = 451, "4.7.1", "too many posts to this mailing list await moderation, try again later";
    /// The mailbox is over quota.
    MailboxFull = 552, "5.2.2", "mailbox full";
    /// The message exceeds the server's size limit.
    TooLarge = 552, "5.3.4", "message too large";
    /// The message exceeds the account's size limit.
    TooLargeForAccount = 552, "5.3.4", "message exceeds the size limit of your account";
    /// The user does not own the envelope sender address.
    SenderNotOwned = 553, "5.7.1", "you are not allowed to use this sender address";
    /// The address is not ASCII, and the client did not specify SMTPUTF8.
    NeedsUtf8 = 553, "5.6.7", "address requires SMTPUTF8";
    /// No RCPT was accepted.
    NoRecipients = 503, "5.5.1", "no valid recipients";
    /// The message has too many Received fields, or an alias expansion does not terminate.
    Loop = 554, "5.4.6", "mail loop detected";
    /// The client is waiting for a reply after a dot that is not a valid end-of-data sequence.
    BadEndOfData = 554, "5.6.0", "message data must end with <CRLF>.<CRLF>";
    /// The message contains a NUL byte.
    NulInMessage = 554, "5.6.0", "message contains a NUL character";
    /// The header exceeds the size limit.
    HeaderTooLarge = 554, "5.6.0", "message header is too large";
    /// The header of a submitted message is malformed.
    BadHeader = 554, "5.6.0", "message header is malformed";
    /// A submitted message repeats a field that must be unique, such as From.
    DuplicateField = 554, "5.6.0", "message has From, Sender, Date or Message-ID more than once";
    /// A MAIL or RCPT parameter is not recognised.
    UnknownParameter = 555, "5.5.4", "parameter not recognised";
}

/// The rejection of a command or a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The reply to send.
    pub reply: Reply,
    /// Text appended to the reply that names the cause or a remedy.
    pub detail: Option<String>,
}

impl Rejection {
    /// Creates a rejection whose detail names the cause or a remedy.
    pub fn new(reply: Reply, detail: impl Into<String>) -> Self {
        Self { reply, detail: Some(detail.into()) }
    }
}

impl From<Reply> for Rejection {
    fn from(reply: Reply) -> Self {
        Self { reply, detail: None }
    }
}

/// Maximum length of a reply line without its CRLF (RFC 5321 §4.5.3.1.5).
const MAX_LINE: usize = 510;

impl Reply {
    /// Appends the reply as one line.
    pub fn write(self, out: &mut Vec<u8>) {
        self.write_with(None, out);
    }

    /// Appends the reply as one line with a detail, such as the offending parameter or address.
    /// Characters that are not allowed in a reply (RFC 5321 §4.2) are removed, and an overlong line
    /// is truncated.
    pub fn write_with(self, detail: Option<&str>, out: &mut Vec<u8>) {
        let (code, enhanced, text) = self.parts();
        let gap = if enhanced.is_empty() { "" } else { " " };
        let detail = detail.map(|detail| {
            if self.is_error() { format!(": {detail}") } else { format!(" ({detail})") }
        });
        let detail = detail.unwrap_or_default();
        let printable = detail.chars().filter(|c| *c == ' ' || c.is_ascii_graphic());
        let line = format!("{code} {enhanced}{gap}{text}");
        out.extend(line.chars().chain(printable).take(MAX_LINE).map(|c| c as u8));
        out.extend_from_slice(b"\r\n");
    }

    pub const fn code(self) -> u16 {
        self.parts().0
    }

    /// Returns whether the code is 4xx or 5xx.
    pub const fn is_error(self) -> bool {
        self.code() >= 400
    }
}

impl From<DataError> for Reply {
    fn from(error: DataError) -> Self {
        match error {
            DataError::Nul => Self::NulInMessage,
            DataError::TooLarge => Self::TooLarge,
            DataError::NoMemory => Self::NoMemory,
        }
    }
}
