//! Remembers to which folders each actor has just copied messages.
//!
//! A client without MOVE copies a message and then deletes the original, which must not count as a
//! deletion. An older copy, or one that a restore or a delivery made, does not turn a deletion into
//! a move. The record is local to this node. If it is missing, the deleted message becomes a
//! recoverable item, so nothing is lost.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;

use crate::{Actor, EmailChange, MailboxId, Request};

/// The time after a copy during which deleting the original counts as a move.
const MOVE_WINDOW: Duration = Duration::from_secs(10 * 60);
/// The maximum number of folders that are remembered for one actor in one mailbox.
const MAX_FOLDERS: usize = 16;

/// The target folders of one actor in one mailbox, oldest first, each with the monotonic time of
/// its last copy.
type Targets = Vec<(String, Duration)>;

/// The recent target folders, by mailbox and name of the actor.
#[derive(Default)]
pub(super) struct RecentCopies(Mutex<HashMap<(MailboxId, String), Targets>>);

impl RecentCopies {
    /// Records a request that copies or appends messages, and wraps a request that deletes messages
    /// in [`Request::AfterCopies`].
    pub(super) fn track(&self, request: Request, now: Duration) -> Request {
        match &request {
            Request::Append { mailbox, folder: to, .. }
            | Request::CopyWithin { mailbox, to, .. } => {
                self.record(*mailbox, to, now);
                request
            }
            Request::Expunge { mailbox, .. }
            | Request::Remove { mailbox, .. }
            | Request::ReplaceDraft { mailbox, .. }
            | Request::ChangeEmails { mailbox, change: EmailChange::Edit { .. } }
                if request.deletes() =>
            {
                let folders = self.targets(*mailbox, now);
                Request::AfterCopies { folders, request: Box::new(request) }
            }
            _ => request,
        }
    }

    fn record(&self, mailbox: MailboxId, folder: &str, now: Duration) {
        let (key, mut all) = ((mailbox, Actor::current().name), self.0.lock());
        if !all.contains_key(&key) {
            all.retain(|_, targets| targets.last().is_some_and(|(_, at)| now < *at + MOVE_WINDOW));
        }
        let targets = all.entry(key).or_default();
        targets.retain(|(name, _)| name != folder);
        targets.push((folder.to_owned(), now));
        if targets.len() > MAX_FOLDERS {
            targets.remove(0);
        }
    }

    fn targets(&self, mailbox: MailboxId, now: Duration) -> Vec<String> {
        let all = self.0.lock();
        let targets = all.get(&(mailbox, Actor::current().name)).into_iter().flatten();
        targets.filter(|(_, at)| now < *at + MOVE_WINDOW).map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FolderId, UidSet};

    #[tokio::test]
    async fn deletion_names_only_recent_copies_of_the_same_actor() {
        let (recent, mailbox) = (RecentCopies::default(), MailboxId(uuid::Uuid::nil()));
        let append = Request::Append { mailbox, folder: "Old".into(), messages: Vec::new() };
        Actor::server("anna").scope(async { recent.track(append, Duration::ZERO) }).await;
        for (actor, now, expected) in [
            ("anna", MOVE_WINDOW / 2, &["Old"][..]),
            ("anna", MOVE_WINDOW, &[]),
            ("bob", Duration::ZERO, &[]),
        ] {
            let remove = Request::Remove { mailbox, folder: FolderId(1), uids: UidSet::default() };
            let tracked = Actor::server(actor).scope(async { recent.track(remove, now) }).await;
            let Request::AfterCopies { folders, .. } = tracked else { panic!("{tracked:?}") };
            assert_eq!(folders, expected, "{actor} at {now:?}");
        }
    }
}
