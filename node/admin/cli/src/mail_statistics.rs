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

/// Omits the periods before the first one with mail, such as those before the installation.
fn since_first_mail(rows: &[MailTotals]) -> &[MailTotals] {
    let has_mail = |row: &MailTotals| COLUMNS.iter().any(|(_, of)| of(row).as_u64() > Some(0));
    &rows[rows.iter().position(has_mail).unwrap_or(rows.len().saturating_sub(1))..]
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
        session.print_rows(&totals.json, since_first_mail(&totals.items), None, &columns)?;
    }
    for host in &totals.silent {
        eprintln!("{host} did not respond; its mail is not included.");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_begins_with_the_first_period_that_has_mail() {
        for (counts, expected) in [(vec![0, 1, 0, 2], 3), (vec![0, 0], 1), (vec![], 0)] {
            let row = |refused: u64| MailTotals { refused, ..MailTotals::default() };
            let rows = Vec::from_iter(counts.into_iter().map(row));
            assert_eq!(since_first_mail(&rows).len(), expected);
        }
    }
}
