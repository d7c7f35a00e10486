//! Command handling and command sequencing (RFC 5321 §4.1.4).

use posthouse_mta::{Recipient, Transaction};
use posthouse_smtp_proto::{
    Address, Chunk, ChunkReader, Command, DataReader, HeloName, MailFrom, Path, RcptTo, Reply,
};

use super::{MAX_COMMANDS, Session, SessionAction, SessionState};

/// A chunk that is larger than this multiple of the message size limit is not read, and the
/// connection is closed.
const MAX_CHUNK_FACTOR: u64 = 4;

impl Session {
    pub(super) fn on_command(&mut self, command: Command) -> Option<SessionAction> {
        let is_uncounted = matches!(&command, Command::RcptTo(_))
            || matches!(&command, Command::Bdat(chunk) if chunk.size > 0);
        if !is_uncounted {
            self.commands += 1;
        }
        if self.commands > MAX_COMMANDS {
            self.close(Reply::TooManyCommands);
            return None;
        }
        match command {
            Command::Helo(name) => self.hello(name, false),
            Command::Ehlo(name) => self.hello(name, true),
            Command::MailFrom(mail) => return self.mail(mail),
            Command::RcptTo(rcpt) => return self.rcpt(rcpt),
            Command::Data => self.data(),
            Command::Bdat(chunk) => self.bdat(chunk),
            Command::Rset => {
                self.state = SessionState::Idle;
                self.reply(Reply::Ok);
            }
            Command::Noop => self.reply(Reply::Ok),
            Command::Quit => self.close(Reply::Bye),
            Command::Etrn(domain) => return self.etrn(domain),
            Command::Vrfy => self.reply(Reply::CannotVerify),
            Command::Expn => self.reject(Reply::NotImplemented),
            Command::Help => self.reply(Reply::Help),
            Command::StartTls => return self.start_tls(),
            Command::Auth(auth) => return self.auth(auth),
        }
        None
    }

    fn hello(&mut self, name: HeloName, extended: bool) {
        self.helo = Some(name);
        self.extended = extended;
        self.state = SessionState::Idle;
        let mut lines = vec![self.settings.host.clone()];
        if extended {
            lines.extend(self.extensions());
        }
        let last = lines.len().saturating_sub(1);
        for (i, line) in lines.iter().enumerate() {
            let separator = if i == last { ' ' } else { '-' };
            self.output.extend_from_slice(format!("250{separator}{line}\r\n").as_bytes());
        }
    }

    fn extensions(&self) -> Vec<String> {
        let settings = &self.settings;
        let mut lines: Vec<String> = [
            "PIPELINING",
            "8BITMIME",
            "SMTPUTF8",
            "CHUNKING",
            "ENHANCEDSTATUSCODES",
            "DSN",
            "HELP",
        ]
        .map(str::to_owned)
        .to_vec();
        lines.push(format!("SIZE {}", self.size_limit().0));
        lines.push(format!("LIMITS RCPTMAX={}", settings.limits.max_recipients));
        if !settings.mode.is_submission() {
            lines.push("ETRN".to_owned());
        }
        if settings.tls_available && !settings.tls {
            lines.push("STARTTLS".to_owned());
        }
        if settings.mode.is_submission() && self.user.is_none() && !settings.mechanisms.is_empty() {
            lines.push(format!("AUTH {}", settings.mechanisms.join(" ")));
        }
        lines
    }

    /// Handles ETRN, which is allowed only on the MX listener and outside a transaction
    /// (RFC 1985 §5.3).
    fn etrn(&mut self, domain: String) -> Option<SessionAction> {
        let reply = match self.state {
            _ if self.settings.mode.is_submission() => Reply::NotImplemented,
            SessionState::Idle if self.helo.is_some() => {
                self.state = SessionState::Flushing;
                return Some(SessionAction::Flush(domain));
            }
            _ => Reply::BadSequence,
        };
        self.reject(reply);
        None
    }

    fn mail(&mut self, mut mail: MailFrom) -> Option<SessionAction> {
        let submission = self.settings.mode.is_submission();
        let reply = match () {
            () if self.helo.is_none() || !matches!(self.state, SessionState::Idle) => {
                Reply::BadSequence
            }
            () if submission && self.user.is_none() => self.auth_required_reply(),
            () if mail.parameters.size.is_some_and(|size| size > self.size_limit().0) => {
                self.size_limit().1
            }
            () if !mail.path.as_mut().is_none_or(|path| self.qualify(path, true)) => {
                Reply::NoDomain
            }
            () => {
                if let (true, Some(path)) = (submission, &mail.path) {
                    let address = path.address.clone();
                    self.state = SessionState::CheckingSender(Box::new(mail));
                    return Some(SessionAction::CheckSender(address));
                }
                self.sender_checked(mail, Reply::SenderOk);
                return None;
            }
        };
        self.record_rejection(&mail, Vec::new(), reply);
        self.reject(reply);
        None
    }

