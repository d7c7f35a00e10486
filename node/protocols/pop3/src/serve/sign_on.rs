//! PASS and AUTH: relays the exchange between the client and the authenticator, then locks the
//! maildrop.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_auth::{Exchange, Identity, Reason, Step};
use posthouse_directory::key;
use posthouse_store::MailboxId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::{Connection, SignedOn};
use crate::{
    codec::{Code, TooLong, limits},
    session::{Closed, SignOn},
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
    /// Authenticates the client and sends the response. Returns whether the connection stays open.
    pub(super) async fn sign_on(
        &mut self,
        how: SignOn,
        stop: &CancellationToken,
    ) -> Result<bool, Closed> {
        let auth = self.context.services.auth.clone();
        let end = match how {
            SignOn::Password { user, password } => {
                match auth.password(&user, &password, &self.origin).await {
                    Ok(identity) => End::SignedOn(Box::new(identity)),
                    Err(reason) => End::Refused(reason),
                }
            }
            SignOn::Sasl { mechanism, initial } => {
                match auth.start(&mechanism, self.origin.clone()) {
                    Ok(exchange) => self.exchange(exchange, initial, stop).await?,
                    Err(reason) => End::Refused(reason),
                }
            }
        };
        match end {
            End::SignedOn(identity) => self.welcome(&identity).await,
            End::Refused(reason) => {
                let code = match &reason {
                    Reason::NotAvailable(_) | Reason::Malformed(_) | Reason::Cancelled => None,
                    reason if reason.is_temporary() => Some(Code::SysTemp),
                    _ => Some(Code::Auth),
                };
                self.out.writer.err(code, reason.public());
                Ok(self.count_failure())
            }
            End::Broken(text) => {
                self.out.writer.err(None, text);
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
            // `=` denotes an empty initial response (RFC 5034 §4).
            Some(initial) if initial == b"=" => Bytes::new(),
            Some(initial) => initial.into(),
            None => {
                let challenge = exchange.first_challenge();
                match self.challenge(&challenge, stop).await? {
                    Some(line) => line,
                    None => return Ok(End::Closed),
                }
            }
        };
        loop {
            if *line == *b"*" {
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
                    // POP3 cannot send additional data with success, so the data goes in a final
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
    ) -> Result<Option<Bytes>, Closed> {
        self.out.writer.line(format_args!("+ {}", STANDARD.encode(challenge)));
        let since = Instant::now();
        loop {
            match self.input.line(limits::SASL_LINE) {
                Ok(Some(line)) => return Ok(Some(line)),
                Ok(None) => {}
                Err(TooLong) => {
                    self.out.writer.err(None, TooLong);
                    return Ok(None);
                }
            }
            if !self.wait(since, stop).await? {
                return Ok(None);
            }
        }
    }

    /// Locks and loads the maildrop. Returns whether the connection stays open.
    async fn welcome(&mut self, identity: &Identity) -> Result<bool, Closed> {
        let account = identity.account.id;
        let per_user = self.context.services.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.pass.signed_on(account, per_user) {
            self.out.writer.err(Some(Code::SysTemp), refused);
            return Ok(false);
        }
        let mailbox = MailboxId(account.0);
        let Ok(held) = self.context.locks.take(mailbox).await else {
            self.out.writer.err(Some(Code::InUse), "another session has the mailbox");
            return Ok(true);
        };
        if let Err(fail) = self.session.open(mailbox, &mut self.out).await {
            held.release().await;
            fail.answer(&mut self.out.writer)?;
            return Ok(true);
        }
        let standing = self.context.services.auth.watch(identity, &self.origin);
        self.signed_on = Some(SignedOn { account, held, standing });
        let person = identity.acting.as_ref().unwrap_or(&identity.account);
        let name = self.context.services.directory.address_of(person);
        let (id, name) = (MailboxId(person.id.0), name.unwrap_or_else(|| person.name.clone()));
        self.session.port().acts_for(posthouse_store::Actor::client(
            id,
            name,
            "POP3",
            self.origin.address,
        ));
        tracing::info!(target: "security", account = ?account.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "signed on to POP3");
        Ok(true)
    }

    fn count_failure(&mut self) -> bool {
        self.failed_sign_ons += 1;
        self.failed_sign_ons < limits::FAILED_SIGN_ONS
    }
}
