//! Checks external SMTP clients and their envelope senders before a message is transferred.

use std::{net::IpAddr, time::Duration};

use posthouse_directory::{key, name};
use posthouse_net::dns::NextHops;
use posthouse_smtp_proto::{Address, Reply};
use tokio::time::timeout;

use super::Mta;
use crate::{
    mailboxes::is_local,
    partner_tls::PartnerPolicy,
    reverse_dns::{ReverseDnsError, ReverseName, confirmed_name},
    transaction::{Peer, Transaction},
};

/// The timeout for the DNS lookups of one check.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

impl Mta {
    /// Returns the time for which the greeting to a client of the MX listener is delayed.
    pub fn greeting_delay(&self, client: IpAddr) -> Option<Duration> {
        let seconds = self.directory.integer(key::SMTP_GREETING_DELAY);
        (seconds > 0 && !self.is_exempt_client(client)).then(|| Duration::from_secs(seconds))
    }

    /// Checks a client of the MX listener and its sender. The checks run at RCPT, so that message
    /// tracking has the recipient and a rejected sender can still reach postmaster (RFC 5321
    /// §4.5.1).
    pub async fn check_client(
        &self,
        client: IpAddr,
        transaction: &Transaction,
        recipient: &Address,
    ) -> Result<(), Reply> {
        let has_passed = transaction.recipients.iter().any(|to| !name::is_role(to.address.local()));
        if has_passed || name::is_role(recipient.local()) || self.is_exempt_client(client) {
            return Ok(());
        }
        let result = self.check_external_client(client, transaction).await;
        result.inspect_err(|_| self.record_unlisted_device(client))
    }

    async fn check_external_client(
        &self,
        client: IpAddr,
        transaction: &Transaction,
    ) -> Result<(), Reply> {
        let limit = self.directory.integer(key::SMTP_CLIENT_MESSAGES_HOURLY);
        if limit > 0 && self.client_messages.count(client, self.env.clock.monotonic()) >= limit {
            return Err(Reply::ClientRateExceeded);
        }
        if let Some(sender) = transaction.sender() {
            self.check_sender_domain(sender.domain()).await?;
        }
        self.check_reverse_dns(client).await
    }

    /// Checks that the mail of a partner domain arrives over TLS, if its policy requires that.
    pub fn check_sender_tls(&self, peer: &Peer, transaction: &Transaction) -> Result<(), Reply> {
        let Some(sender) = transaction.sender().filter(|_| peer.tls.is_none()) else {
            return Ok(());
        };
        match PartnerPolicy::find(&self.directory, sender.domain()) {
            Ok(Some(partner)) if partner.tls.inbound => Err(Reply::TlsRequired),
            Ok(_) => Ok(()),
            Err(_) => Err(Reply::ConfigurationError),
        }
    }

    /// Counts an accepted message against the hourly limit of its client.
    pub(super) fn count_client_message(&self, client: IpAddr) {
        if self.directory.integer(key::SMTP_CLIENT_MESSAGES_HOURLY) > 0 {
            self.client_messages.increment(client, self.env.clock.monotonic());
        }
    }

    async fn check_sender_domain(&self, domain: &str) -> Result<(), Reply> {
        let rejects_local = self.directory.flag(key::SMTP_REJECT_LOCAL_SENDER);
        if rejects_local && is_local(&self.directory, domain) {
            return Err(Reply::LocalSenderNeedsAuth);
        }
        let is_enabled = self.directory.flag(key::SMTP_REJECT_UNKNOWN_SENDER_DOMAIN);
        let Some(dns) = self.dns().filter(|_| is_enabled) else { return Ok(()) };
        // A local domain need not be in public DNS, and an address literal names no domain.
        if is_local(&self.directory, domain) || domain.starts_with('[') {
            return Ok(());
        }
        let resolver = dns.for_name(domain);
        match timeout(DNS_TIMEOUT, resolver.next_hops(domain, &self.host)).await {
            Ok(NextHops::Hosts(_) | NextHops::Loop) => Ok(()),
            Ok(NextHops::NoDomain) => Err(Reply::UnknownSenderDomain),
            Ok(NextHops::NullMx) => Err(Reply::SenderHasNullMx),
            Ok(NextHops::Unavailable(_)) | Err(_) => Err(Reply::SenderDomainUnavailable),
        }
    }

    async fn check_reverse_dns(&self, client: IpAddr) -> Result<(), Reply> {
        let mode = self.directory.text(key::SMTP_REVERSE_DNS);
        let Some(dns) = self.dns().filter(|_| mode != "off") else {
            return Ok(());
        };
        let resolver = &dns.for_client(client);
        let check = async {
            match mode.as_str() {
                "confirmed" => confirmed_name(resolver, client).await.map(ReverseName::Confirmed),
                _ => ReverseName::claimed(resolver, client).await,
            }
        };
        let result = timeout(DNS_TIMEOUT, check).await.unwrap_or(Err(ReverseDnsError::Unavailable));
        let name = result.map_err(|error| match error {
            ReverseDnsError::NoName => Reply::NoReverseDns,
            ReverseDnsError::Mismatch => Reply::ReverseDnsMismatch,
            ReverseDnsError::Unavailable => Reply::ReverseDnsUnavailable,
        })?;
        self.filter.checked_names.record(client, name, self.env.clock.monotonic());
        Ok(())
    }
}
