//! Previews and imports a table of the users to migrate.

use std::path::Path;

use anyhow::{Result, bail};
use posthouse_api_types::{MigrationUserPreview, MigrationUserRow, MigrationUserTable};
use posthouse_import::charset::decode_unicode;
use serde_json::json;

use crate::{CliSession, output::TableColumn, user_import};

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

async fn read(session: &CliSession, file: &Path, charset: Option<String>) -> Result<String> {
    let content = user_import::read(file)?;
    if let Some(text) = decode_unicode(&content).filter(|_| charset.is_none()) {
        return Ok(text);
    }
    let found = user_import::decode(session, content, None, charset).await?;
    // The samples are not shown, because they may be passwords.
    let candidates: Vec<_> = found.doubt.iter().map(|one| one.charset.as_str()).collect();
    if !candidates.is_empty() {
        bail!(
            "the character encoding of the file is ambiguous: add --charset {}",
            candidates.join(" or ")
        );
    }
    Ok(found.text)
}

/// Prints all lines in a dry run, and otherwise those that need attention.
pub(super) async fn import(
    session: &CliSession,
    migration_path: &str,
    file: &Path,
    charset: Option<String>,
    dry_run: bool,
) -> Result<()> {
    let path = format!("{migration_path}/people/import");
    let table = MigrationUserTable { text: read(session, file, charset).await?, dry_run: true };
    let preview = session.post_as::<MigrationUserPreview>(&path, &table).await?;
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
    if preview.rows.iter().any(|row| !row.problem.is_empty()) {
        bail!("no users were added: correct the invalid lines");
    }
    if !dry_run {
        session.post(&path, &MigrationUserTable { dry_run, ..table }).await?;
    }
    Ok(())
}
