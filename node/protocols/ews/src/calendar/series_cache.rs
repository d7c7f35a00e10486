//! Keeps large series parsed during a request, which asks for one occurrence after the other.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_exchange::appointment::AppointmentError;
use posthouse_groupware::Calendar;

use crate::{error::Result, lookup::ObjectItem};

/// The total size of the texts that are kept. A parsed text takes about 15 times its size.
const MAX_BYTES: usize = 2 << 20;

#[derive(Clone, Default)]
pub(crate) struct SeriesCache(Arc<Mutex<Vec<Entry>>>);

type Entry = (ObjectItem, Arc<Calendar<'static>>);

fn size(item: &ObjectItem) -> usize {
    item.object.content.as_ref().map_or(0, |content| content.len())
}

fn is_same_series(a: &ObjectItem, b: &ObjectItem) -> bool {
    let place = |item: &ObjectItem| (item.folder.view.owner, item.folder.view.folder.id);
    place(a) == place(b)
        && a.object.row.name == b.object.row.name
        && a.object.content == b.object.content
}

impl SeriesCache {
    /// Returns what the user may see of the item's series.
    pub(super) fn get(&self, item: &ObjectItem) -> Result<Arc<Calendar<'static>>> {
        let mut kept = self.0.lock();
        if let Some((_, calendar)) = kept.iter().find(|(other, _)| is_same_series(other, item)) {
            return Ok(calendar.clone());
        }
        let content = item.folder.view.visible_content(&item.object);
        let calendar = Calendar::parse(&content).map_err(AppointmentError::from)?;
        let calendar = Arc::new(calendar.into_owned());
        if kept.iter().map(|(other, _)| size(other)).sum::<usize>() < MAX_BYTES {
            kept.push((item.clone(), calendar.clone()));
        }
        Ok(calendar)
    }
}
