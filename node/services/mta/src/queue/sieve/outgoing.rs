//! Sends the messages that scripts generate: redirects, automatic replies and error notifications.

use posthouse_directory::{AccountId, DeliveryTarget, SenderIdentity};
use posthouse_filter::rules::{active_script, external_count, user_scripts};
use posthouse_mime::Header;
use posthouse_store::{
    CallError, Envelope, FolderDelivery, FolderUse, Message, NOTIFY_FAILURE, NewDelivery, Refusal,
    RelayRecipient,
    directive::{MailOrigin, MailOriginKind},
};

use super::IncomingMessage;
use crate::{
    legal_hold::preserve,
    mail_flow::{permitted_recipients, screened},
    message::{Instruction, LOOP_FIELD, Notification, strip_delivery_fields},
    notices::{Catalogue, Text},
    queue::{QueueContext, delivery_id::derive_id},
};

const DAY: u64 = 24 * 3_600_000;

pub(super) fn recipient(address: &str) -> RelayRecipient {
    RelayRecipient::new(address.to_owned(), None, NOTIFY_FAILURE)
}

impl QueueContext {
    /// Returns the recipients of a redirect that the restrictions on the owner's mail leave. An
    /// administrator's script may reach a group to which the owner cannot write.
    pub(super) fn redirect_recipients(
        &self,
        incoming: &IncomingMessage<'_>,
        to: &str,
        is_own_script: bool,
    ) -> Vec<RelayRecipient> {
        let (owner, recipient) = (AccountId(incoming.mailbox.0), recipient(to));
        if is_own_script {
            let sender = SenderIdentity::User(owner);
            return permitted_recipients(&self.directory, sender, recipient).unwrap_or_default();
        }
        Vec::from_iter((!self.is_restricted(incoming, to)).then_some(recipient))
    }

    /// Returns whether the owner's restriction to the own domain excludes this address.
    pub(super) fn is_restricted(&self, incoming: &IncomingMessage<'_>, to: &str) -> bool {
        let mut target = vec![DeliveryTarget::Remote(to.to_owned())];
        let limited =
            self.directory.apply_mail_limits(Some(AccountId(incoming.mailbox.0)), &mut target);
        !limited.is_ok_and(|limited| !limited.any())
    }

    /// Returns whether a redirect is allowed. Loops are refused, as are external redirects by a
    /// user who has reached the forwarding limit.
    pub(super) async fn may_forward(
        &self,
        incoming: &IncomingMessage<'_>,
        primary: &str,
        to: &str,
    ) -> bool {
        let header = Header::parse(&incoming.message.0);
        let is_own_loop = |field| header.text(&field).trim().eq_ignore_ascii_case(primary);
        if header.all(LOOP_FIELD).any(is_own_loop) {
            return false;
        }
        let delivery = incoming.derive_id(&format!("forward {to}"));
        let (owner, count) = (AccountId(incoming.mailbox.0), external_count(&self.directory, to));
        count == 0 || self.outbound_limiter.may_forward(owner, delivery, count).await
    }

    /// Returns whether an automatic reply is within the owner's limit. Without one, a system that
    /// answers each reply from a new address would loop.
    pub(super) async fn may_reply(&self, incoming: &IncomingMessage<'_>, to: &str) -> bool {
        let delivery = incoming.derive_id(&format!("reply {to}"));
        let (owner, count) = (AccountId(incoming.mailbox.0), external_count(&self.directory, to));
        count == 0 || self.outbound_limiter.may_reply(owner, delivery, count).await
    }

    /// Redirects the message with the script's owner as the envelope sender, so that bounces go to
    /// the owner. A mailbox forwards an original once to each address, by whatever paths it arrives.
    /// Returns `false` for a copy from another mailbox that this one has already forwarded.
    pub(super) async fn redirect(
        &self,
        incoming: &IncomingMessage<'_>,
        primary: &str,
        to: &str,
        recipients: Vec<RelayRecipient>,
    ) -> Result<bool, String> {
        let mut envelope = incoming.entry.envelope.clone();
        if !envelope.sender.is_empty() {
            primary.clone_into(&mut envelope.sender);
        }
        envelope.utf8 |= !to.is_ascii();
        let original = Instruction::Original(incoming.delivery);
        let is_forwarded_copy = original.is_in(&Header::parse(&incoming.message.0));
        let mark = if is_forwarded_copy { String::new() } else { original.line() };
        let head =
            format!("Return-Path: <{}>\r\n{LOOP_FIELD}: {primary}\r\n{mark}", envelope.sender);
        let message = [head.as_bytes(), strip_delivery_fields(&incoming.message.0)].concat();
        let via = Some(primary.to_owned());
        let origin =
            MailOrigin { kind: MailOriginKind::Forward, author: Some(incoming.mailbox), via };
        let action = format!("forward {to}");
        let is_new =
            self.enqueue(incoming, (&action, origin), envelope, recipients, message).await?;
        Ok(is_new || !is_forwarded_copy)
    }

