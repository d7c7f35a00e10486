//! Plans the synchronisation of events, contacts, tasks and notes.
//!
//! Unlike a message, an object can enter a folder or a filter by being moved or edited, so a
//! position cannot say whether the device has it. The key therefore names a snapshot of the ids that
//! the device has, and the plan is the difference between that set and the folder.

use std::collections::HashMap;

use posthouse_calendar::{ClientCopy, CollectionView};
use posthouse_store::{ModSeq, ObjectId, ObjectMetadata, ObjectRow, ObjectSelector};
use serde::{Deserialize, Serialize};

use super::{
    key::Position,
    plan::{self, Action, DAY, Plan, Step, Target},
};
use crate::{
    collection::{Class, ObjectFolder},
    error::Result,
    session::Session,
    state::Digest,
};

/// A device receives at most this many objects of one folder, so that the snapshot fits into a
/// document. The newest ones are sent.
const MAX_OBJECTS: usize = 50_000;
const INCOMPLETE_TASKS: u8 = 8;
/// The position of [`CollectionView::filter_id`], above the two bits of the access level.
const FILTER_SHIFT: u8 = 2;
/// Distinguishes the access of a viewer who sees another account's reminders.
const SHARES_ALARMS: u8 = 0x20;
/// Likewise for a viewer who sees the private items of another account.
const SHARES_PRIVATE: u8 = 0x40;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ObjectPosition {
    pub(super) known: Digest,
    /// The changes up to this modseq have been sent.
    pub(super) modseq: ModSeq,
    /// If the changes at `modseq` itself have been sent in part, the last id that was sent.
    after: Option<u64>,
    /// The viewer's access, on which the content of objects depends.
    access: Option<u8>,
    /// The filter under which the device had all objects at `modseq`, if it had.
    complete_for: Option<Filter>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Filter {
    All,
    /// The events that have an occurrence on or after this day.
    Since(u32),
    Incomplete,
}

impl Filter {
    fn new(class: Class, filter: u8, now: i64) -> Self {
        match (class, plan::first_day(filter, now)) {
            (Class::Calendar, day @ 1..) => Self::Since(day),
            (Class::Tasks, _) if filter == INCOMPLETE_TASKS => Self::Incomplete,
            _ => Self::All,
        }
    }

    fn includes(self, facts: &ObjectMetadata) -> bool {
        match self {
            Self::All => true,
            Self::Since(day) => facts.last >= i64::from(day) * DAY,
            Self::Incomplete => facts.flags & ObjectMetadata::CLOSED == 0,
        }
    }
}

fn access_of(view: &CollectionView) -> Option<u8> {
    let alarms = if view.shares_alarms() { SHARES_ALARMS } else { 0 };
    let private = if view.shares_private() { SHARES_PRIVATE } else { 0 };
    view.access.map(|access| access as u8 | (view.filter_id() << FILTER_SHIFT) | alarms | private)
}

impl ObjectPosition {
    #[cfg(test)]
    pub(super) const LONGEST: Self = Self {
        known: Digest([255; 8]),
        modseq: 1 << 48,
        after: Some(u64::MAX),
        access: Some(3),
        complete_for: Some(Filter::Since(100_000)),
    };

    pub(super) fn initial(view: &CollectionView) -> Self {
        let (known, modseq) = (Digest::default(), view.folder.modseq);
        Self { known, modseq, after: None, access: access_of(view), complete_for: None }
    }

    /// Returns whether the device's copies lack reminders that its edits would now remove.
    pub(super) fn lacks_alarms(&self, view: &CollectionView) -> bool {
        view.shares_alarms() && self.access.is_some_and(|access| access & SHARES_ALARMS == 0)
    }

    /// Makes the next plan compare the snapshot with the folder, even if the folder is unchanged.
    pub(super) fn mark_incomplete(&mut self) {
        self.complete_for = None;
    }

    /// Returns whether the device has been sent this version of an object.
    pub(super) fn covers(&self, row: &ObjectRow) -> bool {
        (row.modseq, row.id.0) <= (self.modseq, self.after.unwrap_or(u64::MAX))
    }

    /// Returns what this position says about the device's copy of an object. A download that has
    /// been interrupted has skipped the objects that changed both before and after its last step.
    pub(super) fn copy_of(&self, id: ObjectId) -> ClientCopy {
        let is_pending = self.after.is_some_and(|after| id.0 > after);
        let modseq = self.modseq.saturating_sub(u64::from(is_pending));
        ClientCopy { may_be_older: self.after.is_some(), ..ClientCopy::at(modseq) }
    }
}

pub(super) async fn plan(
    session: &Session,
    folder: &ObjectFolder,
    mut at: ObjectPosition,
    target: &Target,
) -> Result<Plan> {
    let filter = Filter::new(folder.class(), target.state.options.filter, session.now());
    let (modseq, access) = (folder.view.folder.modseq, access_of(&folder.view));
    let end = ObjectPosition { modseq, after: None, access, complete_for: Some(filter), ..at };
    let mut steps = Vec::new();
    if at == end {
        return Ok(Plan::new(steps, Some(Position::Objects(end))));
    }
    if at.access != access {
        (at.modseq, at.after, at.access) = (0, None, access);
    }
    at.mark_incomplete();
    let objects = folder.objects(session, ObjectSelector::All, false).await?;
    let mut wanted: Vec<_> =
        objects.iter().map(|one| &one.row).filter(|row| filter.includes(&row.facts)).collect();
    wanted.sort_unstable_by_key(|row| std::cmp::Reverse(row.id));
    wanted.truncate(MAX_OBJECTS);
    let mut is_wanted: HashMap<_, _> = objects.iter().map(|one| (one.row.id.0, false)).collect();
    is_wanted.extend(wanted.iter().map(|row| (row.id.0, true)));
    let mut push =
        |action, item, at| steps.push(Step { action, item, position: Position::Objects(at) });
    for id in &target.known {
        match is_wanted.get(id) {
            None => push(Action::Delete, *id, at),
            Some(false) => push(Action::SoftDelete, *id, at),
            Some(true) => {}
        }
    }
    let (mut changed, new): (Vec<_>, Vec<_>) =
        wanted.into_iter().partition(|row| target.known.contains(&row.id.0));
    // A change that was made after the folder was read belongs to the next plan.
    let is_own = target.made_earlier(session);
    changed.retain(|row| !at.covers(row) && row.modseq <= modseq && !is_own(row));
    changed.sort_unstable_by_key(|row| (row.modseq, row.id));
    for row in changed {
        push(
            Action::Change,
            row.id.0,
            ObjectPosition { modseq: row.modseq, after: Some(row.id.0), ..at },
        );
    }
    for row in new {
        push(Action::Add, row.id.0, ObjectPosition { complete_for: None, ..end });
    }
    Ok(Plan::new(steps, Some(Position::Objects(end))))
}
