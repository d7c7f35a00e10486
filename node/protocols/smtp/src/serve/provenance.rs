//! Builds the envelope data that the archive stores for a transaction.

use posthouse_directory::Target;
use posthouse_store::{Addressed, MailboxId, Provenance, Reached};

use super::connection::Peer;
use crate::session::{Recipient, Transaction, User};

/// Returns the provenance of a message. `peer` is `None` for a message that the server generated.
pub(super) fn provenance(
    peer: Option<&Peer>,
    user: Option<&User>,
    transaction: &Transaction,
) -> Provenance {
    let reached = |target: &Target| match target {
        Target::Mailbox(account) => Reached::Mailbox(MailboxId(account.0)),
        Target::Remote(address) => Reached::Address(address.clone()),
    };
    let addressed = |to: &Recipient| Addressed {
        address: to.address.to_string(),
        reached: to.targets.iter().map(reached).collect(),
    };
    let accounts = user.into_iter().flat_map(|user| [Some(user.account), user.acting]).flatten();
    Provenance {
        client: peer.map(|peer| peer.address),
        signed_on: accounts.map(|account| MailboxId(account.0)).collect(),
        recipients: transaction.recipients.iter().map(addressed).collect(),
    }
}
