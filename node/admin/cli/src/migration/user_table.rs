//! Previews and imports a table of the users to migrate.

use std::path::Path;

use anyhow::{Result, bail};
use posthouse_api_types::{MigrationUserPreview, MigrationUserRow, MigrationUserTable};
use posthouse_text::Encoding;
use serde_json::json;

use crate::{
    CliSession,
    input_file::{confirm_table, read_table},
    output::TableColumn,
};

const ROWS: &[TableColumn<MigrationUserRow>] = &[
    ("LINE", |row| json!(row.line)),
    ("USER", |row| json!(row.address)),
    ("SOURCE NAME", |row| json!(row.login)),
    ("PASSWORD", |row| json!(row.has_password)),
    ("PROBLEM", |row| json!(remark(row))),
];

fn remark(row: &MigrationUserRow) -> &str {
    if row.problem.is_empty() { &row.warning } else { &row.problem }
}

/// Prints all lines in a dry run, and otherwise those that need attention.
pub(super) async fn import(
    session: &CliSession,
    migration_path: &str,
    file: &Path,
    charset: Option<&'static Encoding>,
    dry_run: bool,
) -> Result<()> {
    let path = format!("{migration_path}/people/import");
    let decoded = read_table(session, file, charset, None).await?;
    let table = MigrationUserTable { text: decoded.text.clone(), dry_run: true };
    let preview = session.preview_as::<MigrationUserPreview>(&path, &table).await?;
    for column in &preview.unknown_columns {
        eprintln!("The column {} is unknown and was ignored.", json!(column));
    }
    if dry_run {
        session.print_rows(&preview.json, &preview.rows, None, ROWS)?;
    } else {
        for row in preview.rows.iter().filter(|row| !remark(row).is_empty()) {
            eprintln!("Line {}: {}", row.line, remark(row));
        }
    }
    let names = preview.rows.iter().flat_map(|row| [&row.address, &row.login]);
    confirm_table(session, &decoded, names, dry_run)?;
    if preview.rows.iter().any(|row| !row.problem.is_empty()) {
        bail!("no users were added: correct the invalid lines");
    }
    if !dry_run {
        session.post(&path, &MigrationUserTable { dry_run, ..table }).await?;
    }
    Ok(())
}
