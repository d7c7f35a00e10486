//! A test cluster of real node processes that join by invite code, with a fault-injecting proxy on
//! every link between them.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::{
    address_service::AddressService,
    link_proxy::{ConnectionSource, LinkConditions, LinkProxy, NodePids},
    netns::NetnsHosts,
    node::{NodeOptions, TestNode},
};

mod mail;

pub use mail::deliver_during_idle;

/// The port on which nodes connect to each other.
const NODES_PORT: u16 = 4041;
/// The port on which a node really listens on loopback, where its proxy occupies `NODES_PORT`.
const BACKEND_PORT: u16 = 4042;

/// The timeout for a cluster to become healthy.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The options for starting a cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterOptions {
    /// The site of each node. The length determines the number of nodes.
    pub sites: Vec<String>,
    /// Whether each node runs in its own network namespace instead of on loopback. Requires root.
    pub namespaces: bool,
    /// Whether each node gets an address service for the floating address. Requires `namespaces`.
    pub address_services: bool,
    /// The program with which nodes first start. Defaults to the server under test.
    pub binary: Option<PathBuf>,
    /// The data directory of each node. Defaults to temporary directories.
    pub data: Vec<PathBuf>,
    /// The environment variables of all nodes.
    pub environment: Vec<(String, String)>,
    /// The command prefix of each node. Defaults to none.
    pub wrappers: Vec<Vec<String>>,
    /// Text to append to the first node's answers file.
    pub extra_answers: String,
    /// Text to append to the answers files of the nodes that join.
    pub join_answers: String,
    /// Lines to prepend to the `node.toml` of every node.
    pub extra_node_toml: String,
    /// Lines to append to the `[listen]` table of every node.
    pub extra_listen: String,
}

impl ClusterOptions {
    /// Returns the options for `count` nodes in one site.
    pub fn nodes(count: usize) -> Self {
        Self { sites: vec!["main".to_owned(); count], ..Self::default() }
    }
}

/// A cluster whose links can be degraded. Nodes are numbered from 1 in the order in which they
/// joined.
pub struct TestCluster {
    nodes: Vec<TestNode>,
    address_services: Vec<AddressService>,
    options: ClusterOptions,
    /// The proxy for the links between nodes, which it identifies by their numbers.
    pub proxy: LinkProxy,
    /// The network namespaces, if they are enabled.
    pub hosts: Option<NetnsHosts>,
    pids: NodePids,
    loopback: [u8; 2],
    /// The number of nodes whose proxies have been started.
    connected: usize,
    /// Holds the port from which `loopback` is derived, so that no other cluster gets the same addresses.
    _reservation: TcpListener,
}

impl TestCluster {
    /// Starts `count` nodes in one site, joins them sequentially and waits until the cluster is
    /// healthy.
    pub fn start(count: usize) -> Result<Self> {
        Self::with(ClusterOptions::nodes(count))
    }

    /// Starts a cluster with `options` and waits until it is healthy.
    pub fn with(options: ClusterOptions) -> Result<Self> {
        // An ephemeral port is above 255, so the addresses are outside 127.0.0.0/16, which other tests use.
        let reservation = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let loopback = reservation.local_addr()?.port().to_be_bytes();
        let hosts = options
            .namespaces
            .then(|| NetnsHosts::new(options.sites.len().max(MAX_NODES), NODES_PORT))
            .transpose()?;
        let (proxy, pids) = (LinkProxy::new()?, NodePids::default());
        let sites = options.sites.clone();
        let mut cluster = Self {
            nodes: Vec::new(),
            address_services: Vec::new(),
            options,
            proxy,
            hosts,
            pids,
            loopback,
            connected: 0,
            _reservation: reservation,
        };
        for site in sites {
            cluster.add(&site)?;
        }
        cluster.wait_until_healthy()?;
        if let (Some(hosts), Some(first)) = (&cluster.hosts, cluster.nodes.first()) {
            // The administrator then needs no second factor across the bridge.
            let networks = format!("{}/24, 127.0.0.0/8", hosts.ip(0));
            first.json(["setting", "set", "admin.networks", &networks])?;
        }
        Ok(cluster)
    }

    /// Returns the options for nodes that are added later.
    pub fn options_mut(&mut self) -> &mut ClusterOptions {
        &mut self.options
    }

    /// Returns the host name of a node.
    pub fn host(number: usize) -> String {
        format!("n{number}.example.test")
    }

