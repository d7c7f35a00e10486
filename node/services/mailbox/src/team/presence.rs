//! Marks that show who is replying. They are replicated with the mailbox, so every node sees them.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, Document, DocumentSpace};
use posthouse_store::{DocumentKeys, ThreadId};
use serde::{Deserialize, Serialize};

use super::{Person, Result, TeamInbox, key};

/// How long after its end a mark is left to its client. Later, any member's write removes it.
const ABANDONED_AFTER: Duration = Duration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplyState {
    Writing,
    /// The reply is being submitted, or waits for the end of its undo period.
    Sending,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Presence {
    pub member: Person,
    pub state: ReplyState,
    /// When the mark ends unless the client renews it.
    pub until: Timestamp,
}

impl Presence {
    pub const MAX_DURATION: Duration = Duration::from_secs(300);
}

impl Document for Presence {
    const SPACE: DocumentSpace = DocumentSpace::ReplyPresence;
    type Key = Vec<u8>;
}

impl TeamInbox<'_> {
    /// Returns the current marks of the other members.
    pub async fn presence(&self, thread: ThreadId) -> Result<Vec<Presence>> {
        let keys = DocumentKeys::Prefix(key(self.view.owner.id, &[&thread.0.to_be_bytes()]));
        let marks = self.documents().select(Presence::SPACE, keys).await?.get_all::<Presence>();
        let now = self.directory.environment().clock.now();
        let marks = marks.into_iter().map(|(_, mark)| mark);
        Ok(marks.filter(|mark| mark.until > now && mark.member.id != self.member.id).collect())
    }

    /// Sets the member's mark for at most [`Presence::MAX_DURATION`], or removes it.
    pub async fn set_presence(
        &self,
        thread: ThreadId,
        mark: Option<(ReplyState, Duration)>,
    ) -> Result<()> {
        let documents = self.documents();
        let now = self.directory.environment().clock.now();
        let own = key(documents.owner(), &[&thread.0.to_be_bytes(), self.member.id.0.as_bytes()]);
        let stored = documents.load(Presence::SPACE).await?.get_all::<Presence>();
        let abandoned =
            stored.into_iter().filter(|(_, mark)| mark.until.after(ABANDONED_AFTER) < now);
        let mut changes: Vec<_> =
            abandoned.map(|(key, _)| Change::remove::<Presence>(key)).collect();
        let mark = mark.map(|(state, duration)| Presence {
            member: self.member.clone(),
            state,
            until: now.after(duration.min(Presence::MAX_DURATION)),
        });
        changes.push(Change::put_or_remove(own, mark.as_ref()));
        Ok(documents.change(self.actor(), Change::All(changes)).await?)
    }
}
