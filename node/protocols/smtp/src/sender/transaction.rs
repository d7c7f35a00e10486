//! Runs mail transactions with a next hop over one connection.

use std::collections::VecDeque;

use parking_lot::Mutex;
use posthouse_mime::Header;
use posthouse_store::{Envelope, SpoolRecipient};

use super::{
    client::{Client, HopError, notify, stuffed},
    decisions::Decisions,
    destinations::Place,
    outcome::{Failure, Outcome},
    work::Work,
};
use crate::{
    codec::{Response, encode_xtext},
    message::strip_last_hop,
};

/// Maximum number of recipients in one transaction. RFC 5321 §4.5.3.1.8 guarantees 100.
pub(crate) const MAX_RECIPIENTS: usize = 100;

/// The delivery of a message to the recipients in one domain.
pub(super) struct Job<'a> {
    pub(super) work: &'a Work<'a>,
    pub(super) domain: &'a str,
    pub(super) states: &'a [&'a SpoolRecipient],
    /// The envelope sender that is presented to the next hop.
    pub(super) sender: String,
    /// The connection permit, which is held only as long as it is needed.
    pub(super) place: Mutex<Option<Place>>,
}

impl Job<'_> {
    /// Records the results that were decided since the last call.
    pub(super) async fn settle(&self, decisions: &mut Decisions) {
        if decisions.are_made() {
            // The permit is released first, so that an unavailable store cannot delay the mail of
            // other stores.
            self.place.lock().take();
        }
        let made = decisions.take_made().into_iter();
        let results = made.filter_map(|(at, outcome)| Some((*self.states.get(at)?, outcome)));
        self.work.settle(&results.collect()).await;
    }
}

/// Tries all pending recipients over one connection. An error means that the session ended before
/// all of them were tried.
pub(super) async fn transact(
    mut client: Client,
    host: &str,
    job: &Job<'_>,
    message: &[u8],
    decisions: &mut Decisions,
) -> Result<(), Failure> {
    let message = strip_last_hop(message);
    let needs = Needs::of(&job.work.entry.envelope, message);
    let (open, mut welcome) = decisions.begin();
    needs.check(&client, job, decisions);
    let text = stuffed(message);
    let mut open: VecDeque<usize> = open.into();
    open.retain(|at| decisions.is_open(*at));
    while !open.is_empty() && job.work.goes_on() {
        let most = if welcome > 0 { welcome.min(MAX_RECIPIENTS) } else { MAX_RECIPIENTS };
        welcome = 0;
        let batch: Vec<usize> = open.drain(..open.len().min(most)).collect();
        let (client, later) = (&mut client, &mut open);
        let mut transaction = Transaction { client, host, job, needs: &needs, decisions, later };
        let ended = transaction.run(&batch, &text).await;
        // The results are recorded first, because an acceptance by the next hop must not be lost.
        job.settle(decisions).await;
        if let Err(error) = ended {
            return Err(Failure::own("4.4.2", format!("{host}: {error}")));
        }
    }
    tracing::debug!(target: "debug", host, tls = ?client.tls, "transactions ended");
    client.quit().await;
    Ok(())
}

/// The capabilities that a message requires of the next hop.
struct Needs {
    size: u64,
    eight_bit: bool,
    utf8: bool,
}

impl Needs {
    fn of(envelope: &Envelope, message: &[u8]) -> Self {
        let header = !Header::of(message).bytes().is_ascii();
        Self {
            size: message.len() as u64,
            eight_bit: !message.is_ascii(),
            utf8: header && envelope.utf8 || !envelope.sender.is_ascii(),
        }
    }

