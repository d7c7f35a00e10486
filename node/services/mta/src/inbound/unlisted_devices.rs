//! Notices the private addresses whose mail the filter keeps from its recipients. They are often
//! scanners or scripts, which show a refusal to nobody.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;
use posthouse_filter::{
    rules::{ListMatch, SenderIdentity, resolved_sender_list},
    verdict::{DecidedBy, FilterAction},
};
use uuid::Uuid;

use super::{
    Mta,
    mail::InboundMail,
    networks::{ClientKind, is_internal},
};

/// How long an address is reported after its last filtered message.
const WINDOW: Duration = Duration::from_hours(24);
/// The maximum number of reported addresses.
const MAX_ADDRESSES: usize = 32;

/// The last filtered message of an address.
#[derive(Clone, Copy, Debug)]
struct Filtered {
    /// The monotonic time.
    at: Duration,
    /// The allow list already had the address, and so is no remedy.
    was_allowed: bool,
}

#[derive(Debug, Default)]
pub(super) struct UnlistedDevices(Mutex<BTreeMap<IpAddr, Filtered>>);

impl Mta {
    /// Records the client of a message that the filter has not let through. Listing a device would
    /// not change the result of a virus scan.
    pub(super) fn record_if_filtered(&self, mail: &InboundMail<'_>, is_refused: bool) {
        let is_transfer = mail.user.is_none() && mail.collected.is_none();
        let Some(verdict) = mail.verdict.as_ref().filter(|_| is_transfer) else { return };
        if (is_refused || verdict.action != FilterAction::Accept)
            && !matches!(verdict.decided_by, DecidedBy::Virus(_) | DecidedBy::NotScanned)
            && let Some((client, _)) = self.original_client(mail.peer, &mail.transaction.message)
        {
            self.record_unlisted_device(client);
        }
    }

    pub(super) fn record_unlisted_device(&self, client: IpAddr) {
        if !is_internal(client) {
            return;
        }
        let (now, was_allowed) = (self.env.clock.monotonic(), self.is_on_allow_list(client));
        let mut all = self.unlisted_devices.0.lock();
        all.retain(|_, last| now.saturating_sub(last.at) < WINDOW);
        if all.len() < MAX_ADDRESSES || all.contains_key(&client) {
            all.insert(client, Filtered { at: now, was_allowed });
        }
    }

    fn is_on_allow_list(&self, client: IpAddr) -> bool {
        let sender = SenderIdentity { client, addresses: &[], authenticated_domain: None };
        resolved_sender_list(&self.directory, Uuid::nil())
            .is_ok_and(|list| list.check(&sender) == Some(ListMatch::Allowed))
    }

    /// Returns the private addresses whose mail this node has recently refused, held or filed as
    /// junk, unless they have been listed since. Proxies are omitted, because listing one as a
    /// device would open the relay.
    pub fn unlisted_devices(&self) -> Vec<IpAddr> {
        let (now, proxies) = (self.env.clock.monotonic(), self.hidden_proxies());
        let mut all = self.unlisted_devices.0.lock().clone();
        all.retain(|address, last| {
            now.saturating_sub(last.at) < WINDOW
                && (last.was_allowed || !self.is_on_allow_list(*address))
                && self.client_kind(*address) == ClientKind::External
                && !proxies.contains(address)
        });
        all.into_keys().collect()
    }
}
