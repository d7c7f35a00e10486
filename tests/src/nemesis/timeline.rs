//! Records when a majority of the nodes was up and connected, and measures the gaps in accepted
//! mail against that record. All times are nanoseconds on the clock of the history.
//!
//! A node is up from the moment its process is spawned, so its start-up time counts against it. It
//! is down while it is stopping, killed, paused or isolated, or while its disk is full or failing.
//! Two nodes are connected unless the traffic between them is dropped in either direction. Links
//! that are slow, lossy, narrow or reset count as connected.

use std::{collections::BTreeSet, ops::Range};

use serde::{Deserialize, Serialize};

use crate::history::{Op, OpRecord};

/// The longest times without an accepted message, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gaps {
    /// The longest gap.
    pub overall: u64,
    /// The longest part of a gap throughout which a majority was up and connected.
    pub with_majority: u64,
}

impl Gaps {
    /// Returns the larger value of each field.
    pub fn max(self, other: Self) -> Self {
        Self {
            overall: self.overall.max(other.overall),
            with_majority: self.with_majority.max(other.with_majority),
        }
    }
}

/// The state of the nodes and links, and the periods in which they formed no majority.
#[derive(Debug)]
pub struct Timeline {
    nodes: usize,
    down: BTreeSet<usize>,
    /// The links that drop traffic, each with the lower node first.
    cut: BTreeSet<(usize, usize)>,
    /// The periods without a majority. One that still lasts ends at `u64::MAX`.
    outages: Vec<Range<u64>>,
}

impl Timeline {
    /// Creates the timeline of a healthy cluster.
    pub fn new(nodes: usize) -> Self {
        Self { nodes, down: BTreeSet::new(), cut: BTreeSet::new(), outages: Vec::new() }
    }

    pub(super) fn set_up(&mut self, at: u64, node: usize, up: bool) {
        match up {
            true => self.down.remove(&node),
            false => self.down.insert(node),
        };
        self.record(at);
    }

    pub(super) fn set_connected(&mut self, at: u64, one: usize, other: usize, connected: bool) {
        let link = (one.min(other), one.max(other));
        match connected {
            true => self.cut.remove(&link),
            false => self.cut.insert(link),
        };
        self.record(at);
    }

    pub(super) fn connect_all(&mut self, at: u64) {
        self.cut.clear();
        self.record(at);
    }

    /// Returns whether some node could be elected by the nodes to which it is connected.
    fn has_majority(&self) -> bool {
        let up = || (1..=self.nodes).filter(|node| !self.down.contains(node));
        up().any(|one| {
            let connected = |other: &usize| !self.cut.contains(&(one.min(*other), one.max(*other)));
            up().filter(connected).count() > self.nodes / 2
        })
    }

    fn record(&mut self, at: u64) {
        let majority = self.has_majority();
        match self.outages.last_mut().filter(|outage| outage.end == u64::MAX) {
            Some(outage) if majority => outage.end = at,
            None if !majority => self.outages.push(at..u64::MAX),
            _ => {}
        }
    }

    /// Measures the gaps between accepted SMTP messages that overlap `period`. Each counts at its
    /// full length, even if it begins before the period or ends after it.
    pub fn gaps(&self, history: &[OpRecord], period: &Range<u64>) -> Gaps {
        let accepted = history
            .iter()
            .filter(|record| record.outcome.is_done() && matches!(record.op, Op::Deliver { .. }));
        let mut times: Vec<u64> = accepted.map(|record| record.end).collect();
        // The load's first and last moments count too, so that mail that never resumes is noticed.
        times.extend(history.iter().map(|record| record.begin).min());
        times.extend(history.iter().map(|record| record.begin).max());
        times.sort_unstable();
        times
            .windows(2)
            .filter(|pair| pair[0] < period.end && period.start < pair[1])
            .map(|pair| self.measure(pair[0]..pair[1]))
            .fold(Gaps::default(), Gaps::max)
    }

    fn measure(&self, gap: Range<u64>) -> Gaps {
        let (mut from, mut longest) = (gap.start, 0);
        for outage in self.outages.iter().filter(|outage| outage.start < gap.end) {
            longest = longest.max(outage.start.saturating_sub(from));
            from = from.max(outage.end);
        }
        longest = longest.max(gap.end.saturating_sub(from));
        Gaps { overall: (gap.end - gap.start) / 1_000_000, with_majority: longest / 1_000_000 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::OpOutcome;

    const MS: u64 = 1_000_000;

    fn accepted_at(millis: &[u64]) -> Vec<OpRecord> {
        let record = |at: &u64| OpRecord {
            client: 1,
            node: 1,
            begin: at * MS,
            end: at * MS,
            op: Op::Deliver { mailbox: "anna".into(), id: at.to_string() },
            outcome: OpOutcome::Done,
        };
        millis.iter().map(record).collect()
    }

    #[test]
    fn only_time_without_a_connected_majority_is_excused() {
        let mut timeline = Timeline::new(3);
        timeline.set_up(10 * MS, 1, false);
        timeline.set_connected(30 * MS, 3, 2, false);
        timeline.set_up(60 * MS, 1, true);
        let history = accepted_at(&[0, 5, 100, 107]);
        let gaps = |from: u64, to: u64| timeline.gaps(&history, &(from * MS..to * MS));
        assert_eq!(gaps(10, 20), Gaps { overall: 95, with_majority: 40 });
        assert_eq!(gaps(101, 200), Gaps { overall: 7, with_majority: 7 });
    }
}
