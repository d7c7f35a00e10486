//! Commands for directory sources, authentication, the queue, settings, the audit log and the node
//! status.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use posthouse_datadir::client::ApiError;
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession,
    accounts::{set_fields, verify_fields_changed},
    directory::PasswordArguments,
    output::{Column, sanitize_char},
};

const SOURCES: &[Column] = &[
    ("NAME", "name"),
    ("DIRECTORY", "directory_domain"),
    ("ENABLED", "enabled"),
    ("READ", "read"),
    ("FOLLOWS", "follows"),
    ("ACCOUNTS", "accounts"),
    ("PROBLEM", "problem"),
];
const QUEUE: &[Column] = &[
    ("ID", "id"),
    ("SENDER", "sender"),
    ("RECIPIENTS", "to"),
    ("SIZE", "size"),
    ("DUE", "due_at"),
    ("LAST ERROR", "last_error"),
];
const SETTINGS: &[Column] = &[
    ("SETTING", "name"),
    ("VALUE", "value"),
    ("DEFAULT", "default"),
    ("DESCRIPTION", "description"),
];
const AUDIT: &[Column] = &[("WHEN", "at"), ("WHO", "who"), ("WHAT", "text")];

#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// List sources.
    List,
    /// Add a source from a TOML file that uses the field names of the API.
    #[command(after_help = "\
Example of a file:
  name = 'Company AD'
  directory_domain = 'ad.example.test'
  bind_name = 'posthouse-read@ad.example.test'
  bind_password = '…'
  ca = '''-----BEGIN CERTIFICATE-----…'''")]
    Add {
        /// The TOML file.
        file: PathBuf,
        /// Show what would be mapped without adding the source.
        #[arg(long)]
        dry_run: bool,
    },
    /// Change the fields or the bind password of a source. If a change would send the password to a
    /// different server, the password must be entered again.
    #[command(after_help = "\
Examples:
  posthouse source set office enabled=false removal_threshold_percent=5
  posthouse source set office 'controllers=[\"dc2.ad.example.test\"]' --password-file /root/password
  posthouse source set office --password-file /root/new-password")]
    Set(SourceSetArguments),
    /// Synchronise a source now.
    Sync {
        /// Name of the source.
        name: String,
    },
    /// Confirm that more accounts than the removal threshold allows have left the directory, and
    /// disable them.
    ConfirmRemovals {
        /// Name of the source.
        name: String,
    },
    /// Preview how the directory, or one of its entries, would be mapped. Nothing is changed.
    #[command(after_help = "\
Examples:
  posthouse source preview office --entry anna
  posthouse source preview office --entry anna --mapping new.json")]
    Preview {
        /// Name of the source.
        name: String,
        /// Login name, address, name or distinguished name of an entry.
        #[arg(long)]
        entry: String,
        /// A mapping to test (JSON). Defaults to the stored mapping.
        #[arg(long)]
        mapping: Option<PathBuf>,
    },
    /// Show the mapping of a source, or replace it from a JSON file (`-` for standard input).
    #[command(after_help = "\
Example of a file:
  { \"attributes\": { \"title\": [\"employeeType\", \"title\"] },
    \"filters\": { \"contacts\": \"\" }, \"bases\": [\"ou=Staff,dc=example,dc=test\"] }")]
    Mapping {
        /// Name of the source.
        name: String,
        /// The JSON file with the new mapping.
        #[arg(long)]
        set: Option<PathBuf>,
    },
    /// Map only selected accounts, and add these to the selection. Members of a selected group are
    /// included.
    Choose {
        /// Name of the source.
        name: String,
        /// Users and groups of the directory: login name, address, name or distinguished name.
        #[arg(required = true)]
        entries: Vec<String>,
        /// Remove the entries from the selection.
        #[arg(long)]
        remove: bool,
    },
    /// Remove a source. Its accounts are disabled but keep their mail.
    Remove {
        /// Name of the source.
        name: String,
    },
}

/// The changes to a source.
#[derive(Debug, Args)]
pub struct SourceSetArguments {
    /// Name of the source.
    name: String,
    /// Fields as `name=value`, named as in `source list --json`. A value that is valid JSON is
    /// parsed as JSON.
    #[arg(required_unless_present = "password_file")]
    fields: Vec<String>,
    #[command(flatten)]
    password: PasswordArguments,
}

