//! Lists the mailboxes to back up, for both single-file backups and restore points.

use posthouse_cluster::GroupId;
use posthouse_directory::{Account, DocumentSpace, DomainId, Feature, RetainedMailbox};
use posthouse_store::MailboxId;

use crate::{BackupError, MailboxOwner, NodeState, OwnerKind};

/// A mailbox to be backed up.
pub(crate) struct ListedMailbox {
    pub(crate) id: MailboxId,
    pub(crate) owner: MailboxOwner,
    /// The store that holds the mailbox, if the directory does not track its location. This is the
    /// case for archive volumes.
    pub(crate) store: Option<GroupId>,
}

/// Lists the ledgers of migrations. One that is missing only makes a later run compare more.
async fn ledgers(NodeState { directory, stores, .. }: &NodeState) -> Vec<ListedMailbox> {
    let mut all = Vec::new();
    if directory.documents(DocumentSpace::Migration, &[]).is_empty()
        || !directory.supports(Feature::LedgerBackups)
    {
        return all;
    }
    for store in stores.all().into_iter().filter(|store| stores.is_reachable(*store)) {
        let mut after = MailboxId(uuid::Uuid::nil());
        while let Ok(ids) = stores.in_store(store).mailboxes(after).await
            && let Some(last) = ids.last()
        {
            after = *last;
            all.extend(ids.into_iter().filter(|id| id.is_migration_state()).map(|id| {
                let (name, address, domain) =
                    ("migration state".into(), String::new(), String::new());
                let owner =
                    MailboxOwner { kind: OwnerKind::MigrationLedger, address, name, domain };
                ListedMailbox { id, owner, store: Some(store) }
            }));
        }
    }
    all
}

/// Lists ledgers, user, room and retained mailboxes, and archive volumes. A ledger comes first,
/// because it must not name a message that the copy of its mailbox lacks. If the volumes cannot be listed,
/// the error is returned with the other mailboxes.
pub(crate) async fn list(parts: &NodeState) -> (Vec<ListedMailbox>, Option<BackupError>) {
    let (directory, domains) = (&parts.directory, parts.directory.domains());
    let domain = |id: Option<DomainId>| {
        domains
            .iter()
            .find(|one| Some(one.id) == id)
            .map(|one| one.name.clone())
            .unwrap_or_default()
    };
    let from_account = |account: &Account, kind: OwnerKind| {
        let (name, domain) =
            (account.display_name_or_login().to_owned(), domain(Some(account.domain)));
        let address =
            directory.address_of(account).unwrap_or_else(|| format!("{}@{domain}", account.name));
        let owner = MailboxOwner { kind, address, name, domain };
        ListedMailbox { id: MailboxId(account.id.0), owner, store: None }
    };
    let mut all = ledgers(parts).await;
    all.extend(directory.users().map(|user| from_account(&user, OwnerKind::User)));
    let rooms = directory.rooms().into_iter().filter_map(|id| directory.account(id));
    all.extend(rooms.map(|room| from_account(&room, OwnerKind::Room)));
    for (id, kept) in directory.scan::<RetainedMailbox>(&[]) {
        // A mailbox whose record is unreadable is backed up under its id.
        let kept = kept.unwrap_or_default();
        let (address, domain) = (kept.label(id), domain(kept.domain));
        let owner =
            MailboxOwner { kind: OwnerKind::Retained, address, name: kept.display_name, domain };
        all.push(ListedMailbox { id: MailboxId(id.0), owner, store: None });
    }
    // Duplicates are dropped, because a user who was removed between the two listings appears both
    // as a user and as a retained mailbox.
    let mut seen = std::collections::HashSet::new();
    all.retain(|one| seen.insert(one.id));
    let volumes = match parts.stores.volumes().await {
        Ok(volumes) => volumes,
        Err(error) => {
            return (
                all,
                Some(BackupError::Unavailable(format!("the archive cannot be read: {error}"))),
            );
        }
    };
    for volume in volumes {
        let name = format!("archive of {}", volume.id.month());
        let owner = MailboxOwner {
            kind: OwnerKind::Archive,
            address: String::new(),
            name,
            domain: String::new(),
        };
        all.push(ListedMailbox { id: volume.id, owner, store: Some(volume.store) });
    }
    (all, None)
}