    /// Returns the IP address of a node.
    fn ip(&self, number: usize) -> Ipv4Addr {
        match &self.hosts {
            Some(hosts) => hosts.ip(number),
            None => Ipv4Addr::new(127, self.loopback[0], self.loopback[1], number as u8),
        }
    }

    /// Invites a new node and joins it to the cluster. The first node creates the domain.
    pub fn add(&mut self, site: &str) -> Result<usize> {
        let join = match self.nodes.iter().position(TestNode::is_running) {
            Some(member) => Some(self.invite(member + 1)?),
            None => None,
        };
        self.add_with(site, join)
    }

    /// Creates an invite code on node `member`.
    pub fn invite(&self, member: usize) -> Result<String> {
        // The addresses of a node that has just started are not listed yet.
        let invite = wait(TIMEOUT, || self.node(member).json(["cluster", "invite"]))?;
        Ok(invite["code"].as_str().context("no code")?.to_owned())
    }

    /// Starts a node that joins with the code `join`. Without a code, the node creates the domain.
    pub fn add_with(&mut self, site: &str, join: Option<String>) -> Result<usize> {
        let number = self.nodes.len() + 1;
        let mut options = self.node_options(number, site, join)?;
        if self.options.address_services {
            let hosts = self.hosts.as_ref().context("address services need namespaces")?;
            let service = AddressService::start(hosts, number)?;
            let line = format!("address_socket = {:?}\n", service.socket());
            options.node_toml.get_or_insert_default().insert_str(0, &line);
            self.address_services.push(service);
        }
        if self.connected < number {
            self.start_proxies(number)?;
            self.connected = number;
        }
        let node = TestNode::with(options).with_context(|| format!("node {number}"))?;
        self.nodes.push(node);
        self.register_started(number);
        Ok(number)
    }

    /// Returns the start options of a node.
    pub fn node_options(
        &self,
        number: usize,
        site: &str,
        join: Option<String>,
    ) -> Result<NodeOptions> {
        let link = format!("{}:{NODES_PORT}", self.ip(number));
        let (profile, listen) = match &self.hosts {
            Some(_) => ("standard", format!("0.0.0.0:{NODES_PORT}")),
            None => ("free", format!("{}:{BACKEND_PORT}", self.ip(number))),
        };
        let command_prefix =
            self.hosts.as_ref().map(|hosts| hosts.command_prefix(number)).unwrap_or_default();
        let (more, more_listen) = (&self.options.extra_node_toml, &self.options.extra_listen);
        Ok(NodeOptions {
            binary: self.options.binary.clone(),
            command_prefix,
            wrapper: self.options.wrappers.get(number - 1).cloned().unwrap_or_default(),
            environment: self.options.environment.clone(),
            node_toml: Some(format!(
                "{more}profile = '{profile}'\nadvertise = ['{link}']\n[listen]\nnodes = ['{listen}']\n{more_listen}"
            )),
            data: self.options.data.get(number - 1).cloned(),
            listen: Some(profile),
            host: Some(Self::host(number)),
            site: Some(site.to_owned()),
            extra_answers: if join.is_none() {
                self.options.extra_answers.clone()
            } else {
                self.options.join_answers.clone()
            },
            link: join.is_some().then_some(link),
            join,
            ..NodeOptions::default()
        })
    }

    /// Starts the proxies for the links of a node.
    fn start_proxies(&self, number: usize) -> Result<()> {
        let Some(hosts) = &self.hosts else {
            let listener = TcpListener::bind((self.ip(number), NODES_PORT))?;
            let target = SocketAddr::from((self.ip(number), BACKEND_PORT));
            return self.proxy.serve(
                listener,
                ConnectionSource::Process(self.pids.clone()),
                number,
                target,
                None,
            );
        };
        for other in 1..number {
            for (from, to) in [(number, other), (other, number)] {
                let (listener, socket) = hosts.proxy_sockets(from, to)?;
                let target = SocketAddr::from((hosts.ip(to), NODES_PORT));
                self.proxy.serve(
                    listener,
                    ConnectionSource::Node(from),
                    to,
                    target,
                    Some(socket),
                )?;
            }
        }
        Ok(())
    }

