//! Tests that the reports about mail combine the records of all nodes.

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    load::message,
    wire::Smtp,
};
use serde_json::{Value, json};

fn names(report: &Value) -> Vec<&str> {
    let items = report["items"].as_array().into_iter().flatten();
    items.filter_map(|item| item["name"].as_str()).collect()
}

fn deliver(cluster: &TestCluster, number: usize, local_part: &str) -> Result<()> {
    // The node may not know the address yet.
    wait(TIMEOUT, || {
        let mut smtp = Smtp::connect(cluster.node(number).port("smtp"))?;
        let reply = smtp.deliver(&format!("{local_part}@example.test"), &message(local_part))?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    })
}

#[test]
fn group_activity_includes_indirect_mail_and_names_missing_nodes() -> Result<()> {
    // The cluster starts with the group `team` and the alias `info*`, which get no mail here.
    let mut cluster = TestCluster::start(3)?;
    for name in ["inner", "aliased", "sales", "presales"] {
        cluster.node(1).json(["group", "add", name, "anna", "--address", name])?;
    }
    cluster.node(1).json(["group", "add", "outer", "inner", "--address", "outer"])?;
    cluster.node(1).json(["alias", "add", "orders", "aliased"])?;
    for (number, to) in [(1, "outer"), (2, "orders"), (3, "presales")] {
        deliver(&cluster, number, to)?;
    }
    wait(TIMEOUT, || {
        let idle = cluster.node(1).json(["group", "activity", "--idle-days", "90"])?;
        ensure!(names(&idle) == ["info*", "sales", "team"], "{idle}");
        ensure!(idle["since"].is_u64(), "{idle}");
        Ok(())
    })?;
    for group in ["inner@example.test", "aliased@example.test"] {
        let found = cluster.node(3).json(["message", group])?;
        assert_eq!(found["items"][0]["groups"], json!([group]));
    }
    for (since, warns) in [("30d", false), ("31d", true)] {
        let output = cluster.node(1).command(["message", "--since", since])?;
        assert_eq!(String::from_utf8(output.stderr)?.contains("only the last 30 days"), warns);
    }

    cluster.kill(3)?;
    let output = cluster.node(1).command(["--json", "group", "activity", "--idle-days", "90"])?;
    let idle: Value = serde_json::from_slice(&output.stdout)?;
    assert!(!output.status.success());
    assert_eq!(names(&idle), ["info*", "presales", "sales", "team"]);
    assert_eq!(idle["silent"], json!([TestCluster::host(3)]));
    Ok(())
}

#[test]
fn statistics_tell_received_from_submitted_mail() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    // The first field shows that a local gateway has passed on a message from the Internet.
    let trace = "Received: from mx.far.test (mx.far.test [198.51.100.5]) by gateway.example.test; \
                 Mon, 4 May 2026 10:00:00 +0000\r\n";
    deliver(&cluster, 1, "anna")?;
    for number in [1, 2] {
        cluster.node(number).json(["setting", "set", "smtp.trusted_networks", "127.0.0.0/8"])?;
        let text = format!("{trace}{}", message(&format!("via-{number}")));
        let mut smtp = Smtp::connect(cluster.node(number).port("smtp"))?;
        let reply = smtp.deliver("anna@example.test", &text)?;
        assert!(reply.starts_with("250"), "{reply}");
    }
    wait(TIMEOUT, || {
        let months = cluster.node(1).json(["statistics", "--by", "month"])?;
        let rows = || months["items"].as_array().into_iter().flatten();
        let total = |name| rows().filter_map(|row| row[name].as_u64()).sum::<u64>();
        ensure!(["accepted", "received", "submitted"].map(total) == [3, 2, 1], "{months}");
        Ok(())
    })
}
