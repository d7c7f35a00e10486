//! `posthouse support-bundle`: saves the support bundle to a file.

use std::{fs::OpenOptions, io::Write, os::unix::fs::OpenOptionsExt, path::PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use serde_json::json;

use super::CliSession;

#[derive(Debug, Args)]
#[command(after_help = "\
The bundle contains the version, status, cluster state, services, settings, log and protocol traces.
It contains no passwords, keys or mail, but it does contain email addresses and IP addresses.

Example:
  posthouse support-bundle /tmp/support.zip")]
pub struct SupportBundleArguments {
    /// The ZIP file to create. It must not exist.
    #[arg(default_value = "posthouse-support.zip")]
    file: PathBuf,
}

pub(super) async fn save(session: &CliSession, arguments: SupportBundleArguments) -> Result<()> {
    let name = arguments.file.display().to_string();
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&arguments.file);
    let mut file = created.with_context(|| format!("cannot create {name}"))?;
    let downloaded = session.client.download("support-bundle", |chunk| file.write_all(chunk)).await;
    if let Err(error) = downloaded {
        let _ = std::fs::remove_file(&arguments.file);
        return Err(error.context("no support bundle was saved"));
    }
    session.print_success(&format!("Saved the support bundle to {name}."), &json!({ "file": name }))
}
