//! Ranks the envelope addresses of the accepted messages in the tracking log.

use rusqlite::{Result, params};

use super::{TrackingDb, to_i64};
use crate::tracking::MessageTracker;

const SENDERS: &str = "select data ->> 'from' as address, data from accepted";
const RECIPIENTS: &str = "select value as address, data from accepted, json_each(data, '$.to')";

/// The accepted messages of one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressCount {
    pub address: String,
    pub messages: u64,
    pub bytes: u64,
}

impl MessageTracker {
    /// Returns the `limit` senders with the most messages since `since`, in milliseconds since the
    /// Unix epoch. This call blocks.
    pub fn top_senders(&self, since: u64, limit: u32) -> Result<Vec<AddressCount>> {
        self.file.read(|db| db.rank(SENDERS, since, limit))
    }

    /// Works like [`Self::top_senders`] for recipients.
    pub fn top_recipients(&self, since: u64, limit: u32) -> Result<Vec<AddressCount>> {
        self.file.read(|db| db.rank(RECIPIENTS, since, limit))
    }
}

impl TrackingDb {
    fn rank(&self, addresses: &str, since: u64, limit: u32) -> Result<Vec<AddressCount>> {
        // The text search avoids parsing the JSON of other events.
        let sql = format!(
            r#"with accepted as (select data from event where at >= ? and instr(data, '"what":"accepted"'))
            select lower(address), count(*), sum(data ->> 'size') from ({addresses})
            where address != '' group by 1 order by 2 desc, 1 limit ?"#
        );
        let mut statement = self.0.prepare_cached(&sql)?;
        let rows = statement.query_map(params![to_i64(since), limit], |row| {
            let number = |column| row.get::<_, i64>(column).map(i64::unsigned_abs);
            Ok(AddressCount { address: row.get(0)?, messages: number(1)?, bytes: number(2)? })
        })?;
        rows.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tracking::{EventKind, TrackingEvent};

    #[test]
    fn only_accepted_messages_of_the_period_are_ranked() {
        let event = |at, what, from: &str, to: &[&str]| TrackingEvent {
            at,
            what,
            from: from.to_owned(),
            to: to.iter().map(ToString::to_string).collect(),
            size: 10,
            ..TrackingEvent::default()
        };
        let mut db = TrackingDb::open(":memory:".as_ref()).unwrap();
        db.write(&[
            event(1, EventKind::Accepted, "old@x.test", &["c@x.test"]),
            event(5, EventKind::Accepted, "a@x.test", &["c@x.test", "d@x.test"]),
            event(5, EventKind::Accepted, "B@x.test", &["d@x.test"]),
            event(5, EventKind::Accepted, "b@x.test", &["e@x.test"]),
            event(5, EventKind::Accepted, "", &["D@x.test"]),
            event(5, EventKind::Refused, "a@x.test", &["c@x.test"]),
            event(5, EventKind::Delivered, "a@x.test", &["c@x.test"]),
        ])
        .unwrap();
        for (addresses, limit, expected) in [
            (SENDERS, 9, ["b@x.test 2 20", "a@x.test 1 10"]),
            (RECIPIENTS, 2, ["d@x.test 3 30", "c@x.test 1 10"]),
        ] {
            let line =
                |one: &AddressCount| format!("{} {} {}", one.address, one.messages, one.bytes);
            let found: Vec<_> = db.rank(addresses, 5, limit).unwrap().iter().map(line).collect();
            assert_eq!(found, expected);
        }
    }
}
