//! Interprets the columns of a user table.

use std::collections::HashMap;

use posthouse_api_types::RowKind;
use posthouse_directory::{Person, name};
use posthouse_import::spreadsheet::unescape_formulas;
use serde_json::{Map, Value};

use super::{addresses::addresses, columns::Column, csv, settings::RowSettings};

/// The beginnings of what PowerShell exports instead of the values of a list.
const POWERSHELL_TYPES: [&str; 3] =
    ["Microsoft.Exchange.Data.", "System.Collections.", "System.Object[]"];

/// A user in the table.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Default)]
pub(super) struct UserRow {
    pub(super) line: usize,
    /// The login name in lower case, with its domain if the table gives one.
    pub(super) name: String,
    pub(super) display_name: String,
    pub(super) description: String,
    pub(super) password: Option<String>,
    pub(super) addresses: Vec<String>,
    /// The position of the column from which each address comes.
    pub(super) address_columns: HashMap<String, usize>,
    pub(super) groups: Vec<String>,
    pub(super) site: String,
    /// Personal details, by API field name.
    pub(super) person: Map<String, Value>,
    pub(super) problem: Option<String>,
    pub(super) settings: RowSettings,
    /// The values that were not understood, but do not prevent the import.
    pub(super) warnings: Vec<String>,
}

impl UserRow {
    pub(super) fn is_resource(&self) -> bool {
        matches!(self.settings.kind, RowKind::Room | RowKind::Equipment)
    }

    /// Returns the first address of a table's row. Other formats list only additional addresses.
    pub(super) fn primary_address(&self) -> Option<&String> {
        self.addresses.first().filter(|first| self.address_columns.contains_key(*first))
    }

    fn is_total(&self) -> bool {
        ["total", "totals", "sum", "summe", "gesamt"].contains(&self.name.as_str())
            && self.display_name.is_empty()
            && self.addresses.is_empty()
            && self.password.is_none()
    }

    /// Exchange marks the accounts of rooms and shared mailboxes as disabled too.
    pub(super) fn is_disabled(&self) -> bool {
        self.settings.is_disabled && self.settings.kind == RowKind::User
    }
}

/// A parsed import file.
#[derive(Default)]
pub(super) struct ImportTable {
    pub(super) unknown_columns: Vec<String>,
    pub(super) users: Vec<UserRow>,
    /// Groups and aliases, with their row numbers.
    pub(super) lists: Vec<(usize, posthouse_import::accounts::ImportedList)>,
    /// Notes for the administrator.
    pub(super) notes: Vec<String>,
    /// The meaning and title of each column.
    pub(super) columns: Vec<(Column, String)>,
}

/// The header row of exported tables, which never contain passwords.
pub(super) const COLUMNS: [&str; 16] = [
    "Name",
    "FullName",
    "Description",
    "MailAddress",
    "Groups",
    "GivenName",
    "Surname",
    "Title",
    "Department",
    "Company",
    "Office",
    "Phone",
    "Mobile",
    "Fax",
    "HomePhone",
    "PostalAddress",
];

/// A user in an exported table.
pub(super) struct ExportRow<'a> {
    pub(super) name: &'a str,
    pub(super) display_name: &'a str,
    pub(super) description: &'a str,
    pub(super) addresses: &'a [String],
    pub(super) groups: &'a [String],
    pub(super) person: &'a Person,
}

/// Formats a row that matches [`COLUMNS`].
pub(super) fn line(user: &ExportRow<'_>) -> String {
    let person = user.person;
    csv::line([
        user.name,
        user.display_name,
        user.description,
        &user.addresses.join(","),
        &user.groups.join(","),
        &person.given_name,
        &person.surname,
        &person.title,
        &person.department,
        &person.company,
        &person.office,
        &person.phone,
        &person.mobile,
        &person.fax,
        &person.home_phone,
        &person.postal_address,
    ])
}

