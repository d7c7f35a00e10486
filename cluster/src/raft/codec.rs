//! The storage encoding of openraft's types, for the log and the state machines.
//!
//! The stored types are defined here, so that a newer openraft can read what an older one wrote. An
//! entry consists of the term (8 bytes), leader (8) and kind (1), followed by nothing, the command
//! or the membership. The command is not serialised again, so that a message of 8 MiB is copied as
//! rarely as possible.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use bytes::{BufMut, Bytes};
use openraft::{BasicNode, EntryPayload, entry::RaftEntry, vote::leader_id_adv::LeaderId};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Entry, LogId, Membership, Proposal, Vote, log_history::LogHistory};
use crate::AppliedPosition;

const HEADER_LEN: usize = 17;
const BLANK: u8 = 0;
const NORMAL: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// The voters and learners of a group.
type Members = openraft::Membership<u64, BasicNode>;

/// The term, leader and index.
pub(crate) type StoredLogId = (u64, u64, u64);

#[derive(Serialize, Deserialize)]
struct StoredVote {
    term: u64,
    node: u64,
    committed: bool,
}

/// The voters (two sets during joint consensus) and the address of every member.
#[derive(Default, Serialize, Deserialize)]
struct StoredMembers {
    voters: Vec<BTreeSet<u64>>,
    nodes: BTreeMap<u64, String>,
}

#[derive(Serialize, Deserialize)]
struct StoredPosition {
    log_id: StoredLogId,
    members_at: Option<StoredLogId>,
    members: StoredMembers,
}

fn unreadable(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{what} in the log cannot be read"))
}

/// Encodes a small value with postcard.
pub(crate) fn to_bytes<T: Serialize>(value: &T) -> io::Result<Bytes> {
    postcard::to_vec(value).map(Bytes::from).map_err(io::Error::other)
}

/// Decodes the output of [`to_bytes`].
pub(crate) fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(|_| unreadable("a value"))
}

pub(crate) fn store_log_id(log_id: &LogId) -> StoredLogId {
    (log_id.leader_id.term, log_id.leader_id.node_id, log_id.index)
}

pub(crate) fn load_log_id((term, node_id, index): StoredLogId) -> LogId {
    LogId::new(LeaderId { term, node_id }, index)
}

fn store_members(members: &Members) -> StoredMembers {
    StoredMembers {
        voters: members.get_joint_config().clone(),
        nodes: members.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
    }
}

fn load_members(stored: StoredMembers) -> io::Result<Members> {
    if stored.voters.is_empty() && stored.nodes.is_empty() {
        return Ok(Members::default());
    }
    let nodes: BTreeMap<_, _> =
        stored.nodes.into_iter().map(|(id, address)| (id, BasicNode::new(address))).collect();
    Members::new(stored.voters, nodes).map_err(|_| unreadable("a membership"))
}

pub(crate) fn encode_log_id(log_id: &LogId) -> io::Result<Bytes> {
    to_bytes(&store_log_id(log_id))
}

pub(crate) fn decode_log_id(bytes: &[u8]) -> io::Result<LogId> {
    from_bytes(bytes).map(load_log_id)
}

pub(crate) fn encode_vote(vote: &Vote) -> io::Result<Bytes> {
    let (term, node) = (vote.leader_id.term, vote.leader_id.node_id);
    to_bytes(&StoredVote { term, node, committed: vote.committed })
}

pub(crate) fn decode_vote(bytes: &[u8]) -> io::Result<Vote> {
    let StoredVote { term, node, committed } = from_bytes(bytes)?;
    Ok(Vote { leader_id: LeaderId { term, node_id: node }, committed })
}

/// Returns the size of [`encode_entry`]'s output. The result is exact for commands.
pub(crate) fn entry_size(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => HEADER_LEN + proposal.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => HEADER_LEN,
    }
}

/// Appends an entry to `out` without its index, which the log stores separately.
pub(crate) fn put_entry(entry: &Entry, out: &mut impl BufMut) -> io::Result<()> {
    let (leader, _) = entry.log_id_parts();
    let members;
    let (kind, payload): (u8, &[u8]) = match &entry.payload {
        EntryPayload::Blank => (BLANK, &[]),
        EntryPayload::Normal(proposal) => (NORMAL, &proposal.0),
        EntryPayload::Membership(value) => {
            members = to_bytes(&store_members(value))?;
            (MEMBERSHIP, &members)
        }
    };
    out.put_u64_le(leader.term);
    out.put_u64_le(leader.node_id);
    out.put_u8(kind);
    out.put_slice(payload);
    Ok(())
}

/// Encodes an entry without its index.
pub(crate) fn encode_entry(entry: &Entry) -> io::Result<Bytes> {
    let mut bytes = Vec::with_capacity(entry_size(entry));
    put_entry(entry, &mut bytes)?;
    Ok(bytes.into())
}

