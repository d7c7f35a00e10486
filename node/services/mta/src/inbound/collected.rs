//! Accepts mail that was collected from a provider's mailbox. The provider has already accepted
//! it, so it is never bounced. It is external mail, wherever the provider's server is.

mod provider_trace;

use std::{
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{AccountId, Directory, Feature, key};
use posthouse_mime::Header;
use posthouse_smtp_proto::{Address, ChunkReader, MailFrom, MailParameters, Rejection, Reply};
use posthouse_store::{DeliveryId, Message};

use self::provider_trace::{Arrival, arrival};
use super::{Accepted, Mta, mail::InboundMail, restrictions::SenderKind};
use crate::{
    message::{Instruction, MAX_HEADER, ReceivedField, log_id, with_trace},
    transaction::{Peer, Recipient, Transaction},
};

/// The identity and origin of a collected message.
#[derive(Clone, Copy, Debug, Default)]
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
    /// The provider's mailbox receives the mail of whole domains.
    pub is_catch_all: bool,
    /// The provider received the message more than [`Self::MAX_AGE`] ago.
    pub is_old: bool,
    /// When the provider received the message, in seconds since the Unix epoch.
    pub received: Option<u64>,
    /// The addresses under which local users have received the message at the provider.
    pub provider_addresses: &'a [(AccountId, String)],
}

/// A collected message, with what acceptance has found out about it.
#[derive(Clone, Copy)]
pub(super) struct CollectedMail<'a> {
    pub(super) origin: &'a CollectedMessage<'a>,
    /// The provider has recorded the envelope sender, which may be the null sender.
    pub(super) has_return_path: bool,
    had_nul: bool,
}

impl CollectedMessage<'_> {
    /// What message tracking says about old mail, whose copies keep their earlier arrival time.
    pub const OLD_MAIL_NOTE: &'static str =
        "old mail, which gets no sender checks and no automatic reply";
    /// The age beyond which today's DNS records say nothing about a message, and its author expects
    /// no automatic reply.
    pub const MAX_AGE: Duration = Duration::from_hours(7 * 24);
}

impl CollectedMail<'_> {
    /// Returns the IP address and HELO name of the server that sent the message to the provider.
    pub(super) fn original_client(&self, message: &[u8]) -> Option<(IpAddr, String)> {
        match arrival(&Header::parse(message), self.origin.sender_hop) {
            Arrival::Transfer(address, helo) => Some((address, helo)),
            Arrival::Submission { .. } | Arrival::Unknown => None,
        }
    }

    /// Returns whether the author has signed in at a provider that hosts the author's domain. This
    /// authenticates nobody, because the provider may let other customers use that address.
    pub(super) fn is_from_hosted_domain(&self, message: &[u8]) -> bool {
        let header = Header::parse(message);
        let Arrival::Submission { login, recipients } = arrival(&header, self.origin.sender_hop)
        else {
            return false;
        };
        let hosts: Vec<_> = header.addresses("From").take(2).map(|from| from.host).collect();
        let [Some(domain)] = hosts.as_slice() else { return false };
        let is_in_domain = |address: &str| {
            address.rsplit_once('@').is_some_and(|(_, host)| host.eq_ignore_ascii_case(domain))
        };
        match login.filter(|login| login.contains('@')) {
            Some(login) => is_in_domain(&login),
            None => {
                self.origin.is_catch_all
                    || is_in_domain(self.origin.user)
                    || recipients.iter().any(|to| is_in_domain(to))
            }
        }
    }

    pub(super) fn tracking_detail(&self) -> String {
        let CollectedMessage { protocol, user, host, is_old, .. } = *self.origin;
        let mut detail = format!("collected by {protocol} from {user} at {host}");
        if is_old {
            detail = format!("{detail}; {}", CollectedMessage::OLD_MAIL_NOTE);
        }
        if self.had_nul {
            detail += "; NUL bytes were encoded or replaced";
        }
        detail
    }
}

