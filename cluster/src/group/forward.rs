//! Forwards proposals and read barriers to a leader on another node.
//!
//! A request consists of the version (1 byte), kind (1), group (8) and, for a proposal, the
//! command. A response consists of the kind (1) and its fields. All numbers are little-endian.

use std::{pin::pin, sync::atomic::Ordering, time::Duration};

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::future::{Either, select};

use super::{Group, ProposeError, WeakGroupRegistry};
use crate::{
    GroupId, NodeId,
    env::BoxFuture,
    network::{LinkError, RequestHandler, Service},
};

/// The version of the request and response format.
const VERSION: u8 = 1;
const SUBMIT: u8 = 1;
const READ_INDEX: u8 = 2;
/// Asks whether the node would accept leadership.
const TAKE_OVER: u8 = 3;
/// Tells a member that it has lost acknowledged entries.
const REVERTED: u8 = 4;
const HEADER_LEN: usize = 10;

const DONE: u8 = 0;
const NOT_LEADER: u8 = 1;
const UNAVAILABLE: u8 = 2;
const STORAGE: u8 = 3;
const TOO_LARGE: u8 = 4;
const STOPPING: u8 = 5;

/// The total time for retries while looking for a responsive leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a command is retried while no leader accepts it.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of one request. It exceeds the leader's own timeout for a proposal.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(12);
/// The delay before a retry, unless the group's state changes first.
const RETRY_DELAY: Duration = Duration::from_millis(20);

fn encode_request(kind: u8, group: GroupId, command: &Bytes) -> Bytes {
    let mut bytes = BytesMut::with_capacity(HEADER_LEN + command.len());
    bytes.put_u8(VERSION);
    bytes.put_u8(kind);
    bytes.put_u64_le(group.0);
    bytes.put_slice(command);
    bytes.freeze()
}

/// Returns the kind, group and command of a request.
fn decode_request(bytes: &Bytes) -> Result<(u8, GroupId, Bytes), String> {
    let (Some([version, kind]), Some(group)) = (
        bytes.first_chunk::<2>(),
        bytes.get(2..HEADER_LEN).and_then(|b| <[u8; 8]>::try_from(b).ok()),
    ) else {
        return Err("the request is truncated".into());
    };
    if *version != VERSION {
        return Err(format!("unsupported request version {version}"));
    }
    Ok((*kind, GroupId(u64::from_le_bytes(group)), bytes.slice(HEADER_LEN..)))
}

fn encode_response(outcome: Result<(u64, Bytes), ProposeError>) -> Bytes {
    let mut bytes = BytesMut::new();
    match outcome {
        Ok((index, data)) => {
            bytes.reserve(9 + data.len());
            bytes.put_u8(DONE);
            bytes.put_u64_le(index);
            bytes.put_slice(&data);
        }
        Err(ProposeError::NotLeader { leader }) => {
            bytes.put_u8(NOT_LEADER);
            if let Some(leader) = leader {
                bytes.put_u64_le(leader.0);
            }
        }
        Err(ProposeError::Unavailable) => bytes.put_u8(UNAVAILABLE),
        Err(ProposeError::Storage(reason)) => {
            bytes.put_u8(STORAGE);
            bytes.put_slice(reason.as_bytes());
        }
        // The format has no separate code for a full disk.
        Err(ProposeError::DiskFull) => {
            bytes.put_u8(STORAGE);
            bytes.put_slice(super::DISK_FULL.as_bytes());
        }
        Err(ProposeError::TooLarge(size)) => {
            bytes.put_u8(TOO_LARGE);
            bytes.put_u64_le(size as u64);
        }
        Err(ProposeError::Stopping) => bytes.put_u8(STOPPING),
    }
    bytes.freeze()
}

/// Decodes the output of [`encode_response`]. Anything else counts as
/// [`ProposeError::Unavailable`].
fn decode_response(bytes: &Bytes) -> Result<(u64, Bytes), ProposeError> {
    let number = bytes.get(1..9).and_then(|b| <[u8; 8]>::try_from(b).ok()).map(u64::from_le_bytes);
    match (bytes.first(), number) {
        (Some(&DONE), Some(index)) => Ok((index, bytes.slice(9..))),
        (Some(&NOT_LEADER), leader) => Err(ProposeError::NotLeader { leader: leader.map(NodeId) }),
        (Some(&STORAGE), _) => {
            let reason = bytes.get(1..).unwrap_or_default();
            Err(ProposeError::Storage(String::from_utf8_lossy(reason).into_owned()))
        }
        (Some(&TOO_LARGE), Some(size)) => Err(ProposeError::TooLarge(size as usize)),
        // This includes a remote node that is stopping. `Stopping` would refer to this node and end
        // the retries, although another member will become leader.
        _ => Err(ProposeError::Unavailable),
    }
}

/// Handles requests that other nodes forward.
pub(crate) struct GroupService(pub WeakGroupRegistry);

impl RequestHandler for GroupService {
    fn handle(&self, _: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let groups = self.0.clone();
        Box::pin(async move {
            let (kind, id, command) = decode_request(&request)?;
            drop(request);
            let group = groups.get(id)?;
            match kind {
                SUBMIT => Ok(encode_response(group.propose_with_index(command).await)),
                READ_INDEX => {
                    let index = match group.lease_read_index() {
                        Some(index) => Ok(index),
                        None => group.read_index().await,
                    };
                    Ok(encode_response(index.map(|index| (index, Bytes::new()))))
                }
                TAKE_OVER if group.inner.leaving.load(Ordering::SeqCst) || group.is_reverted() => {
                    Ok(encode_response(Err(ProposeError::Stopping)))
                }
                TAKE_OVER => Ok(encode_response(Ok((0, Bytes::new())))),
                REVERTED => {
                    group.confirm_revert();
                    Ok(Bytes::new())
                }
                kind => Err(format!("unsupported request type {kind}")),
            }
        })
    }
}