    /// Adds a domain to an unqualified address: the user's domain, or the default domain for a
    /// client on a private network. An external sender such as `root` is qualified with the
    /// client's HELO name or IP address. Returns `false` if no domain can be determined.
    fn qualify(&self, path: &mut Path, sender: bool) -> bool {
        if !path.unqualified {
            return true;
        }
        let local = path.address.local();
        let user = self.user.as_ref().map(|user| user.default_domain.clone());
        let default_domain = user.or_else(|| self.settings.default_domain.clone());
        let at = |domain: &str| Address::parse(&format!("{local}@{domain}"));
        let qualified = match default_domain {
            Some(default_domain) => at(&default_domain),
            None if sender => {
                let host = self.helo();
                host.contains('.')
                    .then(|| at(&host))
                    .flatten()
                    .or_else(|| at(&self.settings.client_literal))
            }
            None => None,
        };
        let found = qualified.is_some();
        if let Some(qualified) = qualified {
            *path = qualified;
        }
        found
    }

    fn auth_required_reply(&self) -> Reply {
        if !self.settings.tls && self.settings.mechanisms.is_empty() {
            Reply::TlsRequired
        } else {
            Reply::AuthRequired
        }
    }

    pub(super) fn sender_checked(&mut self, mail: MailFrom, reply: Reply) {
        if reply.is_error() {
            self.record_rejection(&mail, Vec::new(), reply);
            return self.reject(reply);
        }
        self.state = SessionState::Mail(Box::new(Transaction {
            mail,
            recipients: Vec::new(),
            message: Vec::new(),
        }));
        self.reply(reply);
    }

    fn rcpt(&mut self, mut rcpt: RcptTo) -> Option<SessionAction> {
        let SessionState::Mail(transaction) = std::mem::take(&mut self.state) else {
            return self.out_of_order();
        };
        let reply = match () {
            () if transaction.recipients.len() >= self.settings.limits.max_recipients => {
                Reply::TooManyRecipients
            }
            () if rcpt.path.is_international && !transaction.mail.parameters.utf8 => {
                Reply::NeedsUtf8
            }
            () if !rcpt.bare_postmaster && !self.qualify(&mut rcpt.path, false) => Reply::NoDomain,
            () => {
                let size = transaction.mail.parameters.size.unwrap_or(0);
                self.pending_recipient = rcpt.path.address.to_string();
                self.state = SessionState::Resolving(transaction);
                return Some(SessionAction::Resolve { rcpt: Box::new(rcpt), size });
            }
        };
        self.record_rejection(&transaction.mail, vec![rcpt.path.address.to_string()], reply);
        self.state = SessionState::Mail(transaction);
        self.reject(reply);
        None
    }

    /// Rejects a RCPT command outside a transaction or after BDAT. In the latter case the
    /// transaction is aborted.
    fn out_of_order(&mut self) -> Option<SessionAction> {
        self.reject(Reply::BadSequence);
        None
    }

    pub(super) fn resolved(
        &mut self,
        mut transaction: Box<Transaction>,
        result: Result<Recipient, Reply>,
    ) {
        let reply = match result {
            Ok(recipient) => {
                if !transaction.recipients.iter().any(|r| r.address == recipient.address) {
                    transaction.recipients.push(recipient);
                }
                Reply::RecipientOk
            }
            Err(reply) => reply,
        };
        self.state = SessionState::Mail(transaction);
        self.reject(reply);
    }

    fn data(&mut self) {
        match std::mem::take(&mut self.state) {
            SessionState::Mail(transaction) if transaction.recipients.is_empty() => {
                self.state = SessionState::Mail(transaction);
                self.reject(Reply::NoRecipients);
            }
            SessionState::Mail(transaction) => {
                self.reply(Reply::StartMail);
                self.taken_at = None;
                let reader = DataReader::new(self.size_limit().0);
                self.state = SessionState::Data(transaction, reader);
            }
            other => {
                self.state = other;
                self.reject(Reply::BadSequence);
            }
        }
    }

    fn bdat(&mut self, chunk: Chunk) {
        let (limit, too_large) = self.size_limit();
        let (transaction, mut reader) = match std::mem::take(&mut self.state) {
            SessionState::BetweenChunks(transaction, reader) => (transaction, reader),
            SessionState::Mail(transaction) if !transaction.recipients.is_empty() => {
                self.taken_at = None;
                (transaction, ChunkReader::new(limit))
            }
            SessionState::Mail(transaction) => {
                // The client sends the chunk's octets even if BDAT is rejected, so they must be
                // read and discarded (RFC 3030 §2).
                drop(transaction);
                return self.skip(chunk, Reply::NoRecipients);
            }
            _ => return self.skip(chunk, Reply::BadSequence),
        };
        if (reader.buffered_len() as u64).saturating_add(chunk.size) > limit {
            self.record_message_rejection(&transaction, too_large);
            return self.skip(chunk, too_large);
        }
        reader.expect(chunk.size);
        self.state = SessionState::Chunk(transaction, reader, chunk.last);
    }

    /// Discards the octets of a chunk and then rejects it. A client reads the reply only after it
    /// has sent the chunk, so it would treat an earlier disconnect as a temporary failure.
    fn skip(&mut self, chunk: Chunk, reply: Reply) {
        if chunk.size > self.settings.limits.max_message_size.saturating_mul(MAX_CHUNK_FACTOR) {
            return self.close(Reply::TooLarge);
        }
        let mut reader = ChunkReader::new(0);
        reader.expect(chunk.size);
        self.state = SessionState::SkipChunk(reader, reply);
    }
}
