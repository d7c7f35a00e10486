//! Keeps an unreachable store of another account from delaying a user's own work.

use std::time::Duration;

use posthouse_store::{MailboxId, Stores};

/// Returns the handle for reading another account's mailbox. If its store is known to be
/// unreachable, a call tries each replica once and does not wait for a leader.
pub fn shared_store(stores: &Stores, mailbox: MailboxId) -> Stores {
    let store = stores.store_of(mailbox);
    let replica = stores.store(store).map(|local| local.group().status());
    let lacks_quorum = replica.is_some_and(|status| !status.quorum && !status.changing_leader);
    match lacks_quorum || !stores.is_reachable(store) {
        true => stores.with_timeout(Duration::ZERO),
        false => stores.clone(),
    }
}
