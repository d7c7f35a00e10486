//! The wire format of Raft requests and responses.
//!
//! A request consists of the version (1 byte), kind (1) and group (8), followed by its fields.
//! Numbers are little-endian. Entries are not serialised again: each payload is copied once when it
//! is sent, and not at all when it is received.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use openraft::{
    entry::RaftEntry,
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, ConflictHint, TransferLeaderRequest,
        VoteRequest, VoteResponse,
    },
    vote::leader_id_adv::LeaderId,
};

use super::{Entry, LogId, Types, Vote, codec};
use crate::{GroupId, network::MAX_MESSAGE_SIZE};

/// The version of the request and response format.
const VERSION: u8 = 1;
/// The maximum number of entries in one request.
const MAX_ENTRIES: u32 = 1 << 16;

/// A Raft request between members.
#[derive(Debug)]
pub(crate) enum RaftRequest {
    /// Log entries or a heartbeat.
    Append(AppendEntriesRequest<Types>),
    /// Requests a vote. In a transfer, the previous leader has given up its lease for the candidate.
    Vote { request: VoteRequest<Types>, is_transfer: bool },
    /// Asks whether a vote would be granted.
    PreVote(VoteRequest<Types>),
    /// Asks the receiver to take over leadership.
    Transfer(TransferLeaderRequest<Types>),
}

const APPEND: u8 = 1;
const VOTE: u8 = 2;
const PRE_VOTE: u8 = 3;
const TRANSFER: u8 = 4;

/// Describes why a message is malformed.
type DecodeError = &'static str;

const TRUNCATED: DecodeError = "the Raft message is truncated";

fn put_vote(out: &mut BytesMut, vote: &Vote) {
    out.put_u64_le(vote.leader_id.term);
    out.put_u64_le(vote.leader_id.node_id);
    out.put_u8(u8::from(vote.committed));
}

fn put_log_id(out: &mut BytesMut, log_id: Option<&LogId>) {
    match log_id {
        None => out.put_u8(0),
        Some(log_id) => {
            out.put_u8(1);
            out.put_u64_le(log_id.leader_id.term);
            out.put_u64_le(log_id.leader_id.node_id);
            out.put_u64_le(log_id.index);
        }
    }
}

fn get_flag(bytes: &mut Bytes) -> Result<bool, DecodeError> {
    match bytes.try_get_u8() {
        Ok(0) => Ok(false),
        Ok(1) => Ok(true),
        Ok(_) => Err("invalid boolean value"),
        Err(_) => Err(TRUNCATED),
    }
}

fn get_u64(bytes: &mut Bytes) -> Result<u64, DecodeError> {
    bytes.try_get_u64_le().map_err(|_| TRUNCATED)
}

fn vote(bytes: &mut Bytes) -> Result<Vote, DecodeError> {
    let leader_id = LeaderId { term: get_u64(bytes)?, node_id: get_u64(bytes)? };
    Ok(Vote { leader_id, committed: get_flag(bytes)? })
}

fn log_id(bytes: &mut Bytes) -> Result<Option<LogId>, DecodeError> {
    if !get_flag(bytes)? {
        return Ok(None);
    }
    let leader_id = LeaderId { term: get_u64(bytes)?, node_id: get_u64(bytes)? };
    let index = get_u64(bytes)?;
    if index == u64::MAX {
        return Err("invalid log index");
    }
    Ok(Some(LogId::new(leader_id, index)))
}

impl RaftRequest {
    /// Encodes the request for a member of `group`.
    pub(crate) fn encode(&self, group: GroupId) -> Result<Bytes, String> {
        let mut out = BytesMut::with_capacity(128);
        out.put_u8(VERSION);
        let (kind, request, is_transfer) = match self {
            Self::Append(request) => {
                out.put_u8(APPEND);
                out.put_u64_le(group.0);
                put_append(&mut out, request)?;
                return Ok(out.freeze());
            }
            Self::Transfer(request) => {
                out.put_u8(TRANSFER);
                out.put_u64_le(group.0);
                put_vote(&mut out, request.from_leader());
                out.put_u64_le(*request.to_node_id());
                put_log_id(&mut out, request.last_log_id());
                return Ok(out.freeze());
            }
            Self::Vote { request, is_transfer } => (VOTE, request, *is_transfer),
            Self::PreVote(request) => (PRE_VOTE, request, false),
        };
        out.put_u8(kind);
        out.put_u64_le(group.0);
        put_vote(&mut out, &request.vote);
        put_log_id(&mut out, request.last_log_id.as_ref());
        out.put_u8(u8::from(is_transfer));
        Ok(out.freeze())
    }

