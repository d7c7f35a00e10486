//! `posthouse source`: the external directories that accounts are synchronised from.

use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use posthouse_api_types::{
    DomainView, MappingPreviewInput, MappingView, ScimCredentials, ScimSourceInput, SourcePreview,
    SourceReport, SourceSelectionInput, SourceSelectionMode, SourceView,
};
use posthouse_datadir::client::ApiError;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    CliSession,
    account_rules::{self, AccountRulesArguments},
    accounts::{set_fields, verify_fields_changed},
    client::ApiResponse,
    input_file::{read_json_file, read_toml_file},
    lookup::pick,
    output::{TableColumn, sanitized},
    prompt::PasswordArguments,
    sites::{self, SiteRulesArguments},
    source_preview::{omission_lines, source_preview_lines},
};

const SOURCES: &[TableColumn<SourceView>] = &[
    ("NAME", |source| json!(source.name)),
    ("DIRECTORY", |source| json!(source.tenant_url.as_ref().unwrap_or(&source.directory_domain))),
    ("ENABLED", |source| json!(source.enabled)),
    ("SYNCHRONISED", |source| json!(source.read)),
    ("CHANGE TRACKING", |source| json!(source.follows)),
    ("ACCOUNTS", |source| json!(source.accounts)),
    ("CONFLICTS", |source| json!(source.conflicts.len())),
    ("PROBLEM", |source| json!(source.problem)),
];

#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// List directory connections, their name and address conflicts, and what they leave out.
    List,
    /// Add a directory connection from a TOML file that uses the field names of the API.
    #[command(after_help = "\
Example file:
  name = 'Company AD'
  domain = 'example.test'
  directory_domain = 'ad.example.test'
  bind_name = 'posthouse-read@ad.example.test'
  bind_password = '…'
  ca = '''-----BEGIN CERTIFICATE-----…'''")]
    Add {
        /// The TOML file.
        file: PathBuf,
        /// Show what would be synchronised without adding the connection.
        #[arg(long)]
        dry_run: bool,
    },
    /// Add a connection through which Entra ID or another SCIM client provisions accounts, and show
    /// its tenant URL and token.
    #[command(after_help = "\
Examples:
  posthouse source add-scim entra
  posthouse source add-scim entra --domain example.org --json")]
    AddScim {
        /// Name of the directory connection.
        name: String,
        /// The mail domain of groups, and of users whose user name is not in a hosted domain.
        /// Defaults to the primary domain.
        #[arg(long)]
        domain: Option<String>,
    },
    /// Replace the token of a SCIM connection. The previous token stops working immediately.
    RegenerateToken {
        /// Name of the directory connection.
        name: String,
    },
    /// Change the fields or the bind password of a connection. If a change would send the password
    /// to a different server, the password must be entered again.
    #[command(after_help = "\
Examples:
  posthouse source set office enabled=false removal_threshold_percent=5
  posthouse source set office 'controllers=[\"dc2.ad.example.test\"]' --password-file /root/password
  posthouse source set office --password-file /root/new-password")]
    Set(SourceSetArguments),
    /// Synchronise a directory connection now.
    Sync {
        /// Name of the directory connection.
        name: String,
    },
    /// Disable the accounts that have disappeared from the directory, even though their number
    /// exceeds the connection's removal threshold.
    ConfirmRemovals {
        /// Name of the directory connection.
        name: String,
    },
    /// Preview how the directory, or one of its entries, would be mapped. Nothing is changed.
    #[command(after_help = "\
Examples:
  posthouse source preview office --entry anna
  posthouse source preview office --entry anna --mapping new.json")]
    Preview {
        /// Name of the directory connection.
        name: String,
        /// Login name, address, name or distinguished name of an entry.
        #[arg(long)]
        entry: String,
        /// A mapping to test (JSON). Defaults to the stored mapping.
        #[arg(long)]
        mapping: Option<PathBuf>,
    },
    /// Show the mapping of a connection, or replace it from a JSON file (`-` for standard input).
    #[command(after_help = "\
Example file:
  { \"attributes\": { \"title\": [\"employeeType\", \"title\"] },
    \"filters\": { \"contacts\": \"\" }, \"bases\": [\"ou=Staff,dc=example,dc=test\"] }")]
    Mapping {
        /// Name of the directory connection.
        name: String,
        /// The JSON file with the new mapping.
        #[arg(long)]
        set: Option<PathBuf>,
    },
    /// Restrict a connection to selected accounts, and add the given entries to the selection.
    /// Members of a selected group are included.
    Choose {
        /// Name of the directory connection.
        name: String,
        /// Users and groups of the directory: login name, address, name or distinguished name.
        #[arg(required = true)]
        entries: Vec<String>,
        /// Remove the entries from the selection.
        #[arg(long)]
        remove: bool,
    },
    /// Show or change the default site and the account rules of a connection, with the site that each
    /// account gets. No mailbox is moved.
    #[command(after_help = "\
