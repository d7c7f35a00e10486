//! Accepts mail that was collected from a provider's mailbox. The provider has already accepted
//! it, so it is never bounced. It is external mail, wherever the provider's server is.

use std::net::{IpAddr, Ipv4Addr};

use posthouse_cluster::GroupId;
use posthouse_directory::key;
use posthouse_mime::Header;
use posthouse_smtp_proto::{Address, ChunkReader, MailFrom, MailParameters, Rejection, Reply};
use posthouse_store::DeliveryId;

use super::{
    Accepted, Mta, filter::received, mail::InboundMail, networks::is_internal,
    restrictions::SenderKind,
};
use crate::{
    message::{MAX_HEADER, ReceivedField, log_id, with_trace},
    transaction::{Peer, Recipient, Transaction},
};

/// Maximum number of Received fields that are searched for the sending server.
const MAX_PROVIDER_HOPS: usize = 20;

/// The identity and origin of a collected message.
#[derive(Clone, Copy, Debug)]
pub struct CollectedMessage<'a> {
    /// The delivery id. The stores ignore a second message with the same id.
    pub id: u128,
    /// The provider's server, and the user name there.
    pub host: &'a str,
    pub user: &'a str,
    pub protocol: &'static str,
    /// The position of the sending server among the public addresses in the Received fields, or 0
    /// if the sender is not to be checked.
    pub sender_hop: u8,
}

impl CollectedMessage<'_> {
    /// Returns the IP address and HELO name of the server that sent the message to the provider.
    pub(super) fn original_client(&self, message: &[u8]) -> Option<(IpAddr, String)> {
        let (header, mut to_skip) = (Header::parse(message), self.sender_hop.checked_sub(1)?);
        for field in header.all("Received").take(MAX_PROVIDER_HOPS) {
            let text = header.text(&field);
            let lower = text.to_ascii_lowercase();
            // The client chooses the HELO name, so only the words after `by` are trusted.
            let after_by = lower.split_ascii_whitespace().skip(2).skip_while(|word| *word != "by");
            let protocol = after_by.skip_while(|word| *word != "with").nth(1).unwrap_or_default();
            if !lower.trim_start().starts_with("from") || protocol.starts_with("lmtp") {
                continue;
            }
            // The search ends at a field that cannot be parsed, because the sender may have written
            // the ones below it.
            let (address, helo) = received::parse_client(&text)?;
            if is_internal(address) {
                continue;
            }
            if to_skip == 0 {
                // The address of a customer who authenticated at the provider would fail SPF.
                let is_submission = protocol.ends_with("smtpa") || protocol.ends_with("smtpsa");
                return (!is_submission).then_some((address, helo));
            }
            to_skip -= 1;
        }
        None
    }

    pub(super) fn tracking_detail(&self) -> String {
        format!("collected by {} from {} at {}", self.protocol, self.user, self.host)
    }
}

/// Removes the provider's Return-Path field, which is written again on delivery, and returns the
/// envelope sender from it.
fn take_sender(message: &mut Vec<u8>) -> MailFrom {
    let header = Header::parse(message);
    let (mut offset, mut found) = (0, None);
    for line in header.lines() {
        match line {
            Ok(field) if field.is("Return-Path") => {
                found = Some((offset..offset + field.raw.len(), header.text(&field)));
                break;
            }
            Ok(field) => offset += field.raw.len(),
            Err(line) => offset += line.len(),
        }
    }
    let path = found.and_then(|(range, text)| {
        message.drain(range);
        Address::parse(text.trim().trim_matches(['<', '>']))
    });
    let utf8 = path.as_ref().is_some_and(|path| path.address.needs_utf8());
    MailFrom { path, parameters: MailParameters { utf8, ..MailParameters::default() } }
}

impl Mta {
    /// Resolves a recipient of collected mail. An external address is accepted only if an
    /// administrator has configured it. The other server of a split domain is not consulted,
    /// because it is usually the provider.
    pub fn resolve_collected(
        &self,
        address: &str,
        is_configured: bool,
    ) -> Result<Recipient, Reply> {
        let address = Address::parse(address).ok_or(Reply::BadRecipient)?.address;
        let targets = self.targets(is_configured, &address)?;
        // NOTIFY=NEVER suppresses all DSNs to the sender, which would be backscatter.
        let mut recipient =
            Recipient { address, original: None, notify: 0, targets, excluded: Vec::new() };
        self.restrict_recipient(SenderKind::Unauthenticated, &mut recipient)?;
        Ok(recipient)
    }

