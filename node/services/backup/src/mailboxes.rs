//! Lists the mailboxes to back up, for both single-file backups and restore points.

use posthouse_cluster::GroupId;
use posthouse_directory::{Account, DomainId};
use posthouse_store::MailboxId;

use crate::{BackupError, Holder, Parts, Whose};

/// A mailbox to be backed up.
pub(crate) struct Listed {
    pub(crate) id: MailboxId,
    pub(crate) whose: Whose,
    /// The store of a mailbox that the directory does not track.
    pub(crate) store: Option<GroupId>,
}

/// Lists user, room and retained mailboxes, and archive volumes. If the volumes cannot be listed,
/// the error is returned with the other mailboxes.
pub(crate) async fn all(parts: &Parts) -> (Vec<Listed>, Option<BackupError>) {
    let (directory, domains) = (&parts.directory, parts.directory.domains());
    let domain = |id: Option<DomainId>| {
        domains
            .iter()
            .find(|one| Some(one.id) == id)
            .map(|one| one.name.clone())
            .unwrap_or_default()
    };
    let of_account = |account: &Account, holder: Holder| {
        let (name, domain) = (account.shown_name().to_owned(), domain(Some(account.domain)));
        let address =
            directory.address_of(account).unwrap_or_else(|| format!("{}@{domain}", account.name));
        let whose = Whose { holder, address, name, domain };
        Listed { id: MailboxId(account.id.0), whose, store: None }
    };
    let mut all: Vec<_> = directory.users().map(|user| of_account(&user, Holder::User)).collect();
    let rooms = directory.rooms().into_iter().filter_map(|id| directory.account(id));
    all.extend(rooms.map(|room| of_account(&room, Holder::Room)));
    for (id, kept) in directory.kept_mailboxes() {
        let (address, domain) = (kept.shown(id), domain(kept.domain));
        let whose = Whose { holder: Holder::Kept, address, name: kept.display_name, domain };
        all.push(Listed { id: MailboxId(id.0), whose, store: None });
    }
    // A user who was removed between the two listings appears twice.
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
        let whose =
            Whose { holder: Holder::Archive, address: String::new(), name, domain: String::new() };
        all.push(Listed { id: volume.id, whose, store: Some(volume.store) });
    }
    (all, None)
}
