//! Applies the configuration that the answers file included, once the node serves and has read its
//! directory. Until then it is stored encrypted, so an interrupted run resumes at the next start.

mod manual_changes;

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_cluster::Backoff;
use posthouse_config::api::ConfigOutcome;
use posthouse_datadir::{
    DataDirectory, client, erase,
    notice::{ANSWERS_FILE, CONFIGURATION_ERROR_FILE, PENDING_CONFIGURATION_FILE},
    write_file,
};
use posthouse_jobs::{Job, NodeState, ServiceTasks, fail_run};
use posthouse_provisioning::{PendingConfiguration, config_file::error_lines};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_BACKOFF: Backoff = Backoff::from_secs(1, 60);
const READY_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits how long the secrets of the file are stored.
const MAX_WAIT: Duration = Duration::from_secs(24 * 3600);
const MAX_REPORTED_ERRORS: usize = 20;

/// Starts the job, if setup has left work for it.
pub(crate) fn start(layout: &DataDirectory, parts: &NodeState, tasks: &mut ServiceTasks) {
    let data = &layout.data;
    // A power cut at the end of setup leaves the imported answers behind, with their passwords.
    if posthouse_appliance::is_appliance() {
        discard(&data.join(ANSWERS_FILE));
    }
    if data.join(PENDING_CONFIGURATION_FILE).exists() {
        let state = (layout.clone(), parts.clone());
        tasks.spawn_job("initial-configuration", &state, |(layout, parts)| run(layout, parts));
    }
}

async fn run(layout: DataDirectory, parts: NodeState) {
    let path = layout.data.join(PENDING_CONFIGURATION_FILE);
    let report = layout.data.join(CONFIGURATION_ERROR_FILE);
    if path.exists() {
        match apply(&path, &layout, &parts).await {
            Ok(()) => discard(&report),
            Err(error) => record_failure(&report, &error),
        }
        // A refused file is not tried again: it may use a directory administrator's password.
        discard(&path);
        posthouse_jobs::finish_run();
    }
    // The node stops when a job ends.
    std::future::pending::<()>().await;
}

/// Waits for the directory and applies the file. It retries until the node has given its answer.
async fn apply(path: &Path, layout: &DataDirectory, parts: &NodeState) -> Result<()> {
    let sealed = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let pending = PendingConfiguration::unseal(&sealed, &parts.auth)
        .with_context(|| format!("{} cannot be decrypted", path.display()))?;
    let is_ours = parts.directory.domains().iter().any(|domain| domain.id == pending.domain);
    ensure!(is_ours, "it belongs to a setup that did not complete");
    tracing::info!(target: "config", file = pending.file.name,
        awaits_directory = pending.awaits_directory, "the answers file includes a configuration");
    let started = Instant::now();
    let mut job = Job::every(POLL_INTERVAL, &parts.env).start_immediately();
    let mut obstacle = "the directory was not synchronised".to_owned();
    let mut has_waited = false;
    while started.elapsed() < MAX_WAIT && job.next_run().await {
        let readiness = has_directory(&pending, parts);
        let is_ready = matches!(readiness, Ok(true));
        // The file's own writes look like manual ones, so the log is read only before the first.
        if is_ready && has_waited {
            manual_changes::ensure_none(&parts.directory, &pending.file.text).await?;
        }
        has_waited = !is_ready;
        let result = match readiness {
            Ok(true) => attempt(&pending, layout).await.map(Some),
            other => other.map(|_| None),
        };
        match result {
            Ok(Some(outcome)) => return conclude(&pending.file.name, &outcome),
            // A source that fails has its own finding.
            Ok(None) => job.keep_last_result(),
            Err(error) => {
                obstacle = format!("{error:#}");
                fail_run(&obstacle);
                job.back_off(RETRY_BACKOFF);
            }
        }
    }
    bail!("gave up after 24 hours: {obstacle}")
}

/// Returns false while the file waits for the first synchronisation.
fn has_directory(pending: &PendingConfiguration, parts: &NodeState) -> Result<bool> {
    if !pending.awaits_directory {
        return Ok(true);
    }
    let sources = parts.directory.ldap_sources();
    ensure!(
        !sources.is_empty(),
        "the configuration waits for the directory, which setup could not join: join it under \
         Authentication › Active Directory join"
    );
    Ok(sources.iter().any(|source| source.watermark.is_some()))
}

async fn attempt(pending: &PendingConfiguration, layout: &DataDirectory) -> Result<ConfigOutcome> {
    client::check_ready(layout, READY_TIMEOUT).await?;
    let outcome = posthouse_cli::apply_unattended(&layout.data, &pending.file).await?;
    ensure!(!outcome.interrupted, "{}", error_lines(&pending.file.name, &outcome.errors));
    Ok(outcome)
}

fn conclude(name: &str, outcome: &ConfigOutcome) -> Result<()> {
    let shown = &outcome.errors[..outcome.errors.len().min(MAX_REPORTED_ERRORS)];
    ensure!(shown.is_empty(), "{}", error_lines(name, shown));
    let missing = &outcome.missing_secrets;
    ensure!(missing.is_empty(), "{name} needs the secrets {}", missing.join(", "));
    tracing::info!(target: "config", file = name, changes = outcome.applied.len(),
        "applied the configuration of the answers file");
    Ok(())
}

/// Reports a failure in the log, and in the file that the appliance console and the finding read.
/// The file stays until an administrator applies a configuration.
fn record_failure(report: &Path, error: &anyhow::Error) {
    let problem = format!("{error:#}");
    for line in problem.lines() {
        tracing::error!(target: "error", problem = line,
            "cannot apply the configuration of the answers file");
    }
    let text = format!("The configuration of the answers file cannot be applied:\n{problem}\n");
    if let Err(error) = write_file(report, text.as_bytes(), true) {
        tracing::error!(target: "error", "{error:#}");
    }
}

fn discard(path: &Path) {
    if path.exists()
        && let Err(error) = erase(path)
    {
        tracing::error!(target: "error", "{error:#}");
    }
}