    /// Passes a collected message through the inbound pipeline. What the filter would reject is
    /// held in the quarantine. After an error, the caller must leave the message at the provider.
    pub async fn accept_collected(
        &self,
        collected: &CollectedMessage<'_>,
        recipients: Vec<Recipient>,
        message: &[u8],
    ) -> Result<Accepted, Rejection> {
        let mut reader = ChunkReader::new(self.directory.integer(key::MESSAGE_SIZE_LIMIT));
        reader.expect(message.len() as u64);
        reader.feed(message);
        let mut message = reader.finish().map_err(Reply::from)?;
        let header = Header::parse(&message);
        if header.bytes().len() > MAX_HEADER {
            return Err(Reply::HeaderTooLarge.into());
        }
        if header.hops() as u64 > self.directory.integer(key::SMTP_MAX_HOPS) {
            return Err(Reply::Loop.into());
        }
        // A message can wait for space at the provider indefinitely, but it expires in the queue.
        if let [only] = recipients.as_slice() {
            self.check_sole_mailbox(&only.targets, message.len() as u64).await?;
        }
        let mut mail = take_sender(&mut message);
        mail.parameters.utf8 |= recipients.iter().any(|to| to.address.needs_utf8());
        // There is no SMTP client, so no network setting may apply.
        let (address, helo) = (Ipv4Addr::UNSPECIFIED.into(), collected.host.to_owned());
        let peer = Peer { address, local: None, helo, extended: true, tls: None };
        let mut mail =
            InboundMail::new(&peer, None, Transaction { mail, recipients, message }, None);
        mail.collected = Some(collected);
        self.process(mail).await
    }

    /// Gives collected mail its delivery id and a store that does not depend on this node. Each
    /// store deduplicates only its own spool, so a repetition must reach the same store.
    pub(super) fn pin_collected(&self, mail: &mut InboundMail<'_>) {
        let Some(collected) = mail.collected else { return };
        mail.delivery = DeliveryId(collected.id);
        mail.plan.is_spooled_once = true;
        let of_recipient =
            mail.plan.local.keys().next().map(|mailbox| self.stores.store_of(*mailbox));
        let active = self.directory.stores().into_iter().filter(|store| !store.retired);
        mail.plan.pinned_store = of_recipient.or(active.map(|store| store.id.0).min().map(GroupId));
    }

    /// Adds the trace fields to collected mail.
    pub(super) fn trace_collected(
        &self,
        mail: &InboundMail<'_>,
        collected: &CollectedMessage<'_>,
    ) -> Result<Vec<u8>, Rejection> {
        if self.is_forwarding_loop(&mail.transaction) {
            return Err(Reply::Loop.into());
        }
        let trace = ReceivedField {
            helo: String::new(),
            address: None,
            host: self.host.clone(),
            protocol: collected.protocol,
            tls: None,
            id: log_id(mail.delivery),
            recipient: None,
            at: self.env.clock.now(),
        };
        let sender = mail.transaction.sender().map(ToString::to_string).unwrap_or_default();
        Ok(with_trace(
            &sender,
            mail.plan.delivered_to.as_deref(),
            &trace,
            &mail.transaction.message,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(sender_hop: u8, fields: &[&str]) -> Option<String> {
        let header: String = fields.iter().map(|field| format!("Received: {field}\r\n")).collect();
        let collected =
            CollectedMessage { id: 0, host: "", user: "", protocol: "POP3", sender_hop };
        collected.original_client(header.as_bytes()).map(|(address, _)| address.to_string())
    }

    #[test]
    fn sender_checks_apply_to_the_hop_before_the_provider() {
        let sender =
            "from mx.far.test (mx.far.test [192.0.2.1]) by mx.provider.test with ESMTPS id 1";
        let forged = "from good.test ([192.0.2.99]) by mx.far.test with ESMTP";
        let lmtp = "from mx.provider.test ([198.51.100.1]) by store.provider.test with LMTP";
        let private = "from localhost ([127.0.0.1]) by mx.provider.test with ESMTP";
        let public = "from mx.provider.test ([198.51.100.1]) by store.provider.test with ESMTP";
        let found = Some("192.0.2.1".to_owned());
        assert_eq!(client(1, &["by store with HTTP", lmtp, private, sender, forged]), found);
        assert_eq!(client(2, &[public, sender, forged]), found);
        assert_eq!(client(0, &[sender]), None);
        assert_eq!(client(1, &["from unknown (192.0.2.1) by mx with SMTP", forged]), None);
        assert_eq!(client(1, &[&sender.replace("ESMTPS", "ESMTPSA"), forged]), None);
    }

    #[test]
    fn envelope_sender_is_taken_from_the_first_return_path() {
        let mut message = b"A: 1\r\nReturn-Path:\r\n <eve@far.test>\r\nB: 2\r\n\r\nx".to_vec();
        assert_eq!(take_sender(&mut message).path.unwrap().address.to_string(), "eve@far.test");
        assert_eq!(message, b"A: 1\r\nB: 2\r\n\r\nx");
        assert_eq!(take_sender(&mut message).path, None);
    }
}
