//! `posthouse job`: shows the background jobs.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{BackgroundJob, BackgroundJobList};
use serde_json::json;

use crate::{
    CliSession,
    output::TableColumn,
    time::{days_ago, format_age},
};

const COLUMNS: &[TableColumn<BackgroundJob>] = &[
    ("JOB", |job| json!(job.name)),
    ("NODE", |job| json!(job.node)),
    ("STATE", |job| json!(job.state)),
    ("LAST RUN", |job| json!(job.last_run.map(|at| format_age(at, days_ago(0).max(at))))),
    ("RESTARTS", |job| json!(job.restarts)),
    ("ERROR", |job| json!(job.error)),
];

#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// List the background jobs of all nodes with their last results, failed jobs first.
    List,
}

pub(super) async fn job(session: &CliSession, JobCommand::List: JobCommand) -> Result<()> {
    let list = session.get_as::<BackgroundJobList>("jobs").await?;
    session.print_rows(&list.json, &list.items, None, COLUMNS)?;
    if !session.json {
        for host in &list.silent {
            say!("{host} did not respond or needs an update.");
        }
    }
    Ok(())
}