impl ImportTable {
    /// Parses a table of users. An error concerns the whole file and is meant for an administrator.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let source = csv::Table::new(text);
        let header = source.find_row(count_user_columns);
        let Some(header) = header else {
            let records = source.records(None)?;
            let first = records.first().ok_or("the file is empty")?;
            let found = first.fields.iter().take(10).map(String::as_str).collect::<Vec<_>>();
            return Err(format!(
                "the first line must contain the column headings, including Name for users, \
                 Group and Members for groups, or Alias and Target for aliases; found: {}",
                found.join(" | ").chars().take(200).collect::<String>()
            ));
        };
        let records = source.rows_below(&header)?;
        let titles = header.record.fields.into_iter();
        let mut columns: Vec<_> = titles.map(|title| (Column::from_title(&title), title)).collect();
        let name = meaning_of_name(&columns);
        let login = find_login_column(&columns, &records);
        for (at, (column, _)) in columns.iter_mut().enumerate() {
            match column {
                _ if login == Some(at) => *column = Column::Name,
                Column::Name => *column = name,
                Column::Login | Column::AlternateLogin | Column::Alias => *column = Column::Unknown,
                _ => {}
            }
        }
        let unknown = columns.iter().filter(|(column, _)| *column == Column::Unknown);
        let unknown = unknown.map(|(_, title)| title.clone()).filter(|title| !title.is_empty());
        let by_address = login.is_none();
        let mut users: Vec<_> =
            records.into_iter().map(|record| user(record, &columns, by_address)).collect();
        if let [_, .., last] = users.as_mut_slice()
            && last.is_total()
        {
            last.problem = Some("the line looks like the total of a spreadsheet: remove it".into());
        }
        Ok(Self { unknown_columns: unknown.collect(), users, columns, ..Self::default() })
    }

    /// Returns the title of the column that fills an API field.
    pub(super) fn title(&self, field: &str) -> Option<&str> {
        let found = self.columns.iter().find(|(column, _)| column.field() == field);
        found.map(|(_, title)| title.as_str())
    }
}

/// Returns the number of recognised titles, or 0 if none of them identifies a user.
fn count_user_columns(titles: &[String]) -> usize {
    let columns: Vec<_> = titles.iter().map(|title| Column::from_title(title)).collect();
    let is_login = |c: &Column| {
        matches!(c, Column::Login | Column::AlternateLogin | Column::Name | Column::Addresses)
    };
    let known = columns.iter().filter(|column| **column != Column::Unknown).count();
    if columns.iter().any(is_login) { known } else { 0 }
}

/// Returns the meaning of a `Name` column that does not hold login names. Next to a column of given
/// names, it holds surnames.
fn meaning_of_name(columns: &[(Column, String)]) -> Column {
    let (given, surname) = (Column::Person("given_name"), Column::Person("surname"));
    let has = |wanted| columns.iter().any(|(column, _)| *column == wanted);
    if has(given) && !has(surname) { surname } else { Column::FullName }
}

/// Returns the column that holds the login names, or `None` if they are taken from the addresses.
/// `Name` takes precedence over a [`Column::AlternateLogin`] column unless its values do not look
/// like login names, so that importing a table again does not create the same users under different
/// names.
fn find_login_column(columns: &[(Column, String)], records: &[csv::Record]) -> Option<usize> {
    let at = |wanted| columns.iter().position(|(column, _)| *column == wanted);
    let beside_first_names = meaning_of_name(columns) != Column::FullName;
    let is_valid =
        |cell: &str| name::local(cell.rsplit_once('@').map_or(cell, |it| it.0)).is_some();
    let is_surname = |cell: &str| beside_first_names && cell.starts_with(char::is_uppercase);
    let most = |at: usize, test: &dyn Fn(&str) -> bool| {
        let cells = records.iter().filter_map(|record| record.fields.get(at));
        let cells: Vec<_> = cells.map(String::as_str).filter(|cell| !cell.is_empty()).collect();
        cells.iter().filter(|cell| test(cell)).count() * 2 > cells.len()
    };
    let named = at(Column::Name);
    let has_valid_names = named.is_some_and(|at| most(at, &is_valid));
    let has_full_names =
        named.is_some_and(|at| most(at, &|cell| cell.contains(' ') || !cell.is_ascii()));
    // The last of several login columns wins, so that a repeated import finds the same names.
    columns
        .iter()
        .rposition(|(column, _)| *column == Column::Login)
        .or_else(|| named.filter(|at| most(*at, &|cell| is_valid(cell) && !is_surname(cell))))
        .or_else(|| at(Column::AlternateLogin))
        .or_else(|| {
            let replaces_name = named.is_some() && !has_valid_names;
            at(Column::Alias).filter(|at| replaces_name && most(*at, &is_valid))
        })
        .or(named.filter(|_| !has_full_names || at(Column::Addresses).is_none()))
}

