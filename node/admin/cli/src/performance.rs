//! `posthouse performance`: shows the history of processor, memory and disk use.

use anyhow::Result;
use clap::Args;
use posthouse_api_types::{PerformanceHistory, PerformancePoint};
use serde_json::{Value, json};

use crate::{CliSession, format_utc, output::TableColumn};

const COLUMNS: &[TableColumn<(String, PerformancePoint)>] = &[
    ("NODE", |(host, _)| json!(host)),
    ("TIME", |(_, point)| json!(format_utc(point.at))),
    ("PROCESSOR %", |(_, point)| json!(point.processor_percent)),
    ("MEMORY %", |(_, point)| percent(point.memory_used_bytes, point.memory_total_bytes)),
    ("DISK %", |(_, point)| percent(point.disk_used_bytes, point.disk_total_bytes)),
    ("CONNECTIONS", |(_, point)| json!(point.connections)),
];

/// Selects the period and the format.
#[derive(Debug, Args)]
pub struct PerformanceArguments {
    /// The period that ends now.
    #[arg(long, default_value = "hour", value_parser = ["hour", "day", "week", "month", "year"])]
    period: String,
    /// Print CSV, with sizes in bytes and with empty values for the intervals without samples.
    #[arg(long)]
    csv: bool,
}

fn percent(used: Option<u64>, total: Option<u64>) -> Value {
    json!(used.zip(total).and_then(|(used, total)| used.saturating_mul(100).checked_div(total)))
}

pub(super) async fn performance(
    session: &CliSession,
    arguments: PerformanceArguments,
) -> Result<()> {
    let path = format!("performance?period={}", arguments.period);
    let history = session.get_as::<PerformanceHistory>(&path).await?;
    if arguments.csv && !session.json {
        for line in history.to_csv().lines() {
            say!("{line}");
        }
    } else {
        session.print_rows(&history.json, &measured_points(&history), None, COLUMNS)?;
    }
    for node in &history.nodes {
        if let Some(error) = &node.error {
            eprintln!("The history of {} cannot be read: {error}", node.host);
        }
    }
    for host in &history.silent {
        eprintln!("{host} did not respond or needs an update.");
    }
    Ok(())
}

fn measured_points(history: &PerformanceHistory) -> Vec<(String, PerformancePoint)> {
    let mut rows = Vec::new();
    for node in &history.nodes {
        // Every sample counts the connections.
        let measured = node.points.iter().filter(|point| point.connections.is_some());
        rows.extend(measured.map(|point| (node.host.clone(), point.clone())));
    }
    rows
}
