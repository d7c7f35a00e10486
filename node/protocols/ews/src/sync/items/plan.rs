//! Determines the next changes of a folder from the client's position alone.

use std::collections::HashSet;

use posthouse_items::{
    MailFolder, ObjectFolder,
    mail_sync::{self, Action, MailPosition},
};
use posthouse_store::{ModSeq, Object, ObjectChangePage, ObjectSelector, UidSet};
use serde::{Deserialize, Serialize};

use super::MAX_CHANGES;
use crate::{
    error::{Error, Result},
    ids::ItemRef,
    lookup::{Folder, Item, MessageItem, ObjectItem},
    session::Session,
};

/// Clients store positions, so their encoding must never change and new variants go last.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Position {
    Mail(MailPosition),
    Objects(ObjectPosition),
    Virtual,
}

/// What a client has of an object folder. Changes are sent in rounds. A round covers a fixed range of
/// modseqs in the order of names, because the store does not report the modseq of a deletion.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ObjectPosition {
    /// See [`access`].
    access: (Role, bool),
    /// The folder's modseq at the client's first request. Earlier deletions do not concern it.
    started: ModSeq,
    /// The last modseq at which the client had the whole folder.
    complete: ModSeq,
    /// The end of the last finished round.
    modseq: ModSeq,
    /// The end of an unfinished round, and the last name that has been sent.
    round: Option<(ModSeq, String)>,
}

/// The first two variants have the encoding of a `bool`, which earlier positions contain.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Role {
    Reader,
    Writer,
    /// A writer who also sees another account's reminders.
    Delegate,
}

/// Returns the rights that affect how objects are rendered. A change of them does not alter any
/// `ChangeKey`, so only a new start makes a client replace its copies.
fn access(folder: &ObjectFolder) -> (Role, bool) {
    let role = match folder.check_writable() {
        Err(_) => Role::Reader,
        Ok(_) if folder.view.shares_alarms() => Role::Delegate,
        Ok(_) => Role::Writer,
    };
    (role, folder.view.sees_private)
}

impl Position {
    pub(super) fn initial(folder: &Folder) -> Self {
        match folder {
            Folder::Mail(one) => Self::Mail(MailPosition::initial(&one.folder)),
            Folder::Objects(one) => Self::Objects(ObjectPosition {
                access: access(one),
                started: one.view.folder.modseq,
                complete: 0,
                modseq: 0,
                round: None,
            }),
            Folder::Virtual(..) => Self::Virtual,
        }
    }
}

/// An object in a change has no content yet.
pub(super) enum Change {
    Create(Item),
    Update(Item),
    Delete(ItemRef),
}

impl Change {
    pub(super) fn item(&self) -> Option<&Item> {
        match self {
            Self::Create(item) | Self::Update(item) => Some(item),
            Self::Delete(_) => None,
        }
    }
}

pub(super) struct Plan {
    /// Each change with the position after it.
    pub(super) steps: Vec<(Change, Position)>,
    /// The position after all steps, and whether the client is then up to date.
    pub(super) end: Position,
    pub(super) is_complete: bool,
}

/// Plans at most `limit` changes.
pub(super) async fn plan(
    session: &Session,
    folder: &Folder,
    at: Position,
    limit: usize,
) -> Result<Plan> {
    match (folder, at) {
        (Folder::Mail(folder), Position::Mail(at)) if at.is_possible(&folder.folder) => {
            plan_mail(session, folder, at, limit).await
        }
        (Folder::Objects(folder), Position::Objects(at)) if at.is_valid(folder) => {
            plan_objects(session, folder, at, limit).await
        }
        (Folder::Virtual(..), end) => Ok(Plan { steps: Vec::new(), end, is_complete: true }),
        _ => Err(Error::INVALID_SYNC_STATE),
    }
}

async fn plan_mail(
    session: &Session,
    folder: &MailFolder,
    at: MailPosition,
    limit: usize,
) -> Result<Plan> {
    let plan = mail_sync::plan(session, folder, at, 0, UidSet::default(), limit).await?;
    let present = plan.steps.iter().filter(|step| step.action != Action::Delete);
    let uids = UidSet::from_uids(present.map(|step| step.uid));
    let items = folder.items_by_id(session, uids).await?;
    let item = |id| {
        Some(Item::Message(MessageItem {
            folder: folder.clone(),
            id,
            item: items.get(&id)?.clone(),
        }))
    };
    let steps = plan.steps.iter().filter_map(|step| {
        let change = match step.action {
            Action::Add => Change::Create(item(step.uid)?),
            Action::Change | Action::Edit => Change::Update(item(step.uid)?),
            Action::Delete | Action::SoftDelete => {
                Change::Delete(ItemRef::message(folder, step.uid))
            }
        };
        Some((change, Position::Mail(step.position)))
    });
    let end = plan.end.or(plan.steps.last().map(|step| step.position)).unwrap_or(at);
    Ok(Plan { steps: steps.collect(), end: Position::Mail(end), is_complete: plan.end.is_some() })
}

