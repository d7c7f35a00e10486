//! The VTIMEZONE of a file, of which each object gets a copy.

use crate::{content_line::Component, date_time::parse_date_time};

/// The size up to which a definition is copied whole.
const MAX_WHOLE_BYTES: usize = 4 << 10;
/// Times are compared without their offsets, which differ by less than this.
const MARGIN_SECONDS: i64 = 2 * 86_400;

pub(super) struct Definition {
    whole: Vec<u8>,
    /// The text of each observance, with its onset unless it repeats. Empty for a small definition.
    observances: Vec<(Option<i64>, Vec<u8>)>,
}

fn time(component: Component<'_>, name: &str) -> Option<i64> {
    parse_date_time(&component.property(name)?.value()).map(|(at, ..)| at)
}

fn repeats(component: Component<'_>) -> bool {
    ["RRULE", "RDATE"].iter().any(|name| component.property(name).is_some())
}

/// Returns the period in which items have times.
pub(super) fn period<'a>(items: impl Iterator<Item = Component<'a>>) -> (i64, i64) {
    let (mut from, mut to) = (i64::MAX, i64::MIN);
    for item in items {
        for at in
            ["DTSTART", "DTEND", "DUE", "RECURRENCE-ID"].iter().filter_map(|it| time(item, it))
        {
            (from, to) = (from.min(at), to.max(at));
        }
        if repeats(item) || item.property("DURATION").is_some() {
            to = i64::MAX;
        }
    }
    if from > to { (i64::MIN, i64::MAX) } else { (from, to) }
}

impl Definition {
    pub(super) fn new(zone: Component<'_>) -> Self {
        let whole = zone.0.to_bytes();
        let onset = |part| time(part, "DTSTART").filter(|_| !repeats(part));
        let parts = zone.components().filter(|_| whole.len() > MAX_WHOLE_BYTES);
        let observances = parts.map(|part| (onset(part), part.0.to_bytes())).collect();
        Self { whole, observances }
    }

    /// Returns the definition without the single changes that have no effect within a period. A
    /// zone with its whole history would otherwise make each object a hundred times larger.
    pub(super) fn for_period(&self, (from, to): (i64, i64)) -> Vec<u8> {
        let start = self.observances.first().and_then(|(_, first)| {
            self.whole.windows(first.len()).position(|window| window == first)
        });
        let Some(head) = start.and_then(|at| self.whole.get(..at)) else {
            return self.whole.clone();
        };
        let onsets = || self.observances.iter().filter_map(|(onset, _)| *onset);
        let in_force = onsets().filter(|at| *at <= from.saturating_sub(MARGIN_SECONDS)).max();
        // The first later change stays, because it states the offset that precedes it.
        let next = onsets().filter(|at| *at >= to.saturating_add(MARGIN_SECONDS)).min();
        let needed = in_force.unwrap_or(i64::MIN)..=next.unwrap_or(i64::MAX);
        let mut text = head.to_vec();
        for (onset, observance) in &self.observances {
            if onset.is_none_or(|at| needed.contains(&at)) {
                text.extend(observance);
            }
        }
        text.extend(b"END:VTIMEZONE\r\n");
        text
    }
}
