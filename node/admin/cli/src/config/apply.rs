//! Shows a plan, has it approved, and applies it in as many requests as it takes.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use hyper::Method;
use posthouse_config::api::{ConfigError, ConfigOutcome, ConfigPlan};
use posthouse_datadir::client::AdminClient;
use posthouse_provisioning::config_file::{ConfigFile, error_lines, escape_controls};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    Changed, call,
    input::{Input, Unavailable},
    print_json, print_lines, render,
};
use crate::{CliSession, prompt};

/// The options of the commands that apply a plan.
#[derive(Debug, Args)]
pub struct Approval {
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Apply the plan with this id without asking, and refuse any other plan.
    #[arg(long, value_name = "ID")]
    plan: Option<String>,
    /// Exit with 3 if something was changed.
    #[arg(long)]
    exit_code: bool,
}

/// A state that the node can plan and apply: a file, or an object's earlier state.
pub(super) struct Request {
    /// The name under which errors are reported.
    pub(super) name: String,
    pub(super) plan_path: String,
    pub(super) apply_path: String,
    pub(super) body: Value,
    pub(super) unavailable: Unavailable,
}

/// What `--json` prints.
#[derive(Serialize)]
struct Report<'a, T> {
    #[serde(flatten)]
    response: &'a T,
    /// The references of the secrets that had no value here, and therefore were not compared.
    uncompared_secrets: Vec<&'a String>,
}

impl Request {
    pub(super) async fn plan(&self, client: &AdminClient) -> Result<ConfigPlan> {
        call(client, Method::POST, &self.plan_path, Some(&self.body)).await
    }

    /// Applies the plan with the id `plan`, or else the present one. `progress` receives the
    /// numbers of the changes that were made and that remain.
    async fn apply(
        &mut self,
        client: &AdminClient,
        mut plan: Option<String>,
        progress: impl Fn(usize, usize),
    ) -> Result<ConfigOutcome> {
        let mut total = ConfigOutcome::default();
        loop {
            self.body["plan"] = json!(plan);
            let response = call(client, Method::POST, &self.apply_path, Some(&self.body)).await;
            let mut part: ConfigOutcome = match response {
                Err(error) if total.changed => {
                    let advice = format!("{}; repeat the command to continue", stopped(&total));
                    return Err(error.context(advice));
                }
                response => response?,
            };
            total.applied.append(&mut part.applied);
            let changed = total.changed || part.changed;
            total = ConfigOutcome { changed, applied: total.applied, ..part };
            let Some(next) = total.next_plan.take().filter(|_| total.errors.is_empty()) else {
                return Ok(total);
            };
            ensure!(
                plan.as_ref() != Some(&next),
                "the node makes no progress: {}",
                stopped(&total)
            );
            plan = Some(next);
            progress(total.applied.len(), total.remaining);
        }
    }

    fn print_report(&self, response: &impl Serialize) -> Result<()> {
        print_json(&Report { response, uncompared_secrets: self.unavailable.keys().collect() })
    }

    /// Fails if the plan has errors.
    fn print_plan(&self, plan: &ConfigPlan) -> Result<()> {
        refuse_errors(&self.name, &plan.errors)?;
        print_lines(render::plan(plan, &self.unavailable))
    }

    fn require_secrets(&self, missing: &[String]) -> Result<()> {
        let lines = render::secrets(missing.iter(), &self.unavailable);
        ensure!(lines.is_empty(), "these secrets are required:\n{}", lines.join("\n"));
        Ok(())
    }
}

/// Says how far an application got before it failed.
fn stopped(outcome: &ConfigOutcome) -> String {
    match outcome.changed {
        true => format!("stopped after {}", render::count(outcome.applied.len(), "change")),
        false => "nothing was changed".to_owned(),
    }
}

pub(super) fn refuse_errors(name: &str, errors: &[ConfigError]) -> Result<()> {
    let number = render::count(errors.len(), "error");
    let lines = error_lines(name, errors);
    ensure!(errors.is_empty(), "{} has {number}\n{lines}", escape_controls(name));
    Ok(())
}

pub(super) async fn diff(session: &CliSession, request: &Request) -> Result<()> {
    let plan = request.plan(&session.client).await?;
    if session.json {
        request.print_report(&plan)?;
        refuse_errors(&request.name, &plan.errors)?;
    } else {
        request.print_plan(&plan)?;
    }
    if plan.changed { Err(Changed.into()) } else { Ok(()) }
}

pub(super) async fn apply(
    session: &CliSession,
    mut request: Request,
    approval: &Approval,
) -> Result<()> {
    let plan = request.plan(&session.client).await?;
    if !session.json {
        request.print_plan(&plan).context("nothing was changed")?;
    }
    let ConfigPlan { id, changed, errors, warnings, missing_secrets, .. } = plan;
    let mut outcome = ConfigOutcome { errors, missing_secrets, ..ConfigOutcome::default() };
    if changed && outcome.errors.is_empty() && outcome.missing_secrets.is_empty() {
        approve(&id, approval, session.json)?;
        let progress = |done: usize, remaining: usize| {
            if !session.json {
                eprintln!("{done} of {} changes were made ...", done + remaining);
            }
        };
        outcome = request.apply(&session.client, Some(id), progress).await?;
    }
    if session.json {
        outcome.warnings = warnings;
        request.print_report(&outcome)?;
    }
    refuse_errors(&request.name, &outcome.errors)
        .and_then(|()| request.require_secrets(&outcome.missing_secrets))
        .with_context(|| match outcome.interrupted {
            true => format!("{}; repeat the command to continue", stopped(&outcome)),
            false => stopped(&outcome),
        })?;
    if changed && !session.json {
        print_lines([render::outcome(&outcome)])?;
    }
    if outcome.changed && approval.exit_code { Err(Changed.into()) } else { Ok(()) }
}

fn approve(plan: &str, approval: &Approval, json: bool) -> Result<()> {
    match &approval.plan {
        Some(approved) if approved != plan => bail!(
            "nothing was changed: the plan {} is stale, because the file or the configuration has \
             changed. Review the present plan, {plan}",
            escape_controls(approved)
        ),
        None if !approval.yes && !prompt::confirm("Apply these changes?", json)? => {
            bail!("nothing was changed")
        }
        _ => Ok(()),
    }
}

/// Applies a file to the node that runs in `data`. Its errors are in the outcome.
pub async fn apply_unattended(data: &Path, file: &ConfigFile) -> Result<ConfigOutcome> {
    let mut request = Input { file: file.clone(), ..Input::default() }.into_request(false);
    let client = AdminClient::new(data)?;
    request.apply(&client, None, |_, _| {}).await
}
