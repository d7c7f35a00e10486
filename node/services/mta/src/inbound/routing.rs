//! The first step of the pipeline: decides which mailboxes and remote addresses get a message.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

use posthouse_directory::{AccountId, DeliveryTarget};
use posthouse_mime::{Field, Header};
use posthouse_smtp_proto::Rejection;
use posthouse_store::{DeliveryId, MailboxId, NOTIFY_SUCCESS};

use super::{Mta, delivery_plan::DeliveryPlan, mail::InboundMail, recipient::is_room};
use crate::{
    message::dedup_key,
    queue::is_remote,
    rate_limit::fingerprint,
    transaction::{Recipient, Transaction},
};

/// How often a message may have passed through this cluster and still be sent out again by an alias
/// or a forward. One return occurs when a remote recipient sends it back. More indicate a loop.
const MAX_RETURNS: usize = 2;

impl Mta {
    /// Applies the recipients' restrictions to the transaction and plans its delivery.
    pub(super) async fn resolve_recipients(
        &self,
        mail: &mut InboundMail<'_>,
    ) -> Result<(), Rejection> {
        let transaction = &mut mail.transaction;
        // A rejected message is planned too, because the log needs its id.
        let allowed = self.restrict_unless_report(mail.user, transaction).await;
        if mail.user.is_some() {
            self.route_to_rooms(transaction);
        }
        self.drop_success_dsn_if_returned(transaction);
        mail.plan = self.plan(transaction);
        self.assign_delivered_to(&mut mail.plan);
        mail.delivery = match mail.submission {
            // A random id is sufficient for a submission, because the store deduplicates
            // submissions by other means.
            Some(_) => DeliveryId(self.env.random.u128()),
            None => self.delivery_id(&mail.plan, transaction),
        };
        mail.external = self.external_recipients(&mail.plan);
        mail.fingerprint = (mail.user.is_some() && !mail.external.is_empty())
            .then(|| fingerprint(&mail.external, &transaction.message));
        Ok(allowed?)
    }

    /// Plans the delivery again after the targets of the recipients have changed.
    pub(super) fn replan(&self, mail: &mut InboundMail<'_>) {
        mail.plan = self.plan(&mail.transaction);
        self.assign_delivered_to(&mut mail.plan);
        mail.external = self.external_recipients(&mail.plan);
        self.pin_collected(mail);
    }

    /// Builds the delivery plan. Mail for a user who has not been cut over goes to the old server,
    /// unless that server has sent it back. Such mail is delivered locally, so a forward that was
    /// set up there too early causes no loop.
    pub(super) fn plan(&self, transaction: &Transaction) -> DeliveryPlan {
        let returns = LazyCell::new(|| self.count_own_hops(transaction));
        DeliveryPlan::from_transaction(transaction, |account, given| {
            let address = self.directory.old_server_address(account)?;
            let is_own = self.directory.is_address_of(account, &given.to_string());
            // Mail for the user's own address goes to the old server only on its first pass through
            // this cluster. Mail for a group may pass once more, because a user on the old server
            // may have forwarded it to that group.
            (*returns < if is_own { 1 } else { MAX_RETURNS }).then_some(address)
        })
    }

    /// Routes internal invitations for rooms through the spool, where the rooms reply
    /// automatically. All other mail goes to the rooms' managers.
    fn route_to_rooms(&self, transaction: &mut Transaction) {
        if !posthouse_mime::may_have_calendar(&transaction.message) {
            return;
        }
        for recipient in &mut transaction.recipients {
            let address = recipient.address.to_string();
            if is_room(&self.directory, &address) {
                recipient.targets = vec![DeliveryTarget::Remote(address)];
            }
        }
    }

    /// Drops the success DSN for mail that the old server has returned. To issue that DSN, the
    /// queue would resolve the address again and send the mail back there.
    fn drop_success_dsn_if_returned(&self, transaction: &mut Transaction) {
        let is_owed = |recipient: &Recipient| match recipient.targets[..] {
            [DeliveryTarget::Mailbox(only)] if recipient.notify & NOTIFY_SUCCESS != 0 => {
                self.directory.old_server_address(only).is_some()
            }
            _ => false,
        };
        if transaction.recipients.iter().any(is_owed) && self.count_own_hops(transaction) > 0 {
            let owed = transaction.recipients.iter_mut().filter(|recipient| is_owed(recipient));
            owed.for_each(|recipient| recipient.notify &= !NOTIFY_SUCCESS);
        }
    }

