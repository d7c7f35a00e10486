//! Submission through protocols other than SMTP. Messages undergo the same checks as SMTP
//! submissions, and can be held for all their recipients alike.

use futures_util::future::BoxFuture;
use posthouse_auth::{Origin, Service};
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, key};
use posthouse_filter::rules::sending::is_locked;
use posthouse_mime::Header;
use posthouse_store::{
    Deed, DeliveryId, Envelope, EnvelopeAddress, Holding, Letter, MailboxId, Message, PostOffice,
    Refusal, RelayRecipient, Request, Response, Stores, Submission, SubmissionChange, Unsent,
};

use super::{Context, connection::Peer, mail_limits::Sender, recipient::unavailable};
use crate::{
    codec::{
        Address, ChunkReader, Flaw, MailFrom, MailParameters, RcptParameters, RcptTo, Refused,
        Reply, encode_xtext,
    },
    history::Event,
    message::date_time,
    session::{Answer, Mode, NotTaken, Recipient, Transaction, User},
};

/// A message that is held for longer than this many milliseconds gets its release time as its Date.
const DATED_ANEW: u64 = 60_000;

/// The extra input and the result of a submission that does not use SMTP.
pub(super) struct Handed {
    holding: Holding,
    /// The mailbox that already has the message in its Sent folder and needs no copy.
    pub(super) filed_in: Option<MailboxId>,
    /// The time to write into the message, if it is not the current time.
    pub(super) dated: Option<Timestamp>,
    taken: Option<Submission>,
}

impl Handed {
    /// Returns whether this delivery was released immediately, as opposed to being held or being a
    /// duplicate of an earlier submission.
    pub(super) fn has_gone(&self, delivery: DeliveryId) -> bool {
        self.holding.until.is_none() && self.taken.as_ref().is_some_and(|one| one.id == delivery)
    }

    /// Returns the tracking detail for a held message.
    pub(super) fn word(&self) -> Option<String> {
        self.holding.until.map(|until| format!("its sender has it held until {}", date_time(until)))
    }
}

impl PostOffice for Context {
    fn submit(&self, letter: Letter) -> BoxFuture<'_, Result<Submission, Unsent>> {
        Box::pin(self.take_letter(letter))
    }

    fn note_cancelled(&self, submission: &Submission) {
        let why = "its sender has called it back";
        self.record(Event::cancelled(submission, self.env.clock.now(), why));
    }
}

impl Context {
    async fn take_letter(&self, letter: Letter) -> Result<Submission, Unsent> {
        let Letter { holding, acting, client, from, to, message, filed_in } = letter;
        let account = self.directory.account(AccountId(holding.owner.0));
        let account = account.ok_or_else(|| Unsent::Forbidden(text(&Reply::AccountOver.into())))?;
        if !self.auth.is_allowed(account.id, &Origin::new(Service::Submission, client)) {
            tracing::info!(target: "security", user = ?account.name, from = %client, "an access rule forbids sending");
            let why = "a rule of your administrator does not let you send mail from this network";
            return Err(Unsent::Forbidden(why.to_owned()));
        }
        // The message would otherwise be cancelled at its release time, after the user was told
        // that it will be sent.
        if holding.until.is_some() && is_locked(&self.directory, account.id) {
            return Err(unsent(&Reply::SendingLocked.into()));
        }
        let user = self.user(&account, acting.map(|person| AccountId(person.0)));
        let peer =
            Peer { address: client, local: None, helo: String::new(), extended: true, tls: None };
        let mut mail = self.mail_from(&user, &from)?;
        let all = self.directory.integer(key::SMTP_MAX_MESSAGE);
        let largest = user.largest.map_or(all, |own| own.min(all));
        let now = self.env.clock.now();
        let dated = holding.until.filter(|until| until.0 > now.0 + DATED_ANEW);
        let read = self.env.blocking(move || as_data(&message, largest, dated)).await;
        let message = read.map_err(Unsent::NotNow)?.map_err(|flaw| match flaw {
            Flaw::TooLarge => Unsent::TooLarge(largest),
            other => unsent(&Reply::from(other).into()),
        })?;
        if Header::of(&message).hops() as u64 > self.directory.integer(key::SMTP_MAX_HOPS) {
            return Err(unsent(&Reply::Loop.into()));
        }
        let recipients = self.rcpt_to((&peer, &user), &from, &to, message.len() as u64).await?;
        let mut addresses = recipients.iter().map(|one| &one.address);
        mail.parameters.utf8 |= addresses.any(Address::needs_utf8);
        let transaction = Transaction { mail, recipients, message };
        let mut handed = Handed { holding, filed_in, dated, taken: None };
        match (self.accept(&peer, Some(&user), transaction, Some(&mut handed)).await, handed.taken)
        {
            (Answer::Refused(refused), _) => Err(unsent(&refused)),
            (_, taken) => taken.ok_or_else(|| unsent(&Reply::StoreUnavailable.into())),
        }
    }

    fn mail_from(&self, user: &User, from: &EnvelopeAddress) -> Result<MailFrom, Unsent> {
        let mut parameters = MailParameters::parse(&words(from)?).map_err(|why| unsent(&why))?;
        if from.address.is_empty() {
            return Ok(MailFrom { path: None, parameters });
        }
        let path = Address::parse(&from.address).ok_or_else(|| unsent(&Reply::BadSender.into()))?;
        let address = path.address.to_string();
        if !self.may_send_from(user.account, &address) {
            let whose = self.whose(user.account, &address);
            return Err(unsent(&Refused::new(Reply::SenderNotYours, whose)));
        }
        parameters.utf8 |= path.address.needs_utf8();
        Ok(MailFrom { path: Some(path), parameters })
    }

