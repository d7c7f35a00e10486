//! Matches the addresses in a scheduling message with the directory: aliases, groups and external
//! organizers.

use posthouse_directory::{AccountId, AccountKind, DeliveryTarget};
use posthouse_groupware::{
    Calendar, email_address,
    itip::{self, IgnoreReason},
};

use super::{ItipProcessor, invitation::account_at};
use crate::delegation::MAX_GROUP_LOOKUPS;

/// The result of [`ItipProcessor::merge`].
type Merged = Result<(Vec<u8>, bool), IgnoreReason>;

fn parse(text: &[u8]) -> Result<Calendar<'_>, IgnoreReason> {
    Calendar::parse(text).map_err(|_| IgnoreReason::NoEvent)
}

impl ItipProcessor {
    /// Applies an organizer's message. A recipient who is invited through a group is listed as an
    /// attendee, so that clients offer to reply.
    pub(super) fn merge_for_attendee(
        &self,
        account: AccountId,
        (incoming, stored): (&Calendar<'_>, Option<&Calendar<'_>>),
        sender: &str,
        is_internal: bool,
    ) -> Merged {
        let listed = self.list_member(account, incoming);
        let listed = listed.as_deref().map(parse).transpose()?;
        let incoming = listed.as_ref().unwrap_or(incoming);
        // Only the directory decides who may act for a local organizer.
        let mut organizers = stored.into_iter().chain([incoming]).filter_map(itip::organizer);
        if is_internal || organizers.any(|one| self.directory.resolve(&one).local_domain) {
            return self.merge(account, incoming, stored, sender);
        }
        self.as_owner(account, (incoming, stored), |owner| {
            itip::receive_external(incoming, stored, sender, owner)
        })
    }

    /// Applies the reply of a local user, who may be invited under another address or through a
    /// group.
    pub(super) fn merge_internal_reply(
        &self,
        organizer: AccountId,
        incoming: &Calendar<'_>,
        stored: &Calendar<'_>,
        sender: &str,
    ) -> Merged {
        let Some(attendee) = account_at(&self.directory, sender) else {
            return self.merge(organizer, incoming, Some(stored), sender);
        };
        let listed = self.list_member(attendee, stored);
        let listed = listed.as_deref().map(parse).transpose()?;
        let stored = listed.as_ref().unwrap_or(stored);
        let invited = self.invited_addresses(attendee, stored);
        match invited.first().filter(|_| !invited.iter().any(|address| address == sender)) {
            Some(address) => {
                let reply = itip::with_attendee_address(incoming, &[sender.to_owned()], address);
                self.merge(organizer, &parse(&reply)?, Some(stored), address)
            }
            None => self.merge(organizer, incoming, Some(stored), sender),
        }
    }

    /// Returns the addresses of an account that a meeting lists as attendees.
    fn invited_addresses(&self, account: AccountId, meeting: &Calendar<'_>) -> Vec<String> {
        let attendees = itip::attendees(meeting);
        let mut own = self.directory.own_addresses_among(account, attendees.iter().cloned());
        own.retain(|address| attendees.binary_search(address).is_ok());
        own
    }

    /// Returns the meeting with the account as an attendee wherever it is invited only through a
    /// group, or `None` if there is no such group.
    fn list_member(&self, account: AccountId, meeting: &Calendar<'_>) -> Option<Vec<u8>> {
        let invited = self.invited_addresses(account, meeting);
        let is_listed_throughout = meeting.items().all(|item| {
            let mut addresses = item.properties_named("ATTENDEE").filter_map(email_address);
            addresses.any(|address| invited.contains(&address))
        });
        if is_listed_throughout {
            return None;
        }
        let directory = &self.directory;
        let may_be_group = |address: &String| match directory.address_owner(address) {
            Some(holder) => matches!(holder.kind, AccountKind::Group(_) | AccountKind::Alias(_)),
            None => !invited.contains(address) && directory.resolve(address).local_domain,
        };
        let mailbox = DeliveryTarget::Mailbox(account);
        let groups = itip::attendees(meeting).into_iter().filter(may_be_group);
        let mut groups = groups.take(MAX_GROUP_LOOKUPS);
        let member = invited.iter().cloned().chain(directory.addresses_of(account)).next()?;
        let is_subscribed = |list: &str| (self.mta.is_list_member)(directory, list, &member);
        let group = groups.find(|group| {
            directory.resolve(group).targets.contains(&mailbox) || is_subscribed(group)
        })?;
        Some(itip::with_member(meeting, &member.to_lowercase(), &group))
    }
}
