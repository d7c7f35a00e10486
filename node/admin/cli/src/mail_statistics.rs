//! `posthouse statistics`: shows the daily or monthly mail totals.

use anyhow::Result;
use clap::Args;
use posthouse_api_types::{MailStatistics, MailTotals};
use serde_json::json;

use crate::{CliSession, output::TableColumn};

const COLUMNS: &[TableColumn<MailTotals>] = &[
    ("PERIOD", |row| json!(row.period)),
    ("ACCEPTED", |row| json!(row.accepted)),
    ("RECEIVED", |row| json!(row.received)),
    ("SUBMITTED", |row| json!(row.submitted)),
    ("SENT", |row| json!(row.sent)),
    ("DEFERRED", |row| json!(row.deferred)),
    ("FAILED", |row| json!(row.failed)),
    ("JUNK", |row| json!(row.junk)),
    ("REJECTED", |row| json!(row.refused)),
    ("TEMP. REJECTED", |row| json!(row.postponed)),
];

/// Selects the period and the format.
#[derive(Debug, Args)]
pub struct StatisticsArguments {
    /// The period of one row, in UTC.
    #[arg(long, default_value = "day", value_parser = ["day", "month"])]
    by: String,
    /// The number of days up to and including today, at most 366. The default is 30, or 365 with
    /// `--by month`. Monthly totals include the whole first month.
    #[arg(long)]
    days: Option<u16>,
    /// Print CSV.
    #[arg(long)]
    csv: bool,
}

pub(super) async fn statistics(session: &CliSession, arguments: StatisticsArguments) -> Result<()> {
    let StatisticsArguments { by, days, csv } = arguments;
    let days = days.unwrap_or(if by == "month" { 365 } else { 30 });
    let path = format!("messages/statistics?by={by}&days={days}");
    let totals = session.get_as::<MailStatistics>(&path).await?;
    if csv && !session.json {
        for line in totals.to_csv().lines() {
            say!("{line}");
        }
    } else {
        // Only the totals of older releases are not divided into received and submitted mail.
        let is_sum = totals.items.iter().all(|row| row.accepted == row.received + row.submitted);
        let mut columns = COLUMNS.to_vec();
        columns.retain(|(heading, _)| !is_sum || *heading != "ACCEPTED");
        session.print_rows(&totals.json, &totals.items, None, &columns)?;
    }
    for host in &totals.silent {
        eprintln!("{host} did not respond; its mail is not included.");
    }
    Ok(())
}
