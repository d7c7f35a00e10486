//! Classifies addresses as local or remote, and creates mailboxes at their first delivery.

use posthouse_directory::{AccountFilter, AccountId, DeliveryTarget, Directory, Rights};
use posthouse_smtp_proto::Address;
use posthouse_store::{
    CallError, CallResult, LocalRecipient, MailboxId, NewDelivery, QueuedMailbox, Quota, Refusal,
    RelayRecipient, Stores,
};

/// Maximum number of accounts scanned to find the administrators for postmaster and other role
/// addresses.
const MAX_POSTMASTER_SCAN: usize = 1000;

/// Returns the full administrators who have a mailbox. They stand in for postmaster, who must always
/// exist (RFC 5321 §4.5.1).
pub(crate) fn administrators(directory: &Directory) -> impl Iterator<Item = AccountId> {
    let listing = AccountFilter {
        kind: Some("user"),
        limit: MAX_POSTMASTER_SCAN,
        ..AccountFilter::default()
    };
    let (users, _) = directory.list(&listing);
    let administrators = users.into_iter().filter(|user| directory.rights(user.id) == Rights::Full);
    let with_mailbox = administrators.filter(|user| {
        !user.addresses.is_empty() || !directory.source_attributes(user.id).without_mailbox
    });
    with_mailbox.map(|user| user.id)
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

/// Returns whether a target is a mailbox or a well-formed address.
pub(crate) fn is_deliverable(target: &DeliveryTarget) -> bool {
    match target {
        DeliveryTarget::Mailbox(_) => true,
        DeliveryTarget::Remote(text) => parse_remote(text).is_some(),
    }
}

/// Returns an account's own mailbox quota, or else the default quota.
pub(crate) fn mailbox_quota(directory: &Directory, account: AccountId) -> Quota {
    let limits = directory.account(account).map(|account| directory.quota(&account));
    let (bytes, items) = limits.unwrap_or_default();
    Quota { bytes, items }
}

/// Creates the mailboxes that do not exist yet, and updates the quota of the others. If the store
/// refuses one, the others are still created. A mailbox that is being moved exists and is skipped.
pub(crate) async fn create_mailboxes(
    stores: &Stores,
    directory: &Directory,
    mailboxes: impl Iterator<Item = MailboxId>,
) -> CallResult<()> {
    let mut result = Ok(());
    for mailbox in mailboxes {
        let quota = mailbox_quota(directory, AccountId(mailbox.0));
        match stores.mailbox(mailbox).create(quota).await {
            Ok(()) => {}
            Err(CallError::Refused(refusal)) if refusal.is_transient() => {}
            Err(error @ CallError::Refused(_)) => result = Err(error),
            Err(error) => return Err(error),
        }
    }
    result
}

/// Delivers a notice that the server sends only once. If the mailbox is full, the notice waits in
/// the spool like other mail.
pub(crate) async fn deliver_notice(
    stores: &Stores,
    notice: NewDelivery<LocalRecipient>,
) -> CallResult<()> {
    match stores.by_recipient().deliver_once(notice.clone()).await {
        Err(CallError::Refused(Refusal::OverQuota(_))) => {}
        result => return result,
    }
    for LocalRecipient { mailbox, address } in notice.local.clone() {
        // The recipient is named by id, because a user without an address is notified too.
        let domain = address.rsplit('@').next().unwrap_or_default();
        let address = format!("{}@{domain}", mailbox.0.simple());
        let to = QueuedMailbox { delivered_to: None, policy_applied: true, by_id: true };
        let relay = vec![RelayRecipient::mailbox(address, to, 0)];
        let spooled = NewDelivery { local: Vec::new(), relay, ..notice.clone() };
        stores.in_store(stores.store_of(mailbox)).deliver_once(spooled).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
    use posthouse_directory::{DirectoryOptions, new_id};
    use posthouse_store::{Store, StoreOptions};

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn refused_creation_is_reported_and_does_not_stop_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        let options = NodeOptions::standalone(NodeId(1), path("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: path("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: path("store"), bootstrap: true, readers: 1 };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let [transferred, target, new] = [(); 3].map(|()| MailboxId(new_id()));
        create_mailboxes(&stores, &directory, [transferred, target].into_iter()).await.unwrap();
        let store = stores.in_store(GroupId(1));
        while store.transfer_mailbox(transferred, target, "Former user").await.unwrap() {}

        let result = create_mailboxes(&stores, &directory, [transferred, new].into_iter()).await;
        assert!(matches!(result, Err(CallError::Refused(Refusal::NoSuchMailbox(_)))), "{result:?}");
        stores.mailbox(new).quota().await.unwrap();
    }
}
