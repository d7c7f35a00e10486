//! Accepts messages for local delivery and maintains the spool.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::{Connection, OptionalExtension, params};

use posthouse_cluster::{GroupId, Timestamp};

use super::{
    ApplyContext, OperationError, OperationResult, delivery_dedup::DeliveryTarget,
    items::check_uid_space, single_body,
};
use crate::{
    DeliveryFolder, DeliveryId, DsnMessage, Envelope, Event, FolderDelivery, FolderUse,
    LocalRecipient, MailboxId, OutgoingMessage, Refusal, RelayRecipient, Request, Response,
    SpoolId, SpoolOutcome, SpoolRecipient,
    command::NewBody,
    flags,
    folder_names::INBOX,
    rows::{FolderRow, ItemRow, MailboxRow, cached, signed},
};

/// One copy of a message in a mailbox, with its flags in stored form.
#[derive(Clone, Debug)]
pub(super) struct LocalCopy {
    destination: DeliveryFolder,
    system: u8,
    keywords: Option<String>,
}

impl LocalCopy {
    const INBOX: Self = Self {
        destination: DeliveryFolder::SpecialUse(FolderUse::Inbox),
        system: 0,
        keywords: None,
    };
}

/// The copies that each mailbox receives.
pub(super) type LocalCopies = BTreeMap<MailboxId, Vec<LocalCopy>>;

/// A mailbox with the distinct folders that receive a copy.
struct ResolvedMailbox {
    mailbox: MailboxRow,
    copies: Vec<(FolderRow, LocalCopy)>,
}

/// The validated recipients of a message.
struct Recipients {
    delivery: Option<DeliveryId>,
    local: Vec<ResolvedMailbox>,
    relay: Vec<RelayRecipient>,
}