Examples:
  posthouse source sites office
  posthouse source sites office --default berlin --dry-run \\
      --rule hamburg ou OU=Hamburg,DC=ad,DC=example,DC=test --rule hamburg office 'Hamburg*'")]
    Sites(SiteRulesArguments),
    /// Show or change the rules that give a connection's users their template, mail domain,
    /// addresses, retention, device policy, disclaimer and site.
    #[command(after_help = "\
Examples:
  posthouse source rules office
  posthouse source rules office --add group sales --template sales --dry-run
  posthouse source rules office --add everyone --address '{given}.{surname}' --with retention.trash=30
  posthouse source rules office --set rules.toml")]
    Rules(Box<AccountRulesArguments>),
    /// Remove a directory connection. Its accounts are disabled but keep their mail.
    Remove {
        /// Name of the directory connection.
        name: String,
    },
}

/// The changes to a source.
#[derive(Debug, Args)]
pub struct SourceSetArguments {
    /// Name of the directory connection.
    name: String,
    /// Fields as `name=value`, named as in `source list --json`. A value that is valid JSON is
    /// parsed as JSON.
    #[arg(required_unless_present = "password_file")]
    fields: Vec<String>,
    #[command(flatten)]
    password: PasswordArguments,
}

pub(super) async fn source(session: &CliSession, command: SourceCommand) -> Result<()> {
    match command {
        SourceCommand::List => list_sources(session).await,
        SourceCommand::Add { file, dry_run } => {
            let mut body = read_toml_file(&file)?;
            session.resolve_field(&mut body, "/domain", "domains").await?;
            if dry_run {
                let preview = session.post_as::<SourcePreview>("sources/preview", &body).await?;
                return session
                    .print_success(&source_preview_lines(&preview).join("\n"), &preview.json);
            }
            let created = session.post("sources", &body).await?;
            session.print_success(
                "The directory connection was added and is being synchronised.",
                &created,
            )
        }
        SourceCommand::AddScim { name, domain } => {
            let domain = session.optional_uuid("domains", domain.as_deref()).await?;
            let input = ScimSourceInput { name, domain };
            match session.add_with_secret::<ScimCredentials>("sources/scim", &input).await? {
                Some(issued) => print_scim_token(session, &issued),
                None => Ok(()),
            }
        }
        SourceCommand::RegenerateToken { name } => {
            let id = source_id(session, &name).await?;
            let issued = session
                .post_as::<ScimCredentials>(&format!("sources/{id}/token"), &json!({}))
                .await?;
            print_scim_token(session, &issued)
        }
        SourceCommand::Set(change) => set_source(session, &change).await,
        SourceCommand::Sync { name } => synchronise(session, &name, "sync").await,
        SourceCommand::ConfirmRemovals { name } => synchronise(session, &name, "confirm").await,
        SourceCommand::Preview { name, entry, mapping } => {
            let id = source_id(session, &name).await?;
            let mut body = json!(MappingPreviewInput { entry, mapping: None });
            // Send the mapping file as untyped JSON and leave its validation to the node.
            body["mapping"] = json!(mapping.as_deref().map(read_json_file).transpose()?);
            let found = session.post(&format!("sources/{id}/entry"), &body).await?;
            session.print_object(&found)
        }
        SourceCommand::Mapping { name, set } => mapping(session, &name, set).await,
        SourceCommand::Choose { name, entries, remove } => {
            let path = format!("sources/{}/chosen", source_id(session, &name).await?);
            let view = session
                .post_as::<MappingView>(&path, &SourceSelectionInput { entries, remove })
                .await?;
            let text = match view.mapping.mode {
                SourceSelectionMode::Chosen => {
                    "The selection was saved. Only the selected accounts are synchronised."
                }
                SourceSelectionMode::All => {
                    "The selection was saved. All accounts are synchronised."
                }
            };
            session.print_success(text, &view.json)
        }
        SourceCommand::Rules(arguments) => account_rules::rules(session, *arguments).await,
        SourceCommand::Sites(arguments) => sites::rules(session, arguments).await,
        SourceCommand::Remove { name } => {
            let id = source_id(session, &name).await?;
            session.delete(&format!("sources/{id}")).await?;
            session.print_success(
                &format!("{name} was removed; its accounts were kept and disabled."),
                &Value::Null,
            )
        }
    }
}

