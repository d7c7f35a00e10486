//! Classifies addresses as local or remote, and creates mailboxes at their first delivery.

use posthouse_directory::{AccountFilter, AccountId, DeliveryTarget, Directory, Rights};
use posthouse_smtp_proto::Address;
use posthouse_store::{MailboxId, Quota, Request, StoreError, Stores};

/// Maximum number of accounts scanned to find the administrators for postmaster and other role
/// addresses.
const MAX_POSTMASTER_SCAN: usize = 1000;

/// Returns the full administrators. They stand in for postmaster, who must always exist
/// (RFC 5321 §4.5.1).
pub(crate) fn administrators(directory: &Directory) -> impl Iterator<Item = AccountId> {
    let listing = AccountFilter {
        kind: Some("user"),
        limit: MAX_POSTMASTER_SCAN,
        ..AccountFilter::default()
    };
    let (users, _) = directory.list(&listing);
    users.into_iter().map(|user| user.id).filter(|id| directory.rights(*id) == Rights::Full)
}

/// Returns the first user who receives postmaster's mail, or an administrator if that mail is only
/// forwarded.
pub(crate) fn postmaster_account(directory: &Directory) -> Option<AccountId> {
    let postmaster = Address::postmaster(&directory.cluster_name()).to_string();
    let user = directory.resolve(&postmaster).targets.into_iter().find_map(|target| match target {
        DeliveryTarget::Mailbox(account) => Some(account),
        DeliveryTarget::Remote(_) => None,
    });
    user.or_else(|| administrators(directory).next())
}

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
