//! `posthouse status`: the status of the node.

use anyhow::Result;
use posthouse_api_types::Status;
use serde_json::{Value, json};

use super::{CliSession, cluster_status::format_size, output::field_lines};

pub(super) async fn status(session: &CliSession) -> Result<()> {
    let mut status = session.get_as::<Status>("status").await?;
    if session.json {
        return session.print_object(&status.json);
    }
    status.json["disk_free"] = json!(status.disk_free.map(format_size));
    for line in status_lines(status.json) {
        say!("{line}");
    }
    Ok(())
}

/// Renders the status with the problems first and the Raft counters last.
fn status_lines(mut status: Value) -> Vec<String> {
    let mut problems = status["problems"].take();
    if problems.as_array().is_none_or(Vec::is_empty) {
        problems = json!("none");
    }
    let groups = status["groups"].take();
    let sections = [json!({ "problems": problems }), status, json!({ "raft_groups": groups })];
    sections.iter().flat_map(|section| field_lines(section, 0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_come_first_and_raft_counters_last() {
        let status = json!({
            "groups": [{ "term": 7 }], "host": "n1", "problems": [{ "message": "disk full" }],
        });
        assert_eq!(
            status_lines(status),
            ["problems:", "  message: disk full", "", "host: n1", "raft_groups:", "  term: 7", ""]
        );
    }

    #[test]
    fn absence_of_problems_is_stated() {
        assert_eq!(status_lines(json!({ "problems": [] })), ["problems: none"]);
    }
}
