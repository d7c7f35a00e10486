//! Tests of multi-member groups in one process.
//!
//! A leader loses its lease if the machine stalls for a third of a second. Tests that depend on a
//! stable leader therefore run on a paused clock, and the others run on real threads.

use std::{collections::BTreeSet, path::Path, time::Duration};

use bytes::Bytes;
use openraft::{raft::VoteRequest, vote::leader_id_adv::LeaderId};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::Instant,
};

use crate::{
    Environment, ForceError, Group, GroupId, GroupSpec, MembershipError, Node, NodeId, NodeOptions,
    ProposeError,
    common::{Ledger, ledger_path, with_request_id},
    log::LogOptions,
    network::{LinkError, Service},
    raft::{LogId, Vote, election_timing::RaftTiming, wire::RaftRequest},
};

mod local;

mod disk;
mod divergence;
mod lease;
mod skip;
mod snapshots;
mod synchronous;

use local::{Failure, Switch};

const GROUP: GroupId = GroupId(3);
const TEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The one-way latency on a paused clock, where a request would otherwise take no time at all.
const MIN_LATENCY: Duration = Duration::from_millis(1);

/// Returns whether the test runs on a paused clock, as every single-threaded test here does.
fn is_paused() -> bool {
    Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread
}

/// A node and its member of the test group.
struct Member {
    node: Node,
    group: Group,
    dir: tempfile::TempDir,
}

impl Member {
    async fn start(switch: &Switch, id: u64) -> Self {
        Self::start_in(switch, id, tempfile::tempdir().unwrap()).await
    }

    async fn start_in(switch: &Switch, id: u64, dir: tempfile::TempDir) -> Self {
        Self::start_with(switch, id, dir, LogOptions::default()).await
    }

    async fn start_with(switch: &Switch, id: u64, dir: tempfile::TempDir, log: LogOptions) -> Self {
        let (path, network) = (dir.path().join("log"), switch.port(id));
        let options = NodeOptions { id: NodeId(id), log: path, network, level: crate::LEVEL };
        let env = if is_paused() { crate::sim::paused_environment() } else { Environment::real() };
        let node = Node::open_with(env, options, log).await.unwrap();
        let group = start_group(&node, dir.path(), id == 1).await;
        Self { node, group, dir }
    }

    /// Returns the contents of the ledger, or nothing if it cannot be read at the moment.
    fn content(&self) -> Vec<Vec<u8>> {
        let path = ledger_path(self.dir.path(), GROUP.0);
        let flags = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
        let read = || {
            let ledger = rusqlite::Connection::open_with_flags(path, flags)?;
            let mut rows = ledger.prepare("SELECT data FROM entry ORDER BY position")?;
            rows.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<_>>()
        };
        read().unwrap_or_default()
    }
}

async fn start_group(node: &Node, dir: &Path, bootstrap: bool) -> Group {
    let spec = GroupSpec { id: GROUP, name: "three".into(), bootstrap };
    let ledger = Ledger::open(&ledger_path(dir, GROUP.0));
    node.start_group(spec, Box::new(ledger)).await.unwrap()
}

/// Starts nodes 1 to `count` as voters, with node 1 as the leader.
async fn start_voters(count: u64) -> (Switch, Vec<Member>) {
    let switch = Switch::default();
    if is_paused() {
        switch.delay(MIN_LATENCY);
    }
    let mut members = Vec::new();
    for id in 1..=count {
        members.push(Member::start(&switch, id).await);
    }
    let leader = &members[0].group;
    for id in 2..=count {
        leader.add_learner(NodeId(id)).await.unwrap();
    }
    leader.set_voters((1..=count).map(NodeId).collect()).await.unwrap();
    let knows_leader = |member: &Member| member.group.watch().borrow().leader.is_some();
    wait_until("all know the leader", async || members.iter().all(knows_leader)).await;
    (switch, members)
}

