//! Lists the changes of the configuration, and restores an object's earlier state.

use std::path::Path;

use anyhow::Result;
use hyper::Method;
use posthouse_config::{
    SecretReference,
    history::{ConfigChange, ConfigHistory, ConfigRestoreInput, ConfigSide},
};
use posthouse_net::percent;
use posthouse_provisioning::config_file::escape_controls;
use serde_json::json;

use super::{
    apply::{self, Approval, Request},
    call,
    input::Input,
    print_json, print_lines, render,
};
use crate::{CliSession, format_utc};

pub(super) async fn list(
    session: &CliSession,
    object: Option<&str>,
    limit: u16,
    before: Option<u64>,
) -> Result<()> {
    let mut path = format!("config/history?limit={limit}");
    path.extend(object.map(|object| format!("&object={}", percent::encode(object))));
    path.extend(before.map(|before| format!("&before={before}")));
    let history: ConfigHistory = call(&session.client, Method::GET, &path, None).await?;
    if session.json {
        return print_json(&history);
    }
    if let Some(warning) = &history.warning {
        eprintln!("Warning: {}", escape_controls(warning));
    }
    let mut lines: Vec<_> = history.changes.iter().flat_map(change_lines).collect();
    if lines.is_empty() {
        lines.push("(none)".to_owned());
    }
    lines.extend(history.next.map(|next| format!("For earlier changes, add --before {next}.")));
    print_lines(lines)
}

fn change_lines(change: &ConfigChange) -> Vec<String> {
    let author = change.who.as_deref().map(|who| format!(" by {}", escape_controls(who)));
    let (id, time) = (change.id, format_utc(change.at));
    let mut lines = vec![format!("Change {id} at {time}{}", author.unwrap_or_default())];
    lines.extend(render::step(&change.step));
    lines.extend(change.shortened.then(|| "    (shortened)".to_owned()));
    lines.extend((!change.restorable).then(|| "    (too large to be restored)".to_owned()));
    lines.push(String::new());
    lines
}

pub(super) async fn restore(
    session: &CliSession,
    change: u64,
    after: bool,
    approval: &Approval,
) -> Result<()> {
    let state = if after { ConfigSide::After } else { ConfigSide::Before };
    let request = |input: Input| Request {
        name: format!("change {change}"),
        plan_path: format!("config/history/{change}/plan"),
        apply_path: format!("config/history/{change}/restore"),
        body: json!(ConfigRestoreInput { state, secrets: input.secret_values(), plan: None }),
        unavailable: input.unavailable,
    };
    // The history has no secrets. The plan names the variables that supply them, but a node must not
    // obtain those of other programs.
    let missing = request(Input::default()).plan(&session.client).await?.missing_secrets;
    let variables = missing.iter().filter_map(|reference| reference.strip_prefix("env:"));
    let variables = variables.filter(|name| name.starts_with("POSTHOUSE_"));
    let references: Vec<_> = variables.map(|name| SecretReference::Env(name.into())).collect();
    let mut input = Input::default();
    input.read_secrets(&references, Path::new(""));
    apply::apply(session, request(input), approval).await
}
