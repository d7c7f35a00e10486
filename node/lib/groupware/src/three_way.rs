//! Merges two concurrent edits of an event, a task, a note or a card by field.
//!
//! `base` is the version from which a client started, `edited` is that version after the client's
//! edit, and `current` is the stored version. The result is `current` with the fields in which
//! `edited` differs from `base`. All other lines keep their bytes.

mod fields;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ical::tree::cst::{IcalCst, IcalItem};

use self::fields::{FieldKey, Fields, OwnChanges};
use crate::{
    Calendar, Card, Component, MAX_SIZE, TimeZones,
    date_time::TimeReader,
    itip::object::{component_at, create_override, inherit_participants, remove_components},
    recurrence::RecurrenceSet,
    time_zone::ZoneTransfer,
};

/// The three versions of an object, or of one of its components.
#[derive(Clone, Copy)]
pub struct Versions<T> {
    pub base: T,
    pub edited: T,
    pub current: T,
}

/// The result of a merge.
#[derive(Debug, Default)]
pub struct Merged {
    pub text: Vec<u8>,
    /// The number of fields and overrides in which the text differs from the current version.
    pub changes: usize,
    /// Whether both sides have given a field different values. The text has the client's value.
    pub has_conflict: bool,
}

/// Merges three versions of a card. Returns `None` if one of them is invalid.
pub fn merge_cards(texts: Versions<&[u8]>) -> Option<Merged> {
    let base = Card::parse(texts.base).ok()?;
    let edited = Card::parse(texts.edited).ok()?;
    let current = Card::parse(texts.current).ok()?;
    let parts = Versions {
        base: Fields::new(base.root().to_editable()),
        edited: Fields::new(edited.root().to_editable()),
        current: Fields::new(current.root().to_editable()),
    };
    let mut merged = Merged::default();
    let card = parts.merge(None, &mut merged);
    merged.text = card.map_or_else(|| texts.current.to_vec(), |card| card.to_bytes());
    Some(merged)
}

/// Merges three versions of an iCalendar object. Returns `None` if the edits cannot be combined,
/// because one concerns an instance that the other has removed or whose series it has rescheduled.
pub fn merge_calendars(texts: Versions<&[u8]>, zones: &TimeZones, now: i64) -> Option<Merged> {
    let base = Calendar::parse(texts.base).ok()?;
    let edited = Calendar::parse(texts.edited).ok()?;
    let current = Calendar::parse(texts.current).ok()?;
    let series = Versions {
        base: Series::new(&base, zones),
        edited: Series::new(&edited, zones),
        current: Series::new(&current, zones),
    };
    let mut merged = Merged::default();
    let mut result = series.merge(&mut merged)?;
    zones.add_missing_vtimezones(&mut result.tree, now);
    ZoneTransfer::from_source(&edited).define(&mut result);
    merged.text = if merged.changes == 0 { texts.current.to_vec() } else { result.to_bytes() };
    Some(merged)
}

/// One version of an iCalendar object.
struct Series<'c> {
    calendar: &'c Calendar<'c>,
    reader: TimeReader<'c>,
    /// The components and their positions by recurrence ID, which the master component lacks.
    parts: BTreeMap<Option<i64>, (usize, Component<'c>)>,
    /// The recurrence IDs of the EXDATE properties, in ascending order.
    excluded: Vec<i64>,
}

impl<'c> Series<'c> {
    fn new(calendar: &'c Calendar<'c>, zones: &'c TimeZones) -> Self {
        let reader = TimeReader::new(calendar, zones);
        let set = RecurrenceSet::new(calendar, zones);
        let mut parts = BTreeMap::new();
        for (index, item) in calendar.tree.items.iter().enumerate() {
            let IcalItem::Component(part) = item else { continue };
            let part = Component(part);
            if part.is_item() {
                parts.insert(set.recurrence_id_of(part, &reader), (index, part));
            }
        }
        let timing = parts.get(&None).map(|(_, master)| RecurrenceSet::timing(*master, &reader));
        let excluded = timing.map(|timing| timing.excluded).unwrap_or_default();
        Self { calendar, reader, parts, excluded }
    }

    fn master(&self) -> Option<&'c IcalCst<'c>> {
        self.parts.get(&None).map(|(_, master)| master.0)
    }

