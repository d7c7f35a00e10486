//! Copies a mailbox in rounds. The first round copies everything, and each later round copies the
//! changes since the previous one.

use std::collections::{BTreeMap, HashMap, HashSet};

use posthouse_cluster::GroupId;

use super::{
    Export, Exported, FolderState, MailboxState, MoveStep, MovedItem, Portion, Position,
    drive::{Next, Pace},
    emails::SentEmails,
    link::{Halt, Link, unexpected},
};
use crate::{
    BodyHash, DeliveryId, FolderId, MailboxId, Message, ModSeq, Refusal, Request, Response, Uid,
    UidSet,
};

/// The maximum size of the bodies in one chunk. A larger body is sent alone.
const PORTION_BYTES: u64 = 4 << 20;

/// The maximum number of chunks in one import step. The total size of their bodies is bounded by
/// the limits for the final round.
const MAX_BUNDLE: usize = 16;

/// The amount of data that one round copied.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Carried {
    /// The modseq of the mailbox at the start of the round.
    pub modseq: ModSeq,
    /// The number of new or changed items.
    pub items: u64,
    /// The size of the copied bodies.
    pub bytes: u64,
}

/// Copies a mailbox and tracks the state of the source and the target.
pub(super) struct Carrier<'a> {
    pub link: &'a Link,
    pace: Pace,
    next: Next,
    /// The mailbox is read-only, so the rate limit does not apply.
    pub frozen: bool,
    /// The source has started to erase the mailbox, so data that it lacks must not be deleted from
    /// the target.
    pub erased: bool,
    step: u64,
    answers: u64,
    mailbox: Option<MailboxState>,
    folders: BTreeMap<FolderId, Sent>,
    /// The folders whose copies were verified, each with its state at that time.
    verified: HashMap<FolderId, FolderState>,
    carried: Carried,
    /// The chunks to be sent with the next import step.
    bundle: Vec<Portion>,
    pub emails: SentEmails,
    /// The mailbox had email data at the start of the round.
    pub emails_are_begun: bool,
    /// The target has the audit log up to this number.
    pub trail: u64,
}

/// The data of one folder that the target has received.
#[derive(Default)]
struct Sent {
    state: Option<FolderState>,
    /// The folder's highest modseq when its items were last copied.
    seen: Option<ModSeq>,
    items: Position,
    tombstones: Position,
    /// The modseq and id of the last copied object.
    objects: (ModSeq, u64),
}

impl<'a> Carrier<'a> {
    /// Creates a copier that resumes from the target's recorded progress.
    pub(super) async fn resume(link: &'a Link, pace: Pace, next: Next) -> Result<Self, Halt> {
        let what = Export::Arrival { id: link.wish.id };
        let Exported::Arrival(arrival) = link.export(link.wish.to, what).await? else {
            return Err(Halt::Again);
        };
        let folders = arrival
            .folders
            .into_iter()
            .map(|(id, items, tombstones)| (id, Sent { items, tombstones, ..Sent::default() }))
            .collect();
        let mut carrier = Self {
            link,
            pace,
            next,
            frozen: false,
            erased: false,
            step: arrival.step,
            answers: arrival.answers,
            mailbox: None,
            folders,
            verified: HashMap::new(),
            carried: Carried::default(),
            bundle: Vec::new(),
            emails: SentEmails::default(),
            emails_are_begun: false,
            trail: 0,
        };
        if carrier.step > 0 {
            carrier.resume_emails().await?;
            carrier.resume_trail().await?;
        }
        let there = carrier.whole(true).await?.0.usage;
        link.note(|progress| (progress.items, progress.bytes) = (there.items, there.bytes));
        Ok(carrier)
    }

    /// Runs one round.
    pub(super) async fn round(&mut self) -> Result<Carried, Halt> {
        let (state, folders) = self.whole(false).await?;
        self.carried = Carried { modseq: state.modseq, ..Carried::default() };
        self.link.note(|progress| {
            (progress.items_total, progress.bytes_total) = (state.usage.items, state.usage.bytes);
        });
        let emails = self.emails_state(false).await?;
        self.emails_are_begun = emails.numbers.is_some();
        self.carry_folders(&folders).await?;
        for folder in &folders {
            let id = folder.folder.id;
            let highest = Some(folder.folder.highest_modseq);
            if self.sent(id).seen == highest {
                continue;
            }
            self.carry_folder(folder).await?;
            match folder.folder.purpose.is_mail() {
                true => {
                    self.carry_emails(&folder.folder).await?;
                    self.carry_entries(&folder.folder).await?;
                }
                false => self.carry_objects(id).await?,
            }
            self.sent(id).seen = highest;
        }
        self.carry_emails_state(emails).await?;
        self.carry_trail().await?;
        self.carry_answers().await?;
        if self.mailbox.is_none() || self.frozen {
            self.carry_deliveries().await?;
        }
        if self.mailbox != Some(state) {
            self.import(Portion::Mailbox(state)).await?;
            self.mailbox = Some(state);
        }
        self.flush().await?;
        Ok(self.carried)
    }

