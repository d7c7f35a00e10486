//! Holds, releases and cancels submissions, each in a single command.

use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, OptionalExtension, Params, Row, params};
use uuid::Uuid;

use super::{ApplyContext, OperationError, OperationResult, single_body};
use crate::{
    DeliveryId, Envelope, Event, HeldSubmission, MailboxId, Refusal, RelayRecipient, Response,
    Submission, SubmissionChange, SubmissionOptions, SubmissionQuery, UndoStatus,
    command::NewBody,
    rows::{cached, signed, unsigned},
    stored_body::StoredBody,
};

/// The maximum number of due submissions in one response, and of expired submissions that one
/// command removes.
const BATCH_SIZE: u32 = 100;

/// The envelope and recipients of a held submission.
type HeldPayload = (Envelope, Vec<RelayRecipient>);

const fn status_to_sql(status: UndoStatus) -> u8 {
    match status {
        UndoStatus::Pending => 0,
        UndoStatus::Final => 1,
        UndoStatus::Cancelled => 2,
    }
}

fn read(row: &Row<'_>) -> rusqlite::Result<Submission> {
    Ok(Submission {
        id: DeliveryId(u128::from_be_bytes(row.get(0)?)),
        owner: MailboxId(Uuid::from_bytes(row.get(1)?)),
        sender: row.get(2)?,
        status: match row.get::<_, u8>(3)? {
            0 => UndoStatus::Pending,
            1 => UndoStatus::Final,
            _ => UndoStatus::Cancelled,
        },
        send_at: Timestamp(unsigned(row.get(4)?)),
        created: unsigned(row.get(5)?),
        changed: unsigned(row.get(6)?),
        hidden: row.get(7)?,
        note: row.get(8)?,
        audit_entry: row.get(9)?,
    })
}

fn select(
    db: &Connection,
    notes: bool,
    condition: &str,
    values: impl Params,
) -> Result<Vec<Submission>, OperationError> {
    let notes = if notes { "note, deed" } else { "'', ''" };
    let sql = format!(
        "SELECT id, owner, sender, status, send_at, made, changed, forgotten, {notes}
         FROM submissions WHERE {condition}"
    );
    let mut statement = cached(db, &sql)?;
    Ok(statement.query_map(values, read)?.collect::<Result<_, _>>()?)
}

/// Executes [`crate::Request::Submissions`].
pub(crate) fn submissions(db: &Connection, query: &SubmissionQuery) -> OperationResult {
    let found = match query {
        SubmissionQuery::ByOwner { owner, key, notes } => {
            let values = params![owner.0.as_bytes(), key.map(u128::to_be_bytes)];
            select(db, *notes, "owner = ?1 AND (?2 IS NULL OR key = ?2) ORDER BY made", values)?
        }
        SubmissionQuery::Due(now) => {
            let condition = "status = 0 AND send_at <= ? ORDER BY send_at, made LIMIT ?";
            select(db, true, condition, params![signed(now.0), BATCH_SIZE])?
        }
        SubmissionQuery::Held { after } => {
            let condition = "status = 0 AND made > ? ORDER BY made LIMIT ?";
            let found = select(db, true, condition, params![signed(*after), BATCH_SIZE])?;
            let held = found.into_iter().map(|submission| with_payload(db, submission));
            return Ok(Response::HeldSubmissions(held.collect::<Result<_, _>>()?));
        }
        SubmissionQuery::Body(_) => return Err(Refusal::Limit("not a listing".into()).into()),
    };
    Ok(Response::Submissions(found))
}

