//! The mailboxes and remote addresses to which a message goes.

use std::collections::{BTreeMap, HashSet};

use posthouse_directory::{AccountId, DeliveryTarget};
use posthouse_smtp_proto::Address;
use posthouse_store::{
    CallResult, FolderDelivery, LocalRecipient, MailboxId, NOTIFY_SUCCESS, NewDelivery,
    RelayRecipient, StoreClient,
};

use crate::{message::used_address, transaction::Transaction};

/// Maximum number of mailboxes and remote addresses of one message after groups and aliases are
/// expanded.
pub const MAX_TARGETS: usize = 20_000;

/// The envelope recipient through which a mailbox was reached.
#[derive(Clone, Debug)]
pub(super) struct MailboxRecipient {
    pub(super) address: String,
    pub(super) notify: u8,
    /// The `Delivered-To` value for this mailbox.
    pub(super) delivered_to: Option<String>,
}

/// The destinations of a message.
#[derive(Clone, Debug, Default)]
pub(super) struct DeliveryPlan {
    pub(super) local: BTreeMap<MailboxId, MailboxRecipient>,
    pub(super) relay: Vec<RelayRecipient>,
    pub(super) relayed: HashSet<String>,
    /// The spool entry's directives. They are kept apart from `relay`, because they must not affect
    /// whether the message is accepted.
    pub(super) directives: Vec<RelayRecipient>,
    /// The message has calendar content, which the queue applies to calendars at delivery.
    pub(super) is_meeting: bool,
    /// The only store that may accept the message, if the choice must not depend on the node.
    pub(super) pinned_store: Option<posthouse_cluster::GroupId>,
    /// Whether an authenticated user waits for the message to be accepted.
    pub(super) is_from_user: bool,
    /// A repetition is never intentional, so the spool ignores it too.
    pub(super) is_spooled_once: bool,
    /// When old collected mail arrived at its provider.
    pub(super) received: Option<posthouse_cluster::Timestamp>,
    /// The message may have packed files, which the queue converts at delivery.
    pub(super) may_unpack: bool,
    /// The `Delivered-To` value of the shared copy. A mailbox that needs a different value gets its
    /// own copy through the spool.
    pub(super) delivered_to: Option<String>,
}

impl DeliveryPlan {
    pub(super) fn relay(&mut self, recipient: RelayRecipient) {
        if self.relayed.insert(recipient.address.clone()) {
            self.relay.push(recipient);
        }
    }

    /// Builds the plan. `old_address` returns the address of a user whose copy goes to the old
    /// server.
    pub(super) fn from_transaction(
        transaction: &Transaction,
        old_address: impl Fn(AccountId, &Address) -> Option<String>,
    ) -> Self {
        let mut plan = Self::default();
        for recipient in &transaction.recipients {
            if plan.len() > MAX_TARGETS {
                return plan;
            }
            let relay = |address: String| {
                let (given, original) = (recipient.address.to_string(), recipient.original.clone());
                // The client's ORCPT must not make a target pass for the address that was used.
                let is_kept =
                    given == address || used_address(&address, original.as_deref()).is_some();
                let original = if is_kept { original } else { Some(format!("rfc822;{given}")) };
                RelayRecipient::new(address, original, recipient.notify)
            };
            let alone = recipient.targets.len() == 1;
            for target in &recipient.targets {
                if let DeliveryTarget::Mailbox(account) = target
                    && let Some(address) = old_address(*account, &recipient.address)
                {
                    plan.relay(relay(address));
                    continue;
                }
                match target {
                    // A recipient with NOTIFY=SUCCESS goes through the spool, because the queue
                    // issues the success DSN together with the delivery result.
                    DeliveryTarget::Mailbox(_)
                        if alone && recipient.notify & NOTIFY_SUCCESS != 0 =>
                    {
                        plan.relay(relay(recipient.address.to_string()));
                    }
                    DeliveryTarget::Mailbox(account) => {
                        let (address, notify) = (recipient.address.to_string(), recipient.notify);
                        let rcpt = MailboxRecipient { address, notify, delivered_to: None };
                        plan.local.entry(MailboxId(account.0)).or_insert(rcpt);
                    }
                    DeliveryTarget::Remote(address) => plan.relay(relay(address.clone())),
                }
            }
        }
        plan
    }

    pub(super) fn local(&self) -> Vec<LocalRecipient> {
        let recipient = |(mailbox, rcpt): (&MailboxId, &MailboxRecipient)| LocalRecipient {
            mailbox: *mailbox,
            address: rcpt.address.clone(),
        };
        self.local.iter().map(recipient).collect()
    }

    /// Sends a delivery with the deduplication that this plan needs. Returns the mailboxes that are
    /// known to have received the message before.
    pub(super) async fn deliver(
        &self,
        store: StoreClient<'_>,
        new: NewDelivery<FolderDelivery>,
    ) -> CallResult<Vec<MailboxId>> {
        match self.is_spooled_once {
            true => store.deliver_backdated(new, self.received).await.map(|()| Vec::new()),
            false => store.deliver_repeatable(new, self.received).await,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.local.len() + self.relay.len()
    }
}
