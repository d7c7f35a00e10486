//! Copies a mailbox in rounds. The first round copies everything, and each later round copies the
//! changes since the previous one.

use std::collections::{BTreeMap, HashMap, HashSet};

use posthouse_cluster::GroupId;

use super::{
    ExportRequest, ExportResponse, FolderState, MailboxState, MoveChunk, MoveStep, MovedItem,
    SyncPosition,
    context::{MoveContext, MoveInterruption, unexpected},
    documents::DocumentCopyState,
    emails::EmailCopyState,
    rate_limit::{MoveRateLimit, RateSchedule},
};
use crate::{
    BodyHash, DeliveryId, FolderId, MailboxId, Message, ModSeq, Refusal, Request, Response, Uid,
    UidSet,
};

/// The maximum size of the bodies in one chunk. A larger body is sent alone.
const MAX_CHUNK_BYTES: u64 = 4 << 20;

/// The maximum number of chunks in one import step. Chunks are batched only in the final round,
/// whose limits bound the total size of their bodies.
const MAX_CHUNKS_PER_STEP: usize = 16;

/// The amount of data that one round copied.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RoundStats {
    /// The modseq of the mailbox at the start of the round.
    pub modseq: ModSeq,
    /// The number of new or changed items.
    pub items: u64,
    /// The size of the copied bodies.
    pub bytes: u64,
}

/// Copies a mailbox and tracks the state of the source and the target.
pub(super) struct MailboxCopier<'a> {
    pub context: &'a MoveContext,
    rate_limit: MoveRateLimit,
    schedule: RateSchedule,
    /// The mailbox is read-only, so the rate limit does not apply.
    pub frozen: bool,
    /// The source has started to erase the mailbox, so data that it lacks must not be deleted from
    /// the target.
    pub source_erasing: bool,
    step: u64,
    responses: u64,
    mailbox: Option<MailboxState>,
    folders: BTreeMap<FolderId, FolderCopyState>,
    /// The folders whose copies were verified, each with its state at that time.
    verified: HashMap<FolderId, FolderState>,
    stats: RoundStats,
    /// The chunks to be sent with the next import step.
    pending_chunks: Vec<MoveChunk>,
    pub emails: EmailCopyState,
    /// The mailbox had email data at the start of the round.
    pub has_emails: bool,
    /// The target has the audit log up to this number.
    pub audit_log_position: u64,
    pub documents: DocumentCopyState,
}

/// The data of one folder that the target has received.
#[derive(Default)]
struct FolderCopyState {
    state: Option<FolderState>,
    /// The folder's highest modseq when its items were last copied.
    seen: Option<ModSeq>,
    items: SyncPosition,
    tombstones: SyncPosition,
    /// The modseq and id of the last copied object.
    objects: (ModSeq, u64),
    /// The latest UID of the last copied draft.
    drafts: Uid,
}

impl<'a> MailboxCopier<'a> {
    /// Creates a copier that resumes from the target's recorded progress.
    pub(super) async fn resume(
        context: &'a MoveContext,
        rate_limit: MoveRateLimit,
        schedule: RateSchedule,
    ) -> Result<Self, MoveInterruption> {
        let export = ExportRequest::Arrival { id: context.request.id };
        let ExportResponse::Arrival(arrival) = context.export(context.request.to, export).await?
        else {
            return Err(MoveInterruption::StatusChanged);
        };
        let folders = arrival
            .folders
            .into_iter()
            .map(|(id, items, tombstones)| {
                (id, FolderCopyState { items, tombstones, ..FolderCopyState::default() })
            })
            .collect();
        let mut copier = Self {
            context,
            rate_limit,
            schedule,
            frozen: false,
            source_erasing: false,
            step: arrival.step,
            responses: arrival.responses,
            mailbox: None,
            folders,
            verified: HashMap::new(),
            stats: RoundStats::default(),
            pending_chunks: Vec::new(),
            emails: EmailCopyState::default(),
            has_emails: false,
            audit_log_position: 0,
            documents: DocumentCopyState::default(),
        };
        if copier.step > 0 {
            copier.resume_emails().await?;
            copier.resume_audit_log().await?;
            copier.resume_documents().await?;
        }
        let in_target = copier.mailbox_state(true).await?.0.usage;
        context.update_progress(|progress| {
            (progress.items, progress.bytes) = (in_target.items, in_target.bytes)
        });
        Ok(copier)
    }

