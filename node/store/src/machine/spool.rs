//! Accepts messages for local delivery and maintains the spool.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::{Connection, OptionalExtension, params};

use posthouse_cluster::{GroupId, Timestamp};

use super::{Outcome, Step, Stop, deliveries::Whom, items::check_uids, names::INBOX, only};
use crate::{
    DeliveryId, Envelope, Event, FolderUse, LocalRecipient, MailboxId, Outgoing, Place, Placed,
    Refusal, RelayRecipient, Report, Response, SpoolId, SpoolOutcome, SpoolRecipient,
    command::NewBody,
    flags,
    rows::{FolderRow, ItemRow, MailboxRow, cached, signed},
};

/// One copy of a message in a mailbox, with its flags in stored form.
#[derive(Clone, Debug)]
pub(super) struct Copy {
    place: Place,
    system: u8,
    keywords: Option<String>,
}

impl Copy {
    const INBOX: Self = Self { place: Place::Use(FolderUse::Inbox), system: 0, keywords: None };
}

/// The copies that each mailbox receives.
pub(super) type Copies = BTreeMap<MailboxId, Vec<Copy>>;

/// A mailbox with the distinct folders that receive a copy.
struct Places {
    mailbox: MailboxRow,
    copies: Vec<(FolderRow, Copy)>,
}

/// The validated recipients of a message.
struct Recipients {
    delivery: Option<DeliveryId>,
    local: Vec<Places>,
    relay: Vec<RelayRecipient>,
}