#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// Explain why sign-ins failed and how to fix the cause.
    Explain {
        /// A user, or `last` for the most recent failures of all users.
        #[arg(default_value = "last")]
        name: String,
        /// Maximum number of failures.
        #[arg(long, default_value_t = 5)]
        limit: usize,
    },
    /// Check everything that sign-in depends on, to find problems before users do.
    Doctor,
    /// Manage service accounts that may act as other users.
    #[command(subcommand)]
    Proxy(super::authentication::ProxyCommand),
    /// Manage the client certificates that users sign in with.
    #[command(subcommand)]
    Certificate(super::authentication::ClientCertificateCommand),
    /// List the Kerberos keys of this cluster.
    Keytab,
    /// Install a keytab on all nodes.
    PutKeytab {
        /// The keytab file.
        file: PathBuf,
    },
    #[command(flatten)]
    Credentials(super::credentials::CredentialCommand),
}

#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// List queued messages.
    List,
    /// Retry delivery now.
    Retry {
        /// Queue id of the message. Defaults to all messages.
        id: Option<u64>,
    },
    /// Delete a message from the queue without delivering it.
    Remove {
        /// Queue id of the message.
        id: u64,
    },
}

#[derive(Debug, Subcommand)]
pub enum SettingCommand {
    /// List settings.
    List,
    /// Change a setting.
    Set {
        /// Name of the setting.
        name: String,
        /// The new value.
        value: String,
    },
    /// Reset a setting to its default.
    Reset {
        /// Name of the setting.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum DemoCommand {
    /// Create users with mail, events and contacts. They share one generated password, which is
    /// printed once.
    Users {
        /// Number of users.
        count: u32,
        /// Number of events per user. Defaults to 5.
        #[arg(long)]
        events: Option<u32>,
        /// Number of contacts per user. Defaults to 5.
        #[arg(long)]
        contacts: Option<u32>,
    },
}

pub(super) async fn status(session: &CliSession) -> Result<()> {
    let mut status = session.get("status").await?;
    if !session.json {
        for key in ["now", "started"] {
            status[key] = json!(format_timestamp(&status[key]));
        }
        let free = status["disk_free"].as_u64().map(super::cluster_status::format_size);
        status["disk_free"] = json!(free);
    }
    session.print_object(&status)
}

pub(super) async fn resolve(session: &CliSession, address: &str) -> Result<()> {
    let response = session.get(&format!("resolve?address={}", percent::encode(address))).await?;
    if session.json {
        return session.print_object(&response);
    }
    for step in response["steps"].as_array().into_iter().flatten() {
        say!(
            "{}: {}",
            step["address"].as_str().unwrap_or(""),
            step["found"].as_str().unwrap_or("")
        );
    }
    for removed in response["removed_users"].as_array().into_iter().flatten() {
        let text = |key: &str| removed[key].as_str().unwrap_or("");
        say!("{}: {} (posthouse kept list)", text("address"), text("why"));
    }
    let targets: Vec<_> = response["targets"].as_array().into_iter().flatten().collect();
    if targets.is_empty() {
        say!("Mail for {address} is refused.");
    }
    for target in targets {
        let place = if target["user"].is_null() { "another server" } else { "mailbox" };
        say!("→ {place}: {}", target["address"].as_str().unwrap_or(""));
    }
    Ok(())
}

pub(super) async fn source(session: &CliSession, command: SourceCommand) -> Result<()> {
    match command {
        SourceCommand::List => session.print_list(&session.get("sources").await?, SOURCES),
        SourceCommand::Add { file, dry_run } => {
            let body = read_toml_file(&file)?;
            if dry_run {
                return session.print_object(&session.post("sources/preview", &body).await?);
            }
            let created = session.post("sources", &body).await?;
            session.print_success("The source was added and is being read.", &created)
        }
        SourceCommand::Set(change) => set_source(session, &change).await,
        SourceCommand::Sync { name } => {
            let id = source_id(session, &name).await?;
            session.print_object(&session.post(&format!("sources/{id}/sync"), &json!({})).await?)
        }
        SourceCommand::ConfirmRemovals { name } => {
            let id = source_id(session, &name).await?;
            let report = session.post(&format!("sources/{id}/confirm"), &json!({})).await?;
            session.print_object(&report)
        }
        SourceCommand::Preview { name, entry, mapping } => {
            let id = source_id(session, &name).await?;
            let mapping = mapping.as_deref().map(read_json_file).transpose()?;
            let body = json!({ "entry": entry, "mapping": mapping });
            let found = session.post(&format!("sources/{id}/entry"), &body).await?;
            session.print_object(&found)
        }
        SourceCommand::Mapping { name, set } => {
            let id = source_id(session, &name).await?;
            let path = format!("sources/{id}/mapping");
            match set {
                None => session.print_object(&session.get(&path).await?),
                Some(file) => {
                    let created = session.put(&path, &read_json_file(&file)?).await?;
                    session.print_success(
                        "The mapping was changed; the source is being read.",
                        &created,
                    )
                }
            }
        }
        SourceCommand::Choose { name, entries, remove } => {
            let id = source_id(session, &name).await?;
            let body = json!({ "entries": entries, "remove": remove });
            let created = session.post(&format!("sources/{id}/chosen"), &body).await?;
            let text = match created["mapping"]["mode"] == "chosen" {
                true => "Done; only the chosen are mapped.",
                false => "Done; all are mapped.",
            };
            session.print_success(text, &created)
        }
        SourceCommand::Remove { name } => {
            let id = source_id(session, &name).await?;
            session.delete(&format!("sources/{id}")).await?;
            session.print_success(
                &format!("{name} was removed; its accounts stay, disabled."),
                &Value::Null,
            )
        }
    }
}

/// Changes a source. The password is never accepted as an argument, because arguments are visible
/// to all users of the machine.
async fn set_source(session: &CliSession, change: &SourceSetArguments) -> Result<()> {
    let SourceSetArguments { name, fields, password } = change;
    if fields.iter().any(|field| field.starts_with("bind_password=")) {
        bail!("others would see the password here: leave it out and add --password-file FILE");
    }
    let path = format!("sources/{}", source_id(session, name).await?);
    let before = session.get(&path).await?;
    let user = before["bind_name"].as_str().unwrap_or_default().to_owned();
    let mut wanted = before.clone();
    set_fields(&mut wanted, fields)?;
    let with_password = |wanted: &Value| -> Result<Value> {
        let user = wanted["bind_name"].as_str().unwrap_or(&user);
        let mut wanted = wanted.clone();
        wanted["bind_password"] = json!(password.read(user)?.as_str());
        Ok(wanted)
    };
    let after = if password.is_given() {
        session.put(&path, &with_password(&wanted)?).await?
    } else {
        match session.put(&path, &wanted).await {
            Err(error) if is_rejected_field(&error, "bind_password") => {
                session.put(&path, &with_password(&wanted)?).await?
            }
            response => response?,
        }
    };
    verify_fields_changed("sources", name, fields, (&before, &wanted, &after))?;
    session.print_success(&format!("{name} was changed."), &Value::Null)
}

fn is_rejected_field(error: &anyhow::Error, field: &str) -> bool {
    error.downcast_ref::<ApiError>().is_some_and(|refused| refused.field == field)
}

/// Reads a TOML file as a JSON value.
pub(super) fn read_toml_file(file: &std::path::Path) -> Result<Value> {
    let text = std::fs::read_to_string(file)
        .with_context(|| format!("{} cannot be read", file.display()))?;
    let value: toml::Value = toml::from_str(&text)
        .map_err(|error| anyhow::anyhow!("{}: {}", file.display(), error.message()))?;
    Ok(serde_json::to_value(value)?)
}

/// Reads JSON from a file, or from standard input if the path is `-`.
pub(super) fn read_json_file(file: &std::path::Path) -> Result<Value> {
    let text = match file.as_os_str() == "-" {
        true => std::io::read_to_string(std::io::stdin())?,
        false => std::fs::read_to_string(file)
            .with_context(|| format!("{} cannot be read", file.display()))?,
    };
    serde_json::from_str(&text).with_context(|| format!("{} is no JSON", file.display()))
}

pub(super) async fn source_id(session: &CliSession, name: &str) -> Result<String> {
    let sources = session.get("sources").await?;
    let found = sources
        .as_array()
        .into_iter()
        .flatten()
        .find(|source| source["name"].as_str() == Some(name));
    let id = found.and_then(|source| source["id"].as_str());
    id.map(str::to_owned).with_context(|| format!("there is no source {name}"))
}

pub(super) async fn auth(session: &CliSession, command: AuthCommand) -> Result<()> {
    match command {
        AuthCommand::Explain { name, limit } => {
            let mut path = format!("failures?limit={limit}");
            if name != "last" {
                path += &format!("&name={}", percent::encode(&name));
            }
            let failures = session.get(&path).await?;
            explain(session, &failures)
        }
        AuthCommand::Doctor => doctor(session).await,
        AuthCommand::Proxy(command) => super::authentication::proxy(session, command).await,
        AuthCommand::Certificate(command) => {
            super::authentication::certificate(session, command).await
        }
        AuthCommand::Credentials(command) => {
            super::credentials::credentials(session, command).await
        }
        AuthCommand::Keytab => session.print_object(&session.get("keytab").await?),
        AuthCommand::PutKeytab { file } => {
            let keytab = std::fs::read(&file)
                .with_context(|| format!("{} cannot be read", file.display()))?;
            let response = session
                .client
                .send(Method::PUT, "keytab", "application/octet-stream", keytab)
                .await?;
            let response = serde_json::from_slice(&response).unwrap_or(Value::Null);
            session.print_object(&response)
        }
    }
}

async fn doctor(session: &CliSession) -> Result<()> {
    let findings = session.get("doctor").await?;
    let failed = failed(&findings);
    if session.json {
        session.print_object(&findings)?;
    } else {
        print_findings(&findings);
    }
    if failed > 0 {
        bail!("{failed} checks failed");
    }
    Ok(())
}

fn failed(findings: &Value) -> usize {
    let all = findings.as_array().into_iter().flatten();
    all.filter(|finding| finding["verdict"] == "failed").count()
}

fn print_findings(findings: &Value) {
    for finding in findings.as_array().into_iter().flatten() {
        let text = |key: &str| -> String {
            finding[key].as_str().unwrap_or("").chars().map(sanitize_char).collect()
        };
        say!("{:8} {:12} {}", text("verdict"), text("check"), text("detail"));
        let (directory, remedy) = (text("directory"), text("remedy"));
        if !remedy.is_empty() {
            let directory = if directory.is_empty() { directory } else { format!("{directory}: ") };
            say!("{:22}{directory}{remedy}", "");
        }
    }
}

fn explain(session: &CliSession, failures: &Value) -> Result<()> {
    for node in failures["silent"].as_array().into_iter().flatten() {
        let node: String = node.as_str().unwrap_or("").chars().map(sanitize_char).collect();
        eprintln!("{node} does not answer: what failed there is missing.");
    }
    if session.json {
        return session.print_object(&failures["items"]);
    }
    let failures = failures["items"].as_array().cloned().unwrap_or_default();
    if failures.is_empty() {
        say!("No failed sign-on is remembered.");
    }
    for failure in failures {
        let text = |key: &str| failure[key].as_str().unwrap_or("").escape_debug().to_string();
        say!(
            "{}  {} {} from {} ({}) at {}",
            format_timestamp(&failure["at"]),
            text("service"),
            text("mechanism"),
            text("address"),
            text("name"),
            text("node")
        );
        let codes = failure["codes"].as_array().into_iter().flatten();
        let codes: Vec<_> = codes.filter_map(serde_json::Value::as_str).collect();
        say!("  {} [{}]", text("reason"), codes.join(", "));
        for finding in failure["findings"].as_array().into_iter().flatten() {
            say!("  - {}", finding.as_str().unwrap_or(""));
        }
        for remedy in failure["remedies"].as_array().into_iter().flatten() {
            say!("  → {}", remedy.as_str().unwrap_or(""));
        }
    }
    Ok(())
}

pub(super) async fn queue(session: &CliSession, command: QueueCommand) -> Result<()> {
    match command {
        QueueCommand::List => {
            let mut list = session.get("queue?limit=1000").await?;
            if !session.json {
                let entries = match list.get_mut("items") {
                    Some(items) => items.as_array_mut(),
                    None => list.as_array_mut(),
                };
                entries.into_iter().flatten().for_each(format_queue_row);
            }
            session.print_list(&list, QUEUE)
        }
        QueueCommand::Retry { id } => {
            let path = id.map_or("queue/retry".to_owned(), |id| format!("queue/{id}/retry"));
            session.post(&path, &json!({})).await?;
            session.print_success("It is tried again now.", &Value::Null)
        }
        QueueCommand::Remove { id } => {
            session.delete(&format!("queue/{id}")).await?;
            session.print_success(&format!("{id} was removed from the queue."), &Value::Null)
        }
    }
}

/// Flattens a queue entry with several recipients into one table row.
fn format_queue_row(entry: &mut Value) {
    let recipients = entry["recipients"].as_array().cloned().unwrap_or_default();
    let to: Vec<_> =
        recipients.iter().filter_map(|recipient| recipient["address"].as_str()).collect();
    let error =
        recipients.iter().filter_map(|recipient| recipient["last_error"].as_str()).next_back();
    let (to, error) = (json!(to.join(", ")), json!(error.unwrap_or("")));
    let due = json!(format_timestamp(&entry["due"]));
    entry["to"] = to;
    entry["last_error"] = error;
    entry["due_at"] = due;
}

/// Formats a JSON number of milliseconds since the Unix epoch as a UTC time.
pub(super) fn format_timestamp(value: &Value) -> String {
    format_utc(value.as_u64().unwrap_or(0))
}

/// Formats milliseconds since the Unix epoch as a UTC time (RFC 3339).
pub fn format_utc(milliseconds: u64) -> String {
    posthouse_mime::utc::format(milliseconds / 1000, "%FT%TZ").unwrap_or_default()
}

pub(super) async fn setting(session: &CliSession, command: SettingCommand) -> Result<()> {
    match command {
        SettingCommand::List => session.print_list(&session.get("settings").await?, SETTINGS),
        SettingCommand::Set { name, value } => {
            let value = serde_json::from_str(&value).unwrap_or_else(|_| json!(value));
            session
                .put(&format!("settings/{}", percent::encode(&name)), &json!({ "value": value }))
                .await?;
            session.print_success(&format!("{name} is {value}."), &Value::Null)
        }
        SettingCommand::Reset { name } => {
            session
                .put(&format!("settings/{}", percent::encode(&name)), &json!({ "value": null }))
                .await?;
            session.print_success(&format!("{name} has its default again."), &Value::Null)
        }
    }
}

pub(super) async fn audit(session: &CliSession, search: &str, limit: usize) -> Result<()> {
    let mut lines =
        session.get(&format!("audit?limit={limit}&search={}", percent::encode(search))).await?;
    if !session.json {
        let entries = match lines.get_mut("items") {
            Some(items) => items.as_array_mut(),
            None => lines.as_array_mut(),
        };
        for line in entries.into_iter().flatten() {
            let at = format_timestamp(&line["at"]);
            line["at"] = json!(at);
        }
    }
    session.print_list(&lines, AUDIT)
}

pub(super) async fn demo(session: &CliSession, command: DemoCommand) -> Result<()> {
    let DemoCommand::Users { count, events, contacts } = command;
    if !session.json {
        say!("Making {count} users with mail…");
    }
    let body =
        serde_json::to_vec(&json!({ "count": count, "events": events, "contacts": contacts }))?;
    let response =
        session.client.send(Method::POST, "demo/users", "application/json", body).await?;
    let last = String::from_utf8_lossy(&response).lines().last().unwrap_or("").to_owned();
    let last: Value = serde_json::from_str(&last)
        .context("the node stopped in the middle; what was made stays")?;
    if let Some(message) = last["problem"]["message"].as_str() {
        anyhow::bail!("{message}");
    }
    session.print_object(&last)
}
