//! Tests the lease of the floating address with real nodes and a mock address service, which changes
//! no network interface.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Write},
    os::unix::net::{UnixListener, UnixStream},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use parking_lot::Mutex;
use posthouse_tests::{
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    node::TestNode,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::placement::{deliver, wait_for_domain_voters, wait_for_store};

const ADDRESS: &str = "192.0.2.10";
const OTHER_ADDRESS: &str = "192.0.2.11";
/// An address for which a host outside the cluster responds.
const TAKEN: &str = "192.0.2.99";

/// The subnet 192.0.2.0/24, in which the nodes are identified by their process ids.
#[derive(Default)]
struct Subnet {
    /// The expiry time of each assignment.
    assigned: BTreeMap<(String, u32), Instant>,
    /// The number of releases that left an address without a holder.
    gaps: usize,
}

impl Subnet {
    fn holders(&self, address: &str) -> Vec<u32> {
        let current = self.assigned.iter().filter(|(_, expiry)| **expiry > Instant::now());
        current.filter(|((other, _), _)| other == address).map(|((_, pid), _)| *pid).collect()
    }

    fn respond(&mut self, pid: u32, operation: &str, request: &Value) -> Value {
        let address = request["address"].as_str().unwrap();
        let key = (address.to_owned(), pid);
        match operation {
            "release" => {
                let was_assigned = self.assigned.remove(&key).is_some();
                self.gaps += usize::from(was_assigned && self.holders(address).is_empty());
                json!({ "Ok": null })
            }
            _ if !address.starts_with("192.0.2.") => json!({ "Err": "no subnet contains it" }),
            "assign" => {
                let lifetime = Duration::from_millis(request["lifetime_ms"].as_u64().unwrap());
                self.assigned.insert(key, Instant::now() + lifetime);
                json!({ "Ok": { "interface": "eth0" } })
            }
            _ => {
                let is_owned =
                    address == TAKEN || self.holders(address).iter().any(|it| *it != pid);
                json!({ "Ok": { "interface": "eth0", "owner": is_owned.then_some("02:00:00:00:00:01") } })
            }
        }
    }
}

fn serve(mut stream: &UnixStream, subnet: &Mutex<Subnet>) -> Result<()> {
    let pid = getsockopt(stream, PeerCredentials)?.pid().try_into()?;
    stream.write_all(b"{}\n")?;
    let line = BufReader::new(stream).lines().next().context("no request")??;
    let request: BTreeMap<String, Value> = serde_json::from_str(&line)?;
    let (operation, request) = request.first_key_value().context("no operation")?;
    let response = subnet.lock().respond(pid, operation, request);
    Ok(stream.write_all(format!("{response}\n").as_bytes())?)
}

pub(crate) struct Fixture {
    pub(crate) cluster: TestCluster,
    subnet: Arc<Mutex<Subnet>>,
    scratch: TempDir,
}

impl Fixture {
    pub(crate) fn start(nodes: usize) -> Result<Self> {
        let (scratch, subnet) = (TempDir::new()?, Arc::<Mutex<Subnet>>::default());
        let socket = scratch.path().join("address.sock");
        let (listener, shared) = (UnixListener::bind(&socket)?, subnet.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let subnet = shared.clone();
                std::thread::spawn(move || serve(&stream, &subnet));
            }
        });
        let cluster = TestCluster::with(ClusterOptions {
            extra_node_toml: format!("address_socket = '{}'\n", socket.display()),
            // A node is eligible only if a service listens on the wildcard address.
            extra_listen: "pop3s = ['0.0.0.0:0']\n".to_owned(),
            ..ClusterOptions::nodes(nodes)
        })?;
        Ok(Self { cluster, subnet, scratch })
    }

    fn node(&self) -> &TestNode {
        self.cluster.node(self.cluster.running()[0])
    }

    /// Waits until exactly one running node has `address`, the status names that node, and all
    /// running nodes are eligible.
    fn holder(&self, address: &str) -> Result<usize> {
        wait(TIMEOUT, || {
            let site = self.node().json(["floating-address", "status"])?[0].clone();
            let holder = site["holder"].as_u64().with_context(|| site.to_string())? as usize;
            ensure!(self.subnet.lock().holders(address) == [self.cluster.node(holder).pid()]);
            let is_eligible = |number: &usize| site["nodes"][number - 1]["eligible"] == true;
            ensure!(self.cluster.running().iter().all(is_eligible), "{site}");
            Ok(holder)
        })
        .with_context(|| self.cluster.logs())
    }

    fn wait_until_released(&self, address: &str) -> Result<()> {
        let is_assigned = || self.subnet.lock().assigned.keys().any(|(other, _)| other == address);
        wait(TIMEOUT, || (!is_assigned()).then_some(()).context("the address is still assigned"))
    }

    fn refusal(&self, arguments: &[&str]) -> Result<String> {
        let output = self.node().command(["floating-address"].iter().chain(arguments))?;
        ensure!(!output.status.success(), "{arguments:?} succeeded");
        Ok(String::from_utf8(output.stderr)?)
    }

    /// Returns the findings about the floating address.
    fn findings(&self) -> Result<Vec<Value>> {
        let status: Value =
            serde_json::from_slice(&self.node().command(["status", "--json"])?.stdout)?;
        let mut findings = status["problems"].as_array().context("no problems")?.clone();
        findings.retain(|finding| finding["message"].to_string().contains("floating address"));
        Ok(findings)
    }
}

