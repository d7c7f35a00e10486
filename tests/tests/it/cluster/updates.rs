//! Tests rolling updates and the disk operations of a cluster with fake appliances.
//! `make image-test` uses real ones.

pub(crate) mod releases;

use std::{fs, path::Path, process::Command, time::Duration};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster, wait},
    fake_appliance::FakeAppliance,
    node::TestNode,
};
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Writes an update file that is large enough to be transferred in several chunks.
fn write_update_file(folder: &Path, version: &str) -> (String, Vec<u8>) {
    let mut content = format!("{version}\n").into_bytes();
    content.extend((0..2_500_000_u32).map(|number| (number % 251) as u8));
    let path = folder.join(format!("{version}.update"));
    fs::write(&path, &content).unwrap();
    (path.display().to_string(), content)
}

fn run_failing(node: &TestNode, args: &[&str]) -> String {
    let output = node.command(args).unwrap();
    assert!(!output.status.success(), "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn round(cluster: &TestCluster, node: usize) -> Result<Value> {
    Ok(cluster.node(node).json(["update", "cluster", "status"])?["round"].clone())
}

/// Waits until the node requests a reboot, and simulates it.
fn boot(cluster: &mut TestCluster, machine: &FakeAppliance, node: usize) {
    machine.wait_for_restart(TIMEOUT).unwrap_or_else(|error| {
        panic!("node {node}: {error}\n{:#}", round(cluster, 1).unwrap_or_default())
    });
    cluster.stop(node).unwrap();
    machine.boot();
    cluster.restart(node).unwrap();
}

#[test]
fn rolling_update_proceeds_in_order_and_stops_at_first_failure() {
    let folder = tempfile::tempdir().unwrap();
    let machines: Vec<_> = (1..=3)
        .map(|number| FakeAppliance::start(folder.path(), &format!("m{number}"), "1.0.0").unwrap())
        .collect();
    let wrappers = machines.iter().map(FakeAppliance::wrapper).collect();
    let options = ClusterOptions { wrappers, ..ClusterOptions::nodes(3) };
    let mut cluster = TestCluster::with(options).unwrap();
    let versions = || machines.iter().map(|machine| machine.state().running).collect::<Vec<_>>();

    let nonsense = folder.path().join("nonsense");
    fs::write(&nonsense, "nonsense").unwrap();
    let start = ["update", "cluster", "start"];
    let stderr =
        run_failing(cluster.node(1), &[&start[..], &[nonsense.to_str().unwrap()]].concat());
    assert!(stderr.contains("not a Posthouse update"), "{stderr}");

    // Node 2 is updated first, and the release fails its trial there.
    let (bad, _) = write_update_file(folder.path(), "1.1.0");
    machines[1].fail_trial_of("1.1.0");
    cluster.node(1).json([&start[..], &[&bad]].concat()).unwrap();
    boot(&mut cluster, &machines[1], 2);
    let stopped = wait(TIMEOUT, || {
        let round = round(&cluster, 3)?;
        ensure!(round["state"] == "stopped", "{round:#}");
        Ok(round)
    });
    let stopped = stopped.unwrap();
    assert!(stopped["note"].as_str().unwrap().contains("it is bad"), "{stopped:#}");
    assert_eq!(versions(), ["1.0.0"; 3]);
    assert!(machines[2].state().content.is_empty(), "node 3 was not to be touched");

    // The next release works. The leader is updated last, and finishes the rollout after its own
    // restart.
    let (good, content) = write_update_file(folder.path(), "1.2.0");
    cluster.node(1).json([&start[..], &[&good]].concat()).unwrap();
    for node in [2, 3, 1] {
        boot(&mut cluster, &machines[node - 1], node);
    }
    wait(TIMEOUT, || {
        let round = round(&cluster, 2)?;
        ensure!(round["state"] == "done" && round["done"] == json!([2, 3, 1]), "{round:#}");
        Ok(())
    })
    .unwrap();
    assert_eq!(versions(), ["1.2.0"; 3]);
    assert!(machines.iter().all(|machine| machine.state().content == content));
}

#[test]
fn non_appliance_node_explains_how_to_update() {
    let node = TestNode::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (path, _) = write_update_file(folder.path(), "2.0.0");
    for args in [
        &["update", "install", &path][..],
        &["update", "revert"],
        &["update", "cluster", "start", &path],
    ] {
        let stderr = run_failing(&node, args);
        assert!(stderr.contains("restart the `posthouse` service"), "{args:?}: {stderr}");
    }
    let (_, body) = api(&node, "updates/install", Some(json!({ "version": "2.0.0" })));
    assert!(body.contains("not an appliance"), "{body}");
    let status = node.json(["update", "cluster", "status"]).unwrap();
    assert_eq!(status["nodes"][0]["appliance"], false);
    assert!(
        status["nodes"][0]["note"].as_str().unwrap().contains("restart the `posthouse` service")
    );
}

/// Sends a request to the admin API of a node, and returns the status and the body.
fn api(node: &TestNode, path: &str, body: Option<Value>) -> (String, String) {
    let token = fs::read_to_string(node.data().join("command-line.token")).unwrap();
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--insecure", "--write-out", "\n%{http_code}"]);
    curl.args(["--header", &format!("Authorization: Bearer {}", token.trim())]);
    if let Some(body) = body {
        curl.args(["--json", &body.to_string()]);
    }
    let output = curl.arg(format!("https://{}/api/v1/{path}", node.port("admin"))).output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    let (body, status) = text.rsplit_once('\n').unwrap();
    (status.to_owned(), body.to_owned())
}

#[test]
fn any_node_lists_the_disks_of_an_appliance_and_starts_its_move() {
    let folder = tempfile::tempdir().unwrap();
    let machine = FakeAppliance::start(folder.path(), "m2", "1.0.0").unwrap();
    let wrappers = vec![Vec::new(), machine.wrapper()];
    let cluster =
        TestCluster::with(ClusterOptions { wrappers, ..ClusterOptions::nodes(2) }).unwrap();
    let request = |node: u64, disk: &str| {
        api(cluster.node(1), "disks/move", Some(json!({ "node": node, "disk": disk })))
    };
    for (node, disk, expected) in [(1, "sdb", "not an appliance"), (2, "../sdb", "device name")] {
        let (status, body) = request(node, disk);
        assert!(status.starts_with('4') && body.contains(expected), "{status} {body}");
    }
    assert_eq!(machine.state().data_disk, None);
    assert_eq!(request(2, "sdb").0, "202");
    let nodes: Value = serde_json::from_str(&api(cluster.node(1), "disks", None).1).unwrap();
    assert!(nodes[0]["note"].as_str().unwrap().contains("not an appliance"), "{nodes:#}");
    assert_eq!(nodes[1]["disks"]["data_disk"], "sdb", "{nodes:#}");
}