impl ApplyContext<'_> {
    pub(super) fn deliver(
        &mut self,
        delivery: Option<DeliveryId>,
        envelope: Envelope,
        mut local: LocalCopies,
        mut relay: Vec<RelayRecipient>,
        bodies: &[NewBody],
    ) -> OperationResult {
        let body = single_body(bodies)?;
        if local.is_empty() && relay.is_empty() {
            return Err(Refusal::Limit("no recipient".into()).into());
        }
        if let Some(delivery) = delivery {
            self.remove_duplicates(delivery, &mut local)?;
            if !relay.is_empty() && self.is_delivered(DeliveryTarget::Spool, delivery)? {
                relay.clear();
            }
        }
        let local = self.check_mailboxes(local, body)?;
        let spool = self.store_message(envelope, Recipients { delivery, local, relay }, body)?;
        Ok(Response::Accepted { spool })
    }

    /// Applies [`Request::DeliverRepeatable`].
    pub(super) fn deliver_repeatable(
        &mut self,
        delivery: DeliveryId,
        envelope: Envelope,
        mut local: LocalCopies,
        relay: Vec<RelayRecipient>,
        bodies: &[NewBody],
    ) -> OperationResult {
        let body = single_body(bodies)?;
        if local.is_empty() && relay.is_empty() {
            return Err(Refusal::Limit("no recipient".into()).into());
        }
        let duplicates = self.remove_duplicates(delivery, &mut local)?;
        let local = self.check_mailboxes(local, body)?;
        self.store_message(envelope, Recipients { delivery: Some(delivery), local, relay }, body)?;
        Ok(Response::Delivered { duplicates })
    }

    /// Removes and returns the mailboxes that have already received this delivery.
    fn remove_duplicates(
        &self,
        delivery: DeliveryId,
        local: &mut LocalCopies,
    ) -> Result<Vec<MailboxId>, OperationError> {
        let mut duplicates = Vec::new();
        for mailbox in local.keys().copied().collect::<Vec<_>>() {
            if self.is_delivered(DeliveryTarget::Mailbox(mailbox), delivery)? {
                local.remove(&mailbox);
                duplicates.push(mailbox);
            }
        }
        Ok(duplicates)
    }

    /// Resolves the folders of all copies, and checks that the mailboxes have room for them.
    fn check_mailboxes(
        &self,
        local: LocalCopies,
        body: &NewBody,
    ) -> Result<Vec<ResolvedMailbox>, OperationError> {
        let local = local
            .into_iter()
            .map(|(id, copies)| self.resolve_folders(id, copies))
            .collect::<Result<Vec<_>, _>>()?;
        let is_full = |to: &&ResolvedMailbox| {
            let count = to.copies.len() as u64;
            to.mailbox.would_exceed_quota(u64::from(body.size) * count, count)
        };
        let full: Vec<_> = local.iter().filter(is_full).map(|to| to.mailbox.id).collect();
        if !full.is_empty() {
            return Err(Refusal::OverQuota(full).into());
        }
        for (folder, _) in local.iter().flat_map(|to| &to.copies) {
            check_uid_space(folder, 1)?;
        }
        Ok(local)
    }

    /// Resolves the folders that receive a copy, and falls back to INBOX for those that do not
    /// exist.
    fn resolve_folders(
        &self,
        mailbox: MailboxId,
        copies: Vec<LocalCopy>,
    ) -> Result<ResolvedMailbox, OperationError> {
        let mailbox = self.mailbox(mailbox)?;
        let mut found: Vec<(FolderRow, LocalCopy)> = Vec::with_capacity(copies.len());
        for copy in copies {
            let folder = match copy.destination {
                DeliveryFolder::SpecialUse(FolderUse::Inbox | FolderUse::None) => None,
                DeliveryFolder::SpecialUse(special) => {
                    FolderRow::by_use(self.db, &mailbox, special)?
                }
                DeliveryFolder::Folder(id) => FolderRow::by_id(self.db, &mailbox, id)?,
            };
            let folder =
                folder.filter(|row| row.folder.is_present() && row.folder.purpose.is_mail());
            let folder = folder.map_or_else(|| self.folder_named(&mailbox, INBOX), Ok)?;
            if !found.iter().any(|(known, _)| known.folder.id == folder.folder.id) {
                found.push((folder, copy));
            }
        }
        Ok(ResolvedMailbox { mailbox, copies: found })
    }

    /// Stores a message in its folders and in the spool. The caller has performed all checks.
    fn store_message(
        &mut self,
        envelope: Envelope,
        recipients: Recipients,
        body: &NewBody,
    ) -> Result<Option<SpoolId>, OperationError> {
        let Recipients { delivery, local, relay } = recipients;
        let copies: usize = local.iter().map(|to| to.copies.len()).sum();
        let references = copies + usize::from(!relay.is_empty());
        if references == 0 {
            return Ok(None);
        }
        let body_row = self.insert_body(body, references)?;
        if let Some(delivery) = delivery {
            self.prune_deliveries(delivery)?;
        }
        for ResolvedMailbox { mut mailbox, mut copies } in local {
            mailbox.modseq += 1;
            for (folder, copy) in &mut copies {
                let item = ItemRow {
                    uid: 0,
                    modseq: 0,
                    flags: copy.system,
                    size: body.size,
                    received: self.received,
                    sent: body.sent,
                    body: body_row,
                    keywords: copy.keywords.take(),
                };
                self.add_item(&mut mailbox, folder, item)?;
                folder.save(self.db)?;
            }
            if let Some(delivery) = delivery {
                self.record_delivery(DeliveryTarget::Mailbox(mailbox.id), delivery)?;
            }
            mailbox.save(self.db)?;
            copies.iter().for_each(|(folder, _)| self.notify_folder_changed(&mailbox, folder));
        }
        if relay.is_empty() {
            return Ok(None);
        }
        self.enqueue(delivery, &envelope, relay, body_row).map(Some)
    }

    /// Creates a spool entry, which takes over one reference to the body.
    pub(super) fn enqueue(
        &mut self,
        delivery: Option<DeliveryId>,
        envelope: &Envelope,
        relay: Vec<RelayRecipient>,
        body_row: i64,
    ) -> Result<SpoolId, OperationError> {
        if let Some(delivery) = delivery {
            self.record_delivery(DeliveryTarget::Spool, delivery)?;
        }
        let recipients: Vec<_> = relay
            .into_iter()
            .map(|recipient| SpoolRecipient {
                recipient,
                attempts: 0,
                last_error: None,
                delay_reported: false,
            })
            .collect();
        let id = self.next_counter("spool")?;
        cached(
            self.db,
            "INSERT INTO spool (id, accepted, due, body, envelope, recipients, delivery)
             VALUES (?1, ?2, ?2, ?3, ?4, ?5, ?6)",
        )?
        .execute(params![
            signed(id),
            signed(self.at.0),
            body_row,
            postcard::to_vec(envelope)?,
            postcard::to_vec(&recipients)?,
            delivery.map(|delivery| delivery.0.to_be_bytes())
        ])?;
        self.events.push(Event::Spool);
        Ok(SpoolId(id))
    }

    /// Applies [`Request::SpoolBatches`].
    pub(super) fn spool_batches(
        &mut self,
        delivery: DeliveryId,
        envelope: &Envelope,
        relay: &[RelayRecipient],
        bodies: &[NewBody],
    ) -> OperationResult {
        let (body, mut spool) = (single_body(bodies)?, None);
        if !self.is_delivered(DeliveryTarget::Spool, delivery)? {
            for batch in relay.chunks(Request::SPOOL_BATCH) {
                let body_row = self.insert_body(body, 1)?;
                spool = Some(self.enqueue(Some(delivery), envelope, batch.to_vec(), body_row)?);
            }
        }
        Ok(Response::Accepted { spool })
    }

    /// Spools the messages that are sent atomically with another change.
    pub(super) fn enqueue_outgoing(
        &mut self,
        mail: Vec<OutgoingMessage>,
        bodies: &[NewBody],
    ) -> Result<(), OperationError> {
        for (OutgoingMessage { delivery, envelope, recipients, .. }, body) in
            mail.into_iter().zip(bodies)
        {
            if !recipients.is_empty() && !self.is_delivered(DeliveryTarget::Spool, delivery)? {
                let (delivery, local) = (Some(delivery), Vec::new());
                let recipients = Recipients { delivery, local, relay: recipients };
                self.store_message(envelope, recipients, body)?;
            }
        }
        Ok(())
    }

    pub(super) fn spool_update(
        &mut self,
        id: SpoolId,
        outcomes: Vec<(String, SpoolOutcome)>,
        due: Timestamp,
        dsn: Option<DsnMessage>,
        bodies: &[NewBody],
    ) -> OperationResult {
        let (body, recipients) = self.spool_entry(id)?;
        self.check_dsn_recipients(dsn.as_ref())?;
        let dsn_body = dsn.as_ref().map(|_| single_body(bodies)).transpose()?;
        let remaining = apply_outcomes(postcard::from_bytes(&recipients)?, outcomes);
        if remaining.is_empty() {
            self.delete_spool_entry(id, body)?;
        } else {
            cached(self.db, "UPDATE spool SET due = ?, recipients = ? WHERE id = ?")?
                .execute(params![signed(due.0), postcard::to_vec(&remaining)?, signed(id.0)])?;
        }
        self.events.push(Event::Spool);
        if let (Some(dsn), Some(body)) = (dsn, dsn_body) {
            self.send_dsn(dsn, body)?;
        }
        Ok(Response::Done)
    }

    /// Refuses the whole update if a DSN recipient's mailbox is being moved or has moved, so that
    /// the DSN is delivered later or in the other store.
    fn check_dsn_recipients(&self, dsn: Option<&DsnMessage>) -> Result<(), OperationError> {
        for mailbox in dsn.map(|dsn| distinct(&dsn.local)).unwrap_or_default() {
            match self.mailbox(mailbox) {
                Err(OperationError::Refused(refusal)) if refusal.is_transient() => {
                    return Err(refusal.into());
                }
                Err(failed @ OperationError::Failed(_)) => return Err(failed),
                _ => {}
            }
        }
        Ok(())
    }

    /// Delivers a DSN. It must not fail the update that carries it, so the quota is ignored and
    /// deleted mailboxes are skipped.
    fn send_dsn(&mut self, dsn: DsnMessage, body: &NewBody) -> Result<(), OperationError> {
        let mut local = Vec::new();
        for mailbox in distinct(&dsn.local) {
            match self.resolve_folders(mailbox, vec![LocalCopy::INBOX]) {
                Ok(inbox) => local.push(inbox),
                Err(OperationError::Refused(_)) => {}
                Err(failed) => return Err(failed),
            }
        }
        let envelope = Envelope {
            sender: String::new(),
            envelope_id: None,
            return_full: false,
            eight_bit: true,
            utf8: false,
        };
        self.store_message(envelope, Recipients { delivery: None, local, relay: dsn.relay }, body)?;
        Ok(())
    }

    fn spool_entry(&self, id: SpoolId) -> Result<(i64, Vec<u8>), OperationError> {
        Ok(cached(self.db, "SELECT body, recipients FROM spool WHERE id = ?")?
            .query_row([signed(id.0)], |row| Ok((row.get(0)?, row.get(1)?)))
            .optional()?
            .ok_or(Refusal::NotFound)?)
    }

    fn delete_spool_entry(&self, id: SpoolId, body: i64) -> Result<(), OperationError> {
        cached(self.db, "DELETE FROM spool WHERE id = ?")?.execute([signed(id.0)])?;
        self.drop_reference(body)
    }

    pub(super) fn spool_retry(&mut self, id: Option<SpoolId>) -> OperationResult {
        let now = signed(self.at.0);
        match id {
            Some(id) => {
                self.spool_entry(id)?;
                cached(self.db, "UPDATE spool SET due = ? WHERE id = ?")?
                    .execute([now, signed(id.0)])?;
            }
            None => {
                cached(self.db, "UPDATE spool SET due = ?1 WHERE due > ?1")?.execute([now])?;
            }
        }
        self.events.push(Event::Spool);
        Ok(Response::Done)
    }

    pub(super) fn spool_remove(&mut self, id: SpoolId) -> OperationResult {
        let (body, _) = self.spool_entry(id)?;
        self.delete_spool_entry(id, body)?;
        self.events.push(Event::Spool);
        Ok(Response::Done)
    }
}

