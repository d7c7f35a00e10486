//! Tests the path of a release from the publisher's commands through a web server to a node.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster, wait},
    fake_appliance::FakeAppliance,
    node::{NodeOptions, TestNode, server_binary},
};
use serde_json::Value;

use super::{TIMEOUT, run_failing};

/// Returns an address of the test's own network namespace. Nodes download nothing from loopback.
fn own_address() -> Ipv4Addr {
    let interfaces = nix::ifaddrs::getifaddrs().unwrap();
    interfaces
        .filter_map(|interface| interface.address?.as_sockaddr_in().map(|address| address.ip()))
        .find(|address| !address.is_loopback() && !address.is_link_local())
        .unwrap()
}

/// Serves the files of `folder`, and returns the URL of the index.
pub(crate) fn serve(folder: PathBuf) -> String {
    let listener = TcpListener::bind((own_address(), 0)).unwrap();
    let url = format!("http://{}/releases.index", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(std::io::Result::ok);
            let request: String = lines.take_while(|line| !line.is_empty()).collect();
            let name = request.split([' ', '/']).nth(2).unwrap_or_default();
            let body = fs::read(folder.join(name)).unwrap_or_default();
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            // The node may have been stopped in the meantime.
            let _ = stream.write_all(&[head.into_bytes(), body].concat());
        }
    });
    url
}

fn run_publisher(folder: &Path, arguments: &str) {
    let mut command = Command::new(server_binary());
    command.current_dir(folder).arg("update").args(arguments.split_whitespace());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{arguments}: {output:?}");
}

pub(crate) fn publish(folder: &Path, version: &str, options: &str) {
    for part in ["posthouse.efi", "vmlinuz", "initrd", "release.cfg", "root.img"] {
        fs::write(folder.join(part), version).unwrap();
    }
    let update = format!("{version}.update");
    run_publisher(folder, &format!("pack . --release {version} --key key --output {update}"));
    run_publisher(
        folder,
        &format!("index --key key --output releases.index --add {update} {options}"),
    );
}

/// Creates the publisher's keys, and returns the environment of a node that trusts the first one.
fn prepare_installation(folder: &Path) -> Result<Vec<(String, String)>> {
    fs::create_dir(folder.join("update-keys"))?;
    run_publisher(folder, "new-key update-keys/release");
    run_publisher(folder, "new-key key --replaces update-keys/release");
    fs::write(folder.join("release.json"), r#"{"version":"1.0.0","built":0,"kind":"appliance"}"#)?;
    Ok(vec![("POSTHOUSE_RELEASE_DIR".to_owned(), folder.display().to_string())])
}

/// Starts a node on a fake appliance that runs 1.0.0 and trusts the releases in `folder`.
pub(crate) fn start_appliance(folder: &Path) -> Result<(TestNode, FakeAppliance)> {
    let machine = FakeAppliance::start(folder, "machine", "1.0.0")?;
    let node = TestNode::with(NodeOptions {
        wrapper: machine.wrapper(),
        environment: prepare_installation(folder)?,
        ..NodeOptions::default()
    })?;
    Ok((node, machine))
}

fn update(node: &TestNode, arguments: &str) -> Result<Value> {
    node.json(["update", "cluster"].into_iter().chain(arguments.split(' ')))
}

fn wait_for_status(node: &TestNode, pointer: &str, text: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let status = update(node, "status")?;
        let found = status.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        ensure!(found.contains(text), "{status:#}");
        Ok(())
    })
}

fn reboot(node: &mut TestNode, machine: &FakeAppliance) -> Result<()> {
    machine.wait_for_restart(TIMEOUT)?;
    node.stop()?;
    machine.boot();
    node.spawn()
}

#[test]
fn published_release_is_installed_in_the_window_once_or_on_request() -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = temporary.path();
    let (mut node, machine) = start_appliance(folder)?;
    assert!(node.json(["status"])?.to_string().contains("the system image of"));

    // Saving the URL starts a check.
    publish(folder, "1.0.0-1", "--security");
    update(&node, &format!("settings --index-url {}", serve(folder.to_owned())))?;
    wait_for_status(&node, "/check/available/version", "1.0.0-1")?;
    assert!(node.json(["status"])?.to_string().contains("security update 1.0.0-1 is available"));

    // The window installs the release, which fails its trial. The next run of the job declines it.
    machine.fail_trial_of("1.0.0-1");
    update(&node, "settings --window daily")?;
    reboot(&mut node, &machine)?;
    wait_for_status(&node, "/check/window_problem", "it is bad")?;
    update(&node, "settings --window Mon-Sun")?;
    wait(TIMEOUT, || {
        let jobs = node.json(["job", "list"])?;
        ensure!(jobs.to_string().contains("it is bad"), "{jobs:#}");
        Ok(())
    })?;
    assert_eq!(machine.state().written, "");
    update(&node, "settings --window=")?;

    // A download that differs from the index is not installed, although its manifest is signed.
    publish(folder, "1.1.0", "--previous releases.index");
    assert_eq!(update(&node, "check")?["available"]["security"], true);
    let path = folder.join("1.1.0.update");
    let content = fs::read(&path)?;
    fs::write(&path, &content[..content.len() - 1])?;
    let stderr = run_failing(&node, &["update", "cluster", "install"]);
    assert!(stderr.contains("does not match the release index"), "{stderr}");

    fs::write(&path, &content)?;
    update(&node, "install")?;
    reboot(&mut node, &machine)?;
    wait_for_status(&node, "/round/state", "done")?;
    assert_eq!(machine.state().content, content);
    assert_eq!(update(&node, "check")?["available"], Value::Null);
    Ok(())
}

#[test]
fn maintenance_window_updates_one_node_at_a_time() -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = temporary.path();
    let machines = (1..=3)
        .map(|number| FakeAppliance::start(folder, &format!("m{number}"), "1.0.0"))
        .collect::<Result<Vec<_>>>()?;
    let mut cluster = TestCluster::with(ClusterOptions {
        wrappers: machines.iter().map(FakeAppliance::wrapper).collect(),
        environment: prepare_installation(folder)?,
        ..ClusterOptions::nodes(3)
    })?;
    publish(folder, "1.1.0", "");
    update(cluster.node(3), &format!("settings --index-url {}", serve(folder.to_owned())))?;
    for number in 1..=3 {
        wait_for_status(cluster.node(number), "/check/available/version", "1.1.0")?;
    }

    // The window opens on all nodes at once. Only node 1 starts a rollout, and is updated last.
    update(cluster.node(3), "settings --window daily")?;
    for (done, number) in [2, 3, 1].into_iter().enumerate() {
        machines[number - 1].wait_for_restart(TIMEOUT)?;
        cluster.stop(number)?;
        let written = machines.iter().filter(|machine| !machine.state().content.is_empty());
        assert_eq!(written.count(), done + 1, "while node {number} restarts");
        machines[number - 1].boot();
        cluster.restart(number)?;
    }
    wait_for_status(cluster.node(2), "/round/state", "done")?;
    assert!(machines.iter().all(|machine| machine.state().running == "1.1.0"));
    Ok(())
}
