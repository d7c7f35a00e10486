//! Routes mail for a contact. Its address is usually external, but it is local if the contact
//! stands for a colleague whose domain is hosted here.

use super::{LocalAddress, PathFlags, Resolver};
use crate::{
    AccountId, AccountView, DeliveryTarget, ForwardTo,
    claim::{ParsedAddress, parse_address},
};

impl Resolver<'_> {
    pub(super) fn deliver_to_contact(&mut self, address: &str, contact: &AccountView<'_>) {
        match self.destination(contact) {
            Some(ParsedAddress::External(to)) => {
                self.trace(address, format!("contact {} → {to}", contact.name));
                if !self.flags.local_only {
                    self.add(DeliveryTarget::Remote(to));
                }
            }
            Some(ParsedAddress::Local(domain, local)) => {
                self.deliver_to_hosted_address(address, contact, (domain, local))
            }
            None => self.trace(address, format!("contact {} has no address", contact.name)),
        }
    }

    /// Returns the local address for which the source says that the contact stands, or else its
    /// first external address, or else its first address.
    fn destination(&self, contact: &AccountView<'_>) -> Option<ParsedAddress> {
        let parse = |address: &str| parse_address(address, contact.domain, self.index);
        let is_external = |address: &ParsedAddress| matches!(address, ParsedAddress::External(_));
        let attributes = self.index.source_attributes(contact.id);
        let forward = attributes.and_then(|attributes| match &attributes.forward.as_ref()?.to {
            ForwardTo::Address(address) => parse(address),
            ForwardTo::Account(_) => None,
        });
        let own = || contact.raw_addresses.iter().filter_map(|address| parse(address));
        forward
            .filter(|address| !is_external(address))
            .or_else(|| own().find(is_external))
            .or_else(|| own().next())
    }

    fn deliver_to_hosted_address(
        &mut self,
        address: &str,
        contact: &AccountView<'_>,
        name: LocalAddress,
    ) {
        let to = self.format_address(name.0, &name.1);
        if to == address || !self.active_forwards.insert(contact.id) {
            return self.trace(address, format!("contact {}, which has no mailbox", contact.name));
        }
        self.trace(address, format!("contact {} → {to}", contact.name));
        if self.has_other_recipient(&name, contact.id) {
            let flags = PathFlags { forwarded: true, ..self.flags };
            let previous_flags = std::mem::replace(&mut self.flags, flags);
            self.visit(name.0, name.1);
            self.flags = previous_flags;
        } else if !self.flags.local_only {
            // The queue passes the message to the other server of a split domain, or returns it.
            self.add(DeliveryTarget::Remote(to));
        }
        self.active_forwards.remove(&contact.id);
    }

    /// Returns whether [`Resolver::visit`] finds anything but `contact` at this address.
    fn has_other_recipient(&self, name: &LocalAddress, contact: AccountId) -> bool {
        let holders: Vec<AccountId> = self.index.recipients(name.0, &name.1).collect();
        let has_fallback = || {
            self.index.known_base(name.0, &name.1).is_some()
                || !self.aliases_matching(name).is_empty()
        };
        !self.aliases_named(name).is_empty()
            || holders.iter().any(|holder| *holder != contact)
            || (holders.is_empty() && has_fallback())
    }
}
