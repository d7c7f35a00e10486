//! Decides whether a message is journaled, and records its recipients for the report.

use std::collections::HashSet;

use posthouse_mime::Header;
use posthouse_smtp_proto::Reply;
use posthouse_store::RelayRecipient;

use super::{Mta, filter::reputation::format_address, mail::InboundMail};
use crate::{
    directive::Directive,
    journal::{Journaling, is_own_report, recipient_lines},
    queue::srs_key,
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
            let address = recipient.address.to_string();
            let given = address.to_lowercase();
            let field = visible.iter().find(|(_, addresses)| addresses.contains(&given));
            let label = match mail.user {
                Some(_) => field.map_or("Bcc", |(name, _)| name),
                // Other senders may have changed the header after the message was addressed.
                None => "Recipient",
            };
            recipients.extend(recipient_lines(
                &self.directory,
                label,
                &address,
                &recipient.targets,
            ));
        }
        Ok(Some(Directive::Journal { to, recipients }.into()))
    }
}

fn addresses_in(header: &Header<'_>, field: &str) -> HashSet<String> {
    let addresses = header.addresses(field).filter_map(|one| format_address(&one));
    addresses.map(|address| address.to_lowercase()).collect()
}