    pub(super) async fn send_vacation_reply(
        &self,
        incoming: &IncomingMessage<'_>,
        to: &str,
        message: &[u8],
    ) -> Result<(), String> {
        let envelope = Envelope {
            sender: String::new(),
            envelope_id: None,
            return_full: false,
            eight_bit: !message.is_ascii(),
            utf8: !to.is_ascii(),
        };
        let head = format!("Return-Path: <>\r\n{}", Instruction::FromDevice.line());
        let message = [head.as_bytes(), message].concat();
        let author = Some(incoming.mailbox);
        let origin = MailOrigin { kind: MailOriginKind::AutomaticReply, author, via: None };
        self.enqueue(
            incoming,
            (&format!("answer {to}"), origin),
            envelope,
            vec![recipient(to)],
            message,
        )
        .await
        .map(drop)
    }

    /// Returns `false` if the action has already queued its message.
    pub(super) async fn enqueue(
        &self,
        incoming: &IncomingMessage<'_>,
        (action, origin): (&str, MailOrigin),
        envelope: Envelope,
        recipients: Vec<RelayRecipient>,
        message: Vec<u8>,
    ) -> Result<bool, String> {
        let (delivery, message) = (incoming.derive_id(action), Message(message.into()));
        let owner = (vec![incoming.mailbox], FolderUse::Sent);
        let kept = preserve(&self.stores, &self.directory, owner, &message).await;
        kept.map_err(|error| error.to_string())?;
        let relay = screened(&self.directory, origin, recipients);
        let store = self.stores.in_store(incoming.store);
        let spooled = store.spool_batches(delivery, envelope, relay, message).await;
        spooled.map(|entry| entry.is_some()).map_err(|error| error.to_string())
    }

    /// Stores the copy of an automatic reply. Returns `false` if the mailbox is full.
    pub(super) async fn file_reply(
        &self,
        incoming: &IncomingMessage<'_>,
        placement: FolderDelivery,
        message: Vec<u8>,
    ) -> Result<bool, String> {
        let new = NewDelivery {
            delivery: incoming.derive_id("file reply"),
            envelope: Envelope { sender: String::new(), ..incoming.entry.envelope.clone() },
            local: vec![placement],
            relay: Vec::new(),
            message: Message(message.into()),
        };
        match self.stores.without_archiving().in_store(incoming.store).deliver_to(new).await {
            Ok(()) => Ok(true),
            Err(CallError::Refused(Refusal::OverQuota(_))) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Notifies the owner that a script or some of its actions failed. `summary` introduces the
    /// errors. The owner is notified once a day, and again after changing the script.
    pub(super) async fn notify_script_errors(
        &self,
        incoming: &IncomingMessage<'_>,
        primary: &str,
        summary: Text,
        errors: &[String],
    ) {
        tracing::info!(target: "warning", user = primary, error = errors.join("; "), "the user's Sieve script failed");
        let now = self.env.clock.now();
        let texts =
            Catalogue::for_account(&self.directory, &self.stores, AccountId(incoming.mailbox.0))
                .await;
        let (summary, advice) = (texts.get(summary), texts.get(Text::RulesAdvice));
        let text = format!("{summary}\n\n    {}\n\n{advice}", errors.join("\n    "));
        let scripts = user_scripts(self.documents(AccountId(incoming.mailbox.0))).await;
        let script = active_script(&scripts.unwrap_or_default()).cloned().unwrap_or_default().text;
        let message = Notification {
            host: &self.host,
            id: self.env.random.u128(),
            at: now,
            from: primary,
            to: primary,
            subject: texts.get(Text::RulesSubject),
            text: &text,
        }
        .build();
        let envelope = Envelope { sender: String::new(), ..incoming.entry.envelope.clone() };
        let new = NewDelivery {
            delivery: derive_id(&format!("{} rules {} {script}", incoming.mailbox.0, now.0 / DAY)),
            envelope,
            local: vec![incoming.recipient()],
            relay: Vec::new(),
            message: Message(message.into()),
        };
        if let Err(error) = self.stores.by_recipient().deliver_once(new).await {
            tracing::debug!(target: "debug", %error, "cannot notify the user of a Sieve error");
        }
    }
}
