//! Archives a message in the command that accepts it, erases archived messages, and imports volumes
//! from other stores.

use posthouse_cluster::{Timestamp, binary};
use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult, delivery_dedup::DeliveryTarget};
use crate::{
    ArchiveCapture, ArchiveChange, ArchiveEnvelope, ArchiveRecord, BodyHash, ChainGap, FolderUse,
    MailboxId, ModSeq, Month, RecordContent, Refusal, Request, Response, Uid, UidSet, UndoStatus,
    archive::{MESSAGES_FOLDER, RECORDS_FOLDER},
    command::NewBody,
    read::archive::{OPEN_VOLUME_COUNTER, VolumeRow, open_volume},
    rows::{FolderRow, ItemRow, MailboxRow, body_hash, cached},
};

/// The number of records at which a new volume is started. Volumes are limited in size because a
/// backup holds the item list of a whole volume in memory.
const MAX_RECORDS: Uid = 500_000;

impl ApplyContext<'_> {
    /// Applies [`Request::Archived`].
    pub(super) fn run_archived(
        &mut self,
        request: Request,
        captures: Vec<ArchiveCapture>,
        bodies: Vec<NewBody>,
    ) -> OperationResult {
        let body_of = |capture: ArchiveCapture| {
            Some((bodies.get(capture.message as usize)?.clone(), capture))
        };
        let captures: Option<Vec<_>> = captures.into_iter().map(body_of).collect();
        let captures = captures.ok_or_else(|| Refusal::Limit("a message is missing".into()))?;
        let response = self.dispatch(request, bodies)?;
        for (body, ArchiveCapture { envelope, .. }) in captures {
            match &response {
                Response::Refused(_) => {}
                // A submission that is a duplicate or has been cancelled is not archived.
                Response::Submissions(submissions)
                    if !submissions.iter().any(|one| {
                        one.id == envelope.delivery && one.status != UndoStatus::Cancelled
                    }) => {}
                Response::Submissions(submissions)
                    if submissions.iter().any(|one| one.status == UndoStatus::Pending) =>
                {
                    self.archive_on_release(&envelope)?;
                }
                _ if self.is_archived(&envelope)? => {}
                _ => self.archive_message(envelope, self.insert_body(&body, 1)?)?,
            }
        }
        Ok(response)
    }

    /// Returns the fictitious mailbox under which archived deliveries are recorded for
    /// deduplication.
    fn archive_recipient() -> DeliveryTarget {
        DeliveryTarget::Mailbox(MailboxId::volume(Month(0), &[0; 32]))
    }

    fn is_archived(&self, envelope: &ArchiveEnvelope) -> Result<bool, OperationError> {
        self.is_delivered(Self::archive_recipient(), envelope.delivery)
    }

    /// Defers archiving of a held message, which may still be cancelled. The archive envelope is
    /// appended to the submission's payload, where older releases ignore it.
    fn archive_on_release(&self, envelope: &ArchiveEnvelope) -> Result<(), OperationError> {
        let id = envelope.delivery.0.to_be_bytes();
        let payload: Vec<u8> = cached(self.db, "SELECT parcel FROM submissions WHERE id = ?")?
            .query_row([id], |row| row.get(0))?;
        cached(self.db, "UPDATE submissions SET parcel = ? WHERE id = ?")?
            .execute(params![binary::encode_after(payload, envelope)?, id])?;
        Ok(())
    }

    /// Archives a held message on release. `trailer` is the data that follows the submission's
    /// payload.
    pub(super) fn archive_released(&self, trailer: &[u8], body: i64) -> Result<(), OperationError> {
        if trailer.is_empty() {
            return Ok(());
        }
        self.add_references(body, 1)?;
        self.archive_message(postcard::from_bytes(trailer)?, body)
    }

    /// Archives a message. The caller has already taken a reference to its body.
    fn archive_message(&self, envelope: ArchiveEnvelope, body: i64) -> Result<(), OperationError> {
        self.record_delivery(Self::archive_recipient(), envelope.delivery)?;
        let mut volume = self.volume_for(&envelope)?;
        let (hash, size) = cached(self.db, "SELECT hash, size FROM bodies WHERE id = ?")?
            .query_row([body], |row| Ok((BodyHash(row.get(0)?), row.get(1)?)))?;
        let content = RecordContent::Mail { body: hash, size, envelope: Box::new(envelope) };
        let number = self.append_record(&mut volume, content)?;
        self.add_item_with_uid(
            &mut volume.mailbox,
            &mut volume.messages,
            (number, self.at),
            (body, size),
        )?;
        Ok(volume.save(self.db)?)
    }

    /// Returns the open volume or starts a new one. A clock that is slightly behind does not start
    /// a new volume.
    fn volume_for(&self, envelope: &ArchiveEnvelope) -> Result<VolumeRow, OperationError> {
        let now = Month::from_timestamp(self.at);
        let open = open_volume(self.db)?;
        if let Some(id) = open
            && matches!(id.month().0.checked_sub(now.0), Some(0 | 1))
            && let Some(volume) = VolumeRow::load(self.db, id)?
            && volume.records.folder.uid_next <= MAX_RECORDS
        {
            return Ok(volume);
        }
        // The folder counter makes the volume id unique in the cluster, because each store
        // allocates folder ids from a different base.
        let unique = postcard::to_vec(&(envelope.delivery, self.at, self.next_counter("folder")?))?;
        let volume = self.add_volume(MailboxId::volume(now, blake3::hash(&unique).as_bytes()))?;
        cached(self.db, "INSERT OR REPLACE INTO counters (name, value) VALUES (?, ?)")?
            .execute(params![OPEN_VOLUME_COUNTER, volume.mailbox.row])?;
        Ok(volume)
    }

    fn add_volume(&self, id: MailboxId) -> Result<VolumeRow, OperationError> {
        self.take_removed_counters(id)?;
        cached(self.db, "INSERT INTO mailboxes (uuid, next_validity) VALUES (?, ?)")?
            .execute(params![id.0.as_bytes(), self.uid_validity_from_clock()])?;
        let mut mailbox = MailboxRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
        mailbox.modseq = 1;
        self.add_folder(&mut mailbox, MESSAGES_FOLDER, FolderUse::Inbox, false)?;
        self.add_folder(&mut mailbox, RECORDS_FOLDER, FolderUse::None, false)?;
        mailbox.save(self.db)?;
        Ok(VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?)
    }

    /// Appends a record to the chain at the next modseq and returns its number. The caller must
    /// save the volume.
    fn append_record(
        &self,
        volume: &mut VolumeRow,
        content: RecordContent,
    ) -> Result<Uid, OperationError> {
        let previous = match volume.last(self.db)? {
            Some((_, body)) => body_hash(self.db, body)?,
            None => volume.mailbox.id.first_link(),
        };
        let number = volume.records.folder.uid_next;
        let bytes = ArchiveRecord { previous, number, at: self.at, content }.encode()?;
        let body = NewBody {
            hash: BodyHash(*blake3::hash(&bytes).as_bytes()),
            size: bytes.len() as u32,
            sent: None,
            // The structure is computed on demand.
            structure: Default::default(),
            inline: Some(bytes.into()),
        };
        let body = (self.insert_body(&body, 1)?, body.size);
        volume.mailbox.modseq += 1;
        self.add_item_with_uid(&mut volume.mailbox, &mut volume.records, (number, self.at), body)?;
        Ok(number)
    }

    fn add_item_with_uid(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        (number, received): (Uid, Timestamp),
        (body, size): (i64, u32),
    ) -> Result<(), OperationError> {
        folder.folder.uid_next = number;
        // \Seen keeps the item out of the index of unseen items.
        let (flags, sent, keywords) = (crate::Flags::SEEN, None, None);
        let item = ItemRow { uid: 0, modseq: 0, flags, size, received, sent, body, keywords };
        self.add_item(mailbox, folder, item).map(drop)
    }

    /// Applies [`Request::ChangeArchive`].
    pub(super) fn change_archive(
        &mut self,
        change: ArchiveChange,
        bodies: &[NewBody],
    ) -> OperationResult {
        match change {
            ArchiveChange::Erase { volume, numbers, gaps } => {
                self.erase_archived(volume, &numbers, gaps)?;
            }
            ArchiveChange::Seal(id) => {
                let mut volume = VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
                self.append_record(&mut volume, RecordContent::Sealed)?;
                volume.save(self.db)?;
            }
            ArchiveChange::Close => {
                cached(self.db, "DELETE FROM counters WHERE name = ?")?
                    .execute([OPEN_VOLUME_COUNTER])?;
            }
            ArchiveChange::Import { volume, modseq, rows, bodies: _ } => {
                self.import_volume((volume, modseq), &rows, bodies)?;
            }
            ArchiveChange::Remove { volume: id, last } => {
                let volume = VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
                let has_later_records = volume.last(self.db)?.is_some_and(|(own, _)| own > last);
                if has_later_records || open_volume(self.db)? == Some(id) {
                    return Err(Refusal::PreconditionFailed.into());
                }
                self.is_copying = true;
                self.discard_mailbox(id)?;
            }
        }
        Ok(Response::Done)
    }

    fn erase_archived(
        &self,
        id: MailboxId,
        numbers: &[Uid],
        gaps: Vec<ChainGap>,
    ) -> Result<(), OperationError> {
        let mut volume = VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
        let gap_total: u64 = gaps.iter().map(|gap| u64::from(gap.count)).sum();
        if !(1..=Request::MAX_ITEMS).contains(&numbers.len()) || gap_total != numbers.len() as u64 {
            return Err(Refusal::Limit("records that are erased at once".into()).into());
        }
        let erased = UidSet::from_uids(numbers.iter().copied());
        // Every number must have both a message and a record. This check also protects erasure
        // records from being erased, because they have no message.
        let messages = self.select(&volume.messages, &erased)?;
        let records = self.select(&volume.records, &erased)?;
        if messages.len() != numbers.len() || records.len() != numbers.len() {
            return Err(Refusal::PreconditionFailed.into());
        }
        self.append_record(&mut volume, RecordContent::Erased(gaps))?;
        for (folder, items) in [(&mut volume.messages, messages), (&mut volume.records, records)] {
            for item in &items {
                self.remove_item(&mut volume.mailbox, folder, item)?;
            }
            self.add_tombstones(&volume.mailbox, folder, &erased)?;
        }
        Ok(volume.save(self.db)?)
    }

    fn import_volume(
        &self,
        (id, modseq): (MailboxId, ModSeq),
        rows: &[(Uid, Timestamp, bool)],
        bodies: &[NewBody],
    ) -> Result<(), OperationError> {
        let wanted: usize =
            rows.iter().map(|(.., has_message)| 1 + usize::from(*has_message)).sum();
        let is_in_order = rows.is_sorted_by(|a, b| a.0 < b.0)
            && rows.iter().all(|(number, ..)| (1..Uid::MAX / 2).contains(number));
        if !id.is_archive() || wanted != bodies.len() || !is_in_order {
            return Err(Refusal::Limit("this is no part of a volume".into()).into());
        }
        let mut volume = VolumeRow::load(self.db, id)?.map_or_else(|| self.add_volume(id), Ok)?;
        volume.mailbox.modseq = volume.mailbox.modseq.max(modseq).saturating_add(1);
        let mut bodies = bodies.iter();
        for (number, at, has_message) in rows {
            let is_new = *number >= volume.records.folder.uid_next;
            let folders = [&mut volume.records, &mut volume.messages];
            let folders = folders.into_iter().take(1 + usize::from(*has_message));
            for (folder, body) in folders.zip(&mut bodies).filter(|_| is_new) {
                let body = (self.insert_body(body, 1)?, body.size);
                self.add_item_with_uid(&mut volume.mailbox, folder, (*number, *at), body)?;
            }
        }
        Ok(volume.save(self.db)?)
    }
}
