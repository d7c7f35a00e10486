//! `posthouse log`: the recent log lines of all nodes.

use anyhow::Result;
use clap::Args;
use posthouse_api_types::{LogLine, LogLines};
use posthouse_net::percent;

use super::{CliSession, output::sanitized, recoverable_items::parse_time, time::format_utc};

#[derive(Debug, Args)]
#[command(after_help = "\
Each node keeps its most recent 64 MiB of log lines, also across restarts.

Examples:
  posthouse log --category security
  posthouse log --since 2026-05-04 --until 2026-05-04T14:30
  posthouse log anna@example.test --category mail --limit 20")]
pub struct LogArguments {
    /// Show only lines that contain this text. Case is ignored.
    #[arg(default_value = "")]
    search: String,
    /// Show only this category, such as mail, security, warning, error, config or operation.
    #[arg(long)]
    category: Option<String>,
    /// Show only lines at or after this time, such as 2h (ago), 2026-05-04 or 2026-05-04T14:30.
    #[arg(long, value_parser = parse_time)]
    since: Option<u64>,
    /// Show only lines before this time.
    #[arg(long, value_parser = parse_time)]
    until: Option<u64>,
    /// Maximum number of lines, up to 2000.
    #[arg(long, default_value_t = 200)]
    limit: usize,
}

pub(super) async fn log(session: &CliSession, arguments: LogArguments) -> Result<()> {
    let since = arguments.since.map(|at| format!("&since={at}")).unwrap_or_default();
    let until = arguments.until.map(|at| format!("&until={at}")).unwrap_or_default();
    let path = format!(
        "logs?contains={}&category={}&limit={}{since}{until}",
        percent::encode(&arguments.search),
        percent::encode(arguments.category.as_deref().unwrap_or_default()),
        arguments.limit
    );
    let lines = session.get_as::<LogLines>(&path).await?;
    if session.json {
        return session.print_object(&lines.json);
    }
    if lines.items.is_empty() {
        say!("(none)");
    }
    // The API returns the newest line first.
    for line in lines.items.iter().rev() {
        say!("{}", format_line(line));
    }
    for node in &lines.silent {
        eprintln!("{} did not respond; its log lines are not listed.", sanitized(node));
    }
    Ok(())
}

fn format_line(line: &LogLine) -> String {
    let LogLine { node, at, level, category, text } = line;
    sanitized(&format!("{} {node} {level:5} {category}: {text}", format_utc(*at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_a_readable_time_and_no_escape_codes() {
        let line = LogLine {
            node: "n1".to_owned(),
            at: 1_700_000_000_000,
            level: "warn".to_owned(),
            category: "mail".to_owned(),
            text: "a\u{1b}[2J".to_owned(),
        };
        assert_eq!(format_line(&line), "2023-11-14T22:13:20Z n1 warn  mail: a\u{fffd}[2J");
    }
}
