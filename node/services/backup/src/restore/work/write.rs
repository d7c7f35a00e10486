//! The store writes of a restore step. Each write is idempotent.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_store::{
    Call, FlagChange, Flags, FolderId, FolderUse, Message, NewItem, ObjectChange, ObjectRow, Only,
    Property, Request, UidSet,
};
use uuid::Uuid;

use super::Site;
use crate::{
    SavedItem,
    restore::{
        Counts, FolderKind, Halt, Way,
        compare::Here,
        jobs::Step,
        live::{self, Live},
        runner::Runner,
        target::Pair,
    },
};

/// The property that excludes a calendar's events from free/busy time (RFC 6638 §9.1).
const TRANSPARENT: (&str, &str) = (
    "{urn:ietf:params:xml:ns:caldav}schedule-calendar-transp",
    "<schedule-calendar-transp xmlns=\"urn:ietf:params:xml:ns:caldav\"><transparent/></schedule-calendar-transp>",
);

/// An item that is missing or differs from its saved version.
pub(super) struct Todo<'a> {
    pub(super) saved: &'a SavedItem,
    /// The live version of the item, if it exists.
    pub(super) here: Option<&'a Here>,
    pub(super) bytes: Option<Bytes>,
}

impl Todo<'_> {
    fn needs_bytes(&self) -> bool {
        self.here.is_none() || self.saved.object.is_some()
    }

    pub(super) fn counts(&self) -> Counts {
        let bytes = self.saved.item.size.saturating_sub(self.here.map_or(0, |here| here.size));
        let (added, changed) = (self.here.is_none().into(), self.here.is_some().into());
        Counts { added, changed, bytes: bytes.into(), ..Counts::default() }
    }
}

/// Fetches the required bodies. Items whose body is unavailable are removed from `pending` and
/// returned.
pub(super) async fn fetch<'a>(
    site: &Site<'_>,
    todo: &mut Vec<Todo<'a>>,
) -> Result<Vec<&'a SavedItem>, Halt> {
    let needed = todo.iter().filter(|one| one.needs_bytes());
    let addresses: Vec<_> = needed.map(|one| one.saved.address()).collect();
    let bodies = site.repository.bodies(&addresses).await?;
    for one in todo.iter_mut() {
        if one.needs_bytes() {
            one.bytes = match bodies.get(&one.saved.address()) {
                Some(bytes) => Some(bytes.clone()),
                // The item may merely have been moved to another folder.
                None => site.live.body(one.saved.item.body).await?,
            };
        }
    }
    let lost = todo.extract_if(.., |one| one.needs_bytes() && one.bytes.is_none());
    Ok(lost.map(|one| one.saved).collect())
}

/// Creates the destination folder unless it exists.
pub(super) async fn make(site: &Site<'_>, pair: &Pair, way: Way) -> Result<FolderId, Halt> {
    let (live, mailbox) = (&site.live, site.live.mailbox);
    let saved = pair.saved.as_ref().map(|one| &one.saved);
    if pair.kind == FolderKind::Mail {
        let mut names = vec![(pair.path.as_str(), pair.purpose)];
        // Clients show only subscribed folders, and only if their ancestors are subscribed too.
        if way == Way::Beside {
            let above = pair.path.rmatch_indices('/').filter_map(|(at, _)| pair.path.get(..at));
            names.extend(above.map(|name| (name, FolderUse::None)));
        }
        for (name, purpose) in names.into_iter().rev() {
            let name = name.to_owned();
            live.ask(Request::CreateFolder { mailbox, name: name.clone(), purpose }).await?;
            if way == Way::Beside || saved.is_some_and(|one| one.state.folder.subscribed) {
                live.ask(Request::Subscribe { mailbox, name, subscribed: true }).await?;
            }
        }
    } else {
        let mut properties = saved.map(|one| one.properties.clone()).unwrap_or_default();
        if way == Way::Beside {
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
        let slug = pair.path.rsplit('/').next().unwrap_or_default().to_owned();
        live.change(ObjectChange::Make { purpose: pair.purpose, slug, properties }).await?;
    }
    let made = live.folders().await?.into_iter().find(|one| one.path == pair.path);
    made.map(|one| one.id).ok_or_else(|| Halt::Folder("somebody has removed it meanwhile".into()))
}

/// Returns the resource names of the live objects.
pub(super) fn names(here: &[Here]) -> HashSet<&str> {
    here.iter().filter_map(|one| Some(one.object.as_ref()?.0.as_str())).collect()
}

/// Writes restored items to a folder.
pub(super) struct Put<'a> {
    pub(super) site: &'a Site<'a>,
    pub(super) pair: &'a Pair,
    pub(super) folder: FolderId,
    pub(super) names: &'a HashSet<&'a str>,
}