    /// Decodes the output of [`Self::encode`].
    pub(crate) fn decode(mut bytes: Bytes) -> Result<(GroupId, Self), DecodeError> {
        let bytes = &mut bytes;
        if bytes.try_get_u8().map_err(|_| TRUNCATED)? != VERSION {
            return Err("unsupported Raft request version");
        }
        let kind = bytes.try_get_u8().map_err(|_| TRUNCATED)?;
        let group = GroupId(get_u64(bytes)?);
        let request = match kind {
            APPEND => Self::Append(get_append(bytes)?),
            VOTE | PRE_VOTE => {
                let request = VoteRequest::new(vote(bytes)?, log_id(bytes)?);
                let is_transfer = get_flag(bytes)?;
                if kind == VOTE {
                    Self::Vote { request, is_transfer }
                } else {
                    Self::PreVote(request)
                }
            }
            TRANSFER => {
                let (from, to) = (vote(bytes)?, get_u64(bytes)?);
                Self::Transfer(TransferLeaderRequest::new(from, to, log_id(bytes)?))
            }
            _ => return Err("unsupported Raft request type"),
        };
        if bytes.has_remaining() {
            return Err("the Raft request is too long");
        }
        Ok((group, request))
    }
}

/// The size of the length and index that precede an entry on the wire.
const ENTRY_HEADER_LEN: usize = 12;

fn put_append(out: &mut BytesMut, request: &AppendEntriesRequest<Types>) -> Result<(), String> {
    put_vote(out, &request.vote);
    put_log_id(out, request.prev_log_id.as_ref());
    put_log_id(out, request.leader_commit.as_ref());
    let sizes = request.entries.iter().map(|entry| codec::entry_size(entry) + ENTRY_HEADER_LEN);
    out.reserve(4 + sizes.sum::<usize>());
    out.put_u32_le(request.entries.len() as u32);
    for entry in &request.entries {
        let at = out.len();
        out.put_u32_le(0);
        out.put_u64_le(entry.index());
        codec::put_entry(entry, out).map_err(|error| error.to_string())?;
        let len = (out.len() - at - ENTRY_HEADER_LEN) as u32;
        if let Some(field) = out.get_mut(at..at + 4) {
            field.copy_from_slice(&len.to_le_bytes());
        }
    }
    match out.len() > MAX_MESSAGE_SIZE {
        true => Err(format!("entries of {} bytes are too large for one request", out.len())),
        false => Ok(()),
    }
}

