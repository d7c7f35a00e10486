//! The store writes of a restore step. Each write is idempotent.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_groupware::{Calendar, Card, sharing};
use posthouse_store::{
    FlagChange, Flags, FolderId, FolderUse, Message, NewItem, ObjectMetadata, ObjectPut, ObjectRow,
    Precondition, Property, UidSet,
};
use uuid::Uuid;

use super::MailboxContext;
use crate::{
    SavedItem,
    restore::{
        FolderKind, RestoreCounts, RestoreError, RestoreMode,
        compare::LiveItem,
        jobs::RestoreStep,
        live::{self, LiveMailbox, was_applied},
        target::FolderPair,
        worker::RestoreWorker,
    },
};

/// The property that excludes a calendar's events from free/busy time (RFC 6638 §9.1).
const TRANSPARENT: (&str, &str) = (
    "{urn:ietf:params:xml:ns:caldav}schedule-calendar-transp",
    "<schedule-calendar-transp xmlns=\"urn:ietf:params:xml:ns:caldav\"><transparent/></schedule-calendar-transp>",
);

/// An item that is missing or differs from its saved version.
pub(super) struct PendingItem<'a> {
    pub(super) saved: &'a SavedItem,
    /// The live version of the item, if it exists.
    pub(super) current: Option<&'a LiveItem>,
    pub(super) bytes: Option<Bytes>,
}

impl PendingItem<'_> {
    fn needs_bytes(&self) -> bool {
        self.current.is_none() || self.saved.object.is_some()
    }

    pub(super) fn counts(&self) -> RestoreCounts {
        let bytes =
            self.saved.item.size.saturating_sub(self.current.map_or(0, |current| current.size));
        let (added, changed) = (self.current.is_none().into(), self.current.is_some().into());
        RestoreCounts { added, changed, bytes: bytes.into(), ..RestoreCounts::default() }
    }
}

/// Fetches the required bodies. Items whose body is unavailable are removed from `pending` and
/// returned.
pub(super) async fn fetch_bodies<'a>(
    context: &MailboxContext<'_>,
    pending: &mut Vec<PendingItem<'a>>,
) -> Result<Vec<&'a SavedItem>, RestoreError> {
    let needed = pending.iter().filter(|one| one.needs_bytes());
    let addresses: Vec<_> = needed.map(|one| one.saved.address()).collect();
    let bodies = context.repository.bodies(&addresses).await?;
    for one in pending.iter_mut() {
        if one.needs_bytes() {
            one.bytes = match bodies.get(&one.saved.address()) {
                Some(bytes) => Some(bytes.clone()),
                // The body is unavailable in the backup, but the live mailbox may still have it,
                // for example if the item was merely moved to another folder.
                None => context.live.body(one.saved.item.body).await?,
            };
        }
    }
    let lost = pending.extract_if(.., |one| one.needs_bytes() && one.bytes.is_none());
    Ok(lost.map(|one| one.saved).collect())
}

/// Creates the destination folder unless it exists.
pub(super) async fn create_folder(
    context: &MailboxContext<'_>,
    pair: &FolderPair,
    mode: RestoreMode,
) -> Result<FolderId, RestoreError> {
    let live = &context.live;
    let saved = pair.saved.as_ref().map(|one| &one.saved);
    if pair.kind == FolderKind::Mail {
        let mut names = vec![(pair.path.as_str(), pair.purpose)];
        // In `Beside` mode, the ancestors are created and subscribed too, because clients show a
        // folder only if it and its ancestors are subscribed.
        if mode == RestoreMode::Beside {
            let ancestors = pair.path.rmatch_indices('/').filter_map(|(at, _)| pair.path.get(..at));
            names.extend(ancestors.map(|name| (name, FolderUse::None)));
        }
        for (name, purpose) in names.into_iter().rev() {
            was_applied(live.client().create_folder(name, purpose).await)?;
            if mode == RestoreMode::Beside || saved.is_some_and(|one| one.state.folder.subscribed) {
                live.client().subscribe(name, true).await?;
            }
        }
    } else {
        let mut properties = saved.map(|one| one.properties.clone()).unwrap_or_default();
        if mode == RestoreMode::Beside {
            let set = |name: &str, value: &str| Property {
                viewer: None,
                name: name.to_owned(),
                value: Some(value.to_owned()),
            };
            properties.retain(|one| one.viewer.is_none());
            properties.push(set(Property::NAME, &pair.name));
            if pair.kind == FolderKind::Calendar {
                properties.push(set(TRANSPARENT.0, TRANSPARENT.1));
            }
        }
        let slug = pair.path.rsplit('/').next().unwrap_or_default();
        was_applied(live.client().create_object_folder(pair.purpose, slug, properties).await)?;
    }
    let created = live.folders().await?.into_iter().find(|one| one.path == pair.path);
    created
        .map(|one| one.id)
        .ok_or_else(|| RestoreError::Folder("the folder was deleted during the restore".into()))
}

/// Returns the resource names of the live objects.
pub(super) fn object_names(current: &[LiveItem]) -> HashSet<&str> {
    current.iter().filter_map(|one| Some(one.object.as_ref()?.0.as_str())).collect()
}

