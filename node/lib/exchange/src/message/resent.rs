//! The Resent fields that a client adds when it redirects a message (RFC 5322 §3.6.6).

use std::collections::HashMap;

use super::{Mailbox, Message};

pub(super) const RESENT_FIELDS: [&str; 7] = [
    "Resent-From",
    "Resent-Sender",
    "Resent-To",
    "Resent-Cc",
    "Resent-Bcc",
    "Resent-Date",
    "Resent-Message-ID",
];

/// The addresses that take the place of From, To, Cc and Bcc in the envelope.
pub(super) struct Redirection {
    pub(super) from: Mailbox,
    pub(super) recipients: Vec<Mailbox>,
}

impl Message<'_> {
    /// Returns `None` unless the client has added Resent-From and a Resent field for recipients.
    pub(super) fn redirection(&self) -> Option<Redirection> {
        let header = self.header();
        let mut block = HashMap::new();
        // Fields below a Received field belong to a redirection that has already been delivered.
        for field in header.fields().take_while(|field| !field.is("Received")) {
            let Some(name) = RESENT_FIELDS.into_iter().find(|name| field.is(name)) else {
                continue;
            };
            // In a sent copy that is redirected again, a repeated name begins the older block.
            if block.contains_key(name) {
                break;
            }
            block.insert(name, header.text(&field));
        }
        let addresses = |name: &str| block.get(name).map(|text| Mailbox::parse_list(text));
        let from = addresses("Resent-From")?.into_iter().next()?;
        let lists: Vec<_> =
            ["Resent-To", "Resent-Cc", "Resent-Bcc"].into_iter().filter_map(addresses).collect();
        (!lists.is_empty()).then(|| Redirection { from, recipients: lists.concat() })
    }
}
