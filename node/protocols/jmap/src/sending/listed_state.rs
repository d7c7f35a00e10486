//! State strings that list the ids of a few records, each with a hash of its content. Changes can be
//! calculated from such a state on any node, even for records that follow from the directory and
//! therefore have no change log.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::state_of;
use crate::{codec::ChangesRequest, server::MethodResult};

/// The state must fit into a push message. That of more records is only a hash.
const MAX_LISTED: usize = 20;
/// No hash starts with this letter.
const PREFIX: char = 'l';
const HASH_DIGITS: usize = 8;

/// The hash of each record by its id. An id must not contain `.` or `-`.
type Listing = BTreeMap<String, String>;

fn listing(records: &[Value]) -> Listing {
    let entry = |record: &Value| {
        let mut hash = state_of(std::slice::from_ref(record));
        hash.truncate(HASH_DIGITS);
        (record["id"].as_str().unwrap_or_default().to_owned(), hash)
    };
    records.iter().map(entry).collect()
}

fn encode(listing: &Listing) -> String {
    let entries: Vec<_> = listing.iter().map(|(id, hash)| format!("{id}-{hash}")).collect();
    format!("{PREFIX}{}", entries.join("."))
}

fn decode(state: &str) -> Option<Listing> {
    let entry = |text: &str| {
        let (id, hash) = text.split_once('-').filter(|(_, hash)| hash.len() == HASH_DIGITS)?;
        Some((id.to_owned(), hash.to_owned()))
    };
    state.strip_prefix(PREFIX)?.split_terminator('.').map(entry).collect()
}

pub(super) fn state(records: &[Value]) -> String {
    if records.len() > MAX_LISTED { state_of(records) } else { encode(&listing(records)) }
}

/// Implements `/changes`.
pub(super) fn changes(request: &ChangesRequest, records: &[Value]) -> MethodResult {
    let Some(mut known) = decode(&request.since_state) else {
        return request.unchanged_response(&state(records));
    };
    let current = listing(records);
    let ids = known.keys().chain(current.keys());
    let changed: BTreeSet<String> =
        ids.filter(|id| known.get(*id) != current.get(*id)).cloned().collect();
    let has_more = changed.len() > request.max_ids();
    let (mut created, mut updated, mut destroyed) = (Vec::new(), Vec::new(), Vec::new());
    for id in changed.into_iter().take(request.max_ids()) {
        let existed = known.remove(&id).is_some();
        let Some(hash) = current.get(&id) else {
            destroyed.push(id);
            continue;
        };
        known.insert(id.clone(), hash.clone());
        let list = if existed { &mut updated } else { &mut created };
        list.push(id);
    }
    let new_state = if has_more { encode(&known) } else { state(records) };
    Ok(request.response(&new_state, has_more, [created, updated, destroyed]))
}
