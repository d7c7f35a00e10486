//! Import and export of users as CSV.

use std::{
    fs::{File, OpenOptions},
    io::{IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_api_types::{
    DirectoryTable, ImportInput, ImportReport, ImportRow, ImportSettings, MAX_BODY, RowState,
    TABLE_TOO_LARGE, TableReading, TableText, UserTable,
};
use posthouse_import::spreadsheet::escape_formulas;
use posthouse_net::percent;
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    input_file::read_toml_file,
    output::{TableColumn, sanitized},
    templates::require_template_id,
};

/// The number of users created per request.
const BATCH_SIZE: usize = 25;

const ROWS: &[TableColumn<ImportRow>] = &[
    ("LINE", |row| json!(row.line)),
    ("KIND", |row| json!(row.kind)),
    ("NAME", |row| json!(row.name)),
    ("DISPLAY NAME", |row| json!(row.display_name)),
    ("STATE", |row| json!(row.state)),
    ("PROBLEM", |row| json!(row.problem)),
    ("SETTINGS", |row| json!(describe_settings(&row.settings))),
];

fn describe_settings(settings: &ImportSettings) -> String {
    let quota = |amount: u64, unit: &str| match amount {
        0 => format!("unlimited {unit}"),
        _ => format!("{amount} {unit}"),
    };
    let mut parts = Vec::from_iter(settings.disabled.then(|| "disabled".to_owned()));
    parts.extend(settings.quota_bytes.map(|bytes| quota(bytes.div_ceil(1 << 20), "MB")));
    parts.extend(settings.quota_items.map(|items| quota(items, "items")));
    if !settings.forward_to.is_empty() {
        let verb = if settings.forward_only { "forwards only" } else { "forwards a copy" };
        parts.push(format!("{verb} to {}", settings.forward_to.join(" ")));
    }
    parts.join(", ")
}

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
    /// Also apply quotas, forwarding and disabled states to users who already exist.
    #[arg(long)]
    update_existing: bool,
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
    /// Export only the users that `user list` finds with this text.
    #[arg(default_value = "")]
    search: String,
    #[command(flatten)]
    filter: super::user_filter::UserFilterArguments,
}

/// Prints only the CSV data, so that the output can be redirected to a file.
pub(super) async fn export(session: &CliSession, arguments: ExportArguments) -> Result<()> {
    let search = posthouse_net::percent::encode(&arguments.search);
    let path = format!("users/export?search={search}{}", arguments.filter.query(session).await?);
    let found = session.get_as::<UserTable>(&path).await?;
    if session.json {
        return session.print_object(&found.json);
    }
    say!("{}", found.table.trim_end());
    Ok(())
}

pub(super) async fn import(session: &CliSession, arguments: ImportArguments) -> Result<()> {
    let domain = session.optional_uuid("domains", arguments.domain.as_deref()).await?;
    let template = match &arguments.template {
        Some(name) => Some(require_template_id(session, name).await?),
        None => None,
    };
    let texts = match (&arguments.directory, &arguments.file) {
        (Some(file), _) => tables_from_directory(session, file, domain).await?,
        (None, Some(file)) => {
            let charset = arguments.charset.clone();
            vec![decode_table(session, read(file)?, domain, charset, arguments.dry_run).await?]
        }
        (None, None) => Vec::new(),
    };
    let mut passwords = arguments.passwords.as_deref().map(create_passwords_file).transpose()?;
    let mut rows = Vec::new();
    for text in texts {
        let input = ImportInput {
            text,
            domain,
            template,
            make: Vec::new(),
            generate_passwords: passwords.is_some(),
            make_groups: Some(arguments.make_groups),
            update_existing: Some(arguments.update_existing),
        };
        rows.extend(import_table(session, input, arguments.dry_run, &mut passwords).await?);
    }
    if rows.is_empty() {
        bail!("nothing was imported: the input contains no users");
    }
    let bad = rows.iter().filter(|row| row.state == RowState::Bad).count();
    session.print_rows(&json!(rows), &rows, None, ROWS)?;
    for row in &rows {
        for warning in &row.warnings {
            eprintln!("Line {}: {}", row.line, sanitized(warning));
        }
    }
    if bad > 0 {
        bail!("{bad} lines cannot be imported");
    }
    Ok(())
}

/// Fetches the users of an external directory as CSV tables.
async fn tables_from_directory(
    session: &CliSession,
    file: &Path,
    domain: Option<Uuid>,
) -> Result<Vec<String>> {
    let mut body = read_toml_file(file)?;
    if let (Some(domain), Some(fields)) = (domain, body.as_object_mut()) {
        fields.insert("domain".into(), json!(domain));
    }
    let found = session.post_as::<DirectoryTable>("users/import/directory", &body).await?.body;
    for note in &found.notes {
        eprintln!("{note}");
    }
    if found.disabled > 0 {
        eprintln!("{} users are disabled in the directory and were skipped.", found.disabled);
    }
    Ok(found.tables)
}

