//! Saves one mailbox incrementally, reading only what has changed since the previous restore point.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use posthouse_store::{
    BodyHash, Folder, FolderState, MailboxState, MovedEmail, MovedItem, ObjectRow, Uid, UidSet,
};

use super::{BackupRun, label};
use crate::{
    BackupError, BlobAddress, FolderSegment, MailboxOwner, Result, SavedFolder, SavedItem,
    SavedMailbox,
    file::point_reader::batches,
    mailbox_reader::{FolderChanges, MAX_SNAPSHOTS, MailboxReader, MailboxSnapshot},
    repository::{
        manifest::{AuditLogChunk, MailboxManifest, sorted_unique},
        pack::{Blob, PackId, PackKind},
    },
};

/// The age at which a record is sure to have expired from the mailbox audit log in the store: the
/// retention period plus a margin of two days.
const AUDIT_LOG_RETENTION_MS: u64 = (posthouse_store::AuditRecord::RETENTION_DAYS + 2) * 86_400_000;

/// The new and changed items of one folder segment.
#[derive(Default)]
struct SegmentChanges {
    items: Vec<MovedItem>,
    objects: Vec<ObjectRow>,
    emails: Vec<MovedEmail>,
}

impl SegmentChanges {
    /// Merges the changes into the items of a segment. Returns the UIDs of those with a new body.
    fn apply_to(self, all: &mut BTreeMap<Uid, SavedItem>) -> BTreeSet<Uid> {
        let mut new = BTreeSet::new();
        for item in self.items {
            match all.get_mut(&item.uid).filter(|old| old.item.body == item.body) {
                Some(old) => old.item = item,
                None => {
                    let (from, subject, pack) = (String::new(), String::new(), PackId(0));
                    new.insert(item.uid);
                    all.insert(
                        item.uid,
                        SavedItem { item, from, subject, object: None, email: None, pack },
                    );
                }
            }
        }
        for row in self.objects {
            all.entry(row.uid).and_modify(|one| one.object = Some(row));
        }
        for email in self.emails {
            all.entry(email.uid).and_modify(|one| one.email = Some(email));
        }
        new
    }
}

/// The previous restore point is unreadable or inconsistent with the store, so the mailbox must be
/// read in full.
struct BaselineMismatch;

/// Returns a hash that stays the same as long as the mailbox is unchanged.
fn fingerprint(state: &MailboxState, folders: &[&FolderState]) -> Result<[u8; 32]> {
    let bytes = postcard::to_vec(&(state, folders)).map_err(BackupError::storage)?;
    Ok(*blake3::hash(&bytes).as_bytes())
}