fn with_payload(db: &Connection, submission: Submission) -> Result<HeldSubmission, OperationError> {
    let (key, payload): ([u8; 16], Vec<u8>) =
        cached(db, "SELECT key, parcel FROM submissions WHERE id = ?")?
            .query_row([submission.id.0.to_be_bytes()], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let ((envelope, recipients), trailer) = postcard::take_from_bytes::<HeldPayload>(&payload)?;
    let archive = (!trailer.is_empty()).then(|| postcard::from_bytes(trailer)).transpose()?;
    Ok(HeldSubmission { submission, key: u128::from_be_bytes(key), envelope, recipients, archive })
}

/// Locates the message for [`SubmissionQuery::Body`].
pub(crate) fn held_body(db: &Connection, id: DeliveryId) -> Result<StoredBody, OperationError> {
    let body: i64 = cached(db, "SELECT body FROM submissions WHERE id = ? AND status = 0")?
        .query_row([id.0.to_be_bytes()], |row| row.get(0))
        .optional()?
        .ok_or(Refusal::NotFound)?;
    crate::read::stored_body(db, body)
}

impl ApplyContext<'_> {
    pub(super) fn change_submission(
        &mut self,
        change: SubmissionChange,
        bodies: &[NewBody],
    ) -> OperationResult {
        let id = match change {
            SubmissionChange::Add {
                id,
                options,
                audit_entry,
                envelope,
                recipients,
                message: _,
            } => self.add_submission(
                id,
                (&options, &audit_entry),
                (envelope, recipients),
                single_body(bodies)?,
            )?,
            SubmissionChange::Release(id) => self.release(id, &[])?,
            SubmissionChange::ReleaseWithout { id, addresses } => self.release(id, &addresses)?,
            SubmissionChange::Cancel(id) => {
                let held = self.submission(id)?;
                match held.status {
                    UndoStatus::Pending => self.end_hold(&held, UndoStatus::Cancelled, &[])?,
                    UndoStatus::Final => return Err(Refusal::PreconditionFailed.into()),
                    UndoStatus::Cancelled => {}
                }
                id
            }
            SubmissionChange::Hide(id) => {
                let changed = self.touch_submissions(self.submission(id)?.owner)?;
                cached(self.db, "UPDATE submissions SET forgotten = 1, changed = ? WHERE id = ?")?
                    .execute(params![changed, id.0.to_be_bytes()])?;
                id
            }
        };
        Ok(Response::Submissions(vec![self.submission(id)?]))
    }

    fn release(
        &mut self,
        id: DeliveryId,
        omitted: &[String],
    ) -> Result<DeliveryId, OperationError> {
        let held = self.submission(id)?;
        if held.status != UndoStatus::Pending || held.send_at > self.at {
            return Err(Refusal::PreconditionFailed.into());
        }
        self.end_hold(&held, UndoStatus::Final, omitted).map(|()| id)
    }

    fn submission(&self, id: DeliveryId) -> Result<Submission, OperationError> {
        let mut found = select(self.db, false, "id = ?", [id.0.to_be_bytes()])?;
        Ok(found.pop().ok_or(Refusal::NotFound)?)
    }

    /// Notifies the watchers of the owner's mailbox of a change to its submissions, and returns the
    /// next value of the submission counter.
    fn touch_submissions(&mut self, owner: MailboxId) -> Result<i64, OperationError> {
        self.events.push(Event::Folders { mailbox: owner });
        Ok(signed(self.next_counter("submission")?))
    }

    /// Adds a submission and returns its id, or the id of the earlier submission that it
    /// duplicates.
    fn add_submission(
        &mut self,
        id: DeliveryId,
        (options, audit_entry): (&SubmissionOptions, &str),
        payload: HeldPayload,
        body: &NewBody,
    ) -> Result<DeliveryId, OperationError> {
        let (owner, key) = (options.owner.0.as_bytes(), options.key.to_be_bytes());
        let condition = "id = ? OR (owner = ? AND key = ?) ORDER BY made DESC";
        let same = select(self.db, false, condition, params![id.0.to_be_bytes(), owner, key])?;
        if let Some(first) =
            same.iter().find(|one| one.id == id || !options.known.contains(&one.id))
        {
            return Ok(first.id);
        }
        if payload.1.is_empty() {
            return Err(Refusal::Limit("no recipient".into()).into());
        }
        if options.note.len() + audit_entry.len() > Submission::MAX_NOTE_BYTES {
            return Err(
                Refusal::Limit(format!("{} bytes in a note", Submission::MAX_NOTE_BYTES)).into()
            );
        }
        if options.hold_until.is_some() {
            self.check_pending(options.owner, body)?;
        }
        self.prune_submissions(options.owner)?;
        let created = self.touch_submissions(options.owner)?;
        cached(
            self.db,
            "INSERT INTO submissions
                (made, changed, id, owner, key, sender, status, send_at, body, deed, note, parcel)
             VALUES (?1, ?1, ?2, ?3, ?4, ?5, 0, ?6, ?7, ?8, ?9, ?10)",
        )?
        .execute(params![
            created,
            id.0.to_be_bytes(),
            owner,
            key,
            payload.0.sender,
            signed(options.hold_until.unwrap_or(self.at).0),
            self.insert_body(body, 1)?,
            audit_entry,
            options.note,
            postcard::to_vec(&payload)?
        ])?;
        if options.hold_until.is_none() {
            self.end_hold(&self.submission(id)?, UndoStatus::Final, &[])?;
        }
        Ok(id)
    }

    /// Checks the limits on held submissions, which are exempt from the mailbox quota.
    fn check_pending(&self, owner: MailboxId, body: &NewBody) -> Result<(), OperationError> {
        let (count, bytes): (u32, i64) = cached(
            self.db,
            "SELECT count(*), coalesce(sum(b.size), 0) FROM submissions s
             JOIN bodies b ON b.id = s.body WHERE s.owner = ?",
        )?
        .query_row([owner.0.as_bytes()], |row| Ok((row.get(0)?, row.get(1)?)))?;
        let bytes = unsigned(bytes) + u64::from(body.size);
        let is_full = count >= Submission::MAX_PENDING
            || (count > 0 && bytes > Submission::MAX_PENDING_BYTES);
        if is_full { Err(Refusal::OverQuota(vec![owner]).into()) } else { Ok(()) }
    }

    fn prune_submissions(&self, owner: MailboxId) -> Result<(), OperationError> {
        let before = self.at.0.saturating_sub(Submission::RETENTION.as_millis() as u64);
        cached(
            self.db,
            "DELETE FROM submissions WHERE made IN
             (SELECT made FROM submissions WHERE ended < ? ORDER BY ended, made LIMIT ?)",
        )?
        .execute(params![signed(before), BATCH_SIZE])?;
        cached(
            self.db,
            "DELETE FROM submissions WHERE made IN (SELECT made FROM submissions
             WHERE owner = ? AND status > 0 ORDER BY changed DESC LIMIT -1 OFFSET ?)",
        )?
        .execute(params![owner.0.as_bytes(), Submission::MAX_RETAINED - 1])?;
        Ok(())
    }

    /// Ends the hold on a submission by spooling or discarding its message.
    fn end_hold(
        &mut self,
        held: &Submission,
        status: UndoStatus,
        omitted: &[String],
    ) -> Result<(), OperationError> {
        let id = held.id.0.to_be_bytes();
        let (body, payload): (i64, Vec<u8>) =
            cached(self.db, "SELECT body, parcel FROM submissions WHERE id = ? AND status = 0")?
                .query_row([id], |row| Ok((row.get(0)?, row.get(1)?)))
                .optional()?
                .ok_or(Refusal::NotFound)?;
        if status == UndoStatus::Final {
            let (payload, trailer) = postcard::take_from_bytes::<HeldPayload>(&payload)?;
            let (envelope, mut recipients) = payload;
            let omitted = BTreeSet::from_iter(omitted);
            recipients.retain(|to| !omitted.contains(&to.address));
            self.archive_released(trailer, body)?;
            self.enqueue(Some(held.id), &envelope, recipients, body)?;
        } else {
            self.drop_reference(body)?;
        }
        let changed = self.touch_submissions(held.owner)?;
        cached(
            self.db,
            "UPDATE submissions SET status = ?, changed = ?, ended = ?, body = NULL, parcel = NULL
             WHERE id = ?",
        )?
        .execute(params![status_to_sql(status), changed, signed(self.at.0), id])?;
        Ok(())
    }
}
