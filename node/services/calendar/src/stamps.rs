//! Provides an upper bound for the DTSTAMP of the scheduling messages already sent for an event, so
//! that the next message can carry a later DTSTAMP and recipients apply them in order.

use std::collections::HashMap;

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use posthouse_store::Object;

/// Returns the modification time of an object in seconds since the Unix epoch.
pub fn modified(object: &Object) -> i64 {
    i64::try_from(object.changed.0 / 1000).unwrap_or(0)
}

/// The number of seconds for which a removal is remembered.
const RETENTION: i64 = 3_600;

/// The last scheduling message for a removed event.
#[derive(Clone, Copy)]
pub(crate) struct Removal {
    /// The DTSTAMP, in seconds since the Unix epoch.
    pub(crate) stamp: i64,
    pub(crate) sequence: i64,
}

/// The events that were recently removed through this node, by owner and UID.
///
/// Some clients move an event with DELETE followed by PUT. The messages for the PUT must outrank
/// those for the DELETE, but no stored object remains to supply their DTSTAMP and SEQUENCE.
#[derive(Default)]
pub(crate) struct RemovalStamps(Mutex<HashMap<(AccountId, String), Removal>>);

impl RemovalStamps {
    pub(crate) fn record(&self, owner: AccountId, uid: String, removal: Removal, now: i64) {
        let mut removals = self.0.lock();
        removals.retain(|_, removal| removal.stamp >= now - RETENTION);
        removals.insert((owner, uid), removal);
    }

    pub(crate) fn find(&self, owner: AccountId, uid: &str) -> Option<Removal> {
        self.0.lock().get(&(owner, uid.to_owned())).copied()
    }
}
