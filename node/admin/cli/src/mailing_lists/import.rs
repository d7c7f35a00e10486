//! Reads and previews a table of mailing list members.

use std::path::Path;

use anyhow::{Result, bail};
use posthouse_api_types::{
    ListMemberChange, ListMemberTable, MemberImportPreview, MemberImportRow, MemberImportState,
};
use posthouse_import::charset::decode_unicode;
use serde_json::json;

use crate::{
    CliSession,
    output::{TableColumn, sanitized},
    user_import,
};

const ROWS: &[TableColumn<MemberImportRow>] = &[
    ("LINE", |row| json!(row.line)),
    ("ADDRESS", |row| json!(row.address)),
    ("NAME", |row| json!(row.name)),
    ("STATUS", |row| json!(row.status)),
    ("RESULT", |row| json!(row.state)),
    ("PROBLEM", |row| json!(row.problem)),
];

pub(super) async fn read_table(
    session: &CliSession,
    file: &Path,
    charset: Option<String>,
    dry_run: bool,
) -> Result<String> {
    let content = user_import::read(file)?;
    // The export of a full list is larger than the files that the server decodes.
    match decode_unicode(&content).filter(|text| charset.is_none() && !text.contains('\0')) {
        Some(text) => Ok(text),
        None => user_import::decode_table(session, content, None, charset, dry_run).await,
    }
}

/// Prints all lines in a dry run, and otherwise those that need attention. Fails if the server would
/// refuse the table.
pub(super) async fn preview(
    session: &CliSession,
    members_path: &str,
    change: &ListMemberChange,
    dry_run: bool,
) -> Result<()> {
    let table = ListMemberTable { csv: change.csv.clone() };
    let path = format!("{members_path}/preview");
    let preview = session.post_as::<MemberImportPreview>(&path, &table).await?;
    let count = |state| preview.rows.iter().filter(|row| row.state == state).count();
    for column in &preview.unknown_columns {
        eprintln!("The column {} is unknown.", json!(column));
    }
    if preview.rows.is_empty() {
        eprintln!("The file contains no members.");
    }
    if dry_run {
        session.print_rows(&preview.json, &preview.rows, None, ROWS)?;
    } else {
        for row in preview.rows.iter().filter(|row| !row.problem.is_empty()) {
            eprintln!("Line {}: {}", row.line, sanitized(&row.problem));
        }
    }
    if let opted_out @ 1.. = count(MemberImportState::OptedOut) {
        eprintln!("Addresses that are skipped because they have opted out: {opted_out}");
    }
    if count(MemberImportState::Bad) > 0 && change.skip_invalid.is_none() {
        bail!("nothing was imported: correct the invalid lines, or use --skip-invalid");
    }
    Ok(())
}
