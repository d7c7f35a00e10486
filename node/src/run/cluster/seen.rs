//! Derives the state of a Raft group from its leader's status or, without a leader, from the
//! statuses of all responding members.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use posthouse_cluster::{Group, GroupId, GroupStatus, MemberStatus, Members, NodeId, Timestamp};
use posthouse_http::MembershipChange;
use serde::{Deserialize, Serialize};

use super::status::{NodeStatus, ReplicaStatus};

/// A member counts as unresponsive if the leader has not heard from it for this long.
const HEARD: Duration = Duration::from_secs(3);

/// The statuses of the nodes, including this one, by node id.
pub(super) type Said = BTreeMap<u64, NodeStatus>;

/// The end of a group's Raft log on one node. It is reported only while the group has no quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct End {
    pub(super) group: GroupId,
    /// The term of the last entry.
    pub(super) term: u64,
    /// The index of the last entry.
    pub(super) index: u64,
    /// The time of the last change in the log, if it is known.
    pub(super) at: Option<Timestamp>,
}

impl End {
    /// Reads the end of a group's log on this node. Returns `None` if the log cannot be read.
    pub(super) async fn of(group: &Group) -> Option<Self> {
        let id = group.status().id;
        let end = group.log_end().await.ok()?;
        let at = end.command.and_then(|command| match id {
            GroupId::DOMAIN => posthouse_directory::proposed_at(&command),
            _ => posthouse_store::proposed_at(&command),
        });
        Some(Self { group: id, term: end.term, index: end.index, at })
    }

    /// Returns the key by which logs are compared. The log with the greater key contains every
    /// committed entry of the other.
    fn place(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// Returns the number of entries by which this log lags behind `other`. The result is at least
    /// 1 if `other` is more up to date.
    fn behind(&self, other: &Self) -> u64 {
        match self.place() < other.place() {
            true => other.index.saturating_sub(self.index).max(1),
            false => 0,
        }
    }
}

/// The state of a Raft group as a whole.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// The leader, if it has a quorum.
    pub(super) leader: Option<NodeId>,
    pub(super) members: Vec<MemberSeen>,
    /// The voter sets of a joint configuration, each of which needs a quorum. This is set only
    /// while the group has no leader.
    pub(super) changing: Vec<BTreeSet<u64>>,
}

/// The state of one member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberSeen {
    pub(super) node: NodeId,
    pub(super) voter: bool,
    /// Whether the member responds to the leader or, without a leader, to this node.
    pub(super) answers: bool,
    /// The number of entries by which the member lags behind the leader or, without a leader,
    /// behind the most up-to-date member. `None` if the member did not report its log.
    pub(super) lag: Option<u64>,
    /// The time of the member's last change. This is known only while the group has no leader.
    pub(super) last_change: Option<Timestamp>,
}

impl Seen {
    /// Derives the state of a group from the node statuses.
    pub(super) fn of(group: GroupId, said: &Said) -> Self {
        let leader = leader_of(group, said);
        match leader.filter(|status| status.quorum) {
            Some(status) => Self::led(status),
            None => Self::stuck(group, said)
                .or_else(|| Some(Self { leader: None, ..Self::led(leader?) }))
                .unwrap_or_default(),
        }
    }

    fn led(status: &GroupStatus) -> Self {
        let member = |member: &MemberStatus| MemberSeen {
            node: member.node,
            voter: member.voter,
            answers: member.heard_ago.is_some_and(|ago| ago <= HEARD),
            lag: Some(member.lag_entries),
            last_change: None,
        };
        let members = status.members.iter().map(member).collect();
        Self { leader: status.leader, members, changing: Vec::new() }
    }

    fn stuck(group: GroupId, said: &Said) -> Option<Self> {
        let end = |node: u64| said.get(&node)?.ends.iter().find(|end| end.group == group);
        let best = said.keys().filter_map(|node| Some((*node, end(*node)?)));
        let (knows, most) = best.max_by_key(|(_, end)| end.place())?;
        let status = said.get(&knows)?.groups.iter().find(|status| status.id == group)?;
        let Members { voters, learners, changing } = &status.known;
        let member = |node: &NodeId| {
            let end = end(node.0);
            MemberSeen {
                node: *node,
                voter: voters.contains(node),
                answers: end.is_some(),
                lag: end.map(|end| end.behind(most)),
                last_change: end.and_then(|end| end.at),
            }
        };
        let numbers = |set: &BTreeSet<NodeId>| set.iter().map(|node| node.0).collect();
        Some(Self {
            leader: None,
            members: voters.union(learners).map(member).collect(),
            changing: changing.iter().map(numbers).collect(),
        })
    }

    pub(super) fn member(&self, node: u64) -> Option<&MemberSeen> {
        self.members.iter().find(|member| member.node.0 == node)
    }