    /// Returns an instance as the master component generates it.
    fn generated(&self, id: Option<i64>) -> Option<Fields<'c>> {
        let part = create_override(self.calendar, self.master()?, id?, self.reader.zones)?;
        Some(Fields::with_times(part, &self.reader))
    }

    /// Returns the master component, or an instance whether or not it has an override.
    fn fields(&self, id: Option<i64>) -> Option<Fields<'c>> {
        let Some((_, part)) = self.parts.get(&id) else { return self.generated(id) };
        let part = inherit_participants(part.to_editable(), self.master());
        Some(Fields::with_times(part, &self.reader))
    }

    fn is_rescheduled(&self, base: &Self) -> bool {
        let masters = self.fields(None).zip(base.fields(None));
        masters.is_some_and(|(new, old)| new.differs_in(&old, &FieldKey::time()))
    }

    /// Returns the fields that have been changed in this component itself. Replies, and changes that
    /// an override inherits from the master component, do not count.
    fn own_changes(&self, base: &Self, id: Option<i64>) -> BTreeSet<FieldKey> {
        let new = self.parts.get(&id).and_then(|_| self.fields(id));
        let Some((new, old)) = new.zip(base.fields(id)) else { return BTreeSet::new() };
        let generated = self.generated(id);
        let mut keys = new.changed_since(&old);
        keys.retain(|key| {
            new.differs_in(&old, key)
                && generated.as_ref().is_none_or(|generated| new.differs_in(generated, key))
        });
        keys
    }

    /// Returns whether this version has removed an instance or its override.
    fn removes(&self, base: &Self, id: Option<i64>, is_rescheduled: bool) -> bool {
        let excludes =
            |series: &Self| id.is_some_and(|id| series.excluded.binary_search(&id).is_ok());
        let is_missing = !self.parts.contains_key(&id);
        (excludes(self) && !excludes(base))
            || (is_missing && (is_rescheduled || base.parts.contains_key(&id)))
    }
}

impl<'c> Versions<Series<'c>> {
    /// Returns the recurrence IDs of all components, or `None` if comparing them is too expensive.
    fn ids(&self) -> Option<BTreeSet<Option<i64>>> {
        let all = [&self.base, &self.edited, &self.current];
        let ids: BTreeSet<_> = all.iter().flat_map(|one| one.parts.keys().copied()).collect();
        // Each override is compared with a copy of the master component, which can be large.
        let sizes = all.iter().filter_map(|one| one.master()).map(|part| part.to_bytes().len());
        (ids.len() * sizes.max().unwrap_or(0) <= 2 * MAX_SIZE).then_some(ids)
    }

    fn merge(&self, merged: &mut Merged) -> Option<Calendar<'c>> {
        let Self { base, edited, current } = self;
        let client_reschedules = edited.is_rescheduled(base);
        let was_rescheduled = current.is_rescheduled(base);
        // An exclusion names a time, which a rescheduled series may no longer have.
        if (client_reschedules && !was_rescheduled && current.excluded != base.excluded)
            || (was_rescheduled && !client_reschedules && edited.excluded != base.excluded)
        {
            return None;
        }
        let mut result = current.calendar.editable();
        let mut removed = Vec::new();
        for id in self.ids()? {
            let index = current.parts.get(&id).map(|(index, _)| *index);
            if edited.removes(base, id, client_reschedules) {
                merged.has_conflict |= !current.own_changes(base, id).is_empty();
                removed.extend(index);
                continue;
            }
            let own = edited.own_changes(base, id);
            if current.removes(base, id, was_rescheduled) {
                if own.is_empty() {
                    continue;
                }
                return None;
            }
            let Some(new) = edited.fields(id) else { continue };
            let parts =
                Versions { base: base.fields(id)?, edited: new, current: current.fields(id)? };
            let own = OwnChanges { edited: own, current: current.own_changes(base, id) };
            let Some(part) = parts.merge(Some(&own), merged) else { continue };
            match index {
                Some(index) => *component_at(&mut result.tree, index)? = part,
                None => result.tree.items.push(IcalItem::Component(Box::new(part))),
            }
        }
        merged.changes += removed.len();
        removed.sort_unstable();
        remove_components(&mut result, &removed);
        Some(result)
    }
}
