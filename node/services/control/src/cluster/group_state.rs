//! Derives the state of a Raft group from its leader's status or, without a leader, from the
//! statuses of all responding members.

use std::{collections::BTreeSet, time::Duration};

use posthouse_api_types::MembershipChange;
use posthouse_cluster::{GroupId, GroupStatus, MemberStatus, Members, NodeId, Timestamp};

use super::status::{NodeStatuses, ReplicaStatus};

/// A member counts as unresponsive if the leader has not heard from it for this long.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// The state of a Raft group as a whole.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupState {
    /// The leader, if it has a quorum.
    pub(super) leader: Option<NodeId>,
    pub(super) members: Vec<MemberState>,
    /// The voter sets of a joint configuration, each of which needs a quorum. This is set only
    /// while the group has no leader.
    pub(super) joint_voters: Vec<BTreeSet<u64>>,
    /// Whether all responding members lack an entry that one of them knows to be committed. They
    /// then wait for a member that has it.
    pub(super) lacks_committed: bool,
}

/// The state of one member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberState {
    pub(super) node: NodeId,
    pub(super) voter: bool,
    /// Whether the member responds to the leader or, without a leader, to this node.
    pub(super) responsive: bool,
    /// The number of entries by which the member lags behind the leader or, without a leader,
    /// behind the most up-to-date member. `None` if the member did not report its log.
    pub(super) lag: Option<u64>,
    /// The time of the member's last change. This is known only while the group has no leader.
    pub(super) last_change: Option<Timestamp>,
}

impl GroupState {
    /// Derives the state of a group from the node statuses.
    pub(super) fn from_statuses(group: GroupId, statuses: &NodeStatuses) -> Self {
        let leader = leader_status(group, statuses);
        match leader.filter(|status| status.quorum) {
            Some(status) => Self::from_leader(status, statuses),
            None => Self::from_members(group, statuses)
                .or_else(|| Some(Self { leader: None, ..Self::from_leader(leader?, statuses) }))
                .unwrap_or_default(),
        }
    }

    fn from_leader(status: &GroupStatus, statuses: &NodeStatuses) -> Self {
        // The leader knows only what a member has acknowledged, not what it has kept and applied.
        let own_lag = |node: NodeId| statuses.get(&node.0).map_or(0, |own| own.lag(status.id));
        let member = |member: &MemberStatus| MemberState {
            node: member.node,
            voter: member.voter,
            responsive: member.heard_ago.is_some_and(|ago| ago <= MEMBER_TIMEOUT),
            lag: Some(member.lag_entries.max(own_lag(member.node))),
            last_change: None,
        };
        let members = status.members.iter().map(member).collect();
        Self { leader: status.leader, members, ..Self::default() }
    }

    fn from_members(group: GroupId, statuses: &NodeStatuses) -> Option<Self> {
        let end = |node: u64| statuses.get(&node)?.ends.iter().find(|end| end.group == group);
        let best = statuses.keys().filter_map(|node| Some((*node, end(*node)?)));
        let (newest_node, newest) = best.max_by_key(|(_, end)| end.sort_key())?;
        let status = statuses.get(&newest_node)?.groups.iter().find(|status| status.id == group)?;
        let Members { voters, learners, changing: joint_voters } = &status.known;
        let member = |node: &NodeId| {
            let end = end(node.0);
            MemberState {
                node: *node,
                voter: voters.contains(node),
                responsive: end.is_some(),
                lag: end.map(|end| end.lag_behind(newest)),
                last_change: end.and_then(|end| end.at),
            }
        };
        let node_ids = |set: &BTreeSet<NodeId>| set.iter().map(|node| node.0).collect();
        let mut replicas = statuses.values().filter_map(|node| node.group(group));
        Some(Self {
            leader: None,
            lacks_committed: replicas.any(|replica| replica.announced_commit > newest.sort_key()),
            members: voters.union(learners).map(member).collect(),
            joint_voters: joint_voters.iter().map(node_ids).collect(),
        })
    }

    pub(super) fn member(&self, node: u64) -> Option<&MemberState> {
        self.members.iter().find(|member| member.node.0 == node)
    }

