//! The COPY and MOVE commands (RFC 9051 §6.4.7, §6.4.8), with COPYUID (RFC 4315).

use posthouse_mailbox::Destination;
use posthouse_store::Uid;

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
};
use crate::codec::SequenceSet;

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
        let location = self.locate(raw_name, false).await?;
        let to = Destination { view: location.view()?, name: &location.name };
        let uids: Vec<Uid> = self.resolve_uids(uid, set).await?.iter().collect();
        let (folder, view) = self.selected_with_view()?;
        self.mark_dirty();
        let writer = self.backend.writer(&view);
        let result = match is_move {
            true => writer.move_messages(&folder, &uids, to).await,
            false => writer.copy_messages(&folder, &uids, to).await,
        };
        let copied = result.map_err(CommandError::for_destination)?;
        Ok(copy_uid(to.view.sync_validity(copied.uid_validity), &copied.uids))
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