/// Initialises the spool id counter. Each store allocates from a different base
/// ([`SpoolId::base`]).
pub(super) fn init_spool_ids(db: &Connection, store: GroupId) -> rusqlite::Result<()> {
    let base = SpoolId::base(store);
    if base > SpoolId(0) {
        let sql = "INSERT OR IGNORE INTO counters (name, value) VALUES ('spool', ?)";
        db.execute(sql, [signed(base.0)])?;
    }
    Ok(())
}

pub(super) fn to_inboxes(local: &[LocalRecipient]) -> LocalCopies {
    distinct(local).into_iter().map(|mailbox| (mailbox, vec![LocalCopy::INBOX])).collect()
}

pub(super) fn to_folders(local: Vec<FolderDelivery>) -> Result<LocalCopies, Refusal> {
    let mut copies = LocalCopies::new();
    for FolderDelivery { recipient, destination, flags } in local {
        let (system, keywords) = flags::validate(&flags)?;
        copies.entry(recipient.mailbox).or_default().push(LocalCopy {
            destination,
            system,
            keywords,
        });
    }
    Ok(copies)
}

fn distinct(local: &[LocalRecipient]) -> BTreeSet<MailboxId> {
    local.iter().map(|recipient| recipient.mailbox).collect()
}

/// Applies the outcomes of a delivery attempt and returns the recipients that remain.
fn apply_outcomes(
    mut recipients: Vec<SpoolRecipient>,
    outcomes: Vec<(String, SpoolOutcome)>,
) -> Vec<SpoolRecipient> {
    for (address, outcome) in outcomes {
        let position = recipients.iter().position(|known| known.recipient.address == address);
        let Some(position) = position else { continue };
        match outcome {
            SpoolOutcome::Done => {
                recipients.remove(position);
            }
            SpoolOutcome::Deferred { error, delay_reported } => {
                if let Some(recipient) = recipients.get_mut(position) {
                    recipient.attempts = recipient.attempts.saturating_add(1);
                    recipient.last_error = Some(error);
                    recipient.delay_reported |= delay_reported;
                }
            }
        }
    }
    recipients
}
