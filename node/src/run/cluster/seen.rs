//! How a group stands: as its leader says where there is one, and where there is none, from what all members that answer say
//! together.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use posthouse_cluster::{Group, GroupId, GroupStatus, MemberStatus, Members, NodeId, Timestamp};
use posthouse_http::MembershipChange;
use serde::{Deserialize, Serialize};

use super::status::{NodeStatus, ReplicaStatus};

/// A member that the leader has not heard for so long does not answer it.
const HEARD: Duration = Duration::from_secs(3);

/// What the nodes said, by number, this one included.
pub(super) type Said = BTreeMap<u64, NodeStatus>;

/// Where the log of a group ends on a node; told while the group has no majority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct End {
    /// Which group.
    pub(super) group: GroupId,
    /// Term of the last entry.
    pub(super) term: u64,
    /// Its index.
    pub(super) index: u64,
    /// When the last change in it was made, if that is known.
    pub(super) at: Option<Timestamp>,
}

impl End {
    /// Where the log of a group ends on this node; `None` if the disk does not tell.
    pub(super) async fn of(group: &Group) -> Option<Self> {
        let id = group.status().id;
        let end = group.log_end().await.ok()?;
        let at = end.command.and_then(|command| match id {
            GroupId::DOMAIN => posthouse_directory::proposed_at(&command),
            _ => posthouse_store::proposed_at(&command),
        });
        Some(Self { group: id, term: end.term, index: end.index, at })
    }

    /// What is compared: who has the greater one has everything that a majority had and the other one has.
    fn place(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// Entries that are missing here and are there. At least one where the other one has anything more.
    fn behind(&self, other: &Self) -> u64 {
        match self.place() < other.place() {
            true => other.index.saturating_sub(self.index).max(1),
            false => 0,
        }
    }
}

/// A group as a whole.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// Who leads it and reaches a majority.
    pub(super) leader: Option<NodeId>,
    /// Everybody in it.
    pub(super) members: Vec<MemberSeen>,
    /// While its voters change and nobody leads: the sets of which each needs a majority.
    pub(super) changing: Vec<BTreeSet<u64>>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberSeen {
    /// Which node.
    pub(super) node: NodeId,
    /// Whether it votes.
    pub(super) voter: bool,
    /// Whether it answers the leader; without one, whether it answers this node.
    pub(super) answers: bool,
    /// Entries that others have and it has not: the leader, or without one whoever has most. `None`: it does not say.
    pub(super) lag: Option<u64>,
    /// When the last change that it has was made; known only while nobody leads.
    pub(super) last_change: Option<Timestamp>,
}

impl Seen {
    /// The group as all that was said shows it.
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

    /// A member.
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

    /// Numbers of those that vote, or of those that do not.
    pub(super) fn numbers(&self, voter: bool) -> Vec<u64> {
        let wanted = self.members.iter().filter(|member| member.voter == voter);
        wanted.map(|member| member.node.0).collect()
    }
}

/// The status of a group as its leader sees it.
pub(super) fn leader_of(group: GroupId, said: &Said) -> Option<&GroupStatus> {
    let all = said.values().flat_map(|status| &status.groups);
    let led = all.filter(|status| status.id == group && !status.members.is_empty());
    led.max_by_key(|status| (status.quorum, status.term))
}

/// What a node says of its replica of a store.
pub(super) fn replica_of(store: u64, node: u64, said: &Said) -> Option<&ReplicaStatus> {
    said.get(&node)?.replicas.iter().find(|replica| replica.store.0 == store)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: GroupId = GroupId(1);

    /// A node without a leader whose log of the store ends there.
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
            // the longer log is the older one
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
