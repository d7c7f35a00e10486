//! The one table of replies.

macro_rules! replies {
    ($($(#[doc = $doc:literal])+ $name:ident = $code:literal, $enhanced:literal, $text:literal;)*) => {
        /// Everything that the server says, but for the greeting, the answer to EHLO and SASL challenges.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Reply { $($(#[doc = $doc])+ $name,)* }

        impl Reply {
            /// All replies, for tests and docs.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Reply code (RFC 5321 §4.2.3), enhanced status code (RFC 3463), text. Named nowhere else.
            pub const fn parts(self) -> (u16, &'static str, &'static str) {
                match self { $(Self::$name => ($code, $enhanced, $text),)* }
            }
        }
    };
}

replies! {
    /// Answer to HELP.
    Help = 214, "2.0.0", "Posthouse, free software under AGPL-3.0-or-later; see RFC 5321 for the commands";
    /// Answer to STARTTLS.
    ReadyForTls = 220, "2.0.0", "ready to start TLS";
    /// Answer to QUIT.
    Bye = 221, "2.0.0", "bye";
    /// Signed on.
    SignedOn = 235, "2.7.0", "signed on";
    /// Done.
    Ok = 250, "2.0.0", "ok";
    /// Sender noted.
    SenderOk = 250, "2.1.0", "sender ok";
    /// Recipient accepted.
    RecipientOk = 250, "2.1.5", "recipient ok";
    /// The message is on disk at a majority.
    Accepted = 250, "2.0.0", "message accepted";
    /// The same, but a mailbox is at the other end of a cut line: the spool has the message for it.
    AcceptedWaiting = 250, "2.0.0", "message accepted; it waits here for a mailbox that cannot be reached at the moment";
    /// Answer to ETRN.
    QueueStarted = 250, "2.0.0", "what waits for this domain is sent now";
    /// A chunk that is not the last.
    ChunkOk = 250, "2.0.0", "chunk taken";
    /// Answer to VRFY: strangers learn nothing.
    CannotVerify = 252, "2.5.0", "send a message and see";
    /// Answer to DATA.
    StartMail = 354, "", "end with <CRLF>.<CRLF>";
    /// The server closes: it stops.
    Stopping = 421, "4.3.2", "service is stopping";
    /// The server closes: silence.
    TooSlow = 421, "4.4.2", "waited too long";
    /// The server closes: connection limit.
    TooManyConnections = 421, "4.7.0", "too many connections";
    /// The server closes: connection limit of the user.
    TooManyOfUser = 421, "4.7.0", "too many connections of this user";
    /// The server closes: error limit.
    TooManyErrors = 421, "4.7.0", "too many errors";
    /// The server closes: unknown recipients.
    TooManyUnknown = 421, "4.7.0", "too many unknown recipients";
    /// The server closes: commands limit.
    TooManyCommands = 421, "4.7.0", "too many commands without a message";
    /// The server closes: whoever signed on may not go on.
    AccountOver = 421, "4.7.0", "the account is no longer enabled";
    /// The server closes: what was signed on with does not hold any more.
    SignOnOver = 421, "4.7.0", "the password or the rights of the account were changed, sign on anew";
    /// The virus scanner is down or slow.
    ScannerAway = 451, "4.7.1", "mail cannot be checked for viruses at the moment, try again later";
    /// Judging has not come to an end in its time.
    NotJudged = 451, "4.7.1", "this message could not be checked in time, try again later";
    /// The server that has the other recipients of a domain is down.
    ElsewhereAway = 451, "4.4.1", "the server that may have this address does not answer at the moment, try again";
    /// The limit of recipients outside.
    TooManyOutside = 451, "4.7.1", "you have written to too many recipients outside: try again later, or ask your administrator";
    /// No majority, no leader, a failed disk.
    StoreUnavailable = 451, "4.3.0", "mail storage is not available at the moment, try again";
    /// The disk is full.
    DiskFull = 452, "4.3.1", "the disk is full or does not work, try again later";
    /// A user has as many messages held as one may.
    TooManyHeld = 452, "4.3.1", "too many of your messages wait to be sent later";
    /// Too many messages are being received at this moment.
    NoMemory = 452, "4.3.1", "too many messages at the moment, try again";
    /// Recipient limit.
    TooManyRecipients = 452, "4.5.3", "too many recipients, send the rest in another transaction";
    /// The directory is away.
    SignOnUnavailable = 454, "4.7.0", "sign-on is not available at the moment, try again later";
    /// No certificate.
    TlsUnavailable = 454, "4.7.0", "TLS is not available";
    /// ETRN for a domain that has no other server.
    NotKeptHere = 459, "4.7.1", "mail for this domain is not kept for another server here";
    /// Not a command.
    UnknownCommand = 500, "5.5.2", "command not recognised";
    /// Command line limit.
    LineTooLong = 500, "5.5.6", "line too long";
    /// Arguments that cannot be read.
    SyntaxError = 501, "5.5.4", "syntax error in arguments";
    /// An address without a domain, where none can be filled in.
    NoDomain = 501, "5.1.3", "the address needs a domain, as in name@example.com";
    /// MAIL FROM path.
    BadSender = 501, "5.1.7", "syntax error in sender address";
    /// RCPT TO path, source routes too.
    BadRecipient = 501, "5.1.3", "syntax error in recipient address";
    /// Malformed SASL message.
    SaslMalformed = 501, "5.5.2", "malformed sign-on";
    /// `*` in a SASL exchange.
    SaslCancelled = 501, "5.7.0", "sign-on cancelled";
    /// Known and not offered.
    NotImplemented = 502, "5.5.1", "command not implemented";
    /// Order of commands.
    BadSequence = 503, "5.5.1", "command out of order";
    /// Something was sent behind STARTTLS without waiting.
    PipelinedTls = 503, "5.5.1", "nothing may follow STARTTLS before the answer";
    /// SASL mechanism.
    UnknownMechanism = 504, "5.5.4", "mechanism not available, or not without TLS";
    /// A bare CR or LF in a command.
    BareLineEnding = 521, "5.5.2", "lines end with CR LF";
    /// Sign-on needed.
    SignOnRequired = 530, "5.7.0", "sign on first";
    /// TLS needed.
    TlsRequired = 530, "5.7.0", "STARTTLS first";
    /// Wrong name or password, or any other cause: not told apart.
    SignOnFailed = 535, "5.7.8", "sign-on failed";
    /// The password is right, and must be changed.
    PasswordExpired = 535, "5.7.8", "the password has expired or must be changed: change it on the web pages first";
    /// Unknown recipient.
    NoSuchMailbox = 550, "5.1.1", "no such mailbox";
    /// The policy for those who left refuses their mail.
    HasLeft = 550, "5.1.6", "this person has left, mail is no longer taken";
    /// The domain of From wants mail refused that it has neither sent nor signed.
    NotFromThere = 550, "5.7.1", "this domain wants mail refused that it has neither sent nor signed";
    /// The rating reaches the limit for refusing.
    LooksLikeSpam = 550, "5.7.1", "this looks like spam; if it is none, write to postmaster here";
    /// A list or a rule of the administrator.
    NotWanted = 550, "5.7.1", "mail of this sender is not wanted here; write to postmaster if that is wrong";
    /// A virus scanner has found something.
    HasVirus = 550, "5.7.1", "a virus scanner has found something in this message";
    /// An attachment of a kind that the settings refuse.
    HasProgram = 550, "5.7.1", "attachments of this kind are not taken, as they can do harm";
    /// The address is for reports of other servers, and this is none.
    NoReport = 550, "5.7.1", "this address takes reports of mail servers only";
    /// The account went on far beyond its limit of recipients outside.
    SendingLocked = 550, "5.7.1", "your account has tried to write to far too many recipients outside and is locked for that: ask your administrator";
    /// Not a domain of ours and not signed on.
    RelayDenied = 550, "5.7.1", "relaying denied";
    /// From or Sender of somebody else.
    FromNotYours = 550, "5.7.1", "From or Sender is not an address of yours";
    /// The account has mail of its own domain only, and the address leads elsewhere.
    OwnDomainOnly = 550, "5.7.1", "your account sends mail inside its own domain only, and this address leads outside";
    /// Only some may write to a list or a person, and this sender, who has signed on, is none of them.
    MayNotWrite = 550, "5.7.1", "only some people may write to this address: ask its owner or your administrator";
    /// The recipient has mail of the own domain only, or of those who have signed on. Strangers learn no more than that.
    NotFromOutside = 550, "5.7.1", "this address does not take mail from outside";
    /// Mailbox full.
    MailboxFull = 552, "5.2.2", "mailbox full";
    /// Message size limit.
    TooLarge = 552, "5.3.4", "message too large";
    /// Message size limit of the account.
    TooLargeForAccount = 552, "5.3.4", "message is larger than your account may send";
    /// Envelope sender of somebody else.
    SenderNotYours = 553, "5.7.1", "sender is not an address of yours";
    /// Non-ASCII address without SMTPUTF8.
    NeedsUtf8 = 553, "5.6.7", "address needs SMTPUTF8";
    /// No RCPT was accepted.
    NoRecipients = 503, "5.5.1", "no valid recipients";
    /// Too many Received fields, or an alias that never ends.
    Loop = 554, "5.4.6", "mail loop";
    /// The client waits for an answer behind a dot that does not end the message.
    NotEnded = 554, "5.6.0", "a message ends with CR LF . CR LF, and this one has no such end";
    /// NUL in a message.
    NulInMessage = 554, "5.6.0", "message has a NUL";
    /// Header limit.
    HeaderTooLarge = 554, "5.6.0", "message header is too large";
    /// A header that cannot be read (submission).
    BadHeader = 554, "5.6.0", "message header is malformed";
    /// Two From fields or the like (submission).
    DoubleField = 554, "5.6.0", "message has From, Sender, Date or Message-ID more than once";
    /// Parameter of MAIL or RCPT.
    UnknownParameter = 555, "5.5.4", "parameter not recognised";
}

/// Why a command or a message is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The reply that it deserves.
    pub reply: Reply,
    /// What is to blame, or what can be done about it.
    pub word: Option<String>,
}

impl Refused {
    /// With what is to blame, or what can be done about it.
    pub fn new(reply: Reply, word: impl Into<String>) -> Self {
        Self { reply, word: Some(word.into()) }
    }
}

impl From<Reply> for Refused {
    fn from(reply: Reply) -> Self {
        Self { reply, word: None }
    }
}

/// Longest reply line without its end (RFC 5321 §4.5.3.1.5).
const MAX_LINE: usize = 510;

impl Reply {
    /// Appends the reply as one line.
    pub fn write(self, out: &mut Vec<u8>) {
        self.write_with(None, out);
    }

    /// Appends the reply as one line that says more, such as which word or address is to blame. What cannot stand in a reply is left out
    /// (RFC 5321 §4.2), and what is too long for one is cut.
    pub fn write_with(self, word: Option<&str>, out: &mut Vec<u8>) {
        let (code, enhanced, text) = self.parts();
        let gap = if enhanced.is_empty() { "" } else { " " };
        let word = word
            .map(|word| if self.is_error() { format!(": {word}") } else { format!(" ({word})") });
        let word = word.unwrap_or_default();
        let printable = word.chars().filter(|c| *c == ' ' || c.is_ascii_graphic());
        let line = format!("{code} {enhanced}{gap}{text}");
        out.extend(line.chars().chain(printable).take(MAX_LINE).map(|c| c as u8));
        out.extend_from_slice(b"\r\n");
    }

    /// The reply code.
    pub const fn code(self) -> u16 {
        self.parts().0
    }

    /// 4xx or 5xx.
    pub const fn is_error(self) -> bool {
        self.code() >= 400
    }
}
