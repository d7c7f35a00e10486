//! Previews a table of mailing list members.

use anyhow::{Result, bail};
use posthouse_api_types::{
    ListMemberTable, MemberImportPreview, MemberImportRow, MemberImportState, TableText,
};
use serde_json::json;

use crate::{
    CliSession,
    input_file::confirm_table,
    output::{TableColumn, sanitized},
};

const ROWS: &[TableColumn<MemberImportRow>] = &[
    ("LINE", |row| json!(row.line)),
    ("ADDRESS", |row| json!(row.address)),
    ("NAME", |row| json!(row.name)),
    ("STATUS", |row| json!(row.status)),
    ("RESULT", |row| json!(row.state)),
    ("PROBLEM", |row| json!(row.problem)),
];

/// Prints all lines in a dry run, and otherwise those that need attention. Fails if the server would
/// refuse the table.
pub(super) async fn preview(
    session: &CliSession,
    members_path: &str,
    table: &TableText,
    skip_invalid: bool,
    dry_run: bool,
) -> Result<()> {
    let input = ListMemberTable { csv: table.text.clone() };
    let path = format!("{members_path}/preview");
    let preview = session.post_as::<MemberImportPreview>(&path, &input).await?;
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
    if count(MemberImportState::Bad) > 0 && !skip_invalid {
        bail!("nothing was imported: correct the invalid lines, or use --skip-invalid");
    }
    let names = preview.rows.iter().flat_map(|row| [&row.address, &row.name]);
    confirm_table(session, table, names, dry_run)
}