impl BackupRun<'_> {
    /// Saves a mailbox. Returns `None` if it does not exist.
    pub(super) async fn save_mailbox(
        &mut self,
        source: &MailboxReader<'_>,
        owner: &MailboxOwner,
        previous: Option<&SavedMailbox>,
    ) -> Result<Option<SavedMailbox>> {
        if let Some(previous) = previous {
            let Some((state, folders)) = source.read_folders().await? else { return Ok(None) };
            let now = fingerprint(&state, &folders.iter().collect::<Vec<_>>())?;
            if previous.fingerprint == Some(now) && !self.has_damaged_pack(&previous.packs) {
                return Ok(Some(SavedMailbox { owner: owner.clone(), ..previous.clone() }));
            }
            if let Ok(folders) = self.read_manifest(previous.manifest).await?
                && let Ok(saved) = self.save_changes(source, owner, folders).await?
                && !self.has_vanished_items
            {
                return Ok(saved);
            }
        }
        self.save_whole(source, owner).await
    }

    /// Saves a mailbox without a baseline. An item that is replaced after the snapshot has lost its
    /// body, so the snapshot is taken again. The bodies that were saved are not read again.
    async fn save_whole(
        &mut self,
        source: &MailboxReader<'_>,
        owner: &MailboxOwner,
    ) -> Result<Option<SavedMailbox>> {
        let mut saved = None;
        for _ in 0..MAX_SNAPSHOTS {
            let attempt = self.save_changes(source, owner, MailboxManifest::default()).await?;
            saved = attempt.map_err(|BaselineMismatch| {
                BackupError::unavailable("the mailbox's item lists are inconsistent")
            })?;
            if !self.has_vanished_items {
                return Ok(saved);
            }
        }
        self.report_skipped(&format!(
            "{}: items kept changing while they were read",
            owner.label()
        ));
        Ok(saved)
    }

    fn has_damaged_pack(&self, packs: &[PackId]) -> bool {
        packs.iter().any(|pack| self.damaged.contains(pack))
    }

    async fn read_manifest<T: serde::de::DeserializeOwned + Send + 'static>(
        &mut self,
        list: BlobAddress,
    ) -> Result<Result<T, BaselineMismatch>> {
        match self.repository.read_manifest(list).await {
            Ok(list) => Ok(Ok(list)),
            Err(BackupError::MissingOrDamaged(_)) => {
                // The damaged pack is removed from the deduplication index. Otherwise an identical
                // new manifest would not be uploaded and would refer to the damaged copy.
                self.packer.index.remove_pack(list.pack).await?;
                if !self.damaged.contains(&list.pack) {
                    self.repository.record_damage(list.pack);
                }
                Ok(Err(BaselineMismatch))
            }
            Err(error) => Err(error),
        }
    }

    async fn save_changes(
        &mut self,
        source: &MailboxReader<'_>,
        owner: &MailboxOwner,
        MailboxManifest { folders: previous, audit_log, .. }: MailboxManifest,
    ) -> Result<Result<Option<SavedMailbox>, BaselineMismatch>> {
        self.has_vanished_items = false;
        let known = previous.iter().map(|one| (one.state.folder.id, one.state.folder.clone()));
        let known = known.collect();
        let Some(MailboxSnapshot { state, folders }) = source.snapshot(&known).await? else {
            return Ok(Ok(None));
        };
        let mut previous: HashMap<_, _> =
            previous.into_iter().map(|one| (one.state.folder.id, one)).collect();
        let (mut saved, mut is_complete) = (Vec::new(), true);
        for (state, changes) in folders {
            let is_new = changes.as_ref().is_some_and(|changes| changes.since.is_none());
            let previous = previous.remove(&state.folder.id).filter(|_| !is_new);
            let (properties, segments) =
                previous.map(|one| (one.properties, one.segments)).unwrap_or_default();
            let properties =
                changes.as_ref().map_or(properties, |new| new.objects.properties.clone());
            let Ok(segments) =
                self.save_folder(source, owner, &state.folder, changes, segments).await?
            else {
                return Ok(Err(BaselineMismatch));
            };
            let count: u32 = segments.iter().map(|segment| segment.count).sum();
            let bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
            if (count, bytes) != (state.folder.exists, state.folder.size) {
                if !is_new {
                    return Ok(Err(BaselineMismatch));
                }
                is_complete = false;
            }
            saved.push(SavedFolder { state, properties, segments });
        }
        let audit_log = self.save_audit_log(source, audit_log).await?;
        let documents = self.save_documents(source).await?;
        let manifest = MailboxManifest { folders: saved, audit_log, documents };
        let (list, saved) = (self.packer.add_manifest(&manifest).await?, &manifest.folders);
        let own = manifest.audit_log.iter().map(|part| part.manifest.pack).chain([list.pack]);
        let own = own.chain(manifest.documents.iter().map(|part| part.pack));
        let segments = || saved.iter().flat_map(|folder| &folder.segments);
        let now = fingerprint(&state, &saved.iter().map(|one| &one.state).collect::<Vec<_>>())?;
        Ok(Ok(Some(SavedMailbox {
            id: source.mailbox,
            owner: owner.clone(),
            messages: segments().map(|segment| u64::from(segment.count)).sum(),
            bytes: segments().map(|segment| segment.bytes).sum(),
            state,
            manifest: list,
            fingerprint: is_complete.then_some(now),
            packs: sorted_unique(segments().flat_map(|one| one.packs.iter().copied()).chain(own)),
        })))
    }

    /// Saves all documents. A list that has not changed is recognised by its hash and stored once.
    async fn save_documents(&mut self, source: &MailboxReader<'_>) -> Result<Vec<BlobAddress>> {
        let mut parts = Vec::new();
        let mut after = Some(0);
        while let Some(rows) = source.next_documents(&mut after).await? {
            parts.push(self.packer.add_manifest(&rows).await?);
        }
        Ok(parts)
    }

    /// Returns the unexpired chunks of the audit log, followed by newly saved ones.
    async fn save_audit_log(
        &mut self,
        source: &MailboxReader<'_>,
        mut parts: Vec<AuditLogChunk>,
    ) -> Result<Vec<AuditLogChunk>> {
        if parts.iter().any(|part| self.damaged.contains(&part.manifest.pack)) {
            parts.clear();
        }
        let (mut after, mut until) = (parts.last().map_or(0, |part| part.last.0), None);
        parts.retain(|part| {
            part.last.1.0.saturating_add(AUDIT_LOG_RETENTION_MS) > self.options.header.at.0
        });
        while let Some(rows) = source.next_audit_rows(&mut after, &mut until).await? {
            let newest = rows.iter().map(|row| row.at).max().unwrap_or_default();
            parts.push(AuditLogChunk {
                manifest: self.packer.add_manifest(&rows).await?,
                last: (after, newest),
            });
        }
        Ok(parts)
    }

    async fn save_folder(
        &mut self,
        source: &MailboxReader<'_>,
        owner: &MailboxOwner,
        folder: &Folder,
        changes: Option<FolderChanges>,
        previous: Vec<FolderSegment>,
    ) -> Result<Result<Vec<FolderSegment>, BaselineMismatch>> {
        let mut segments: BTreeMap<_, _> =
            previous.into_iter().map(|one| (one.span, one)).collect();
        let mut updates: BTreeMap<u32, SegmentChanges> = BTreeMap::new();
        for segment in segments.values().filter(|segment| self.has_damaged_pack(&segment.packs)) {
            updates.entry(segment.span).or_default();
        }
        let mut existing = None;
        if let Some(changes) = changes {
            let mut counts: BTreeMap<u32, u32> = BTreeMap::new();
            for uid in changes.existing.iter() {
                *counts.entry(FolderSegment::span_of(uid)).or_default() += 1;
            }
            segments.retain(|span, _| counts.contains_key(span));
            // Deleted items are not reported as changes, so a segment whose item count has changed
            // is saved again.
            for segment in segments
                .values()
                .filter(|segment| counts.get(&segment.span) != Some(&segment.count))
            {
                updates.entry(segment.span).or_default();
            }
            let mut after = changes.start_position();
            while let Some(emails) = source.next_emails(folder, &mut after).await? {
                for email in emails {
                    updates
                        .entry(FolderSegment::span_of(email.uid))
                        .or_default()
                        .emails
                        .push(email);
                }
            }
            for item in changes.items.into_values() {
                updates.entry(FolderSegment::span_of(item.uid)).or_default().items.push(item);
            }
            for row in changes.objects.rows {
                updates.entry(FolderSegment::span_of(row.uid)).or_default().objects.push(row);
            }
            existing = Some(changes.existing);
        }
        for (span, updates) in updates {
            let mut old: Vec<SavedItem> = match segments.remove(&span) {
                Some(segment) => match self.read_manifest(segment.manifest).await? {
                    Ok(items) => items,
                    Err(mismatch) => return Ok(Err(mismatch)),
                },
                None => Vec::new(),
            };
            old.retain(|one| {
                existing.as_ref().is_none_or(|existing| existing.contains(one.item.uid))
            });
            let items = self.save_items(source, owner, folder, old, updates).await?;
            if !items.is_empty() {
                let manifest = self.packer.add_manifest(&items).await?;
                let packs = sorted_unique(items.iter().map(|one| one.pack).chain([manifest.pack]));
                let bytes = items.iter().map(|one| u64::from(one.item.size)).sum();
                segments.insert(
                    span,
                    FolderSegment { span, count: items.len() as u32, bytes, manifest, packs },
                );
            }
        }
        Ok(Ok(segments.into_values().collect()))
    }

    /// Returns the current items of a segment after storing their bodies in packs. Items that were
    /// deleted in the meantime are omitted.
    async fn save_items(
        &mut self,
        source: &MailboxReader<'_>,
        owner: &MailboxOwner,
        folder: &Folder,
        old: Vec<SavedItem>,
        updates: SegmentChanges,
    ) -> Result<Vec<SavedItem>> {
        let mut all: BTreeMap<Uid, SavedItem> =
            old.into_iter().map(|one| (one.item.uid, one)).collect();
        let new = updates.apply_to(&mut all);
        let envelopes = match folder.purpose.is_mail() && !new.is_empty() {
            true => source.envelopes(folder.id, UidSet::from_uids(new.iter().copied())).await,
            false => HashMap::new(),
        };
        let needs_body =
            |one: &&SavedItem| new.contains(&one.item.uid) || self.damaged.contains(&one.pack);
        let pending: Vec<_> = all.values().filter(needs_body).map(|one| one.item.clone()).collect();
        let mut found = self.packer.find(pending.iter().map(|item| item.body).collect()).await?;
        for batch in batches(&pending, |item| item.size) {
            // Hidden folders cannot be browsed in a restore point, so they need no label (the
            // sender and subject).
            let is_browsable = !folder.purpose.is_hidden();
            let lacks_label =
                |uid: Uid| is_browsable && new.contains(&uid) && !envelopes.contains_key(&uid);
            let wanted =
                batch.iter().filter(|one| !found.contains_key(&one.body) || lacks_label(one.uid));
            let wanted: HashSet<BodyHash> = wanted.map(|item| item.body).collect();
            let (bodies, damaged) = source.bodies(&wanted).await?;
            self.has_vanished_items |= damaged.is_none() && bodies.len() < wanted.len();
            if let Some(error) = damaged {
                self.report_skipped(&format!("{}, {}: {error}", owner.label(), folder.name));
            }
            self.count_read(bodies.values().map(|body| body.0.len() as u64).sum());
            let mut repaired: BTreeMap<PackId, Vec<Blob>> = BTreeMap::new();
            for MovedItem { uid, body: hash, .. } in batch {
                let Some(one) = all.get_mut(uid) else { continue };
                let body = bodies.get(hash).map(|body| body.0.clone());
                if new.contains(uid) {
                    let label = envelopes.get(uid).map(label::from_envelope);
                    let unlabelled = body.as_deref().filter(|_| is_browsable);
                    let label = label.or_else(|| unlabelled.map(label::from_body));
                    (one.from, one.subject) = label.unwrap_or_default();
                }
                match (found.get(hash), body) {
                    (Some(pack), _) => one.pack = *pack,
                    (None, Some(body)) => {
                        match new.contains(uid) {
                            true => {
                                one.pack = self.packer.add(PackKind::Bodies, *hash, body).await?
                            }
                            false => repaired.entry(one.pack).or_default().push((*hash, body)),
                        }
                        found.insert(*hash, one.pack);
                    }
                    (None, None) => drop(all.remove(uid)),
                }
            }
            for (pack, blobs) in repaired {
                self.packer.start_upload(pack, blobs).await?;
            }
        }
        Ok(all.into_values().collect())
    }
}
