//! Shows the change of a limited proxy grant like that of any other.
//!
//! A limited grant is stored below `limited`, and its outer network list is a placeholder. The
//! stored entry compares that form, because the replicas of all releases must write the same one.

use super::{Difference, ValueChange};
use crate::{AuditEntry, DocumentSpace};

/// The outer network list of a stored proxy grant that is limited by service or target.
pub const LIMITED_GRANT_PLACEHOLDER: &str = "limited, see below";

const NETWORKS: &str = "networks";

pub(crate) fn decode(entry: &mut AuditEntry) {
    if !entry.text.contains(DocumentSpace::Proxy.label()) {
        return;
    }
    let changes = &mut entry.details.changes;
    let inner = take_values(changes, "limited networks").unwrap_or_default();
    let (old, new) = match take_values(changes, NETWORKS) {
        Some((old, new)) if old == LIMITED_GRANT_PLACEHOLDER => (inner.0, new),
        Some((old, new)) if new == LIMITED_GRANT_PLACEHOLDER => (old, inner.1),
        outer => outer.unwrap_or(inner),
    };
    for change in changes.iter_mut() {
        change.field = change.field.trim_start_matches("limited ").to_owned();
    }
    if old != new {
        let difference = Difference::Replaced { old, new };
        changes.push(ValueChange { field: NETWORKS.to_owned(), difference });
    }
}

/// Removes the replacement of a field, and returns its old and new value.
fn take_values(changes: &mut Vec<ValueChange>, field: &str) -> Option<(String, String)> {
    let position = changes.iter().position(|change| change.field == field)?;
    let Difference::Replaced { old, new } = changes[position].difference.clone() else {
        return None;
    };
    changes.remove(position);
    Some((old, new))
}
