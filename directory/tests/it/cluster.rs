//! Tests the directory on three in-process nodes, over a network that can be partitioned.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::{
    LEVEL, MIN_LEVEL, Node, NodeId, NodeOptions, Timestamp,
    env::BoxFuture,
    network::{LinkError, Network, PeerState, RequestHandler, Service},
    sim::paused_environment,
};
use posthouse_directory::{
    Actor, Change, ChangeError, ChangeRefusedError, Directory, DirectoryOptions, Domain, DomainId,
    Feature, NodeInfo, Proposal, UpgradeBlocker, new_id,
};
use tempfile::TempDir;
use tokio::time::Instant;

type Handlers = BTreeMap<(NodeId, Service), Arc<dyn RequestHandler>>;

/// The in-process network, with the set of isolated nodes.
#[derive(Clone, Default)]
struct TestNetwork {
    handlers: Arc<Mutex<Handlers>>,
    isolated: Arc<Mutex<BTreeSet<NodeId>>>,
}

struct Endpoint {
    me: NodeId,
    net: TestNetwork,
}

impl Network for Endpoint {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        let (me, net) = (self.me, self.net.clone());
        Box::pin(async move {
            // On the paused clock, a request would otherwise take no time at all.
            tokio::time::sleep(Duration::from_millis(1)).await;
            let is_partitioned = || {
                let off = net.isolated.lock();
                off.contains(&me) || off.contains(&to)
            };
            let handler = net.handlers.lock().get(&(to, service)).cloned();
            let (false, Some(handler)) = (is_partitioned(), handler) else {
                return Err(LinkError::Unreachable(to, "cut".into()));
            };
            let response = tokio::time::timeout(timeout, handler.handle(me, request)).await;
            match (response, is_partitioned()) {
                (Ok(response), false) => response.map_err(|reason| LinkError::Refused(to, reason)),
                _ => Err(LinkError::Lost(to, "cut".into())),
            }
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>) {
        self.net.handlers.lock().insert((self.me, service), handler);
    }

    fn peers(&self) -> Vec<PeerState> {
        let off = self.net.isolated.lock();
        let state = |id: u64| PeerState {
            node: NodeId(id),
            reachable: !off.contains(&NodeId(id)) && !off.contains(&self.me),
            round_trip: None,
            since: Duration::ZERO,
            clock_difference: None,
            problem: None,
        };
        (1..=3).filter(|id| *id != self.me.0).map(state).collect()
    }
}

struct Cluster {
    net: TestNetwork,
    nodes: Vec<(Node, Directory, TempDir)>,
}

impl Cluster {
    async fn with_three_nodes() -> Self {
        Self::at_level(LEVEL).await
    }

    async fn at_level(level: u32) -> Self {
        let net = TestNetwork::default();
        let mut nodes = Vec::new();
        for id in (1..=3).map(NodeId) {
            let folder = tempfile::tempdir().unwrap();
            let network = Arc::new(Endpoint { me: id, net: net.clone() });
            let log = folder.path().join("log");
            let options = NodeOptions { network, ..NodeOptions::standalone(id, log) };
            let node = Node::open(paused_environment(), options).await.unwrap();
            let options = DirectoryOptions {
                folder: folder.path().join("directory"),
                bootstrap: id == NodeId(1),
            };
            let directory = Directory::open(&node, options).await.unwrap();
            nodes.push((node, directory, folder));
        }
        let cluster = Self { net, nodes };
        cluster.directory(1).change(actor(), Change::SetLevel(level)).await.unwrap();
        cluster.submit_unchecked(Change::PutDomain(domain("example.test"))).await;
        let group = cluster.directory(1).group();
        for id in [2, 3] {
            group.add_learner(NodeId(id)).await.unwrap();
        }
        group.set_voters((1..=3).map(NodeId).collect()).await.unwrap();
        cluster
    }

    /// Submits a change as an earlier release would, regardless of the level.
    async fn submit_unchecked(&self, change: Change) {
        let proposal =
            Proposal { id: new_id().as_u128(), at: Timestamp(1), actor: actor(), change };
        let command = postcard::to_vec(&proposal).unwrap();
        self.directory(1).group().submit(command.into()).await.unwrap();
    }

