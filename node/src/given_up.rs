//! Removes or resets a local replica safely. For a removal, the directory is renamed before the
//! group is dropped from the Raft log, so after a crash either nothing has changed or the new name
//! shows that the removal must be finished. A pending reset is recorded by a marker file in the
//! directory.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use posthouse_cluster::{GroupId, MachineError, Node, OpenError};
use posthouse_datadir::Layout;
use posthouse_directory::{StoreId, StoreInfo};

use crate::start::open_store;

/// Removes this node's replica of a store and frees its disk space.
pub(crate) async fn give_up(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    node.stop_group(GroupId(store)).await?;
    finish(node, layout, store).await?;
    let (data, from, to) = (layout.data.clone(), layout.store(store), layout.given_up(store));
    on_disk(node, move || {
        present(fs::rename(from, to))?;
        sync(&data)
    })
    .await?;
    forget(node, layout, store).await
}

/// Stops a store that the directory does not list, but keeps its files. After a recovery with an
/// older directory, they may be the last copy of a user's mail.
pub(crate) async fn set_aside(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    complete(node, layout, store).await?;
    node.stop_group(GroupId(store)).await?;
    let (data, from, to) = (layout.data.clone(), layout.store(store), layout.set_aside(store));
    on_disk(node, move || {
        present(fs::rename(from, to))?;
        sync(&data)
    })
    .await?;
    Ok(node.forget_group(GroupId(store)).await?)
}

/// Durably writes the changes that exist only in the Raft log to the store's files, before the
/// group is dropped from the log.
async fn complete(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    let id = GroupId(store);
    // After a restart, the store has not been opened yet.
    if node.group(id).is_none() && node.logged().contains(&id) {
        let info = StoreInfo { id: StoreId(store), ..StoreInfo::default() };
        if let Err(error) = open_store(node, layout, &info, &[]).await {
            use OpenError::{Behind, Damaged, Machine};
            match error.downcast_ref() {
                // These errors are permanent, so a retry would not help.
                Some(
                    Damaged(_)
                    | Behind(_)
                    | Machine(MachineError::Corrupt(_) | MachineError::Damaged(_)),
                ) => {
                    tracing::warn!(target: "warning", store, "kept without its last changes: {error:#}");
                }
                _ => return Err(error),
            }
        }
    }
    match node.group(id) {
        Some(group) => group.checkpoint().await.context("its last changes cannot be written"),
        None => Ok(()),
    }
}

/// Finishes a [`remove_replica`] that a crash interrupted. Does nothing if no removal is pending.
pub(crate) async fn finish(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    let folder = layout.given_up(store);
    match on_disk(node, move || folder.try_exists()).await? {
        true => forget(node, layout, store).await,
        false => Ok(()),
    }
}

/// The marker file that declares the state in its directory invalid.
const VOID: &str = "begin-anew";
/// The subdirectory that keeps the invalid state for a while, because it may be the only copy until
/// the new one has arrived.
const BEFORE: &str = "before";
/// The marker file that declares the database in its directory corrupt. The database is then kept
/// in `CORRUPT_DIR` for a while.
const DAMAGED: &str = "is-damaged";
const BROKEN: &str = "damaged";
const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Marks the state of the group in `folder` to be discarded before the group next starts on this
/// node. Message bodies are kept, because other replicas may need them.
pub(crate) async fn mark_void(node: &Node, folder: PathBuf) -> Result<()> {
    mark(node, folder, VOID).await
}

/// Marks the database of the group in `folder` to be replaced before the group next starts on this
/// node. The group's Raft log is kept, including this node's votes and acknowledged entries.
pub(crate) async fn mark_damaged(node: &Node, folder: PathBuf) -> Result<()> {
    mark(node, folder, DAMAGED).await
}

async fn mark(node: &Node, folder: PathBuf, name: &'static str) -> Result<()> {
    let mark = move || {
        fs::File::create(folder.join(name))?.sync_all()?;
        sync(&folder)
    };
    on_disk(node, mark).await
}

/// Returns whether [`mark_for_reset`] has marked the state in `folder`.
pub(crate) fn is_void(folder: &Path) -> bool {
    folder.join(VOID).exists()
}