    /// Fails the recipients that this next hop cannot serve. 8-bit data is sent even without
    /// 8BITMIME: such hosts are rare and pass it on unchanged, and re-encoding would break
    /// signatures.
    fn check(&self, client: &Client, job: &Job<'_>, decisions: &mut Decisions) {
        let extensions = &client.extensions;
        let too_large = extensions.size.is_some_and(|max| self.size > max);
        for at in decisions.open() {
            let foreign = job.states.get(at).is_some_and(|s| !s.recipient.address.is_ascii());
            let failure = match () {
                () if too_large => {
                    Failure::own("5.3.4", "the message is too large for the next hop")
                }
                () if (self.utf8 || foreign) && !extensions.utf8 => Failure::own(
                    "5.6.7",
                    "the next hop does not take international addresses (SMTPUTF8)",
                ),
                () => continue,
            };
            match client.fallback {
                true => decisions.put_off(at, failure.for_now()),
                false => decisions.make(at, Outcome::Failed(failure)),
            }
        }
    }
}

struct Transaction<'a> {
    client: &'a mut Client,
    host: &'a str,
    job: &'a Job<'a>,
    needs: &'a Needs,
    decisions: &'a mut Decisions,
    /// The recipients that are left for a later transaction.
    later: &'a mut VecDeque<usize>,
}