impl Put<'_> {
    /// Writes a batch of items. After a failure, `done` counts the items that had been written.
    pub(super) async fn all(
        &self,
        job: Uuid,
        (_, _, number, portion): Step,
        todo: Vec<Todo<'_>>,
        runner: &Runner,
        done: &mut Counts,
    ) -> Result<(), Halt> {
        let (live, mailbox, folder) = (&self.site.live, self.site.live.mailbox, self.folder);
        let (mut messages, mut flags) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for one in &todo {
            let (item, bytes) = (&one.saved.item, Message(one.bytes.clone().unwrap_or_default()));
            match (&one.saved.object, one.here) {
                (Some(row), here) => {
                    self.object(row, here, bytes).await?;
                    *done = done.plus(one.counts());
                }
                (None, Some(here)) => {
                    flags
                        .entry((item.flags.system, &item.flags.keywords))
                        .or_default()
                        .push(here.uid);
                }
                (None, None) => {
                    let (flags, received) = (item.flags.clone(), item.received);
                    messages.push(NewItem { message: bytes, flags, received });
                }
            }
        }
        if !messages.is_empty() {
            // The id deduplicates the request: one sent by a crashing node may arrive after the
            // next node has compared the folder.
            let id = live::request_id(job, self.site.target.saved.id, number, portion);
            let at = runner.restores.directory.environment().clock.now();
            let request = Request::Append { mailbox, folder: self.pair.path.clone(), messages };
            live.call(Call { id, at, request }).await?;
        }
        for ((system, keywords), uids) in flags {
            let (uids, flags) =
                (UidSet::from_uids(uids), Flags { system, keywords: keywords.clone() });
            let (change, unchanged_since) = (FlagChange::Replace, Some(self.site.mark));
            live.ask(Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since })
                .await?;
        }
        Ok(())
    }

    /// Writes an event or contact without sending scheduling messages to attendees.
    async fn object(
        &self,
        row: &ObjectRow,
        here: Option<&Here>,
        object: Message,
    ) -> Result<(), Halt> {
        let (live, folder) = (&self.site.live, self.folder);
        let name = match here.and_then(|here| here.object.as_ref()) {
            Some((name, _)) => name.clone(),
            // Another object has taken the saved name since the backup.
            None if self.names.contains(row.name.as_str()) => {
                let ending = if self.pair.kind == FolderKind::Contacts { "vcf" } else { "ics" };
                format!(
                    "{:.32}.{ending}",
                    blake3::hash(row.facts.ident.as_bytes()).to_hex().as_str()
                )
            }
            None => row.name.clone(),
        };
        // The object is removed, not overwritten, so that its current version stays recoverable.
        if let Some(here) = here {
            remove_object(live, folder, here).await?;
        }
        let (facts, only, mail) = (row.facts.clone(), Only::New, Vec::new());
        let put =
            ObjectChange::Put { folder, name, object, facts, quiet: true, by: None, only, mail };
        live.change(put).await.map(drop)
    }
}

async fn remove_object(live: &Live<'_>, folder: FolderId, here: &Here) -> Result<(), Halt> {
    let Some((name, _)) = &here.object else { return Ok(()) };
    let (name, only) = (name.clone(), Only::Body(here.body));
    live.change(ObjectChange::Remove { folder, name, only, mail: Vec::new() }).await.map(drop)
}

/// Moves items to recoverable items.
pub(super) async fn remove(site: &Site<'_>, folder: FolderId, items: &[&Here]) -> Result<(), Halt> {
    let live = &site.live;
    for here in items {
        remove_object(live, folder, here).await?;
    }
    let uids =
        UidSet::from_uids(items.iter().filter(|one| one.object.is_none()).map(|one| one.uid));
    if !uids.is_empty() {
        live.ask(Request::Remove { mailbox: live.mailbox, folder, uids }).await?;
    }
    Ok(())
}
