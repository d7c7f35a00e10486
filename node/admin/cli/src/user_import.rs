//! Import and export of users as CSV, and templates for new users.

use std::{
    fs::{File, OpenOptions},
    io::{IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use posthouse_import::spreadsheet::escape_formulas;
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession,
    output::Column,
    system::{read_json_file, read_toml_file},
};

/// The number of users created per request.
const BATCH_SIZE: usize = 25;

const ROWS: &[Column] = &[
    ("LINE", "line"),
    ("KIND", "kind"),
    ("NAME", "name"),
    ("DISPLAY NAME", "display_name"),
    ("STATE", "state"),
    ("PROBLEM", "problem"),
];
const TEMPLATES: &[Column] = &[
    ("TEMPLATE", "name"),
    ("RIGHTS", "rights"),
    ("QUOTA", "quota_bytes"),
    ("ADDRESSES", "addresses"),
    ("DESCRIPTION", "description"),
];

#[derive(Debug, Args)]
pub struct ImportArguments {
    /// The file, or `-` for standard input: CSV with a header line, Kerio's users.cfg, the output
    /// of zmprov, a passwd-file, or a Postfix aliases or virtual table.
    #[arg(required_unless_present = "directory")]
    file: Option<PathBuf>,
    /// Import users from a directory instead. This TOML file describes the directory, with the same
    /// fields as for `posthouse source add`.
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    directory: Option<PathBuf>,
    /// Character encoding of the file, such as windows-1252, windows-1250, macintosh or ibm850.
    /// Detected by default.
    #[arg(long, value_name = "NAME", conflicts_with = "directory")]
    charset: Option<String>,
    /// Show the result for each line without importing anything.
    #[arg(long)]
    dry_run: bool,
    /// Domain of the users. Defaults to the primary domain.
    #[arg(long)]
    domain: Option<String>,
    /// Create groups that are named in the Groups column and do not exist.
    #[arg(long)]
    make_groups: bool,
    /// Template for the users.
    #[arg(long)]
    template: Option<String>,
    /// Generate passwords for users who have none in the input, and write the names and passwords
    /// to this new file.
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    passwords: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ExportArguments {
    /// Export only members of this group.
    #[arg(long)]
    group: Option<String>,
    /// Export only users of this domain.
    #[arg(long)]
    domain: Option<String>,
}

/// Prints only the CSV data, so that the output can be redirected to a file.
pub(super) async fn export(session: &CliSession, arguments: ExportArguments) -> Result<()> {
    let mut query = Vec::new();
    for (field, list, name) in
        [("group", "groups", arguments.group), ("domain", "domains", arguments.domain)]
    {
        if let Some(name) = name {
            query.push(format!("{field}={}", session.id(list, &name).await?));
        }
    }
    let found = session.get(&format!("users/export?{}", query.join("&"))).await?;
    if session.json {
        return session.print_object(&found);
    }
    say!("{}", found["table"].as_str().unwrap_or_default().trim_end());
    Ok(())
}

#[derive(Debug, Subcommand)]
pub enum TemplateCommand {
    /// List templates.
    List,
    /// Add or replace a template from a JSON file (`-` for standard input).
    #[command(after_help = "\
Example of a file:
  { \"name\": \"sales\", \"quota_bytes\": 5000000000, \"groups\": [\"sales\"],
    \"addresses\": [\"{given}.{surname}\"] }")]
    Put {
        /// The JSON file. Groups are given by name or id.
        file: PathBuf,
    },
    /// Remove a template. Users created from it are not affected.
    Remove {
        /// Name of the template.
        name: String,
    },
}

pub(super) async fn template(session: &CliSession, command: TemplateCommand) -> Result<()> {
    match command {
        TemplateCommand::List => session.print_list(&session.get("templates").await?, TEMPLATES),
        TemplateCommand::Put { file } => {
            let mut body = read_json_file(&file)?;
            if let Some(groups) = body.get_mut("groups").and_then(Value::as_array_mut) {
                for group in groups {
                    let name = group.as_str().unwrap_or_default().to_owned();
                    if !is_id(&name) {
                        *group = json!(session.id("groups", &name).await?);
                    }
                }
            }
            let name = body["name"].as_str().unwrap_or_default().to_owned();
            let created = match template_id(session, &name).await? {
                Some(id) => session.put(&format!("templates/{id}"), &body).await?,
                None => session.post("templates", &body).await?,
            };
            session.print_success(&format!("The template {name} was stored."), &created)
        }
        TemplateCommand::Remove { name } => {
            let id = require_template_id(session, &name).await?;
            session.delete(&format!("templates/{id}")).await?;
            session.print_success(&format!("The template {name} was removed."), &Value::Null)
        }
    }
}

fn is_id(text: &str) -> bool {
    text.len() == 36 && text.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-')
}

async fn template_id(session: &CliSession, name: &str) -> Result<Option<String>> {
    let all = session.get("templates").await?;
    let found = all.as_array().into_iter().flatten().find(|one| one["name"].as_str() == Some(name));
    Ok(found.and_then(|one| one["id"].as_str()).map(str::to_owned))
}

/// Returns the id of a template, or an error if the template does not exist.
pub(super) async fn require_template_id(session: &CliSession, name: &str) -> Result<String> {
    template_id(session, name).await?.with_context(|| format!("there is no template {name}"))
}

pub(super) async fn import(session: &CliSession, arguments: ImportArguments) -> Result<()> {
    let domain = match &arguments.domain {
        Some(name) => Some(session.id("domains", name).await?),
        None => None,
    };
    let template = match &arguments.template {
        Some(name) => Some(require_template_id(session, name).await?),
        None => None,
    };
    let texts = match (&arguments.directory, &arguments.file) {
        (Some(file), _) => tables_from_directory(session, file, domain.as_deref()).await?,
        (None, Some(file)) => {
            vec![decode_table(session, file, domain.as_deref(), &arguments).await?]
        }
        (None, None) => Vec::new(),
    };
    let mut passwords = arguments.passwords.as_deref().map(create_passwords_file).transpose()?;
    let generate = passwords.is_some();
    let mut rows = Vec::new();
    for text in texts {
        let options = json!({ "text": text, "domain": domain, "template": template, "generate_passwords": generate,
            "make_groups": arguments.make_groups });
        let created = import_table(session, &options, arguments.dry_run, &mut passwords);
        rows.extend(created.await?);
    }
    if rows.is_empty() {
        bail!("nobody was imported: there are no users in it");
    }
    let bad = rows.iter().filter(|row| row["state"] == "bad").count();
    session.print_list(&Value::Array(rows), ROWS)?;
    if bad > 0 {
        bail!("{bad} lines cannot be imported");
    }
    Ok(())
}

/// Fetches the users of an external directory as CSV tables.
async fn tables_from_directory(
    session: &CliSession,
    file: &Path,
    domain: Option<&str>,
) -> Result<Vec<String>> {
    let mut body = read_toml_file(file)?;
    if let (Some(domain), Some(fields)) = (domain, body.as_object_mut()) {
        fields.insert("domain".into(), json!(domain));
    }
    let found = session.post("users/import/directory", &body).await?;
    for note in found["notes"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        eprintln!("{note}");
    }
    if found["disabled"].as_u64().is_some_and(|disabled| disabled > 0) {
        eprintln!("{} users are disabled in the directory and left out.", found["disabled"]);
    }
    let tables = found["tables"].as_array().into_iter().flatten();
    Ok(tables.filter_map(Value::as_str).map(str::to_owned).collect())
}

/// Imports one table, or only validates it in a dry run. Returns the result for each row.
async fn import_table(
    session: &CliSession,
    options: &Value,
    dry_run: bool,
    passwords: &mut Option<File>,
) -> Result<Vec<Value>> {
    let body = |make: &[u64]| {
        let mut body = options.clone();
        body["make"] = json!(make);
        body
    };
    let checked = session.post("users/import", &body(&[])).await?;
    for column in checked["unknown_columns"].as_array().into_iter().flatten() {
        eprintln!("The column {column} is not known and not read.");
    }
    for note in checked["notes"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        eprintln!("{}", note.chars().map(super::output::sanitize_char).collect::<String>());
    }
    let mut rows: Vec<Value> = checked["rows"].as_array().cloned().unwrap_or_default();
    if !dry_run {
        let lines: Vec<u64> = rows
            .iter()
            .filter(|row| row["state"] == "new")
            .filter_map(|row| row["line"].as_u64())
            .collect();
        let (mut done, all) = (0, lines.len());
        for batch in lines.chunks(BATCH_SIZE) {
            let mut report =
                session.post("users/import", &body(batch)).await.with_context(|| {
                    format!("{done} of {all} were made; run the same again for the others")
                })?;
            if let Some(file) = passwords {
                save_passwords(file, &mut report).context("the passwords cannot be written")?;
            }
            done += batch.len();
            eprintln!("{done} of {all}");
            for created in report["rows"].as_array().into_iter().flatten() {
                if let Some(row) = rows.iter_mut().find(|row| row["line"] == created["line"]) {
                    row.clone_from(created);
                }
            }
        }
    }
    Ok(rows)
}

/// Creates a file that only its owner can read. Fails if the file exists, so that earlier passwords
/// are not overwritten.
fn create_passwords_file(path: &Path) -> Result<File> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    file.with_context(|| format!("{} cannot be made", path.display()))
}

