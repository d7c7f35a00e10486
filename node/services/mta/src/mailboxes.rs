//! Classifies addresses as local or remote, and creates mailboxes at their first delivery.

use posthouse_directory::{AccountId, Directory};
use posthouse_smtp_proto::Address;
use posthouse_store::{MailboxId, Quota, Request, StoreError, Stores};

pub(crate) fn is_local(directory: &Directory, domain: &str) -> bool {
    directory
        .domains()
        .iter()
        .any(|known| known.name == domain || known.aliases.iter().any(|a| a == domain))
}

/// Parses the remote target of an alias. A malformed address is logged and skipped.
pub(crate) fn parse_remote(text: &str) -> Option<Address> {
    let address = Address::parse(text).map(|path| path.address);
    if address.is_none() {
        tracing::warn!(target: "warning", address = ?text, "an alias has an invalid target address");
    }
    address
}

/// Returns an account's own mailbox quota, or else the default quota.
pub(crate) fn mailbox_quota(directory: &Directory, account: AccountId) -> Quota {
    let limits = directory.account(account).map(|account| directory.quota(&account));
    let (bytes, items) = limits.unwrap_or_default();
    Quota { bytes, items }
}

/// Creates the mailboxes that do not exist yet, and updates the quota of the others.
pub(crate) async fn create_mailboxes(
    stores: &Stores,
    directory: &Directory,
    mailboxes: impl Iterator<Item = MailboxId>,
) -> Result<(), StoreError> {
    for mailbox in mailboxes {
        let quota = mailbox_quota(directory, AccountId(mailbox.0));
        stores.request(Request::CreateMailbox { mailbox, quota }).await?;
    }
    Ok(())
}
