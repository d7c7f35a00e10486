//! Removes or resets a local replica safely. For a removal, the directory is renamed before the
//! group is dropped from the Raft log, so after a crash either nothing has changed or the new name
//! shows that the removal must be finished. A pending reset is recorded by a marker file in the
//! directory.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::{Context, Result};
use posthouse_cluster::{GroupId, Node};
use posthouse_datadir::DataDirectory;
use posthouse_store::DetachedStore;

use crate::{diverged_replica::DivergedCopy, sync_renewal};

/// Removes this node's replica of a store and frees its disk space.
pub(crate) async fn remove_replica(node: &Node, layout: &DataDirectory, store: u64) -> Result<()> {
    node.stop_group(GroupId(store)).await?;
    finish_removal(node, layout, store).await?;
    rename_store(node, layout, store, layout.removed_store(store)).await?;
    purge(node, layout, store).await
}

/// Durably renames the directory of a stopped store, if the directory exists.
pub(crate) async fn rename_store(
    node: &Node,
    layout: &DataDirectory,
    store: u64,
    to: PathBuf,
) -> Result<()> {
    let (data, from) = (layout.data.clone(), layout.store(store));
    run_blocking(node, move || {
        ignore_not_found(fs::rename(from, to))?;
        sync_directory(&data)
    })
    .await
}

/// Finishes a [`remove_replica`] that a crash interrupted. Does nothing if no removal is pending.
pub(crate) async fn finish_removal(node: &Node, layout: &DataDirectory, store: u64) -> Result<()> {
    let folder = layout.removed_store(store);
    match run_blocking(node, move || folder.try_exists()).await? {
        true => purge(node, layout, store).await,
        false => Ok(()),
    }
}

/// The marker file that declares the state in its directory invalid.
const RESET_MARKER: &str = "begin-anew";
/// The subdirectory in which the invalid state is collected before it becomes a [`DivergedCopy`].
const PRE_RESET_DIR: &str = "before";
/// The marker file that declares the database in its directory corrupt. The database is then kept
/// in `CORRUPT_DIR` for a while.
const CORRUPT_MARKER: &str = "is-damaged";
const CORRUPT_DIR: &str = "damaged";
pub(crate) const QUARANTINE_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// Marks the state of the group in `folder` to be set aside before the group next starts on this
/// node. Message bodies are kept, because other replicas may need them.
pub async fn mark_for_reset(node: &Node, folder: PathBuf) -> Result<()> {
    write_marker(node, folder, RESET_MARKER).await
}

/// Marks the database of the group in `folder` to be replaced before the group next starts on this
/// node. The group's Raft log is kept, including this node's votes and acknowledged entries.
pub(crate) async fn mark_corrupt(node: &Node, folder: PathBuf) -> Result<()> {
    write_marker(node, folder, CORRUPT_MARKER).await
}

async fn write_marker(node: &Node, folder: PathBuf, name: &'static str) -> Result<()> {
    let write = move || {
        fs::File::create(folder.join(name))?.sync_all()?;
        sync_directory(&folder)
    };
    run_blocking(node, write).await
}

/// Returns whether [`mark_for_reset`] has marked the state in `folder`.
pub(crate) fn is_marked_for_reset(folder: &Path) -> bool {
    folder.join(RESET_MARKER).exists()
}

/// Returns the directory of a group's replica.
pub(crate) fn replica_folder(layout: &DataDirectory, group: GroupId) -> PathBuf {
    if group == GroupId::DOMAIN { layout.domain() } else { layout.store(group.0) }
}

