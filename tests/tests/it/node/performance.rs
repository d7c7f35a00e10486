//! Tests the performance history of a real node.

use anyhow::{Context, Result};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::TestNode,
};
use serde_json::Value;

/// Returns the oldest point of the last hour that has values.
fn first_point(node: &TestNode) -> Result<Value> {
    let history = node.json(["performance"])?;
    let points = history["nodes"][0]["points"].as_array().context("no history")?;
    points.iter().find(|point| !point["connections"].is_null()).cloned().context("no sample")
}

#[test]
fn history_is_recorded_survives_a_restart_and_is_exported() -> Result<()> {
    let mut node = TestNode::start()?;
    let point = wait(TIMEOUT, || first_point(&node))?;
    assert!(point["processor_percent"].as_f64().is_some_and(|it| (0.0..=100.0).contains(&it)));
    for name in ["memory", "disk"] {
        let bytes = |part| point[format!("{name}_{part}_bytes")].as_u64().unwrap();
        assert!((1..=bytes("total")).contains(&bytes("used")), "{point}");
    }
    node.stop()?;
    node.spawn()?;
    assert_eq!(first_point(&node)?["at"], point["at"]);

    let csv = node.command(["performance", "--period", "year", "--csv"])?.stdout;
    let csv = String::from_utf8(csv)?;
    let lines: Vec<&str> = csv.lines().collect();
    assert_eq!(lines.len(), 366, "{csv}");
    assert!(lines[0].starts_with("node,time,") && lines[1].ends_with("T00:00:00Z,,,,,,"));
    assert!(lines[364..].iter().any(|line| !line.contains(",,")), "{csv}");
    Ok(())
}