#[test]
fn address_moves_on_request_on_shutdown_and_after_a_crash() -> Result<()> {
    let mut fixture = Fixture::start(3)?;
    fixture.node().json(["floating-address", "set", ADDRESS])?;
    let first = fixture.holder(ADDRESS)?;
    assert!(fixture.findings()?.is_empty());

    let test = fixture.node().json(["floating-address", "test"])?;
    let second = fixture.holder(ADDRESS)?;
    assert_ne!(first, second);
    assert_eq!((&test["old_holder"], &test["new_holder"]), (&json!(first), &json!(second)));

    fixture.cluster.stop(second)?;
    assert_eq!(fixture.subnet.lock().holders(ADDRESS).len(), 1);
    assert_eq!(fixture.subnet.lock().gaps, 0, "a planned move must leave no gap");
    let third = fixture.holder(ADDRESS)?;
    fixture.cluster.restart(second)?;
    assert_eq!(fixture.holder(ADDRESS)?, third);

    fixture.cluster.wait_until_healthy()?;
    fixture.cluster.kill(third)?;
    let last = fixture.holder(ADDRESS)?;
    fixture.cluster.partition(&[last]);
    wait(TIMEOUT, || {
        let findings = fixture.findings()?;
        ensure!(findings.iter().any(|finding| finding["grave"] == true), "{findings:?}");
        ensure!(fixture.subnet.lock().holders(ADDRESS).is_empty());
        Ok(())
    })
}

/// Stops one of two nodes, and checks that the other has every vote and the address when it is gone.
fn stop_one_of_two(fixture: &mut Fixture, stopped: usize) -> Result<()> {
    let other = 3 - stopped;
    fixture.cluster.stop(stopped)?;
    let status = fixture.cluster.status(other)?;
    ensure!(status["domain_group"]["voters"] == json!([other]), "{status:#}");
    for store in status["stores"].as_array().context("no stores")? {
        ensure!(store["leader"] == other && !store["replicas"][1].is_null(), "{store:#}");
    }
    fixture.node().json(["setting", "set", "ldap.time_limit_seconds", &format!("4{other}")])?;
    ensure!(fixture.holder(ADDRESS)? == other);
    ensure!(fixture.subnet.lock().gaps == 0, "a planned move must leave no gap");
    Ok(())
}