/// Decodes the entry at `index`.
pub(crate) fn decode_entry(index: u64, bytes: &Bytes) -> io::Result<Entry> {
    let number = |at: usize| -> Option<u64> {
        Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
    };
    let (Some(term), Some(node_id), Some(kind)) = (number(0), number(8), bytes.get(16)) else {
        return Err(unreadable("an entry"));
    };
    let log_id = load_log_id((term, node_id, index));
    let payload = bytes.slice(HEADER_LEN..);
    let payload = match *kind {
        BLANK => EntryPayload::Blank,
        NORMAL => EntryPayload::Normal(Proposal(payload)),
        MEMBERSHIP => EntryPayload::Membership(load_members(from_bytes(&payload)?)?),
        _ => return Err(unreadable("an entry of unknown kind")),
    };
    Ok(Entry { log_id, payload })
}

/// Encodes the position that a state machine stores with its effects.
pub(crate) fn encode_position(
    log_id: &LogId,
    membership: &Membership,
) -> io::Result<AppliedPosition> {
    let stored = StoredPosition {
        log_id: store_log_id(log_id),
        members_at: membership.log_id().as_ref().map(store_log_id),
        members: store_members(membership.membership()),
    };
    Ok(AppliedPosition { index: log_id.index, opaque: to_bytes(&stored)?.to_vec() })
}

/// Decodes the output of [`encode_position`].
pub(crate) fn decode_position(
    applied: Option<&AppliedPosition>,
) -> io::Result<(Option<LogId>, Membership)> {
    let Some(applied) = applied else { return Ok((None, Membership::default())) };
    let stored: StoredPosition = from_bytes(&applied.opaque)?;
    let log_id = load_log_id(stored.log_id);
    if log_id.index != applied.index {
        return Err(unreadable("the state machine's position"));
    }
    let members = load_members(stored.members)?;
    Ok((Some(log_id), Membership::new(stored.members_at.map(load_log_id), members)))
}

/// Appends the log history to the output of [`encode_position`].
pub(crate) fn append_history(
    applied: &mut AppliedPosition,
    history: &LogHistory,
) -> io::Result<()> {
    applied.opaque.extend_from_slice(&to_bytes(history)?);
    Ok(())
}

/// Returns the log history in a position. It is empty if the position was stored without one.
pub(crate) fn decode_history(applied: Option<&AppliedPosition>) -> LogHistory {
    applied
        .and_then(|applied| from_bytes::<(StoredPosition, LogHistory)>(&applied.opaque).ok())
        .map(|(_, history)| history)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members() -> Members {
        let nodes = BTreeMap::from([(1, BasicNode::new("a:1")), (2, BasicNode::new("b:2"))]);
        Members::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 2])], nodes).unwrap()
    }

    #[test]
    fn position_is_read_with_and_without_a_history() {
        let log_id = load_log_id((3, 1, 300));
        let membership = Membership::new(Some(log_id), members());
        let mut stored = encode_position(&log_id, &membership).unwrap();
        let mut history = decode_history(Some(&stored));
        assert_eq!(history, LogHistory::default());
        history.record(&Entry { log_id, payload: EntryPayload::Blank }, 0);
        append_history(&mut stored, &history).unwrap();
        assert!(stored.opaque.ends_with(&[1, 3, 1, 172, 2, 0]));
        assert_eq!(decode_history(Some(&stored)), history);
        assert_eq!(decode_position(Some(&stored)).unwrap(), (Some(log_id), membership));
    }

    #[test]
    fn stored_encoding_is_stable() {
        let log_id = load_log_id((3, 1, 300));
        let vote = Vote { leader_id: LeaderId { term: 3, node_id: 1 }, committed: true };
        let position = encode_position(&log_id, &Membership::new(Some(log_id), members())).unwrap();
        assert_eq!(encode_log_id(&log_id).unwrap()[..], [3, 1, 172, 2]);
        assert_eq!(encode_vote(&vote).unwrap()[..], [3, 1, 1]);
        let expected = [
            &[3, 1, 172, 2, 1, 3, 1, 172, 2][..],
            &[2, 1, 1, 2, 1, 2, 2, 1, 3, 97, 58, 49, 2, 3, 98, 58, 50],
        ];
        assert_eq!(position.opaque, expected.concat());
    }

    #[test]
    fn stored_values_round_trip() {
        let log_id = load_log_id((3, 1, 300));
        assert_eq!(decode_log_id(&encode_log_id(&log_id).unwrap()).unwrap(), log_id);
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(Proposal(Bytes::from_static(b"command"))),
            EntryPayload::Membership(members()),
        ];
        for payload in payloads {
            let entry = Entry { log_id, payload };
            let bytes = encode_entry(&entry).unwrap();
            assert!(decode_entry(300, &bytes).unwrap() == entry);
            for len in 0..bytes.len().min(HEADER_LEN) {
                assert!(decode_entry(300, &bytes.slice(..len)).is_err());
            }
        }
        let membership = Membership::new(Some(log_id), members());
        let mut stored = encode_position(&log_id, &membership).unwrap();
        assert_eq!(decode_position(Some(&stored)).unwrap(), (Some(log_id), membership));
        stored.index += 1;
        assert!(decode_position(Some(&stored)).is_err());
    }
}
