//! `posthouse audit`: the audit log.

use anyhow::Result;
use posthouse_net::percent;
use serde_json::json;

use super::{CliSession, output::Column, time::format_timestamp};

const AUDIT: &[Column] = &[("WHEN", "at"), ("WHO", "who"), ("WHAT", "text")];

pub(super) async fn audit(session: &CliSession, search: &str, limit: usize) -> Result<()> {
    let mut lines =
        session.get(&format!("audit?limit={limit}&search={}", percent::encode(search))).await?;
    if !session.json {
        let entries = match lines.get_mut("items") {
            Some(items) => items.as_array_mut(),
            None => lines.as_array_mut(),
        };
        for line in entries.into_iter().flatten() {
            let at = format_timestamp(&line["at"]);
            line["at"] = json!(at);
        }
    }
    session.print_list(&lines, AUDIT)
}