/// Quarantines state that [`mark_for_reset`] or [`mark_corrupt`] has marked, so that the group
/// fetches a new copy. Also deletes quarantined state that is older than `QUARANTINE_RETENTION`.
pub(crate) async fn begin_anew(node: &Node, group: GroupId, folder: PathBuf) -> Result<()> {
    let look = folder.clone();
    let marks = move || {
        for kept in [BEFORE, BROKEN].map(|name| look.join(name)) {
            let since = fs::metadata(&kept).and_then(|known| known.modified()).ok();
            if since.and_then(|since| since.elapsed().ok()).is_some_and(|age| age > KEPT) {
                fs::remove_dir_all(kept)?;
            }
        }
        Ok((is_void(&look), look.join(DAMAGED).exists()))
    };
    let (void, damaged) = on_disk(node, marks).await?;
    if void {
        node.stop_group(group).await?;
        let files = folder.clone();
        on_disk(node, move || sync_files(&files)).await?;
        node.forget_group(group).await?;
        let folder = folder.clone();
        on_disk(node, move || put_aside(&folder, VOID, BEFORE)).await?;
    }
    if damaged && !void {
        node.stop_group(group).await?;
        on_disk(node, move || put_aside(&folder, DAMAGED, BROKEN)).await?;
    }
    Ok(())
}

/// Moves the files in `folder` to a subdirectory, and then removes the marker file.
fn put_aside(folder: &Path, mark: &str, below: &str) -> io::Result<()> {
    let aside = folder.join(below);
    fs::create_dir_all(&aside)?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kept = aside.join(entry.file_name());
        if entry.file_type()?.is_file() && entry.file_name() != mark {
            match kept.exists() && below == BEFORE {
                // The earlier copy is kept because it was complete.
                true => fs::remove_file(entry.path())?,
                false => fs::rename(entry.path(), kept)?,
            }
        }
    }
    sync(&aside)?;
    sync(folder)?;
    fs::remove_file(folder.join(mark))?;
    sync(folder)
}

async fn forget(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    node.forget_group(GroupId(store)).await?;
    let (data, folder) = (layout.data.clone(), layout.given_up(store));
    on_disk(node, move || {
        present(fs::remove_dir_all(folder))?;
        // The directory must not reappear after a crash, because that would remove a later replica
        // of the store.
        sync(&data)
    })
    .await
}

async fn on_disk<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let done = node.environment().blocking(work).await.map_err(anyhow::Error::msg)?;
    done.context("files of a replica that was given up")
}

fn present(outcome: io::Result<()>) -> io::Result<()> {
    outcome.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}

/// Syncs the files in a directory, but not those in its subdirectories.
fn sync_files(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            // A database may delete one of its files when it is closed.
            present(fs::File::open(entry.path()).and_then(|file| file.sync_all()))?;
        }
    }
    Ok(())
}

