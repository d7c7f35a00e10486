//! Holds, releases and cancels submissions, each in a single command.

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, OptionalExtension, Params, Row, params};
use uuid::Uuid;

use super::{Outcome, Step, Stop, only};
use crate::{
    DeliveryId, Envelope, Event, Holding, MailboxId, Refusal, RelayRecipient, Response, Submission,
    SubmissionChange, UndoStatus, WhichSubmissions,
    command::NewBody,
    rows::{cached, signed, unsigned},
};

/// The maximum number of due submissions in one response, and of expired submissions that one
/// command removes.
const PORTION: u32 = 100;

/// The envelope and recipients of a held submission.
type Parcel = (Envelope, Vec<RelayRecipient>);

const fn number(status: UndoStatus) -> u8 {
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
        made: unsigned(row.get(5)?),
        changed: unsigned(row.get(6)?),
        forgotten: row.get(7)?,
        note: row.get(8)?,
        deed: row.get(9)?,
    })
}

fn select(
    db: &Connection,
    notes: bool,
    condition: &str,
    values: impl Params,
) -> Result<Vec<Submission>, Stop> {
    let notes = if notes { "note, deed" } else { "'', ''" };
    let sql = format!(
        "SELECT id, owner, sender, status, send_at, made, changed, forgotten, {notes}
         FROM submissions WHERE {condition}"
    );
    let mut statement = cached(db, &sql)?;
    Ok(statement.query_map(values, read)?.collect::<Result<_, _>>()?)
}

/// Executes [`crate::Request::Submissions`].
pub(crate) fn submissions(db: &Connection, which: &WhichSubmissions) -> Outcome {
    let found = match which {
        WhichSubmissions::Of { owner, key, notes } => {
            let values = params![owner.0.as_bytes(), key.map(u128::to_be_bytes)];
            select(db, *notes, "owner = ?1 AND (?2 IS NULL OR key = ?2) ORDER BY made", values)?
        }
        WhichSubmissions::Due(now) => {
            let condition = "status = 0 AND send_at <= ? ORDER BY send_at, made LIMIT ?";
            select(db, true, condition, params![signed(now.0), PORTION])?
        }
    };
    Ok(Response::Submissions(found))
}

