//! Tests that commands find objects by name, and that only their real changes count as such.

use anyhow::{Context, Result};
use posthouse_tests::node::TestNode;

/// The commands in their order, each with whether it changes something. A preview does not say.
const STEPS: &[(&str, Option<bool>)] = &[
    ("archive on --domain example.test", Some(true)),
    ("archive on in", Some(true)),
    ("archive on --domain example.test", Some(false)),
    ("archive keep 900 --direction in --yes", Some(true)),
    ("archive keep 800 --yes", Some(true)),
    ("archive keep 900 --direction in", Some(false)),
    ("archive hold bob@example.test --reason Case", Some(true)),
    ("archive release-hold case -y", Some(true)),
    ("archive revoke bob", Some(false)),
    ("auth proxy revoke bob", Some(false)),
    ("auth totp off bob", Some(false)),
    ("auth access add office --service pop3", Some(true)),
    ("auth access set Office group=team", Some(true)),
    ("auth access set office group=team", Some(false)),
    ("alert silence add panic --for 1h", Some(true)),
    ("alert silence remove panic", Some(true)),
    ("group add crew", Some(true)),
    ("group set crew members=chen,anna,bob", Some(true)),
    ("user set anna addresses=sales@example.test", Some(true)),
    ("user set anna addresses=sales@example.test", Some(false)),
    ("cluster invite --host n2.example.test", Some(true)),
    ("cluster revoke n2.example.test", Some(true)),
    ("cluster revoke n2.example.test", Some(false)),
    ("cluster set-site 1 north --dry-run", None),
    ("cluster set-site 1 north --yes", Some(true)),
    ("cluster set-site 1 north --yes", Some(false)),
    ("alias convert --all --dry-run", Some(false)),
    ("backup take-over", Some(false)),
];

#[test]
fn commands_accept_names_and_report_only_real_changes() -> Result<()> {
    let node = TestNode::start()?;
    for (line, changed) in STEPS {
        let result = node.json(line.split(' ')).context(*line)?;
        assert_eq!(result["changed"].as_bool(), *changed, "{line}: {result}");
    }
    assert_eq!(node.json(["group", "show", "crew"])?["member_count"], 3);
    assert_eq!(node.json(["auth", "access", "list"])?[0]["group_name"], "team");
    Ok(())
}
