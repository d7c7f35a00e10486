//! The step of the pipeline that turns an accepted message into the form in which it is stored.

use posthouse_directory::AccountId;
use posthouse_smtp_proto::{Rejection, Reply};

use super::{Mta, mail::InboundMail};
use crate::{
    message::{
        Instruction, ReceivedField,
        attached::{may_have_attached_message, strip_attached_bcc},
        has_long_line, log_id, with_trace, wrap_long_lines,
    },
    transaction::Peer,
};

impl Mta {
    /// Adds the trace fields and, for a submission, checks and completes the header (RFC 6409 §8)
    /// and adds the disclaimer.
    pub(super) async fn transform(&self, mail: &mut InboundMail<'_>) -> Result<Vec<u8>, Rejection> {
        if let Some(collected) = mail.collected {
            return self.trace_collected(mail, collected.origin);
        }
        if mail.user.is_none() && !mail.external.is_empty() && self.may_relay(mail.peer.address) {
            mail.transaction.message =
                Instruction::FromDevice.prepend_to(&mail.transaction.message);
        }
        let InboundMail { peer, user, ref transaction, .. } = *mail;
        let id = log_id(mail.delivery);
        let delivered_to = mail.plan.delivered_to.as_deref();
        let at = mail.submission.as_ref().and_then(|submission| submission.date_override);
        let at = at.unwrap_or_else(|| self.env.clock.now());
        let sender = transaction.sender().map(ToString::to_string);
        let recipient = match transaction.recipients.as_slice() {
            [only] => Some(only.address.to_string()),
            _ => None,
        };
        let trace = ReceivedField {
            helo: peer.helo.clone(),
            address: (user.is_none() && !self.is_hidden_client(peer.address))
                .then_some(peer.address),
            host: self.host.clone(),
            protocol: protocol_name(transaction.mail.parameters.utf8, peer, user.is_some()),
            tls: peer.tls.clone(),
            id: id.clone(),
            recipient,
            at,
        };
        let envelope_sender = sender.unwrap_or_default();
        let Some(user) = user else {
            if self.is_forwarding_loop(transaction) {
                return Err(Reply::Loop.into());
            }
            return Ok(with_trace(&envelope_sender, delivered_to, &trace, &transaction.message));
        };
        let mut message = self.complete_for_user(mail, user, at)?;
        if may_have_attached_message(&message) {
            let strip = move || strip_attached_bcc(&message).unwrap_or(message);
            message = self.env.blocking(strip).await.map_err(|_| Reply::StoreUnavailable)?;
        }
        if has_long_line(&message) {
            let shortened = self.env.blocking(move || wrap_long_lines(message)).await;
            message = shortened.map_err(|_| Reply::StoreUnavailable)?;
        }
        (message, mail.disclaimer) = self.add_disclaimer(mail, user.account, message).await?;
        Ok(with_trace(&envelope_sender, delivered_to, &trace, &message))
    }

    /// Returns a reply detail that names an address the user may not send from and suggests what an
    /// administrator can do.
    pub fn explain_unowned_address(&self, user: AccountId, address: &str) -> String {
        let is_free = || {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.and_then(|host| self.directory.domain_by_name(host)).is_some()
                && self.directory.accounts_by_address(address).is_empty()
        };
        match self.directory.group_to_send_as(user, address) {
            Some(group) => format!(
                "{address}; an administrator can allow the members of the group {group} to send \
                 as this address"
            ),
            None if is_free() => {
                format!("{address}; an administrator can add this address to your account")
            }
            None => address.to_owned(),
        }
    }
}

fn protocol_name(utf8: bool, peer: &Peer, authenticated: bool) -> &'static str {
    match (utf8, peer.extended, peer.tls.is_some(), authenticated) {
        (false, false, ..) => "SMTP",
        (false, true, false, false) => "ESMTP",
        (false, true, true, false) => "ESMTPS",
        (false, true, false, true) => "ESMTPA",
        (false, true, true, true) => "ESMTPSA",
        (true, _, false, false) => "UTF8SMTP",
        (true, _, true, false) => "UTF8SMTPS",
        (true, _, false, true) => "UTF8SMTPA",
        (true, _, true, true) => "UTF8SMTPSA",
    }
}
