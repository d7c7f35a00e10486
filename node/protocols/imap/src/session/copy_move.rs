//! The COPY and MOVE commands (RFC 9051 §6.4.7, §6.4.8), with COPYUID (RFC 4315).

use posthouse_directory::ShareAccess;
use posthouse_mailbox::activity_log::ActivityLogAction;
use posthouse_store::{Request, Response, Uid};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    WRITE_BATCH_SIZE, cross_mailbox::CopyResult,
};
use crate::codec::{RangeSet, SequenceSet};

fn is_successor(before: Uid, uid: Uid) -> bool {
    before.checked_add(1) == Some(uid)
}

/// Formats the COPYUID response code, with source and target ranges that correspond one to one
/// (RFC 4315 §3).
fn copy_uid(uid_validity: u32, uids: &[(Uid, Uid)]) -> Option<String> {
    let (mut from, mut to) = (Vec::<(Uid, Uid)>::new(), Vec::<(Uid, Uid)>::new());
    for (source, target) in uids {
        match (from.last_mut(), to.last_mut()) {
            (Some(f), Some(t)) if is_successor(f.1, *source) && is_successor(t.1, *target) => {
                (f.1, t.1) = (*source, *target);
            }
            _ => {
                from.push((*source, *source));
                to.push((*target, *target));
            }
        }
    }
    let text = |ranges: &[(Uid, Uid)]| {
        let ranges = ranges.iter().map(|(first, last)| {
            if first == last { first.to_string() } else { format!("{first}:{last}") }
        });
        ranges.collect::<Vec<_>>().join(",")
    };
    (!uids.is_empty()).then(|| format!("COPYUID {uid_validity} {} {}", text(&from), text(&to)))
}

impl<P: SessionBackend> ImapSession<P> {
    /// Copies or moves messages and returns the COPYUID response code.
    async fn transfer(
        &mut self,
        uid: bool,
        set: &SequenceSet,
        raw_name: &str,
        is_move: bool,
    ) -> Result<Option<String>, CommandError> {
        let to = self
            .locate_with_access(raw_name, ShareAccess::Write)
            .await
            .map_err(CommandError::into_trycreate)?;
        let uids = self.resolve_uids(uid, set).await?;
        let (mailbox, _) = self.require_selected()?;
        let same_mailbox = to.mailbox == mailbox;
        let audit_entry = match (is_move, same_mailbox) {
            (false, _) => None,
            (true, true) => {
                self.audit_entry_for_move(&uids, ActivityLogAction::MovedTo(&to.name)).await?
            }
            (true, false) => self.audit_entry_for_move(&uids, ActivityLogAction::MovedOut).await?,
        };
        let copied = match same_mailbox {
            true => self.transfer_within_mailbox(uids, to.name, is_move).await,
            false => Box::pin(self.transfer_across_mailboxes(uids, &to, is_move)).await,
        };
        let CopyResult { uid_validity, uids } = copied.map_err(CommandError::into_trycreate)?;
        if let Some(audit_entry) = audit_entry {
            self.record_audit_entry(mailbox, audit_entry).await;
        }
        Ok(copy_uid(uid_validity, &uids))
    }

    /// Copies or moves messages within one mailbox, in batches that the store accepts.
    async fn transfer_within_mailbox(
        &mut self,
        uids: RangeSet,
        to: String,
        is_move: bool,
    ) -> Result<CopyResult, CommandError> {
        let (mailbox, folder) = self.require_selected()?;
        let mut chunks = uids.chunks(WRITE_BATCH_SIZE);
        if chunks.is_empty() {
            // An empty request still verifies that the target folder exists.
            chunks.push(RangeSet::default());
        }
        let mut all = CopyResult::default();
        for chunk in chunks {
            let (uids, to) = (chunk.into(), to.clone());
            let request = if is_move {
                Request::Move { mailbox, folder, uids, to }
            } else {
                Request::Copy { mailbox, folder, uids, to }
            };
            match self.call_store(request).await? {
                Response::Copied { uid_validity, uids } => {
                    all.uid_validity = uid_validity;
                    all.uids.extend(uids);
                }
                _ => return Err(CommandError::unexpected_response()),
            }
            self.mark_dirty();
        }
        Ok(all)
    }

    pub(super) async fn copy(
        &mut self,
        uid: bool,
        set: &SequenceSet,
        raw_name: &str,
    ) -> Result<OkResponse, CommandError> {
        let code = self.transfer(uid, set, raw_name, false).await?;
        Ok(code.map_or_else(OkResponse::ok, OkResponse::code))
    }

    pub(super) async fn move_to<W: ResponseStream>(
        &mut self,
        uid: bool,
        set: &SequenceSet,
        raw_name: &str,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        self.require_writable()?;
        // COPYUID precedes the EXPUNGE responses, so that the client knows where the messages went
        // (RFC 6851 §4.3).
        if let Some(code) = self.transfer(uid, set, raw_name, true).await? {
            out.writer.untagged(format_args!("OK [{code}] moved"));
        }
        Ok(OkResponse::ok())
    }
}

#[cfg(test)]
mod tests {
    use super::copy_uid;

    #[test]
    fn copyuid_source_and_target_ranges_correspond() {
        for (uids, text) in [
            (vec![(1, 11), (2, 12), (3, 13)], Some("COPYUID 7 1:3 11:13")),
            (vec![(1, 11), (2, 13), (4, 14)], Some("COPYUID 7 1,2,4 11,13,14")),
            (vec![], None),
        ] {
            assert_eq!(copy_uid(7, &uids).as_deref(), text);
        }
    }
}
