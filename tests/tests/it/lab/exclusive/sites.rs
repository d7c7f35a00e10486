//! Tests two sites of three nodes each, with a round-trip time of 150 ms. Users are not affected by
//! the latency, each site keeps working during a partition, and afterwards every message exists
//! exactly once.

use std::{
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    checker::check_history,
    cluster::{ClusterOptions, TestCluster, wait},
    link_proxy::LinkConditions,
    load::{ApiClient, Load, LoadOptions, NodeEndpoint, read_final_views},
    netns,
    node::PASSWORD,
};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(60);
const BERLIN: [usize; 3] = [1, 2, 3];
const HAMBURG: [usize; 3] = [4, 5, 6];
/// The round-trip time between the sites.
const ROUND_TRIP: Duration = Duration::from_millis(150);
/// How long the leader must stay the same. This is many times the election timeout.
const STABLE_LEADER_PERIOD: Duration = Duration::from_secs(10);
/// A setting that no client changes.
const SETTING: &str = "ldap.time_limit_seconds";

/// The users of each site. The load clients use the first user of each.
const BERLIN_USERS: [&str; 2] = ["anna", "bob"];
const HAMBURG_USERS: [&str; 2] = ["chen", "dora"];

/// Sets the conditions of all links between the sites.
fn set_wan_link(cluster: &TestCluster, link: LinkConditions) {
    for one in BERLIN {
        HAMBURG.iter().for_each(|other| cluster.proxy.set_both(one, *other, link));
    }
}

fn wan_link() -> LinkConditions {
    LinkConditions::slow(ROUND_TRIP / 2, Duration::ZERO)
}

fn list<'a>(value: &'a Value, name: &str) -> Result<&'a Vec<Value>> {
    value[name].as_array().with_context(|| format!("no {name}"))
}

fn is_in(site: &[usize], node: &Value) -> bool {
    node.as_u64().is_some_and(|node| site.contains(&(node as usize)))
}

/// Starts six nodes that join over the slow link. All replicas of a store are in one site, and each
/// site has its own users.
fn two_sites() -> TestCluster {
    let mut options = ClusterOptions::nodes(3);
    options.sites = vec!["berlin".to_owned(); 3];
    options.namespaces = true;
    options.extra_answers = format!(
        "[[users]]\nname = 'dora'\npassword = '{PASSWORD}'\n\
         [[groups]]\nname = 'both'\naddress = 'both'\nmembers = ['bob', 'dora']\n"
    );
    let mut cluster = TestCluster::with(options).unwrap();
    set_wan_link(&cluster, wan_link());
    for site in ["hamburg", "hamburg", "berlin"] {
        cluster.add(site).unwrap();
    }
    // The last node joined with the wrong site, which is corrected here.
    let set = ["cluster", "set-site", "6", "hamburg", "--yes"];
    wait(TIMEOUT, || cluster.node(2).json(set)).unwrap();
    let store =
        wait(TIMEOUT * 2, || check_placement(&cluster.status(1)?)).unwrap_or_else(|error| {
            panic!("{error:#}\n{:#}\n{}", cluster.status(1).unwrap_or_default(), cluster.logs())
        });
    for user in HAMBURG_USERS {
        cluster.move_mailbox(user, store).unwrap();
    }
    wait(TIMEOUT, || {
        let status = cluster.status(4)?;
        let is_it = |one: &&Value| one["id"] == store;
        let moved = list(&status, "stores")?.iter().find(is_it);
        ensure!(moved.is_some_and(|one| one["mailboxes"] == 2), "{moved:?}");
        Ok(())
    })
    .unwrap();
    cluster
}

