//! Pins a configuration file, and shows how the configuration differs from it.

use std::path::Path;

use anyhow::{Context, Result};
use hyper::Method;
use posthouse_config::history::{ConfigPin, ConfigPinInput, ConfigPinStatus};
use posthouse_provisioning::config_file::{error_lines, escape_controls};
use serde_json::json;

use super::{
    apply::refuse_errors, call, input::read_without_secrets, print_json, print_lines, render,
};
use crate::{CliSession, format_utc};

const PATH: &str = "config/pin";
const NOT_PINNED: &str = "No file is pinned.";

pub(super) async fn set(session: &CliSession, path: &Path, partial: bool) -> Result<()> {
    let file = read_without_secrets(path)?;
    let body = json!(ConfigPinInput { text: file.text, prune: !partial });
    let status: ConfigPinStatus = call(&session.client, Method::PUT, PATH, Some(&body)).await?;
    if session.json || status.errors.is_empty() {
        let result = if status.changed { "The file was pinned." } else { "It is already pinned." };
        print(session, &status, result)?;
    }
    refuse_errors(&file.name, &status.errors).context("nothing was pinned")
}

pub(super) async fn show(session: &CliSession) -> Result<()> {
    let status: ConfigPinStatus = call(&session.client, Method::GET, PATH, None).await?;
    let pinned = status.pin.as_ref().map(|pin| {
        format!("{} pinned a file at {}.", escape_controls(&pin.who), format_utc(pin.at))
    });
    print(session, &status, pinned.as_deref().unwrap_or(NOT_PINNED))
}

pub(super) async fn remove(session: &CliSession) -> Result<()> {
    let status: ConfigPinStatus = call(&session.client, Method::DELETE, PATH, None).await?;
    print(session, &status, if status.changed { "The pin was removed." } else { NOT_PINNED })
}

fn print(session: &CliSession, status: &ConfigPinStatus, result: &str) -> Result<()> {
    if session.json {
        return print_json(status);
    }
    print_lines(std::iter::once(result.to_owned()).chain(status.pin.iter().flat_map(differences)))
}

fn differences(pin: &ConfigPin) -> Vec<String> {
    if !pin.differs {
        return vec!["The configuration matches it.".to_owned()];
    }
    let mut lines = vec!["The configuration differs from it.".to_owned()];
    lines.extend(error_lines("pinned file", &pin.errors).lines().map(str::to_owned));
    let option = if pin.prune { " with --prune" } else { "" };
    lines.extend((!pin.steps.is_empty()).then(|| format!("Applying it{option} would change:")));
    lines.extend(pin.steps.iter().flat_map(render::step));
    lines.extend(render::unmanaged(&pin.unmanaged));
    if pin.prune && pin.errors.is_empty() {
        let scope =
            "What the file does not mention counts too, unless it is pinned with --partial.";
        lines.push(scope.to_owned());
    }
    lines
}
