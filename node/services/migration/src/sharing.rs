//! Determines the users whose mail is still routed to the source server. This is derived from the
//! migrations and cutover stages, and the directory stores it per user for delivery.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{AccountId, Change, Directory, Relay, Space};
use uuid::Uuid;

use crate::{
    Stage, State,
    plan::{KeptPerson, KeptPlan},
};

/// Returns `changes` together with the routing changes that they imply. They are ordered so that,
/// if only some are applied, mail is delivered locally instead of to a server from which nothing is
/// fetched any more.
pub(crate) fn with_ways(directory: &Directory, changes: Vec<Change>) -> Vec<Change> {
    let kept = directory.documents(Space::Migration, &[]);
    let mut after: BTreeMap<&[u8], Option<&str>> =
        kept.iter().map(|(key, text)| (&key[..], Some(&**text))).collect();
    for change in &changes {
        if let Change::PutDocument { space: Space::Migration, key, value } = change {
            after.insert(key, value.as_deref());
        }
    }
    let (mut shares, mut there) = (None, BTreeSet::new());
    // In key order, each migration immediately precedes its users.
    for (key, text) in after.into_iter().filter_map(|(key, text)| Some((key, text?))) {
        let Some((plan, user)) = key.split_at_checked(16) else { continue };
        if let Ok(user) = Uuid::from_slice(user) {
            let is_before = |person: KeptPerson| person.stage == Stage::Before;
            if shares == Some(plan) && serde_json::from_str(text).is_ok_and(is_before) {
                there.insert(user);
            }
        } else {
            let is_shared = |it: KeptPlan| it.settings.shares_domain && it.state != State::Finished;
            shares = serde_json::from_str(text).is_ok_and(is_shared).then_some(plan);
        }
    }
    there.retain(|user| directory.account(AccountId(*user)).is_some());
    let before = directory.documents(Space::NotSwitched, &[]);
    let before: BTreeSet<_> =
        before.iter().filter_map(|(key, _)| Uuid::from_slice(key).ok()).collect();
    let way = |is_here| move |user: &Uuid| Relay::set_switched(AccountId(*user), is_here);
    let here = before.difference(&there).map(way(true));
    here.chain(changes).chain(there.difference(&before).map(way(false))).collect()
}