/// Imports one table, or only validates it in a dry run. Returns the result for each row.
async fn import_table(
    session: &CliSession,
    mut input: ImportInput,
    dry_run: bool,
    passwords: &mut Option<File>,
) -> Result<Vec<ImportRow>> {
    let ImportReport { unknown_columns, notes, mut rows } =
        session.post_as("users/import", &input).await?.body;
    for column in unknown_columns {
        // JSON quotes the title and escapes its control characters.
        eprintln!("The column {} is unknown and was ignored.", json!(column));
    }
    for note in notes {
        eprintln!("{}", sanitized(&note));
    }
    if dry_run {
        return Ok(rows);
    }
    let pending = rows.iter().filter(|row| matches!(row.state, RowState::New | RowState::Outdated));
    let lines: Vec<_> = pending.map(|row| row.line).collect();
    let (mut done, all) = (0, lines.len());
    for batch in lines.chunks(BATCH_SIZE) {
        input.make = batch.to_vec();
        let response = session.post_as::<ImportReport>("users/import", &input).await;
        let progress = || {
            format!(
                "{done} of {all} entries were imported; run the command again to import the rest"
            )
        };
        let mut created_rows = response.with_context(progress)?.body.rows;
        if let Some(file) = passwords {
            save_passwords(file, &mut created_rows).context("cannot write the passwords file")?;
        }
        done += batch.len();
        eprintln!("{done} of {all}");
        for created in created_rows {
            if let Some(row) = rows.iter_mut().find(|row| row.line == created.line) {
                *row = created;
            }
        }
    }
    Ok(rows)
}

/// Creates a file that only its owner can read. Fails if the file exists, so that earlier passwords
/// are not overwritten.
fn create_passwords_file(path: &Path) -> Result<File> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    file.with_context(|| format!("cannot create {}", path.display()))
}

/// Moves the generated passwords from the report to the file, so that they are not shown anywhere
/// else.
fn save_passwords(file: &mut File, rows: &mut [ImportRow]) -> Result<()> {
    for row in rows {
        if let Some(password) = row.password.take() {
            // Only the name needs escaping against spreadsheet formulas, because a generated
            // password starts with a letter.
            let name = escape_formulas(&row.name);
            writeln!(file, "{name};{password}")?;
        }
    }
    Ok(file.sync_data()?)
}

pub(super) fn read(file: &Path) -> Result<Vec<u8>> {
    if file.as_os_str() == "-" {
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut std::io::stdin(), &mut bytes)?;
        return Ok(bytes);
    }
    std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))
}

/// Returns the candidate character encodings if the user must choose between them. In
/// non-interactive use, a detected windows-1252 (the most common encoding) is accepted without
/// confirmation.
fn charset_candidates(found: &TableText, is_interactive: bool) -> &[TableReading] {
    if is_interactive || found.charset != "windows-1252" { &found.doubt } else { &[] }
}

/// Has the node decode a file.
pub(super) async fn decode(
    session: &CliSession,
    content: Vec<u8>,
    domain: Option<Uuid>,
    charset: Option<String>,
) -> Result<TableText> {
    let mut query = Vec::new();
    let domain = domain.map(|id| id.to_string());
    for (field, value) in [("charset", &charset), ("domain", &domain)] {
        if let Some(value) = value {
            query.push(format!("{field}={}", percent::encode(value)));
        }
    }
    let path = format!("users/import/text?{}", query.join("&"));
    // The node may close the connection before a much larger upload has ended.
    if content.len() > MAX_BODY {
        bail!(TABLE_TOO_LARGE);
    }
    Ok(session.upload_as::<TableText>(&path, content).await?.body)
}

/// Decodes the table from its character encoding. If the encoding is ambiguous, the import fails
/// until `--charset` is given, except in a dry run.
pub(super) async fn decode_table(
    session: &CliSession,
    content: Vec<u8>,
    domain: Option<Uuid>,
    charset: Option<String>,
    dry_run: bool,
) -> Result<String> {
    let found = decode(session, content, domain, charset).await?;
    let candidates = charset_candidates(&found, std::io::stderr().is_terminal());
    if !candidates.is_empty() {
        eprintln!(
            "The character encoding of the file is ambiguous. Choose the option whose sample is \
             correct:"
        );
        for TableReading { charset, sample } in candidates {
            eprintln!("  --charset {charset}: {sample}");
        }
        if !dry_run {
            bail!("nothing was imported: run the command again with --charset");
        }
    }
    Ok(found.text)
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
            let reading = || TableReading { charset: String::new(), sample: String::new() };
            let found = TableText {
                text: String::new(),
                charset: charset.to_owned(),
                doubt: vec![reading(), reading()],
            };
            assert_eq!(
                charset_candidates(&found, is_answered).len(),
                expected,
                "{charset} {is_answered}"
            );
        }
    }
}
