//! Writes local users, or those of an external directory, as tables that can be imported.

use std::collections::HashMap;

use posthouse_accounts::AdminContext;
use posthouse_api_types::UserTable;
use posthouse_directory::{AccountFilter, AccountId, AccountKind, Person};
use posthouse_sources::ImportCandidate;

use super::{
    csv,
    table::{COLUMNS, ExportRow, line},
};

/// The approximate maximum size of one table, which is well below the request size limit.
const MAX_CHUNK_BYTES: usize = 512 * 1024;
/// The maximum number of rows in one table.
const MAX_CHUNK_ROWS: usize = 5_000;

/// Builds the table of the matching users, which is slow when there are many users.
pub fn user_table(context: &AdminContext, filter: &AccountFilter) -> UserTable {
    let groups = groups_by_member(context);
    let (mut table, mut users) = (csv::line(COLUMNS), 0);
    for user in context.directory.list_all(filter) {
        let none = Person::default();
        table.push_str(&line(&ExportRow {
            name: &user.name,
            display_name: &user.display_name,
            description: &user.description,
            addresses: &user.addresses,
            groups: groups.get(&user.id).map_or(&[], Vec::as_slice),
            person: user.user().map_or(&none, |user| &user.person),
        }));
        users += 1;
    }
    UserTable { table, users }
}

/// Returns the names of each account's direct groups. Nested memberships follow from these, and
/// those of dynamic groups from the other columns.
fn groups_by_member(context: &AdminContext) -> HashMap<AccountId, Vec<String>> {
    let directory = &context.directory;
    let mut found: HashMap<AccountId, Vec<String>> = HashMap::new();
    let domain = context.caller.domain_scope;
    let filter = AccountFilter { domain, kind: Some("group"), ..AccountFilter::default() };
    for group in directory.list_all(&filter).filter(|group| !directory.is_dynamic_group(group.id)) {
        let AccountKind::Group(info) = &group.kind else { continue };
        for member in &info.members {
            found.entry(*member).or_default().push(group.name.clone());
        }
    }
    found
}

/// Builds tables that each fit into one request.
pub fn candidate_tables(users: &[ImportCandidate]) -> Vec<String> {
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
        let tables = candidate_tables(&users);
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