    /// Resolves all recipients. A single invalid recipient fails the submission, because the user
    /// is present to correct it.
    async fn rcpt_to(
        &self,
        (peer, user): (&Peer, &User),
        from: &EnvelopeAddress,
        to: &[EnvelopeAddress],
        size: u64,
    ) -> Result<Vec<Recipient>, Unsent> {
        let most = self.directory.integer(key::SMTP_MAX_RECIPIENTS);
        if to.len() as u64 > most {
            return Err(Unsent::TooMany(most as usize));
        }
        let (mut taken, mut refused) = (Vec::new(), Vec::new());
        for one in to {
            let parameters = RcptParameters::parse(&words(one)?).map_err(|why| unsent(&why))?;
            let Some(path) = Address::parse(&one.address) else {
                refused.push((one.address.clone(), text(&Reply::BadRecipient.into())));
                continue;
            };
            let rcpt = RcptTo { path, bare_postmaster: false, parameters };
            let asks = (peer.address, Sender::User(user.account));
            match self.recipient(Mode::Submission, asks, rcpt, size).await {
                Ok(recipient) => taken.push(recipient),
                Err(reply) if reply.code() < 500 => return Err(unsent(&reply.into())),
                Err(reply) => {
                    let (sender, recipients) = (from.address.clone(), vec![one.address.clone()]);
                    let not = NotTaken { sender, recipients, reply };
                    self.note_not_taken(peer.address, Some(user), not);
                    refused.push((one.address.clone(), text(&reply.into())));
                }
            }
        }
        if refused.is_empty() { Ok(taken) } else { Err(Unsent::Recipients(refused)) }
    }

    /// Stores the submission in its owner's store, with all destinations as spool recipients.
    pub(super) async fn hold(
        &self,
        (stores, handed): (&Stores, &mut Handed),
        (id, deed): (DeliveryId, Option<(MailboxId, Deed)>),
        (envelope, recipients): (Envelope, Vec<RelayRecipient>),
        message: Vec<u8>,
    ) -> Reply {
        let (holding, message) = (Box::new(handed.holding.clone()), Message(message.into()));
        let deed = deed.and_then(|deed| serde_json::to_string(&deed).ok()).unwrap_or_default();
        let store = self.stores.store_of(holding.owner);
        let change = SubmissionChange::Add { id, holding, deed, envelope, recipients, message };
        match stores.request_in(store, Request::ChangeSubmission(change)).await {
            Ok(Response::Submissions(mut taken)) => {
                handed.taken = taken.pop();
                Reply::Accepted
            }
            Ok(Response::Refused(Refusal::OverQuota(_))) => Reply::TooManyHeld,
            Ok(Response::Refused(Refusal::Limit(_))) => Reply::TooManyRecipients,
            Ok(other) => {
                tracing::error!(target: "error", ?other, "the store refused a message");
                Reply::StoreUnavailable
            }
            Err(error) => unavailable(&error),
        }
    }
}

/// Formats the parameters as they would appear in an SMTP command.
fn words(address: &EnvelopeAddress) -> Result<String, Unsent> {
    let word = |(name, value): &(String, Option<String>)| {
        if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
            return Err(unsent(&Reply::UnknownParameter.into()));
        }
        Ok(format!("{name}={} ", encode_xtext(value.as_deref().unwrap_or_default())))
    };
    address.parameters.iter().map(word).collect()
}

/// Normalises a message as if it had been received over SMTP. The Date field is replaced if
/// `date_override` is set and the message is not signed.
fn as_data(message: &[u8], largest: u64, dated: Option<Timestamp>) -> Result<Vec<u8>, Flaw> {
    let mut reader = ChunkReader::new(largest);
    reader.expect(message.len() as u64);
    reader.feed(message);
    let message = reader.finish()?;
    let header = Header::of(&message);
    let Some(at) = dated.filter(|_| header.all("DKIM-Signature").next().is_none()) else {
        return Ok(message);
    };
    let mut anew = format!("Date: {}\r\n", date_time(at)).into_bytes();
    for line in header.lines() {
        match line {
            Ok(field) if field.is("Date") => {}
            Ok(field) => anew.extend_from_slice(field.raw),
            Err(line) => anew.extend_from_slice(line),
        }
    }
    anew.extend_from_slice(b"\r\n");
    anew.extend_from_slice(message.get(header.bytes().len()..).unwrap_or_default());
    Ok(anew)
}

fn text(refused: &Refused) -> String {
    let word = refused.word.as_ref().map(|word| format!(": {word}")).unwrap_or_default();
    format!("{}{word}", refused.reply.parts().2)
}

fn unsent(refused: &Refused) -> Unsent {
    use Reply::*;
    let kind = match refused.reply {
        BadSender | SenderNotYours => Unsent::Sender,
        FromNotYours => Unsent::From,
        UnknownParameter => Unsent::Parameter,
        NulInMessage | HeaderTooLarge | BadHeader | DoubleField | Loop => Unsent::Malformed,
        TooManyOutside | TooManyHeld => Unsent::Limit,
        TooManyRecipients => Unsent::Forbidden,
        other if other.code() < 500 => Unsent::NotNow,
        _ => Unsent::Forbidden,
    };
    kind(text(refused))
}