    /// Returns the unfinished membership change of `group`, whose state is `self`. A change is
    /// unfinished while any member still has the joint configuration: if the leader failed, that
    /// member would need a majority of both the old and the new voters.
    pub(super) fn membership_change(
        &self,
        group: GroupId,
        statuses: &NodeStatuses,
    ) -> Option<MembershipChange> {
        let reports = self.members.iter().filter_map(|member| statuses.get(&member.node.0));
        let replicas = reports.flat_map(|node| &node.groups).filter(|status| status.id == group);
        let node_ids = |set: &BTreeSet<NodeId>| set.iter().map(|node| node.0).collect();
        replicas.map(|status| status.known.changing.as_slice()).find_map(|sets| match sets {
            [old, .., new] => {
                Some(MembershipChange { old_voters: node_ids(old), new_voters: node_ids(new) })
            }
            _ => None,
        })
    }

    /// Returns the ids of the voters if `voter` is true, and those of the learners otherwise.
    pub(super) fn member_ids(&self, voter: bool) -> Vec<u64> {
        let wanted = self.members.iter().filter(|member| member.voter == voter);
        wanted.map(|member| member.node.0).collect()
    }
}

/// Returns the status of a group as its leader reports it.
pub(super) fn leader_status(group: GroupId, statuses: &NodeStatuses) -> Option<&GroupStatus> {
    let all = statuses.values().flat_map(|status| &status.groups);
    let led = all.filter(|status| status.id == group && !status.members.is_empty());
    led.max_by_key(|status| (status.quorum, status.term))
}

/// Returns whether no leader vouches for the membership of a group, and some member counts `node`
/// as a voter. After a handover, the statuses can show neither a leader nor a lost quorum, and the
/// [`GroupState`] then has no members at all.
pub(super) fn may_need_vote(group: GroupId, node: NodeId, statuses: &NodeStatuses) -> bool {
    let mut replicas = statuses.values().filter_map(|status| status.group(group));
    leader_status(group, statuses).is_none_or(|leader| !leader.quorum)
        && replicas.any(|replica| replica.known.voters.contains(&node))
}

/// Returns whether a group appears to have no leader, but newer statuses would probably show one.
pub(super) fn is_any_leader_pending(
    statuses: &NodeStatuses,
    is_reachable: impl Fn(u64) -> bool,
) -> bool {
    let reachable = statuses.iter().filter(|(node, _)| is_reachable(**node));
    reachable.flat_map(|(_, status)| &status.groups).any(|member| {
        let follows = member.quorum && member.leader.is_some_and(|leader| is_reachable(leader.0));
        (follows || member.changing_leader)
            && leader_status(member.id, statuses).is_none_or(|leader| !leader.quorum)
    })
}

/// Returns the status that a node reports for its replica of a store.
pub(super) fn replica_status(
    store: u64,
    node: u64,
    statuses: &NodeStatuses,
) -> Option<&ReplicaStatus> {
    statuses.get(&node)?.replicas.iter().find(|replica| replica.store.0 == store)
}

#[cfg(test)]
mod tests {
    use super::{
        super::status::{LogPosition, NodeStatus},
        *,
    };

    const STORE: GroupId = GroupId(1);

    /// Returns the status of a node that has no leader and whose store log ends at this position.
    fn leaderless_status(term: u64, index: u64) -> NodeStatus {
        let (voters, learners) = ([NodeId(1)].into(), [NodeId(2), NodeId(3)].into());
        let known = Members { voters, learners, ..Members::default() };
        let at = Some(Timestamp(index));
        NodeStatus {
            groups: vec![GroupStatus { id: STORE, known, ..GroupStatus::default() }],
            ends: vec![LogPosition { group: STORE, term, index, at }],
            ..NodeStatus::default()
        }
    }

    #[test]
    fn survivors_can_lack_an_entry_that_one_knows_to_be_committed() {
        for (announced, expected) in [((4, 100), false), ((4, 101), true), ((5, 95), true)] {
            let mut reverted = leaderless_status(4, 90);
            reverted.groups[0].announced_commit = announced;
            let statuses = NodeStatuses::from([(2, reverted), (3, leaderless_status(4, 100))]);
            assert_eq!(GroupState::from_statuses(STORE, &statuses).lacks_committed, expected);
        }
    }

