//! Tests the preview and the import of tables of aliases and groups.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    for (name, rights) in [("admin", Rights::Full), ("anna", Rights::None), ("bob", Rights::None)] {
        node.user(name, rights, node.domain).await;
    }
    let client = node.login("admin").await;
    (node, client)
}

async fn import(admin: &mut Client, text: &str, make: &[u64]) -> Value {
    let body = json!({"text": text, "make": make});
    let response = admin.send("POST", "/api/v1/users/import", Some(body)).await;
    assert_eq!(response.status.as_u16(), 200, "{text}: {}", response.text());
    response.json()
}

/// Formats each row as `line name state`.
fn rows(report: &Value) -> String {
    let row = |row: &Value| format!("{} {} {}", row["line"], row["name"], row["state"]);
    let all: Vec<_> = report["rows"].as_array().unwrap().iter().map(row).collect();
    all.join(", ").replace('"', "")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preview_names_lines_ignored_columns_and_missing_targets() {
    let (_node, mut admin) = started().await;
    let table = "address,goto,active\na,anna,1\na,bob,1\na,admin,1\noff,anna,0\nbad name,anna,1\n";
    for (text, expected, remark) in [
        (table, "2 a new, 5 off new, 6 bad name bad", r#""unknown_columns":["active"]"#),
        (table, "2 a new, 5 off new, 6 bad name bad", "unless you remove them: 5."),
        ("Alias,Target\na,ana@example.test\n", "2 a bad", "ana@example.test does not exist"),
        ("Alias;Ziel\na;b\nb;anna+x, zoe@far.test\n", "2 a new, 3 b new", r#""notes":[]"#),
        ("Alias,Target\na,anna\na,bob,admin\n", "2 a bad", "line 3 has more fields"),
        ("Gruppe;Mitglieder\n\nall;team\nteam;anna\n", "4 team new, 3 all new", r#""group""#),
        ("# aliases\n\na: anna,\n  bob\nb: nobody\n", "3 a new, 5 b bad", "nobody does not exist"),
    ] {
        let report = import(&mut admin, text, &[]).await;
        assert_eq!(rows(&report), expected, "{report}");
        assert!(report.to_string().contains(remark), "{remark}: {report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn targets_may_have_display_names() {
    let (node, mut admin) = started().await;
    for (name, targets, count) in [
        ("a", "Anna Berg <anna@example.test>", 1),
        ("b", "admin, Anna <anna@example.test>,Bob<bob@example.test>", 3),
        ("c", "\"\"Berg, Anna\"\" <anna@example.test> bob@example.test Zoe <zoe@far.test>", 3),
    ] {
        let report =
            import(&mut admin, &format!("Alias;Target\n{name};\"{targets}\"\n"), &[2]).await;
        assert_eq!(rows(&report), format!("2 {name} made"), "{report}");
        let resolution = node.context.directory.resolve(&format!("{name}@example.test"));
        assert_eq!(resolution.targets.len(), count, "{targets}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_table_is_refused_with_the_limit_and_the_remedy() {
    let (_node, mut admin) = started().await;
    let file = "anna\n".repeat(220_000);
    let response = admin.send_file("POST", "/api/v1/users/import/text", file.as_bytes()).await;
    assert_eq!(response.status.as_u16(), 413);
    assert!(response.text().contains("larger than 1 MB: split it"), "{}", response.text());
    let body = json!({"text": file.repeat(4)});
    let response = admin.send("POST", "/api/v1/users/import", Some(body)).await;
    assert_eq!(response.status.as_u16(), 413);
    assert!(response.text().contains("Split the data"), "{}", response.text());
}
