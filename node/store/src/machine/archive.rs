//! Archives a message in the command that accepts it, erases archived messages, and imports volumes
//! from other stores.

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::{Outcome, Step, Stop, deliveries::Whom};
use crate::{
    ArchiveChange, BodyHash, Entry, Filing, FolderUse, Gap, MailboxId, ModSeq, Month, Record,
    Recorded, Refusal, Request, Response, Uid, UidSet, UndoStatus,
    archive::{MESSAGES, RECORDS},
    command::NewBody,
    read::archive::{OPEN, VolumeRow, open_volume},
    rows::{FolderRow, ItemRow, MailboxRow, body_hash, cached},
};

/// The number of records at which a new volume is started. A backup holds the item list of a whole
/// mailbox in memory.
const MAX_RECORDS: Uid = 500_000;

impl Step<'_> {
    /// Applies [`Request::Archived`].
    pub(super) fn run_archived(
        &mut self,
        request: Request,
        filings: Vec<Filing>,
        bodies: Vec<NewBody>,
    ) -> Outcome {
        let body_of = |filing: Filing| Some((bodies.get(filing.message as usize)?.clone(), filing));
        let filings: Option<Vec<_>> = filings.into_iter().map(body_of).collect();
        let filings = filings.ok_or_else(|| Refusal::Limit("a message is missing".into()))?;
        let response = self.run(request, bodies)?;
        for (body, Filing { entry, .. }) in filings {
            match &response {
                Response::Refused(_) => {}
                // The submission is a duplicate or has been cancelled.
                Response::Submissions(taken)
                    if !taken.iter().any(|one| {
                        one.id == entry.delivery && one.status != UndoStatus::Cancelled
                    }) => {}
                Response::Submissions(taken)
                    if taken.iter().any(|one| one.status == UndoStatus::Pending) =>
                {
                    self.file_when_it_goes(&entry)?;
                }
                _ if self.is_filed(&entry)? => {}
                _ => self.file(entry, self.take_body(&body, 1)?)?,
            }
        }
        Ok(response)
    }

    /// Returns the fictitious mailbox under which archived deliveries are recorded for
    /// deduplication.
    fn whom() -> Whom {
        Whom::Mailbox(MailboxId::volume(Month(0), &[0; 32]))
    }

    fn is_filed(&self, entry: &Entry) -> Result<bool, Stop> {
        self.is_delivered(Self::whom(), entry.delivery)
    }

    /// Defers archiving of a held message, which may still be cancelled. The archive envelope is
    /// appended to the submission's payload, where older releases ignore it.
    fn file_when_it_goes(&self, entry: &Entry) -> Result<(), Stop> {
        let id = entry.delivery.0.to_be_bytes();
        let parcel: Vec<u8> = cached(self.db, "SELECT parcel FROM submissions WHERE id = ?")?
            .query_row([id], |row| row.get(0))?;
        cached(self.db, "UPDATE submissions SET parcel = ? WHERE id = ?")?
            .execute(params![postcard::to_extend(entry, parcel)?, id])?;
        Ok(())
    }

    /// Archives a held message on release. `trailer` is the data that follows the submission's
    /// payload.
    pub(super) fn file_released(&self, behind: &[u8], body: i64) -> Result<(), Stop> {
        if behind.is_empty() {
            return Ok(());
        }
        self.add_references(body, 1)?;
        self.file(postcard::from_bytes(behind)?, body)
    }

    /// Archives a message. The caller has already taken a reference to its body.
    fn file(&self, entry: Entry, body: i64) -> Result<(), Stop> {
        self.note_delivery(Self::whom(), entry.delivery)?;
        let mut volume = self.volume_for(&entry)?;
        let (hash, size) = cached(self.db, "SELECT hash, size FROM bodies WHERE id = ?")?
            .query_row([body], |row| Ok((BodyHash(row.get(0)?), row.get(1)?)))?;
        let what = Recorded::Mail { body: hash, size, entry: Box::new(entry) };
        let number = self.add_next(&mut volume, what)?;
        self.add_numbered(
            &mut volume.mailbox,
            &mut volume.messages,
            (number, self.at),
            (body, size),
        )?;
        Ok(volume.save(self.db)?)
    }

    /// Returns the open volume or starts a new one. A clock that is slightly behind does not start
    /// a new volume.
    fn volume_for(&self, entry: &Entry) -> Result<VolumeRow, Stop> {
        let now = Month::of(self.at);
        let open = open_volume(self.db)?;
        if let Some(id) = open
            && matches!(id.month().0.checked_sub(now.0), Some(0 | 1))
            && let Some(volume) = VolumeRow::load(self.db, id)?
            && volume.records.folder.uid_next <= MAX_RECORDS
        {
            return Ok(volume);
        }
        // Each store allocates folder ids from a different base, which makes the value unique.
        let unique = postcard::to_stdvec(&(entry.delivery, self.at, self.next("folder")?))?;
        let volume = self.add_volume(MailboxId::volume(now, blake3::hash(&unique).as_bytes()))?;
        cached(self.db, "INSERT OR REPLACE INTO counters (name, value) VALUES (?, ?)")?
            .execute(params![OPEN, volume.mailbox.row])?;
        Ok(volume)
    }

    fn add_volume(&self, id: MailboxId) -> Result<VolumeRow, Stop> {
        self.left_behind(id)?;
        cached(self.db, "INSERT INTO mailboxes (uuid, next_validity) VALUES (?, ?)")?
            .execute(params![id.0.as_bytes(), self.present_validity()])?;
        let mut mailbox = MailboxRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
        mailbox.modseq = 1;
        self.add_folder(&mut mailbox, MESSAGES, FolderUse::Inbox, false)?;
        self.add_folder(&mut mailbox, RECORDS, FolderUse::None, false)?;
        mailbox.save(self.db)?;
        Ok(VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?)
    }

    /// Appends a record to the chain at the next modseq and returns its number. The caller must
    /// save the volume.
    fn add_next(&self, volume: &mut VolumeRow, what: Recorded) -> Result<Uid, Stop> {
        let previous = match volume.last(self.db)? {
            Some((_, body)) => body_hash(self.db, body)?,
            None => volume.mailbox.id.first_link(),
        };
        let number = volume.records.folder.uid_next;
        let bytes = Record { previous, number, at: self.at, what }.encode()?;
        let body = NewBody {
            hash: BodyHash(*blake3::hash(&bytes).as_bytes()),
            size: bytes.len() as u32,
            sent: None,
            // The structure is computed on demand.
            structure: Default::default(),
            inline: Some(bytes.into()),
        };
        let body = (self.take_body(&body, 1)?, body.size);
        volume.mailbox.modseq += 1;
        self.add_numbered(&mut volume.mailbox, &mut volume.records, (number, self.at), body)?;
        Ok(number)
    }

    fn add_numbered(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        (number, received): (Uid, Timestamp),
        (body, size): (i64, u32),
    ) -> Result<(), Stop> {
        folder.folder.uid_next = number;
        // \Seen keeps the item out of the index of unseen items.
        let (flags, sent, keywords) = (crate::Flags::SEEN, None, None);
        let item = ItemRow { uid: 0, modseq: 0, flags, size, received, sent, body, keywords };
        self.add_item(mailbox, folder, item).map(drop)
    }

    /// Applies [`Request::ChangeArchive`].
    pub(super) fn change_archive(&mut self, change: ArchiveChange, bodies: &[NewBody]) -> Outcome {
        match change {
            ArchiveChange::Erase { volume, numbers, gaps } => {
                self.erase_archived(volume, &numbers, gaps)?;
            }
            ArchiveChange::Seal(id) => {
                let mut volume = VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
                self.add_next(&mut volume, Recorded::Sealed)?;
                volume.save(self.db)?;
            }
            ArchiveChange::Close => {
                cached(self.db, "DELETE FROM counters WHERE name = ?")?.execute([OPEN])?;
            }
            ArchiveChange::Take { volume, modseq, rows, bodies: _ } => {
                self.take_volume((volume, modseq), &rows, bodies)?;
            }
            ArchiveChange::Leave { volume: id, last } => {
                let volume = VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
                let goes_on = volume.last(self.db)?.is_some_and(|(own, _)| own > last);
                if goes_on || open_volume(self.db)? == Some(id) {
                    return Err(Refusal::Changed.into());
                }
                self.is_copying = true;
                self.discard_mailbox(id)?;
            }
        }
        Ok(Response::Done)
    }

    fn erase_archived(&self, id: MailboxId, numbers: &[Uid], gaps: Vec<Gap>) -> Result<(), Stop> {
        let mut volume = VolumeRow::load(self.db, id)?.ok_or(Refusal::NotFound)?;
        let told: u64 = gaps.iter().map(|gap| u64::from(gap.count)).sum();
        if !(1..=Request::MAX_ITEMS).contains(&numbers.len()) || told != numbers.len() as u64 {
            return Err(Refusal::Limit("records that are erased at once".into()).into());
        }
        let gone = UidSet::from_uids(numbers.iter().copied());
        // An erasure record has no message, so this check prevents it from being erased.
        let messages = self.select(&volume.messages, &gone)?;
        let records = self.select(&volume.records, &gone)?;
        if messages.len() != numbers.len() || records.len() != numbers.len() {
            return Err(Refusal::Changed.into());
        }
        self.add_next(&mut volume, Recorded::Erased(gaps))?;
        for (folder, items) in [(&mut volume.messages, messages), (&mut volume.records, records)] {
            for item in &items {
                self.remove_item(&mut volume.mailbox, folder, item)?;
            }
            self.bury(&volume.mailbox, folder, &gone)?;
        }
        Ok(volume.save(self.db)?)
    }

    fn take_volume(
        &self,
        (id, modseq): (MailboxId, ModSeq),
        rows: &[(Uid, Timestamp, bool)],
        bodies: &[NewBody],
    ) -> Result<(), Stop> {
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
                let body = (self.take_body(body, 1)?, body.size);
                self.add_numbered(&mut volume.mailbox, folder, (*number, *at), body)?;
            }
        }
        Ok(volume.save(self.db)?)
    }
}
