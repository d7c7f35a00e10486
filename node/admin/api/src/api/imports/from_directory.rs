//! Converts the users of an external directory to tables, which can be reviewed, edited and
//! imported like any other table.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::DirectoryTable;
use posthouse_sources::{ImportCandidate, read_importable_users};

use super::{
    csv,
    table::{COLUMNS, ExportRow, line},
};
use crate::{
    HttpContext, Input, Problem,
    api::sources::{PreviewInput, sync_error},
};

/// The approximate maximum size of one table, which is well below the request size limit.
const MAX_CHUNK_BYTES: usize = 512 * 1024;
/// The maximum number of rows in one table.
const MAX_CHUNK_ROWS: usize = 5_000;
/// Reads the users of an external directory once and returns them as tables to import. Imported
/// users are local and do not follow later changes in the directory. This operation changes
/// nothing.
#[operation(POST "/users/import/directory", Full, without_quorum, tag = "users")]
async fn directory_table(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<PreviewInput>,
) -> Result<Json<DirectoryTable>, Problem> {
    let (spec, options, password) = input.resolve(&context)?;
    let domains = context.directory.domains();
    let domain = domains.iter().find(|domain| domain.id == spec.domain);
    let domain = domain.map(|domain| domain.name.as_str()).unwrap_or_default();
    let found = read_importable_users(&spec, &options, domain, &password).await;
    let found = found.map_err(|error| sync_error(error.explain()))?;
    Ok(Json(DirectoryTable {
        tables: tables(&found.users),
        users: found.users.len(),
        disabled: found.disabled,
        notes: found.warnings,
    }))
}

fn tables(users: &[ImportCandidate]) -> Vec<String> {
    let mut tables: Vec<String> = Vec::new();
    let mut lines = 0;
    for user in users {
        let line = line_of(user);
        let full =
            |table: &String| table.len() + line.len() > MAX_CHUNK_BYTES || lines >= MAX_CHUNK_ROWS;
        if tables.last().is_none_or(full) {
            tables.push(csv::line(COLUMNS));
            lines = 0;
        }
        lines += 1;
        tables.last_mut().into_iter().for_each(|table| table.push_str(&line));
    }
    tables
}

/// Formats a user's row. Groups are omitted, because the directory's groups are not local groups.
fn line_of(user: &ImportCandidate) -> String {
    line(&ExportRow {
        name: &user.name,
        display_name: &user.display_name,
        description: "",
        addresses: &user.addresses,
        groups: &[],
        person: &user.person,
    })
}

#[cfg(test)]
mod tests {
    use posthouse_directory::Person;

    use super::{super::read_table, *};

    #[test]
    fn directory_users_are_split_into_importable_tables() {
        let address = "Main; Street 1\n10115 Berlin";
        let users: Vec<_> = (0..MAX_CHUNK_ROWS + 1)
            .map(|n| ImportCandidate {
                name: format!("u{n}"),
                display_name: "Anna \"Ann\" Berg".into(),
                addresses: vec!["anna@x.test".into(), "a.berg@x.test".into()],
                person: Person { postal_address: address.into(), ..Person::default() },
            })
            .collect();
        let tables = tables(&users);
        assert!(tables.len() > 1 && tables.iter().all(|table| table.len() <= MAX_CHUNK_BYTES));
        let read = |text: &String| read_table(text).unwrap_or_else(|error| panic!("{error}"));
        let read: Vec<_> = tables.iter().map(read).collect();
        assert_eq!(read.iter().map(|table| table.users.len()).sum::<usize>(), users.len());
        let first = read[0].users.first().unwrap();
        assert!(read[0].unknown_columns.is_empty() && first.problem.is_none());
        assert_eq!(first.display_name, "Anna \"Ann\" Berg");
        assert_eq!(first.addresses, ["anna@x.test", "a.berg@x.test"]);
        assert_eq!(first.person["postal_address"], address);
    }
}
