//! Import and export of users as CSV.

use std::{
    fs::{File, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_api_types::{
    DirectoryTable, ImportInput, ImportReport, ImportRow, ImportSettings, MAX_BODY, RowState,
    TABLE_TOO_LARGE, TableText, UserTable,
};
use posthouse_import::spreadsheet::escape_formulas;
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    input_file::{CharsetArgument, confirm_table, read_table, read_toml_file},
    output::{NOTHING_CHANGED, TableColumn, sanitized},
    templates::require_template_id,
    units::format_size,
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
    let mut parts = Vec::from_iter(settings.disabled.then(|| "disabled".to_owned()));
    parts.extend(settings.quota_bytes.map(|bytes| match bytes {
        0 => "unlimited size".to_owned(),
        _ => format_size(bytes),
    }));
    parts.extend(settings.quota_items.map(|items| match items {
        0 => "unlimited items".to_owned(),
        _ => format!("{items} items"),
    }));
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
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "charset"])]
    directory: Option<PathBuf>,
    #[command(flatten)]
    encoding: CharsetArgument,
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
    let tables = match (&arguments.directory, &arguments.file) {
        (Some(file), _) => tables_from_directory(session, file, domain).await?,
        (None, Some(file)) => {
            vec![read_table(session, file, arguments.encoding.charset, domain).await?]
        }
        (None, None) => Vec::new(),
    };
    let mut passwords = None;
    let mut rows = Vec::new();
    for table in tables {
        // The node may close the connection before a much larger request has ended.
        if table.text.len() > MAX_BODY {
            bail!(TABLE_TOO_LARGE);
        }
        let input = ImportInput {
            text: table.text.clone(),
            domain,
            template,
            make: Vec::new(),
            generate_passwords: arguments.passwords.is_some(),
            make_groups: Some(arguments.make_groups),
            update_existing: Some(arguments.update_existing),
            guessed: Some(table.guessed),
        };
        let planned = preview(session, &input).await?;
        let names = planned.iter().flat_map(|row| [&row.name, &row.display_name]);
        confirm_table(session, &table, names, arguments.dry_run)?;
        if passwords.is_none() {
            passwords = arguments.passwords.as_deref().map(create_passwords_file).transpose()?;
        }
        rows.extend(match arguments.dry_run {
            true => planned,
            false => import_table(session, input, planned, &mut passwords).await?,
        });
    }
    if rows.is_empty() {
        bail!("nothing was imported: the input contains no users");
    }
    let count = |state: RowState| rows.iter().filter(|row| row.state == state).count();
    let bad = count(RowState::Bad);
    session.print_rows(&json!(rows), &rows, None, ROWS)?;
    match (count(RowState::Made), count(RowState::Updated)) {
        _ if session.json => {}
        (0, 0) => say!("{NOTHING_CHANGED}"),
        (made, updated) => say!("Created: {made}; updated: {updated}"),
    }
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
) -> Result<Vec<TableText>> {
    let mut body = read_toml_file(file)?;
    if let (Some(domain), Some(fields)) = (domain, body.as_object_mut()) {
        fields.insert("domain".into(), json!(domain));
    }
    session.resolve_field(&mut body, "/domain", "domains").await?;
    let found = session.post_as::<DirectoryTable>("users/import/directory", &body).await?.body;
    for note in &found.notes {
        eprintln!("{note}");
    }
    if found.disabled > 0 {
        eprintln!("{} users are disabled in the directory and were skipped.", found.disabled);
    }
    let table = |text| TableText { text, charset: "utf-8".to_owned(), guessed: false };
    Ok(found.tables.into_iter().map(table).collect())
}

/// Returns the result that each row would have.
async fn preview(session: &CliSession, input: &ImportInput) -> Result<Vec<ImportRow>> {
    let ImportReport { unknown_columns, notes, rows } =
        session.post_as("users/import", input).await?.body;
    for column in unknown_columns {
        // JSON quotes the title and escapes its control characters.
        eprintln!("The column {} is unknown and was ignored.", json!(column));
    }
    for note in notes {
        eprintln!("{}", sanitized(&note));
    }
    Ok(rows)
}

/// Imports the previewed rows of one table. Returns the result for each row.
async fn import_table(
    session: &CliSession,
    mut input: ImportInput,
    mut rows: Vec<ImportRow>,
    passwords: &mut Option<File>,
) -> Result<Vec<ImportRow>> {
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
