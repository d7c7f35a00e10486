//! Managed calendars: calendars whose events the server generates.
//!
//! A managed calendar is an ordinary stored calendar, so every protocol serves it. Nobody can
//! change its events, it never counts as busy time, and it takes no part in scheduling. Its owner
//! can still rename, share and delete it.

use std::{collections::HashMap, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use posthouse_groupware::{Calendar, TimeZones, canonical_content, extract_metadata};
use posthouse_store::{
    CallError, FolderUse, Object, ObjectFolder, ObjectMetadata, ObjectSelector, Precondition,
    Property, Refusal,
};

use crate::{CalendarError, CalendarService, CollectionView, NewFolder, write::PreparedPut};

/// The number of store requests in flight, which the store commits together.
const CONCURRENT_WRITES: usize = 16;

/// The source of a managed calendar's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManagedKind {
    /// An Internet calendar.
    Subscription,
    /// The dates in the owner's contacts.
    Birthdays,
}

impl ManagedKind {
    /// Returns the kind of a folder, or `None` if it is not a managed calendar of a known kind.
    pub fn of(folder: &ObjectFolder) -> Option<Self> {
        let stored = folder.property(Property::MANAGED)?;
        [Self::Subscription, Self::Birthdays].into_iter().find(|kind| kind.as_str() == stored)
    }

    /// Returns the name that is stored and that clients see.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Subscription => "subscription",
            Self::Birthdays => "birthdays",
        }
    }
}

impl NewFolder {
    /// Describes a managed calendar.
    pub fn managed(kind: ManagedKind, mut properties: Vec<Property>) -> Self {
        let value = Some(kind.as_str().to_owned());
        properties.push(Property { viewer: None, name: Property::MANAGED.to_owned(), value });
        Self::new(FolderUse::Calendar, properties)
    }
}

/// The number of events that [`CalendarService::set_managed_events`] wrote and removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ManagedChanges {
    pub written: usize,
    pub removed: usize,
}

/// A validated event that a managed calendar is to contain.
struct WantedEvent {
    text: Bytes,
    facts: ObjectMetadata,
    fingerprint: blake3::Hash,
}

/// The events that remain to be written, by UID, and the stored objects that are not wanted.
struct Difference {
    missing: HashMap<String, WantedEvent>,
    /// The resource names of the stored events that `missing` replaces, by UID.
    names: HashMap<String, String>,
    obsolete: Vec<String>,
}

impl Difference {
    /// Returns the difference from an empty calendar.
    fn new(events: Vec<Vec<u8>>, zones: &TimeZones) -> Result<Self, CalendarError> {
        let mut missing = HashMap::new();
        for text in events {
            let text = Bytes::from(text);
            let calendar = Calendar::parse(&text)?;
            let facts = extract_metadata(&calendar, zones)?;
            let fingerprint = fingerprint(&calendar);
            let event = WantedEvent { text: text.clone(), facts, fingerprint };
            missing.insert(event.facts.ident.clone(), event);
        }
        Ok(Self { missing, names: HashMap::new(), obsolete: Vec::new() })
    }

    fn compare(&mut self, stored: Object) {
        let uid = stored.row.facts.ident;
        let Some(wanted) = self.missing.get(&uid) else {
            self.obsolete.push(stored.row.name);
            return;
        };
        let content = stored.content.unwrap_or_default();
        if Calendar::parse(&content).is_ok_and(|old| fingerprint(&old) == wanted.fingerprint) {
            self.missing.remove(&uid);
        } else {
            self.names.insert(uid, stored.row.name);
        }
    }
}

/// Returns a hash that ignores timestamps, folding and the order of properties.
fn fingerprint(calendar: &Calendar<'_>) -> blake3::Hash {
    blake3::hash(&canonical_content(calendar.root()))
}

impl CalendarService {
    /// Makes a managed calendar contain exactly `events`, each of which is an iCalendar object with
    /// its own UID. Only differences are written, and no scheduling message is sent.
    ///
    /// `view` is the owner's. If an event is invalid, nothing is written. After any other error, a
    /// repeated call completes the work.
    pub async fn set_managed_events(
        self: &Arc<Self>,
        view: &CollectionView,
        events: Vec<Vec<u8>>,
    ) -> Result<ManagedChanges, CalendarError> {
        if !view.folder.is_managed() || view.access.is_some() {
            return Err(CalendarError::UnsupportedKind);
        }
        let zones = self.time_zones(view);
        let all = self.compute(false, move |_| Difference::new(events, &zones)).await?;
        let compare = |_: &Self, difference: &mut Difference, stored: Object| {
            difference.compare(stored);
            Ok::<_, CalendarError>(())
        };
        let Difference { missing, mut names, obsolete } =
            self.fold_objects(view, (ObjectSelector::All, true), all, compare).await?;
        let changes = ManagedChanges { written: missing.len(), removed: obsolete.len() };
        // Writes come first, so that a failure, such as a full mailbox, leaves the old events.
        let mut writes = Vec::new();
        for (uid, event) in missing {
            // The name depends only on the UID, so that concurrent calls write the same object.
            let derived_name = || format!("{}.ics", blake3::hash(uid.as_bytes()).to_hex());
            let name = names.remove(&uid).unwrap_or_else(derived_name);
            writes.push(self.put_managed_event(view, name, event));
        }
        stream::iter(writes).buffer_unordered(CONCURRENT_WRITES).try_collect::<()>().await?;
        let mut removals = Vec::new();
        for name in obsolete {
            removals.push(self.remove_managed_event(view, name));
        }
        stream::iter(removals).buffer_unordered(CONCURRENT_WRITES).try_collect::<()>().await?;
        Ok(changes)
    }

    async fn put_managed_event(
        &self,
        view: &CollectionView,
        name: String,
        event: WantedEvent,
    ) -> Result<(), CalendarError> {
        let put = PreparedPut::verbatim(event.text, event.facts);
        self.commit_put(view, &name, put, Precondition::None, None).await.map(drop)
    }

    async fn remove_managed_event(
        &self,
        view: &CollectionView,
        name: String,
    ) -> Result<(), CalendarError> {
        let store = self.stores.mailbox(view.mailbox());
        match store.remove_object(view.folder.id, &name, Precondition::None, Vec::new()).await {
            // A concurrent call has removed it.
            Err(CallError::Refused(Refusal::NotFound)) => Ok(()),
            result => Ok(result?),
        }
    }
}
