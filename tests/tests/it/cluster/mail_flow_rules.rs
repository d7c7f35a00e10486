//! Tests the commands for mail flow rules against a real node.

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::TestNode,
    wire::Smtp,
};
use serde_json::json;

#[test]
fn rules_are_added_in_order_validated_and_removed() -> Result<()> {
    let node = TestNode::start()?;
    let add = |name, condition, action| {
        node.command([
            "mail-flow",
            "add",
            name,
            "--if",
            condition,
            "--action",
            action,
            "--position",
            "1",
        ])
    };
    assert!(add("Videos", "attachment-type matches video/*", "remove")?.status.success());
    assert!(add("Offers", r"subject regex offer \d+", "hold")?.status.success());
    for (condition, action, error) in [
        ("subject regex (open", "junk", "unclosed group"),
        ("subject is x", "remove", "needs an attachment condition"),
    ] {
        let output = add("Invalid", condition, action)?;
        let text = String::from_utf8(output.stderr)?;
        assert!(!output.status.success() && text.contains(error), "{text}");
    }
    let rules = &node.json(["mail-flow", "list"])?["rules"];
    assert_eq!(json!([rules[0]["decision"], rules[1]["decision"]]), json!(["hold", "remove"]));
    assert_eq!(rules[0]["conditions"][0]["text"], r"offer \d+");
    node.json(["mail-flow", "remove", "Offers"])?;
    let list = String::from_utf8(node.command(["mail-flow", "list"])?.stdout)?;
    assert!(list.contains("attachment-type matches video/*") && !list.contains("Offers"), "{list}");
    Ok(())
}

#[test]
fn list_shows_the_last_use_of_a_rule_on_another_node() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let node = cluster.node(1);
    node.json(["setting", "set", "smtp.trusted_networks", "127.0.0.1"])?;
    for name in ["used", "idle"] {
        let condition = format!("subject is {name}");
        node.json(["mail-flow", "add", name, "--if", &condition, "--action", "junk"])?;
    }
    Smtp::connect(node.port("smtp"))?.deliver("anna@example.test", "Subject: used\r\n\r\nx")?;
    wait(TIMEOUT, || {
        let list = String::from_utf8(cluster.node(2).command(["mail-flow", "list"])?.stdout)?;
        // Only the column with the time contains digits.
        let has_time = list.lines().skip(1).map(|line| line.contains(char::is_numeric));
        ensure!(has_time.eq([true, false]), "{list}");
        Ok(())
    })
}