impl Transaction<'_> {
    /// Sends MAIL, RCPT for each recipient in `batch`, and DATA, followed by the message if any
    /// recipient was accepted.
    async fn run(&mut self, batch: &[usize], text: &[u8]) -> Result<(), HopError> {
        let mut commands = vec![self.mail(batch)];
        commands.extend(batch.iter().filter_map(|at| self.rcpt(*at)));
        let (answers, broken) = self.converse(commands).await;
        let to_recipients = match answers.split_first() {
            Some((mail, _)) if !mail.is_positive() => {
                // MAIL would be rejected for the remaining recipients as well.
                let everybody: Vec<usize> =
                    batch.iter().copied().chain(self.later.drain(..)).collect();
                self.decide(&everybody, mail);
                &[][..]
            }
            Some((_, rest)) => rest,
            None => return broken.map_or(Ok(()), Err),
        };
        let answered = || batch.iter().copied().zip(to_recipients);
        let accepted: Vec<usize> =
            answered().filter(|(_, answer)| answer.is_positive()).map(|(at, _)| at).collect();
        for at in &accepted {
            self.decisions.welcome(*at);
        }
        for (at, answer) in answered().filter(|(_, answer)| !answer.is_positive()) {
            // The transaction has too many recipients (RFC 5321 §4.5.3.1.10).
            if answer.code == 452 && !accepted.is_empty() {
                self.later.push_back(at);
            } else {
                self.decide(&[at], answer);
            }
        }
        if let Some(error) = broken {
            return Err(error);
        }
        let data = match answers.get(batch.len() + 1).cloned() {
            Some(data) => data,
            None if accepted.is_empty() => return self.reset().await,
            None => self.client.command("DATA\r\n").await?,
        };
        match accepted.is_empty() {
            // The server accepted DATA but no recipient, so an empty message is sent
            // (RFC 2920 §3.1).
            true if data.is_intermediate() => self.client.end().await.map(drop),
            false if data.is_intermediate() => self.text(&accepted, text).await,
            false if data.is_positive() => {
                Err(HopError::Protocol("it took the message before it had it"))
            }
            false => {
                self.decide(&accepted, &data);
                self.reset().await
            }
            true => self.reset().await,
        }
    }

    /// Sends the commands, plus DATA if the next hop supports pipelining. Returns the replies and
    /// the error that interrupted them, if any.
    async fn converse(&mut self, mut commands: Vec<String>) -> (Vec<Response>, Option<HopError>) {
        let mut answers: Vec<Response> = Vec::new();
        let pipelining = self.client.extensions.pipelining;
        if pipelining {
            commands.push("DATA\r\n".to_owned());
            if let Err(error) = self.client.write(commands.concat().as_bytes()).await {
                return (answers, Some(error));
            }
        }
        for command in &commands {
            let answer = match pipelining {
                true => self.client.answer().await,
                false => self.client.command(command).await,
            };
            match answer {
                Ok(answer) => answers.push(answer),
                Err(error) => return (answers, Some(error)),
            }
            if !pipelining && answers.first().is_some_and(|mail| !mail.is_positive()) {
                break;
            }
        }
        (answers, None)
    }

    /// Sends the message. Aborting is safe until the final dot, because the next hop has not
    /// accepted anything yet. If the connection is lost after the dot, the result is unknown, so
    /// the message is deferred instead of being sent to another host immediately.
    async fn text(&mut self, accepted: &[usize], text: &[u8]) -> Result<(), HopError> {
        if let Some(early) = self.client.text(text).await? {
            self.decide(accepted, &early);
            return Err(HopError::Protocol("it refused the message before it had all of it"));
        }
        if !self.job.work.goes_on() {
            return Err(HopError::Stopped);
        }
        let verdict = match self.client.end().await {
            Ok(verdict) if (200..600).contains(&verdict.code) && !verdict.is_intermediate() => {
                self.decide(accepted, &verdict);
                return Ok(());
            }
            Ok(other) => other.text(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(target: "warning", host = self.host, recipients = accepted.len(), verdict,
            "there was no verdict; the next hop may have the message");
        let failure = Failure {
            status: "4.4.2".to_owned(),
            text: format!("{}: no answer to the whole message: {verdict}", self.host),
            remote: None,
        };
        for at in accepted {
            self.decisions.make(*at, Outcome::Deferred(failure.clone()));
        }
        Err(HopError::Protocol("it did not answer to the message"))
    }

    /// Sends RSET if another transaction follows.
    async fn reset(&mut self) -> Result<(), HopError> {
        match self.later.is_empty() {
            true => Ok(()),
            false => self.client.command("RSET\r\n").await.map(drop),
        }
    }

    /// Applies a reply to the recipients. After a temporary failure they remain pending for the
    /// next host.
    fn decide(&mut self, recipients: &[usize], answer: &Response) {
        let client = &*self.client;
        let class = if answer.is_permanent() { 5 } else { 4 };
        let failure = || Failure {
            status: answer.enhanced().map_or_else(|| format!("{class}.0.0"), str::to_owned),
            text: answer.text(),
            remote: Some(self.host.to_owned()),
        };
        let outcome = if answer.is_positive() {
            let host = match &client.tls {
                Some(tls) => format!("{} ({tls})", self.host),
                None => self.host.to_owned(),
            };
            Outcome::Sent { host, reports: client.extensions.dsn }
        } else if answer.is_permanent() && !client.fallback {
            Outcome::Failed(failure())
        } else {
            for at in recipients {
                self.decisions.put_off(*at, failure().for_now());
            }
            return;
        };
        for at in recipients {
            self.decisions.make(*at, outcome.clone());
        }
    }

    fn mail(&self, batch: &[usize]) -> String {
        let (envelope, extensions) = (&self.job.work.entry.envelope, &self.client.extensions);
        let mut line = format!("MAIL FROM:<{}>", self.job.sender);
        if extensions.size.is_some() {
            line.push_str(&format!(" SIZE={}", self.needs.size));
        }
        if self.needs.eight_bit && extensions.eight_bit {
            line.push_str(" BODY=8BITMIME");
        }
        let international = |at: &usize| {
            self.job.states.get(*at).is_some_and(|state| !state.recipient.address.is_ascii())
        };
        if self.needs.utf8 || batch.iter().any(international) {
            line.push_str(" SMTPUTF8");
        }
        if extensions.dsn {
            if envelope.return_full {
                line.push_str(" RET=FULL");
            }
            if let Some(id) = &envelope.envelope_id {
                line.push_str(&format!(" ENVID={}", encode_xtext(id)));
            }
        }
        line + "\r\n"
    }

    fn rcpt(&self, at: usize) -> Option<String> {
        let recipient = &self.job.states.get(at)?.recipient;
        let mut line = format!("RCPT TO:<{}>", recipient.address);
        if self.client.extensions.dsn {
            line.push_str(&notify(recipient.notify));
            if let Some((kind, original)) =
                recipient.original.as_ref().and_then(|o| o.split_once(';'))
            {
                line.push_str(&format!(" ORCPT={kind};{}", encode_xtext(original)));
            }
        }
        Some(line + "\r\n")
    }
}
