//! Restore tests. The newest restore point is restored in batches into a scratch store, as it would
//! be onto a blank node, and compared with its manifests. The data that only older restore points
//! refer to is then read and verified. A test writes nothing to the target: the next backup repairs
//! what it finds.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    io::Write,
    path::Path,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use posthouse_directory::{Standby, init_cluster_from_backup};
use posthouse_store::{Store, StoreOptions, Stores};

use crate::{
    BackupError, BackupProgress, Repository, RestorePoint, RestoreTestReport, Result, SavedFolder,
    SavedItem, SavedMailbox, SavedQueue, TestedMailbox, blocking,
    file::{
        FullRestore,
        point_reader::{MailboxSelection, PointReader, batches},
    },
    mailbox_reader::{FolderChanges, MailboxReader},
    repository::{manifest::MailboxManifest, pack::hash_of},
    views::add_report_line,
};

/// The maximum size of the messages in the scratch store at one time. A folder segment is never
/// split.
pub(crate) const BATCH_BYTES: u64 = 512 << 20;

pub(crate) struct RestoreTest<'a> {
    pub(crate) env: &'a Environment,
    /// A repository handle with empty caches.
    pub(crate) repository: Repository,
    /// The scratch directory, which exists only during the test.
    pub(crate) scratch: &'a Path,
    /// See [`BATCH_BYTES`].
    pub(crate) batch_bytes: u64,
    /// Whether the test, as an exception, marks damaged packs and repairs restore point files.
    pub(crate) marks_damage: bool,
    pub(crate) progress: &'a Mutex<BackupProgress>,
    pub(crate) report: &'a mut RestoreTestReport,
    /// The result for each mailbox, in the order of the restore point.
    pub(crate) mailboxes: &'a mut Vec<TestedMailbox>,
}

/// A private node with a scratch store. It is shut down even if the restore test is dropped.
struct ScratchNode(Option<Node>);

impl Drop for ScratchNode {
    fn drop(&mut self) {
        if let (Some(node), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async move { node.shutdown().await });
        }
    }
}