    /// The unfinished membership change of `group`, which this view describes. A change is unfinished while any member still has
    /// the joint configuration: if the leader failed, that member would need both majorities.
    pub(super) fn membership_change(
        &self,
        group: GroupId,
        said: &Said,
    ) -> Option<MembershipChange> {
        let reports = self.members.iter().filter_map(|member| said.get(&member.node.0));
        let replicas = reports.flat_map(|node| &node.groups).filter(|status| status.id == group);
        let numbers = |set: &BTreeSet<NodeId>| set.iter().map(|node| node.0).collect();
        replicas.map(|status| status.known.changing.as_slice()).find_map(|sets| match sets {
            [old, .., new] => {
                Some(MembershipChange { old_voters: numbers(old), new_voters: numbers(new) })
            }
            _ => None,
        })
    }

    /// Returns the ids of the voters if `voter` is true, and those of the learners otherwise.
    pub(super) fn numbers(&self, voter: bool) -> Vec<u64> {
        let wanted = self.members.iter().filter(|member| member.voter == voter);
        wanted.map(|member| member.node.0).collect()
    }
}

/// Returns the status of a group as its leader reports it.
pub(super) fn leader_of(group: GroupId, said: &Said) -> Option<&GroupStatus> {
    let all = said.values().flat_map(|status| &status.groups);
    let led = all.filter(|status| status.id == group && !status.members.is_empty());
    led.max_by_key(|status| (status.quorum, status.term))
}

/// Returns the status that a node reports for its replica of a store.
pub(super) fn replica_of(store: u64, node: u64, said: &Said) -> Option<&ReplicaStatus> {
    said.get(&node)?.replicas.iter().find(|replica| replica.store.0 == store)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: GroupId = GroupId(1);

    /// Returns the status of a node that has no leader and whose store log ends at this position.
    fn stuck(term: u64, index: u64) -> NodeStatus {
        let (voters, learners) = ([NodeId(1)].into(), [NodeId(2), NodeId(3)].into());
        let known = Members { voters, learners, ..Members::default() };
        let at = Some(Timestamp(index));
        NodeStatus {
            groups: vec![GroupStatus { id: STORE, known, ..GroupStatus::default() }],
            ends: vec![End { group: STORE, term, index, at }],
            ..NodeStatus::default()
        }
    }

    #[test]
    fn without_a_leader_the_members_say_together_who_votes_and_who_has_most() {
        for (two, three, lags) in [
            ((4, 90), (4, 100), [None, Some(10), Some(0)]),
            // The longer log has the older term.
            ((5, 90), (4, 100), [None, Some(0), Some(1)]),
            ((4, 90), (4, 90), [None, Some(0), Some(0)]),
        ] {
            let said = Said::from([(2, stuck(two.0, two.1)), (3, stuck(three.0, three.1))]);
            let seen = Seen::of(STORE, &said);
            assert_eq!(seen.leader, None);
            assert_eq!((seen.numbers(true), seen.numbers(false)), (vec![1], vec![2, 3]));
            assert_eq!([1, 2, 3].map(|node| seen.member(node).unwrap().lag), lags);
            assert_eq!(seen.member(2).unwrap().last_change, Some(Timestamp(two.1)));
        }
    }

    #[test]
    fn a_membership_change_is_unfinished_while_any_member_has_the_joint_configuration() {
        let wanted = MembershipChange { old_voters: vec![1], new_voters: vec![1, 2, 3] };
        // Node 1 leads, and node 4 is no longer a member.
        for (joint_on, unfinished) in [(0, false), (1, true), (2, true), (4, false)] {
            let report = |node: u64| {
                let mut group = GroupStatus { id: STORE, quorum: true, ..GroupStatus::default() };
                if node == 1 {
                    let member = |id| MemberStatus { node: NodeId(id), ..MemberStatus::default() };
                    group.members = (1..=3).map(member).collect();
                }
                if node == joint_on {
                    group.known.changing = vec![[NodeId(1)].into(), [1, 2, 3].map(NodeId).into()];
                }
                (node, NodeStatus { groups: vec![group], ..NodeStatus::default() })
            };
            let said: Said = (1..=4).map(report).collect();
            let change = Seen::of(STORE, &said).membership_change(STORE, &said);
            assert_eq!(change.as_ref(), unfinished.then_some(&wanted), "node {joint_on}");
        }
    }

    #[test]
    fn who_leads_with_a_majority_is_believed_more_than_who_has_lost_it() {
        let led = |node: u64, quorum, lag_entries| {
            let member =
                |id| MemberStatus { node: NodeId(id), lag_entries, ..MemberStatus::default() };
            let members = vec![member(1), member(2)];
            let leader = Some(NodeId(node));
            let group =
                GroupStatus { id: STORE, leader, quorum, members, ..GroupStatus::default() };
            NodeStatus { groups: vec![group], ..NodeStatus::default() }
        };
        let seen = Seen::of(STORE, &Said::from([(1, led(1, false, 7)), (2, led(2, true, 3))]));
        assert_eq!((seen.leader, seen.member(1).unwrap().lag), (Some(NodeId(2)), Some(3)));
        let seen = Seen::of(STORE, &Said::from([(1, led(1, false, 7))]));
        assert_eq!((seen.leader, seen.members.len()), (None, 2));
    }
}
