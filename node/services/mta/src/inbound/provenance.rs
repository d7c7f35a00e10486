//! Builds the envelope data that the archive stores for a transaction.

use posthouse_directory::DeliveryTarget;
use posthouse_store::{MailboxId, Provenance, RecipientTarget, ResolvedRecipient};

use crate::transaction::{AuthenticatedUser, Peer, Recipient, Transaction};

/// Returns the provenance of a message. `peer` is `None` for a message that the server generated.
pub(super) fn provenance(
    peer: Option<&Peer>,
    user: Option<&AuthenticatedUser>,
    transaction: &Transaction,
) -> Provenance {
    let reached = |target: &DeliveryTarget| match target {
        DeliveryTarget::Mailbox(account) => RecipientTarget::Mailbox(MailboxId(account.0)),
        DeliveryTarget::Remote(address) => RecipientTarget::Address(address.clone()),
    };
    let addressed = |to: &Recipient| ResolvedRecipient {
        address: to.address.to_string(),
        targets: to.targets.iter().map(reached).collect(),
    };
    let accounts = user.into_iter().flat_map(|user| [Some(user.account), user.acting]).flatten();
    Provenance {
        client: peer.map(|peer| peer.address),
        authenticated: accounts.map(|account| MailboxId(account.0)).collect(),
        recipients: transaction.recipients.iter().map(addressed).collect(),
    }
}
