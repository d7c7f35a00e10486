//! Parses files other than user tables: the configuration or output of other servers, and tables of
//! groups or aliases.

use posthouse_import::accounts::{self, ImportedAccounts, ImportedList};
use serde_json::Value;

use super::{
    addresses::addresses,
    columns::{Column, normalise_title},
    csv, lists,
    settings::RowSettings,
    table::{ImportTable, UserRow},
};

const GROUP_ADDRESS: &[&str] =
    &["groupemail", "groupprimaryemail", "groupaddress", "primarysmtpaddress", "email", "mail"];
const GROUP_NAME: &[&str] = &[
    "groupname",
    "group",
    "displayname",
    "name",
    "gruppenname",
    "gruppe",
    "groupe",
    "grupo",
    "gruppo",
];
const MEMBERS: &[&str] =
    &["members", "memberemail", "memberaddress", "mitglieder", "membres", "miembros", "membri"];
const ALIAS: &[&str] = &["alias", "address", "source", "adresse"];
const TARGETS: &[&str] =
    &["deliverto", "target", "targets", "destination", "goto", "ziel", "ziele", "destino"];
const ACTIVE: &[&str] = &["active", "enabled", "aktiv"];

/// Parses a file in one of these formats. Returns `None` for any other file.
pub(super) fn read(text: &str) -> Option<Result<ImportTable, String>> {
    let parsed = if has_titles(text) { None } else { accounts::parse(text) };
    parsed.map(|accounts| accounts.map(table)).or_else(|| parse_list_table(text))
}

/// Returns whether one of the first lines is a header row. A heading above that row can make a
/// table look like XML or an aliases file.
fn has_titles(text: &str) -> bool {
    let is_titles = |cells: &[String]| {
        let known = cells.iter().filter(|cell| Column::from_title(cell) != Column::Unknown);
        known.count() > 1 && !cells.iter().any(|cell| cell.contains([':', '@', '<']))
    };
    csv::Table::new(text).find_row(|cells| usize::from(is_titles(cells))).is_some()
}

/// Converts parsed accounts to a table. Entries without a line number are numbered in the order in
/// which they must be created.
fn table(people: ImportedAccounts) -> ImportTable {
    let notes = people.warnings;
    let user = |(line, user): (usize, accounts::ImportedUser)| UserRow {
        line: user.line.unwrap_or(line),
        password: user.password.filter(|_| !user.is_disabled),
        settings: RowSettings {
            is_disabled: user.is_disabled,
            quota_bytes: user.quota_bytes,
            quota_items: user.quota_items,
            forwarding: user.forwarding,
            ..RowSettings::default()
        },
        warnings: user.warnings,
        name: user.name,
        display_name: user.display_name,
        description: user.description,
        addresses: user.addresses,
        person: user
            .attributes
            .into_iter()
            .map(|(field, text)| (field.to_owned(), Value::String(text)))
            .collect(),
        ..UserRow::default()
    };
    let users: Vec<_> = (1..).zip(people.users).map(user).collect();
    let lists = (users.len() + 1..).zip(lists::sort_by_dependency(people.lists));
    let lists = lists.map(|(number, list)| (list.line.unwrap_or(number), list)).collect();
    ImportTable { users, lists, notes, ..ImportTable::default() }
}

/// Also counts the titles of user tables, so that none of their rows is taken for a header.
fn count_known_titles(cells: &[String]) -> usize {
    let titles = [GROUP_ADDRESS, GROUP_NAME, MEMBERS, ALIAS, TARGETS].concat();
    let known = cells.iter().filter(|cell| {
        titles.contains(&normalise_title(cell).as_str())
            || Column::from_title(cell) != Column::Unknown
    });
    known.count()
}

/// Parses a table with a column of group members or alias targets. A list occupies one row, or one
/// row per member.
fn parse_list_table(text: &str) -> Option<Result<ImportTable, String>> {
    let source = csv::Table::new(text);
    let header = source.find_row(count_known_titles)?;
    let is_of_users = |cell: &String| {
        let of_people = |field| ["given_name", "surname"].contains(&field);
        let column = Column::from_title(cell);
        matches!(column, Column::Password | Column::AlternateLogin) || of_people(column.field())
    };
    if header.record.fields.iter().any(is_of_users) {
        return None;
    }
    let titles: Vec<_> = header.record.fields.iter().map(|title| normalise_title(title)).collect();
    let column =
        |known: &[&str]| known.iter().find_map(|one| titles.iter().position(|title| title == one));
    let (is_group, members, address, name) = match (column(MEMBERS), column(TARGETS)) {
        (Some(members), _) => (true, members, column(GROUP_ADDRESS), column(GROUP_NAME)),
        (None, Some(targets)) => (false, targets, None, column(ALIAS)),
        (None, None) => return None,
    };
    address.or(name)?;
    let (extra_addresses, description) =
        (column(&["emailaddresses", "proxyaddresses"]), column(&["description"]));
    let list = |record: &csv::Record| {
        let cell =
            |at: Option<usize>| at.and_then(|at| record.fields.get(at)).map_or("", String::as_str);
        let mut all =
            addresses(&format!("{},{}", cell(address), cell(extra_addresses)).to_lowercase());
        let name_of = all.first().cloned().unwrap_or_else(|| cell(name).to_lowercase());
        all.sort();
        all.dedup();
        let has_extra_fields = record.fields.iter().skip(titles.len()).any(|it| !it.is_empty());
        ImportedList {
            line: Some(record.line),
            problem: has_extra_fields.then(|| {
                format!(
                    "line {} has more fields than there are columns: enclose a list of \
                     addresses in quotation marks",
                    record.line
                )
            }),
            is_group,
            name: if name_of.starts_with('@') { format!("*{name_of}") } else { name_of },
            display_name: if is_group { cell(name).to_owned() } else { String::new() },
            description: cell(description).to_owned(),
            addresses: all,
            members: addresses(&cell(Some(members)).to_lowercase()),
        }
    };
    let used = [Some(members), address, name, extra_addresses, description, column(ACTIVE)];
    let unused = header.record.fields.iter().enumerate();
    let unused = unused.filter(|(at, title)| !used.contains(&Some(*at)) && !title.is_empty());
    let unknown_columns = unused.map(|(_, title)| title.clone()).collect();
    Some(source.rows_below(&header).map(|records| {
        let (inactive, active): (Vec<_>, Vec<_>) =
            records.iter().partition(|record| is_inactive(record, column(ACTIVE)));
        let accounts = ImportedAccounts {
            users: Vec::new(),
            lists: accounts::merge_lists(active.into_iter().map(list).collect()),
            warnings: Vec::from_iter(inactive_note(&inactive)),
        };
        ImportTable { unknown_columns, ..table(accounts) }
    }))
}

fn is_inactive(record: &csv::Record, column: Option<usize>) -> bool {
    let cell = column.and_then(|at| record.fields.get(at));
    cell.is_some_and(|cell| ["0", "f", "false", "no", "nein"].contains(&&*cell.to_lowercase()))
}

/// Names the lines that are left out, because a group or an alias cannot be disabled.
fn inactive_note(records: &[&csv::Record]) -> Option<String> {
    let lines: Vec<_> = records.iter().map(|record| record.line.to_string()).collect();
    (!lines.is_empty()).then(|| {
        format!("These lines are marked as inactive and are not imported: {}.", lines.join(", "))
    })
}
