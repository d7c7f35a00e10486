//! Restore tests. The newest restore point is restored in batches into a scratch store, as it would
//! be onto a blank node, and compared with its manifests. The data that only older restore points
//! refer to is then read and verified.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    io::Write,
    path::Path,
    sync::Arc,
};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use posthouse_store::{Store, StoreOptions, Stores};

use crate::{
    BackupError, Point, Progress, RehearsalReport, Repository, Result, SavedFolder, SavedItem,
    SavedMailbox, blocking,
    file::{
        Restore,
        of_point::{Choice, Unfolding, portions},
    },
    mailbox::{Changes, Source},
    repository::{pack::hash_of, point::MailboxList},
    views::note,
};

/// The maximum size of the messages in the scratch store at one time. A folder segment is never
/// split.
pub(crate) const SLICE: u64 = 512 << 20;

pub(crate) struct Rehearsal<'a> {
    pub(crate) env: &'a Environment,
    /// A repository handle with empty caches.
    pub(crate) repository: Repository,
    /// The scratch directory, which exists only during the test.
    pub(crate) scratch: &'a Path,
    /// See [`BATCH_BYTES`].
    pub(crate) slice: u64,
    /// Whether this cluster may write to the repository.
    pub(crate) is_ours: bool,
    pub(crate) progress: &'a Mutex<Progress>,
    pub(crate) report: &'a mut RehearsalReport,
}

/// A private node with a scratch store. It is shut down even if the restore test is dropped.
struct Scratch(Option<Node>);

impl Drop for Scratch {
    fn drop(&mut self) {
        if let (Some(node), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async move { node.shutdown().await });
        }
    }
}