/// The progress of a batch, which is also valid after a failure.
#[derive(Default)]
pub(super) struct BatchCounts {
    /// The objects that have been written or removed.
    pub(super) done: RestoreCounts,
    /// The items that were left alone, because a concurrent change took precedence.
    pub(super) superseded: RestoreCounts,
}

/// Writes restored items to a folder.
pub(super) struct FolderWriter<'a> {
    pub(super) context: &'a MailboxContext<'a>,
    pub(super) pair: &'a FolderPair,
    pub(super) folder: FolderId,
    pub(super) names: &'a HashSet<&'a str>,
}

impl FolderWriter<'_> {
    /// Writes a batch of items.
    pub(super) async fn write_batch(
        &self,
        job: Uuid,
        (_, _, number, batch): RestoreStep,
        pending: Vec<PendingItem<'_>>,
        worker: &RestoreWorker,
        counts: &mut BatchCounts,
    ) -> Result<(), RestoreError> {
        let live = &self.context.live;
        let (mut messages, mut flags) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for one in &pending {
            let (item, bytes) = (&one.saved.item, Message(one.bytes.clone().unwrap_or_default()));
            match (&one.saved.object, one.current) {
                (Some(row), current) => {
                    let is_written = self.write_object(row, current, bytes).await?;
                    let total = if is_written { &mut counts.done } else { &mut counts.superseded };
                    *total = total.plus(one.counts());
                }
                (None, Some(current)) => {
                    flags
                        .entry((item.flags.system, &item.flags.keywords))
                        .or_default()
                        .push(current.uid);
                }
                (None, None) => {
                    let (flags, received) = (item.flags.clone(), item.received);
                    messages.push(NewItem { message: bytes, flags, received });
                }
            }
        }
        if !messages.is_empty() {
            // The request id lets the store discard a duplicate. A request from a crashing node may
            // arrive after the node that resumes the job has found the same items missing.
            let id = live::request_id(job, self.context.target.saved.id, number, batch);
            let at = worker.restores.directory.environment().clock.now();
            live.client_once(id, at).append(&self.pair.path, messages).await?;
        }
        for ((system, keywords), uids) in flags {
            let (uids, flags) =
                (UidSet::from_uids(uids), Flags { system, keywords: keywords.clone() });
            let (change, unchanged_since) = (FlagChange::Replace, Some(self.context.watermark));
            let flagged =
                live.client().set_flags(self.folder, uids, change, flags, unchanged_since).await?;
            counts.superseded.changed += flagged.conflicting.count();
        }
        Ok(())
    }

    /// Writes an event or contact without sending scheduling messages to attendees. Returns `false`
    /// if a concurrent change took precedence.
    async fn write_object(
        &self,
        row: &ObjectRow,
        current: Option<&LiveItem>,
        mut object: Message,
    ) -> Result<bool, RestoreError> {
        let (live, folder) = (&self.context.live, self.folder);
        let name = match current.and_then(|current| current.object.as_ref()) {
            Some((name, _)) => name.clone(),
            None if self.names.contains(row.name.as_str()) => {
                live::substitute_name(self.pair.kind, &row.facts.ident)
            }
            None => row.name.clone(),
        };
        // The object is removed, not overwritten, so that its current version stays recoverable.
        if let Some(current) = current {
            remove_object(live, folder, current).await?;
        }
        let (mut facts, precondition, mail) =
            (row.facts.clone(), Precondition::NotExists, Vec::new());
        if facts.flags & ObjectMetadata::PRIVATE == 0 && self.context.private.contains(&facts.ident)
        {
            facts.flags |= ObjectMetadata::PRIVATE;
            object =
                as_private(self.pair.kind, &object.0).map_or(object, |text| Message(text.into()));
        }
        let put = ObjectPut {
            folder,
            name,
            object,
            facts,
            keep_schedule_tag: true,
            by: None,
            precondition,
            mail,
        };
        was_applied(live.client().put_object(put).await)
    }
}

fn as_private(kind: FolderKind, text: &[u8]) -> Option<Vec<u8>> {
    if kind != FolderKind::Contacts {
        return Some(sharing::as_private(&Calendar::parse(text).ok()?).to_bytes());
    }
    let mut card = Card::parse(text).ok()?;
    card.make_private();
    Some(card.to_bytes())
}

/// Returns whether the item was removed, which it is not if it has changed or is a message.
pub(in crate::restore) async fn remove_object(
    live: &LiveMailbox<'_>,
    folder: FolderId,
    current: &LiveItem,
) -> Result<bool, RestoreError> {
    let Some((name, _)) = &current.object else { return Ok(false) };
    let precondition = Precondition::Body(current.body);
    was_applied(live.client().remove_object(folder, name, precondition, Vec::new()).await)
}

/// Moves items to recoverable items.
pub(super) async fn remove_items(
    context: &MailboxContext<'_>,
    folder: FolderId,
    items: &[&LiveItem],
    counts: &mut BatchCounts,
) -> Result<(), RestoreError> {
    let live = &context.live;
    for current in items {
        if remove_object(live, folder, current).await? {
            counts.done.removed += 1;
        } else if current.object.is_some() {
            counts.superseded.removed += 1;
        }
    }
    let uids =
        UidSet::from_uids(items.iter().filter(|one| one.object.is_none()).map(|one| one.uid));
    if !uids.is_empty() {
        live.client().remove_items(folder, uids).await?;
    }
    Ok(())
}