/// Encodes the parts that contain NUL bytes, which SMTP cannot transfer. A NUL in a header or in a
/// part that is already encoded becomes a space. This function is CPU-intensive.
fn without_nul(message: Bytes) -> Vec<u8> {
    let encoded = Message(message).as_stored().0;
    encoded.iter().map(|byte| if *byte == 0 { b' ' } else { *byte }).collect()
}

/// Removes the provider's Return-Path field, which is written again on delivery, and returns the
/// envelope sender from it, or `None` if there is no such field.
fn take_sender(message: &mut Vec<u8>) -> Option<MailFrom> {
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
    let (range, text) = found?;
    message.drain(range);
    let path = Address::parse(text.trim().trim_matches(['<', '>']));
    let utf8 = path.as_ref().is_some_and(|path| path.address.needs_utf8());
    Some(MailFrom { path, parameters: MailParameters { utf8, ..MailParameters::default() } })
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
        let had_nul = message.contains(&0);
        let mut message = match had_nul {
            true => {
                let original = Bytes::copy_from_slice(message);
                let encoded = self.env.blocking(move || without_nul(original)).await;
                self.read_collected(&encoded.map_err(|_| Reply::StoreUnavailable)?)?
            }
            false => self.read_collected(message)?,
        };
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
        let recorded = take_sender(&mut message);
        let has_return_path = recorded.is_some();
        let mut mail =
            recorded.unwrap_or(MailFrom { path: None, parameters: MailParameters::default() });
        mail.parameters.utf8 |= recipients.iter().any(|to| to.address.needs_utf8());
        // There is no SMTP client, so no network setting may apply.
        let (address, helo) = (Ipv4Addr::UNSPECIFIED.into(), collected.host.to_owned());
        let peer = Peer { address, local: None, helo, extended: true, tls: None };
        let mut mail =
            InboundMail::new(&peer, None, Transaction { mail, recipients, message }, None);
        mail.collected = Some(CollectedMail { origin: collected, has_return_path, had_nul });
        self.process(mail).await
    }

    /// Applies the size limit and normalises the line endings, as SMTP does.
    fn read_collected(&self, message: &[u8]) -> Result<Vec<u8>, Reply> {
        let mut reader = ChunkReader::new(self.directory.integer(key::MESSAGE_SIZE_LIMIT));
        reader.expect(message.len() as u64);
        reader.feed(message);
        reader.finish().map_err(Reply::from)
    }

    /// Gives collected mail its delivery id and a store that does not depend on this node. Each
    /// store deduplicates only its own spool, so a repetition must reach the same store.
    pub(super) fn pin_collected(&self, mail: &mut InboundMail<'_>) {
        let Some(collected) = mail.collected else { return };
        mail.delivery = DeliveryId(collected.origin.id);
        mail.plan.is_spooled_once = true;
        let received = collected.origin.received.filter(|_| collected.origin.is_old);
        mail.plan.received = arrival_time(&self.directory, received);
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
        let late = collected.is_old.then_some(Instruction::CollectedLate(collected.received));
        let addresses = collected.provider_addresses.iter().cloned();
        let addresses =
            addresses.map(|(user, address)| Instruction::CollectedFor { user, address });
        let fields: String = late.into_iter().chain(addresses).map(|one| one.line()).collect();
        let message = [fields.as_bytes(), &mail.transaction.message].concat();
        Ok(with_trace(&sender, mail.plan.delivered_to.as_deref(), &trace, &message))
    }
}

/// Returns the arrival time that old collected mail keeps, if every node can store one.
pub(crate) fn arrival_time(directory: &Directory, seconds: Option<u64>) -> Option<Timestamp> {
    let seconds = seconds.filter(|_| directory.supports(Feature::BackdatedDelivery))?;
    Some(Timestamp(seconds.saturating_mul(1000)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn envelope_sender_is_taken_from_the_first_return_path() {
        let mut message = b"A: 1\r\nReturn-Path:\r\n <eve@far.test>\r\nB: 2\r\n\r\nx".to_vec();
        let sender = take_sender(&mut message).unwrap();
        assert_eq!(sender.path.unwrap().address.to_string(), "eve@far.test");
        assert_eq!(message, b"A: 1\r\nB: 2\r\n\r\nx");
        assert_eq!(take_sender(&mut message), None);
    }
}
