//! Tests multi-node clusters: joining by invite code, serving any user from any node, node
//! failures, partitions and mailbox moves.

use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use posthouse_tests::{
    checker::{CheckReport, check_history},
    cluster::{ClusterOptions, TestCluster, deliver_during_idle, wait},
    load::{Load, LoadOptions, NodeEndpoint, REGISTER_SETTING, message, read_final_views},
    node::{PASSWORD, TestNode, server_binary},
    nxdomain_server::start_nxdomain_server,
    wire::{Imap, LineStream, Smtp},
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A setting that the load clients do not change.
const OTHER_SETTING: &str = "ldap.time_limit_seconds";

fn imap(cluster: &TestCluster, node: usize, user: &str) -> Imap {
    NodeEndpoint::for_node(cluster, node).unwrap().imap(user, TIMEOUT).unwrap()
}

fn deliver(cluster: &TestCluster, node: usize, user: &str, id: &str) -> String {
    cluster.deliver(node, user, id).unwrap()
}

/// Waits until a node shows exactly these messages in a user's INBOX.
fn expect_inbox(cluster: &TestCluster, node: usize, user: &str, ids: &[&str]) {
    cluster.wait_for_inbox(node, user, ids).unwrap();
}

/// Runs a CLI command that must fail, and returns its standard error.
fn run_failing(node: &TestNode, args: &[&str]) -> String {
    let output = node.command(args).unwrap();
    assert!(!output.status.success(), "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Returns the status of a node as node 1 reports it.
fn state(cluster: &TestCluster, number: u64) -> anyhow::Result<serde_json::Value> {
    let status = cluster.status(1)?;
    let nodes = status["nodes"].as_array().context("no nodes")?;
    nodes.iter().find(|node| node["id"] == number).cloned().context("not listed")
}

fn finish_and_check(cluster: &TestCluster, load: Load, options: &LoadOptions) -> CheckReport {
    let history = load.finish();
    cluster.wait_until_healthy().unwrap();
    let (last, damaged) = read_final_views(cluster, 1, &options.mailboxes).unwrap();
    let report = check_history(&history, &last, &damaged);
    assert!(report.violations.is_empty(), "{report:#?}");
    report
}

/// Returns the longest time that an IMAP client waits for a STORE response while `event` runs.
fn longest_store_latency(cluster: &TestCluster, user: &str, event: impl FnOnce()) -> Duration {
    let mut client = imap(cluster, 2, user);
    client.ok("SELECT INBOX").unwrap();
    // The deadline stops the client thread if `event` panics.
    let (done, end) = (AtomicBool::new(false), Instant::now() + TIMEOUT * 8);
    std::thread::scope(|scope| {
        let changes = scope.spawn(|| {
            let mut longest = Duration::ZERO;
            while !done.load(Ordering::Relaxed) && Instant::now() < end {
                for change in ["+", "-"] {
                    let begin = Instant::now();
                    client.ok(&format!("STORE 1 {change}FLAGS (\\Flagged)")).unwrap();
                    longest = longest.max(begin.elapsed());
                }
                std::thread::sleep(Duration::from_millis(10));
            }
            longest
        });
        event();
        done.store(true, Ordering::Relaxed);
        changes.join().unwrap()
    })
}

#[test]
fn any_node_serves_any_user() {
    let cluster = TestCluster::start(3).unwrap();
    for (from, to) in [(1, 3), (2, 1), (3, 2)] {
        let id = format!("from-{from}");
        assert!(deliver(&cluster, from, "bob", &id).starts_with("250"));
        let ids = imap(&cluster, to, "bob").message_ids("INBOX").unwrap();
        assert!(ids.contains(&id), "node {to} shows {ids:?}");
    }

    let mut idle = imap(&cluster, 3, "anna");
    idle.ok("SELECT INBOX").unwrap();
    let mut smtp = NodeEndpoint::for_node(&cluster, 1).unwrap().smtp(TIMEOUT).unwrap();
    for number in 0..9 {
        deliver_during_idle(&mut idle, &mut smtp, &format!("idle-{number}")).unwrap();
    }

    // A change that waits for a frozen mailbox fails when the store's timeout expires, so every
    // STORE succeeds only if the freeze ends before that.
    let waited = longest_store_latency(&cluster, "anna", || {
        [2, 3].into_iter().for_each(|store| cluster.move_mailbox("anna", store).unwrap());
    });
    println!("the slowest STORE during two mailbox moves took {waited:?}");

    // A setting that is changed on one node applies on all of them, and every node accepts LDAP
    // binds.
    let web = NodeEndpoint::for_node(&cluster, 2).unwrap().web(TIMEOUT).unwrap();
    wait(TIMEOUT, || {
        let (status, text) = web.set(REGISTER_SETTING, 777)?;
        ensure!(status == 200, "{status} {text}");
        Ok(())
    })
    .unwrap();
    for number in 1..=3 {
        let node = cluster.node(number);
        wait(TIMEOUT, || {
            let shown = NodeEndpoint::for_node(&cluster, number)?
                .web(TIMEOUT)?
                .setting(REGISTER_SETTING)?;
            ensure!(shown == 777, "node {number} shows {shown}");
            Ok(())
        })
        .unwrap();
        let output = Command::new("ldapsearch")
            .env("LDAPTLS_CACERT", node.ca())
            .args(["-LLL", "-x", "-b", "", "-D", "anna@example.test", "-w", PASSWORD, "-H"])
            .arg(format!("ldaps://127.0.0.1:{}", node.port("ldaps").port()))
            .args(["(mail=chen@example.test)", "mail"])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(text.contains("mail: chen@example.test"), "node {number}: {text} {output:?}");
    }
}

#[test]
fn join_waits_for_approval_when_confirm_joins_is_set() {
    let node = TestNode::start().unwrap();
    node.json(["setting", "set", "cluster.confirm_joins", "true"]).unwrap();
    let code = node.json(["cluster", "invite"]).unwrap()["code"].as_str().unwrap().to_owned();
    let join = |host: &str| {
        let mut join = Command::new(server_binary());
        join.args(["join", &code, "--host", host, "--listen", "free", "--data"]);
        join.arg(node.scratch().join(host)).stdout(Stdio::piped()).stderr(Stdio::piped());
        join
    };
    let first = join("b.example.test").spawn().unwrap();
    let waiting = wait(TIMEOUT, || {
        let invites = node.json(["cluster", "invites"])?;
        let waiting = invites[0]["waiting"].clone();
        ensure!(waiting["host"] == "b.example.test", "{invites}");
        Ok(waiting)
    })
    .unwrap();
    // A second node with the same code is rejected, and the error names the node that is waiting.
    let second = join("c.example.test").output().unwrap();
    let output_text = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(
        !second.status.success() && output_text.contains("b.example.test at 127.0.0.1"),
        "{output_text}"
    );
    assert!(
        run_failing(&node, &["cluster", "admit", "c.example.test", "--yes"]).contains("is waiting")
    );
    let nodes = |node: &TestNode| {
        node.json(["cluster", "status"]).unwrap()["nodes"].as_array().unwrap().clone()
    };
    assert_eq!(nodes(&node).len(), 1);

    node.json(["cluster", "admit", "b.example.test", "--yes"]).unwrap();
    let first = first.wait_with_output().unwrap();
    let output_text = String::from_utf8_lossy(&first.stderr).into_owned();
    assert!(first.status.success(), "{output_text}");
    assert!(output_text.contains(waiting["fingerprint"].as_str().unwrap()), "{output_text}");
    assert_eq!(nodes(&node)[1]["host"], "b.example.test");
}

#[test]
fn invite_code_is_single_use_and_removed_node_stays_rejected() {
    let mut cluster = TestCluster::start(1).unwrap();
    let code = cluster.invite(1).unwrap();
    let join = |cluster: &mut TestCluster, code: String| {
        format!("{:#}", cluster.add_with("main", Some(code)).unwrap_err()).to_lowercase()
    };
    let mut altered = code.clone().into_bytes();
    let middle = altered.len() / 2;
    altered[middle] = if altered[middle] == b'A' { b'B' } else { b'A' };
    let altered = String::from_utf8(altered).unwrap();
    cluster.stop(1).unwrap();
    let error = join(&mut cluster, altered);
    cluster.restart(1).unwrap();
    // The altered code is rejected before anything is sent, because the inviting node was not
    // running.
    assert!(error.contains("altered"), "{error}");

    let revoked = cluster.node(1).json(["cluster", "invite"]).unwrap();
    cluster.node(1).json(["cluster", "revoke", revoked["id"].as_str().unwrap()]).unwrap();
    let error = join(&mut cluster, revoked["code"].as_str().unwrap().to_owned());
    assert!(error.contains("revoked"), "{error}");

    assert_eq!(cluster.add_with("main", Some(code.clone())).unwrap(), 2);
    let error = join(&mut cluster, code);
    assert!(error.contains("used"), "{error}");
    assert_eq!(cluster.add("main").unwrap(), 3);
    cluster.wait_until_healthy().unwrap();

    assert!(deliver(&cluster, 3, "anna", "before").starts_with("250"));
    let output_text = run_failing(cluster.node(1), &["cluster", "remove", "99", "--yes"]);
    assert!(output_text.contains("99"), "{output_text}");
    wait(TIMEOUT, || cluster.node(1).json(["store", "drain", "3", "--yes"])).unwrap();
    wait(TIMEOUT, || {
        let plan = cluster.node(1).command(["cluster", "remove", "3", "--dry-run"])?;
        ensure!(plan.status.success(), "{plan:?}");
        Ok(())
    })
    .unwrap();
    wait(TIMEOUT, || cluster.node(1).json(["cluster", "remove", "3", "--yes"])).unwrap();
    wait(TIMEOUT, || {
        let three = state(&cluster, 3)?;
        ensure!(three["state"] == "removed", "{three}");
        Ok(())
    })
    .unwrap();
    expect_inbox(&cluster, 1, "anna", &["before"]);
    assert!(deliver(&cluster, 1, "anna", "later").starts_with("250"));
    // The removed node restarts with its certificate and its log, and is rejected.
    if cluster.node(3).is_running() {
        let _ = cluster.kill(3);
    }
    let _ = cluster.restart(3);
    std::thread::sleep(Duration::from_secs(1));
    let three = state(&cluster, 3).unwrap();
    assert_eq!((&three["state"], &three["reachable"]), (&"removed".into(), &false.into()));
    expect_inbox(&cluster, 1, "anna", &["before", "later"]);
}

/// Returns `folder` and all files and directories under it.
fn walk_dir(folder: &Path) -> Vec<PathBuf> {
    let mut all = vec![folder.to_owned()];
    let mut at = 0;
    while let Some(path) = all.get(at).cloned() {
        if path.is_dir() {
            all.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        }
        at += 1;
    }
    all
}

/// Changes a setting in preparation for a test. Settings are read-only while a new cluster elects a leader.
fn configure(cluster: &TestCluster, key: &str, value: &str) {
    wait(TIMEOUT, || {
        let output = cluster.node(1).command(["setting", "set", key, value])?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    })
    .unwrap();
}

#[test]
fn leader_crash_and_partition_lose_no_acknowledged_data() {
    let extra_node_toml = format!("dns = '{}'\n", start_nxdomain_server().unwrap());
    let options = ClusterOptions { extra_node_toml, ..ClusterOptions::nodes(3) };
    let mut cluster = TestCluster::with(options).unwrap();
    // The clients act as a trusted gateway, so their mail is filtered by the host from which the
    // gateway received it.
    configure(&cluster, "smtp.trusted_networks", "127.0.0.0/8");
    let options = LoadOptions::default();
    let load = Load::start(&cluster, options.clone()).unwrap();
    load.wait_for(100, TIMEOUT).unwrap();
    let leader = cluster.wait_for_leader(1, 1, |_| true).unwrap();
    cluster.kill(leader).unwrap();
    load.refresh(&cluster);
    load.wait_for(100, TIMEOUT).unwrap();
    let (survivor, host) = (leader % 3 + 1, TestCluster::host(leader));
    let problem = format!("node {leader} ({host}) is unreachable");
    let metric = |value: u8| {
        format!("posthouse_peer_reachable{{node=\"{leader}\",host=\"{host}\"}} {value}")
    };
    cluster.node(survivor).wait_for_health(&problem, true, &metric(0)).unwrap();
    cluster.restart(leader).unwrap();
    load.refresh(&cluster);
    cluster.node(survivor).wait_for_health(&problem, false, &metric(1)).unwrap();
    load.wait_for(100, TIMEOUT).unwrap();

    // During a partition, the side with quorum keeps working, and the other side reports that
    // settings are read-only.
    let domain = cluster.wait_for_leader(1, 0, |_| true).unwrap();
    cluster.partition(&[domain]);
    let web = NodeEndpoint::for_node(&cluster, domain).unwrap().web(TIMEOUT).unwrap();
    wait(TIMEOUT, || {
        let (status, text) = web.set(OTHER_SETTING, 43)?;
        ensure!(status == 503 && text.contains("read_only"), "{status} {text}");
        ensure!(text.contains("settings are read-only"), "{text}");
        Ok(())
    })
    .unwrap();
    assert!(
        run_failing(cluster.node(domain), &["setting", "set", OTHER_SETTING, "43"])
            .contains("read-only")
    );
    load.wait_for(100, TIMEOUT).unwrap();
    cluster.heal().unwrap();
    load.wait_for(100, TIMEOUT).unwrap();
    let report = finish_and_check(&cluster, load, &options);
    assert!(report.acknowledged > 100 && report.registers.0 > 50, "{report:#?}");
    let mut anna = imap(&cluster, 1, "anna");
    anna.ok("SELECT INBOX").unwrap();
    let mut count = |search: &str| {
        let found = anna.ok(&format!("SEARCH {search}")).unwrap();
        let found = found.iter().find_map(|line| line.strip_prefix("* SEARCH")).unwrap_or("");
        found.split_ascii_whitespace().count()
    };
    let by_smtp = count("HEADER Delivered-To anna");
    assert!(by_smtp > 20, "{by_smtp}");
    assert_eq!(count("HEADER X-Posthouse-Rating take HEADER Delivered-To anna"), by_smtp);
}

#[test]
fn session_survives_leader_crash_and_voter_is_replaced_later() {
    let mut cluster = TestCluster::start(4).unwrap();
    configure(&cluster, "cluster.replace_after_seconds", "30");
    assert!(deliver(&cluster, 1, "anna", "before").starts_with("250"));
    let dead = cluster.wait_for_leader(1, 1, |_| true).unwrap();
    let other = if dead == 2 { 3 } else { 2 };
    let mut session = imap(&cluster, other, "anna");
    assert_eq!(session.message_ids("INBOX").unwrap(), ["before"]);
    cluster.kill(dead).unwrap();
    let died = Instant::now();
    wait(TIMEOUT, || {
        let reply = cluster.deliver(other, "anna", "after")?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    })
    .unwrap();
    wait(TIMEOUT, || {
        let ids = session.message_ids("INBOX")?;
        ensure!(ids == ["before", "after"], "{ids:?}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));

    wait(TIMEOUT * 2, || {
        let stores = cluster.status(other)?["stores"].clone();
        let first = stores.as_array().into_iter().flatten().find(|store| store["id"] == 1);
        let replicas = first.and_then(|store| store["replicas"].as_array()).context("no store")?;
        let voters = replicas.iter().filter(|one| one["voter"] == true).map(|one| &one["node"]);
        let voters: Vec<_> = voters.collect();
        ensure!(voters.len() == 3 && !voters.iter().any(|node| **node == dead), "{replicas:?}");
        Ok(())
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));
    assert!(died.elapsed() > Duration::from_secs(25), "not at once: it may come back");
    assert_eq!(session.message_ids("INBOX").unwrap(), ["before", "after"]);
}

#[test]
fn status_reports_no_lost_quorum_after_a_leadership_transfer() {
    let cluster = TestCluster::start(3).unwrap();
    for _ in 0..6 {
        // The node that has just given up the leadership has an outdated status of its successor.
        let leader = cluster.wait_for_leader(1, 1, |_| true).unwrap();
        let successor = (leader % 3 + 1).to_string();
        let transfer = ["store", "transfer", "1", &successor, "--yes"];
        // The cluster controller may be transferring the leadership to the home node.
        wait(TIMEOUT, || cluster.node(leader).json(transfer)).unwrap();
        let status = cluster.status(leader).unwrap();
        assert_eq!(status["stores"][0]["quorum"], true, "{}", status["warnings"]);
    }
}

#[test]
fn mailbox_moves_under_load() {
    let cluster = TestCluster::start(3).unwrap();
    let options = LoadOptions::default();
    let load = Load::start(&cluster, options.clone()).unwrap();
    load.wait_for(150, TIMEOUT).unwrap();
    for store in [2, 3] {
        cluster.move_mailbox("anna", store).unwrap();
        load.wait_for(100, TIMEOUT).unwrap();
    }
    finish_and_check(&cluster, load, &options);
}

#[test]
fn shared_folders_work_on_any_node_after_mailbox_moves() {
    let cluster = TestCluster::start(3).unwrap();
    let run = |args: &str| wait(TIMEOUT, || cluster.node(1).json(args.split(' '))).unwrap();
    for command in [
        "shared-mailbox add info bob",
        "folder share anna INBOX bob --access write",
        "public-folder add News",
        "public-folder add Holidays --kind calendar",
        "folder share public-folders News bob --access write",
        "delegate add info chen",
        "delegate remove info chen",
    ] {
        run(command);
    }
    assert_eq!(run("shared-mailbox list")["items"][0]["members"][0]["mail"], "bob@example.test");
    assert!(run("public-folder list").to_string().contains("@example.test (read)"));
    for (user, store) in [("anna", 2), ("info", 3), ("public-folders", 3)] {
        cluster.move_mailbox(user, store).unwrap();
    }
    let mut bob = imap(&cluster, 3, "bob");
    bob.ok("SELECT Shared/anna/INBOX").unwrap();
    deliver_during_idle(
        &mut bob,
        &mut NodeEndpoint::for_node(&cluster, 1).unwrap().smtp(TIMEOUT).unwrap(),
        "offer",
    )
    .unwrap();
    bob.ok("COPY 1 Public/News").unwrap();
    bob.ok("MOVE 1 Shared/info/INBOX").unwrap();
    expect_inbox(&cluster, 1, "anna", &[]);
    assert_eq!(imap(&cluster, 2, "bob").message_ids("Shared/info/INBOX").unwrap(), ["offer"]);
    let mut chen = imap(&cluster, 2, "chen");
    assert_eq!(chen.message_ids("Public/News").unwrap(), ["offer"]);
    assert!(chen.ok("EXAMINE Shared/info/INBOX").is_err());
    run("folder unshare anna INBOX bob");
    wait(TIMEOUT, || {
        ensure!(imap(&cluster, 3, "bob").ok("EXAMINE Shared/anna/INBOX").is_err(), "still shared");
        Ok(())
    })
    .unwrap();
}

#[test]
fn mailbox_transfer_of_removed_user_survives_leader_crash() {
    const IDS: [&str; 3] = ["a-plain", "b-flagged", "c-below"];
    const FOLDER: &str = "Deleted mailbox - anna@example.test";
    let mut cluster = TestCluster::start(3).unwrap();
    cluster.move_mailbox("anna", 2).unwrap();
    cluster.move_mailbox("bob", 3).unwrap();
    for id in IDS {
        assert!(deliver(&cluster, 1, "anna", id).starts_with("250"));
    }
    expect_inbox(&cluster, 1, "anna", &IDS);
    let mut anna = imap(&cluster, 1, "anna");
    anna.ok("CREATE projects/old").unwrap();
    anna.ok("SELECT INBOX").unwrap();
    anna.ok("STORE 2 +FLAGS (\\Flagged seen-by-anna)").unwrap();
    anna.ok("MOVE 3 projects/old").unwrap();

    let remove_args = ["user", "remove", "anna", "--mail-to", "bob"];
    let tried = cluster.node(1).json([&remove_args[..], &["--dry-run"]].concat()).unwrap();
    assert_eq!((&tried["messages"], &tried["successor"]["folder"]), (&3.into(), &FOLDER.into()));
    cluster.node(1).json(remove_args).unwrap();
    // The leader of the domain group, which runs the transfer, is killed.
    let leader = cluster.wait_for_leader(1, 0, |_| true).unwrap();
    cluster.kill(leader).unwrap();
    cluster.restart(leader).unwrap();
    let gone = || {
        let show = cluster.node(1).json(["user", "show", "anna"]);
        ensure!(show.is_err(), "still there: {}", show?["successor"]);
        let users = cluster.node(1).json(["user", "list"])?;
        ensure!(users["total"].as_u64().is_some_and(|total| total > 1), "{users}");
        anyhow::Ok(())
    };
    wait(TIMEOUT, gone).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.logs()));

    let mut bob = imap(&cluster, 2, "bob");
    let mut below = |folder: &str| bob.message_ids(&format!("\"{FOLDER}/{folder}\"")).unwrap();
    assert_eq!(below("projects/old"), [IDS[2]]);
    assert_eq!(below("INBOX"), IDS[..2]);
    let flags = bob.ok("FETCH 2 (FLAGS)").unwrap();
    assert!(flags[0].contains("\\Flagged") && flags[0].contains("seen-by-anna"), "{flags:?}");
    let late = wait(TIMEOUT, || cluster.deliver(2, "anna", "d-late")).unwrap();
    assert!(late.starts_with("550"), "{late}");
}

#[test]
fn partitioned_sites_work_and_deliver_queued_mail_once() {
    let mut options = ClusterOptions::nodes(3);
    options.sites = ["berlin", "berlin", "hamburg"].map(str::to_owned).to_vec();
    let cluster = TestCluster::with(options).unwrap();
    // Chen's mailbox is stored only in Hamburg.
    let alone = ["store", "set-replicas", "3", "1", "--yes"];
    wait(TIMEOUT, || cluster.node(1).json(alone)).unwrap();
    cluster.move_mailbox("chen", 3).unwrap();
    wait(TIMEOUT, || {
        let status = cluster.status(3)?;
        let stores = status["stores"].as_array().context("no stores")?;
        let three = stores.iter().find(|store| store["id"] == 3).context("no store 3")?;
        ensure!(three["mailboxes"] == 1, "{three}");
        ensure!(three["replicas"].as_array().is_some_and(|all| all.len() == 1), "{three}");
        Ok(())
    })
    .unwrap();
    assert!(deliver(&cluster, 1, "chen", "a-before").starts_with("250"));
    expect_inbox(&cluster, 3, "chen", &["a-before"]);

    cluster.partition(&[3]);
    // In Hamburg, login and local delivery still work.
    let sent = wait(TIMEOUT, || {
        let mut smtp = NodeEndpoint::for_node(&cluster, 3)?.smtp(TIMEOUT)?;
        let reply = smtp.deliver("chen@example.test", &message("b-hamburg"))?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    });
    sent.unwrap();
    expect_inbox(&cluster, 3, "chen", &["a-before", "b-hamburg"]);
    // Mail is accepted within Berlin and in both directions between the sites.
    for (node, user, id) in
        [(1, "anna", "c-berlin"), (2, "chen", "d-to-hamburg"), (3, "anna", "e-to-berlin")]
    {
        wait(TIMEOUT, || {
            let reply = deliver(&cluster, node, user, id);
            ensure!(reply.starts_with("250"), "{id}: {reply}");
            Ok(())
        })
        .unwrap();
    }
    expect_inbox(&cluster, 2, "anna", &["c-berlin"]);
    expect_inbox(&cluster, 3, "chen", &["a-before", "b-hamburg"]);
    cluster.heal().unwrap();
    expect_inbox(&cluster, 1, "chen", &["a-before", "b-hamburg", "d-to-hamburg"]);
    expect_inbox(&cluster, 3, "anna", &["c-berlin", "e-to-berlin"]);
    // No message is delivered a second time.
    std::thread::sleep(Duration::from_secs(1));
    expect_inbox(&cluster, 3, "chen", &["a-before", "b-hamburg", "d-to-hamburg"]);
    expect_inbox(&cluster, 1, "anna", &["c-berlin", "e-to-berlin"]);
}

#[test]
fn failed_login_on_one_node_is_explained_on_all_nodes() {
    let mut cluster = TestCluster::start(3).unwrap();
    let second = cluster.node(2);
    assert!(Imap::login(second.port("imaps"), &second.ca(), "anna", "wrong").is_err());
    let explained = |number: usize| {
        let output = cluster.node(number).command(["auth", "explain", "anna"]).unwrap();
        assert!(output.status.success(), "{output:?}");
        let [out, err] =
            [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        (out, err)
    };
    for number in 1..=3 {
        let (out, err) = explained(number);
        assert!(out.contains("[wrong-password]"), "node {number}: {out}{err}");
        assert!(out.contains(&TestCluster::host(2)) && err.is_empty(), "node {number}: {out}{err}");
    }
    cluster.kill(2).unwrap();
    let (out, err) = {
        let output = cluster.node(1).command(["auth", "explain", "anna"]).unwrap();
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap()).into()
    };
    assert!(!out.contains("[wrong-password]") && err.contains(&TestCluster::host(2)), "{out}{err}");
}

#[test]
fn lockout_counts_failures_across_nodes() {
    let cluster = TestCluster::start(3).unwrap();
    let login = |number: usize, password: &str| {
        let node = cluster.node(number);
        Imap::login(node.port("imaps"), &node.ca(), "anna", password).map(|_| ())
    };
    let all = |password: &str| -> Vec<bool> {
        (1..=3).map(|number| login(number, password).is_ok()).collect()
    };
    assert_eq!(all(PASSWORD), [true; 3]);
    // Each node sees five failures, and the limit is ten.
    for _ in 0..5 {
        assert_eq!(all("wrong"), [false; 3]);
    }
    let again = all(PASSWORD);
    assert_eq!(again, [false; 3], "each node has counted for itself\n{}", cluster.logs());
    let unlocked = cluster.node(2).command(["user", "unlock", "anna"]).unwrap();
    assert!(unlocked.status.success(), "{unlocked:?}");
    wait(TIMEOUT, || {
        ensure!(all(PASSWORD) == [true; 3], "still locked");
        Ok(())
    })
    .unwrap();
}

#[test]
fn tracking_logs_and_rate_limits_are_shared_across_nodes() {
    let extra_node_toml = format!("dns = '{}'\n", start_nxdomain_server().unwrap());
    let cluster =
        TestCluster::with(ClusterOptions { extra_node_toml, ..ClusterOptions::nodes(2) }).unwrap();
    let run_ok = |number: usize, args: &[&str]| {
        let output = cluster.node(number).command(args).unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let set = |name: &str, value: &str| {
        run_ok(1, &["setting", "set", name, value]);
        // After a node has applied its own change, it has also applied all earlier ones.
        run_ok(2, &["setting", "set", name, value]);
    };
    set("smtp.trusted_networks", "127.0.0.0/8");
    let reply = deliver(&cluster, 2, "bob", "missed");
    let id = reply.split("(id ").nth(1).unwrap().split(')').next().unwrap();
    let events = |wanted: &str| {
        wait(TIMEOUT, || {
            let found = cluster.node(1).json(["message", id])?;
            let mut items = found["items"].as_array().context("no items")?.iter();
            items.find(|event| event["what"] == wanted).cloned().with_context(|| found.to_string())
        })
        .unwrap()
    };
    assert_eq!(events("accepted")["node"], TestCluster::host(2));
    let by_part = cluster.node(1).json(["message", "OB@EXAMPLE", "--since", "1h"]).unwrap();
    assert!(by_part["items"].as_array().unwrap().iter().any(|event| event["id"] == id));
    assert!(by_part["partial"].as_array().unwrap().is_empty(), "{by_part}");
    let earlier = cluster.node(1).json(["message", "OB@EXAMPLE", "--before", "1h"]).unwrap();
    assert!(earlier["items"].as_array().unwrap().is_empty(), "{earlier}");
    expect_inbox(&cluster, 1, "bob", &["missed"]);
    assert_eq!(
        run_ok(1, &["message", id, "--is", "spam"]).trim(),
        "The spam filter was trained with the message."
    );
    assert_eq!(events("corrected")["node"], TestCluster::host(2));
    assert!(
        run_failing(cluster.node(1), &["message", "0123", "--is", "wanted"]).contains("message")
    );
    let web = NodeEndpoint::for_node(&cluster, 1).unwrap().web(TIMEOUT).unwrap();
    let (status, _, lines) =
        web.request("GET", &format!("/api/v1/logs?contains={id}"), None).unwrap();
    assert!(
        status == 200 && lines.contains(&format!("\"node\":\"{}\"", TestCluster::host(2))),
        "{lines}"
    );

    let period = || {
        let shown = cluster.node(1).json(["rules", "show", "bob"]).unwrap();
        [shown["away_starts_at"].clone(), shown["away_ends_at"].clone()]
    };
    let start = "--start=2998-12-24T00:00+01:00";
    run_ok(
        1,
        &["rules", "out-of-office", "bob", "On holiday", start, "--end=2999-01-01T08:00+01:00"],
    );
    assert_eq!(period(), ["2998-12-23T23:00:00Z", "2999-01-01T07:00:00Z"]);
    run_ok(1, &["rules", "out-of-office", "bob", "On holiday", "--until", "2999-01-01"]);
    assert_eq!(period(), ["", "2999-01-02T00:00:00Z"]);
    let file = cluster.node(1).scratch().join("rules.json");
    fs::write(&file, run_ok(1, &["rules", "show", "bob"])).unwrap();
    run_ok(1, &["rules", "out-of-office", "bob"]);
    run_ok(1, &["rules", "set", "chen", file.to_str().unwrap()]);
    for (user, enabled) in [("bob", false), ("chen", true)] {
        let shown = cluster.node(1).json(["rules", "show", user]).unwrap();
        assert_eq!(shown["rules"]["away"]["enabled"], enabled, "{shown}");
    }

    // The daily limit and the lockout apply across both nodes. The result is only checked if the
    // day did not change during the test.
    set("smtp.external_recipients_daily", "2");
    let sent = std::cell::Cell::new(0);
    let send = |number: usize| {
        let node = cluster.node(number);
        let mut smtp =
            Smtp::greet(LineStream::tls(node.port("submissions"), &node.ca()).unwrap()).unwrap();
        let plain = base64::Engine::encode(
            &base64::engine::general_purpose::STANDARD,
            format!("\0anna\0{PASSWORD}"),
        );
        let auth = format!("AUTH PLAIN {plain}");
        for line in [&auth, "MAIL FROM:<anna@example.test>", "RCPT TO:<pal@far.test>", "DATA"] {
            let reply = smtp.command(line).unwrap();
            assert!(reply.starts_with(['2', '3']), "{reply}");
        }
        // Each message is different, because identical messages would count only once.
        let body = sent.replace(sent.get() + 1);
        smtp.command(&format!("Subject: x\r\n\r\n{body}\r\n.")).unwrap()[..3].to_owned()
    };
    let day = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400;
    let (first, codes) = (day(), [1, 2, 1, 2, 1, 2].map(send));
    if first == day() {
        assert_eq!(codes, ["250", "250", "451", "451", "451", "550"]);
        run_ok(2, &["user", "unlock", "anna"]);
        assert_eq!(send(2), "451");
    }
}

mod privileged {
    use super::*;

    #[test]
    fn join_as_root_gives_files_to_data_directory_owner() {
        /// The user and group id of the service.
        const SERVICE_UID: u32 = 64_321;
        assert!(nix::unistd::geteuid().is_root(), "this test needs root to change its user");
        let cluster = TestCluster::start(1).unwrap();
        let code = cluster.invite(1).unwrap();
        let parent = tempfile::tempdir().unwrap();
        fs::set_permissions(parent.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let data = parent.path().join("posthouse");
        fs::create_dir(&data).unwrap();
        chown(&data, Some(SERVICE_UID), Some(SERVICE_UID)).unwrap();
        let mut join = Command::new(server_binary());
        join.args(["join", &code, "--host", "n2.example.test", "--data"]).arg(&data);
        let output = join.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let made = walk_dir(&data);
        assert!(made.len() > 3, "{made:?}");
        for path in made {
            let owner = fs::symlink_metadata(&path).unwrap();
            assert_eq!(
                (owner.uid(), owner.gid()),
                (SERVICE_UID, SERVICE_UID),
                "{}",
                path.display()
            );
        }
    }
}
