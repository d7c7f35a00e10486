//! The invariants that must hold at every instant.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use parking_lot::Mutex;

use crate::{
    Group, GroupId, NodeId,
    network::Service,
    raft::{
        codec,
        wire::{self, RaftRequest},
    },
    sim::Exchange,
};

/// The term and node, which together form openraft's leader id. Several leaders may share a term
/// number, but each pair is unique.
pub(super) type LeaderKey = (u64, u64);

/// The maximum number of violations that are recorded. Further ones add no information.
const MAX_VIOLATIONS: usize = 5;

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// An entry as seen in one log: the hash of its content, and the leader of its predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SeenEntry {
    content: u64,
    before: Option<LeaderKey>,
}

/// What a node has acknowledged to its peers, and must still know after any crash.
#[derive(Clone, Copy, Debug, Default)]
struct DurablePromise {
    /// The greatest vote that the node granted: term, node and committed flag.
    vote: (u64, u64, bool),
    /// A leader's vote, and the last index that the node acknowledged to that leader.
    log: Option<((u64, u64, bool), u64)>,
}

#[derive(Default)]
struct CheckerState {
    /// The hash of each applied entry.
    agreed: BTreeMap<u64, u64>,
    /// The hash of the effects up to each entry.
    effects: BTreeMap<u64, u64>,
    entries: BTreeMap<(u64, LeaderKey), SeenEntry>,
    leaders: BTreeMap<LeaderKey, NodeId>,
    promises: BTreeMap<NodeId, DurablePromise>,
    violations: Vec<String>,
    installed: u64,
    elections: u64,
}

/// The invariant checker of one run. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct InvariantChecker(Arc<Mutex<CheckerState>>);

impl CheckerState {
    fn report_violation(&mut self, what: String) {
        if self.violations.len() < MAX_VIOLATIONS && !self.violations.contains(&what) {
            self.violations.push(what);
        }
    }
}

impl InvariantChecker {
    /// Returns the violations found so far.
    pub(super) fn violations(&self) -> Vec<String> {
        self.0.lock().violations.clone()
    }

    pub(super) fn report_violation(&self, what: String) {
        self.0.lock().report_violation(what);
    }

    /// Returns the numbers of elections and installed snapshots so far.
    pub(super) fn counts(&self) -> (u64, u64) {
        let state = self.0.lock();
        (state.elections, state.installed)
    }

    /// Checks state machine safety: all replicas apply the same command at each index.
    pub(super) fn check_applied(&self, node: NodeId, index: u64, content: &[u8]) {
        let content = hash(content);
        let mut state = self.0.lock();
        if *state.agreed.entry(index).or_insert(content) != content {
            state.report_violation(format!("{node} applies something else as entry {index}"));
        }
    }

    /// Checks that all replicas have the same effects after each index.
    pub(super) fn check_effects(&self, node: NodeId, index: u64, effects: &[u64]) {
        let effects = hash(effects);
        let mut state = self.0.lock();
        if *state.effects.entry(index).or_insert(effects) != effects {
            state.report_violation(format!("{node} shows something else after entry {index}"));
        }
    }

    pub(super) fn count_install(&self, _: NodeId) {
        self.0.lock().installed += 1;
    }

    /// Checks log matching: entries with the same index and leader are identical, as are all their
    /// predecessors.
    pub(super) fn check_log_matching(&self, node: NodeId, group: &Group, back: u64) {
        let engine = &group.inner.engine;
        let id = group.inner.spec.id;
        let state = engine.state(id);
        let from = state.first.max(state.next.saturating_sub(back));
        let Ok(entries) = engine.read(id, from, state.next, usize::MAX) else { return };
        let mut before = None;
        let mut known = self.0.lock();
        for (index, bytes) in (from..).zip(entries) {
            let Ok(entry) = codec::decode_entry(index, &bytes) else { continue };
            let leader = {
                use openraft::entry::RaftEntry;
                let log_id = entry.log_id();
                (log_id.leader_id.term, log_id.leader_id.node_id)
            };
            let entry = SeenEntry { content: hash(&bytes[..]), before };
            // The predecessor of the first entry read is unknown.
            let stored = known.entries.entry((index, leader)).or_insert(entry);
            let differs = stored.content != entry.content
                || (stored.before.is_some() && before.is_some() && stored.before != before);
            stored.before = stored.before.or(before);
            if differs {
                known.report_violation(format!(
                    "{node} has another entry {index} of leader {leader:?}"
                ));
            }
            before = Some(leader);
        }
    }