/// Checks that each store has its replicas in the site of its home node. Returns the id of a store
/// in Hamburg.
fn check_placement(status: &Value) -> Result<u64> {
    let voters = list(&status["domain_group"], "voters")?;
    let of_berlin = voters.iter().filter(|node| is_in(&BERLIN, node)).count();
    ensure!((voters.len(), of_berlin) == (3, 3), "voters: {voters:?}");
    let mut hamburg_store = None;
    for store in list(status, "stores")? {
        let site = if is_in(&BERLIN, &store["home"]) { BERLIN } else { HAMBURG };
        let replicas = list(store, "replicas")?;
        let good = |copy: &&Value| copy["voter"] == true && is_in(&site, &copy["node"]);
        let good = replicas.iter().filter(good).count();
        ensure!((good, replicas.len()) == (3, 3) && is_in(&site, &store["leader"]), "{store:#}");
        hamburg_store = hamburg_store.or_else(|| store["id"].as_u64().filter(|_| site == HAMBURG));
    }
    hamburg_store.context("no store is at home in Hamburg")
}

fn deliver_ok(cluster: &TestCluster, node: usize, user: &str, id: &str) -> String {
    let reply = cluster.deliver(node, user, id).unwrap();
    assert!(reply.starts_with("250"), "{id} by node {node}: {reply}");
    reply
}

/// Measures how long a user takes to log in and receive a message through a node of the user's
/// site.
fn time_login_and_delivery(cluster: &TestCluster, node: usize, user: &str, id: &str) -> Duration {
    let begin = Instant::now();
    let mut imap = NodeEndpoint::for_node(cluster, node).unwrap().imap(user, TIMEOUT).unwrap();
    deliver_ok(cluster, node, user, id);
    assert!(imap.message_ids("INBOX").unwrap().contains(&id.to_owned()));
    begin.elapsed()
}

fn web(cluster: &TestCluster, node: usize) -> ApiClient {
    NodeEndpoint::for_node(cluster, node).unwrap().web(TIMEOUT).unwrap()
}

/// Changes settings from both sites for a while, and checks that the directory's leader stays the
/// same. The check is retried, because the leader may still change while the group measures the
/// latency between the sites.
fn check_directory_leader_is_stable(cluster: &TestCluster) {
    let web = [web(cluster, 1), web(cluster, 4)];
    wait(TIMEOUT, || {
        let (begin, leader) = (Instant::now(), cluster.leader(1, 0)?);
        for turn in 0.. {
            let (status, text) = web[turn % 2].set(SETTING, 100 + turn as u64)?;
            ensure!(status == 200, "{status} {text}");
            let now = cluster.leader(1, 0)?;
            ensure!(now == leader && now.is_some(), "{now:?} leads after {leader:?}");
            if begin.elapsed() >= STABLE_LEADER_PERIOD {
                break;
            }
        }
        Ok(())
    })
    .unwrap();
}

/// Checks that a node's address book contains the users of both sites.
fn check_address_book(cluster: &TestCluster, node: usize) {
    let mut args = cluster.hosts.as_ref().unwrap().command_prefix(node);
    let search = "ldapsearch -LLL -x -b  -H ldaps://127.0.0.1 -w";
    args.extend(search.split(' ').map(str::to_owned));
    args.extend([PASSWORD, "-D", "bob@example.test", "(mail=*)", "mail"].map(str::to_owned));
    let mut search = Command::new(&args[0]);
    let output = search.args(&args[1..]).env("LDAPTLS_CACERT", cluster.node(node).ca()).output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    for user in [BERLIN_USERS, HAMBURG_USERS].concat() {
        assert!(text.contains(&format!("mail: {user}@example.test")), "node {node}: {text}");
    }
}

/// Checks that the site without quorum rejects setting changes with a clear error, and that the
/// other site accepts them.
fn check_settings_need_quorum(cluster: &TestCluster) {
    // Each node detects the partition by itself. Until then, the outcome of a change is unknown.
    for hamburg in [web(cluster, 4), web(cluster, 6)] {
        wait(TIMEOUT, || {
            let (status, text) = hamburg.set(SETTING, 7)?;
            ensure!(status == 503 && text.contains("settings are read-only"), "{status} {text}");
            Ok(())
        })
        .unwrap();
    }
    let output = cluster.node(6).command(["setting", "set", SETTING, "7"]).unwrap();
    let output_text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        !output.status.success() && output_text.contains("settings are read-only"),
        "{output_text}"
    );
    // If the leader was in the other site, the nodes with quorum first have to elect a new one.
    wait(TIMEOUT, || {
        let (status, text) = web(cluster, 1).set(SETTING, 8)?;
        ensure!(status == 200, "{status} {text}");
        Ok(())
    })
    .unwrap();
}