/// Returns whether `node` responds and would accept leadership.
pub(super) async fn accepts_leadership(group: &Group, node: NodeId) -> bool {
    let timeout = group.inner.timing.read().lease();
    let payload = encode_request(TAKE_OVER, group.inner.spec.id, &Bytes::new());
    let response = group.inner.network.request(node, Service::GROUP, payload, timeout).await;
    response.is_ok_and(|response| decode_response(&response).is_ok())
}

/// Tells `node` in the background that it has lost acknowledged entries. Its refill does not depend
/// on this request.
pub(super) fn report_revert(group: &Group, node: NodeId) {
    let inner = &group.inner;
    let payload = encode_request(REVERTED, inner.spec.id, &Bytes::new());
    let request = inner.network.request(node, Service::GROUP, payload, REQUEST_TIMEOUT);
    inner.env.spawner.spawn("group-revert", Box::pin(async move { drop(request.await) }));
}

/// See [`Group::submit`].
pub(super) async fn submit(group: &Group, command: Bytes) -> Result<Bytes, ProposeError> {
    if command.len() > Group::MAX_COMMAND {
        return Err(ProposeError::TooLarge(command.len()));
    }
    let (index, response) = call_leader(group, SUBMIT, command).await?;
    group.wait_applied(index).await?;
    Ok(response)
}

/// Asks the leader for the index that must be applied before a read.
pub(super) async fn read_index(group: &Group) -> Result<u64, ProposeError> {
    call_leader(group, READ_INDEX, Bytes::new()).await.map(|(index, _)| index)
}

/// Sends a request to the current leader, and retries until it succeeds, fails permanently or times
/// out.
async fn call_leader(
    group: &Group,
    kind: u8,
    command: Bytes,
) -> Result<(u64, Bytes), ProposeError> {
    let clock = &group.inner.env.clock;
    let start = clock.monotonic();
    let mut hint = None;
    let mut is_in_doubt = false;
    loop {
        let target =
            hint.take().or_else(|| group.leader()).filter(|node| *node != group.inner.node);
        let outcome = match target {
            Some(leader) => forward_request(group, leader, kind, &command).await,
            None if kind == SUBMIT => group.propose_with_index(command.clone()).await,
            None => group.read_index().await.map(|index| (index, Bytes::new())),
        };
        let error = match outcome {
            Ok(response) => return Ok(response),
            Err(error @ (ProposeError::TooLarge(_) | ProposeError::Stopping)) => return Err(error),
            // A disk failure on this node is returned at once. After a disk failure on a remote
            // leader the request is retried, because another leader will be elected.
            Err(error @ (ProposeError::Storage(_) | ProposeError::DiskFull))
                if target.is_none() =>
            {
                return Err(error);
            }
            Err(error) => error,
        };
        let is_rejection = matches!(error, ProposeError::NotLeader { .. });
        is_in_doubt |= !is_rejection;
        let timeout =
            if kind == SUBMIT && !is_in_doubt { REJECTION_TIMEOUT } else { RETRY_TIMEOUT };
        if clock.monotonic() >= start + timeout {
            // A rejection must not hide that an earlier attempt may have taken effect.
            return Err(if is_rejection && is_in_doubt {
                ProposeError::Unavailable
            } else {
                error
            });
        }
        if let ProposeError::NotLeader { leader: Some(leader) } = error
            && Some(leader) != target
        {
            hint = Some(leader);
        }
        if group.inner.proposal_permits.is_closed() {
            return Err(ProposeError::Stopping);
        }
        // Wake up early if a new leader becomes known.
        let mut state = group.watch();
        state.mark_unchanged();
        select(pin!(state.changed()), clock.sleep(RETRY_DELAY)).await;
    }
}

async fn forward_request(
    group: &Group,
    leader: NodeId,
    kind: u8,
    command: &Bytes,
) -> Result<(u64, Bytes), ProposeError> {
    let request = encode_request(kind, group.inner.spec.id, command);
    let pending = group.inner.network.request(leader, Service::GROUP, request, REQUEST_TIMEOUT);
    let response = match select(pending, pin!(wait_for_new_leader(group))).await {
        Either::Left((response, _)) => response,
        // The target has lost leadership, so its response may never arrive.
        Either::Right(((), _)) => return Err(ProposeError::Unavailable),
    };
    match response {
        Ok(response) => decode_response(&response),
        // The request was not delivered, or the group does not run on that node.
        Err(LinkError::Unreachable(..) | LinkError::Refused(..)) => {
            Err(ProposeError::NotLeader { leader: None })
        }
        Err(LinkError::Lost(..)) => Err(ProposeError::Unavailable),
    }
}

/// Waits until a leader of a later term is known.
async fn wait_for_new_leader(group: &Group) {
    let mut state = group.watch();
    let before = state.borrow().term;
    if state.wait_for(|now| now.term > before && now.leader.is_some()).await.is_err() {
        std::future::pending::<()>().await;
    }
}