    /// Checks leader completeness: the newest leader has every entry that was applied on any node.
    pub(super) fn check_leader(&self, node: NodeId, leader: LeaderKey, group: &Group) {
        let mut known = self.0.lock();
        if let Some(other) = known.leaders.insert(leader, node) {
            if other != node {
                known.report_violation(format!("{node} and {other} lead in {leader:?}"));
            }
            return;
        }
        known.elections += 1;
        let latest = known.leaders.last_key_value().is_some_and(|(last, _)| *last == leader);
        let state = group.inner.engine.state(group.inner.spec.id);
        let last = known.agreed.last_key_value().map_or(0, |(index, _)| *index);
        if latest && state.next <= last {
            known.report_violation(format!("{node} leads in {leader:?} without entry {last}"));
        }
    }

    /// Records what a node acknowledges in an outgoing response.
    pub(super) fn record_response(&self, exchange: &Exchange<'_>) {
        if exchange.service != Service::RAFT {
            return;
        }
        let Ok((_, request)) = RaftRequest::decode(exchange.request.clone()) else { return };
        let mut state = self.0.lock();
        let promise = state.promises.entry(exchange.to).or_default();
        let as_tuple = |vote: &crate::raft::Vote| {
            (vote.leader_id.term, vote.leader_id.node_id, vote.committed)
        };
        match request {
            RaftRequest::Vote { request, .. } => {
                let response = wire::decode_vote_response(exchange.response.clone());
                if response.is_ok_and(|response| response.vote_granted) {
                    promise.vote = promise.vote.max(as_tuple(&request.vote));
                }
            }
            RaftRequest::Append(request) => {
                use openraft::entry::RaftEntry;
                let sent = wire::SentEntries::of(&request);
                let response = wire::decode_append_response(exchange.response.clone(), sent);
                let last = request.entries.last().map(|entry| entry.index());
                if let (Ok(Ok(_)), Some(last)) = (response, last) {
                    let vote = as_tuple(&request.vote);
                    promise.vote = promise.vote.max(vote);
                    match &mut promise.log {
                        Some((leader, index)) if *leader == vote => *index = last.max(*index),
                        log if log.is_none_or(|(leader, _)| vote > leader) => {
                            *log = Some((vote, last))
                        }
                        _ => {}
                    }
                }
            }
            RaftRequest::PreVote(_) | RaftRequest::Transfer(_) => {}
        }
    }

    /// Releases a node from what it has acknowledged, because its disk was replaced.
    pub(super) fn forget_promises(&self, node: NodeId) {
        self.0.lock().promises.remove(&node);
    }

    /// Checks that a restarted node still has everything that it acknowledged.
    pub(super) fn check_restart(
        &self,
        node: NodeId,
        engine: &dyn crate::log::LogEngine,
        id: GroupId,
    ) {
        let stored = engine.state(id);
        let vote = stored.vote.as_ref().and_then(|bytes| codec::decode_vote(bytes).ok());
        let vote = vote.map_or((0, 0, false), |vote| {
            (vote.leader_id.term, vote.leader_id.node_id, vote.committed)
        });
        let mut state = self.0.lock();
        let promise = state.promises.entry(node).or_default();
        let DurablePromise { vote: promised, log } = *promise;
        if vote < promised {
            state.report_violation(format!("{node} forgot its vote {promised:?}, it has {vote:?}"));
        }
        if let Some((leader, last)) = log
            && leader == vote
            && stored.next <= last
        {
            let next = stored.next;
            state.report_violation(format!(
                "{node} forgot entry {last} of {leader:?}: it ends before {next}"
            ));
        }
    }
}
