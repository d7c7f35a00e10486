//! Tests the procedures for nodes that are lost, outdated or being decommissioned: recover,
//! promote, rejoin, drain and leave.

use std::time::Duration;

use anyhow::{Context, ensure};
use posthouse_tests::{
    checker::check_history,
    cluster::{TestCluster, wait},
    history::Op,
    load::{Load, LoadOptions, NodeEndpoint, message, read_final_views},
    node::TestNode,
};

const TIMEOUT: Duration = Duration::from_secs(60);

fn deliver(cluster: &TestCluster, node: usize, user: &str, id: &str) {
    wait(TIMEOUT, || {
        let mut smtp = NodeEndpoint::for_node(cluster, node)?.smtp(TIMEOUT)?;
        let reply = smtp.deliver(&format!("{user}@example.test"), &message(id))?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
}

/// Waits until a node shows each of these messages exactly once in a user's INBOX.
fn expect_messages(cluster: &TestCluster, node: usize, user: &str, ids: &[&str]) {
    wait(TIMEOUT, || {
        let mut imap = NodeEndpoint::for_node(cluster, node)?.imap(user, TIMEOUT)?;
        let found = imap.message_ids("INBOX")?;
        for id in ids {
            let times = found.iter().filter(|one| one == id).count();
            ensure!(times == 1, "node {node} shows {user} {found:?}: {id} {times} times");
        }
        Ok(())
    })
    .unwrap_or_else(|error| {
        panic!("{error:#}\n{:#}\n{}", cluster.status(node).unwrap_or_default(), cluster.logs())
    });
}

/// Runs a CLI command and returns its output. It retries failures until the timeout, because quorum
/// is lost briefly on a busy machine.
fn run_ok(node: &TestNode, args: &[&str]) -> String {
    wait(TIMEOUT, || {
        let output = node.command(args)?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{args:?}: {errors}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", node.log()))
}

/// Runs a CLI command that must fail, and returns its standard error.
fn run_failing(node: &TestNode, args: &[&str]) -> String {
    let output = node.command(args).unwrap();
    assert!(!output.status.success(), "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Recovers the cluster on the surviving node with one command, after checking that its dry run
/// describes the possible data loss.
fn recover_on_survivor(cluster: &mut TestCluster, survivor: usize, lost: &[usize]) {
    let lost: Vec<String> = lost.iter().map(usize::to_string).collect();
    let recover_args = ["cluster", "recover", "--lost", &lost.join(",")];
    // A node that was just killed may still count as reachable.
    let plan = wait(TIMEOUT, || {
        let plan = cluster.node(survivor).command([&recover_args[..], &["--dry-run"]].concat())?;
        ensure!(plan.status.success(), "{}", String::from_utf8_lossy(&plan.stderr));
        Ok(String::from_utf8_lossy(&plan.stdout).into_owned())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    let year = "has the changes until 20";
    let copy = format!("the replica on node {survivor}");
    let last = lost.last().unwrap();
    for wanted in
        [year, &copy, "messages and changes until 20", &format!("{last} had accepted any")]
    {
        assert!(plan.contains(wanted), "{wanted} is missing in:\n{plan}");
    }
    run_ok(cluster.node(survivor), &[&recover_args[..], &["--yes"]].concat());
    cluster.node_mut(survivor).reload_ports().unwrap();
    let status = cluster.status(survivor).unwrap();
    let stores = status["stores"].as_array().unwrap();
    assert!(stores.iter().all(|store| store["quorum"] == true), "{status:#}");
    let again = run_failing(cluster.node(survivor), &["cluster", "recover", "--yes"]);
    assert!(again.contains("nothing to recover"), "{again}");
    cluster.node(survivor).wait_for_log(&["renewed the synchronisation states"]).unwrap();
}

/// Checks the status on node 2 after the loss of node 1, which was the only voter of store 1 and of
/// the directory.
fn check_status_names_last_replicas(cluster: &TestCluster) -> anyhow::Result<()> {
    let status = cluster.status(2)?;
    let domain = &status["domain_group"];
    ensure!(domain["voters"] == serde_json::json!([1]), "{domain}");
    let stores = status["stores"].as_array().context("no stores")?;
    let first = stores.iter().find(|store| store["id"] == 1).context("no store 1")?;
    let replicas = first["replicas"].as_array().context("no replicas")?;
    let votes: Vec<_> = replicas.iter().map(|one| (&one["node"], &one["voter"])).collect();
    ensure!(votes == [(&1.into(), &true.into()), (&2.into(), &false.into())], "{first}");
    ensure!(replicas[1]["lag"] == 0 && replicas[1]["last_change"].is_u64(), "{first}");
    let nodes = status["nodes"].as_array().context("no nodes")?;
    let output_text = nodes[1]["what_if_lost"].as_str().context("nothing is said")?;
    ensure!(
        output_text.contains("store 1 is already unavailable, and this may be"),
        "{output_text}"
    );
    Ok(())
}

/// Overwrites the start of a database, as a faulty disk might. The WAL is removed, because it could
/// still hold all the data.
fn corrupt_database(path: &std::path::Path) {
    let _ = std::fs::remove_file(format!("{}-wal", path.display()));
    let mut bytes = std::fs::read(path).unwrap();
    let end = bytes.len().min(4096);
    bytes[..end].fill(0x5a);
    std::fs::write(path, bytes).unwrap();
}

#[test]
fn corrupt_databases_are_rebuilt_from_other_nodes() {
    let mut cluster = TestCluster::start(3).unwrap();
    deliver(&cluster, 1, "anna", "before");
    cluster.wait_until_healthy().unwrap();
    cluster.stop(3).unwrap();
    let data = cluster.node(3).data().to_owned();
    let files = ["store-1/store.db", "domain/directory.sqlite"];
    files.iter().for_each(|file| corrupt_database(&data.join(file)));
    deliver(&cluster, 1, "anna", "meanwhile");
    cluster.restart(3).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    cluster.wait_until_healthy().unwrap();
    for file in files {
        let (folder, name) = file.split_once('/').unwrap();
        let quarantined = data.join(folder).join("damaged").join(name);
        assert!(quarantined.exists(), "{} is kept for a while", quarantined.display());
    }
    cluster.node(3).wait_for_log(&["store", "was lost and is being restored"]).unwrap();
    cluster.kill(1).unwrap();
    expect_messages(&cluster, 3, "anna", &["before", "meanwhile"]);
}

#[test]
fn single_node_suggests_a_remedy_for_corrupt_database() {
    let mut cluster = TestCluster::start(1).unwrap();
    cluster.stop(1).unwrap();
    corrupt_database(&cluster.node(1).data().join("store-1/store.db"));
    assert!(cluster.restart(1).is_err());
    let log = cluster.node(1).log();
    assert!(log.contains("no other node has a replica") && log.contains("backup"), "{log}");
    assert!(!cluster.node(1).data().join("store-1/damaged").exists(), "nothing is moved away");
}

#[test]
fn survivor_of_two_nodes_resumes_after_recover_command() {
    let mut cluster = TestCluster::start(2).unwrap();
    for user in ["anna", "bob"] {
        deliver(&cluster, 1, user, "before");
    }
    cluster.wait_until_healthy().unwrap();
    cluster.kill(1).unwrap();
    // Node 2 cannot know whether node 1 is dead. The store that it leads accepts and queues mail
    // for the mailboxes of node 1.
    deliver(&cluster, 2, "anna", "alone");
    let refusal = run_failing(cluster.node(2), &["cluster", "promote", "1", "2", "--yes"]);
    assert!(!refusal.is_empty());
    wait(TIMEOUT, || check_status_names_last_replicas(&cluster))
        .unwrap_or_else(|error| panic!("{error:#}"));
    recover_on_survivor(&mut cluster, 2, &[1]);
    for user in ["anna", "bob"] {
        deliver(&cluster, 2, user, "after");
        expect_messages(&cluster, 2, user, &["before", "after"]);
    }
    cluster.wait_until_delivered().unwrap();
    expect_messages(&cluster, 2, "anna", &["before", "alone", "after"]);
    // The lost node learns that it was removed, whatever data it has.
    assert!(cluster.restart(1).is_err() || cluster.node(1).wait_for_log(&["removed"]).is_ok());
    expect_messages(&cluster, 2, "anna", &["before", "alone", "after"]);
}

#[test]
fn mailbox_lost_with_its_store_is_recreated_in_previous_store() {
    let mut cluster = TestCluster::start(3).unwrap();
    run_ok(cluster.node(1), &["store", "set-replicas", "3", "1", "--yes"]);
    wait(TIMEOUT, || {
        let stores = cluster.status(1)?["stores"].clone();
        let third = stores.as_array().into_iter().flatten().find(|store| store["id"] == 3);
        let replicas = third.and_then(|store| store["replicas"].as_array()).context("no store")?;
        ensure!(replicas.len() == 1 && replicas[0]["node"] == 3, "{replicas:?}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    cluster.move_mailbox("anna", 1).unwrap();
    deliver(&cluster, 1, "anna", "before");
    cluster.move_mailbox("anna", 3).unwrap();
    expect_messages(&cluster, 1, "anna", &["before"]);
    cluster.kill(3).unwrap();
    // The contents of the dead node are known although it is unreachable.
    let loss = "only replica of store 3 with 1 mailboxes: they would be lost";
    wait(TIMEOUT, || {
        let refusal = run_failing(cluster.node(1), &["cluster", "remove", "3", "--yes"]);
        ensure!(refusal.contains(loss) && !refusal.contains("no quorum"), "{refusal}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    let plan = run_ok(cluster.node(1), &["cluster", "remove", "3", "--force", "--yes"]);
    assert!(plan.contains(loss), "{plan}");
    deliver(&cluster, 2, "anna", "after");
    expect_messages(&cluster, 2, "anna", &["after"]);
}

#[test]
fn survivor_of_three_nodes_recovers_from_permanent_quorum_loss() {
    let mut cluster = TestCluster::start(3).unwrap();
    for user in ["anna", "bob"] {
        deliver(&cluster, 2, user, "before");
    }
    cluster.wait_until_healthy().unwrap();
    let refusal = run_failing(cluster.node(3), &["cluster", "recover", "--lost", "1,2", "--yes"]);
    assert!(refusal.contains("node 1 (n1.example.test) is responding"), "{refusal}");
    cluster.kill(1).unwrap();
    cluster.kill(2).unwrap();
    wait(TIMEOUT, || {
        let refusal = run_failing(cluster.node(3), &["cluster", "recover", "--lost", "1", "--yes"]);
        ensure!(refusal.contains("declare it lost as well"), "{refusal}");
        Ok(())
    })
    .unwrap();
    recover_on_survivor(&mut cluster, 3, &[1, 2]);
    for user in ["anna", "bob"] {
        deliver(&cluster, 3, user, "after");
        expect_messages(&cluster, 3, user, &["before", "after"]);
    }
    // New nodes can join the recovered cluster.
    let number = cluster.add("main").unwrap();
    expect_messages(&cluster, number, "bob", &["before", "after"]);
}

#[test]
fn replacement_node_becomes_home_of_mailboxes() {
    let mut cluster = TestCluster::start(3).unwrap();
    // Each node is the home of one mailbox.
    cluster.move_mailbox("chen", 2).unwrap();
    cluster.move_mailbox("bob", 3).unwrap();
    deliver(&cluster, 1, "bob", "before");
    cluster.wait_until_healthy().unwrap();
    cluster.kill(3).unwrap();
    let code = wait(TIMEOUT, || {
        let outcome = cluster.node(1).json(["cluster", "replace", "3", "--yes"])?;
        Ok(outcome["invite"]["code"].as_str().context("no code")?.to_owned())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    assert_eq!(cluster.add_with("main", Some(code)).unwrap(), 4);
    expect_messages(&cluster, 4, "bob", &["before"]);
    // The new node must first have been reachable for half a minute.
    wait(TIMEOUT * 2, || {
        let stores = cluster.status(1)?["stores"].clone();
        let leads = |store: &&serde_json::Value| {
            store["home"] == 4 && store["leader"] == 4 && store["mailboxes"] != 0
        };
        let found = stores.as_array().into_iter().flatten().find(leads);
        found.with_context(|| format!("{stores:#}")).map(drop)
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    expect_messages(&cluster, 2, "bob", &["before"]);
}

/// Rotates the cluster CA and waits until the old one is untrusted. `meanwhile` runs during the
/// rotation.
fn rotate_ca(cluster: &mut TestCluster, meanwhile: impl FnOnce(&mut TestCluster)) {
    let fingerprint = |cluster: &TestCluster| -> anyhow::Result<(String, String)> {
        let ca = cluster.status(1)?["authority"].clone();
        let text = |name: &str| Some(ca[name].as_str()?.to_owned());
        text("fingerprint").zip(text("next_fingerprint")).context("no authority")
    };
    let (before, _) = fingerprint(cluster).unwrap();
    wait(TIMEOUT, || cluster.node(1).json(["cluster", "rotate-ca", "--yes"])).unwrap();
    meanwhile(cluster);
    wait(TIMEOUT, || {
        let (now, next) = fingerprint(cluster)?;
        ensure!(now != before && next.is_empty(), "{now} is being replaced by {next}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
}

/// Attack A40.
#[test]
fn ca_rotation_completes_under_load_and_across_node_restart() {
    let mut cluster = TestCluster::start(3).unwrap();
    let options = LoadOptions::default();
    let load = Load::start(&cluster, options.clone()).unwrap();
    load.wait_for(100, TIMEOUT).unwrap();
    let began: Vec<_> = (1..=3).map(|number| cluster.node(number).log().len()).collect();
    rotate_ca(&mut cluster, |_| load.wait_for(100, TIMEOUT).unwrap());
    // Connections that were authenticated with the old CA are renewed within seconds.
    load.wait_for(400, TIMEOUT).unwrap();
    let history = load.recorder().history();
    let deliveries = history.iter().filter(|one| matches!(one.op, Op::Deliver { .. }));
    let failures: Vec<_> = deliveries.filter(|one| !one.outcome.is_done()).collect();
    assert!(failures.is_empty(), "{failures:?}");
    for (number, began) in (1..).zip(began) {
        let log = cluster.node(number).log().split_off(began);
        let failures = [
            "cannot be reached",
            "node is unreachable",
            "cannot renew the connection",
            "certificate is not",
            "certificate was not issued",
        ];
        let bad = log.lines().find(|line| failures.iter().any(|text| line.contains(text)));
        assert_eq!(bad, None, "node {number}");
    }

    // An offline node blocks the rotation, and rejoins normally when it restarts.
    cluster.stop(3).unwrap();
    load.refresh(&cluster);
    rotate_ca(&mut cluster, |cluster| {
        load.wait_for(200, TIMEOUT).unwrap();
        let waits = cluster.status(1).unwrap()["authority"]["waiting_for"].clone();
        assert!(waits.as_array().unwrap().contains(&3.into()), "{waits}");
        cluster.restart(3).unwrap();
        load.refresh(cluster);
    });
    load.wait_for(200, TIMEOUT).unwrap();
    let history = load.finish();
    cluster.wait_until_healthy().unwrap();
    let (last, damaged) = read_final_views(&cluster, 3, &options.mailboxes).unwrap();
    let report = check_history(&history, &last, &damaged);
    assert!(report.violations.is_empty() && report.acknowledged > 200, "{report:#?}");
}

#[test]
fn node_that_missed_ca_rotation_rejoins_with_its_data() {
    let mut cluster = TestCluster::start(3).unwrap();
    deliver(&cluster, 1, "anna", "before");
    cluster.wait_until_healthy().unwrap();
    cluster.stop(3).unwrap();
    wait(TIMEOUT, || cluster.node(1).json(["cluster", "rotate-ca", "--yes"])).unwrap();
    // The offline node blocks the rotation, so `--finish` forces it.
    wait(TIMEOUT, || {
        let output = cluster.node(1).command(["cluster", "rotate-ca", "--finish", "--yes"])?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    })
    .unwrap();
    deliver(&cluster, 2, "anna", "meanwhile");
    // The node serves its local data and reports how to rejoin.
    cluster.restart(3).unwrap();
    cluster.node(3).wait_for_log(&[" CA ", "posthouse join --again CODE"]).unwrap();
    for node in [1, 3] {
        let warnings = cluster.status(node).unwrap()["warnings"].to_string();
        assert!(warnings.contains("posthouse join --again CODE"), "node {node}: {warnings}");
    }
    cluster.stop(3).unwrap();
    let code = wait(TIMEOUT, || cluster.invite(1)).unwrap();
    let wrong = run_failing(cluster.node(3), &["join", &code]);
    assert!(wrong.contains("--again") || wrong.contains("already"), "{wrong}");
    run_ok(cluster.node(3), &["join", "--again", &code]);
    cluster.restart(3).unwrap();
    cluster.wait_until_healthy().unwrap();
    expect_messages(&cluster, 3, "anna", &["before", "meanwhile"]);
    let nodes = cluster.status(1).unwrap()["nodes"].as_array().unwrap().len();
    assert_eq!(nodes, 3, "it is the same member");
}

#[test]
fn node_drained_while_offline_removes_its_replicas_on_restart() {
    let mut cluster = TestCluster::start(3).unwrap();
    deliver(&cluster, 1, "anna", "before");
    cluster.wait_until_healthy().unwrap();
    let stores = |cluster: &TestCluster| -> Vec<String> {
        let names = std::fs::read_dir(cluster.node(3).data()).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("store-")).collect()
    };
    assert!(!stores(&cluster).is_empty(), "node 3 has no replica");
    cluster.stop(3).unwrap();
    run_ok(cluster.node(1), &["store", "drain", "3", "--yes"]);
    cluster.restart(3).unwrap();
    wait(TIMEOUT, || {
        let left = stores(&cluster);
        ensure!(left.is_empty(), "node 3 still has {left:?}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    expect_messages(&cluster, 3, "anna", &["before"]);
}

#[test]
fn node_drains_and_leaves_while_mail_is_delivered() {
    let cluster = TestCluster::start(2).unwrap();
    for user in ["anna", "bob"] {
        deliver(&cluster, 1, user, "before");
    }
    cluster.wait_until_healthy().unwrap();
    run_ok(cluster.node(2), &["store", "drain", "1", "--yes"]);
    deliver(&cluster, 1, "anna", "draining");
    wait(TIMEOUT, || {
        let status = cluster.status(2)?;
        let stores = status["stores"].as_array().context("no stores")?;
        let led = stores.iter().filter(|store| store["leader"] == 1).count();
        ensure!(led == 0, "node 1 still leads {led} stores");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    // The administrator cancels twice: first the drain, then the leave.
    run_ok(cluster.node(2), &["store", "undrain", "1", "--yes"]);
    // A node without replicas would leave before the request can be cancelled.
    cluster.wait_until_healthy().unwrap();
    run_ok(cluster.node(1), &["cluster", "leave", "--yes"]);
    run_ok(cluster.node(2), &["store", "undrain", "1", "--yes"]);
    let state = cluster.status(2).unwrap()["nodes"][0]["state"].clone();
    assert_eq!(state, "active", "{}", cluster.logs());
    run_ok(cluster.node(1), &["cluster", "leave", "--yes"]);
    wait(TIMEOUT, || {
        let status = cluster.status(2)?;
        let nodes = status["nodes"].as_array().context("no nodes")?;
        let first = nodes.iter().find(|node| node["id"] == 1);
        let gone = first.is_none_or(|node| node["state"] == "removed");
        ensure!(gone, "node 1 is still there: {first:?}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    let pid = nix::unistd::Pid::from_raw(cluster.node(1).pid() as i32);
    wait(TIMEOUT, || {
        let ended = nix::sys::wait::waitpid(pid, Some(nix::sys::wait::WaitPidFlag::WNOHANG));
        ensure!(!matches!(ended, Ok(nix::sys::wait::WaitStatus::StillAlive)), "it still runs");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    for user in ["anna", "bob"] {
        deliver(&cluster, 2, user, "after");
        expect_messages(&cluster, 2, user, &["before", "after"]);
    }
    expect_messages(&cluster, 2, "anna", &["draining"]);
}
