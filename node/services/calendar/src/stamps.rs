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

/// The DTSTAMP of the last scheduling message for each event that was removed through this node, by
/// owner and UID.
///
/// Some clients move an event with DELETE followed by PUT. The messages for the PUT need a later
/// DTSTAMP than those for the DELETE, but no stored object remains to supply it. An entry is
/// dropped once its DTSTAMP is in the past.
#[derive(Default)]
pub(crate) struct RemovalStamps(Mutex<HashMap<(AccountId, String), i64>>);

impl RemovalStamps {
    pub(crate) fn record(&self, owner: AccountId, uid: String, stamp: i64, now: i64) {
        let mut stamps = self.0.lock();
        stamps.retain(|_, stamp| *stamp >= now);
        stamps.insert((owner, uid), stamp);
    }

    pub(crate) fn last_sent(&self, owner: AccountId, uid: &str) -> Option<i64> {
        self.0.lock().get(&(owner, uid.to_owned())).copied()
    }
}