/// Removes a directory if it exists.
pub(crate) async fn clear(folder: &Path) -> Result<()> {
    match tokio::fs::remove_dir_all(folder).await {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

impl Rehearsal<'_> {
    pub(crate) async fn run(&mut self) -> Result<()> {
        clear(self.scratch).await?;
        let done = self.restore_and_read().await;
        for pack in self.repository.damage() {
            note(&mut self.report.damaged, &pack.shown());
        }
        let marked = if self.is_ours { self.repository.report_damage().await } else { Ok(()) };
        done.and(marked).and(clear(self.scratch).await)
    }

    async fn restore_and_read(&mut self) -> Result<()> {
        let repository = self.repository.clone();
        repository.begin_to_count();
        for id in repository.point_files().await?.into_keys() {
            for path in repository.check_point(id, self.is_ours).await? {
                note(&mut self.report.damaged, &path);
            }
        }
        let heads = repository.heads().await?;
        let newest = heads.last().ok_or(BackupError::NoSuch("restore point"))?;
        let point = repository.point(newest.info.id).await?;
        self.report.point = Some(point.info.clone());
        self.step("restoring on trial");
        self.progress.lock().mailboxes = point.info.mailboxes;
        self.directory(&point).await?;
        self.mailboxes(&point).await?;
        let (saved, back) = (&point.info, &*self.report);
        if (saved.mailboxes, saved.messages, saved.bytes)
            != (back.mailboxes, back.messages, back.bytes)
        {
            let line = format!("{} of {} messages came back", back.messages, saved.messages);
            self.report.differences.insert(0, line);
        }
        self.step("reading what older points have besides");
        let inventory = repository.inventory().await?;
        let needed: HashSet<_> = heads.iter().flat_map(|head| head.packs.iter().copied()).collect();
        for file in inventory.files().filter(|file| needed.contains(&file.pack)) {
            repository.read_the_rest(file).await?;
        }
        let lacking = newest.packs.iter().filter(|pack| inventory.of(**pack).len() < pack.copies());
        lacking.chain(&inventory.misshapen).for_each(|pack| repository.note_damage(*pack));
        Ok(())
    }

    fn step(&self, step: &str) {
        self.progress.lock().step = step.into();
    }

    fn differs(&mut self, mailbox: &SavedMailbox, what: &str) {
        note(&mut self.report.differences, &format!("{}: {what}", mailbox.whose.shown()));
    }

    /// Builds the directory of a new cluster from the restore point, which reads every account.
    async fn directory(&mut self, point: &Arc<Point>) -> Result<()> {
        tokio::fs::create_dir_all(self.scratch).await?;
        let records = Unfolding::some(self.repository.clone(), point.clone(), true, Vec::new());
        let mut file = std::fs::File::create(self.scratch.join(posthouse_directory::COPY))?;
        let (folder, at) = (self.scratch.to_owned(), point.info.at);
        let begun = match Restore::of(records).await?.directory(|part| file.write_all(part)).await {
            Ok(()) => {
                let begin = move || posthouse_directory::begin(&folder, ("trial", ""), &[], 0, at);
                blocking(move || begin().map(drop).map_err(BackupError::storage)).await
            }
            Err(lost @ BackupError::Lost(_)) => Err(lost),
            Err(error) => return Err(error),
        };
        if let Err(error) = begun {
            note(&mut self.report.differences, &format!("users and settings: {error}"));
        }
        Ok(())
    }

    async fn mailboxes(&mut self, point: &Arc<Point>) -> Result<()> {
        let (mut slice, mut bytes): (Choice, u64) = Default::default();
        for mailbox in &point.mailboxes {
            let MailboxList { folders, trail } = match self.repository.read_list(mailbox.list).await
            {
                Ok(list) => list,
                Err(BackupError::Lost(_)) => {
                    self.repository.note_damage(mailbox.list.pack);
                    self.differs(mailbox, "the list of its folders is lost");
                    continue;
                }
                Err(error) => return Err(error),
            };
            let bare = |one: &SavedFolder| SavedFolder {
                state: one.state.clone(),
                properties: one.properties.clone(),
                pieces: Vec::new(),
            };
            let bare: Vec<_> = folders.iter().map(bare).collect();
            let mut some = bare.clone();
            for (at, folder) in folders.into_iter().enumerate() {
                for piece in folder.pieces {
                    if bytes > 0 && bytes + piece.bytes > self.slice {
                        let folders = std::mem::replace(&mut some, bare.clone());
                        slice.push((
                            mailbox.clone(),
                            Some(MailboxList { folders, trail: Vec::new() }),
                        ));
                        self.try_slice(point, std::mem::take(&mut slice)).await?;
                        bytes = 0;
                    }
                    bytes += piece.bytes;
                    some[at].pieces.push(piece);
                }
            }
            slice.push((mailbox.clone(), Some(MailboxList { folders: some, trail })));
            self.report.mailboxes += 1;
            self.progress.lock().done += 1;
        }
        self.try_slice(point, slice).await
    }

    async fn try_slice(&mut self, point: &Arc<Point>, slice: Choice) -> Result<()> {
        clear(self.scratch).await?;
        tokio::fs::create_dir_all(self.scratch).await?;
        let pieces = slice
            .iter()
            .flat_map(|one| one.1.iter().flat_map(|list| &list.folders))
            .flat_map(|one| &one.pieces);
        // The data is written to both the Raft log and the store, and space must remain for
        // incoming mail.
        let wanted = 3 * pieces.map(|piece| piece.bytes).sum::<u64>() + 4 * Store::RESERVE;
        if self.env.disk.free_space(self.scratch)? < wanted {
            let text = format!("a rehearsal needs {} MB free in the data folder", wanted >> 20);
            return Err(BackupError::Storage(text));
        }
        let options = NodeOptions::alone(NodeId(1), self.scratch.join("log"));
        let node = Node::open(self.env.clone(), options).await.map_err(BackupError::storage)?;
        let mut scratch = Scratch(Some(node.clone()));
        let (group, folder) = (GroupId(1), self.scratch.join("store"));
        let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
        let store = Store::open(&node, options).await.map_err(BackupError::storage)?;
        let records = Unfolding::some(self.repository.clone(), point.clone(), false, slice.clone());
        let mut restore = Restore::of(records).await?;
        restore.mailboxes(Some(&store), &|_| {}).await?;
        for line in restore.lost() {
            note(&mut self.report.differences, &line);
        }
        let stores = Stores::single(store);
        for (mailbox, list) in slice {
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
        let source = Source::new(stores, self.env, mailbox.id, None);
        let back = source.index(&HashMap::new()).await?.map(|index| index.folders);
        let back = back.into_iter().flatten();
        let mut back: HashMap<_, _> = back.map(|one| (one.0.folder.id, one)).collect();
        for SavedFolder { state, pieces, .. } in
            saved.iter().filter(|one| one.state.folder.is_there())
        {
            let name = &state.folder.name;
            let found = back.remove(&state.folder.id).filter(|one| one.0.folder.name == *name);
            let Some((_, Some(Changes { mut items, objects, .. }))) = found else {
                self.differs(mailbox, &format!("{name} has not come back"));
                continue;
            };
            let objects: BTreeMap<_, _> = objects.rows.iter().map(|row| (row.uid, row)).collect();
            for piece in pieces {
                let saved = match self.repository.items(piece).await {
                    Ok(saved) => saved,
                    Err(BackupError::Lost(_)) => {
                        self.repository.note_damage(piece.list.pack);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                for some in portions(&saved, |one| one.item.size) {
                    let (bodies, _) =
                        source.bodies(&some.iter().map(|one| one.item.body).collect()).await?;
                    for SavedItem { item, object, .. } in some {
                        let is_same = items.remove(&item.uid).as_ref() == Some(item)
                            && objects.get(&item.uid).copied() == object.as_ref()
                            && bodies
                                .get(&item.body)
                                .is_some_and(|body| hash_of(&body.0) == item.body);
                        if is_same {
                            self.report.messages += 1;
                            self.report.bytes += u64::from(item.size);
                        } else {
                            self.differs(mailbox, &format!("{name}, number {}", item.uid));
                        }
                    }
                }
                self.progress.lock().bytes = self.report.bytes;
            }
            if !items.is_empty() {
                self.differs(mailbox, &format!("{name} has more than was saved"));
            }
        }
        Ok(())
    }
}
