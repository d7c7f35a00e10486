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

/// Renders the status with the problems and open go-live tasks first, and the Raft counters last.
fn status_lines(mut status: Value) -> Vec<String> {
    let mut problems = status["problems"].take();
    if problems.as_array().is_none_or(Vec::is_empty) {
        problems = json!("none");
    }
    let groups = status["groups"].take();
    let checklist = status["checklist"].take();
    let open_tasks: Vec<Value> = checklist
        .as_array()
        .into_iter()
        .flatten()
        .filter(|item| item["state"] != "done")
        .map(|item| json!({ "task": item["task"], "state": item["state"] }))
        .collect();
    let sections = [
        json!({ "problems": problems }),
        json!({ "go_live_checklist": open_tasks }),
        status,
        json!({ "raft_groups": groups }),
    ];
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
    fn only_open_go_live_tasks_are_listed() {
        let checklist = json!([
            { "task": "Add users", "state": "done" }, { "task": "Run a backup", "state": "open" },
        ]);
        let text = status_lines(json!({ "problems": [], "checklist": checklist })).join("\n");
        assert!(text.starts_with("problems: none\ngo_live_checklist:\n"), "{text}");
        assert!(text.contains("task: Run a backup") && !text.contains("Add users"), "{text}");
    }

    #[test]
    fn absence_of_problems_is_stated() {
        assert_eq!(status_lines(json!({ "problems": [] })), ["problems: none"]);
    }
}
