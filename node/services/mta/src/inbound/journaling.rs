//! Decides whether a message is journaled, and records its recipients for the report.

use std::collections::HashSet;

use posthouse_directory::{AccountKind, DeliveryTarget};
use posthouse_mime::Header;
use posthouse_smtp_proto::Reply;
use posthouse_store::RelayRecipient;

use super::{Mta, filter::reputation::format_address, mail::InboundMail};
use crate::{
    directive::Directive,
    journal::{Journaling, is_own_report},
    queue::srs_key,
    transaction::Recipient,
};

impl Mta {
    /// Returns the directive that journals the message, if it is journaled.
    pub(super) fn journal_directive(
        &self,
        mail: &InboundMail<'_>,
    ) -> Result<Option<RelayRecipient>, Reply> {
        let journaling =
            Journaling::load(&self.directory).map_err(|_| Reply::ConfigurationError)?;
        let Some(to) = journaling.address_for(&mail.rules.scopes) else { return Ok(None) };
        let header = Header::parse(&mail.transaction.message);
        if srs_key(&self.auth).is_some_and(|secret| is_own_report(&secret, &header)) {
            return Ok(None);
        }
        let visible = ["To", "Cc"].map(|name| (name, addresses_in(&header, name)));
        let mut recipients = Vec::new();
        for recipient in &mail.transaction.recipients {
            let given = recipient.address.to_string().to_lowercase();
            let field = visible.iter().find(|(_, addresses)| addresses.contains(&given));
            let label = match mail.user {
                Some(_) => field.map_or("Bcc", |(name, _)| name),
                // Other senders may have changed the header after the message was addressed.
                None => "Recipient",
            };
            recipients.extend(self.journal_lines(label, recipient));
        }
        Ok(Some(Directive::Journal { to, recipients }.into()))
    }

    /// Returns one line for each target of a recipient.
    fn journal_lines(&self, label: &str, recipient: &Recipient) -> Vec<String> {
        let given = recipient.address.to_string();
        let named = self.directory.accounts_by_address(&given);
        let is_group = named.iter().any(|account| matches!(account.kind, AccountKind::Group(_)));
        let relation = if is_group { "Expanded" } else { "Forwarded" };
        let line = |target: &DeliveryTarget| {
            let address = match target {
                DeliveryTarget::Mailbox(id) => self.directory.addresses_of(*id).into_iter().next(),
                DeliveryTarget::Remote(address) => Some(address.clone()),
            };
            match address.filter(|address| !address.eq_ignore_ascii_case(&given)) {
                Some(address) => format!("{label}: {address}, {relation}: {given}"),
                None => format!("{label}: {given}"),
            }
        };
        recipient.targets.iter().map(line).collect()
    }
}

fn addresses_in(header: &Header<'_>, field: &str) -> HashSet<String> {
    let addresses = header.addresses(field).filter_map(|one| format_address(&one));
    addresses.map(|address| address.to_lowercase()).collect()
}
