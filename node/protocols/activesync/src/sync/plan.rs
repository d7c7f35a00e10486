//! Plans what a device must be sent. Sync, GetItemEstimate and Ping all use this one plan, so they
//! never disagree, which would make a device loop.

use std::collections::BTreeSet;

use posthouse_calendar::ClientCopy;
pub(super) use posthouse_items::mail_sync::Action;
use posthouse_items::mail_sync::{
    self, MailPosition,
    hidden::{self, HiddenMessages},
};
use posthouse_store::{DeviceId, ModSeq, ObjectId, ObjectRow, Uid, UidSet};

use super::{
    key::{Position, SyncKey},
    objects,
};
use crate::{
    collection::{Collection, MailFolder},
    error::Result,
    options::Options,
    session::Session,
    state::{CollectionState, Digest, State},
};

pub(super) const DAY: i64 = 24 * 3600;
/// The number of serial numbers that a key can have.
const SERIALS: u64 = 1 << u16::BITS;

/// Returns the first day that a `FilterType` includes, counted from the Unix epoch, or 0 for all.
pub(super) fn first_day(filter: u8, now: i64) -> u32 {
    let days = match filter {
        1 => 1,
        2 => 3,
        3 => 7,
        4 => 14,
        5 => 31,
        6 => 92,
        7 => 184,
        _ => return 0,
    };
    u32::try_from(now / DAY - days).unwrap_or(0)
}

/// One command for the device.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) action: Action,
    /// The UID or the object id.
    pub(super) item: u64,
    /// The position after this step. A response can end after any step.
    pub(super) position: Position,
}

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// The position at which the device is up to date, or `None` if more steps follow.
    pub(super) end: Option<Position>,
    /// The new value of [`CollectionState::hidden`], if this is a plan for mail.
    pub(super) hidden: Option<HiddenMessages>,
}

impl Plan {
    pub(super) fn new(steps: Vec<Step>, end: Option<Position>) -> Self {
        Self { steps, end, hidden: None }
    }
}

/// A collection, together with what one device has of it.
pub(super) struct Target {
    pub(super) collection: Collection,
    pub(super) key: SyncKey,
    pub(super) state: CollectionState,
    /// The ids of the objects that the device has. It is empty for mail.
    pub(super) known: BTreeSet<u64>,
    /// The snapshot from which `known` was loaded.
    base: Digest,
    /// The state as it was loaded. An unchanged state is not written back, because another request
    /// may have changed it in the meantime.
    loaded: CollectionState,
}

impl Target {
    /// Returns `None` if the key is invalid. Without `options`, those of the last request apply.
    pub(super) async fn load(
        session: &Session,
        collection: Collection,
        key: &str,
        options: Option<Options>,
    ) -> Result<Option<Self>> {
        let Some(key) = SyncKey::decode(key, &collection) else { return Ok(None) };
        let stored = State::new(session, &collection.id());
        let Some(loaded) = stored.collection().await? else { return Ok(None) };
        let mut state = loaded.clone();
        state.options = options.unwrap_or(state.options);
        let base = if let Position::Objects(position) = key.position {
            position.known
        } else {
            Digest::default()
        };
        let Some(gaps) = stored.load::<Vec<u64>>(base).await? else { return Ok(None) };
        let known = gaps.into_iter().scan(0_u64, |id, gap| {
            *id = id.saturating_add(gap);
            Some(*id)
        });
        Ok(Some(Self { collection, key, state, known: known.collect(), base, loaded }))
    }

    /// Stores what has changed, and returns the next key.
    pub(super) async fn save(mut self, session: &Session) -> Result<SyncKey> {
        let stored = State::new(session, &self.collection.id());
        if self.state != self.loaded {
            stored.put(&self.state).await?;
        }
        if let Position::Objects(position) = &mut self.key.position {
            // The gaps between ids take one or two bytes each.
            let previous = std::iter::once(&0).chain(&self.known);
            let gaps: Vec<u64> =
                self.known.iter().zip(previous).map(|(id, before)| id - before).collect();
            if Digest::of(&gaps) != self.base {
                position.known = stored.save(&gaps, self.base).await?;
            }
        }
        Ok(self.key)
    }

