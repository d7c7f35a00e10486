//! Verifies an external sender whom a restricted group names. Anybody can give any envelope sender,
//! so the address in From must also be named, and DKIM or SPF must authenticate its domain.

use std::{collections::BTreeSet, time::Duration};

use posthouse_directory::{AccountId, SenderIdentity, name};
use posthouse_filter::sender_auth::{AuthResult, ConnectionInfo, SenderAuth, authenticate};
use posthouse_mime::Header;
use posthouse_smtp_proto::Reply;
use tokio::time::Instant;

use super::{Mta, filter::reputation::format_address, mail::InboundMail};
use crate::transaction::Recipient;

const DNS_TIMEOUT: Duration = Duration::from_secs(10);

impl Mta {
    /// Rejects a message that a group has accepted only on the word of its envelope sender, unless
    /// its author is authenticated and may send to that group.
    pub(super) async fn verify_named_sender(&self, mail: &InboundMail<'_>) -> Result<(), Reply> {
        // Collected mail is resolved for an anonymous sender.
        let is_transfer = mail.user.is_none() && mail.collected.is_none();
        let Some(envelope) = mail.transaction.sender().filter(|_| is_transfer) else {
            return Ok(());
        };
        if !self.directory.has_sender_restrictions() {
            return Ok(());
        }
        let recipients = &mail.transaction.recipients;
        let restricted = self.groups_closed_to(SenderIdentity::Anonymous, recipients)?;
        if restricted.is_empty() {
            return Ok(());
        }
        let envelope = envelope.to_string();
        let refused = self.groups_closed_to(SenderIdentity::External(&envelope), recipients)?;
        if refused == restricted {
            return Ok(());
        }
        let (local, host) =
            sole_author(&mail.transaction.message).ok_or(Reply::SenderNotVerified)?;
        let author = format!("{local}@{host}");
        if !self
            .groups_closed_to(SenderIdentity::External(&author), recipients)?
            .is_subset(&refused)
        {
            return Err(Reply::SenderNotVerified);
        }
        let results = self.authenticate_sender(mail, &envelope).await?;
        if results.authenticated_domain().and_then(name::domain) == Some(host) {
            return Ok(());
        }
        let signatures = results.signatures.iter().map(|signature| signature.outcome);
        let mut outcomes = signatures.chain([results.spf.outcome, results.dmarc.outcome]);
        match outcomes.any(|outcome| outcome == AuthResult::TempError) {
            true => Err(Reply::SenderVerificationUnavailable),
            false => Err(Reply::SenderNotVerified),
        }
    }

    /// Returns the accounts behind the recipients that refuse this sender.
    fn groups_closed_to(
        &self,
        sender: SenderIdentity<'_>,
        recipients: &[Recipient],
    ) -> Result<BTreeSet<AccountId>, Reply> {
        let mut closed = BTreeSet::new();
        for Recipient { address, .. } in recipients {
            // A role address accepts everybody, so it must not cause a rejection.
            if !name::is_role(address.local()) {
                closed.extend(self.resolve_for(address, sender)?.refused_by);
            }
        }
        Ok(closed)
    }

    async fn authenticate_sender(
        &self,
        mail: &InboundMail<'_>,
        sender: &str,
    ) -> Result<SenderAuth, Reply> {
        let message = &mail.transaction.message;
        let origin = self.original_client(mail.peer, message);
        let (client, helo) = origin.unwrap_or_else(|| (mail.peer.address, mail.peer.helo.clone()));
        let dns = self.dns().and_then(|dns| dns.public().first());
        let dns = dns.ok_or(Reply::SenderVerificationUnavailable)?;
        let connection = ConnectionInfo { client, helo: &helo, host: &self.host, sender };
        Ok(authenticate(&dns, &connection, message, Instant::now() + DNS_TIMEOUT).await)
    }
}

/// Returns the local part and the domain of the author, if the message has exactly one.
fn sole_author(message: &[u8]) -> Option<(String, String)> {
    let header = Header::parse(message);
    let mut authors = header.addresses("From");
    let author = authors.next().filter(|_| header.all("From").count() == 1)?;
    let address = format_address(&author)?;
    name::split(&address).filter(|_| authors.next().is_none())
}
