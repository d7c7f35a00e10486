//! Makes a message that a user resends (RFC 5322 §3.6.6) show who has sent it.
//!
//! Few clients display the Resent fields, and the server cannot tell whether the author has written
//! the message: a user can store any message in a mailbox first.

use posthouse_directory::AccountId;
use posthouse_mime::{Header, MailAddress, compose::format_mailbox, decode_words};
use posthouse_smtp_proto::Address;

use super::{Mta, mailing_lists::without_fields};
use crate::message::parse_strict;

/// Maximum number of authors to whom replies go.
const MAX_AUTHORS: usize = 10;

/// A user who resends a message.
#[derive(Clone, Copy)]
pub(super) struct Resender<'a> {
    pub(super) user: AccountId,
    /// The address in the Resent fields, from which the user may send.
    pub(super) address: &'a str,
}

/// What an originator field claims, in ascending order of the harm that a false claim does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// The field is absent, or names the user.
    Own,
    External,
    /// The field names somebody else in a local domain, or a client could read it so.
    Colleague,
}

impl Mta {
    /// Replaces a colleague's From with the user's, and lets replies go to the colleague. An
    /// external author stays, and Sender names the user. Other servers verify that author
    /// themselves, so a message that is only for them stays as it was signed.
    pub(super) fn attribute_resent(
        &self,
        resender: Resender<'_>,
        has_local_recipient: bool,
        message: Vec<u8>,
    ) -> Vec<u8> {
        let header = Header::parse(&message);
        let [from, sender] = ["From", "Sender"].map(|name| self.claim(resender, &header, name));
        let replaces_from = from == Claim::Colleague;
        let fields = if replaces_from {
            self.author_via(resender, &header)
        } else if sender == Claim::Colleague || (from == Claim::External && has_local_recipient) {
            self.sender_field(resender)
        } else {
            return message;
        };
        let rest = without_fields(&message, |field| {
            field.is("Sender") || (replaces_from && field.is("From"))
        });
        [fields.as_bytes(), &rest].concat()
    }

    fn claim(&self, resender: Resender<'_>, header: &Header<'_>, name: &str) -> Claim {
        let Some(field) = header.all(name).next() else { return Claim::Own };
        // Clients differ in how they split a field with bytes in a legacy charset.
        let is_utf8 = std::str::from_utf8(field.value).is_ok();
        let addresses = parse_strict(&header.text(&field)).filter(|_| is_utf8);
        let of_address = |address: &String| {
            if address == resender.address || self.directory.may_send_as(resender.user, address) {
                Claim::Own
            } else if self.is_in_local_zone(address) {
                Claim::Colleague
            } else {
                Claim::External
            }
        };
        addresses.and_then(|all| all.iter().map(of_address).max()).unwrap_or(Claim::Colleague)
    }

    /// Subdomains count, because this server's SPF result would authenticate them for DMARC.
    fn is_in_local_zone(&self, address: &str) -> bool {
        let host = address.rsplit('@').next().map(|host| host.trim_end_matches('.'));
        let mut zones = std::iter::successors(host, |name| Some(name.split_once('.')?.1));
        zones.any(|zone| self.directory.domain_by_name(zone).is_some())
    }

    /// Returns a From field such as `Ben via Anna <anna@example.com>`, and a Reply-To field for the
    /// author unless the message has one.
    fn author_via(&self, resender: Resender<'_>, header: &Header<'_>) -> String {
        let authors: Vec<_> =
            header.addresses("From").take(MAX_AUTHORS).filter_map(split).collect();
        let author = authors.first().map(|(name, to)| if name.is_empty() { to } else { name });
        let account = self.directory.address_owner(resender.address);
        let user = account.as_ref().map_or(resender.address, |one| one.display_name_or_login());
        let name = author.map(|author| format!("{author} via {user}")).unwrap_or_default();
        let from = format!("From: {}\r\n", format_mailbox(&name, resender.address));
        if authors.is_empty() || header.all("Reply-To").next().is_some() {
            return from;
        }
        let all: Vec<_> = authors.iter().map(|(name, to)| format_mailbox(name, to)).collect();
        format!("{from}Reply-To: {}\r\n", all.join(",\r\n "))
    }

    /// A delegate is named in person, as in any message on somebody's behalf.
    fn sender_field(&self, Resender { user, address }: Resender<'_>) -> String {
        let own = self.directory.addresses_of(user).into_iter().next();
        let own = own.filter(|_| self.is_on_behalf_of_person(user, address));
        format!("Sender: <{}>\r\n", own.as_deref().unwrap_or(address))
    }
}

/// Returns the decoded display name and the address, if the address is valid.
fn split(author: MailAddress) -> Option<(String, String)> {
    let address = format!("{}@{}", author.mailbox?, author.host?);
    let name = decode_words(author.name.as_deref().unwrap_or_default());
    Address::is_valid(&address).then_some((name, address))
}