/// Sets aside the state that [`mark_for_reset`] or [`mark_corrupt`] has marked, so that the group
/// fetches a new copy.
pub(crate) async fn reset_if_marked(
    node: &Node,
    layout: &DataDirectory,
    group: GroupId,
) -> Result<()> {
    let folder = replica_folder(layout, group);
    if is_marked_for_reset(&folder) {
        node.stop_group(group).await?;
        let files = folder.clone();
        run_blocking(node, move || sync_files(&files)).await?;
        node.forget_group(group).await?;
        // A replica that was too old to be compared may be the only evidence of a loss. A needless
        // renewal costs downloads, but without a needed one clients miss mail and never notice.
        if group != GroupId::DOMAIN {
            sync_renewal::request(layout, group).await?;
        }
        if holds_earlier_state(&folder, PRE_RESET_DIR)? {
            keep_diverged(node, layout, group).await?;
        }
        run_blocking(node, move || quarantine_files(&folder, RESET_MARKER, PRE_RESET_DIR)).await?;
    } else if folder.join(CORRUPT_MARKER).exists() {
        node.stop_group(group).await?;
        run_blocking(node, move || quarantine_corrupt(&folder)).await?;
    }
    keep_diverged(node, layout, group).await
}

/// Turns the contents of `PRE_RESET_DIR`, which a crash or an earlier release may also have left,
/// into a [`DivergedCopy`]. The replica must not run before, because it would erase the bodies.
async fn keep_diverged(node: &Node, layout: &DataDirectory, group: GroupId) -> Result<()> {
    let folder = replica_folder(layout, group);
    let collected = folder.join(PRE_RESET_DIR);
    if !collected.try_exists()? {
        return Ok(());
    }
    let copy = DivergedCopy::unused(layout, node.id(), group, node.environment().clock.now());
    let layout = layout.clone();
    run_blocking(node, move || {
        DetachedStore::link_bodies(&folder, &collected)?;
        fs::create_dir_all(layout.diverged())?;
        sync_directory(&layout.data)?;
        fs::rename(collected, &copy.folder)?;
        sync_directory(&layout.diverged())?;
        sync_directory(&folder)
    })
    .await
}

/// Returns whether a subdirectory holds an earlier state, as opposed to some files of the current
/// one that were moved before a crash.
fn holds_earlier_state(folder: &Path, subdirectory: &str) -> io::Result<bool> {
    let names = file_names(&folder.join(subdirectory))?;
    Ok(names.iter().any(|name| folder.join(name).is_file()))
}

fn quarantine_corrupt(folder: &Path) -> io::Result<()> {
    if holds_earlier_state(folder, CORRUPT_DIR)? {
        let earlier = format!("{CORRUPT_DIR}-{}", uuid::Uuid::new_v4());
        fs::rename(folder.join(CORRUPT_DIR), folder.join(earlier))?;
    }
    quarantine_files(folder, CORRUPT_MARKER, CORRUPT_DIR)
}

/// Deletes the corrupt databases that were set aside more than `QUARANTINE_RETENTION` before `now`.
/// The replica in `folder` must be complete again. This function blocks.
pub(crate) fn delete_expired_corrupt(folder: &Path, now: SystemTime) -> io::Result<()> {
    for name in file_names(folder)?.iter().filter(|name| name.starts_with(CORRUPT_DIR)) {
        let path = folder.join(name);
        if now
            .duration_since(path.metadata()?.modified()?)
            .is_ok_and(|age| age > QUARANTINE_RETENTION)
        {
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}

/// Returns the sorted names in a directory, which need not exist.
pub(crate) fn file_names(folder: &Path) -> io::Result<BTreeSet<String>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        entries => {
            entries?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        }
    }
}

/// Moves the files in `folder` to a subdirectory, and then removes the marker file.
fn quarantine_files(folder: &Path, marker: &str, subdirectory: &str) -> io::Result<()> {
    let quarantine = folder.join(subdirectory);
    fs::create_dir_all(&quarantine)?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let destination = quarantine.join(entry.file_name());
        if entry.file_type()?.is_file() && entry.file_name() != marker {
            fs::rename(entry.path(), destination)?;
        }
    }
    sync_directory(&quarantine)?;
    sync_directory(folder)?;
    fs::remove_file(folder.join(marker))?;
    sync_directory(folder)
}

