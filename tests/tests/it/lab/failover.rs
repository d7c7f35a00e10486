//! Tests the floating address from a client's point of view. Three nodes and the client each have a
//! network namespace, and the client's neighbour cache is never flushed.
//!
//! The test prints how long each failover took. `make failover` repeats every fault to measure it.

mod address_service;
mod client;

use std::{
    net::{IpAddr, Ipv6Addr, UdpSocket},
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    netns::{self, Namespace, NetnsHosts},
};

use client::{Client, HOST_NAME, RECIPIENT};

const NODES: [usize; 3] = [1, 2, 3];
const CLIENT: usize = 4;
/// The host number of the floating addresses.
const FLOATING: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill,
    Freeze,
    Unplug,
    PlannedStop,
}

fn ipv6(host: usize) -> IpAddr {
    Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, host as u16).into()
}

fn addresses(hosts: &NetnsHosts, host: usize) -> [IpAddr; 2] {
    [hosts.ip(host).into(), ipv6(host)]
}

fn add_ipv6_address(hosts: &NetnsHosts, host: usize) -> Result<()> {
    hosts.namespace(host).ip(&format!("address add {}/64 dev eth0 nodad", ipv6(host))).map(drop)
}

fn has_address(host: &Namespace, address: IpAddr) -> Result<bool> {
    Ok(!host.ip(&format!("-oneline address show to {address}"))?.is_empty())
}

/// Returns the source address that the kernel selects for connections to `destination`.
fn source_address(host: &Namespace, destination: IpAddr) -> Result<IpAddr> {
    host.run(|| {
        let socket = UdpSocket::bind(if destination.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
        socket.connect((destination, 25))?;
        Ok(socket.local_addr()?.ip())
    })
}

/// Waits until SIGSTOP has reached every thread. A client that connects earlier can still complete its
/// handshake, and would then measure its own timeout.
fn wait_until_stopped(pid: u32) -> Result<()> {
    wait(TIMEOUT, || {
        for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
            let status = std::fs::read_to_string(thread?.path().join("status"))?;
            ensure!(status.contains("\nState:\tT"), "a thread is still running");
        }
        Ok(())
    })
}

/// Uses all protocols repeatedly while `holder` hands the addresses over, and once more afterwards.
/// Returns the longest time that this took, including retries.
fn longest_wait_during_handover(
    client: &Client,
    holder: &Namespace,
    [v4, v6]: [IpAddr; 2],
) -> Result<Duration> {
    let (began, mut longest) = (Instant::now(), Duration::ZERO);
    loop {
        let is_released = !has_address(holder, v4)? && !has_address(holder, v6)?;
        longest = longest.max(client.wait_for_all_protocols(Instant::now())?);
        if is_released {
            return Ok(longest);
        }
        ensure!(began.elapsed() < TIMEOUT, "the stopping node does not release the addresses");
    }
}

struct Site {
    cluster: TestCluster,
    floating: [IpAddr; 2],
}

impl Site {
    fn start() -> Result<Self> {
        netns::isolate_thread()?;
        let options = ClusterOptions {
            namespaces: true,
            address_services: true,
            ..ClusterOptions::default()
        };
        let mut cluster = TestCluster::with(options)?;
        let hosts = cluster.hosts.as_ref().context("no namespaces")?;
        hosts.bypass_proxies()?;
        (1..=CLIENT).try_for_each(|host| add_ipv6_address(hosts, host))?;
        let floating = addresses(hosts, FLOATING);
        for _ in NODES {
            cluster.add("main")?;
        }
        cluster.wait_until_healthy()?;
        cluster.node(1).json(["setting", "set", "tls.names", HOST_NAME])?;
        let [v4, v6] = floating.map(|address| address.to_string());
        wait(TIMEOUT, || cluster.node(1).json(["floating-address", "set", &v4, &v6]))?;
        Ok(Self { cluster, floating })
    }

    fn hosts(&self) -> &NetnsHosts {
        self.cluster.hosts.as_ref().unwrap()
    }

    /// Waits until one node has both floating addresses and no other node has either.
    fn wait_for_single_holder(&self) -> Result<usize> {
        wait(TIMEOUT, || {
            let mut holders = Vec::new();
            for address in self.floating {
                for node in NODES {
                    if has_address(&self.hosts().namespace(node), address)? {
                        holders.push((node, address));
                    }
                }
            }
            match holders[..] {
                [(one, v4), (other, v6)] if one == other && v4 != v6 => Ok(one),
                _ => bail!("the addresses are held by {holders:?}"),
            }
        })
    }

    /// Injects a fault and returns how long the client had to wait until all protocols worked.
    fn fail_over(&mut self, client: &Client, holder: usize, fault: Fault) -> Result<Duration> {
        let (host, floating) = (self.hosts().namespace(holder), self.floating);
        let began = Instant::now();
        match fault {
            Fault::Kill => self.cluster.kill(holder)?,
            Fault::Freeze => {
                self.cluster.pause(holder, true)?;
                wait_until_stopped(self.cluster.node(holder).pid())?;
            }
            Fault::Unplug => self.hosts().set_link(holder, false)?,
            Fault::PlannedStop => {
                return thread::scope(|scope| {
                    let stopping = scope.spawn(|| self.cluster.stop(holder));
                    let outage = longest_wait_during_handover(client, &host, floating);
                    stopping.join().unwrap().and(outage)
                });
            }
        }
        client.wait_for_all_protocols(began)
    }