/// Removes a directory if it exists.
pub(crate) async fn remove_dir(folder: &Path) -> Result<()> {
    match tokio::fs::remove_dir_all(folder).await {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

/// Describes the first of the totals of messages, mailboxes and bytes that was not restored as it
/// was saved.
fn differing_total(saved: [u64; 3], restored: [u64; 3]) -> Option<String> {
    let mut totals = saved.into_iter().zip(restored).zip(["messages", "mailboxes", "bytes"]);
    let ((saved, restored), unit) = totals.find(|((saved, restored), _)| saved != restored)?;
    Some(match saved.checked_sub(restored) {
        Some(missing) => format!("{missing} of {saved} {unit}"),
        None => format!("the total of {saved} {unit}, because {restored} were found"),
    })
}

impl RestoreTest<'_> {
    pub(crate) async fn run(&mut self) -> Result<()> {
        remove_dir(self.scratch).await?;
        let done = self.restore_and_read().await;
        for pack in self.repository.damaged_packs() {
            add_report_line(&mut self.report.damaged, &pack.display_path());
        }
        let marked = if self.marks_damage { self.repository.report_damage().await } else { Ok(()) };
        done.and(marked).and(remove_dir(self.scratch).await)
    }

    async fn restore_and_read(&mut self) -> Result<()> {
        let repository = self.repository.clone();
        repository.track_reads();
        for id in repository.point_files().await?.into_keys() {
            for path in repository.check_point(id, self.marks_damage).await? {
                add_report_line(&mut self.report.damaged, &path);
            }
        }
        let summaries = repository.summaries().await?;
        let newest = summaries.last().ok_or(BackupError::NotFound("restore point"))?;
        let point = repository.point(newest.info.id).await?;
        self.report.point = Some(point.info.clone());
        self.set_step("running a test restore");
        self.progress.lock().mailboxes = point.info.mailboxes;
        *self.mailboxes = point
            .mailboxes
            .iter()
            .filter(|one| !one.id.is_migration_state())
            .map(TestedMailbox::new)
            .collect();
        let began = self.env.clock.monotonic();
        self.test_directory(&point).await?;
        self.count_recovery_time(began);
        self.test_mailboxes(&point).await?;
        let (saved, restored) = (&point.info, &*self.report);
        if let Some(line) = differing_total(
            [saved.messages, saved.mailboxes, saved.bytes],
            [restored.messages, restored.mailboxes, restored.bytes],
        ) {
            self.report.differences.insert(0, line);
        }
        self.set_step("verifying the data of older restore points");
        let inventory = repository.inventory().await?;
        let needed: HashSet<_> =
            summaries.iter().flat_map(|summary| summary.packs.iter().copied()).collect();
        for file in inventory.files().filter(|file| needed.contains(&file.pack)) {
            repository.verify_unread(file).await?;
        }
        let incomplete =
            newest.packs.iter().filter(|pack| inventory.files_of(**pack).len() < pack.copies());
        incomplete.chain(&inventory.wrong_size).for_each(|pack| repository.record_damage(*pack));
        Ok(())
    }

    fn set_step(&self, step: &str) {
        self.progress.lock().step = step.into();
    }

    fn count_recovery_time(&mut self, began: Duration) {
        let elapsed = self.env.clock.monotonic().saturating_sub(began);
        self.report.recovery_ms += u64::try_from(elapsed.as_millis()).unwrap_or_default();
    }

    fn report_difference(&mut self, mailbox: &SavedMailbox, what: &str) {
        add_report_line(
            &mut self.report.differences,
            &format!("{}: {what}", mailbox.owner.label()),
        );
    }

    /// Builds the directory of a new cluster from the restore point, which reads every account.
    async fn test_directory(&mut self, point: &Arc<RestorePoint>) -> Result<()> {
        tokio::fs::create_dir_all(self.scratch).await?;
        let records =
            PointReader::selected(self.repository.clone(), point.clone(), true, Vec::new());
        let database = self.scratch.join(posthouse_directory::BACKUP_FILE);
        let mut file = std::fs::File::create(&database)?;
        let mut restore = FullRestore::from_reader(records).await?;
        let begun = match restore.read_directory(|part| file.write_all(part)).await {
            Ok(()) => self.open_directory(&database).await,
            Err(lost @ BackupError::MissingOrDamaged(_)) => Err(lost),
            Err(error) => return Err(error),
        };
        if let Err(error) = begun {
            add_report_line(&mut self.report.differences, &format!("users and settings: {error}"));
        }
        Ok(())
    }

    async fn open_directory(&mut self, database: &Path) -> Result<()> {
        self.report.queued = SavedQueue::extract(database).await?.count().await?;
        let folder = self.scratch.to_owned();
        blocking(move || {
            let begun =
                init_cluster_from_backup(&folder, ("trial", ""), &[], 0, Standby::default());
            begun.map(drop).map_err(BackupError::storage)
        })
        .await
    }

    async fn test_mailboxes(&mut self, point: &Arc<RestorePoint>) -> Result<()> {
        let (mut batch, mut bytes): (MailboxSelection, u64) = Default::default();
        for mailbox in &point.mailboxes {
            let MailboxManifest { folders, audit_log, documents } =
                match self.repository.read_manifest(mailbox.manifest).await {
                    Ok(list) => list,
                    Err(BackupError::MissingOrDamaged(_)) => {
                        self.repository.record_damage(mailbox.manifest.pack);
                        self.report_difference(mailbox, "the folder list is missing or damaged");
                        continue;
                    }
                    Err(error) => return Err(error),
                };
            let bare = |one: &SavedFolder| SavedFolder {
                state: one.state.clone(),
                properties: one.properties.clone(),
                segments: Vec::new(),
            };
            let bare: Vec<_> = folders.iter().map(bare).collect();
            let mut some = bare.clone();
            for (at, folder) in folders.into_iter().enumerate() {
                for segment in folder.segments {
                    if bytes > 0 && bytes + segment.bytes > self.batch_bytes {
                        let folders = std::mem::replace(&mut some, bare.clone());
                        batch.push((
                            mailbox.clone(),
                            Some(MailboxManifest { folders, ..MailboxManifest::default() }),
                        ));
                        self.test_batch(point, std::mem::take(&mut batch)).await?;
                        bytes = 0;
                    }
                    bytes += segment.bytes;
                    some[at].segments.push(segment);
                }
            }
            batch.push((
                mailbox.clone(),
                Some(MailboxManifest { folders: some, audit_log, documents }),
            ));
            self.report.mailboxes += u64::from(!mailbox.id.is_migration_state());
            self.progress.lock().done = self.report.mailboxes;
        }
        self.test_batch(point, batch).await
    }

    async fn test_batch(
        &mut self,
        point: &Arc<RestorePoint>,
        batch: MailboxSelection,
    ) -> Result<()> {
        remove_dir(self.scratch).await?;
        tokio::fs::create_dir_all(self.scratch).await?;
        let segments = batch
            .iter()
            .flat_map(|one| one.1.iter().flat_map(|list| &list.folders))
            .flat_map(|one| &one.segments);
        // The data is written to both the Raft log and the store, and space must remain for
        // incoming mail.
        let required =
            3 * segments.map(|segment| segment.bytes).sum::<u64>() + 4 * Store::MIN_FREE_BYTES;
        if self.env.disk.free_space(self.scratch)? < required {
            let text = format!(
                "a restore test needs {} MB of free space in the data directory",
                required >> 20
            );
            return Err(BackupError::Storage(text));
        }
        let began = self.env.clock.monotonic();
        let options = NodeOptions::standalone(NodeId(1), self.scratch.join("log"));
        let node = Node::open(self.env.clone(), options).await.map_err(BackupError::storage)?;
        let mut scratch = ScratchNode(Some(node.clone()));
        let (group, folder) = (GroupId(1), self.scratch.join("store"));
        let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
        let store = Store::open(&node, options).await.map_err(BackupError::storage)?;
        let records =
            PointReader::selected(self.repository.clone(), point.clone(), false, batch.clone());
        let mut restore = FullRestore::from_reader(records).await?;
        restore.restore_mailboxes(Some(&store), &|_| {}).await?;
        self.count_recovery_time(began);
        for line in restore.lost() {
            add_report_line(&mut self.report.differences, &line);
        }
        let stores = Stores::single(store);
        for (mailbox, list) in batch {
            self.compare(&stores, &mailbox, list.unwrap_or_default().folders).await?;
        }
        scratch.0 = None;
        node.shutdown().await.map_err(BackupError::storage)
    }

    async fn compare(
        &mut self,
        stores: &Stores,
        mailbox: &SavedMailbox,
        saved: Vec<SavedFolder>,
    ) -> Result<()> {
        let source = MailboxReader::new(stores, self.env, mailbox.id, None);
        let restored = source.snapshot(&HashMap::new()).await?.map(|index| index.folders);
        let restored = restored.into_iter().flatten();
        let mut restored: HashMap<_, _> = restored.map(|one| (one.0.folder.id, one)).collect();
        let row = self.mailboxes.iter().position(|row| row.id == mailbox.id.0);
        for SavedFolder { state, segments, .. } in
            saved.iter().filter(|one| one.state.folder.is_present())
        {
            let name = &state.folder.name;
            let found = restored.remove(&state.folder.id).filter(|one| one.0.folder.name == *name);
            let Some((_, Some(FolderChanges { mut items, objects, .. }))) = found else {
                self.report_difference(mailbox, &format!("{name} was not restored"));
                continue;
            };
            let objects: BTreeMap<_, _> = objects.rows.iter().map(|row| (row.uid, row)).collect();
            for segment in segments {
                let saved = match self.repository.items(segment).await {
                    Ok(saved) => saved,
                    Err(BackupError::MissingOrDamaged(_)) => {
                        self.repository.record_damage(segment.manifest.pack);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                for some in batches(&saved, |one| one.item.size) {
                    let (mut bodies, _) =
                        source.bodies(&some.iter().map(|one| one.item.body).collect()).await?;
                    let intact = blocking(move || {
                        bodies.retain(|hash, body| hash_of(&body.0) == *hash);
                        Ok(bodies)
                    })
                    .await?;
                    for SavedItem { item, object, .. } in some {
                        let is_same = items.remove(&item.uid).as_ref() == Some(item)
                            && objects.get(&item.uid).copied() == object.as_ref()
                            && intact.contains_key(&item.body);
                        if let Some(row) = row.and_then(|at| self.mailboxes.get_mut(at)) {
                            row.add(item.body, is_same);
                        }
                        if !is_same {
                            self.report_difference(mailbox, &format!("{name}, item {}", item.uid));
                        } else if !mailbox.id.is_migration_state() {
                            self.report.messages += 1;
                            self.report.bytes += u64::from(item.size);
                        }
                    }
                }
                self.progress.lock().bytes = self.report.bytes;
            }
            if !items.is_empty() {
                self.report_difference(
                    mailbox,
                    &format!("{name} contains more items than were backed up"),
                );
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_total_that_differs_is_named() {
        for (restored, expected) in [
            ([5, 2, 900], None),
            ([4, 2, 800], Some("1 of 5 messages")),
            ([5, 1, 900], Some("1 of 2 mailboxes")),
            ([5, 2, 800], Some("100 of 900 bytes")),
            ([5, 2, 950], Some("the total of 900 bytes, because 950 were found")),
        ] {
            assert_eq!(differing_total([5, 2, 900], restored).as_deref(), expected);
        }
    }
}
