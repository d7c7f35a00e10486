//! Submission through protocols other than SMTP. Messages undergo the same checks as SMTP
//! submissions, and can be held for all their recipients alike.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use posthouse_auth::{LoginOrigin, Service};
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Domain, key};
use posthouse_filter::rules::sending_lock::is_locked;
use posthouse_mime::Header;
use posthouse_smtp_proto::{
    Address, ChunkReader, DataError, MailFrom, MailParameters, RcptParameters, RcptTo, Rejection,
    Reply, encode_xtext,
};
use posthouse_store::{
    CallError, EnvelopeAddress, MailboxId, Refusal, Stores, Submission, SubmissionChange,
    SubmissionError, SubmissionRequest, SubmissionService,
};

use super::{
    Mta,
    mail::{InboundMail, SubmissionState},
    recipient::store_error_reply,
    restrictions::SenderKind,
};
use crate::{
    message::date_time,
    queue::UnsentReason,
    tracking::TrackingEvent,
    transaction::{AuthenticatedUser, Channel, EarlyRejection, Peer, Recipient, Transaction},
};

/// A message that is held for longer than this many milliseconds gets its release time as its Date.
const REDATE_THRESHOLD_MS: u64 = 60_000;

impl SubmissionService for Mta {
    fn submit(
        &self,
        request: SubmissionRequest,
    ) -> BoxFuture<'_, Result<Submission, SubmissionError>> {
        Box::pin(self.submit_message(request))
    }

    fn record_cancellation(&self, submission: &Submission) {
        let reason = "its sender has called it back";
        self.record(TrackingEvent::cancelled(submission, self.env.clock.now(), reason));
    }

    fn report_cancellation_by<'a>(
        &'a self,
        submission: &'a Submission,
        user: MailboxId,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let user = AccountId(user.0);
            let address = self.directory.addresses_of(user).into_iter().next();
            let name = address.unwrap_or_else(|| user.0.to_string());
            let text = format!("scheduled message cancelled by {name}");
            self.report_cancelled(submission, &text, UnsentReason::CancelledBy(user)).await;
        })
    }
}

impl Mta {
    /// Returns the view of an authenticated account that a mail transaction needs.
    pub fn session_user(&self, account: &Account, acting: Option<AccountId>) -> AuthenticatedUser {
        // If the limits are unreadable, `apply_restrictions` defers the recipients.
        let max_message_size = self.directory.outgoing_size_limit(account).unwrap_or_default();
        let own = |domain: &Arc<Domain>| domain.id == account.domain;
        let default_domain = self.directory.domains().into_iter().find(own);
        let default_domain = default_domain.map(|domain| domain.name.clone()).unwrap_or_default();
        AuthenticatedUser {
            account: account.id,
            acting,
            name: account.name.clone(),
            max_message_size,
            default_domain,
        }
    }

    async fn submit_message(
        &self,
        request: SubmissionRequest,
    ) -> Result<Submission, SubmissionError> {
        let SubmissionRequest { options, delegate, client, from, to, message, sent_copy_mailbox } =
            request;
        let account = self.directory.account(AccountId(options.owner.0));
        let account = account.ok_or_else(|| {
            SubmissionError::Forbidden(rejection_text(&Reply::AccountDisabled.into()))
        })?;
        if !self.auth.is_allowed(account.id, &LoginOrigin::new(Service::Submission, client)) {
            tracing::info!(target: "security", user = ?account.name, from = %client, "submission denied by an access rule");
            let reason = "an access rule does not allow you to send mail from this network";
            return Err(SubmissionError::Forbidden(reason.to_owned()));
        }
        // A locked account may not schedule a message. The message would be cancelled at its
        // release time, after the user was told that it would be sent.
        if options.hold_until.is_some() && is_locked(&self.directory, account.id) {
            return Err(to_submit_error(&Reply::SendingLocked.into()));
        }
        let user = self.session_user(&account, delegate.map(|person| AccountId(person.0)));
        let peer =
            Peer { address: client, local: None, helo: String::new(), extended: true, tls: None };
        let mut mail = self.mail_from(&user, &from)?;
        let all = self.directory.integer(key::MESSAGE_SIZE_LIMIT);
        let max_size = user.max_message_size.map_or(all, |own| own.min(all));
        let now = self.env.clock.now();
        let date_override =
            options.hold_until.filter(|until| until.0 > now.0 + REDATE_THRESHOLD_MS);
        let read =
            self.env.blocking(move || normalise_message(&message, max_size, date_override)).await;
        let message = read.map_err(SubmissionError::Unavailable)?.map_err(|error| match error {
            DataError::TooLarge => SubmissionError::TooLarge(max_size),
            other => to_submit_error(&Reply::from(other).into()),
        })?;
        if Header::parse(&message).hops() as u64 > self.directory.integer(key::SMTP_MAX_HOPS) {
            return Err(to_submit_error(&Reply::Loop.into()));
        }
        let recipients = self.rcpt_to((&peer, &user), &from, &to, message.len() as u64).await?;
        let mut addresses = recipients.iter().map(|one| &one.address);
        mail.parameters.utf8 |= addresses.any(Address::needs_utf8);
        let transaction = Transaction { mail, recipients, message };
        let mut submission =
            SubmissionState { options, filed_in: sent_copy_mailbox, date_override, stored: None };
        let mail = InboundMail::new(&peer, Some(&user), transaction, Some(&mut submission));
        self.process(mail).await.map_err(|rejection| to_submit_error(&rejection))?;
        submission.stored.ok_or_else(|| to_submit_error(&Reply::StoreUnavailable.into()))
    }