#[test]
fn two_sites_serve_users_locally_and_survive_wan_partition() {
    netns::check_prerequisites().unwrap();
    let cluster = two_sites();
    check_directory_leader_is_stable(&cluster);
    let options = LoadOptions {
        mailboxes: [BERLIN_USERS[0], HAMBURG_USERS[0]].map(str::to_owned).to_vec(),
        flag_clients: 0,
        setting_clients: 0,
        think_time: Duration::from_millis(100),
        ..LoadOptions::default()
    };
    let load = Load::start(&cluster, options.clone()).unwrap();
    load.wait_for(50, TIMEOUT).unwrap();

    // The partition has not been detected yet, so any operation that depends on the other site
    // would fail or wait for the quorum timeout of ten seconds.
    set_wan_link(&cluster, LinkConditions::BLACKHOLE);
    for (node, user, id) in [(5, "dora", "near-dora"), (2, "bob", "near-bob")] {
        let took = time_login_and_delivery(&cluster, node, user, id);
        assert!(took < Duration::from_secs(10), "{user} waited {took:?}");
    }
    check_settings_need_quorum(&cluster);
    (1..=6).for_each(|node| check_address_book(&cluster, node));
    for (node, user, id) in [(6, "bob", "to-berlin"), (3, "dora", "to-hamburg"), (4, "both", "all")]
    {
        let reply = deliver_ok(&cluster, node, user, id);
        assert!(reply.contains("queued for a mailbox"), "{reply}");
    }
    cluster.wait_for_inbox(5, "dora", &["near-dora", "all"]).unwrap();
    cluster.wait_for_inbox(1, "bob", &["near-bob"]).unwrap();
    let remote_login_error =
        NodeEndpoint::for_node(&cluster, 4).unwrap().imap("bob", TIMEOUT).err().unwrap();
    assert!(
        format!("{remote_login_error:#}").contains("is unreachable: no connection"),
        "{remote_login_error:#}"
    );
    load.wait_for(100, TIMEOUT).unwrap();

    set_wan_link(&cluster, wan_link());
    // The queued mail is delivered without any intervention.
    cluster.wait_for_inbox(2, "dora", &["near-dora", "all", "to-hamburg"]).unwrap();
    cluster.wait_for_inbox(5, "bob", &["near-bob", "all", "to-berlin"]).unwrap();
    wait(TIMEOUT, || {
        let shown = web(&cluster, 6).setting(SETTING)?;
        ensure!(shown == 8, "Hamburg shows {shown}");
        let (status, text) = web(&cluster, 5).set(SETTING, 8)?;
        ensure!(status == 200, "{status} {text}");
        let queue = cluster.node(6).json(["queue", "list"])?;
        ensure!(queue.as_array().is_some_and(Vec::is_empty), "{queue:#}");
        Ok(())
    })
    .unwrap();
    let history = load.finish();
    // The latency is removed, because every message is then read sequentially.
    set_wan_link(&cluster, LinkConditions::default());
    let (last, damaged) = read_final_views(&cluster, 1, &options.mailboxes).unwrap();
    let report = check_history(&history, &last, &damaged);
    assert!(report.violations.is_empty() && report.acknowledged > 50, "{report:#?}");
    cluster.wait_for_inbox(2, "dora", &["near-dora", "all", "to-hamburg"]).unwrap();
    cluster.wait_for_inbox(5, "bob", &["near-bob", "all", "to-berlin"]).unwrap();
}
