//! The Resent fields that a user adds when redirecting a message (RFC 5322 §3.6.6).

use std::collections::HashSet;

use crate::{Field, Header, MailAddress, parse_addresses};

const RECIPIENT_FIELDS: [&str; 3] = ["Resent-To", "Resent-Cc", "Resent-Bcc"];

/// The addresses that take the place of From, To, Cc and Bcc when a message is redirected.
#[derive(Debug)]
pub struct ResentAddresses {
    pub from: Vec<MailAddress>,
    pub recipients: Vec<MailAddress>,
}

impl<'a> Header<'a> {
    /// Returns the Resent fields of the newest hop that has any. They end at the next Received
    /// field, because each hop adds its Received field above the fields that it received.
    pub fn newest_resent_fields(&self) -> impl Iterator<Item = Field<'a>> + use<'a> {
        self.fields()
            .skip_while(|field| !is_resent(field))
            .take_while(|field| !field.is("Received"))
            .filter(is_resent)
    }

    /// Returns the addresses of the newest redirection, or `None` if it has no recipient field.
    pub fn resent_addresses(&self) -> Option<ResentAddresses> {
        // If a sent copy is redirected again, only a repeated name shows where the older block begins.
        let mut seen = HashSet::new();
        let block: Vec<Field<'_>> = self
            .newest_resent_fields()
            .take_while(|field| seen.insert(field.name.to_ascii_lowercase()))
            .collect();
        let addresses = |name: &str| {
            let field = block.iter().find(|field| field.is(name))?;
            Some(parse_addresses(&self.text(field), usize::MAX))
        };
        let lists: Vec<_> = RECIPIENT_FIELDS.into_iter().filter_map(addresses).collect();
        (!lists.is_empty()).then(|| ResentAddresses {
            from: addresses("Resent-From").unwrap_or_default(),
            recipients: lists.concat(),
        })
    }
}

fn is_resent(field: &Field<'_>) -> bool {
    field.name.get(..7).is_some_and(|start| start.eq_ignore_ascii_case("resent-"))
}