fn sync(folder: &Path) -> io::Result<()> {
    fs::File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{Environment, NodeId, NodeOptions};
    use posthouse_store::{MailboxId, Quota, Request, Response};

    use super::*;

    /// The last step of the removal that was completed before the crash.
    #[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
    enum Done {
        Nothing,
        Renamed,
        Forgotten,
        HalfRemoved,
        All,
    }

    async fn node(layout: &Layout) -> Node {
        let options = NodeOptions::alone(NodeId(1), layout.log());
        Node::open(Environment::real(), options).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_replica_that_was_given_up_half_way_can_come_back() {
        let (id, home) = (StoreId(7), 1);
        let info = StoreInfo { id, home, replicas: vec![home], ..StoreInfo::default() };
        for done in [Done::Nothing, Done::Renamed, Done::Forgotten, Done::HalfRemoved, Done::All] {
            let folder = tempfile::tempdir().unwrap();
            let layout = Layout::create(folder.path()).unwrap();
            let first = node(&layout).await;
            let store = open_store(&first, &layout, &info, &[]).await.unwrap();
            let mailbox = MailboxId(uuid::Uuid::from_u128(5));
            let quota = Quota::default();
            store.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
            // The checkpoint purges the log, so a log that still knows the group is inconsistent
            // with an empty directory.
            store.group().checkpoint().await.unwrap();
            drop(store);
            let (from, to) = (layout.store(id.0), layout.given_up(id.0));
            match done {
                Done::Nothing => {}
                Done::All => give_up(&first, &layout, id.0).await.unwrap(),
                _ => {
                    first.stop_group(GroupId(id.0)).await.unwrap();
                    fs::rename(&from, &to).unwrap();
                    if done != Done::Renamed {
                        first.forget_group(GroupId(id.0)).await.unwrap();
                    }
                    if done == Done::HalfRemoved {
                        fs::remove_file(to.join("store.db")).unwrap();
                    }
                }
            }
            first.shutdown().await.unwrap();
            drop(first);
            let second = node(&layout).await;
            assert_eq!(second.logged().contains(&GroupId(id.0)), done <= Done::Renamed, "{done:?}");
            let store = open_store(&second, &layout, &info, &[]).await;
            let store = store.unwrap_or_else(|error| panic!("{done:?}: {error:#}"));
            let folders = store.request(Request::Folders { mailbox }).await.unwrap();
            let there = matches!(folders, Response::Folders(_));
            assert_eq!(there, done == Done::Nothing, "{done:?}: {folders:?}");
            assert!(!to.exists(), "{done:?}");
            second.shutdown().await.unwrap();
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_replica_that_begins_anew_keeps_its_bodies() {
        let (id, home) = (StoreId(7), 1);
        let info = StoreInfo { id, home, replicas: vec![home], ..StoreInfo::default() };
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::create(folder.path()).unwrap();
        let node = node(&layout).await;
        let store = open_store(&node, &layout, &info, &[]).await.unwrap();
        let mailbox = MailboxId(uuid::Uuid::from_u128(5));
        let quota = Quota::default();
        store.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
        store.group().checkpoint().await.unwrap();
        drop(store);
        let (own, kept) = (layout.store(id.0), layout.store(id.0).join("bodies/kept"));
        fs::write(&kept, b"x").unwrap();
        mark_void(&node, own.clone()).await.unwrap();
        let store = open_store(&node, &layout, &info, &[]).await.unwrap();
        let folders = store.request(Request::Folders { mailbox }).await.unwrap();
        assert!(!matches!(folders, Response::Folders(_)), "{folders:?}");
        assert!(kept.exists() && !is_void(&own));
        assert!(own.join(BEFORE).join("store.db").exists(), "until the new copy is whole");
        node.shutdown().await.unwrap();
    }

    /// Copies a directory recursively in its current state.
    fn copy(from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let to = to.join(entry.file_name());
            match entry.file_type().unwrap().is_dir() {
                true => copy(&entry.path(), &to),
                false => drop(fs::copy(entry.path(), to).unwrap()),
            }
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_store_that_nobody_knows_is_kept_with_what_only_the_log_had_when_the_power_went() {
        let (id, home) = (StoreId(7), 1);
        let info = StoreInfo { id, home, replicas: vec![home], ..StoreInfo::default() };
        let (before, after) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let [before, after] = [&before, &after].map(|at| Layout::create(at.path()).unwrap());
        let first = node(&before).await;
        let store = open_store(&first, &before, &info, &[]).await.unwrap();
        store.group().checkpoint().await.unwrap();
        // A power failure loses all database changes since the last checkpoint.
        copy(&before.store(id.0), &after.store(id.0));
        let mailbox = MailboxId(uuid::Uuid::from_u128(0x1234_5678_9abc_def0_1234_5678_9abc_def0));
        let quota = Quota::default();
        store.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
        copy(&before.log(), &after.log());
        drop(store);
        first.shutdown().await.unwrap();

        let second = node(&after).await;
        set_aside(&second, &after, id.0).await.unwrap();
        assert!(!second.logged().contains(&GroupId(id.0)));
        second.shutdown().await.unwrap();
        let kept = fs::read(after.set_aside(id.0).join("store.db")).unwrap();
        assert!(kept.windows(16).any(|bytes| bytes == mailbox.0.as_bytes()));
    }
}
