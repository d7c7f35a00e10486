//! `posthouse audit`: the audit log.

use std::io::{IsTerminal, Write};

use anyhow::{Context, Result};
use clap::Args;
use jiff::Timestamp;
use posthouse_api_types::{AuditEntryView, AuditRevert, SettingInput};
use posthouse_net::percent;

use super::{
    CliSession,
    layout::{COLUMNS, hanging, width},
    output::{sanitized, table},
    time::{format_utc, parse_instant},
};

#[derive(Debug, Args)]
pub struct AuditArguments {
    /// Show only entries that contain this text or were made by this address.
    #[arg(default_value = "")]
    search: String,
    /// Show only entries about this object, such as a user, a group, a domain or a setting.
    #[arg(long)]
    object: Option<String>,
    /// Show only entries from this date or time on, such as 2026-05-04 or 2026-05-04T14:30.
    #[arg(long, value_parser = parse_instant)]
    since: Option<Timestamp>,
    /// Show only entries before this date or time.
    #[arg(long, value_parser = parse_instant)]
    until: Option<Timestamp>,
    /// Maximum number of entries.
    #[arg(long, default_value_t = 50)]
    limit: usize,
    /// Print all matching entries as CSV.
    #[arg(long, conflicts_with = "limit")]
    csv: bool,
    /// Show the number of each entry, for --revert.
    #[arg(long, conflicts_with = "csv")]
    numbers: bool,
    /// Give the setting that this entry changed its previous value.
    #[arg(long, value_name = "ENTRY",
        conflicts_with_all = ["search", "object", "since", "until", "limit", "csv", "numbers"])]
    revert: Option<u64>,
}

impl AuditArguments {
    fn query(&self) -> String {
        let object = self.object.as_deref().unwrap_or_default();
        let mut query =
            format!("search={}&object={}", percent::encode(&self.search), percent::encode(object));
        for (name, time) in [("since", self.since), ("until", self.until)] {
            query.extend(time.map(|time| format!("&{name}={}", time.as_millisecond().max(0))));
        }
        query
    }
}

pub(super) async fn audit(session: &CliSession, arguments: AuditArguments) -> Result<()> {
    if let Some(entry) = arguments.revert {
        return revert(session, entry).await;
    }
    if arguments.csv {
        let path = format!("audit/export?{}", arguments.query());
        return session.client.download(&path, |chunk| std::io::stdout().write_all(chunk)).await;
    }
    let path = format!("audit?limit={}&{}", arguments.limit, arguments.query());
    let lines = session.get_as::<Vec<AuditEntryView>>(&path).await?;
    if session.json || lines.is_empty() {
        return session.print_rows::<AuditEntryView>(&lines.json, &[], None, &[]);
    }
    // `print_rows` would truncate the action, and with it the values.
    let headings = ["ENTRY", "TIME", "ACTOR", "ACTION"].map(str::to_owned);
    let rows = lines.iter().map(|line| {
        let entry = line.sequence.to_string();
        [entry, format_utc(line.at), sanitized(&line.who), sanitized(&line.text)]
    });
    let first_column = usize::from(!arguments.numbers);
    let rows = [headings].into_iter().chain(rows).map(|row| row[first_column..].to_vec());
    let rows: Vec<Vec<String>> = rows.collect();
    let mut text = table(&rows);
    // A pipe gets one line per entry.
    if std::io::stdout().is_terminal() && text.iter().any(|line| width(line) > COLUMNS) {
        let entries = rows.iter().skip(1).filter_map(|row| row.split_last());
        text.clear();
        for (action, start) in entries {
            text.push(start.join("  "));
            text.extend(hanging("    ", action));
        }
    }
    for line in text {
        say!("{line}");
    }
    Ok(())
}

async fn revert(session: &CliSession, entry: u64) -> Result<()> {
    let path = format!("audit?limit=1&before={}", entry.saturating_add(1));
    let lines = session.get_as::<Vec<AuditEntryView>>(&path).await?.body;
    let line = lines.into_iter().find(|line| line.sequence == entry);
    let line = line.with_context(|| format!("the audit log has no entry {entry}"))?;
    let AuditRevert { name, value } = line
        .revert
        .with_context(|| format!("entry {entry} does not hold the previous value of a setting"))?;
    let text = match value.is_null() {
        true => format!("Reset {name} to its default."),
        false => format!("Set {name} to {value}."),
    };
    let path = format!("settings/{}", percent::encode(&name));
    let setting = session.put(&path, &SettingInput { value }).await?;
    session.print_success(&text, &setting)
}
