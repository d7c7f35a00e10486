//! Preserves the files of a local store that the directory does not list.

use anyhow::{Context, Result};
use posthouse_cluster::{GroupId, MachineError, Node, OpenError};
use posthouse_datadir::DataDirectory;
use posthouse_directory::{StoreId, StoreInfo};

use crate::{replica_removal::rename_store, start::open_store};

/// Stops a store that the directory does not list, but keeps its files. After a recovery with an
/// older directory, they may be the last copy of a user's mail.
pub(crate) async fn preserve_orphaned_store(
    node: &Node,
    layout: &DataDirectory,
    store: u64,
) -> Result<()> {
    checkpoint_store(node, layout, store).await?;
    node.stop_group(GroupId(store)).await?;
    rename_store(node, layout, store, layout.orphaned_store(store)).await?;
    Ok(node.forget_group(GroupId(store)).await?)
}

/// Durably writes the changes that exist only in the Raft log to the store's files, before the
/// group is dropped from the log.
async fn checkpoint_store(node: &Node, layout: &DataDirectory, store: u64) -> Result<()> {
    let id = GroupId(store);
    // After a restart, the store is not open yet and must be opened for the checkpoint.
    if node.group(id).is_none() && node.stored_groups().contains(&id) {
        let info = StoreInfo { id: StoreId(store), ..StoreInfo::default() };
        if let Err(error) = open_store(node, layout, &info, &[]).await {
            use OpenError::{Damaged, Machine, StateBehindLog};
            match error.downcast_ref() {
                // These errors are permanent, so the files are kept without the last changes
                // instead of retrying.
                Some(
                    Damaged(_)
                    | StateBehindLog(_)
                    | Machine(MachineError::Corrupt(_) | MachineError::Damaged(_)),
                ) => {
                    tracing::warn!(target: "warning", store,
                        "keeping the store's files without its latest changes: {error:#}");
                }
                _ => return Err(error),
            }
        }
    }
    match node.group(id) {
        Some(group) => group.checkpoint().await.context("cannot write its latest changes"),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use posthouse_store::{MailboxId, Quota, Request};

    use super::*;
    use crate::replica_removal::tests::node;

    /// Copies a directory recursively in its current state.
    fn copy_tree(from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let to = to.join(entry.file_name());
            match entry.file_type().unwrap().is_dir() {
                true => copy_tree(&entry.path(), &to),
                false => drop(fs::copy(entry.path(), to).unwrap()),
            }
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn orphaned_store_keeps_logged_changes_after_power_loss() {
        let (id, home) = (StoreId(7), 1);
        let info = StoreInfo { id, home, replicas: vec![home], ..StoreInfo::default() };
        let (before, after) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let [before, after] = [&before, &after].map(|at| DataDirectory::create(at.path()).unwrap());
        let first = node(&before).await;
        let store = open_store(&first, &before, &info, &[]).await.unwrap();
        store.group().checkpoint().await.unwrap();
        // A power failure loses all database changes since the last checkpoint.
        copy_tree(&before.store(id.0), &after.store(id.0));
        let mailbox = MailboxId(uuid::Uuid::from_u128(0x1234_5678_9abc_def0_1234_5678_9abc_def0));
        let quota = Quota::default();
        store.request(Request::BeginMailbox { mailbox, quota }).await.unwrap();
        copy_tree(&before.log(), &after.log());
        drop(store);
        first.shutdown().await.unwrap();

        let second = node(&after).await;
        preserve_orphaned_store(&second, &after, id.0).await.unwrap();
        assert!(!second.stored_groups().contains(&GroupId(id.0)));
        second.shutdown().await.unwrap();
        let kept = fs::read(after.orphaned_store(id.0).join("store.db")).unwrap();
        assert!(kept.windows(16).any(|bytes| bytes == mailbox.0.as_bytes()));
    }
}
