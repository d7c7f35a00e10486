//! Replicas of stores that this node gives up. The folder gets another name before the log forgets the group: after a crash at any
//! moment either all is as it was, or the name says what is left to do. And replicas that begin anew: there a file in the folder says
//! so.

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

/// Gives up this node's replica of a store and the room that it takes.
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

/// Stops a store that the directory has never heard of, or not any more, and keeps its files: after a recovery with an older directory they
/// may be the last copy of somebody's mail.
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

/// Brings into the files of a store, durably, what only the log has, which is about to forget it.
async fn complete(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    let id = GroupId(store);
    // after a start nobody has opened it
    if node.group(id).is_none() && node.logged().contains(&id) {
        let info = StoreInfo { id: StoreId(store), ..StoreInfo::default() };
        if let Err(error) = open_store(node, layout, &info, &[]).await {
            use OpenError::{Behind, Damaged, Machine};
            match error.downcast_ref() {
                // it will not be better at the next try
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

/// Brings to its end what [`give_up`] had begun before a crash. Nothing happens if nothing is left of it.
pub(crate) async fn finish(node: &Node, layout: &Layout, store: u64) -> Result<()> {
    let folder = layout.given_up(store);
    match on_disk(node, move || folder.try_exists()).await? {
        true => forget(node, layout, store).await,
        false => Ok(()),
    }
}

/// Name of the file that says that the state in its folder is void.
const VOID: &str = "begin-anew";
/// Where that state is kept for a while: until the new copy is there, it may be the only one.
const BEFORE: &str = "before";
/// Name of the file that says that the database in its folder is damaged, and where that is kept for a while.
const DAMAGED: &str = "is-damaged";
const BROKEN: &str = "damaged";
const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Says that the state of a group in `folder` has to go before the group starts here again. Bodies stay: others may need them.
pub(crate) async fn mark_void(node: &Node, folder: PathBuf) -> Result<()> {
    mark(node, folder, VOID).await
}

/// Says that the database of a group in `folder` has to be replaced before the group starts here again. Its part of the log stays,
/// and so does what this node promised by it.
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

/// Whether [`mark_void`] said that.
pub(crate) fn is_void(folder: &Path) -> bool {
    folder.join(VOID).exists()
}

/// Sets the state aside that [`mark_void`] or [`mark_damaged`] named; the group takes a new copy then. Nothing happens if none was
/// named.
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

/// Moves the files in `folder` to a folder below it, then removes the mark that said so.
fn put_aside(folder: &Path, mark: &str, below: &str) -> io::Result<()> {
    let aside = folder.join(below);
    fs::create_dir_all(&aside)?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kept = aside.join(entry.file_name());
        if entry.file_type()?.is_file() && entry.file_name() != mark {
            match kept.exists() && below == BEFORE {
                // the older one was whole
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
        // it must not come back and take a later replica of the store along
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

/// The files of a folder, not those of folders in it.
fn sync_files(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            // a file of a database may go when that is closed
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

    /// What was done of giving up when the process died.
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
            // purged, so that a log that remembers would not go with an empty folder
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

    /// Files and folders, as they are now.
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
        // what is not in a checkpoint is lost with the power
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