impl ObjectPosition {
    /// Deletions before the folder's horizon are no longer known.
    fn is_valid(&self, folder: &ObjectFolder) -> bool {
        let known = folder.view.folder.horizon..=folder.view.folder.modseq;
        self.access == access(folder) && (self.modseq == 0 || known.contains(&self.modseq))
    }

    fn within_round(&self, until: ModSeq, name: &str) -> Position {
        Position::Objects(Self { round: Some((until, name.to_owned())), ..*self })
    }
}

/// The part of a round that has not been sent.
struct Round {
    until: ModSeq,
    /// The names in ascending order, each with its object unless that has been deleted.
    entries: Vec<(String, Option<Object>)>,
    is_last: bool,
}

async fn plan_objects(
    session: &Session,
    folder: &ObjectFolder,
    at: ObjectPosition,
    limit: usize,
) -> Result<Plan> {
    let Round { until, mut entries, is_last } = read_round(session, folder, &at).await?;
    let is_cut = entries.len() > limit;
    entries.truncate(limit);
    let is_old = |object: &Object| object.row.created <= at.complete;
    let moved = match entries.iter().any(|(_, object)| object.as_ref().is_some_and(is_old)) {
        true => moved_since(session, folder, at.complete).await?,
        false => HashSet::new(),
    };
    let item =
        |object| Item::Object(ObjectItem { folder: folder.clone(), object, occurrence: None });
    let step = |(name, object): (String, Option<Object>)| {
        // A client may drop the update of an item that it lacks, so a doubt means `Create`.
        let change = match object {
            None => Change::Delete(ItemRef::object(folder, &name, None)),
            Some(one) if is_old(&one) && !moved.contains(&one.row.created) => {
                Change::Update(item(one))
            }
            Some(one) => Change::Create(item(one)),
        };
        (change, at.within_round(until, &name))
    };
    let steps: Vec<_> = entries.into_iter().map(step).collect();
    let end = match steps.last() {
        Some((_, position)) if is_cut => position.clone(),
        _ => {
            let complete = if is_last { until } else { at.complete };
            Position::Objects(ObjectPosition { complete, modseq: until, round: None, ..at })
        }
    };
    Ok(Plan { steps, end, is_complete: is_last && !is_cut })
}

/// An object that changes during a round leaves its range and belongs to a later round. The range
/// therefore only loses entries, and a request with the same limit always covers it.
async fn read_round(
    session: &Session,
    folder: &ObjectFolder,
    at: &ObjectPosition,
) -> Result<Round> {
    let (mailbox, folder, highest) = folder.state();
    if at.modseq == highest {
        return Ok(Round { until: highest, entries: Vec::new(), is_last: true });
    }
    let (since, limit) = (at.modseq, MAX_CHANGES as u32);
    let ObjectChangePage { changed, removed, modseq, more } =
        session.store_client(mailbox).object_changes(folder, since, limit).await?;
    let (until, after) = at.round.clone().unwrap_or((modseq, String::new()));
    let changed = changed.into_iter().filter(|object| object.row.modseq <= until);
    let removed = removed.into_iter().filter(|_| modseq > at.started);
    let entries = changed.map(|object| (object.row.name.clone(), Some(object)));
    let entries = entries.chain(removed.map(|name| (name, None)));
    let mut entries: Vec<_> = entries.filter(|(name, _)| *name > after).collect();
    entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    Ok(Round { until, entries, is_last: !more && until == modseq })
}

/// Returns the creation modseq of each object that has left its folder or its name after `since`. A
/// moved object keeps that modseq, so only its tombstone shows that it is new to this folder.
async fn moved_since(
    session: &Session,
    folder: &ObjectFolder,
    since: ModSeq,
) -> Result<HashSet<ModSeq>> {
    let all = session.store_client(folder.view.mailbox()).object_folders(None).await?;
    let (mut source, mut moved) = (folder.clone(), HashSet::new());
    for one in all {
        if one.purpose == folder.view.folder.purpose && one.modseq > since {
            let selector = ObjectSelector::DeletedSince(since.max(one.horizon));
            source.view.folder = one;
            let tombstones = source.objects_with_groups(session, selector, false).await?;
            moved.extend(tombstones.iter().map(|tombstone| tombstone.row.created));
        }
    }
    Ok(moved)
}
