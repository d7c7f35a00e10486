//! Plans for a client that has no equivalent of the `\Deleted` flag, and so must not have the messages
//! that are marked with it.
//!
//! The store does not record which flag a change has cleared, so a position cannot tell whether a
//! changed message must be added again. [`HiddenMessages`] records that for one client.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_store::{Flags, ModSeq, Query, Uid, UidSet};
use serde::{Deserialize, Serialize};

use super::{Action, MIN_WINDOW, MailPosition, Plan, Step};
use crate::{ItemSession, MailFolder, Result};

/// Only this many of the newest hidden messages return when their flag is cleared.
const MAX_HIDDEN: usize = 10_000;
/// The maximum number of steps that are examined together.
const MAX_PAGE: usize = 4096;

/// The messages that a client lacks although its position covers them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HiddenMessages {
    ids: BTreeSet<Uid>,
    /// Those that have been added again, each with the modseq of that step. They stay in `ids` until
    /// the client presents a position that includes the step, because the response can be lost.
    restored: BTreeMap<Uid, ModSeq>,
}

impl HiddenMessages {
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Forgets the restored messages that a client at this position has received.
    fn acknowledge(&mut self, at: MailPosition) {
        for (id, _) in self.restored.extract_if(.., |id, modseq| at.modseq_of(*id) >= *modseq) {
            self.ids.remove(&id);
        }
    }

    fn hide(&mut self, id: Uid) {
        self.ids.insert(id);
        self.restored.remove(&id);
        if self.ids.len() > MAX_HIDDEN
            && let Some(oldest) = self.ids.pop_first()
        {
            self.restored.remove(&oldest);
        }
    }

    fn forget(&mut self, id: Uid) {
        self.ids.remove(&id);
        self.restored.remove(&id);
    }
}

/// A plan under construction, and what the client lacks after it.
struct VisiblePlan {
    steps: Vec<Step>,
    hidden: HiddenMessages,
    /// The hidden messages that `steps` adds. One plan can have several steps for a message.
    added: BTreeSet<Uid>,
}

impl VisiblePlan {
    fn push(&mut self, step: Step, is_marked: bool) {
        let id = step.uid;
        let action = match step.action {
            Action::Delete | Action::SoftDelete => {
                self.hidden.forget(id);
                step.action
            }
            // A message that is already hidden is deleted again, because a response can be lost.
            _ if is_marked => {
                self.hidden.hide(id);
                self.added.remove(&id);
                Action::Delete
            }
            _ if self.hidden.ids.contains(&id) && self.added.insert(id) => {
                self.hidden.restored.insert(id, step.position.modseq_of(id));
                Action::Add
            }
            action => action,
        };
        self.steps.push(Step { action, ..step });
    }

    fn finish(self, end: Option<MailPosition>) -> (Plan, HiddenMessages) {
        (Plan { steps: self.steps, end }, self.hidden)
    }
}

/// Like [`super::plan`], without the messages that have `\Deleted`. It also returns the value of
/// `hidden` that must be stored before the client is sent any of the steps.
pub async fn plan(
    session: &ItemSession,
    folder: &MailFolder,
    mut at: MailPosition,
    first_day: u32,
    own: UidSet,
    mut hidden: HiddenMessages,
    limit: usize,
) -> Result<(Plan, HiddenMessages)> {
    hidden.acknowledge(at);
    let mut visible = VisiblePlan { steps: Vec::new(), hidden, added: BTreeSet::new() };
    let mut size = limit.saturating_add(1).min(MAX_PAGE);
    loop {
        let page = super::plan(session, folder, at, first_day, own.clone(), size).await?;
        // The flags are read after the changes, so a later plan sees any flag that is cleared now.
        let marked = marked_ids(session, folder, &page.steps).await?;
        for step in page.steps {
            at = step.position;
            let is_marked = marked.contains(step.uid);
            if is_marked && step.action == Action::Add {
                visible.hidden.hide(step.uid);
            } else if visible.steps.len() < limit {
                visible.push(step, is_marked);
            } else {
                return Ok(visible.finish(None));
            }
        }
        if page.end.is_some() {
            return Ok(visible.finish(page.end));
        }
        size = (size * 4).clamp(MIN_WINDOW as usize, MAX_PAGE);
    }
}

/// Returns the ids of the messages that `steps` adds or changes and that have `\Deleted`.
async fn marked_ids(session: &ItemSession, folder: &MailFolder, steps: &[Step]) -> Result<UidSet> {
    let has_data = |step: &&Step| !matches!(step.action, Action::Delete | Action::SoftDelete);
    let ids: Vec<Uid> = steps.iter().filter(has_data).map(|step| step.uid).collect();
    if ids.is_empty() {
        return Ok(UidSet::default());
    }
    let uids = folder.latest_uids(session, &ids).await?;
    let among = Query::Uids(UidSet::from_uids(uids.iter().copied()));
    let query = Query::And(vec![among, Query::System(Flags::DELETED)]);
    let found = session.store_client(folder.mailbox()).search(folder.folder.id, query).await?.uids;
    let marked = ids.into_iter().zip(uids).filter(|(_, uid)| found.contains(*uid));
    Ok(UidSet::from_uids(marked.map(|(id, _)| id)))
}