    fn register_started(&mut self, number: usize) {
        let ip = self.hosts.as_ref().map(|hosts| hosts.ip(number));
        let node = &mut self.nodes[number - 1];
        self.pids.set(number, node.pid());
        for address in node.ports.values_mut() {
            if let Some(ip) = ip {
                address.set_ip(ip.into());
            }
        }
        // Connections that the node opened before its process id was known are unattributed.
        // Resetting them makes the node reconnect.
        for other in 1..=self.nodes.len() {
            self.proxy.reset_unattributed(other);
        }
    }

    /// Returns the number of nodes, including stopped ones.
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    pub fn node(&self, number: usize) -> &TestNode {
        &self.nodes[number - 1]
    }

    /// Returns a node mutably, for example to change its start options.
    pub fn node_mut(&mut self, number: usize) -> &mut TestNode {
        &mut self.nodes[number - 1]
    }

    /// Returns the numbers of the running nodes.
    pub fn running(&self) -> Vec<usize> {
        (1..=self.count()).filter(|number| self.node(*number).is_running()).collect()
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, number: usize) -> Result<()> {
        self.pids.set(number, 0);
        self.node_mut(number).kill().map(|_| ())
    }

    /// Stops a node with SIGTERM, as systemd does, and waits for it to exit.
    pub fn stop(&mut self, number: usize) -> Result<()> {
        let status = self.node_mut(number).stop()?;
        self.pids.set(number, 0);
        ensure!(status.success(), "node {number} ended with {status}");
        Ok(())
    }

    /// Starts a stopped or killed node.
    pub fn restart(&mut self, number: usize) -> Result<()> {
        self.launch(number)?;
        self.wait_until_serving(number)
    }

    /// Spawns the process of a stopped or killed node.
    pub fn launch(&mut self, number: usize) -> Result<()> {
        self.node_mut(number).launch().with_context(|| format!("node {number}"))?;
        // The proxy must know the process before it connects. Otherwise `register_started` would
        // reset its connections, and the node would report that reset instead of the real state of
        // its peers.
        self.pids.set(number, self.node(number).pid());
        Ok(())
    }

    /// Waits until a node that was spawned with [`Self::launch`] serves clients.
    pub fn wait_until_serving(&mut self, number: usize) -> Result<()> {
        self.node_mut(number).wait_until_serving().with_context(|| format!("node {number}"))?;
        self.register_started(number);
        Ok(())
    }

    /// Suspends or resumes a node's process.
    pub fn pause(&self, number: usize, paused: bool) -> Result<()> {
        self.node(number).send_signal(if paused { Signal::SIGSTOP } else { Signal::SIGCONT })
    }

    /// Silently drops all traffic between `these` nodes and the others.
    pub fn partition(&self, these: &[usize]) {
        for one in these {
            for other in (1..=self.count()).filter(|other| !these.contains(other)) {
                self.proxy.set_both(*one, other, LinkConditions::BLACKHOLE);
            }
        }
    }

    /// Removes all link faults and packet filters.
    pub fn heal(&self) -> Result<()> {
        self.proxy.heal();
        self.hosts.as_ref().map_or(Ok(()), NetnsHosts::heal)
    }

    /// Returns the cluster status as a node reports it.
    pub fn status(&self, number: usize) -> Result<Value> {
        self.node(number).json(["cluster", "status"])
    }

    /// Returns the leader of a store, or of the domain group (0), as node `number` reports it.
    pub fn leader(&self, number: usize, group: u64) -> Result<Option<usize>> {
        let status = self.status(number)?;
        let leader = if group == 0 {
            status["domain_group"]["leader"].as_u64()
        } else {
            let stores = status["stores"].as_array().map(Vec::as_slice).unwrap_or_default();
            let store = stores.iter().find(|store| store["id"].as_u64() == Some(group));
            store.and_then(|store| store["leader"].as_u64())
        };
        Ok(leader.map(|leader| leader as usize))
    }

    /// Waits until node `number` reports a leader that `wanted` accepts.
    pub fn wait_for_leader(
        &self,
        number: usize,
        group: u64,
        wanted: impl Fn(usize) -> bool,
    ) -> Result<usize> {
        wait(TIMEOUT, || {
            let leader = self.leader(number, group)?;
            leader.filter(|leader| wanted(*leader)).with_context(|| format!("leader: {leader:?}"))
        })
    }