    /// Chooses the `Delivered-To` value for each mailbox. No user may see another recipient's
    /// address there, because it could be a Bcc. If there are several addresses, the field is
    /// omitted for a user's primary address, so that most mailboxes share one copy.
    pub(super) fn assign_delivered_to(&self, plan: &mut DeliveryPlan) {
        let addresses: BTreeSet<&str> =
            plan.local.values().map(|rcpt| rcpt.address.as_str()).collect();
        let one = addresses.len() == 1;
        let mut counts: BTreeMap<Option<String>, usize> = BTreeMap::new();
        for (mailbox, rcpt) in &mut plan.local {
            let own = !one && self.is_primary_address(*mailbox, &rcpt.address);
            rcpt.delivered_to = (!own).then(|| rcpt.address.clone());
            *counts.entry(rcpt.delivered_to.clone()).or_default() += 1;
        }
        let most_common =
            counts.into_iter().max_by_key(|(delivered_to, count)| (*count, delivered_to.is_none()));
        plan.delivered_to = most_common.and_then(|(delivered_to, _)| delivered_to);
    }

    fn is_primary_address(&self, mailbox: MailboxId, address: &str) -> bool {
        let account = self.directory.account(AccountId(mailbox.0));
        let main = account.and_then(|account| self.directory.address_of(&account));
        main.is_some_and(|main| main.to_lowercase() == address.to_lowercase())
    }

    /// Returns the delivery id. If the message has local recipients, the id derives from the
    /// content, so that their mailboxes recognise a client's retry at any node.
    fn delivery_id(&self, plan: &DeliveryPlan, transaction: &Transaction) -> DeliveryId {
        let remote = plan.relay.iter().filter(|to| is_remote(&self.directory, to)).count();
        let same = (remote == 0 || remote < plan.len()).then(|| {
            let recipients = transaction.recipients.iter().map(|r| r.address.to_string()).collect();
            let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
            dedup_key(&sender, recipients, &transaction.message, self.env.clock.now())
        });
        DeliveryId(same.flatten().unwrap_or_else(|| self.env.random.u128()))
    }

    /// Returns the recipients of the plan that are outside the local domains.
    fn external_recipients(&self, plan: &DeliveryPlan) -> Vec<String> {
        let addresses = plan.relay.iter().map(|recipient| &recipient.address);
        let is_external = |address: &&String| {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.is_some_and(|host| self.directory.domain_by_name(host).is_none())
        };
        addresses.filter(is_external).cloned().collect()
    }

    /// Returns whether a message that would leave the local domains again has returned too often.
    pub(super) fn is_forwarding_loop(&self, transaction: &Transaction) -> bool {
        let mut targets = transaction.recipients.iter().flat_map(|recipient| &recipient.targets);
        targets.any(|target| matches!(target, DeliveryTarget::Remote(_)))
            && self.has_returned_too_often(transaction)
    }

    pub(super) fn has_returned_too_often(&self, transaction: &Transaction) -> bool {
        self.count_own_hops(transaction) > MAX_RETURNS
    }

    /// Returns how often the message has passed through this cluster before.
    fn count_own_hops(&self, transaction: &Transaction) -> usize {
        let header = Header::parse(&transaction.message);
        let mut hosts: BTreeSet<String> =
            self.directory.nodes().into_iter().map(|node| node.host.to_lowercase()).collect();
        hosts.insert(self.host.to_lowercase());
        let ours = |field: &Field<'_>| {
            received_by(&header.text(field)).is_some_and(|by| hosts.contains(&by))
        };
        header.all("Received").filter(ours).count()
    }
}

/// Returns the host in the `by` clause of a Received field, in lower case.
fn received_by(received: &str) -> Option<String> {
    let mut words = received.split([' ', '\t']).filter(|detail| !detail.is_empty());
    words.find(|detail| detail.eq_ignore_ascii_case("by"))?;
    words.next().map(str::to_lowercase)
}