impl Step<'_> {
    pub(super) fn change_submission(
        &mut self,
        change: SubmissionChange,
        bodies: &[NewBody],
    ) -> Outcome {
        let id = match change {
            SubmissionChange::Add { id, holding, deed, envelope, recipients, message: _ } => {
                self.add_submission(id, (&holding, &deed), (envelope, recipients), only(bodies)?)?
            }
            SubmissionChange::Release(id) => {
                let held = self.submission(id)?;
                if held.status != UndoStatus::Pending || held.send_at > self.at {
                    return Err(Refusal::Changed.into());
                }
                self.end_holding(&held, UndoStatus::Final)?;
                id
            }
            SubmissionChange::Cancel(id) => {
                let held = self.submission(id)?;
                match held.status {
                    UndoStatus::Pending => self.end_holding(&held, UndoStatus::Cancelled)?,
                    UndoStatus::Final => return Err(Refusal::Changed.into()),
                    UndoStatus::Cancelled => {}
                }
                id
            }
            SubmissionChange::Forget(id) => {
                let changed = self.touch_submissions(self.submission(id)?.owner)?;
                cached(self.db, "UPDATE submissions SET forgotten = 1, changed = ? WHERE id = ?")?
                    .execute(params![changed, id.0.to_be_bytes()])?;
                id
            }
        };
        Ok(Response::Submissions(vec![self.submission(id)?]))
    }

    fn submission(&self, id: DeliveryId) -> Result<Submission, Stop> {
        let mut found = select(self.db, false, "id = ?", [id.0.to_be_bytes()])?;
        Ok(found.pop().ok_or(Refusal::NotFound)?)
    }

    /// Allocates the number of this change and notifies the watchers of the mailbox.
    fn touch_submissions(&mut self, owner: MailboxId) -> Result<i64, Stop> {
        self.events.push(Event::Folders { mailbox: owner });
        Ok(signed(self.next("submission")?))
    }

    /// Adds a submission and returns its id, or the id of the earlier submission that it
    /// duplicates.
    fn add_submission(
        &mut self,
        id: DeliveryId,
        (holding, deed): (&Holding, &str),
        parcel: Parcel,
        body: &NewBody,
    ) -> Result<DeliveryId, Stop> {
        let (owner, key) = (holding.owner.0.as_bytes(), holding.key.to_be_bytes());
        let condition = "id = ? OR (owner = ? AND key = ?) ORDER BY made DESC";
        let same = select(self.db, false, condition, params![id.0.to_be_bytes(), owner, key])?;
        if let Some(first) =
            same.iter().find(|one| one.id == id || !holding.known.contains(&one.id))
        {
            return Ok(first.id);
        }
        if parcel.1.is_empty() {
            return Err(Refusal::Limit("no recipient".into()).into());
        }
        if holding.note.len() + deed.len() > Submission::MAX_NOTE {
            return Err(Refusal::Limit(format!("{} bytes in a note", Submission::MAX_NOTE)).into());
        }
        if holding.until.is_some() {
            self.check_pending(holding.owner, body)?;
        }
        self.drop_old_submissions(holding.owner)?;
        let made = self.touch_submissions(holding.owner)?;
        cached(
            self.db,
            "INSERT INTO submissions
                (made, changed, id, owner, key, sender, status, send_at, body, deed, note, parcel)
             VALUES (?1, ?1, ?2, ?3, ?4, ?5, 0, ?6, ?7, ?8, ?9, ?10)",
        )?
        .execute(params![
            made,
            id.0.to_be_bytes(),
            owner,
            key,
            parcel.0.sender,
            signed(holding.until.unwrap_or(self.at).0),
            self.take_body(body, 1)?,
            deed,
            holding.note,
            postcard::to_stdvec(&parcel)?
        ])?;
        if holding.until.is_none() {
            self.end_holding(&self.submission(id)?, UndoStatus::Final)?;
        }
        Ok(id)
    }

    /// Checks the limits on held submissions, which are exempt from the mailbox quota.
    fn check_pending(&self, owner: MailboxId, body: &NewBody) -> Result<(), Stop> {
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

    fn drop_old_submissions(&self, owner: MailboxId) -> Result<(), Stop> {
        let before = self.at.0.saturating_sub(Submission::KEPT.as_millis() as u64);
        cached(
            self.db,
            "DELETE FROM submissions WHERE made IN
             (SELECT made FROM submissions WHERE ended < ? ORDER BY ended, made LIMIT ?)",
        )?
        .execute(params![signed(before), PORTION])?;
        cached(
            self.db,
            "DELETE FROM submissions WHERE made IN (SELECT made FROM submissions
             WHERE owner = ? AND status > 0 ORDER BY changed DESC LIMIT -1 OFFSET ?)",
        )?
        .execute(params![owner.0.as_bytes(), Submission::MAX_KEPT - 1])?;
        Ok(())
    }

    /// Ends the hold on a submission by spooling or discarding its message.
    fn end_holding(&mut self, held: &Submission, status: UndoStatus) -> Result<(), Stop> {
        let id = held.id.0.to_be_bytes();
        let (body, parcel): (i64, Vec<u8>) =
            cached(self.db, "SELECT body, parcel FROM submissions WHERE id = ? AND status = 0")?
                .query_row([id], |row| Ok((row.get(0)?, row.get(1)?)))
                .optional()?
                .ok_or(Refusal::NotFound)?;
        if status == UndoStatus::Final {
            let ((envelope, recipients), behind): (Parcel, _) = postcard::take_from_bytes(&parcel)?;
            self.file_released(behind, body)?;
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
        .execute(params![number(status), changed, signed(self.at.0), id])?;
        Ok(())
    }
}