    /// Waits until all running nodes report that every group has its voters, that no membership
    /// change is unfinished, and that every replica is complete.
    pub fn wait_until_healthy(&self) -> Result<()> {
        for number in self.running() {
            wait(TIMEOUT, || match self.health_problems(number)? {
                problems if problems.is_empty() => Ok(()),
                problems => bail!("node {number} says: {}", problems.join(", ")),
            })
            .with_context(|| format!("the cluster does not become whole:\n{}", self.logs()))?;
        }
        Ok(())
    }

    /// Waits until the queue is empty. Messages that were deferred, or are leased by a dead node,
    /// are retried periodically. Messages that have not been deferred must be delivered unaided,
    /// whatever the clocks showed when they were accepted.
    pub fn wait_until_delivered(&self) -> Result<()> {
        let queried_node = *self.running().first().context("no node runs")?;
        wait(TIMEOUT, || {
            let queue = self.node(queried_node).json(["queue", "list"])?;
            let queued = queue.as_array().context("no list")?.len();
            if queued > 0 {
                let entries = queue.as_array().into_iter().flatten();
                for entry in entries.filter(|entry| entry["due"] != entry["accepted"]).take(20) {
                    self.node(queried_node).command([
                        "queue",
                        "retry",
                        &entry["id"].to_string(),
                    ])?;
                }
                std::thread::sleep(Duration::from_millis(300));
                bail!("{queued} messages wait: {}", queue[0]);
            }
            Ok(())
        })
    }

    /// Returns the reasons why node `number` does not see a healthy cluster.
    fn health_problems(&self, number: usize) -> Result<Vec<String>> {
        let status = self.status(number)?;
        let running = self.running().len();
        let mut problems = Vec::new();
        let domain = &status["domain_group"];
        if domain["quorum"] != true {
            problems.push("the domain group has no majority".to_owned());
        }
        if !domain["membership_change"].is_null() {
            problems.push("the domain group has an unfinished membership change".to_owned());
        }
        let voters = domain["voters"].as_array().map_or(0, Vec::len);
        // With several sites, headquarters may hold all the votes.
        let nodes = status["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
        let most = if nodes.iter().all(|node| node["site"] == nodes[0]["site"]) { 5 } else { 3 };
        if voters < running.min(most) - usize::from(running.is_multiple_of(2) && running < most) {
            problems.push(format!("the domain group has {voters} voters"));
        }
        let stores = status["stores"].as_array().map(Vec::as_slice).unwrap_or_default();
        if stores.is_empty() {
            problems.push("there are no stores".to_owned());
        }
        for store in stores {
            let name = &store["id"];
            let replicas = store["replicas"].as_array().map(Vec::as_slice).unwrap_or_default();
            if store["quorum"] != true || store["leader"].is_null() {
                problems.push(format!("store {name} is not led"));
            }
            if !store["membership_change"].is_null() {
                problems.push(format!("store {name} has an unfinished membership change"));
            }
            if (replicas.len() as u64) < store["wanted"].as_u64().unwrap_or(1).min(running as u64) {
                problems.push(format!("store {name} has {} replicas", replicas.len()));
            }
            let voters = replicas.iter().filter(|replica| replica["voter"] == true).count();
            if replicas.len() > 2
                && voters + usize::from(replicas.len().is_multiple_of(2)) < replicas.len()
            {
                problems.push(format!("store {name} has {voters} voters"));
            }
            for replica in replicas.iter().filter(|replica| replica["complete"] != true) {
                problems.push(format!("store {name} is not complete on node {}", replica["node"]));
            }
        }
        Ok(problems)
    }

    /// Returns the last lines of every node's log.
    pub fn logs(&self) -> String {
        let last = |number: usize| {
            let log = self.node(number).log();
            let lines: Vec<_> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(25)..];
            format!("-- node {number}\n{}\n", last.join("\n"))
        };
        (1..=self.count()).map(last).collect()
    }
}

/// The number of namespaces that are created in advance, so that more nodes can join.
const MAX_NODES: usize = 6;

/// The bounds of the delay between two attempts of [`wait`].
const MIN_POLL: Duration = Duration::from_millis(20);
const MAX_POLL: Duration = Duration::from_millis(250);

/// Retries `attempt` until it succeeds. Returns the last error if the timeout expires.
pub fn wait<T>(timeout: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(done) => return Ok(done),
            Err(error) if started.elapsed() >= timeout => return Err(error),
            // Many attempts start a process, so a long wait at a fixed rate would occupy a core.
            Err(_) => std::thread::sleep((started.elapsed() / 10).clamp(MIN_POLL, MAX_POLL)),
        }
    }
}
