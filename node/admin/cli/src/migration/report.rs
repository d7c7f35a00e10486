//! Prints the reports of a migration's last runs.

use anyhow::Result;
use posthouse_migration::{
    MigrationActivity, MigrationCount, MigrationFolder, MigrationJob, MigrationRemark,
    MigrationReport, api::MigrationUserView,
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{account_id, progress};
use crate::{
    CliSession,
    client::ApiResponse,
    output::{TableColumn, sanitized},
};

const FOLDERS: &[TableColumn<MigrationFolder>] = &[
    ("SOURCE FOLDER", |folder| json!(folder.there)),
    ("LOCAL FOLDER", |folder| json!(folder.here)),
    ("MESSAGES", |folder| json!(folder.found.messages)),
    ("NEW", |folder| json!(folder.new.messages)),
    ("OBJECTS", |folder| json!(folder.found.objects)),
];
const COUNTS: &[TableColumn<MigrationCount>] = &[
    ("KIND", |count| json!(count.kind)),
    ("IN THE SOURCE", |count| json!(count.found)),
    ("ARRIVED", |count| json!(count.arrived)),
    ("NOT ARRIVED", |count| json!(count.found.saturating_sub(count.arrived))),
];

async fn fetch(
    session: &CliSession,
    path: &str,
    user: Uuid,
) -> Result<ApiResponse<MigrationReport>> {
    session.get_as(&format!("{path}/people/{user}/report")).await
}

fn print_counts(session: &CliSession, counts: &[MigrationCount]) -> Result<()> {
    match counts {
        [] => Ok(()),
        _ => session.print_rows(&Value::Null, counts, None, COUNTS),
    }
}

fn print_remarks(report: &MigrationReport) {
    for MigrationRemark { folder, what, why, is_missing, .. } in &report.remarks {
        let kind = if *is_missing { "Missing" } else { "Note" };
        let [folder, what, why] = [folder, what, why].map(|text| sanitized(text));
        let folder = if folder.is_empty() { folder } else { format!("{folder}: ") };
        say!("{kind}: {folder}{what}: {why}");
    }
    if report.more > 0 {
        say!("And {} more.", report.more);
    }
}

pub(super) async fn print_user(session: &CliSession, path: &str, user: &str) -> Result<()> {
    let report = fetch(session, path, account_id(session, user).await?).await?;
    if session.json {
        return session.print_object(&report.json);
    }
    session.print_rows(&report.json, &report.folders, None, FOLDERS)?;
    say!("");
    print_counts(session, &report.counts)?;
    print_remarks(&report);
    Ok(())
}

/// Says why the counts of a user may be incomplete or have no arrivals.
fn caveat(user: &MigrationUserView) -> &'static str {
    let progress = &user.person.progress;
    match (progress.activity, progress.job) {
        (MigrationActivity::None, _) => " (no run yet)",
        (MigrationActivity::Waiting | MigrationActivity::Working, _) => " (a run is in progress)",
        (MigrationActivity::Failed | MigrationActivity::Stopped, _) => {
            " (the last run did not complete)"
        }
        (MigrationActivity::Done, MigrationJob::Copy) => "",
        (MigrationActivity::Done, _) => " (the last run only read the source)",
    }
}

pub(super) async fn print_all(session: &CliSession, path: &str) -> Result<()> {
    let mut reports = Vec::new();
    let mut totals = Vec::new();
    let mut incomplete = 0;
    for user in progress::fetch(session, path).await?.items {
        let report = fetch(session, path, user.person.account).await?;
        report.counts.iter().for_each(|count| count.add_to(&mut totals));
        incomplete += usize::from(report.remarks.iter().any(|remark| remark.is_missing));
        if session.json {
            let activity = user.person.progress.activity;
            reports
                .push(json!({ "user": user.address, "activity": activity, "report": report.json }));
            continue;
        }
        say!("{}{}", sanitized(&user.address), caveat(&user));
        print_counts(session, &report.counts)?;
        print_remarks(&report);
        say!("");
    }
    if session.json {
        return session.print_object(&json!({ "users": reports, "counts": totals }));
    }
    say!("All users");
    print_counts(session, &totals)?;
    if incomplete > 0 {
        say!(
            "Users with missing items: {incomplete}. Items that the source cannot list are not counted."
        );
    }
    Ok(())
}