    /// Runs one round.
    pub(super) async fn round(&mut self) -> Result<RoundStats, MoveInterruption> {
        let (state, folders) = self.mailbox_state(false).await?;
        self.stats = RoundStats { modseq: state.modseq, ..RoundStats::default() };
        self.context.update_progress(|progress| {
            (progress.items_total, progress.bytes_total) = (state.usage.items, state.usage.bytes);
        });
        let emails = self.emails_state(false).await?;
        self.has_emails = emails.counters.is_some();
        self.copy_folders(&folders).await?;
        for folder in &folders {
            let id = folder.folder.id;
            let highest = Some(folder.folder.highest_modseq);
            if self.folder_copy_state(id).seen == highest {
                continue;
            }
            self.copy_folder(folder).await?;
            match folder.folder.purpose.is_mail() {
                true => {
                    self.copy_emails(&folder.folder).await?;
                    self.copy_arrival_times(&folder.folder).await?;
                    self.copy_edited_drafts(&folder.folder).await?;
                }
                false => self.copy_objects(id).await?,
            }
            self.folder_copy_state(id).seen = highest;
        }
        self.copy_emails_state(emails).await?;
        self.copy_audit_log().await?;
        self.copy_documents(state.modseq).await?;
        self.copy_responses().await?;
        if self.mailbox.is_none() || self.frozen {
            self.copy_deliveries().await?;
        }
        if self.mailbox != Some(state) {
            self.import(MoveChunk::Mailbox(state)).await?;
            self.mailbox = Some(state);
        }
        self.flush().await?;
        Ok(self.stats)
    }

    fn folder_copy_state(&mut self, folder: FolderId) -> &mut FolderCopyState {
        self.folders.entry(folder).or_default()
    }

    /// Returns whether the target lacks changes, which happens if an administrator recovered it
    /// from a stale replica. Comparing modseqs works even while the source's copy is being erased,
    /// because erasing does not change its modseq.
    pub(super) async fn is_behind(&self) -> Result<bool, MoveInterruption> {
        let ((in_source, _), (in_target, _)) =
            futures_util::future::try_join(self.mailbox_state(false), self.mailbox_state(true))
                .await?;
        Ok(in_target.modseq < in_source.modseq)
    }

    /// Returns the target or the source store, and the id that the mailbox has there.
    pub(super) fn side(&self, target: bool) -> (GroupId, MailboxId) {
        let request = &self.context.request;
        if target { (request.to, request.id.hidden()) } else { (request.from, self.context.source) }
    }

    /// Reads the state and the folders of the mailbox from the target or the source.
    async fn mailbox_state(
        &self,
        target: bool,
    ) -> Result<(MailboxState, Vec<FolderState>), MoveInterruption> {
        let (store, mailbox) = self.side(target);
        match self.context.export(store, ExportRequest::Mailbox { mailbox }).await? {
            ExportResponse::Mailbox { state, folders } => Ok((state, folders)),
            _ => Err(MoveInterruption::StatusChanged),
        }
    }

