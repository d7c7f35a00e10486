//! `posthouse antivirus`: controls the built-in virus scanner.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{
    AntivirusMode, AntivirusStatus, BuiltinScannerState, ExternalScannerState, NodeAntivirus,
    SettingInput,
};
use serde_json::json;

use super::{CliSession, layout::hanging, output::sanitized, time::format_with_age};

#[derive(Debug, Subcommand)]
pub enum AntivirusCommand {
    /// Show the state of the scanners and the age of the signatures on each node.
    Status,
    /// Scan with the built-in ClamAV on the nodes that can run it. This is the default.
    Auto,
    /// Require the built-in ClamAV. Every node must have ClamAV installed and 4 GiB of memory.
    Enable,
    /// Turn the built-in ClamAV off. The signatures are kept.
    Disable,
    /// Start a signature update on all nodes.
    Update,
}

pub(super) async fn antivirus(session: &CliSession, command: AntivirusCommand) -> Result<()> {
    let set = async |is_enabled: Option<bool>| {
        session.put("settings/antivirus.enabled", &SettingInput { value: json!(is_enabled) }).await
    };
    let (response, text) = match command {
        AntivirusCommand::Status => return status(session).await,
        AntivirusCommand::Auto => (
            set(None).await?,
            "The built-in virus scanner has its default mode: see posthouse antivirus status.",
        ),
        AntivirusCommand::Enable => (
            set(Some(true)).await?,
            "The built-in virus scanner is turned on. Mail is deferred until it has downloaded \
             its signatures: see posthouse antivirus status.",
        ),
        AntivirusCommand::Disable => {
            (set(Some(false)).await?, "The built-in virus scanner is turned off.")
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
    say!("{}", describe_mode(status.mode));
    for node in &status.nodes {
        say!("\n{}", node_lines(node).join("\n"));
    }
    for host in &status.silent {
        say!("\n{} did not respond.", sanitized(host));
    }
    Ok(())
}

fn node_lines(node: &NodeAntivirus) -> Vec<String> {
    let external = match node.external {
        ExternalScannerState::Off => None,
        ExternalScannerState::Unused => Some("not used yet"),
        ExternalScannerState::Running => Some("running"),
        ExternalScannerState::Failed => Some("FAILED"),
    };
    let signatures = node.signatures_at.map(|at| match node.signature_version {
        Some(version) => format!("version {version} of {}", format_with_age(at)),
        None => format_with_age(at),
    });
    let checked = match node.updating {
        true => Some("an update is running".to_owned()),
        false => node.checked_at.map(format_with_age),
    };
    let NodeAntivirus { messages_scanned, viruses_found, attachments_checked, .. } = node;
    let counts = format!(
        "{messages_scanned} messages, {viruses_found} with a virus; {attachments_checked} attachments"
    );
    let unmet = node.unmet_requirement.as_ref();
    let parts = [
        ("Built-in", Some(describe(node))),
        ("Problem", unmet.map(|it| it.message.clone())),
        ("Remedy", unmet.map(|it| it.remedy.clone())),
        ("Error", node.error.clone()),
        ("Failures", (node.failures > 0).then(|| node.failures.to_string())),
        ("External", external.map(str::to_owned)),
        ("ClamAV", node.engine_version.clone()),
        ("Signatures", signatures),
        ("Update check", checked),
        ("Update error", node.update_error.clone()),
        ("Scanned", Some(counts)),
    ];
    let lines = parts
        .into_iter()
        .flat_map(|(label, text)| hanging(&format!("  {label:14}"), &text.unwrap_or_default()));
    std::iter::once(sanitized(&node.node)).chain(lines).collect()
}

fn describe_mode(mode: AntivirusMode) -> &'static str {
    match mode {
        AntivirusMode::Off => "The built-in scanner is turned off.",
        AntivirusMode::External => "An external scanner replaces the built-in scanner.",
        AntivirusMode::Automatic => "The built-in scanner runs on the nodes that can run it.",
        AntivirusMode::Required => "The built-in scanner is required on all nodes.",
    }
}

fn describe(node: &NodeAntivirus) -> String {
    let state = match node.builtin {
        BuiltinScannerState::Off => return "off".to_owned(),
        BuiltinScannerState::Running => return "running".to_owned(),
        BuiltinScannerState::Unsupported => "the node does not meet the requirements",
        BuiltinScannerState::NoSignatures => "waiting for the first signatures",
        BuiltinScannerState::Starting => "starting",
        BuiltinScannerState::Failed => "failed",
    };
    let effect = if node.bypassed { "accepted without a scan" } else { "deferred" };
    format!("{state}: mail is {effect}")
}