/// Moves the generated passwords from the report to the file, so that they are not shown anywhere
/// else.
fn save_passwords(file: &mut File, report: &mut Value) -> Result<()> {
    for row in report["rows"].as_array_mut().into_iter().flatten() {
        let password = row.as_object_mut().and_then(|row| row.remove("password"));
        if let Some(password) = password.as_ref().and_then(Value::as_str) {
            // A generated password starts with a letter and needs no escaping.
            let name = escape_formulas(row["name"].as_str().unwrap_or_default());
            writeln!(file, "{name};{password}")?;
        }
    }
    Ok(file.sync_data()?)
}

fn read(file: &Path) -> Result<Vec<u8>> {
    if file.as_os_str() == "-" {
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut std::io::stdin(), &mut bytes)?;
        return Ok(bytes);
    }
    std::fs::read(file).with_context(|| format!("{} cannot be read", file.display()))
}

/// Returns the character encodings that the user must choose between. A script cannot choose, so
/// the most common encoding, windows-1252, is accepted without confirmation in non-interactive use.
fn charset_candidates(found: &Value, is_interactive: bool) -> &[Value] {
    let candidates = found["doubt"].as_array().map(Vec::as_slice).unwrap_or_default();
    if is_interactive || found["charset"] != "windows-1252" { candidates } else { &[] }
}