    fn mail_from(
        &self,
        user: &AuthenticatedUser,
        from: &EnvelopeAddress,
    ) -> Result<MailFrom, SubmissionError> {
        let mut parameters = MailParameters::parse(&format_parameters(from)?)
            .map_err(|reason| to_submit_error(&reason))?;
        if from.address.is_empty() {
            return Ok(MailFrom { path: None, parameters });
        }
        let path = Address::parse(&from.address)
            .ok_or_else(|| to_submit_error(&Reply::BadSender.into()))?;
        let address = path.address.to_string();
        if !self.may_send_from(user.account, &address) {
            let detail = self.explain_unowned_address(user.account, &address);
            return Err(to_submit_error(&Rejection::new(Reply::SenderNotOwned, detail)));
        }
        parameters.utf8 |= path.address.needs_utf8();
        Ok(MailFrom { path: Some(path), parameters })
    }

    /// Resolves all recipients. A single invalid recipient fails the submission, because the user
    /// is present to correct it.
    async fn rcpt_to(
        &self,
        (peer, user): (&Peer, &AuthenticatedUser),
        from: &EnvelopeAddress,
        to: &[EnvelopeAddress],
        size: u64,
    ) -> Result<Vec<Recipient>, SubmissionError> {
        let max_recipients = self.directory.integer(key::SMTP_MAX_RECIPIENTS);
        if to.len() as u64 > max_recipients {
            return Err(SubmissionError::TooManyRecipients(max_recipients as usize));
        }
        let (mut accepted, mut refused) = (Vec::new(), Vec::new());
        for one in to {
            let parameters = RcptParameters::parse(&format_parameters(one)?)
                .map_err(|reason| to_submit_error(&reason))?;
            let Some(path) = Address::parse(&one.address) else {
                refused.push((one.address.clone(), rejection_text(&Reply::BadRecipient.into())));
                continue;
            };
            let rcpt = RcptTo { path, bare_postmaster: false, parameters };
            let client = (peer.address, SenderKind::User(user.account));
            match self.check_recipient(Channel::Submission, client, rcpt, size).await {
                Ok(recipient) => accepted.push(recipient),
                Err(reply) if reply.code() < 500 => return Err(to_submit_error(&reply.into())),
                Err(reply) => {
                    let (sender, recipients) = (from.address.clone(), vec![one.address.clone()]);
                    let rejection = EarlyRejection { sender, recipients, reply };
                    self.track_rejection(peer.address, Some(user), rejection);
                    refused.push((one.address.clone(), rejection_text(&reply.into())));
                }
            }
        }
        if refused.is_empty() { Ok(accepted) } else { Err(SubmissionError::Recipients(refused)) }
    }

    /// Stores the submission in its owner's store, with all destinations as spool recipients.
    pub(super) async fn store_submission(
        &self,
        stores: &Stores,
        submission: &mut SubmissionState,
        change: SubmissionChange,
    ) -> Reply {
        let store = self.stores.store_of(submission.options.owner);
        match stores.in_store(store).change_submission(change).await {
            Ok(stored) => {
                submission.stored = Some(stored);
                Reply::Accepted
            }
            Err(CallError::Refused(Refusal::OverQuota(_))) => Reply::TooManyHeld,
            Err(CallError::Refused(Refusal::Limit(_))) => Reply::TooManyRecipients,
            Err(error) => store_error_reply(&error),
        }
    }
}

/// Formats the parameters as they would appear in an SMTP command.
fn format_parameters(address: &EnvelopeAddress) -> Result<String, SubmissionError> {
    let format_one = |(name, value): &(String, Option<String>)| {
        if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
            return Err(to_submit_error(&Reply::UnknownParameter.into()));
        }
        Ok(format!("{name}={} ", encode_xtext(value.as_deref().unwrap_or_default())))
    };
    address.parameters.iter().map(format_one).collect()
}

/// Normalises a message as if it had been received over SMTP. The Date field is replaced if
/// `date_override` is set and the message is not signed.
fn normalise_message(
    message: &[u8],
    max_size: u64,
    date_override: Option<Timestamp>,
) -> Result<Vec<u8>, DataError> {
    let mut reader = ChunkReader::new(max_size);
    reader.expect(message.len() as u64);
    reader.feed(message);
    let message = reader.finish()?;
    let header = Header::parse(&message);
    let Some(at) = date_override.filter(|_| header.all("DKIM-Signature").next().is_none()) else {
        return Ok(message);
    };
    let mut redated = format!("Date: {}\r\n", date_time(at)).into_bytes();
    for line in header.lines() {
        match line {
            Ok(field) if field.is("Date") => {}
            Ok(field) => redated.extend_from_slice(field.raw),
            Err(line) => redated.extend_from_slice(line),
        }
    }
    redated.extend_from_slice(b"\r\n");
    redated.extend_from_slice(message.get(header.bytes().len()..).unwrap_or_default());
    Ok(redated)
}

fn rejection_text(refused: &Rejection) -> String {
    let detail = refused.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
    format!("{}{detail}", refused.reply.parts().2)
}

fn to_submit_error(refused: &Rejection) -> SubmissionError {
    use Reply::*;
    let kind = match refused.reply {
        BadSender | SenderNotOwned => SubmissionError::Sender,
        FromNotOwned => SubmissionError::From,
        UnknownParameter => SubmissionError::Parameter,
        NulInMessage | HeaderTooLarge | BadHeader | DuplicateField | Loop => {
            SubmissionError::Malformed
        }
        OutboundLimitExceeded | TooManyHeld => SubmissionError::Limit,
        TooManyRecipients | RecoverableItemsFull => SubmissionError::Forbidden,
        other if other.code() < 500 => SubmissionError::Unavailable,
        _ => SubmissionError::Forbidden,
    };
    kind(rejection_text(refused))
}