    fn repair(&mut self, node: usize, fault: Fault) -> Result<()> {
        match fault {
            Fault::Kill | Fault::PlannedStop => self.cluster.restart(node)?,
            Fault::Freeze => self.cluster.pause(node, false)?,
            Fault::Unplug => self.hosts().set_link(node, true)?,
        }
        self.cluster.wait_until_healthy()
    }

    fn run_round(&mut self, client: &Client, fault: Fault) -> Result<Duration> {
        let holder = self.wait_for_single_holder()?;
        client.wait_for_all_protocols(Instant::now())?;
        let outage = self.fail_over(client, holder, fault)?;
        let successor = self.wait_for_single_holder()?;
        ensure!(successor != holder, "node {holder} still holds the addresses");
        let own = addresses(self.hosts(), successor);
        for (destination, own) in addresses(self.hosts(), CLIENT).into_iter().zip(own) {
            let source = source_address(&self.hosts().namespace(successor), destination)?;
            ensure!(source == own, "outgoing connections come from {source}");
        }
        self.repair(holder, fault)?;
        Ok(outage)
    }

    /// Restarts every node, and lets the client have some messages accepted after each step.
    fn restart_all_nodes(&mut self, accepted: &AtomicUsize) -> Result<()> {
        let wait_for_progress = || {
            let goal = accepted.load(Ordering::Relaxed) + 4;
            wait(TIMEOUT, || {
                ensure!(accepted.load(Ordering::Relaxed) >= goal, "no mail is accepted");
                Ok(())
            })
        };
        wait_for_progress()?;
        for node in NODES {
            self.cluster.stop(node)?;
            wait_for_progress()?;
            self.repair(node, Fault::PlannedStop)?;
        }
        wait_for_progress()
    }

    /// Checks that every message that was acknowledged during a rolling restart arrives once.
    fn check_rolling_restart(&mut self, client: &Client) -> Result<()> {
        let (accepted, is_done) = (AtomicUsize::new(0), AtomicBool::new(false));
        let floating = self.floating;
        // Every attempt has its own Message-ID, because SMTP allows a duplicate when a client
        // repeats a message whose acknowledgement was lost.
        let submit = || {
            let mut acknowledged = Vec::new();
            for attempt in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                let id = format!("rolling-{attempt}@example.test");
                if client.submit(floating[attempt % 2], RECIPIENT, &id).is_ok() {
                    acknowledged.push(id);
                    accepted.fetch_add(1, Ordering::Relaxed);
                }
                thread::sleep(client::RETRY_DELAY);
            }
            acknowledged
        };
        let acknowledged = thread::scope(|scope| {
            let submitting = scope.spawn(submit);
            let restarted = self.restart_all_nodes(&accepted);
            is_done.store(true, Ordering::Relaxed);
            restarted.map(|()| submitting.join().unwrap())
        })?;
        self.wait_for_single_holder()?;
        self.cluster.wait_until_delivered()?;
        let mut inbox = wait(TIMEOUT, || {
            let inbox = client.inbox(floating[0], RECIPIENT)?;
            let lost: Vec<_> = acknowledged.iter().filter(|id| !inbox.contains(id)).collect();
            ensure!(lost.is_empty(), "acknowledged messages are missing: {lost:?}");
            Ok(inbox)
        })?;
        inbox.sort();
        ensure!(inbox.windows(2).all(|pair| pair[0] != pair[1]), "duplicates in {inbox:?}");
        println!("Rolling restart: {} acknowledged messages arrived once", acknowledged.len());
        Ok(())
    }

    fn run(&mut self, faults: &[Fault], rounds: usize) -> Result<()> {
        let (host, ca) = (self.hosts().namespace(CLIENT), self.cluster.node(1).ca());
        let client = wait(TIMEOUT, || Client::sign_in(host.clone(), self.floating, &ca))?;
        for &fault in faults {
            let outages = (1..=rounds).map(|round| {
                self.run_round(&client, fault).with_context(|| format!("{fault:?}, round {round}"))
            });
            let mut outages = outages.collect::<Result<Vec<_>>>()?;
            outages.sort();
            let (median, worst) = (outages[rounds / 2], outages[rounds - 1]);
            println!("{fault:?}: median {median:.2?}, worst {worst:.2?}, rounds {rounds}");
        }
        self.check_rolling_restart(&client).context("rolling restart")
    }
}

#[test]
fn client_reaches_a_surviving_node_after_each_fault() {
    let rounds = std::env::var("FAILOVER_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let mut faults = vec![Fault::Kill, Fault::Freeze, Fault::Unplug, Fault::PlannedStop];
    if let Ok(name) = std::env::var("FAILOVER_FAULT") {
        faults.retain(|fault| format!("{fault:?}") == name);
        assert!(!faults.is_empty(), "FAILOVER_FAULT must be Kill, Freeze, Unplug or PlannedStop");
    }
    let mut site = Site::start().unwrap();
    site.run(&faults, rounds).unwrap_or_else(|error| panic!("{error:#}\n{}", site.cluster.logs()));
}