    fn sent(&mut self, folder: FolderId) -> &mut Sent {
        self.folders.entry(folder).or_default()
    }

    /// Returns whether the target lacks changes, which happens if an administrator recovered it
    /// from a stale replica. The source keeps its modseq while it is being erased.
    pub(super) async fn is_behind(&self) -> Result<bool, Halt> {
        let ((here, _), (there, _)) =
            futures_util::future::try_join(self.whole(false), self.whole(true)).await?;
        Ok(there.modseq < here.modseq)
    }

    /// Returns the target or the source store, and the id that the mailbox has there.
    pub(super) fn side(&self, target: bool) -> (GroupId, MailboxId) {
        let wish = &self.link.wish;
        if target { (wish.to, wish.id.hidden()) } else { (wish.from, self.link.source) }
    }

    /// Reads the state and the folders of the mailbox from the target or the source.
    async fn whole(&self, target: bool) -> Result<(MailboxState, Vec<FolderState>), Halt> {
        let (store, mailbox) = self.side(target);
        match self.link.export(store, Export::Mailbox { mailbox }).await? {
            Exported::Mailbox { state, folders } => Ok((state, folders)),
            _ => Err(Halt::Again),
        }
    }

    /// Sends a chunk to the target. While the mailbox is frozen, chunks are batched, because every
    /// round trip delays the user.
    pub(super) async fn import(&mut self, part: Portion) -> Result<(), Halt> {
        self.bundle.push(part);
        if self.frozen && self.bundle.len() < MAX_BUNDLE {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), Halt> {
        let parts = std::mem::take(&mut self.bundle);
        if parts.is_empty() {
            return Ok(());
        }
        let (id, step) = (self.link.wish.id, self.step + 1);
        match self.link.step(self.link.wish.to, MoveStep::Import { id, step, parts }).await? {
            Response::Done => self.step = step,
            other => return Err(unexpected(&other)),
        }
        if !self.frozen {
            self.link.check()?;
        }
        Ok(())
    }

    async fn carry_folders(&mut self, folders: &[FolderState]) -> Result<(), Halt> {
        let changed: Vec<_> = folders
            .iter()
            .filter(|folder| self.sent(folder.folder.id).state.as_ref() != Some(*folder))
            .cloned()
            .collect();
        for portion in changed.chunks(MoveStep::PORTION) {
            self.import(Portion::Folders(portion.to_vec())).await?;
            for folder in portion {
                self.sent(folder.folder.id).state = Some(folder.clone());
            }
        }
        if self.erased {
            return Ok(());
        }
        let there: HashSet<FolderId> = folders.iter().map(|folder| folder.folder.id).collect();
        let gone: Vec<_> = self.folders.keys().filter(|id| !there.contains(id)).copied().collect();
        for portion in gone.chunks(MoveStep::PORTION) {
            self.import(Portion::FoldersGone(portion.to_vec())).await?;
            self.folders.retain(|id, _| !portion.contains(id));
        }
        Ok(())
    }

    async fn carry_folder(&mut self, folder: &FolderState) -> Result<(), Halt> {
        let id = folder.folder.id;
        self.carry_items(id).await?;
        loop {
            let (mailbox, after) = (self.link.source, self.sent(id).tombstones);
            let what = Export::Tombstones { mailbox, folder: id, after };
            let Some(Exported::Tombstones { ranges, horizon }) = self.source(what).await? else {
                return Ok(());
            };
            if horizon > after.modseq && self.sent(id).items != Position::default() {
                self.retain(id, horizon).await?;
                continue;
            }
            let Some((modseq, first, _)) = ranges.last().copied() else { return Ok(()) };
            let (until, full) = (Position { modseq, uid: first }, is_full(ranges.len()));
            self.import(Portion::Tombstones { folder: id, ranges, until }).await?;
            self.sent(id).tombstones = until;
            if !full {
                return Ok(());
            }
        }
    }

    /// Copies the objects and the properties of a folder.
    async fn carry_objects(&mut self, id: FolderId) -> Result<(), Halt> {
        let mailbox = self.link.source;
        loop {
            let what = Export::Objects { mailbox, folder: id, after: self.sent(id).objects };
            let Some(Exported::Objects(objects)) = self.source(what).await? else { return Ok(()) };
            let Some(last) = objects.last() else { break };
            let (until, full) = ((last.modseq, last.id.0), is_full(objects.len()));
            self.import(Portion::Objects { folder: id, objects }).await?;
            self.sent(id).objects = until;
            if !full {
                break;
            }
        }
        let what = Export::Properties { mailbox, folder: id };
        if let Some(Exported::Properties(properties)) = self.source(what).await? {
            self.import(Portion::Properties { folder: id, properties }).await?;
        }
        Ok(())
    }

    /// Reads from the source. Returns `None` if the folder has since been deleted, which the next
    /// round handles.
    pub(super) async fn source(&self, what: Export) -> Result<Option<Exported>, Halt> {
        match self.link.export(self.link.wish.from, what).await {
            Ok(exported) => Ok(Some(exported)),
            Err(Halt::Refused(Refusal::NoSuchFolder)) if !self.frozen => Ok(None),
            Err(halt) => Err(halt),
        }
    }

    /// Reconciles the UIDs of a folder after the source has pruned tombstones that the target has
    /// not seen.
    async fn retain(&mut self, id: FolderId, horizon: ModSeq) -> Result<(), Halt> {
        if self.erased {
            self.sent(id).tombstones = Position { modseq: horizon, uid: Uid::MAX };
            return Ok(());
        }
        let mailbox = self.link.source;
        let request = Request::Uids { mailbox, folder: id };
        let uids = match self.link.ask(self.link.wish.from, request).await {
            Ok(Response::Uids { uids, .. }) => uids,
            Ok(other) => return Err(unexpected(&other)),
            // The next round handles the deletion of the folder.
            Err(Halt::Refused(Refusal::NoSuchFolder)) if !self.frozen => UidSet::default(),
            Err(halt) => return Err(halt),
        };
        self.import(Portion::Retain { folder: id, uids, horizon }).await?;
        self.sent(id).tombstones = Position { modseq: horizon, uid: Uid::MAX };
        Ok(())
    }

    async fn carry_items(&mut self, folder: FolderId) -> Result<(), Halt> {
        loop {
            let (mailbox, after) = (self.link.source, self.sent(folder).items);
            let what = Export::Items { mailbox, folder, after };
            let Some(Exported::Items(items)) = self.source(what).await? else { return Ok(()) };
            let full = is_full(items.len());
            let unknown = self.unknown(&items).await?;
            for (portion, needed) in portions(items, unknown) {
                self.carry_portion(folder, portion, &needed).await?;
            }
            if !full {
                return Ok(());
            }
        }
    }

    /// Returns the bodies that must be sent with these items.
    async fn unknown(&self, items: &[MovedItem]) -> Result<HashSet<BodyHash>, Halt> {
        let bodies: HashSet<BodyHash> = items.iter().map(|item| item.body).collect();
        if self.frozen {
            // Sending the few remaining bodies is faster than asking the target.
            return Ok(bodies);
        }
        let mut bodies: Vec<_> = bodies.into_iter().collect();
        bodies.sort_unstable();
        match self.link.export(self.link.wish.to, Export::Unknown { bodies }).await? {
            Exported::Unknown(unknown) => Ok(unknown.into_iter().collect()),
            _ => Err(Halt::Again),
        }
    }

    async fn carry_portion(
        &mut self,
        folder: FolderId,
        items: Vec<MovedItem>,
        needed: &HashSet<BodyHash>,
    ) -> Result<(), Halt> {
        let Some(last) = items.last() else { return Ok(()) };
        let until = Position { modseq: last.modseq, uid: last.uid };
        let needs = |item: &&MovedItem| needed.contains(&item.body);
        let (items, messages) = self.with_bodies(items, needs).await?;
        let bytes: u64 = messages.iter().map(|message| message.0.len() as u64).sum();
        let part = Portion::Items { folder, items: items.clone(), until, messages };
        match self.import(part).await {
            // The target has deleted a body since it reported having it.
            Err(Halt::Refused(Refusal::NotFound)) => {
                let (items, messages) = self.with_bodies(items.clone(), |_| true).await?;
                self.import(Portion::Items { folder, items, until, messages }).await?;
            }
            outcome => outcome?,
        }
        self.sent(folder).items = until;
        self.count(&items, bytes);
        if !self.frozen {
            self.pace.wait(self.link, &self.next, bytes).await;
        }
        Ok(())
    }

    fn count(&mut self, items: &[MovedItem], bytes: u64) {
        self.carried.items += items.len() as u64;
        self.carried.bytes += bytes;
        let size: u64 = items.iter().map(|item| u64::from(item.size)).sum();
        self.link.note(|progress| {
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
    ) -> Result<(Vec<MovedItem>, Vec<Message>), Halt> {
        let mut hashes: Vec<_> = items.iter().filter(needed).map(|item| item.body).collect();
        hashes.sort_unstable();
        hashes.dedup();
        let mut messages = Vec::with_capacity(hashes.len());
        for (hash, message) in self.link.bodies(hashes).await? {
            match message {
                Some(message) => messages.push(message),
                None if self.frozen => {
                    return Err(Halt::Never(format!("the body {hash:?} is missing")));
                }
                None => items.retain(|item| item.body != hash),
            }
        }
        Ok((items, messages))
    }

    async fn carry_answers(&mut self) -> Result<(), Halt> {
        // Responses are cached under the mailbox's own id and can be exported only by that id.
        while self.link.source == self.link.wish.mailbox {
            let (mailbox, after) = (self.link.wish.mailbox, self.answers);
            let what = Export::Answers { mailbox, after };
            let Some(Exported::Answers { answers, until, more }) = self.source(what).await? else {
                return Ok(());
            };
            if !answers.is_empty() {
                self.import(Portion::Answers { answers, until }).await?;
                self.answers = until;
            }
            if !more {
                break;
            }
        }
        Ok(())
    }

    async fn carry_deliveries(&mut self) -> Result<(), Halt> {
        let mut after = DeliveryId(0);
        loop {
            let what = Export::Deliveries { mailbox: self.link.wish.mailbox, after };
            let Some(Exported::Deliveries(deliveries)) = self.source(what).await? else {
                return Ok(());
            };
            let Some(last) = deliveries.last() else { return Ok(()) };
            after = *last;
            let full = deliveries.len() >= MoveStep::DELIVERIES;
            self.import(Portion::Deliveries { deliveries }).await?;
            if !full {
                return Ok(());
            }
        }
    }

    /// Compares the source and the target. Folders that match need not be compared again unless
    /// they change. While the mailbox is frozen, any difference is an error.
    pub(super) async fn verify(&mut self) -> Result<(), Halt> {
        // A verified folder still matches if it has not changed in the source.
        let state = |sent: &Sent| sent.state.clone();
        let open: Vec<FolderId> = self
            .folders
            .iter()
            .filter(|(id, sent)| self.verified.get(*id) != state(sent).as_ref())
            .map(|(id, _)| *id)
            .collect();
        let wholes = futures_util::future::try_join(self.whole(false), self.whole(true));
        let (((state, folders), (there, folders_there)), digests) =
            futures_util::future::try_join(wholes, self.digests(&open)).await?;
        let equal = digests.iter().all(|(here, there)| here == there)
            && (state, &folders) == (there, &folders_there);
        if self.frozen && !(equal && self.emails_are_equal().await?) {
            tracing::error!(target: "error", mailbox = ?self.link.wish.mailbox, ?state, ?there,
                "a moved mailbox differs from the original");
            return Err(Halt::Never("the copy differs from the mailbox".into()));
        }
        for (here, there) in digests {
            let there: HashSet<_> =
                there.into_iter().map(|(folder, hash)| (folder.folder.id, hash)).collect();
            for (folder, hash) in here {
                if there.contains(&(folder.folder.id, hash)) {
                    self.verified.insert(folder.folder.id, folder);
                }
            }
        }
        Ok(())
    }

    /// Returns the digests of the folders in the source and in the target.
    async fn digests(&self, folders: &[FolderId]) -> Result<Vec<(Digests, Digests)>, Halt> {
        let wish = &self.link.wish;
        let mut all = Vec::new();
        for ids in folders.chunks(MoveStep::PORTION) {
            let what = |mailbox| Export::Digests { mailbox, folders: ids.to_vec() };
            let (here, there) = futures_util::future::try_join(
                self.link.export(wish.from, what(self.link.source)),
                self.link.export(wish.to, what(wish.id.hidden())),
            )
            .await?;
            let (Exported::Digests(here), Exported::Digests(there)) = (here, there) else {
                return Err(Halt::Again);
            };
            all.push((here, there));
        }
        Ok(all)
    }
}

/// The states and digests of folders.
type Digests = Vec<(FolderState, [u8; 32])>;

/// Returns whether more data may follow a chunk of this length. Data that arrives after a partial
/// chunk is left for the next round, so that a constantly changing mailbox cannot stall the driver.
pub(super) fn is_full(portion: usize) -> bool {
    portion >= MoveStep::PORTION
}

/// A chunk of items with the bodies that are sent with it.
type Cut = (Vec<MovedItem>, HashSet<BodyHash>);

/// Splits items into chunks whose bodies stay within [`MAX_CHUNK_BYTES`]. Each body is sent with
/// the first item that references it.
fn portions(items: Vec<MovedItem>, mut unknown: HashSet<BodyHash>) -> Vec<Cut> {
    let mut portions: Vec<Cut> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let new = unknown.take(&item.body);
        let size = new.map_or(0, |_| u64::from(item.size));
        match portions.last_mut() {
            Some((last, needed)) if bytes + size <= PORTION_BYTES => {
                last.push(item);
                needed.extend(new);
            }
            _ => {
                portions.push((vec![item], new.into_iter().collect()));
                bytes = 0;
            }
        }
        bytes += size;
    }
    portions
}
