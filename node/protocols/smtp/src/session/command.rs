//! Command handling and command sequencing (RFC 5321 §4.1.4).

use super::{Action, MAX_COMMANDS, Recipient, Session, State, Transaction};
use crate::codec::{
    Address, Chunk, ChunkReader, Command, DataReader, HeloName, MailFrom, Path, RcptTo, Reply,
};

impl Session {
    pub(super) fn on_command(&mut self, command: Command) -> Option<Action> {
        let free = matches!(&command, Command::RcptTo(_))
            || matches!(&command, Command::Bdat(chunk) if chunk.size > 0);
        if !free {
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
                self.state = State::Idle;
                self.reply(Reply::Ok);
            }
            Command::Noop => self.reply(Reply::Ok),
            Command::Quit => self.close(Reply::Bye),
            Command::Etrn(domain) => return self.etrn(domain),
            Command::Vrfy => self.reply(Reply::CannotVerify),
            Command::Expn => self.refuse(Reply::NotImplemented),
            Command::Help => self.reply(Reply::Help),
            Command::StartTls => return self.start_tls(),
            Command::Auth(auth) => return self.auth(auth),
        }
        None
    }

    fn hello(&mut self, name: HeloName, extended: bool) {
        self.helo = Some(name);
        self.extended = extended;
        self.state = State::Idle;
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
        lines.push(format!("SIZE {}", self.largest().0));
        lines.push(format!("LIMITS RCPTMAX={}", settings.limits.recipients));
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
    fn etrn(&mut self, domain: String) -> Option<Action> {
        let reply = match self.state {
            _ if self.settings.mode.is_submission() => Reply::NotImplemented,
            State::Idle if self.helo.is_some() => {
                self.state = State::Flushing;
                return Some(Action::Flush(domain));
            }
            _ => Reply::BadSequence,
        };
        self.refuse(reply);
        None
    }

    fn start_tls(&mut self) -> Option<Action> {
        let settings = &self.settings;
        let reply = match () {
            () if settings.tls || !matches!(self.state, State::Idle) => Reply::BadSequence,
            () if !settings.tls_available => Reply::TlsUnavailable,
            // Plaintext that is pipelined before the handshake could be an injection attack
            // (RFC 3207 §6).
            () if !self.buffer.is_empty() => {
                self.close(Reply::PipelinedTls);
                return None;
            }
            () => {
                self.reply(Reply::ReadyForTls);
                self.state = State::StartingTls;
                return Some(Action::StartTls);
            }
        };
        self.refuse(reply);
        None
    }

    fn mail(&mut self, mut mail: MailFrom) -> Option<Action> {
        let submission = self.settings.mode.is_submission();
        let reply = match () {
            () if self.helo.is_none() || !matches!(self.state, State::Idle) => Reply::BadSequence,
            () if submission && self.user.is_none() => self.sign_on_first(),
            () if mail.parameters.size.is_some_and(|size| size > self.largest().0) => {
                self.largest().1
            }
            () if !mail.path.as_mut().is_none_or(|path| self.complete(path, true)) => {
                Reply::NoDomain
            }
            () => {
                if let (true, Some(path)) = (submission, &mail.path) {
                    let address = path.address.clone();
                    self.state = State::CheckingSender(Box::new(mail));
                    return Some(Action::CheckSender(address));
                }
                self.sender_checked(mail, Reply::SenderOk);
                return None;
            }
        };
        self.note(&mail, Vec::new(), reply);
        self.refuse(reply);
        None
    }

    /// Adds a domain to an unqualified address: the user's domain, or the default domain for a
    /// client on a private network. An external sender such as `root` is qualified with the
    /// client's HELO name or IP address. Returns `false` if no domain can be determined.
    fn complete(&self, path: &mut Path, sender: bool) -> bool {
        if !path.bare {
            return true;
        }
        let local = path.address.local();
        let user = self.user.as_ref().map(|user| user.home.clone());
        let home = user.or_else(|| self.settings.home.clone());
        let at = |domain: &str| Address::parse(&format!("{local}@{domain}"));
        let whole = match home {
            Some(home) => at(&home),
            None if sender => {
                let host = self.helo();
                host.contains('.')
                    .then(|| at(&host))
                    .flatten()
                    .or_else(|| at(&self.settings.literal))
            }
            None => None,
        };
        let found = whole.is_some();
        if let Some(whole) = whole {
            *path = whole;
        }
        found
    }

    fn sign_on_first(&self) -> Reply {
        if !self.settings.tls && self.settings.mechanisms.is_empty() {
            Reply::TlsRequired
        } else {
            Reply::SignOnRequired
        }
    }

    pub(super) fn sender_checked(&mut self, mail: MailFrom, reply: Reply) {
        if reply.is_error() {
            self.note(&mail, Vec::new(), reply);
            return self.refuse(reply);
        }
        self.state = State::Mail(Box::new(Transaction {
            mail,
            recipients: Vec::new(),
            message: Vec::new(),
        }));
        self.reply(reply);
    }

    fn rcpt(&mut self, mut rcpt: RcptTo) -> Option<Action> {
        let State::Mail(transaction) = std::mem::take(&mut self.state) else {
            return self.out_of_order();
        };
        let reply = match () {
            () if transaction.recipients.len() >= self.settings.limits.recipients => {
                Reply::TooManyRecipients
            }
            () if rcpt.path.international && !transaction.mail.parameters.utf8 => Reply::NeedsUtf8,
            () if !rcpt.bare_postmaster && !self.complete(&mut rcpt.path, false) => Reply::NoDomain,
            () => {
                let size = transaction.mail.parameters.size.unwrap_or(0);
                let from_nobody = transaction.mail.path.is_none();
                self.asked = rcpt.path.address.to_string();
                self.state = State::Resolving(transaction);
                return Some(Action::Resolve { rcpt: Box::new(rcpt), size, from_nobody });
            }
        };
        self.note(&transaction.mail, vec![rcpt.path.address.to_string()], reply);
        self.state = State::Mail(transaction);
        self.refuse(reply);
        None
    }

    /// Rejects a RCPT command outside a transaction or after BDAT. In the latter case the
    /// transaction is aborted.
    fn out_of_order(&mut self) -> Option<Action> {
        self.refuse(Reply::BadSequence);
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
        self.state = State::Mail(transaction);
        self.refuse(reply);
    }

    fn data(&mut self) {
        match std::mem::take(&mut self.state) {
            State::Mail(transaction) if transaction.recipients.is_empty() => {
                self.state = State::Mail(transaction);
                self.refuse(Reply::NoRecipients);
            }
            State::Mail(transaction) => {
                self.reply(Reply::StartMail);
                let reader = DataReader::new(self.largest().0);
                self.state = State::Data(transaction, reader);
            }
            other => {
                self.state = other;
                self.refuse(Reply::BadSequence);
            }
        }
    }

    fn bdat(&mut self, chunk: Chunk) {
        let (limit, too_large) = self.largest();
        let (transaction, mut reader) = match std::mem::take(&mut self.state) {
            State::BetweenChunks(transaction, reader) => (transaction, reader),
            State::Mail(transaction) if !transaction.recipients.is_empty() => {
                (transaction, ChunkReader::new(limit))
            }
            State::Mail(transaction) => {
                // The client sends the chunk's octets regardless (RFC 3030 §2).
                drop(transaction);
                return self.skip(chunk, Reply::NoRecipients);
            }
            _ => return self.skip(chunk, Reply::BadSequence),
        };
        if (reader.held() as u64).saturating_add(chunk.size) > limit {
            return self.skip(chunk, too_large);
        }
        reader.expect(chunk.size);
        self.state = State::Chunk(transaction, reader, chunk.last);
    }

    /// Rejects a chunk and discards its octets. If the chunk exceeds the message size limit, the
    /// connection is closed instead.
    fn skip(&mut self, chunk: Chunk, reply: Reply) {
        if chunk.size > self.settings.limits.message {
            return self.close(Reply::TooLarge);
        }
        let mut reader = ChunkReader::new(0);
        reader.expect(chunk.size);
        self.state = State::SkipChunk(reader, reply);
    }
}