fn user(record: csv::Record, columns: &[(Column, String)], by_address: bool) -> UserRow {
    let mut user = UserRow { line: record.line, ..UserRow::default() };
    if record.fields.iter().skip(columns.len()).any(|field| !field.is_empty()) {
        let (has, of) = (record.fields.len(), columns.len());
        user.problem =
            Some(format!("the line has {has} fields for {of} columns: check the separators"));
    }
    for (at, (text, (column, title))) in record.fields.into_iter().zip(columns).enumerate() {
        // Exports never add a formula-escaping apostrophe to a password, so passwords are used as
        // written.
        let text = if *column == Column::Password { text } else { unescape_formulas(&text) };
        match column {
            Column::Name => fill(&mut user.name, one_line(&text).to_lowercase()),
            // Exports mask passwords with asterisks.
            Column::Password if text.chars().all(|c| c == '*') => {}
            Column::Password => user.password = Some(text),
            Column::FullName => fill(&mut user.display_name, one_line(&text)),
            Column::Description => fill(&mut user.description, text),
            Column::Addresses | Column::Groups
                if POWERSHELL_TYPES.iter().any(|name| text.starts_with(name)) =>
            {
                user.problem = Some(format!(
                    "{title}: PowerShell exported the type of the list instead of its values: \
                     join them with -join \",\" and export again"
                ));
            }
            Column::Addresses => {
                for address in addresses(&text) {
                    if !user.address_columns.contains_key(&address) {
                        user.address_columns.insert(address.clone(), at);
                        user.addresses.push(address);
                    }
                }
            }
            Column::Setting(_) if text.is_empty() => {}
            Column::Setting(setting) => {
                if let Err(error) = user.settings.read(*setting, title, &text) {
                    let message = format!("{title}: \"{:.80}\" {error}", one_line(&text));
                    match error.rejects_row() {
                        true => user.problem = Some(message),
                        false => user.warnings.push(message),
                    }
                }
            }
            Column::Groups => user.groups.extend(list(&text)),
            Column::Site => fill(&mut user.site, one_line(&text)),
            Column::Person(field) => {
                let text = if *field == "postal_address" { text } else { one_line(&text) };
                let known = user.person.get(*field).and_then(Value::as_str).unwrap_or_default();
                if known.is_empty() {
                    user.person.insert((*field).to_owned(), Value::String(text));
                }
            }
            Column::Login | Column::AlternateLogin | Column::Alias | Column::Unknown => {}
        }
    }
    if user.name.is_empty() && by_address {
        user.name = user.addresses.first().map(|first| first.to_lowercase()).unwrap_or_default();
    }
    if user.display_name.is_empty() {
        let part = |field: &str| user.person.get(field).and_then(Value::as_str).unwrap_or_default();
        user.display_name = format!("{} {}", part("given_name"), part("surname")).trim().to_owned();
    }
    if user.display_name.contains(['?', char::REPLACEMENT_CHARACTER]) {
        user.warnings.push(format!(
            "\"{:.80}\" seems to have lost letters: export the file again as UTF-8, in PowerShell \
             with -Encoding UTF8",
            user.display_name
        ));
    }
    user
}

