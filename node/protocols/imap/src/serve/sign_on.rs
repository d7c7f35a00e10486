//! LOGIN and AUTHENTICATE: relays the exchange between the client and the authenticator.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use posthouse_auth::{Exchange, Identity, Reason, Step};
use posthouse_directory::key;
use posthouse_store::{MailboxId, Quota, Refusal, Request, Response};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::Connection;
use crate::{
    codec::{Code, limits},
    session::{Closed, Fail, Port as _, SignOn},
};

/// The outcome of an authentication attempt.
enum End {
    SignedOn(Box<Identity>),
    Refused(Reason),
    /// The client cancelled the exchange or sent a malformed response.
    Broken(&'static str),
    /// The connection must be closed.
    Closed,
}

impl Connection {
    /// Authenticates the client and sends the tagged response. Returns whether the connection stays
    /// open.
    pub(super) async fn sign_on(
        &mut self,
        tag: &str,
        how: SignOn,
        stop: &CancellationToken,
    ) -> Result<bool, Closed> {
        let end = match how {
            SignOn::Password { user, password } => {
                let auth = &self.context.services.auth;
                match auth.password(&user, &password, &self.origin).await {
                    Ok(identity) => End::SignedOn(Box::new(identity)),
                    Err(reason) => End::Refused(reason),
                }
            }
            SignOn::Sasl { mechanism, initial } => {
                match self.context.services.auth.start(&mechanism, self.origin.clone()) {
                    Ok(exchange) => self.exchange(exchange, initial, stop).await?,
                    Err(reason) => End::Refused(reason),
                }
            }
        };
        match end {
            End::SignedOn(identity) => self.welcome(tag, &identity).await,
            End::Refused(reason) => Ok(self.refused(tag, &reason)),
            End::Broken(text) => {
                self.out.writer.status(tag, "BAD", None, text);
                Ok(self.count_failure())
            }
            End::Closed => Ok(false),
        }
    }

    async fn exchange(
        &mut self,
        mut exchange: Exchange,
        initial: Option<Vec<u8>>,
        stop: &CancellationToken,
    ) -> Result<End, Closed> {
        let mut line = match initial {
            // `=` denotes an empty initial response (RFC 4959).
            Some(initial) if initial == b"=" => Vec::new(),
            Some(initial) => initial,
            None => {
                let challenge = exchange.first_challenge();
                match self.challenge(&challenge, stop).await? {
                    Some(line) => line,
                    None => return Ok(End::Closed),
                }
            }
        };
        loop {
            if line == b"*" {
                return Ok(End::Broken("cancelled"));
            }
            let input = match STANDARD.decode(&line) {
                Ok(input) if input.len() <= limits::SASL => input,
                _ => return Ok(End::Broken("no base64, or too long")),
            };
            let challenge = match exchange.step(&input).await {
                Step::Challenge(challenge) => challenge,
                Step::Failed(reason) => return Ok(End::Refused(reason)),
                Step::Done { identity, last: None } => {
                    return Ok(End::SignedOn(Box::new(identity)));
                }
                Step::Done { identity, last: Some(last) } => {
                    // IMAP cannot send additional data with success, so the data goes in a final
                    // challenge that requires an empty response.
                    return Ok(match self.challenge(&last, stop).await? {
                        Some(answer) if answer.is_empty() => End::SignedOn(Box::new(identity)),
                        Some(_) => End::Broken("an empty answer is expected"),
                        None => End::Closed,
                    });
                }
            };
            line = match self.challenge(&challenge, stop).await? {
                Some(line) => line,
                None => return Ok(End::Closed),
            };
        }
    }

    /// Sends a challenge and returns the client's response, still in base64. Returns `None` if the
    /// connection must be closed.
    async fn challenge(
        &mut self,
        challenge: &[u8],
        stop: &CancellationToken,
    ) -> Result<Option<Vec<u8>>, Closed> {
        self.out.writer.text("+ ").text(STANDARD.encode(challenge)).text("\r\n");
        let since = Instant::now();
        loop {
            match self.framer.line(limits::SASL_LINE) {
                Ok(Some(line)) => return Ok(Some(line.to_vec())),
                Ok(None) => {}
                Err(_) => {
                    self.out.writer.untagged("BYE the line is too long");
                    return Ok(None);
                }
            }
            if !self.wait(since, stop).await? {
                return Ok(None);
            }
        }
    }

    async fn welcome(&mut self, tag: &str, identity: &Identity) -> Result<bool, Closed> {
        let per_user = self.context.services.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.pass.signed_on(identity.account.id, per_user) {
            self.out.writer.untagged(format!("BYE [UNAVAILABLE] {refused}"));
            return Ok(false);
        }
        let mailbox = MailboxId(identity.account.id.0);
        if let Err(fail) = self.provide(mailbox, identity).await {
            return fail.answer(tag, &mut self.out.writer);
        }
        self.watch = Some(self.context.hub.watch(mailbox));
        self.standing = Some(self.context.services.auth.watch(identity, &self.origin));
        self.session.signed_on(mailbox);
        let person = identity.acting.as_ref().unwrap_or(&identity.account);
        let name = self.context.services.directory.address_of(person);
        let (id, name) = (MailboxId(person.id.0), name.unwrap_or_else(|| person.name.clone()));
        self.session.port().acts_for(posthouse_store::Actor::client(
            id,
            name,
            "IMAP",
            self.origin.address,
        ));
        if let Some(person) = &identity.acting {
            self.session.acted_by(person.id);
        }
        self.refresh();
        tracing::info!(target: "security", account = ?mailbox.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "signed on to IMAP");
        let capabilities = self.session.capabilities().text();
        let code = format!("CAPABILITY {capabilities}");
        self.out.writer.status(tag, "OK", Some(&code), "signed on");
        Ok(true)
    }

    /// Creates the user's mailbox if it does not exist yet.
    async fn provide(&mut self, mailbox: MailboxId, identity: &Identity) -> Result<(), Fail> {
        let later = |answer| match answer {
            Response::Refused(refusal) => Fail::from(refusal),
            _ => Fail::unexpected(),
        };
        if identity.account.user().is_none() {
            return Err(Fail::no(Code::Unavailable, "there is no mailbox"));
        }
        let port = self.session.port();
        match port.call(Request::Quota { mailbox }).await? {
            Response::Refused(Refusal::NoSuchMailbox(_)) => {}
            Response::Quota { .. } => return Ok(()),
            other => return Err(later(other)),
        }
        let (bytes, items) = self.context.services.directory.quota(&identity.account);
        let quota = Quota { bytes, items };
        match port.call(Request::CreateMailbox { mailbox, quota }).await? {
            refused @ Response::Refused(_) => Err(later(refused)),
            _ => Ok(()),
        }
    }

    fn refused(&mut self, tag: &str, reason: &Reason) -> bool {
        let code = match reason {
            Reason::NotAvailable(_) if !self.origin.tls => Some(Code::PrivacyRequired),
            Reason::NotAvailable(_) | Reason::Malformed(_) | Reason::Cancelled => None,
            reason if reason.is_temporary() => Some(Code::Unavailable),
            Reason::PasswordExpired => Some(Code::Expired),
            _ => Some(Code::AuthenticationFailed),
        };
        self.out.writer.status(tag, "NO", code.map(Code::text), reason.public());
        self.count_failure()
    }

    fn count_failure(&mut self) -> bool {
        self.failed_sign_ons += 1;
        if self.failed_sign_ons >= limits::FAILED_SIGN_ONS {
            self.out.writer.untagged("BYE too many failed sign-ons");
            return false;
        }
        true
    }
}