async fn purge(node: &Node, layout: &DataDirectory, store: u64) -> Result<()> {
    node.forget_group(GroupId(store)).await?;
    let (data, folder) = (layout.data.clone(), layout.removed_store(store));
    run_blocking(node, move || {
        ignore_not_found(fs::remove_dir_all(folder))?;
        // The directory must not reappear after a crash, because that would remove a later replica
        // of the store.
        sync_directory(&data)
    })
    .await
}

async fn run_blocking<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let done = node.environment().blocking(work).await.map_err(anyhow::Error::msg)?;
    done.context("cannot move or delete the files of a replica")
}

fn ignore_not_found(outcome: io::Result<()>) -> io::Result<()> {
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
            // A missing file is ignored, because a database may delete one of its files when it is
            // closed.
            ignore_not_found(fs::File::open(entry.path()).and_then(|file| file.sync_all()))?;
        }
    }
    Ok(())
}

pub(crate) fn sync_directory(folder: &Path) -> io::Result<()> {
    fs::File::open(folder)?.sync_all()
}

#[cfg(test)]
pub(crate) mod tests {
    use posthouse_cluster::{Environment, NodeId, NodeOptions};
    use posthouse_directory::{StoreId, StoreInfo};
    use posthouse_store::{MailboxId, Quota, Request, Response};

    use super::*;
    use crate::start::open_store;

    /// The last step of the removal that was completed before the crash.
    #[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
    enum CrashPoint {
        Nothing,
        Renamed,
        Forgotten,
        HalfRemoved,
        All,
    }