/// Decodes the table from its character encoding. If the encoding is ambiguous, the import fails
/// until `--charset` is given, except in a dry run.
async fn decode_table(
    session: &CliSession,
    file: &Path,
    domain: Option<&str>,
    arguments: &ImportArguments,
) -> Result<String> {
    let mut query = Vec::new();
    for (field, value) in [("charset", arguments.charset.as_deref()), ("domain", domain)] {
        if let Some(value) = value {
            query.push(format!("{field}={}", percent::encode(value)));
        }
    }
    let path = format!("users/import/text?{}", query.join("&"));
    let found = session.client.send(Method::POST, &path, "application/octet-stream", read(file)?);
    let found: Value = serde_json::from_slice(&found.await?)?;
    let candidates = charset_candidates(&found, std::io::stderr().is_terminal());
    if !candidates.is_empty() {
        eprintln!("It is not certain how this file was saved. Say which of these is right:");
        for candidate in candidates {
            let text = |field: &str| candidate[field].as_str().unwrap_or_default();
            eprintln!("  --charset {}: {}", text("charset"), text("sample"));
        }
        if !arguments.dry_run {
            bail!("nobody was imported: repeat it with --charset");
        }
    }
    Ok(found["text"].as_str().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_interactive_import_assumes_only_windows_1252() {
        for (charset, is_answered, expected) in [
            ("windows-1252", true, 2),
            ("windows-1252", false, 0),
            ("windows-1250", false, 2),
            ("macintosh", false, 2),
        ] {
            let found = json!({ "charset": charset, "doubt": [{}, {}] });
            assert_eq!(
                charset_candidates(&found, is_answered).len(),
                expected,
                "{charset} {is_answered}"
            );
        }
    }
}
