//! Determines the users whose mail is still routed to the source server. This is derived from the
//! migrations and cutover stages, and the directory stores it per user for delivery.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{AccountId, Change, Directory, DocumentSpace, Relay};
use uuid::Uuid;

use crate::{
    MigrationStage, MigrationState,
    plan::{StoredPlan, StoredUser},
};

/// Returns `changes` together with the routing changes that they imply. They are ordered so that,
/// if only some are applied, mail is delivered locally instead of to a server from which nothing is
/// fetched any more. For the same reason, the users of an unreadable migration are routed locally.
pub(crate) fn with_routing_changes(directory: &Directory, changes: Vec<Change>) -> Vec<Change> {
    let stored = directory.documents(DocumentSpace::Migration, &[]);
    let mut after: BTreeMap<&[u8], Option<&str>> =
        stored.iter().map(|(key, text)| (&key[..], Some(&**text))).collect();
    for change in &changes {
        if let Change::PutDocument { space: DocumentSpace::Migration, key, value } = change {
            after.insert(key, value.as_deref());
        }
    }
    let (mut sharing_plan, mut on_source) = (None, BTreeSet::new());
    // A user's key begins with the migration id, so in key order each migration is followed by its
    // users.
    for (key, text) in after.into_iter().filter_map(|(key, text)| Some((key, text?))) {
        let Some((plan, user)) = key.split_at_checked(16) else { continue };
        if let Ok(user) = Uuid::from_slice(user) {
            let is_before = |stored_user: StoredUser| stored_user.stage == MigrationStage::Before;
            if sharing_plan == Some(plan) && serde_json::from_str(text).is_ok_and(is_before) {
                on_source.insert(user);
            }
        } else {
            let is_shared =
                |it: StoredPlan| it.settings.shares_domain && it.state != MigrationState::Finished;
            sharing_plan = serde_json::from_str(text).is_ok_and(is_shared).then_some(plan);
        }
    }
    on_source.retain(|user| directory.account(AccountId(*user)).is_some());
    let before = directory.documents(DocumentSpace::NotSwitched, &[]);
    let before: BTreeSet<_> =
        before.iter().filter_map(|(key, _)| Uuid::from_slice(key).ok()).collect();
    let route = |is_cut_over| move |user: &Uuid| Relay::set_switched(AccountId(*user), is_cut_over);
    let to_local = before.difference(&on_source).map(route(true));
    to_local.chain(changes).chain(on_source.difference(&before).map(route(false))).collect()
}
