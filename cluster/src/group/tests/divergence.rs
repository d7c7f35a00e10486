//! Tests the comparison of a replica with the log history of a snapshot.

use openraft::EntryPayload;

use super::*;
use crate::{
    Divergence,
    raft::{Entry, Membership, codec, log_history::LogHistory, snapshot::BeginRequest},
};

/// Announces the snapshot of a log in which only elections follow the entry `first`.
fn snapshot_after(first: LogId, elections: u64) -> BeginRequest {
    let (mut history, mut log_id) = (LogHistory::default(), first);
    for count in 0..=elections {
        let leader_id = LeaderId { term: first.leader_id.term + count, ..first.leader_id };
        log_id = LogId::new(leader_id, first.index + count);
        history.record(&Entry { log_id, payload: EntryPayload::Blank }, 0);
    }
    let mut position = codec::encode_position(&log_id, &Membership::default()).unwrap();
    codec::append_history(&mut position, &history).unwrap();
    BeginRequest {
        group: GROUP,
        snapshot_id: 1,
        term: log_id.leader_id.term,
        index: position.index,
        opaque: position.opaque,
        files: Vec::new(),
        schema: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn replica_that_is_older_than_the_history_is_stopped_as_unchecked() {
    for (author, elections, expected) in
        [(1, 199, None), (2, 199, Some(Divergence::Proven)), (1, 200, Some(Divergence::Unchecked))]
    {
        let (_switch, members) = start_voters(1).await;
        let group = &members[0].group;
        let (index, _) = group.propose_with_index(command("one")).await.unwrap();
        let own = group.inner.log.log_id_at(index).await.unwrap().unwrap();
        let first = LogId::new(LeaderId { node_id: author, ..own.leader_id }, index);
        let snapshot = snapshot_after(first, elections);
        let checked = group.check_snapshot_divergence(NodeId(2), &snapshot).await;
        assert_eq!((checked.is_ok(), group.divergence()), (expected.is_none(), expected));
    }
}
