//! `posthouse antivirus`: controls the built-in virus scanner.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{AntivirusStatus, BuiltinScannerState, SettingInput};
use serde_json::json;

use super::{CliSession, output::field_lines};

#[derive(Debug, Subcommand)]
pub enum AntivirusCommand {
    /// Show the state of the scanners and the age of the signatures on each node.
    Status,
    /// Turn the built-in ClamAV on. Every node must have ClamAV installed and 4 GiB of memory.
    Enable,
    /// Turn the built-in ClamAV off. The signatures are kept.
    Disable,
    /// Start a signature update on all nodes.
    Update,
}

pub(super) async fn antivirus(session: &CliSession, command: AntivirusCommand) -> Result<()> {
    let set = async |is_enabled: bool| {
        session.put("settings/antivirus.enabled", &SettingInput { value: json!(is_enabled) }).await
    };
    let (response, text) = match command {
        AntivirusCommand::Status => return status(session).await,
        AntivirusCommand::Enable => (
            set(true).await?,
            "The built-in virus scanner is turned on. Mail is deferred until it has downloaded \
             its signatures: see posthouse antivirus status.",
        ),
        AntivirusCommand::Disable => {
            (set(false).await?, "The built-in virus scanner is turned off.")
        }
        AntivirusCommand::Update => (
            session.post("antivirus/update", &json!({})).await?,
            "The update has started: see posthouse antivirus status.",
        ),
    };
    session.print_success(text, &response)
}

async fn status(session: &CliSession) -> Result<()> {
    let status = session.get_as::<AntivirusStatus>("antivirus").await?;
    if session.json {
        return session.print_object(&status.json);
    }
    for node in &status.nodes {
        let mut fields = json!(node);
        fields["builtin"] = json!(describe(node.builtin));
        for line in field_lines(&fields, 0) {
            say!("{line}");
        }
        say!("");
    }
    for host in &status.silent {
        say!("{host} did not respond.");
    }
    Ok(())
}

fn describe(state: BuiltinScannerState) -> &'static str {
    match state {
        BuiltinScannerState::Off => "off",
        BuiltinScannerState::Unsupported => "not scanning: the node does not meet the requirements",
        BuiltinScannerState::NoSignatures => "not scanning: waiting for the first signatures",
        BuiltinScannerState::Starting => "starting: mail is deferred",
        BuiltinScannerState::Running => "running",
        BuiltinScannerState::Failed => "failed: mail is deferred",
    }
}