async fn wait_until(what: &str, mut reached: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + TEST_TIMEOUT;
    while !reached().await {
        assert!(Instant::now() < end, "not reached: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn command(word: &'static str) -> Bytes {
    with_request_id(word.as_bytes())
}

/// Waits for a leader and returns it.
async fn leader(members: &[Member]) -> &Member {
    let end = Instant::now() + TEST_TIMEOUT;
    loop {
        if let Some(member) = members.iter().find(|member| member.group.leads()) {
            return member;
        }
        assert!(Instant::now() < end, "nobody leads");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn accepted_commands_replicate_to_all_members() {
    let (_switch, members) = start_voters(3).await;
    assert!(members[0].group.leads() && !members[1].group.leads());
    members[0].group.propose(command("one")).await.unwrap();
    let refused = members[1].group.propose(command("two")).await;
    assert_eq!(refused, Err(ProposeError::NotLeader { leader: Some(NodeId(1)) }));
    // A follower forwards the command, and has applied it when it responds.
    let response = members[1].group.submit(command("two")).await.unwrap();
    assert_eq!(response[..], 2u64.to_le_bytes());
    assert_eq!(members[1].content(), [b"one", b"two"]);
    // A read barrier on a follower waits for commands that other members accepted.
    members[0].group.propose(command("six")).await.unwrap();
    members[2].group.read_barrier().await.unwrap();
    assert_eq!(members[2].content(), [b"one", b"two", b"six"]);
    let status = members[0].group.status();
    assert_eq!(status.members.len(), 3);
    assert!(status.quorum && status.members.iter().all(|member| member.voter));
    assert!(members[2].group.status().quorum);
}

#[tokio::test(start_paused = true)]
async fn command_whose_response_was_lost_is_not_reported_as_rejected() {
    let (switch, members) = start_voters(3).await;
    switch.cut(1, 2, true);
    let disconnect = async {
        wait_until("the leader has applied it", async || members[0].content().len() == 1).await;
        switch.fail(2, Some(Failure::Refuses));
    };
    let (outcome, ()) = tokio::join!(members[1].group.submit(command("one")), disconnect);
    assert_eq!(outcome, Err(ProposeError::Unavailable));
    let outcome = members[1].group.submit(command("two")).await;
    assert!(matches!(outcome, Err(ProposeError::NotLeader { .. })), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn read_barrier_with_valid_lease_sends_no_requests() {
    let (switch, members) = start_voters(3).await;
    let leader = leader(&members).await;
    leader.group.propose(command("one")).await.unwrap();
    let before = switch.asked(Service::RAFT);
    for _ in 0..1000 {
        leader.group.read_barrier().await.unwrap();
    }
    assert!(switch.asked(Service::RAFT) - before < 100, "it asked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_loses_no_acknowledged_command() {
    for failure in [Failure::Refuses, Failure::Silent] {
        let (switch, members) = start_voters(3).await;
        members[0].group.submit(command("one")).await.unwrap();
        let start = Instant::now();
        switch.fail(1, Some(failure));
        members[1].group.submit(command("two")).await.unwrap();
        println!("{failure:?}: written again after {:?}", start.elapsed());
        // The old leader stops serving reads by the time the new one takes over.
        assert!(!members[0].group.leads());
        let alone = members[0].group.read_barrier();
        let read = tokio::time::timeout(Duration::from_millis(500), alone).await;
        assert!(!matches!(read, Ok(Ok(()))), "a stale read");
        switch.fail(1, None);
        wait_until("the old leader follows", async || {
            members[0].group.read_barrier().await.is_ok()
        })
        .await;
        assert_eq!(members[0].content(), [b"one", b"two"]);
    }
}

#[tokio::test(start_paused = true)]
async fn former_leader_is_not_stale_while_it_catches_up() {
    let (switch, members) = start_voters(3).await;
    switch.fail(1, Some(Failure::Silent));
    leader(&members[1..]).await.group.propose(command("one")).await.unwrap();
    switch.fail(1, None);
    let deadline = Instant::now() + TEST_TIMEOUT;
    while members[0].content() != [b"one"] {
        assert!(!members[0].group.is_stale() && Instant::now() < deadline);
        tokio::time::sleep(MIN_LATENCY).await;
    }
}

#[tokio::test(start_paused = true)]
async fn leadership_transfers_on_request() {
    let (_switch, members) = start_voters(3).await;
    members[0].group.submit(command("x")).await.unwrap();
    for to in [2, 3, 1, 2, 3, 1] {
        let from = leader(&members).await;
        let start = Instant::now();
        from.group.transfer_leadership(NodeId(to)).await.unwrap();
        assert!(!from.group.leads());
        members[0].group.submit(command("x")).await.unwrap();
        println!("transferred and written after {:?}", start.elapsed());
        wait_until("it leads", async || members[to as usize - 1].group.leads()).await;
    }
    let from = leader(&members).await;
    assert_eq!(
        from.group.transfer_leadership(NodeId(9)).await,
        Err(MembershipError::NotVoter(NodeId(9)))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_transfers_leadership_before_shutdown() {
    let (switch, members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    let stopping = members[0].node.clone();
    let start = Instant::now();
    let stopped = tokio::spawn(async move { stopping.shutdown().await });
    wait_until("another leads", async || members[1..].iter().any(|member| member.group.leads()))
        .await;
    println!("another leads after {:?}", start.elapsed());
    members[1].group.submit(command("two")).await.unwrap();
    stopped.await.unwrap().unwrap();
    switch.forget(1);
    members[2].group.read_barrier().await.unwrap();
    assert_eq!(members[2].content(), [b"one", b"two"]);
}

#[tokio::test(start_paused = true)]
async fn transfer_to_stopping_member_fails_without_blocking_writes() {
    let (_switch, members) = start_voters(3).await;
    let [first, second, _] = members.as_slice() else { panic!() };
    first.group.transfer_leadership(NodeId(2)).await.unwrap();
    first.group.inner.leaving.store(true, std::sync::atomic::Ordering::SeqCst);
    wait_until("the second knows its voters", async || second.group.leads()).await;
    // This mimics returning leadership to a store's home node.
    let refused = second.group.transfer_leadership(NodeId(1)).await;
    assert_eq!(refused, Err(MembershipError::TransferFailed(NodeId(1))));
    assert!(second.group.leads(), "it goes on as if nobody had asked");
    second.group.propose(command("still")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn learners_are_promoted_and_members_are_removed() {
    let (switch, members) = start_voters(3).await;
    let fourth = Member::start(&switch, 4).await;
    let lead = leader(&members).await;
    lead.group.add_learner(NodeId(4)).await.unwrap();
    lead.group.add_learner(NodeId(4)).await.unwrap();
    assert!(lead.group.members().learners.contains(&NodeId(4)));
    assert_eq!(
        lead.group.set_voters(BTreeSet::from([NodeId(9)])).await,
        Err(MembershipError::NotMember(NodeId(9)))
    );
    lead.group.propose(command("one")).await.unwrap();
    fourth.group.read_barrier().await.unwrap();
    assert_eq!(fourth.content(), [b"one"]);
    lead.group.set_voters([1, 2, 4].map(NodeId).into()).await.unwrap();
    assert_eq!(lead.group.members().learners, BTreeSet::from([NodeId(3)]));
    lead.group.remove_member(NodeId(3)).await.unwrap();
    assert!(!lead.group.members().contains(NodeId(3)));
    // A leader that removes itself transfers leadership and names the new leader.
    let outcome = lead.group.remove_member(NodeId(1)).await;
    let Err(MembershipError::NotLeader { leader: Some(next) }) = outcome else {
        panic!("{outcome:?}")
    };
    let all = [&members[0], &members[1], &members[2], &fourth];
    let next = all[next.0 as usize - 1];
    wait_until("the next one removes it", async || {
        next.group.remove_member(NodeId(1)).await.is_ok()
    })
    .await;
    let members = next.group.members();
    assert_eq!(members.voters, BTreeSet::from([NodeId(2), NodeId(4)]));
    assert!(members.learners.is_empty());
    next.group.propose(command("two")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_joint_consensus_is_completed() {
    let (switch, members) = start_voters(1).await;
    let others = [Member::start(&switch, 2).await, Member::start(&switch, 3).await];
    let lead = &members[0].group;
    for node in [2, 3] {
        lead.add_learner(NodeId(node)).await.unwrap();
    }
    let cut_links =
        |cut| [(1, 2), (2, 1), (1, 3), (3, 1)].map(|(from, to)| switch.cut(from, to, cut));
    cut_links(true);
    // One further voter needs no joint consensus, because the old and new quorums intersect.
    let all = BTreeSet::from([1, 2, 3].map(NodeId));
    assert_eq!(lead.set_voters(all.clone()).await, Err(MembershipError::Unavailable));
    assert!(lead.joint_change().is_some(), "{:?}", lead.members());
    cut_links(false);
    wait_until("the old voters count no more", async || {
        [lead, &others[0].group, &others[1].group]
            .iter()
            .all(|group| group.joint_change().is_none() && group.members().voters == all)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sole_voter_is_replaced_by_learner() {
    let (switch, members) = start_voters(1).await;
    let second = Member::start(&switch, 2).await;
    members[0].group.propose(command("before")).await.unwrap();
    members[0].group.add_learner(NodeId(2)).await.unwrap();
    let wanted = std::collections::BTreeSet::from([NodeId(2)]);
    wait_until("node 2 votes alone", async || {
        for group in [&members[0].group, &second.group] {
            let _ = group.set_voters(wanted.clone()).await;
        }
        second.group.leads() && second.group.members().voters == wanted
    })
    .await;
    second.group.remove_member(NodeId(1)).await.unwrap();
    second.group.propose(command("after")).await.unwrap();
    wait_until("node 2 has everything", async || second.content().len() == 2).await;
}

#[tokio::test(start_paused = true)]
async fn transfer_overrides_only_the_lease_of_the_preceding_term() {
    let (_switch, members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    let term = members[0].group.status().term;
    let last = Some(LogId::new(LeaderId { term, node_id: 1 }, 1_000));
    for (term, is_transfer, is_granted) in
        [(term, true, false), (term + 1, false, false), (term + 1, true, true)]
    {
        let vote = Vote { leader_id: LeaderId { term, node_id: 3 }, committed: false };
        let request = RaftRequest::Vote { request: VoteRequest::new(vote, last), is_transfer };
        let bytes = request.encode(GROUP).unwrap();
        let network = &members[2].group.inner.network;
        let response =
            network.request(NodeId(2), Service::RAFT, bytes, TEST_TIMEOUT).await.unwrap();
        let response = crate::raft::wire::decode_vote_response(response).unwrap();
        assert_eq!(response.vote_granted, is_granted, "term {term}, transfer: {is_transfer}");
    }
}

#[tokio::test(start_paused = true)]
async fn non_member_is_refused_and_cannot_raise_term() {
    let (switch, members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    let term = members[0].group.status().term;
    let non_member = switch.port(7);
    let vote = |node_id| Vote { leader_id: LeaderId { term: 99, node_id }, committed: false };
    let old = Some(LogId::new(LeaderId { term: 1, node_id: 1 }, 1));
    let ask = |node, is_transfer| RaftRequest::Vote {
        request: VoteRequest::new(vote(node), old),
        is_transfer,
    };
    let requests = [
        (ask(7, false), "is not a voter"),
        (RaftRequest::PreVote(VoteRequest::new(vote(7), old)), "is not a voter"),
        (ask(7, true), "is not a voter"),
        (ask(2, false), "in the name of node 2"),
    ];
    for (request, reason) in requests {
        let bytes = request.encode(GROUP).unwrap();
        let response =
            non_member.request(NodeId(2), Service::RAFT, bytes.clone(), TEST_TIMEOUT).await;
        assert!(
            matches!(&response, Err(LinkError::Refused(_, text)) if text.contains(reason)),
            "{response:?}"
        );
        let other = RaftRequest::decode(bytes).unwrap().1.encode(GroupId(55)).unwrap();
        let response = non_member.request(NodeId(2), Service::RAFT, other, TEST_TIMEOUT).await;
        assert!(
            matches!(&response, Err(LinkError::Refused(_, text)) if text.contains("is not running")),
            "{response:?}"
        );
    }
    members[0].group.propose(command("two")).await.unwrap();
    assert_eq!(members[0].group.status().term, term);
    assert!(members[0].group.leads());
}

#[tokio::test(start_paused = true)]
async fn partitioned_member_rejoins_without_new_term() {
    let (switch, members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    let term = members[0].group.status().term;
    switch.fail(3, Some(Failure::Silent));
    // The outage lasts longer than several election timeouts.
    for _ in 0..20 {
        members[0].group.propose(command("x")).await.unwrap();
        tokio::time::sleep(Duration::from_millis(80)).await;
    }
    switch.fail(3, None);
    wait_until("it has caught up", async || members[2].content().len() == 21).await;
    assert_eq!(members[0].group.status().term, term);
    assert!(members[0].group.leads());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forget_group_erases_log_permanently() {
    let (switch, mut members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    let third = members.remove(2);
    third.node.forget_group(GROUP).await.unwrap();
    assert!(third.node.group(GROUP).is_none());
    std::fs::remove_file(ledger_path(third.dir.path(), GROUP.0)).unwrap();
    third.node.shutdown().await.unwrap();
    drop(third.group);
    let (dir, node) = (third.dir, third.node);
    drop(node);
    members[0].group.remove_member(NodeId(3)).await.unwrap();
    // The node starts as if new: leftover log entries would not match an empty state machine.
    let third = Member::start_in(&switch, 3, dir).await;
    assert_eq!(third.group.status().term, 0);
    members[0].group.add_learner(NodeId(3)).await.unwrap();
    wait_until("it has everything", async || third.content().len() == 1).await;
}

const BLOCK: usize = 100 << 10;

/// Uses `submit`, because a leader restarts Raft to purge entries that an absent member has not received.
async fn submit_blocks(group: &Group, count: u8) {
    for number in 0..count {
        group.submit(with_request_id(&vec![number; BLOCK])).await.unwrap();
    }
}

/// Starts a sole leader whose log has been purged after `count` blocks.
async fn leader_with_purged_log(switch: &Switch, count: u8) -> Member {
    let member = Member::start(switch, 1).await;
    submit_blocks(&member.group, count).await;
    member.group.checkpoint().await.unwrap();
    member
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_node_receives_snapshot_and_later_entries() {
    let switch = Switch::default();
    let first = leader_with_purged_log(&switch, 20).await;
    let second = Member::start(&switch, 2).await;
    first.group.add_learner(NodeId(2)).await.unwrap();
    first.group.propose(command("after")).await.unwrap();
    wait_until("all is there", async || second.content().len() == 21).await;
    assert_eq!(first.content(), second.content());
    wait_until("nothing is under way", async || {
        first.group.status().snapshots.is_empty() && second.group.status().snapshots.is_empty()
    })
    .await;
    first.group.set_voters([1, 2].map(NodeId).into()).await.unwrap();
    second.group.submit(command("voter")).await.unwrap();
    // The node restarts from the installed snapshot.
    second.node.shutdown().await.unwrap();
    let dir = second.dir;
    drop((second.group, second.node));
    let second = Member::start_in(&switch, 2, dir).await;
    wait_until("it is current", async || second.group.read_barrier().await.is_ok()).await;
    assert_eq!(second.content().len(), 22);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_snapshot_transfer_resumes() {
    let switch = Switch::default();
    let first = leader_with_purged_log(&switch, 40).await;
    first.node.set_copy_rate(8 << 20);
    let mut second = Member::start(&switch, 2).await;
    first.group.add_learner(NodeId(2)).await.unwrap();
    let sent_tenths = |part: u64| {
        let group = &first.group;
        async move || {
            let transfers = group.status().snapshots;
            transfers.iter().any(|copy| copy.sending && copy.done * 10 > copy.total * part)
        }
    };
    wait_until("a third has been sent", sent_tenths(3)).await;
    switch.fail(2, Some(Failure::Refuses));
    tokio::time::sleep(Duration::from_millis(50)).await;
    switch.fail(2, None);
    wait_until("half has been sent", sent_tenths(5)).await;
    // The receiving node also restarts during the transfer.
    second.node.shutdown().await.unwrap();
    let dir = second.dir;
    drop((second.group, second.node));
    second = Member::start_in(&switch, 2, dir).await;
    wait_until("all is there", async || second.content().len() == 40).await;
    assert_eq!(first.content(), second.content());
    let parts = 40 * BLOCK as u64 / (64 << 10);
    let requests = switch.asked(Service::SNAPSHOT);
    assert!(requests < parts * 3 / 2, "{requests} questions for {parts} parts");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cached_snapshot_is_not_mistaken_for_newer_checkpoint() {
    let switch = Switch::default();
    let first = leader_with_purged_log(&switch, 20).await;
    let second = Member::start(&switch, 2).await;
    first.group.add_learner(NodeId(2)).await.unwrap();
    wait_until("the copy is there", async || second.content().len() == 20).await;
    submit_blocks(&first.group, 3).await;
    first.group.checkpoint().await.unwrap();
    // The third node receives the snapshot built for the second, and the later entries from the
    // log.
    let third = Member::start(&switch, 3).await;
    first.group.add_learner(NodeId(3)).await.unwrap();
    first.group.propose(command("after")).await.unwrap();
    wait_until("all is there", async || third.content().len() == 24).await;
    assert_eq!(first.content(), third.content());
    assert_eq!(first.group.status().failed, None);
}

#[tokio::test(start_paused = true)]
async fn log_keeps_recent_entries_when_it_has_too_many_segments() {
    let (switch, members) = start_voters(1).await;
    let small = LogOptions { segment_size: 1 << 20, min_free: 0, cache_size: 1 << 20 };
    let second = Member::start_with(&switch, 2, tempfile::tempdir().unwrap(), small).await;
    members[0].group.add_learner(NodeId(2)).await.unwrap();
    // A segment holds ten blocks, so this fills six segments and half of the seventh.
    submit_blocks(&members[0].group, 65).await;
    second.group.read_barrier().await.unwrap();

    let log = || second.group.inner.engine.state(GROUP);
    wait_until("the log is purged", async || log().first > 10).await;
    assert_eq!(log().next - log().first, 25);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn absent_member_does_not_block_log_purge() {
    let (switch, dir) = (Switch::default(), tempfile::tempdir().unwrap());
    let small = LogOptions { segment_size: 1 << 20, min_free: 0, cache_size: 1 << 20 };
    let first = Member::start_with(&switch, 1, dir, small).await;
    let second = Member::start(&switch, 2).await;
    first.group.add_learner(NodeId(2)).await.unwrap();
    submit_blocks(&first.group, 1).await;
    second.group.read_barrier().await.unwrap();
    switch.fail(2, Some(Failure::Refuses));
    submit_blocks(&first.group, 120).await;
    // The log may keep six segments of ten blocks. How much less it keeps depends on when it was last purged.
    let retained = || {
        let first_index = first.group.inner.engine.state(GROUP).first;
        first.group.status().applied.saturating_sub(first_index)
    };
    wait_until("the log is purged", async || retained() < 70).await;
    wait_until("it leads on", async || first.group.leads()).await;
    switch.fail(2, None);
    wait_until("all is there", async || second.content().len() == 121).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forced_survivor_continues_alone_and_reports_possible_loss() {
    let (switch, mut members) = start_voters(2).await;
    let third = Member::start(&switch, 3).await;
    members[0].group.add_learner(NodeId(3)).await.unwrap();
    members[0].group.submit(command("one")).await.unwrap();
    third.group.read_barrier().await.unwrap();
    let refused = third.node.force_members(GROUP).await;
    assert!(matches!(refused, Err(ForceError::HasLeader(NodeId(1)))), "{refused:?}");
    for id in [1, 2] {
        switch.fail(id, Some(Failure::Refuses));
    }
    members.clear();
    wait_until("it knows", async || third.node.preview_force(GROUP).await.is_ok()).await;
    let forced = third.node.force_members(GROUP).await.unwrap();
    assert_eq!(forced.others, BTreeSet::from([NodeId(1), NodeId(2)]));
    assert!(forced.last_contact.is_some() && forced.last_index >= forced.committed);
    let group = start_group(&third.node, third.dir.path(), false).await;
    wait_until("it leads", async || group.leads()).await;
    assert_eq!(group.members().voters, BTreeSet::from([NodeId(3)]));
    group.propose(command("two")).await.unwrap();
    assert_eq!(third.content(), [b"one", b"two"]);
    let nothing = third.node.force_members(GroupId(77)).await;
    assert!(matches!(nothing, Err(ForceError::NoLog(_))), "{nothing:?}");
}

#[tokio::test(start_paused = true)]
async fn timings_adapt_to_round_trip_and_distant_group_is_stable() {
    let (switch, members) = start_voters(3).await;
    members[0].group.submit(command("one")).await.unwrap();
    let class = |milliseconds| RaftTiming::for_round_trip(Duration::from_millis(milliseconds));
    let all = |timing| {
        let groups: Vec<_> = members.iter().map(|member| &member.group).collect();
        async move || groups.iter().all(|group| *group.inner.timing.read() == timing)
    };
    assert!(all(class(1))().await);
    switch.delay(Duration::from_millis(75));
    wait_until("all are slower", all(class(150))).await;
    members[1].group.submit(command("two")).await.unwrap();
    let lead = leader(&members).await;
    let term = lead.group.status().term;
    for _ in 0..10 {
        let start = Instant::now();
        members[2].group.submit(command("x")).await.unwrap();
        assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
    }
    assert_eq!(lead.group.status().term, term);
    switch.delay(MIN_LATENCY);
    wait_until("all are fast again", all(class(1))).await;
    members[0].group.submit(command("three")).await.unwrap();
    members[1].group.read_barrier().await.unwrap();
    assert_eq!(members[1].content().len(), 13);
}

#[tokio::test(start_paused = true)]
async fn new_leader_does_not_search_a_long_log_for_the_match() {
    let (switch, members) = start_voters(3).await;
    let commands = (0..2000).map(|_| members[0].group.submit(command("x")));
    futures_util::future::try_join_all(commands).await.unwrap();
    members[1].group.read_barrier().await.unwrap();
    let round_trip = Duration::from_millis(40);
    switch.delay(round_trip / 2);
    let elected = async {
        members[1].group.wait_for_other_leader(&[Some(NodeId(1))]).await;
        let start = Instant::now();
        members[1].group.submit(command("y")).await.unwrap();
        start.elapsed()
    };
    let (transferred, took) =
        tokio::join!(members[0].group.transfer_leadership(NodeId(2)), elected);
    transferred.unwrap();
    assert!(took < 5 * round_trip, "{took:?}");
}
