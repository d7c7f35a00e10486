//! `posthouse audit`: the audit log.

use anyhow::Result;
use posthouse_api_types::AuditLine;
use posthouse_net::percent;
use serde_json::json;

use super::{CliSession, output::TableColumn, time::format_utc};

const AUDIT: &[TableColumn<AuditLine>] = &[
    ("TIME", |line| json!(format_utc(line.at))),
    ("ACTOR", |line| json!(line.who)),
    ("ACTION", |line| json!(line.text)),
];

pub(super) async fn audit(session: &CliSession, search: &str, limit: usize) -> Result<()> {
    let path = format!("audit?limit={limit}&search={}", percent::encode(search));
    let lines = session.get_as::<Vec<AuditLine>>(&path).await?;
    session.print_rows(&lines.json, &lines.body, None, AUDIT)
}