impl Step<'_> {
    pub(super) fn deliver(
        &mut self,
        delivery: Option<DeliveryId>,
        envelope: Envelope,
        mut local: Copies,
        mut relay: Vec<RelayRecipient>,
        bodies: &[NewBody],
    ) -> Outcome {
        let body = only(bodies)?;
        if local.is_empty() && relay.is_empty() {
            return Err(Refusal::Limit("no recipient".into()).into());
        }
        if let Some(delivery) = delivery {
            for mailbox in local.keys().copied().collect::<Vec<_>>() {
                if self.is_delivered(Whom::Mailbox(mailbox), delivery)? {
                    local.remove(&mailbox);
                }
            }
            if !relay.is_empty() && self.is_delivered(Whom::Spool, delivery)? {
                relay.clear();
            }
        }
        let local = local
            .into_iter()
            .map(|(id, copies)| self.places(id, copies))
            .collect::<Result<Vec<_>, _>>()?;
        let is_full = |to: &&Places| {
            let count = to.copies.len() as u64;
            to.mailbox.is_full(u64::from(body.size) * count, count)
        };
        let full: Vec<_> = local.iter().filter(is_full).map(|to| to.mailbox.id).collect();
        if !full.is_empty() {
            return Err(Refusal::OverQuota(full).into());
        }
        for (folder, _) in local.iter().flat_map(|to| &to.copies) {
            check_uids(folder, 1)?;
        }
        let spool = self.hand_out(envelope, Recipients { delivery, local, relay }, body)?;
        Ok(Response::Accepted { spool })
    }

    /// Resolves the folders that receive a copy, and falls back to INBOX for those that do not
    /// exist.
    fn places(&self, mailbox: MailboxId, copies: Vec<Copy>) -> Result<Places, Stop> {
        let mailbox = self.mailbox(mailbox)?;
        let mut found: Vec<(FolderRow, Copy)> = Vec::with_capacity(copies.len());
        for copy in copies {
            let folder = match copy.place {
                Place::Use(FolderUse::Inbox | FolderUse::None) => None,
                Place::Use(special) => FolderRow::by_use(self.db, &mailbox, special)?,
                Place::Folder(id) => FolderRow::by_id(self.db, &mailbox, id)?,
            };
            let folder = folder.filter(|row| row.folder.is_there() && row.folder.purpose.is_mail());
            let folder = folder.map_or_else(|| self.folder_named(&mailbox, INBOX), Ok)?;
            if !found.iter().any(|(known, _)| known.folder.id == folder.folder.id) {
                found.push((folder, copy));
            }
        }
        Ok(Places { mailbox, copies: found })
    }

    /// Stores a message in its folders and in the spool. The caller has performed all checks.
    fn hand_out(
        &mut self,
        envelope: Envelope,
        recipients: Recipients,
        body: &NewBody,
    ) -> Result<Option<SpoolId>, Stop> {
        let Recipients { delivery, local, relay } = recipients;
        let copies: usize = local.iter().map(|to| to.copies.len()).sum();
        let references = copies + usize::from(!relay.is_empty());
        if references == 0 {
            return Ok(None);
        }
        let body_row = self.take_body(body, references)?;
        if let Some(delivery) = delivery {
            self.forget_deliveries(delivery)?;
        }
        for Places { mut mailbox, mut copies } in local {
            mailbox.modseq += 1;
            for (folder, copy) in &mut copies {
                let item = ItemRow {
                    uid: 0,
                    modseq: 0,
                    flags: copy.system,
                    size: body.size,
                    received: self.at,
                    sent: body.sent,
                    body: body_row,
                    keywords: copy.keywords.take(),
                };
                self.add_item(&mut mailbox, folder, item)?;
                folder.save(self.db)?;
            }
            if let Some(delivery) = delivery {
                self.note_delivery(Whom::Mailbox(mailbox.id), delivery)?;
            }
            mailbox.save(self.db)?;
            copies.iter().for_each(|(folder, _)| self.changed(&mailbox, folder));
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
    ) -> Result<SpoolId, Stop> {
        if let Some(delivery) = delivery {
            self.note_delivery(Whom::Spool, delivery)?;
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
        let id = self.next("spool")?;
        cached(
            self.db,
            "INSERT INTO spool (id, accepted, due, body, envelope, recipients, delivery)
             VALUES (?1, ?2, ?2, ?3, ?4, ?5, ?6)",
        )?
        .execute(params![
            signed(id),
            signed(self.at.0),
            body_row,
            postcard::to_stdvec(envelope)?,
            postcard::to_stdvec(&recipients)?,
            delivery.map(|delivery| delivery.0.to_be_bytes())
        ])?;
        self.events.push(Event::Spool);
        Ok(SpoolId(id))
    }

    /// Spools the messages that are sent atomically with another change.
    pub(super) fn send_along(
        &mut self,
        mail: Vec<Outgoing>,
        bodies: &[NewBody],
    ) -> Result<(), Stop> {
        for (Outgoing { delivery, envelope, recipients, .. }, body) in mail.into_iter().zip(bodies)
        {
            if !recipients.is_empty() && !self.is_delivered(Whom::Spool, delivery)? {
                let (delivery, local) = (Some(delivery), Vec::new());
                let recipients = Recipients { delivery, local, relay: recipients };
                self.hand_out(envelope, recipients, body)?;
            }
        }
        Ok(())
    }

    pub(super) fn spool_update(
        &mut self,
        id: SpoolId,
        outcomes: Vec<(String, SpoolOutcome)>,
        due: Timestamp,
        report: Option<Report>,
        bodies: &[NewBody],
    ) -> Outcome {
        let (body, recipients) = self.spool_entry(id)?;
        self.check_report(report.as_ref())?;
        let report_body = report.as_ref().map(|_| only(bodies)).transpose()?;
        let left = settle(postcard::from_bytes(&recipients)?, outcomes);
        if left.is_empty() {
            self.take_out(id, body)?;
        } else {
            cached(self.db, "UPDATE spool SET due = ?, recipients = ? WHERE id = ?")?
                .execute(params![signed(due.0), postcard::to_stdvec(&left)?, signed(id.0)])?;
        }
        self.events.push(Event::Spool);
        if let (Some(report), Some(body)) = (report, report_body) {
            self.send_report(report, body)?;
        }
        Ok(Response::Done)
    }

    /// Refuses the whole update if a DSN recipient's mailbox is being moved or has moved, so that
    /// the DSN is delivered later or in the other store.
    fn check_report(&self, report: Option<&Report>) -> Result<(), Stop> {
        for mailbox in report.map(|report| distinct(&report.local)).unwrap_or_default() {
            match self.mailbox(mailbox) {
                Err(Stop::Refused(refusal)) if refusal.is_passing() => return Err(refusal.into()),
                Err(failed @ Stop::Failed(_)) => return Err(failed),
                _ => {}
            }
        }
        Ok(())
    }

    /// Delivers a DSN. It must not fail the update that carries it, so the quota is ignored and
    /// deleted mailboxes are skipped.
    fn send_report(&mut self, report: Report, body: &NewBody) -> Result<(), Stop> {
        let mut local = Vec::new();
        for mailbox in distinct(&report.local) {
            match self.places(mailbox, vec![Copy::INBOX]) {
                Ok(inbox) => local.push(inbox),
                Err(Stop::Refused(_)) => {}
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
        self.hand_out(envelope, Recipients { delivery: None, local, relay: report.relay }, body)?;
        Ok(())
    }

    fn spool_entry(&self, id: SpoolId) -> Result<(i64, Vec<u8>), Stop> {
        Ok(cached(self.db, "SELECT body, recipients FROM spool WHERE id = ?")?
            .query_row([signed(id.0)], |row| Ok((row.get(0)?, row.get(1)?)))
            .optional()?
            .ok_or(Refusal::NotFound)?)
    }

    fn take_out(&self, id: SpoolId, body: i64) -> Result<(), Stop> {
        cached(self.db, "DELETE FROM spool WHERE id = ?")?.execute([signed(id.0)])?;
        self.drop_reference(body)
    }

    pub(super) fn spool_retry(&mut self, id: Option<SpoolId>) -> Outcome {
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

    pub(super) fn spool_remove(&mut self, id: SpoolId) -> Outcome {
        let (body, _) = self.spool_entry(id)?;
        self.take_out(id, body)?;
        self.events.push(Event::Spool);
        Ok(Response::Done)
    }
}

/// Initialises the spool id counter. Each store allocates from a different base
/// ([`SpoolId::base`]).
pub(super) fn number(db: &Connection, store: GroupId) -> rusqlite::Result<()> {
    let begin = SpoolId::beginning(store);
    if begin > SpoolId(0) {
        let sql = "INSERT OR IGNORE INTO counters (name, value) VALUES ('spool', ?)";
        db.execute(sql, [signed(begin.0)])?;
    }
    Ok(())
}

pub(super) fn to_inboxes(local: &[LocalRecipient]) -> Copies {
    distinct(local).into_iter().map(|mailbox| (mailbox, vec![Copy::INBOX])).collect()
}

pub(super) fn placed(local: Vec<Placed>) -> Result<Copies, Refusal> {
    let mut copies = Copies::new();
    for Placed { recipient, place, flags } in local {
        let (system, keywords) = flags::check(&flags)?;
        copies.entry(recipient.mailbox).or_default().push(Copy { place, system, keywords });
    }
    Ok(copies)
}

fn distinct(local: &[LocalRecipient]) -> BTreeSet<MailboxId> {
    local.iter().map(|recipient| recipient.mailbox).collect()
}

/// Applies the outcomes of a delivery attempt and returns the recipients that remain.
fn settle(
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