    /// Forgets the device's own items once a key that the device has received covers them.
    pub(super) fn drop_covered_own_items(&mut self) {
        let (position, known) = (self.key.position, &self.known);
        self.state.own_items.retain(|item| match position {
            Position::Mail(position) => !position.has_passed(*item),
            _ => !known.contains(item),
        });
        if let Position::Objects(_) = position {
            self.known.extend(&self.state.own_items);
        }
    }

    /// Returns the id under which the store records the changes of the request with this key.
    pub(super) fn author(&self, session: &Session) -> DeviceId {
        DeviceId(self.first_author(session) + u64::from(self.key.serial))
    }

    /// Like [`Self::author`], for a change that is merged with others and so must be sent back.
    pub(super) fn merging_author(&self, session: &Session) -> DeviceId {
        DeviceId(self.author(session).0 + SERIALS)
    }

    /// Returns what the key says about the device's copy of an object.
    pub(super) fn copy_of(&self, session: &Session, id: ObjectId) -> ClientCopy {
        let was_sent = self.known.contains(&id.0) && !self.state.own_items.contains(&id.0);
        let sent = match self.key.position {
            Position::Objects(position) if was_sent => position.copy_of(id),
            // The device has moved the object here, so only another folder's key covers it.
            _ => ClientCopy { may_be_older: true, ..ClientCopy::at(ModSeq::MAX) },
        };
        let own_writes = self.first_author(session)..self.author(session).0 + 1;
        let merged_writes = own_writes.start + SERIALS..own_writes.end + SERIALS;
        ClientCopy { own_writes, merged_writes, ..sent }
    }

    fn first_author(&self, session: &Session) -> u64 {
        session.operation_id(&[b"author", &self.key.epoch]) as u64 >> 2
    }

    /// Returns a test for whether the device has an object's last change because it made it in a
    /// request before this key. A copy of the device that still has an older key has not.
    pub(super) fn made_earlier(&self, session: &Session) -> impl Fn(&ObjectRow) -> bool + use<> {
        let authors = self.first_author(session)..self.author(session).0;
        move |row| row.changed_by.is_some_and(|device| authors.contains(&device.0))
    }

    /// Plans at most `limit` steps.
    pub(super) async fn plan(&self, session: &Session, limit: usize) -> Result<Plan> {
        let mut plan = match (&self.collection, self.key.position) {
            _ if session.is_quarantined => Plan::new(Vec::new(), Some(self.key.position)),
            (Collection::Mail(folder), Position::Mail(position)) => {
                self.plan_mail(session, folder, position, limit).await?
            }
            (Collection::Objects(folder), Position::Objects(position)) => {
                objects::plan(session, folder, position, self).await?
            }
            (_, position) => Plan::new(Vec::new(), Some(position)),
        };
        if plan.steps.len() > limit {
            plan.steps.truncate(limit);
            plan.end = None;
        }
        Ok(plan)
    }

    async fn plan_mail(
        &self,
        session: &Session,
        folder: &MailFolder,
        at: MailPosition,
        limit: usize,
    ) -> Result<Plan> {
        let own = self.state.own_items.iter().filter_map(|uid| Uid::try_from(*uid).ok());
        let (own, first_day) =
            (UidSet::from_uids(own), first_day(self.state.options.filter, session.now()));
        let hidden = self.state.hidden.clone();
        let (plan, hidden) =
            hidden::plan(session, folder, at, first_day, own, hidden, limit).await?;
        let step = |mail_sync::Step { action, uid, position }| Step {
            action,
            item: uid.into(),
            position: Position::Mail(position),
        };
        Ok(Plan {
            steps: plan.steps.into_iter().map(step).collect(),
            end: plan.end.map(Position::Mail),
            hidden: Some(hidden),
        })
    }
}