    fn directory(&self, node: usize) -> &Directory {
        &self.nodes[node - 1].1
    }
}

fn actor() -> Actor {
    Actor::System("test".into())
}

fn domain(name: &str) -> Domain {
    Domain {
        id: DomainId(new_id()),
        name: name.into(),
        aliases: Vec::new(),
        primary: name == "example.test",
        description: String::new(),
    }
}

async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !condition() {
        assert!(Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn any_node_accepts_changes_and_is_read_only_without_quorum() {
    let cluster = Cluster::with_three_nodes().await;
    for (node, name) in [(1, "one.test"), (2, "two.test"), (3, "three.test")] {
        let directory = cluster.directory(node);
        directory.change(actor(), Change::PutDomain(domain(name))).await.unwrap();
        assert!(directory.domain_by_name(name).is_some(), "node {node} reads what it wrote");
        // The quorum is a lease that lapses whenever heartbeats are delayed.
        wait_until("the node is writable", || directory.read_only_reason().is_none()).await;
    }

    cluster.net.isolated.lock().insert(NodeId(3));
    wait_until("node 3 notices", || !cluster.directory(3).has_quorum()).await;
    let alone = cluster.directory(3);
    let start = Instant::now();
    let refused = alone.change(actor(), Change::PutDomain(domain("lost.test"))).await;
    let text = match refused {
        Err(error @ ChangeError::NoQuorum(_)) => error.to_string(),
        other => panic!("{other:?}"),
    };
    assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
    assert!(text.contains("read-only") && text.contains("nodes 1, 2 are not responding"), "{text}");
    let reason = alone.read_only_reason().unwrap();
    assert!(text.contains(&reason) && reason.starts_with("this node"), "{reason}");
    assert!(alone.domain_by_name("two.test").is_some(), "reading goes on");

    // The other nodes continue, and the isolated node catches up automatically after it reconnects.
    wait_until("a leader", || cluster.directory(2).has_quorum()).await;
    cluster.directory(2).change(actor(), Change::PutDomain(domain("four.test"))).await.unwrap();
    cluster.net.isolated.lock().clear();
    wait_until("node 3 is back", || alone.domain_by_name("four.test").is_some()).await;
    alone.change(actor(), Change::PutDomain(domain("five.test"))).await.unwrap();
    assert!(alone.domain_by_name("lost.test").is_none(), "what was refused was not done");
    for (node, ..) in &cluster.nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn majority_remains_writable_while_it_elects_a_leader() {
    let cluster = Cluster::with_three_nodes().await;
    let (leader, follower) = (cluster.directory(1), cluster.directory(2));
    wait_until("the follower has a quorum", || follower.group().watch().borrow().quorum).await;
    cluster.net.isolated.lock().insert(NodeId(1));

    wait_until("the lease expires", || !follower.has_quorum() && !leader.has_quorum()).await;
    assert_eq!(follower.read_only_reason(), None);
    assert!(leader.read_only_reason().is_some());
    follower.change(actor(), Change::PutDomain(domain("two.test"))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn node_becomes_read_only_if_reachable_voters_elect_no_leader() {
    let cluster = Cluster::with_three_nodes().await;
    let survivor = cluster.directory(1);
    for node in [2, 3] {
        cluster.directory(node).group().fail("the disk has failed".to_owned()).await;
    }

    wait_until("the lease expires", || !survivor.has_quorum()).await;
    assert_eq!(survivor.read_only_reason(), None);
    tokio::time::sleep(posthouse_cluster::LEADER_CHANGE_TIMEOUT).await;
    assert!(survivor.read_only_reason().is_some());
}

#[tokio::test(start_paused = true)]
async fn failed_replica_reports_its_storage_instead_of_a_lost_quorum() {
    let cluster = Cluster::with_three_nodes().await;
    let failed = cluster.directory(3);
    failed.group().fail("cannot sync /data/file".to_owned()).await;

    let refused = failed.change(actor(), Change::PutDomain(domain("lost.test"))).await;
    assert!(
        matches!(&refused, Err(ChangeError::Storage(text)) if text == "cannot sync /data/file"),
        "{refused:?}"
    );
    let reason = failed.read_only_reason().unwrap();
    assert!(reason.contains("storage") && !reason.contains("/data"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn follower_of_a_leader_without_quorum_is_read_only() {
    let cluster = Cluster::with_three_nodes().await;
    let (leader, follower) = (cluster.directory(1), cluster.directory(3));
    leader.group().set_voters([1, 2].map(NodeId).into()).await.unwrap();
    cluster.net.isolated.lock().insert(NodeId(2));
    wait_until("the leader notices", || !leader.has_quorum()).await;
    wait_until("the follower hears the leader", || follower.has_quorum()).await;

    let refused = follower.change(actor(), Change::PutDomain(domain("lost.test"))).await;
    assert!(
        matches!(&refused, Err(ChangeError::NoQuorum(text)) if text.contains("node 2")),
        "{refused:?}"
    );

    cluster.net.isolated.lock().clear();
    wait_until("the quorum is back", || leader.has_quorum()).await;
    follower.change(actor(), Change::PutDomain(domain("two.test"))).await.unwrap();
    assert!(follower.domain_by_name("lost.test").is_none());
}

#[tokio::test(start_paused = true)]
async fn single_node_raises_level_and_several_nodes_must_agree() {
    let cluster = Cluster::at_level(1).await;
    let directory = cluster.directory(1);
    assert_eq!((directory.level(), directory.cluster_id()), (1, None));
    let node = |id: u64, level| {
        let host = format!("n{id}.example.test");
        Change::PutNode(NodeInfo { id, host, site: "a".into(), level, ..NodeInfo::default() })
    };
    directory.change(actor(), node(1, LEVEL)).await.unwrap();
    assert_eq!((directory.level(), directory.pending_level()), (LEVEL, None));
    assert!(directory.cluster_id().is_some());
    assert_eq!(directory.cluster_name(), "example.test");
    let newer = LEVEL + 1;
    directory.change(actor(), node(2, newer)).await.unwrap();
    let refused = directory.change(actor(), Change::SetLevel(newer)).await;
    assert!(
        matches!(&refused, Err(ChangeError::Refused(ChangeRefusedError::BadLevel { level, .. })) if *level == newer),
        "{refused:?}"
    );
    for (node, ..) in &cluster.nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn old_cluster_accepts_no_change_until_every_member_has_been_updated() {
    let cluster = Cluster::at_level(20).await;
    let member = |id: u64, level| {
        let host = format!("n{id}.example.test");
        Change::PutNode(NodeInfo { id, host, site: "a".into(), level, ..NodeInfo::default() })
    };
    for id in 1..=3 {
        cluster.submit_unchecked(member(id, 20)).await;
    }
    let blocker = async |id: u64| cluster.directory(id as usize).upgrade(id).await.unwrap_err();
    for (id, waiting) in
        [(2, "node 1 (n1.example.test), node 3 (n3.example.test)"), (1, "node 3 (n3.example.test)")]
    {
        let blocker = blocker(id).await;
        assert!(matches!(&blocker, UpgradeBlocker::OldMembers(old) if old == waiting), "{blocker}");
    }
    let first = cluster.directory(1);
    let change = async || first.change(actor(), Change::PutDomain(domain("new.test"))).await;
    let too_low = ChangeRefusedError::LevelTooLow { needed: MIN_LEVEL, agreed: 20 };
    assert!(matches!(change().await, Err(ChangeError::Refused(refusal)) if refusal == too_low));

    // Node 3 now runs the previous release.
    cluster.submit_unchecked(member(3, MIN_LEVEL)).await;
    first.upgrade(1).await.unwrap();
    assert_eq!((first.level(), first.needs_upgrade()), (MIN_LEVEL, false));
    assert!(!first.supports(Feature::AccountStates));
    change().await.unwrap();
    for (node, ..) in &cluster.nodes {
        node.shutdown().await.unwrap();
    }
}
