//! Keeps series converted during a request, which asks for one occurrence after the other.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_exchange::appointment::{AppointmentError, Event};
use posthouse_groupware::Calendar;
use posthouse_items::objects::OwnerContext;
use self_cell::self_cell;

use super::event_of;
use crate::{error::Result, ids::ItemRef, lookup::ObjectItem};

/// The total size of the texts beyond which only the latest series is kept. Parsing alone makes a
/// text about 15 times as large.
const MAX_BYTES: usize = 2 << 20;

self_cell!(
    /// An event together with what it borrows.
    struct Series {
        owner: (Calendar<'static>, OwnerContext),
        #[covariant]
        dependent: Event,
    }
);

/// Each series has its own lock, so that a lookup never waits for a conversion.
type Entry = (ObjectItem, Arc<Mutex<Series>>);

#[derive(Clone, Default)]
pub(crate) struct SeriesCache(Arc<Mutex<Vec<Entry>>>);

fn size((item, _): &Entry) -> usize {
    item.object.content.as_ref().map_or(0, |content| content.len())
}

impl SeriesCache {
    /// Returns the item with this id in the version that was converted last, if it is kept.
    pub(crate) fn item(&self, id: &ItemRef) -> Option<ObjectItem> {
        let (item, _) = self.find(id)?;
        let ItemRef::Object { occurrence, .. } = *id else { return None };
        Some(ObjectItem { occurrence, ..item })
    }

    /// Passes what the user may see of the item's series to `work`.
    pub(super) fn with_event<T>(
        &self,
        item: &ObjectItem,
        context: impl FnOnce() -> OwnerContext,
        work: impl FnOnce(&Event<'_>) -> Result<T>,
    ) -> Result<T> {
        let series = match self.find(&ItemRef::object(&item.folder, &item.object.row.name, None)) {
            Some((kept, series)) if kept.object.body == item.object.body => series,
            _ => self.add(item, context())?,
        };
        work(series.lock().borrow_dependent())
    }

    fn find(&self, id: &ItemRef) -> Option<Entry> {
        let ItemRef::Object { owner, folder, name, .. } = id else { return None };
        let is_named = |(item, _): &&Entry| {
            let view = &item.folder.view;
            view.owner == *owner && view.folder.id == *folder && item.object.row.name == *name
        };
        self.0.lock().iter().rfind(is_named).cloned()
    }

    fn add(&self, item: &ObjectItem, context: OwnerContext) -> Result<Arc<Mutex<Series>>> {
        let content = item.folder.view.visible_content(&item.object);
        let calendar = Calendar::parse(&content).map_err(AppointmentError::from)?.into_owned();
        let series = Series::try_new((calendar, context), |owner| event_of(&owner.0, &owner.1))?;
        let series = Arc::new(Mutex::new(series));
        let mut kept = self.0.lock();
        if kept.iter().rev().skip(1).map(size).sum::<usize>() >= MAX_BYTES {
            kept.pop();
        }
        kept.push((item.clone(), series.clone()));
        Ok(series)
    }
}
