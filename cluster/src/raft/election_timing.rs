//! Heartbeat intervals, election timeouts and leases.

use std::time::Duration;

/// A timing class: the heartbeat interval and election timeouts for groups with a given network
/// latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RaftTiming {
    /// The class applies to groups whose slowest member responds within this time.
    pub round_trip: Duration,
    /// The interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// The minimum and maximum election timeout. A follower that receives no heartbeat waits for
    /// the maximum, which is the leader's lease, and then for a random time between the minimum and
    /// the maximum, before it starts an election.
    pub election: (Duration, Duration),
}

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The factor by which openraft's proposed request timeouts are extended. A heartbeat would otherwise
/// fail once the next one is due, and a leader would lose its quorum to a latency that its lease
/// easily covers.
pub(crate) const RPC_TIMEOUT_FACTOR: u32 = 3;

/// All timing classes, in order of increasing latency. The election timeout exceeds the three round
/// trips of a pre-vote, a vote and the first heartbeat.
pub(crate) const TIMING_CLASSES: [RaftTiming; 5] = [
    RaftTiming { round_trip: ms(10), heartbeat: ms(60), election: (ms(220), ms(380)) },
    RaftTiming { round_trip: ms(40), heartbeat: ms(90), election: (ms(400), ms(650)) },
    RaftTiming { round_trip: ms(200), heartbeat: ms(180), election: (ms(700), ms(1100)) },
    RaftTiming { round_trip: ms(400), heartbeat: ms(350), election: (ms(1400), ms(2200)) },
    RaftTiming { round_trip: Duration::MAX, heartbeat: ms(1200), election: (ms(5000), ms(8000)) },
];

/// How long a leader is certain to remain leader after sending a heartbeat that a quorum
/// acknowledged. This is shorter than the lease of every timing class, because members may use
/// different classes. The difference is a margin for clock drift.
pub(crate) const READ_LEASE: Duration = ms(340);

/// The slowest class that is selected without sustained measurements. It can elect a leader at
/// twice its round-trip time, and still replaces a failed one within three seconds.
pub(crate) const TOLERANT_TIMING: RaftTiming = TIMING_CLASSES[2];

/// A faster class is chosen only if the round-trip time is at most half of its limit, or below it
/// by this margin, so that measurements near the limit do not cause flapping.
const MAX_HYSTERESIS: Duration = ms(40);

impl RaftTiming {
    /// Returns the class for a round-trip time.
    pub(crate) fn for_round_trip(round_trip: Duration) -> Self {
        let [.., far] = TIMING_CLASSES;
        TIMING_CLASSES.into_iter().find(|class| round_trip <= class.round_trip).unwrap_or(far)
    }

    /// Returns the class for a group that is starting. The first pings of a busy process can be
    /// much slower than the network, so they select no class beyond [`TOLERANT_TIMING`].
    pub(crate) fn initial(round_trip: Duration) -> Self {
        Self::for_round_trip(round_trip.min(TOLERANT_TIMING.round_trip))
    }

    /// Returns the class to use after a new measurement of the round-trip time.
    pub(crate) fn adapt(self, round_trip: Duration) -> Self {
        let measured = Self::for_round_trip(round_trip);
        let lower = measured.round_trip < self.round_trip;
        if lower && Self::for_round_trip(round_trip + round_trip.min(MAX_HYSTERESIS)) == self {
            return self;
        }
        measured
    }

    /// Returns the class to change to if a check has selected `next` and the preceding check has
    /// selected `before`. Both must agree, because a brief outage would otherwise select long
    /// timeouts. Only the slowest class is left at once, because a failover takes over ten seconds
    /// in it.
    pub(crate) fn confirm(self, next: Self, before: Option<Self>) -> Option<Self> {
        if before == Some(next) {
            return Some(next);
        }
        let is_slowest = self.round_trip == Duration::MAX;
        is_slowest.then(|| Self::for_round_trip(next.round_trip.max(TOLERANT_TIMING.round_trip)))
    }

    /// Returns how long after a heartbeat its receiver refuses to vote for another node.
    pub(crate) fn lease(&self) -> Duration {
        self.election.1
    }

    /// Returns the time within which a new leader is elected in all but rare cases.
    pub(crate) fn failover_time(&self) -> Duration {
        self.election.1 * 3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_lease_is_shorter_than_lease_of_every_class() {
        for class in TIMING_CLASSES {
            assert!(class.lease() >= READ_LEASE * 11 / 10, "{class:?}");
            assert!(class.heartbeat * 3 < class.election.0, "{class:?}");
            let known = class.round_trip < Duration::MAX;
            assert!(
                !known || class.round_trip * 2 < class.heartbeat * RPC_TIMEOUT_FACTOR,
                "{class:?}"
            );
            assert!(!known || class.round_trip * 3 < class.election.0, "{class:?}");
        }
    }

    #[test]
    fn only_the_slowest_class_is_left_without_a_second_check() {
        let [near, regional, tolerant, far, slowest] = TIMING_CLASSES;
        for (now, next, before, expected) in [
            (near, slowest, None, None),
            (near, slowest, Some(far), None),
            (near, slowest, Some(slowest), Some(slowest)),
            (far, near, Some(regional), None),
            (far, near, Some(near), Some(near)),
            (slowest, near, None, Some(tolerant)),
            (slowest, far, None, Some(far)),
        ] {
            assert_eq!(now.confirm(next, before), expected, "{now:?} to {next:?}");
        }
    }

    #[test]
    fn class_does_not_flap_at_round_trip_boundary() {
        let [near, regional, tolerant, far, _] = TIMING_CLASSES;
        let cases = [
            (near, 9, near),
            (near, 11, regional),
            (regional, 9, regional),
            (regional, 4, near),
            (near, 150, tolerant),
            (tolerant, 210, far),
            (far, 190, far),
            (far, 150, tolerant),
            (far, 1, near),
        ];
        for (now, round_trip, next) in cases {
            assert_eq!(now.adapt(ms(round_trip)), next, "{now:?} at {round_trip} ms");
        }
    }
}