#[test]
fn one_of_two_nodes_hands_everything_over_when_it_stops() -> Result<()> {
    let mut fixture = Fixture::start(2)?;
    fixture.node().json(["floating-address", "set", ADDRESS])?;
    fixture.holder(ADDRESS)?;
    fixture.cluster.move_mailbox("anna", 1)?;
    deliver(&fixture.cluster, 1, "anna", "both")?;

    // A rolling update stops the second node before the first has its votes back.
    stop_one_of_two(&mut fixture, 1)?;
    deliver(&fixture.cluster, 2, "anna", "second")?;
    fixture.cluster.wait_for_inbox(2, "anna", &["both", "second"])?;
    fixture.cluster.restart(1)?;
    fixture.cluster.wait_until_healthy()?;
    fixture.holder(ADDRESS)?;
    stop_one_of_two(&mut fixture, 2)?;
    deliver(&fixture.cluster, 1, "anna", "first")?;
    let all = ["both", "second", "first"];
    fixture.cluster.wait_for_inbox(1, "anna", &all)?;

    // The node that stopped first lacks mail, so it waits for the other.
    let cluster = &mut fixture.cluster;
    cluster.stop(1)?;
    cluster.restart(2)?;
    let status = cluster.status(2)?;
    ensure!(status["settings_writable"] == false && status["stores"][0]["quorum"] == false);
    cluster.restart(1)?;
    cluster.wait_for_inbox(2, "anna", &all)?;
    wait_for_domain_voters(cluster, json!([1]))?;
    for store in [1, 2] {
        wait_for_store(cluster, store, json!({ "voters": [store], "complete": [1, 2] }))?;
    }
    Ok(())
}

#[test]
fn configuration_is_probed_changed_and_inactive_after_a_restore() -> Result<()> {
    let mut fixture = Fixture::start(1)?;
    assert!(fixture.refusal(&["set", TAKEN])?.contains("MAC address 02:00:00:00:00:01"));
    assert!(fixture.refusal(&["set", "198.51.100.1"])?.contains("no subnet contains it"));
    assert!(fixture.refusal(&["set", "--site", "moon", ADDRESS])?.contains("these sites: main"));
    assert_eq!(fixture.node().json(["floating-address", "status"])?, json!([]));

    fixture.node().json([
        "floating-address",
        "set",
        "--host-name",
        "Mail.example.test",
        OTHER_ADDRESS,
    ])?;
    fixture.holder(OTHER_ADDRESS)?;
    assert!(
        fixture.node().json(["setting", "list"])?.to_string().contains("\"mail.example.test\"")
    );
    assert!(fixture.node().json(["audit", "floating"])?.to_string().contains(OTHER_ADDRESS));
    assert!(fixture.node().get("/metrics")?.contains("posthouse_floating_address_held"));
    assert!(fixture.refusal(&["test"])?.contains("no other node is eligible"));
    fixture.node().json(["floating-address", "set", ADDRESS])?;
    fixture.holder(ADDRESS)?;
    fixture.wait_until_released(OTHER_ADDRESS)?;

    let backup = fixture.scratch.path().join("backup");
    super::backup::run_ok(fixture.node(), &["backup", "create"], &backup);
    fixture.cluster.stop(1)?;
    fixture.wait_until_released(ADDRESS)?;
    fixture.cluster.node(1).wipe_data()?;
    super::backup::run_ok(fixture.cluster.node(1), &["backup", "restore"], &backup);
    fixture.cluster.restart(1)?;
    assert!(fixture.findings()?[0]["message"].to_string().contains("restored from a backup"));
    // The original cluster is running again, so that saving the address must be refused.
    let original = (ADDRESS.to_owned(), 0);
    fixture.subnet.lock().assigned.insert(original.clone(), Instant::now() + TIMEOUT);
    assert!(fixture.refusal(&["set", ADDRESS])?.contains("standby"));
    let takeover = fixture.node().command(["backup", "take-over", "--yes"])?;
    let steps = String::from_utf8(takeover.stdout)?;
    assert!(!takeover.status.success() && steps.contains("is in use"), "{steps}");
    assert!(fixture.refusal(&["set", ADDRESS])?.contains("is in use"));
    assert_eq!(fixture.subnet.lock().holders(ADDRESS), [0]);
    fixture.subnet.lock().assigned.remove(&original);
    assert!(fixture.node().json(["floating-address", "set", ADDRESS]).is_ok());
    wait(TIMEOUT, || fixture.subnet.lock().holders(ADDRESS).pop().context("no holder"))?;

    fixture.node().json(["floating-address", "remove"])?;
    fixture.wait_until_released(ADDRESS)
}