    pub(crate) async fn node(layout: &DataDirectory) -> Node {
        let options = NodeOptions::standalone(NodeId(1), layout.log());
        Node::open(Environment::real(), options).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn replica_reopens_after_interrupted_removal() {
        let (id, home) = (StoreId(7), 1);
        let info = StoreInfo { id, home, replicas: vec![home], ..StoreInfo::default() };
        for done in [
            CrashPoint::Nothing,
            CrashPoint::Renamed,
            CrashPoint::Forgotten,
            CrashPoint::HalfRemoved,
            CrashPoint::All,
        ] {
            let folder = tempfile::tempdir().unwrap();
            let layout = DataDirectory::create(folder.path()).unwrap();
            let first = node(&layout).await;
            let store = open_store(&first, &layout, &info, &[]).await.unwrap();
            let mailbox = MailboxId(uuid::Uuid::from_u128(5));
            let quota = Quota::default();
            store.request(Request::BeginMailbox { mailbox, quota }).await.unwrap();
            // The checkpoint purges the log, so a log that still knows the group is inconsistent
            // with an empty directory.
            store.group().checkpoint().await.unwrap();
            drop(store);
            let (from, to) = (layout.store(id.0), layout.removed_store(id.0));
            match done {
                CrashPoint::Nothing => {}
                CrashPoint::All => remove_replica(&first, &layout, id.0).await.unwrap(),
                _ => {
                    first.stop_group(GroupId(id.0)).await.unwrap();
                    fs::rename(&from, &to).unwrap();
                    if done != CrashPoint::Renamed {
                        first.forget_group(GroupId(id.0)).await.unwrap();
                    }
                    if done == CrashPoint::HalfRemoved {
                        fs::remove_file(to.join("store.db")).unwrap();
                    }
                }
            }
            first.shutdown().await.unwrap();
            drop(first);
            let second = node(&layout).await;
            assert_eq!(
                second.stored_groups().contains(&GroupId(id.0)),
                done <= CrashPoint::Renamed,
                "{done:?}"
            );
            let store = open_store(&second, &layout, &info, &[]).await;
            let store = store.unwrap_or_else(|error| panic!("{done:?}: {error:#}"));
            let folders = store.request(Request::Folders { mailbox }).await.unwrap();
            let exists = matches!(folders, Response::Folders(_));
            assert_eq!(exists, done == CrashPoint::Nothing, "{done:?}: {folders:?}");
            assert!(!to.exists(), "{done:?}");
            second.shutdown().await.unwrap();
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn reset_replica_keeps_message_bodies() {
        let (id, home) = (StoreId(7), 1);
        let info = StoreInfo { id, home, replicas: vec![home], ..StoreInfo::default() };
        let folder = tempfile::tempdir().unwrap();
        let layout = DataDirectory::create(folder.path()).unwrap();
        let node = node(&layout).await;
        let store = open_store(&node, &layout, &info, &[]).await.unwrap();
        let mailbox = MailboxId(uuid::Uuid::from_u128(5));
        let quota = Quota::default();
        store.request(Request::BeginMailbox { mailbox, quota }).await.unwrap();
        store.group().checkpoint().await.unwrap();
        drop(store);
        let (own, kept) = (layout.store(id.0), layout.store(id.0).join("bodies/kept"));
        fs::write(&kept, b"x").unwrap();
        mark_for_reset(&node, own.clone()).await.unwrap();
        let store = open_store(&node, &layout, &info, &[]).await.unwrap();
        let folders = store.request(Request::Folders { mailbox }).await.unwrap();
        assert!(!matches!(folders, Response::Folders(_)), "{folders:?}");
        assert!(kept.exists() && !is_marked_for_reset(&own));
        assert!(DivergedCopy::list(&layout).unwrap()[0].folder.join("store.db").exists());
        node.shutdown().await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn each_reset_is_kept_with_its_bodies_and_outlives_the_replica() {
        let data = tempfile::tempdir().unwrap();
        let layout = DataDirectory::create(data.path()).unwrap();
        let node = node(&layout).await;
        let folder = layout.store(7);
        for name in ["bodies", PRE_RESET_DIR] {
            fs::create_dir_all(folder.join(name)).unwrap();
        }
        fs::write(folder.join("bodies/log"), "body").unwrap();
        fs::write(folder.join("before/store.db"), "earlier release").unwrap();
        for content in ["first", "second"] {
            fs::write(folder.join("store.db"), content).unwrap();
            mark_for_reset(&node, folder.clone()).await.unwrap();
            reset_if_marked(&node, &layout, GroupId(7)).await.unwrap();
        }
        remove_replica(&node, &layout, 7).await.unwrap();
        let copies = DivergedCopy::list(&layout).unwrap();
        let contents = |name| -> Vec<_> {
            copies.iter().map(|copy| fs::read_to_string(copy.folder.join(name)).unwrap()).collect()
        };
        assert_eq!(contents("store.db"), ["earlier release", "first", "second"]);
        assert_eq!(contents("bodies/log"), ["body"; 3]);
        node.shutdown().await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn every_reset_of_a_store_renews_the_sync_states() {
        let data = tempfile::tempdir().unwrap();
        let layout = DataDirectory::create(data.path()).unwrap();
        let node = node(&layout).await;
        for group in [GroupId::DOMAIN, GroupId(7)] {
            let folder = replica_folder(&layout, group);
            fs::create_dir_all(folder.join("bodies")).unwrap();
            fs::write(folder.join("store.db"), "state").unwrap();
            mark_for_reset(&node, folder).await.unwrap();
            reset_if_marked(&node, &layout, group).await.unwrap();
        }
        let pending = sync_renewal::pending(&layout).unwrap();
        assert_eq!(Vec::from_iter(pending.iter().map(|renewal| renewal.store)), [GroupId(7)]);
        node.shutdown().await.unwrap();
    }

    #[test]
    fn corrupt_databases_are_kept_separately_and_expire() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path();
        for (content, age) in [("recent", Duration::ZERO), ("old", 2 * QUARANTINE_RETENTION)] {
            fs::write(folder.join("store.db"), content).unwrap();
            fs::write(folder.join(CORRUPT_MARKER), "").unwrap();
            quarantine_corrupt(folder).unwrap();
            let kept = fs::File::open(folder.join(CORRUPT_DIR)).unwrap();
            kept.set_modified(SystemTime::now() - age).unwrap();
        }
        delete_expired_corrupt(folder, SystemTime::now()).unwrap();
        let read = |name| fs::read_to_string(folder.join(name).join("store.db")).unwrap();
        assert_eq!(Vec::from_iter(file_names(folder).unwrap().into_iter().map(read)), ["recent"]);
    }
}