    #[test]
    fn leaderless_state_is_derived_from_member_logs() {
        for (two, three, lags) in [
            ((4, 90), (4, 100), [None, Some(10), Some(0)]),
            // The longer log has the older term.
            ((5, 90), (4, 100), [None, Some(0), Some(1)]),
            ((4, 90), (4, 90), [None, Some(0), Some(0)]),
        ] {
            let statuses = NodeStatuses::from([
                (2, leaderless_status(two.0, two.1)),
                (3, leaderless_status(three.0, three.1)),
            ]);
            let state = GroupState::from_statuses(STORE, &statuses);
            assert_eq!(state.leader, None);
            assert_eq!((state.member_ids(true), state.member_ids(false)), (vec![1], vec![2, 3]));
            assert_eq!([1, 2, 3].map(|node| state.member(node).unwrap().lag), lags);
            assert_eq!(state.member(2).unwrap().last_change, Some(Timestamp(two.1)));
        }
    }

    #[test]
    fn membership_change_is_unfinished_while_any_member_is_joint() {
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
            let statuses: NodeStatuses = (1..=4).map(report).collect();
            let change =
                GroupState::from_statuses(STORE, &statuses).membership_change(STORE, &statuses);
            assert_eq!(change.as_ref(), unfinished.then_some(&wanted), "node {joint_on}");
        }
    }

    #[test]
    fn leader_is_pending_only_if_newer_statuses_can_show_one() {
        let lost = || GroupStatus { id: STORE, ..GroupStatus::default() };
        let changing = || GroupStatus { changing_leader: true, ..lost() };
        let follows = |node| GroupStatus { leader: Some(NodeId(node)), quorum: true, ..lost() };
        let leads = |node| GroupStatus { members: vec![MemberStatus::default()], ..follows(node) };
        // Node 3 is unreachable.
        for (groups, pending) in [
            ([follows(2), follows(1), lost()], true),
            ([changing(), lost(), lost()], true),
            ([changing(), leads(2), lost()], false),
            ([follows(2), leads(2), lost()], false),
            ([lost(), follows(3), lost()], false),
            ([lost(), lost(), changing()], false),
        ] {
            let report = |group| NodeStatus { groups: vec![group], ..NodeStatus::default() };
            let statuses: NodeStatuses = (1..=3).zip(groups.map(report)).collect();
            assert_eq!(is_any_leader_pending(&statuses, |node| node != 3), pending, "{statuses:?}");
        }
    }

    #[test]
    fn vote_may_be_needed_until_a_leader_reports_the_membership() {
        let lost = |voters: &[u64]| {
            let voters = voters.iter().copied().map(NodeId).collect();
            let known = Members { voters, ..Members::default() };
            GroupStatus { id: STORE, known, ..GroupStatus::default() }
        };
        let follows =
            |node, voters| GroupStatus { leader: Some(NodeId(node)), quorum: true, ..lost(voters) };
        let leads = GroupStatus { members: vec![MemberStatus::default()], ..follows(1, &[1]) };
        for (groups, needed) in [
            // Node 2 has handed over, and its status of node 1 is from before that.
            ([follows(2, &[1, 2]), follows(1, &[1, 2])], true),
            ([lost(&[1, 2]), lost(&[1])], true),
            ([lost(&[1]), lost(&[1])], false),
            // A removed member need not learn of its removal.
            ([leads, lost(&[1, 2])], false),
        ] {
            let report = |group| NodeStatus { groups: vec![group], ..NodeStatus::default() };
            let statuses: NodeStatuses = (1..=2).zip(groups.map(report)).collect();
            assert_eq!(may_need_vote(STORE, NodeId(2), &statuses), needed, "{statuses:?}");
        }
    }

    #[test]
    fn leader_with_quorum_takes_precedence_over_stale_leader() {
        let led = |node: u64, quorum, lag_entries| {
            let member =
                |id| MemberStatus { node: NodeId(id), lag_entries, ..MemberStatus::default() };
            let members = vec![member(1), member(2)];
            let leader = Some(NodeId(node));
            let group =
                GroupStatus { id: STORE, leader, quorum, members, ..GroupStatus::default() };
            NodeStatus { groups: vec![group], ..NodeStatus::default() }
        };
        let state = GroupState::from_statuses(
            STORE,
            &NodeStatuses::from([(1, led(1, false, 7)), (2, led(2, true, 3))]),
        );
        assert_eq!((state.leader, state.member(1).unwrap().lag), (Some(NodeId(2)), Some(3)));
        let state = GroupState::from_statuses(STORE, &NodeStatuses::from([(1, led(1, false, 7))]));
        assert_eq!((state.leader, state.members.len()), (None, 2));
    }
}