/// Sets a field unless it has a value, so that the first non-empty column wins.
fn fill(field: &mut String, text: String) {
    if field.is_empty() {
        *field = text;
    }
}

/// Replaces line breaks and non-breaking spaces with spaces, for a single-line field.
pub(super) fn one_line(text: &str) -> String {
    let parts = text.split(|c: char| c.is_whitespace() && c != ' ').map(str::trim);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}

fn list(text: &str) -> Vec<String> {
    let parts = text.split([',', ';', '|', '\n']).map(str::trim);
    parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read_table;

    #[test]
    fn heading_does_not_change_the_detected_format() {
        for heading in ["Staff: 2026", "<Company> staff"] {
            let text = format!("{heading}\nName\tFullName\n{}", "anna@x.test\tAnna\n".repeat(5));
            let table = read_table(&text).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!((table.users.len(), table.lists.len()), (5, 0), "{heading}");
        }
    }

    #[test]
    fn error_names_the_columns_of_an_alias_table() {
        let error = read_table("Alias\nx1@x.test\nx2@x.test\nx3\n").map(drop).unwrap_err();
        assert!(error.contains("Alias and Target"), "{error}");
    }

    #[test]
    fn exported_rows_round_trip() {
        let (one, groups) = (["a".to_owned(), "b@x.test".to_owned()], ["staff".to_owned()]);
        let (fax, home_phone) = ("+49 30 2".into(), "+49 30 3".into());
        let person = Person { phone: "+49 30 1".into(), fax, home_phone, ..Person::default() };
        let row = ExportRow {
            name: "anna",
            display_name: "Anna; Berg",
            description: "x",
            addresses: &one,
            groups: &groups,
            person: &person,
        };
        let table = read_table(&(csv::line(COLUMNS) + &line(&row)));
        let table = table.unwrap_or_else(|error| panic!("{error}"));
        assert!(table.unknown_columns.is_empty(), "{:?}", table.unknown_columns);
        let user = table.users.first().unwrap();
        assert_eq!((user.name.as_str(), user.display_name.as_str()), ("anna", "Anna; Berg"));
        assert_eq!((&user.addresses[..], &user.groups[..]), (&one[..], &groups[..]));
        for (field, text) in
            [("phone", "+49 30 1"), ("fax", "+49 30 2"), ("home_phone", "+49 30 3")]
        {
            assert_eq!(user.person[field], text);
        }
    }

    #[test]
    fn formulas_are_exported_as_text_and_imported_unchanged() {
        for text in ["=1+1", "@SUM(1,-1)", "+49 30 1", "-x", "'=1", "'t Hooft", "x,=1+1"] {
            let person = Person { title: text.into(), ..Person::default() };
            let exported = line(&ExportRow {
                name: "-anna",
                display_name: text,
                description: text,
                addresses: &[],
                groups: &["=staff".into(), "+sales".into()],
                person: &person,
            });
            for cell in exported.split([';', ',']) {
                assert!(!cell.trim_matches('"').starts_with(['=', '+', '-', '@']), "{exported}");
            }
            let table = read_table(&(csv::line(COLUMNS) + &exported));
            let user = table.unwrap_or_else(|error| panic!("{error}")).users.remove(0);
            assert_eq!([&user.name, &user.display_name, &user.description], ["-anna", text, text]);
            assert_eq!(user.person["title"], text);
            assert_eq!(user.groups, ["=staff", "+sales"]);
        }
        let table = read_table("Name;Password\nanna;'=secret\n");
        let user = table.unwrap_or_else(|error| panic!("{error}")).users.remove(0);
        assert_eq!(user.password.as_deref(), Some("'=secret"));
    }

    #[test]
    fn columns_are_recognised_in_any_order_and_spelling() {
        let table = read_table(
            "Groups;mail-address;NAME;Full Name;Shoe size;first name;Surname\n\
             staff,sales;anna.berg,a.b@x.test;Anna;;42;Anna;Berg\n",
        );
        let table = table.unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(table.unknown_columns, ["Shoe size"]);
        let user = table.users.first().unwrap();
        assert_eq!((user.name.as_str(), user.display_name.as_str()), ("anna", "Anna Berg"));
        assert_eq!(user.groups, ["staff", "sales"]);
        assert_eq!(user.addresses, ["anna.berg", "a.b@x.test"]);
        assert!(user.problem.is_none() && user.password.is_none());
    }

    #[test]
    fn invalid_files_and_rows_are_reported() {
        for (text, expected) in [
            ("", "the file is empty"),
            ("anna;Anna Berg\n", "the first line must contain the column headings"),
            ("Name Password\nanna x\n", "the first line must contain the column headings"),
        ] {
            let error = read_table(text).err().unwrap();
            assert!(error.contains(expected), "{error}");
        }
        let table = read_table("Name;FullName\nanna;x;y\nben;x;;\n");
        let table = table.unwrap_or_else(|error| panic!("{error}"));
        let problem = table.users[0].problem.clone().unwrap();
        assert!(problem.contains("3 fields for 2 columns"), "{problem}");
        assert_eq!(table.users[1].problem, None, "separators at the end");
    }

    #[test]
    fn exports_of_other_servers_and_tables_with_titles_are_read() {
        for text in [
            "User principal name,Display name,First name,Last name,Proxy addresses\n\
             Anna@x.test,Anna Berg,Anna,Berg,SMTP:anna@x.test+smtp:info@x.test+SIP:anna@x.test+smtp:a@y.onmicrosoft.com\n",
            "First Name [Required],Last Name [Required],Email Address [Required]\n\
             Anna,Berg,\"anna@x.test, info@x.test\"\n",
            "Staff 2026;;;\n\n;;;\nVorname;Nachname;E-Mail-Adresse;Benutzername;\n\
             Anna;Berg;anna@x.test info@x.test;anna@x.test;\n",
            "sep=|\r\"Name\"|\"SamAccountName\"|\"EmailAddresses\"\r\
             Anna Berg|anna@x.test|{SMTP:anna@x.test, smtp:info@x.test}\r",
        ] {
            let table = read_table(text).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_eq!((table.users.len(), table.unknown_columns.len()), (1, 0), "{text}");
            let user = &table.users[0];
            assert_eq!((&*user.name, &*user.display_name), ("anna@x.test", "Anna Berg"), "{text}");
            assert_eq!(user.addresses, ["anna@x.test", "info@x.test"], "{text}");
        }
    }

    #[test]
    fn login_column_is_stable_across_repeated_imports() {
        for (text, name, unknown) in [
            ("Name;FullName;UserPrincipalName\nanna;Anna Berg;anna.berg@x.test\n", "anna", 1),
            ("UserPrincipalName;Name\nanna.berg@x.test;Anna Berg\n", "anna.berg@x.test", 0),
            ("Name;Benutzername;UPN\nAnna Berg;anna;a@x.test\n", "anna", 1),
            ("Name;SamAccountName;UPN\nAnna;anna.berg;a@x.test\n", "anna.berg", 1),
            ("uid;Login\n1001;anna\n", "anna", 1),
            ("Name;Vorname;Benutzername\nBerg;Anna;aberg\n", "aberg", 0),
            ("Name;Vorname;Benutzername\nanna;Anna;aberg\n", "anna", 1),
            ("Name;Vorname;E-Mail\nBerg;Anna;a@x.test\n", "berg", 0),
            ("Name,Alias,PrimarySmtpAddress\nEva Lind,elind,eva@x.test\n", "elind", 0),
            ("Name,Alias,PrimarySmtpAddress\neva,elind,e@x.test\n", "eva", 1),
            ("Alias,PrimarySmtpAddress\nelind,eva@x.test\n", "eva@x.test", 1),
            ("Name,PrimarySmtpAddress\nEva Lind,eva@x.test\n", "eva@x.test", 0),
            ("Display name,User principal name\nEva Lind,eva@x.test\n", "eva@x.test", 0),
        ] {
            let table = read_table(text).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_eq!(table.users[0].name, name, "{text}");
            assert_eq!(table.unknown_columns.len(), unknown, "{text}");
        }
    }

    #[test]
    fn name_that_an_ascii_export_has_damaged_is_reported() {
        let table = read_table("Name,DisplayName\njg,J?rg Gro?\nab,Jörg Groß\n").unwrap();
        let warnings: Vec<_> = table.users.iter().map(|user| user.warnings.concat()).collect();
        assert!(warnings[0].contains("-Encoding UTF8") && warnings[1].is_empty(), "{warnings:?}");
    }

    #[test]
    fn states_are_read_or_reported() {
        for (title, cell, is_disabled, problems, warnings) in [
            ("Block credential", "True", true, 0, 0),
            ("Block credential", "FALSCH", false, 0, 0),
            ("Enable", "No", true, 0, 0),
            ("Enable", "Yes", false, 0, 0),
            ("Enabled", "", false, 0, 0),
            ("AccountDisabled", "1", true, 0, 0),
            ("Status [READ ONLY]", "Suspended", true, 0, 0),
            ("Status", "Terminated", true, 0, 0),
            ("Status", "left in May", false, 1, 0),
            ("Enable", "perhaps", false, 1, 0),
            ("RecipientTypeDetails", "DiscoveryMailbox", false, 1, 0),
            ("EmailAddresses", "Microsoft.Exchange.Data.ProxyAddressCollection", false, 1, 0),
            ("EmailForwarding", "Yes", false, 0, 1),
            ("ItemLimit", "many", false, 0, 1),
            ("ItemLimit", "500.0", false, 0, 0),
        ] {
            let table = read_table(&format!("Name;{title}\nanna;{cell}\n"));
            let user = table.unwrap_or_else(|error| panic!("{error}")).users.remove(0);
            let found = (user.settings.is_disabled, user.problem.iter().len(), user.warnings.len());
            assert_eq!(found, (is_disabled, problems, warnings), "{title}: {cell}");
            assert!(user.problem.iter().chain(&user.warnings).all(|it| it.starts_with(title)));
        }
    }

    #[test]
    fn total_row_is_not_a_user() {
        for (last, is_rejected) in [("Total;;500", true), ("total;Total Ltd;500", false)] {
            let table = read_table(&format!("Name;FullName;ItemLimit\nanna;;500\n{last}\n"));
            let users = table.unwrap_or_else(|error| panic!("{error}")).users;
            assert_eq!(users[1].problem.is_some(), is_rejected, "{last}");
        }
    }

    #[test]
    fn multi_line_cells_are_joined_for_single_line_fields() {
        let text =
            "Name;FullName;PostalAddress\r\nanna;\"Anna\r\nBerg\";\"Street 1\r\nBerlin\"\r\n";
        let table = read_table(text).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(table.users[0].display_name, "Anna Berg");
        assert_eq!(table.users[0].person["postal_address"], "Street 1\nBerlin");
    }

    #[test]
    fn user_group_and_alias_tables_may_have_a_heading_and_report_the_same_errors() {
        for (titles, users, lists) in
            [("Name,Email", 1, 0), ("Group,Members", 0, 1), ("Alias,Target", 0, 1)]
        {
            let text = format!("Groups\n{titles}\nsales,anna@x.test\n");
            let table = read_table(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_eq!((table.users.len(), table.lists.len()), (users, lists), "{text}");
            let error = read_table(&format!("{text}staff,\"ben@x.test\n")).err();
            assert_eq!(error.as_deref(), Some("line 4: a quotation mark is not closed"), "{text}");
        }
    }
}
