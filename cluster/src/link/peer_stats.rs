//! The reachability, round-trip time and clock offset of a peer, as measured by pings.

use std::{collections::VecDeque, time::Duration};

use crate::{NodeId, Timestamp, network::PeerState};

const MAX_SAMPLES: usize = 9;
const RECENT_SAMPLES: usize = 3;

/// The measurements of one peer.
#[derive(Debug)]
pub(crate) struct PeerStats {
    node: NodeId,
    samples: VecDeque<(Duration, Option<i64>)>,
    reachable: bool,
    since: Duration,
    problem: Option<String>,
}

impl PeerStats {
    pub(crate) fn new(node: NodeId, now: Duration) -> Self {
        let (samples, problem) = (VecDeque::new(), Some("not connected yet".into()));
        Self { node, samples, reachable: false, since: now, problem }
    }

    /// Records a pong. `theirs` is the peer's wall-clock time when it replied, in milliseconds.
    pub(crate) fn add_sample(
        &mut self,
        round_trip: Duration,
        theirs: Option<u64>,
        ours: Timestamp,
    ) {
        if self.samples.len() >= MAX_SAMPLES {
            self.samples.pop_front();
        }
        // The peer replied about half a round trip ago.
        let middle = ours.0.saturating_sub(round_trip.as_millis() as u64 / 2);
        let difference = theirs.map(|theirs| (theirs as i64).saturating_sub(middle as i64));
        self.samples.push_back((round_trip, difference));
    }

    /// Marks the peer as reachable, and returns whether that is a change.
    pub(crate) fn mark_up(&mut self, now: Duration) -> bool {
        let new = !self.reachable;
        if new {
            (self.reachable, self.since, self.problem) = (true, now, None);
        }
        new
    }

    /// Marks the peer as unreachable, and returns whether that is a change.
    pub(crate) fn mark_down(&mut self, now: Duration, reason: &str) -> bool {
        let new = self.reachable;
        if new {
            (self.reachable, self.since) = (false, now);
            self.samples.clear();
        }
        self.problem = Some(reason.to_owned());
        new
    }

    /// Returns the reason why the peer is unreachable.
    pub(crate) fn problem(&self) -> Option<&String> {
        self.problem.as_ref()
    }

    /// Returns the shortest of the latest round-trip times.
    pub(crate) fn recent_round_trip(&self) -> Option<Duration> {
        self.samples.iter().rev().take(RECENT_SAMPLES).map(|(trip, _)| *trip).min()
    }

    /// Returns the public summary of the measurements.
    pub(crate) fn state(&self) -> PeerState {
        let mut sorted: Vec<Duration> = self.samples.iter().map(|(trip, _)| *trip).collect();
        sorted.sort_unstable();
        // The fastest sample gives the most accurate clock offset.
        let fastest = self.samples.iter().min_by_key(|(trip, _)| *trip);
        PeerState {
            node: self.node,
            reachable: self.reachable,
            // The lower quartile is used, because pings that were queued during an outage are all
            // answered late.
            round_trip: sorted.get(sorted.len() / 4).copied(),
            since: self.since,
            clock_difference: fastest.and_then(|(_, difference)| *difference),
            problem: self.problem.clone(),
        }
    }
}