    /// Sends a chunk to the target. While the mailbox is frozen, chunks are batched, because every
    /// round trip delays the user.
    pub(super) async fn import(&mut self, chunk: MoveChunk) -> Result<(), MoveInterruption> {
        self.pending_chunks.push(chunk);
        if self.frozen && self.pending_chunks.len() < MAX_CHUNKS_PER_STEP {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), MoveInterruption> {
        let chunks = std::mem::take(&mut self.pending_chunks);
        if chunks.is_empty() {
            return Ok(());
        }
        let (id, step) = (self.context.request.id, self.step + 1);
        match self
            .context
            .step(self.context.request.to, MoveStep::Import { id, step, chunks })
            .await?
        {
            Response::Done => self.step = step,
            other => return Err(unexpected(&other)),
        }
        if !self.frozen {
            self.context.check_continue()?;
        }
        Ok(())
    }

    async fn copy_folders(&mut self, folders: &[FolderState]) -> Result<(), MoveInterruption> {
        let changed: Vec<_> = folders
            .iter()
            .filter(|folder| {
                self.folder_copy_state(folder.folder.id).state.as_ref() != Some(*folder)
            })
            .cloned()
            .collect();
        for chunk in changed.chunks(MoveStep::CHUNK_SIZE) {
            self.import(MoveChunk::Folders(chunk.to_vec())).await?;
            for folder in chunk {
                self.folder_copy_state(folder.folder.id).state = Some(folder.clone());
            }
        }
        if self.source_erasing {
            return Ok(());
        }
        let present: HashSet<FolderId> = folders.iter().map(|folder| folder.folder.id).collect();
        let deleted: Vec<_> =
            self.folders.keys().filter(|id| !present.contains(id)).copied().collect();
        for chunk in deleted.chunks(MoveStep::CHUNK_SIZE) {
            self.import(MoveChunk::DeletedFolders(chunk.to_vec())).await?;
            self.folders.retain(|id, _| !chunk.contains(id));
        }
        Ok(())
    }

    async fn copy_folder(&mut self, folder: &FolderState) -> Result<(), MoveInterruption> {
        let id = folder.folder.id;
        self.copy_items(id).await?;
        loop {
            let (mailbox, after) = (self.context.source, self.folder_copy_state(id).tombstones);
            let export = ExportRequest::Tombstones { mailbox, folder: id, after };
            let Some(ExportResponse::Tombstones { ranges, horizon }) =
                self.export_from_source(export).await?
            else {
                return Ok(());
            };
            if horizon > after.modseq && self.folder_copy_state(id).items != SyncPosition::default()
            {
                self.retain(id, horizon).await?;
                continue;
            }
            let Some((modseq, first, _)) = ranges.last().copied() else { return Ok(()) };
            let (until, full) = (SyncPosition { modseq, uid: first }, is_full_chunk(ranges.len()));
            self.import(MoveChunk::Tombstones { folder: id, ranges, until }).await?;
            self.folder_copy_state(id).tombstones = until;
            if !full {
                return Ok(());
            }
        }
    }

    async fn copy_edited_drafts(&mut self, folder: &crate::Folder) -> Result<(), MoveInterruption> {
        // An edit expunges a version, so a folder that still has all its UIDs has no edited draft.
        let mut has_more = folder.exists + 1 < folder.uid_next;
        let folder = folder.id;
        while has_more {
            let after = self.folder_copy_state(folder).drafts;
            let export =
                ExportRequest::EditedDrafts { mailbox: self.context.source, folder, after };
            let Some(ExportResponse::EditedDrafts(drafts)) =
                self.export_from_source(export).await?
            else {
                break;
            };
            let Some(until) = drafts.last().map(|draft| draft.latest) else { break };
            has_more = is_full_chunk(drafts.len());
            self.import(MoveChunk::EditedDrafts { folder, drafts }).await?;
            self.folder_copy_state(folder).drafts = until;
        }
        Ok(())
    }

    /// Copies the objects and the properties of a folder.
    async fn copy_objects(&mut self, id: FolderId) -> Result<(), MoveInterruption> {
        let mailbox = self.context.source;
        loop {
            let export = ExportRequest::Objects {
                mailbox,
                folder: id,
                after: self.folder_copy_state(id).objects,
            };
            let Some(ExportResponse::Objects(objects)) = self.export_from_source(export).await?
            else {
                return Ok(());
            };
            let Some(last) = objects.last() else { break };
            let (until, full) = ((last.modseq, last.id.0), is_full_chunk(objects.len()));
            self.import(MoveChunk::Objects { folder: id, objects }).await?;
            self.folder_copy_state(id).objects = until;
            if !full {
                break;
            }
        }
        let export = ExportRequest::Properties { mailbox, folder: id };
        if let Some(ExportResponse::Properties(properties)) =
            self.export_from_source(export).await?
        {
            self.import(MoveChunk::Properties { folder: id, properties }).await?;
        }
        Ok(())
    }

    /// Reads from the source. Returns `None` if the folder has since been deleted, which the next
    /// round handles.
    pub(super) async fn export_from_source(
        &self,
        export: ExportRequest,
    ) -> Result<Option<ExportResponse>, MoveInterruption> {
        match self.context.export(self.context.request.from, export).await {
            Ok(exported) => Ok(Some(exported)),
            Err(MoveInterruption::Refused(Refusal::NoSuchFolder)) if !self.frozen => Ok(None),
            Err(interruption) => Err(interruption),
        }
    }

    /// Reconciles the UIDs of a folder after the source has pruned tombstones that the target has
    /// not seen.
    async fn retain(&mut self, id: FolderId, horizon: ModSeq) -> Result<(), MoveInterruption> {
        if self.source_erasing {
            self.folder_copy_state(id).tombstones = SyncPosition { modseq: horizon, uid: Uid::MAX };
            return Ok(());
        }
        let mailbox = self.context.source;
        let request = Request::Uids { mailbox, folder: id };
        let uids = match self.context.call(self.context.request.from, request).await {
            Ok(Response::Uids { uids, .. }) => uids,
            Ok(other) => return Err(unexpected(&other)),
            // The next round handles the deletion of the folder.
            Err(MoveInterruption::Refused(Refusal::NoSuchFolder)) if !self.frozen => {
                UidSet::default()
            }
            Err(interruption) => return Err(interruption),
        };
        self.import(MoveChunk::Retain { folder: id, uids, horizon }).await?;
        self.folder_copy_state(id).tombstones = SyncPosition { modseq: horizon, uid: Uid::MAX };
        Ok(())
    }

    async fn copy_items(&mut self, folder: FolderId) -> Result<(), MoveInterruption> {
        loop {
            let (mailbox, after) = (self.context.source, self.folder_copy_state(folder).items);
            let export = ExportRequest::Items { mailbox, folder, after };
            let Some(ExportResponse::Items(items)) = self.export_from_source(export).await? else {
                return Ok(());
            };
            let full = is_full_chunk(items.len());
            let missing = self.missing_bodies(&items).await?;
            for (chunk, needed) in split_into_chunks(items, missing) {
                self.copy_item_chunk(folder, chunk, &needed).await?;
            }
            if !full {
                return Ok(());
            }
        }
    }

    /// Returns the bodies that must be sent with these items.
    async fn missing_bodies(
        &self,
        items: &[MovedItem],
    ) -> Result<HashSet<BodyHash>, MoveInterruption> {
        let bodies: HashSet<BodyHash> = items.iter().map(|item| item.body).collect();
        if self.frozen {
            // Only a few bodies remain in the final round, so sending them all is faster than
            // asking the target which ones it lacks.
            return Ok(bodies);
        }
        let mut bodies: Vec<_> = bodies.into_iter().collect();
        bodies.sort_unstable();
        match self
            .context
            .export(self.context.request.to, ExportRequest::MissingBodies { bodies })
            .await?
        {
            ExportResponse::MissingBodies(missing) => Ok(missing.into_iter().collect()),
            _ => Err(MoveInterruption::StatusChanged),
        }
    }

    async fn copy_item_chunk(
        &mut self,
        folder: FolderId,
        items: Vec<MovedItem>,
        needed: &HashSet<BodyHash>,
    ) -> Result<(), MoveInterruption> {
        let Some(last) = items.last() else { return Ok(()) };
        let until = SyncPosition { modseq: last.modseq, uid: last.uid };
        let needs = |item: &&MovedItem| needed.contains(&item.body);
        let (items, messages) = self.with_bodies(items, needs).await?;
        let bytes: u64 = messages.iter().map(|message| message.0.len() as u64).sum();
        let chunk = MoveChunk::Items { folder, items: items.clone(), until, messages };
        match self.import(chunk).await {
            // The target has deleted a body since it reported having it, so the chunk is sent again
            // with all of its bodies.
            Err(MoveInterruption::Refused(Refusal::NotFound)) => {
                let (items, messages) = self.with_bodies(items.clone(), |_| true).await?;
                self.import(MoveChunk::Items { folder, items, until, messages }).await?;
            }
            outcome => outcome?,
        }
        self.folder_copy_state(folder).items = until;
        self.record_progress(&items, bytes);
        if !self.frozen {
            self.rate_limit.wait(self.context, &self.schedule, bytes).await;
        }
        Ok(())
    }

    fn record_progress(&mut self, items: &[MovedItem], bytes: u64) {
        self.stats.items += items.len() as u64;
        self.stats.bytes += bytes;
        let size: u64 = items.iter().map(|item| u64::from(item.size)).sum();
        self.context.update_progress(|progress| {
            progress.items = (progress.items + items.len() as u64).min(progress.items_total);
            progress.bytes = (progress.bytes + size).min(progress.bytes_total);
        });
        metrics::counter!("posthouse_store_moved_bytes_total").increment(bytes);
    }

    /// Reads the bodies of the items that need one. An item whose body is missing has since been
    /// expunged, so it is omitted and its tombstone follows later.
    async fn with_bodies(
        &self,
        mut items: Vec<MovedItem>,
        needed: impl Fn(&&MovedItem) -> bool,
    ) -> Result<(Vec<MovedItem>, Vec<Message>), MoveInterruption> {
        let mut hashes: Vec<_> = items.iter().filter(needed).map(|item| item.body).collect();
        hashes.sort_unstable();
        hashes.dedup();
        let mut messages = Vec::with_capacity(hashes.len());
        for (hash, message) in self.context.bodies(hashes).await? {
            match message {
                Some(message) => messages.push(message),
                None if self.frozen => {
                    return Err(MoveInterruption::Permanent(format!(
                        "the body {hash:?} is missing"
                    )));
                }
                None => items.retain(|item| item.body != hash),
            }
        }
        Ok((items, messages))
    }

    async fn copy_responses(&mut self) -> Result<(), MoveInterruption> {
        // Responses are cached under the mailbox's own id and can be exported only by that id.
        while self.context.source == self.context.request.mailbox {
            let (mailbox, after) = (self.context.request.mailbox, self.responses);
            let export = ExportRequest::Responses { mailbox, after };
            let Some(ExportResponse::Responses { responses, until, more }) =
                self.export_from_source(export).await?
            else {
                return Ok(());
            };
            if !responses.is_empty() {
                self.import(MoveChunk::Responses { responses, until }).await?;
                self.responses = until;
            }
            if !more {
                break;
            }
        }
        Ok(())
    }

    async fn copy_deliveries(&mut self) -> Result<(), MoveInterruption> {
        let mut after = DeliveryId(0);
        loop {
            let export = ExportRequest::Deliveries { mailbox: self.context.request.mailbox, after };
            let Some(ExportResponse::Deliveries(deliveries)) =
                self.export_from_source(export).await?
            else {
                return Ok(());
            };
            let Some(last) = deliveries.last() else { return Ok(()) };
            after = *last;
            let full = deliveries.len() >= MoveStep::DELIVERIES_CHUNK_SIZE;
            self.import(MoveChunk::Deliveries { deliveries }).await?;
            if !full {
                return Ok(());
            }
        }
    }

    /// Compares the source and the target. Folders that match need not be compared again unless
    /// they change. While the mailbox is frozen, any difference is an error.
    pub(super) async fn verify(&mut self) -> Result<(), MoveInterruption> {
        // A verified folder still matches if it has not changed in the source.
        let state = |sent: &FolderCopyState| sent.state.clone();
        let open: Vec<FolderId> = self
            .folders
            .iter()
            .filter(|(id, sent)| self.verified.get(*id) != state(sent).as_ref())
            .map(|(id, _)| *id)
            .collect();
        let states =
            futures_util::future::try_join(self.mailbox_state(false), self.mailbox_state(true));
        let (((state, folders), (in_target, target_folders)), digests) =
            futures_util::future::try_join(states, self.digests(&open)).await?;
        let equal = digests.iter().all(|(in_source, in_target)| in_source == in_target)
            && (state, &folders) == (in_target, &target_folders);
        if self.frozen
            && !(equal && self.emails_are_equal().await? && self.documents_are_equal().await?)
        {
            tracing::error!(target: "error", mailbox = %self.context.request.mailbox.0,
                items = state.usage.items, bytes = state.usage.bytes,
                target_items = in_target.usage.items, target_bytes = in_target.usage.bytes,
                "the copy of a moved mailbox differs from the original");
            return Err(MoveInterruption::Permanent(
                "the copy differs from the original mailbox".into(),
            ));
        }
        for (in_source, in_target) in digests {
            let in_target: HashSet<_> =
                in_target.into_iter().map(|(folder, hash)| (folder.folder.id, hash)).collect();
            for (folder, hash) in in_source {
                if in_target.contains(&(folder.folder.id, hash)) {
                    self.verified.insert(folder.folder.id, folder);
                }
            }
        }
        Ok(())
    }

    /// Returns the digests of the folders in the source and in the target.
    async fn digests(
        &self,
        folders: &[FolderId],
    ) -> Result<Vec<(Digests, Digests)>, MoveInterruption> {
        let request = &self.context.request;
        let mut all = Vec::new();
        for ids in folders.chunks(MoveStep::CHUNK_SIZE) {
            let export = |mailbox| ExportRequest::Digests { mailbox, folders: ids.to_vec() };
            let (in_source, in_target) = futures_util::future::try_join(
                self.context.export(request.from, export(self.context.source)),
                self.context.export(request.to, export(request.id.hidden())),
            )
            .await?;
            let (ExportResponse::Digests(in_source), ExportResponse::Digests(in_target)) =
                (in_source, in_target)
            else {
                return Err(MoveInterruption::StatusChanged);
            };
            all.push((in_source, in_target));
        }
        Ok(all)
    }
}

/// The states and digests of folders.
type Digests = Vec<(FolderState, [u8; 32])>;

/// Returns whether more data may follow a chunk of this length. Data that arrives after a partial
/// chunk is left for the next round, so that a constantly changing mailbox cannot stall the driver.
pub(super) fn is_full_chunk(len: usize) -> bool {
    len >= MoveStep::CHUNK_SIZE
}

/// A chunk of items with the bodies that are sent with it.
type ItemChunk = (Vec<MovedItem>, HashSet<BodyHash>);

/// Splits items into chunks whose bodies stay within [`MAX_CHUNK_BYTES`]. Each body is sent with
/// the first item that references it.
fn split_into_chunks(items: Vec<MovedItem>, mut unknown: HashSet<BodyHash>) -> Vec<ItemChunk> {
    let mut chunks: Vec<ItemChunk> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let new = unknown.take(&item.body);
        let size = new.map_or(0, |_| u64::from(item.size));
        match chunks.last_mut() {
            Some((last, needed)) if bytes + size <= MAX_CHUNK_BYTES => {
                last.push(item);
                needed.extend(new);
            }
            _ => {
                chunks.push((vec![item], new.into_iter().collect()));
                bytes = 0;
            }
        }
        bytes += size;
    }
    chunks
}