fn get_append(bytes: &mut Bytes) -> Result<AppendEntriesRequest<Types>, DecodeError> {
    let (vote, prev_log_id, leader_commit) = (vote(bytes)?, log_id(bytes)?, log_id(bytes)?);
    let count = bytes.try_get_u32_le().map_err(|_| TRUNCATED)?;
    if count > MAX_ENTRIES || count as usize * ENTRY_HEADER_LEN > bytes.len() {
        return Err("too many entries");
    }
    let mut entries = Vec::with_capacity(count as usize);
    let first = prev_log_id.map_or(0, |log_id| log_id.index + 1);
    for expected in (first..).take(count as usize) {
        let len = bytes.try_get_u32_le().map_err(|_| TRUNCATED)? as usize;
        let index = get_u64(bytes)?;
        if len > bytes.len() {
            return Err(TRUNCATED);
        }
        if index != expected || index == u64::MAX {
            return Err("the entries are not consecutive");
        }
        entries.push(entry(index, &bytes.split_to(len))?);
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

fn entry(index: u64, bytes: &Bytes) -> Result<Entry, DecodeError> {
    codec::decode_entry(index, bytes).map_err(|_| "an entry cannot be read")
}

const SUCCESS: u8 = 0;
const CONFLICT: u8 = 2;
const HIGHER_VOTE: u8 = 3;

/// The range of an append request, which its response does not repeat.
#[derive(Clone, Copy)]
pub(crate) struct SentEntries {
    previous: Option<LogId>,
    last: Option<LogId>,
}

impl SentEntries {
    pub(crate) fn of(request: &AppendEntriesRequest<Types>) -> Self {
        Self { previous: request.prev_log_id, last: request.last_log_id() }
    }
}

/// Encodes the response to [`RaftRequest::Append`]. A conflict may be followed by samples of the
/// follower's log, ended by an absent one. Without them, the leader bisects its log.
pub(crate) fn encode_append_response(response: &AppendResult<Types>) -> Bytes {
    let mut out = BytesMut::with_capacity(32);
    match response {
        Ok(_) => out.put_u8(SUCCESS),
        Err(AppendError::Conflict { log_id: _, hint }) => {
            out.put_u8(CONFLICT);
            if let Some(hint) = hint {
                for sample in hint.log_ids.iter().map(Some).chain([None]) {
                    put_log_id(&mut out, sample);
                }
            }
        }
        Err(AppendError::HigherVote(vote)) => {
            out.put_u8(HIGHER_VOTE);
            put_vote(&mut out, vote);
        }
    }
    out.freeze()
}

pub(crate) fn decode_append_response(
    mut bytes: Bytes,
    sent: SentEntries,
) -> Result<AppendResult<Types>, DecodeError> {
    let bytes = &mut bytes;
    match bytes.try_get_u8().map_err(|_| TRUNCATED)? {
        SUCCESS => Ok(Ok(sent.last)),
        CONFLICT => {
            let log_id = sent.previous.ok_or("the start of the log cannot conflict")?;
            let hint = bytes.has_remaining().then(|| conflict_hint(bytes)).transpose()?;
            Ok(Err(AppendError::Conflict { log_id, hint }))
        }
        HIGHER_VOTE => Ok(Err(AppendError::HigherVote(vote(bytes)?))),
        _ => Err("unsupported Raft response type"),
    }
}

fn conflict_hint(bytes: &mut Bytes) -> Result<ConflictHint<Types>, DecodeError> {
    let samples = std::iter::from_fn(|| log_id(bytes).transpose());
    samples.collect::<Result<_, _>>().map(ConflictHint::new)
}

/// Encodes the response to [`RaftRequest::Vote`] or [`RaftRequest::PreVote`].
pub(crate) fn encode_vote_response(response: &VoteResponse<Types>) -> Bytes {
    let mut out = BytesMut::with_capacity(64);
    put_vote(&mut out, &response.vote);
    out.put_u8(u8::from(response.vote_granted));
    put_log_id(&mut out, response.last_log_id.as_ref());
    out.freeze()
}

pub(crate) fn decode_vote_response(mut bytes: Bytes) -> Result<VoteResponse<Types>, DecodeError> {
    let bytes = &mut bytes;
    let (vote, granted) = (vote(bytes)?, get_flag(bytes)?);
    Ok(VoteResponse::new(vote, log_id(bytes)?, granted))
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::raft::Proposal;

    fn at_index(index: u64) -> LogId {
        LogId::new(LeaderId { term: 2, node_id: 1 }, index)
    }

    fn sent() -> SentEntries {
        SentEntries { previous: Some(at_index(4)), last: Some(at_index(8)) }
    }

    fn sample_requests() -> Vec<RaftRequest> {
        let leader_id = LeaderId { term: 3, node_id: 1 };
        let vote = Vote { leader_id, committed: true };
        let at = |index| LogId::new(leader_id, index);
        let entries = (5..9)
            .map(|index| {
                let payload = match index {
                    5 => EntryPayload::Blank,
                    _ => EntryPayload::Normal(Proposal(vec![index as u8; index as usize].into())),
                };
                Entry { log_id: at(index), payload }
            })
            .collect();
        let (prev_log_id, leader_commit) = (Some(at(4)), Some(at(3)));
        vec![
            RaftRequest::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit }),
            RaftRequest::Append(AppendEntriesRequest {
                vote,
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: None,
            }),
            RaftRequest::Vote { request: VoteRequest::new(vote, Some(at(7))), is_transfer: true },
            RaftRequest::PreVote(VoteRequest::new(vote, None)),
            RaftRequest::Transfer(TransferLeaderRequest::new(vote, 2, Some(at(8)))),
        ]
    }

    #[test]
    fn requests_round_trip_and_truncated_ones_are_rejected() {
        for request in sample_requests() {
            let bytes = request.encode(GroupId(9)).unwrap();
            let (group, again) = RaftRequest::decode(bytes.clone()).unwrap();
            assert_eq!(group, GroupId(9));
            assert_eq!(again.encode(GroupId(9)).unwrap(), bytes, "{request:?}");
            for len in 0..bytes.len() {
                assert!(RaftRequest::decode(bytes.slice(..len)).is_err(), "{request:?} of {len}");
            }
        }
    }

    #[test]
    fn mutated_requests_are_rejected_or_encode_again() {
        let mut random = StdRng::seed_from_u64(5);
        let seeds: Vec<_> =
            sample_requests().iter().map(|q| q.encode(GroupId(9)).unwrap()).collect();
        let mut read = 0;
        for round in 0..20_000 {
            let mut bytes = seeds[round % seeds.len()].to_vec();
            for _ in 0..random.random_range(1..4) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..3) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, random.random()),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            let bytes = Bytes::from(bytes);
            let _ = decode_append_response(bytes.clone(), sent());
            let _ = decode_vote_response(bytes.clone());
            if let Ok((group, request)) = RaftRequest::decode(bytes.clone()) {
                read += 1;
                assert!(request.encode(group).is_ok(), "{request:?}");
            }
        }
        assert!(read > 500, "{read}");
    }

    #[test]
    fn responses_round_trip() {
        let vote = Vote { leader_id: LeaderId { term: 3, node_id: 1 }, committed: false };
        let at = Some(at_index(4));
        let conflict = |samples: Option<Vec<LogId>>| {
            Err(AppendError::Conflict { log_id: at_index(4), hint: samples.map(ConflictHint::new) })
        };
        // The previous release reads only the first byte of a success or a conflict.
        for (kind, response) in [
            (0, Ok(Some(at_index(8)))),
            (2, conflict(None)),
            (2, conflict(Some(Vec::new()))),
            (2, conflict(Some(vec![at_index(1), at_index(3)]))),
            (3, Err(AppendError::HigherVote(vote))),
        ] {
            let bytes = encode_append_response(&response);
            assert_eq!(bytes[0], kind);
            assert_eq!(decode_append_response(bytes, sent()).unwrap(), response);
        }
        for granted in [true, false] {
            let response = VoteResponse::new(vote, at, granted);
            assert_eq!(decode_vote_response(encode_vote_response(&response)).unwrap(), response);
        }
    }
}
