//! `posthouse group activity`: shows when groups, mailing lists and aliases last received mail.

use anyhow::{Result, ensure};
use posthouse_api_types::{GroupActivity, GroupActivityReport};
use serde_json::json;

use crate::{
    CliSession,
    output::TableColumn,
    time::{days_ago, format_utc},
};

const COLUMNS: &[TableColumn<GroupActivity>] = &[
    ("NAME", |item| json!(item.name)),
    ("DOMAIN", |item| json!(item.domain_name)),
    ("KIND", |item| json!(json!(item.kind).as_str().map(|name| name.replace('_', " ")))),
    ("MAIL", |item| json!(item.mail)),
    ("CREATED", |item| json!(format_utc(item.created))),
    ("LAST RECEIVED", |item| {
        json!(item.last_received.map_or_else(|| "none recorded".to_owned(), format_utc))
    }),
];

pub(super) async fn show(session: &CliSession, idle_days: Option<u16>) -> Result<()> {
    let query = idle_days.map(|days| format!("?idle_days={days}")).unwrap_or_default();
    let report = session.get_as::<GroupActivityReport>(&format!("group-activity{query}")).await?;
    session.print_rows(&report.json, &report.items, None, COLUMNS)?;
    if !session.json {
        for node in &report.nodes {
            say!("{} has recorded since {}.", node.host, format_utc(node.since));
        }
    }
    if let Some((days, since)) = idle_days.zip(report.since)
        && since > days_ago(days)
    {
        eprintln!(
            "Warning: the record is complete only since {}, which is less than the requested period.",
            format_utc(since)
        );
    }
    // A script that removes idle groups must not continue with an incomplete report.
    ensure!(
        report.silent.is_empty(),
        "the report lacks the mail of these nodes, which did not respond or need an update: {}",
        report.silent.join(", ")
    );
    Ok(())
}