/// Runs an operation that synchronises a source, and prints its report.
async fn synchronise(session: &CliSession, name: &str, operation: &str) -> Result<()> {
    let path = format!("sources/{}", source_id(session, name).await?);
    let report =
        session.post_as::<SourceReport>(&format!("{path}/{operation}"), &json!({})).await?;
    // The report counts the changes.
    session.client.take_changed();
    if session.json {
        return session.print_object(&report.json);
    }
    let SourceReport { changed, disabled, withheld, notes, omissions } = &report.body;
    session.print_object(
        &json!({ "changed": changed, "disabled": disabled, "withheld": withheld, "notes": notes }),
    )?;
    let source = session.get_as::<SourceView>(&path).await?;
    for line in omission_lines(omissions, &mail_domain(session, &source).await?) {
        say!("{line}");
    }
    Ok(())
}

async fn mail_domain(session: &CliSession, source: &SourceView) -> Result<String> {
    let domains = session.get_as::<Vec<DomainView>>("domains").await?;
    let domain = domains.iter().find(|domain| domain.id == source.domain);
    Ok(domain.map(|domain| domain.name.clone()).unwrap_or_default())
}

fn print_scim_token(session: &CliSession, issued: &ApiResponse<ScimCredentials>) -> Result<()> {
    let [url, token] = [&issued.tenant_url, &issued.token].map(|text| sanitized(text));
    let text = format!("Tenant URL:   {url}\nSecret token: {token}\nThe token is shown only once.");
    session.print_success(&text, &issued.json)
}

async fn list_sources(session: &CliSession) -> Result<()> {
    let sources = session.get_as::<Vec<SourceView>>("sources").await?;
    session.print_rows(&sources.json, &sources.body, None, SOURCES)?;
    if session.json {
        return Ok(());
    }
    for source in &sources.body {
        for conflict in &source.conflicts {
            say!("{}: {}", sanitized(&source.name), sanitized(&conflict.message));
            say!("  → {}", sanitized(&conflict.remedy));
        }
        let lines = omission_lines(&source.omissions, &mail_domain(session, source).await?);
        if !lines.is_empty() {
            say!("\nLeft out by {}:{}", sanitized(&source.name), lines.join("\n"));
        }
    }
    Ok(())
}

/// Prints the mapping of a source, or replaces it with the contents of `file`.
async fn mapping(session: &CliSession, name: &str, file: Option<PathBuf>) -> Result<()> {
    let path = format!("sources/{}/mapping", source_id(session, name).await?);
    let Some(file) = file else { return session.print_object(&session.get(&path).await?) };
    let changed = session.put(&path, &read_json_file(&file)?).await?;
    session.print_success("The mapping was changed; the directory is being synchronised.", &changed)
}

/// Changes a source. The password is never accepted as an argument, because arguments are visible
/// to all users of the machine.
async fn set_source(session: &CliSession, change: &SourceSetArguments) -> Result<()> {
    let SourceSetArguments { name, fields, password } = change;
    if fields.iter().any(|field| field.starts_with("bind_password=")) {
        bail!(
            "a password on the command line is visible to other users: use --password-file FILE \
             instead"
        );
    }
    let path = format!("sources/{}", source_id(session, name).await?);
    let before = session.get_as::<SourceView>(&path).await?;
    let mut wanted = before.json.clone();
    set_fields(&mut wanted, fields)?;
    session.resolve_field(&mut wanted, "/domain", "domains").await?;
    let with_password = |wanted: &Value| -> Result<Value> {
        let user = wanted["bind_name"].as_str().unwrap_or(&before.bind_name);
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
    verify_fields_changed("sources", name, fields, (&before.json, &wanted, &after))?;
    session.print_success(&format!("{name} was changed."), &Value::Null)
}

fn is_rejected_field(error: &anyhow::Error, field: &str) -> bool {
    error.downcast_ref::<ApiError>().is_some_and(|refused| refused.field == field)
}

pub(super) async fn source_id(session: &CliSession, name: &str) -> Result<Uuid> {
    let sources = session.get_as::<Vec<SourceView>>("sources").await?;
    let identify = |source: &SourceView| (source.id, source.name.clone());
    Ok(pick(sources.body, "directory connection", name, identify)?.id)
}
