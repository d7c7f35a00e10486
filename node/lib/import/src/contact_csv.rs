//! Reads the address books that Outlook, Google Contacts and Thunderbird export as CSV.

mod columns;
mod dates;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::{
    columns::{Column, FORMATTED, LABEL, PARTS, STREET},
    dates::DateOrder,
};
use crate::{
    ImportProblem,
    csv::{FoundRow, Record, Table},
    spreadsheet::unescape_formulas,
};

/// The maximum number of values in one cell. Any further values remain part of the last one.
const MAX_VALUES_PER_CELL: usize = 50;
/// The values that Outlook writes for a field that is not set, in lower case.
#[rustfmt::skip]
const UNSET_VALUES: [&str; 13] = [
    "0/0/00", "0.0.00", "0-0-00", "00/00/00", "normal", "false", "falsch", "aus", "unspecified",
    "keine angabe", "off", "no", "nein",
];
/// The words of Google's labels, with their TYPE values. An asterisk marks the preferred value.
#[rustfmt::skip]
const LABEL_TYPES: [(&str, &str); 6] = [
    ("home", "HOME"), ("work", "WORK"), ("mobile", "CELL"), ("fax", "FAX"), ("pager", "PAGER"),
    ("*", "PREF"),
];
/// The properties that can name a contact, best first, with the components that form the name.
#[rustfmt::skip]
const NAME_SOURCES: [(&str, &[usize]); 6] = [
    ("FN", &[0]), ("N", &[1, 2, 0]), ("NICKNAME", &[0]), ("ORG", &[0]), ("EMAIL", &[0]),
    ("TEL", &[0]),
];

/// A vCard 3 property of a contact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContactProperty {
    pub name: &'static str,
    pub types: Vec<&'static str>,
    /// The unescaped components of the value, or the list of categories.
    pub values: Vec<String>,
}

/// The contents of a CSV file.
#[derive(Debug, Default)]
pub struct ContactTable {
    /// The properties of each contact. FN and N are always present.
    pub contacts: Vec<Vec<ContactProperty>>,
    /// The columns, rows and values that were skipped or guessed.
    pub warnings: Vec<ImportProblem>,
}

/// The header row of a table.
struct Header {
    row: FoundRow,
    /// The destination of each column, or `None` if the column is not imported.
    columns: Vec<Option<Column>>,
}

/// The cells of a row that form one property.
struct Cells {
    column: Column,
    parts: [String; PARTS],
}

impl Header {
    fn identify_columns(titles: &[String]) -> Vec<Option<Column>> {
        let mut columns = Vec::new();
        for title in titles {
            let is_free = |column: &Column| {
                (column.property, column.part) == ("ADR", STREET)
                    || !columns.contains(&Some(*column))
            };
            let column = Column::from_title(title).filter(is_free);
            columns.push(column);
        }
        columns
    }

    /// Finds the row with the most known columns.
    fn find(source: &Table<'_>) -> Option<Self> {
        let known = |titles: &[String]| Self::identify_columns(titles).iter().flatten().count();
        let row = source.find_row(known)?;
        let header = Self { columns: Self::identify_columns(&row.record.fields), row };
        (header.columns.iter().flatten().count() > 1 || header.has("EMAIL", 0)).then_some(header)
    }

    fn has(&self, property: &str, part: usize) -> bool {
        self.columns
            .iter()
            .flatten()
            .any(|column| (column.property, column.part) == (property, part))
    }

    /// Groups the non-empty cells of a row by property.
    fn cells(&self, row: &Record) -> impl Iterator<Item = Cells> {
        let mut lines = BTreeMap::new();
        for (column, cell) in self.columns.iter().zip(&row.fields) {
            let Some(column) = *column else { continue };
            let values =
                cell.splitn(if column.is_numbered() { MAX_VALUES_PER_CELL } else { 1 }, ":::");
            for (index, value) in values.map(str::trim).enumerate().filter(|it| !it.1.is_empty()) {
                let key = (column.instance, column.property, index);
                let cells =
                    lines.entry(key).or_insert_with(|| Cells { column, parts: Default::default() });
                let part = &mut cells.parts[column.part];
                part.extend((!part.is_empty()).then_some('\n'));
                part.push_str(&unescape_formulas(value));
            }
        }
        // A label applies to all values of its cell.
        let mut label = String::new();
        lines.into_iter().map(move |((.., index), mut cells)| {
            if index == 0 || !cells.parts[LABEL].is_empty() {
                label = cells.parts[LABEL].replace('*', "");
            } else {
                cells.parts[LABEL].clone_from(&label);
            }
            cells
        })
    }
}

fn is_unset(value: &str) -> bool {
    value.is_empty() || UNSET_VALUES.iter().any(|unset| value.eq_ignore_ascii_case(unset))
}

impl Cells {
    /// Returns the components of the property's value, which may all be empty, or the text that
    /// cannot be read.
    fn values(&self, order: DateOrder) -> Result<Vec<String>, &str> {
        let [first, second, third, ..] = &self.parts;
        Ok(match self.column.property {
            "N" => self.parts[..5].to_vec(),
            "ORG" if !second.is_empty() => self.parts[..2].to_vec(),
            "ADR" => {
                let mut parts = self.parts[..LABEL].to_vec();
                let is_only_formatted = parts.iter().all(String::is_empty);
                // Thunderbird's `Home Address` is the street, and Google's is the whole address.
                if is_only_formatted || (parts[STREET].is_empty() && !self.column.is_numbered()) {
                    parts[STREET].clone_from(&self.parts[FORMATTED]);
                }
                parts
            }
            // For an Exchange recipient, Outlook exports an X.500 name as the address, and the SMTP
            // address only in the display name.
            "EMAIL" if !first.is_empty() && !first.contains('@') => {
                let mut words = self.parts[FORMATTED].split([' ', '(', ')']);
                vec![words.find(|word| word.contains('@')).ok_or(first.as_str())?.to_owned()]
            }
            "BDAY" if !second.is_empty() => {
                let date = format!("{third:0>4}-{second}-{first}");
                vec![dates::parse(&date, order).ok_or(second.as_str())?]
            }
            "BDAY" if first.is_empty() => vec![third.clone()],
            "BDAY" | "X-ANNIVERSARY" if is_unset(first) => Vec::new(),
            "BDAY" | "X-ANNIVERSARY" => vec![dates::parse(first, order).ok_or(first.as_str())?],
            "CLASS" if is_unset(first) && is_unset(second) => Vec::new(),
            "CLASS" => vec!["PRIVATE".to_owned()],
            "CATEGORIES" => {
                let names = first.split(":::").flat_map(|names| names.split(';')).map(str::trim);
                // Google marks its own groups, such as `myContacts`, with an asterisk.
                let names = names.filter(|name| !name.is_empty() && !name.starts_with("* "));
                names.map(str::to_owned).collect()
            }
            _ => vec![first.clone()],
        })
    }

    fn types(&self) -> Vec<&'static str> {
        let label = self.parts[LABEL].to_lowercase();
        let labelled = LABEL_TYPES.iter().filter(|(word, _)| label.contains(word)).map(|it| it.1);
        self.column.types.split(',').filter(|kind| !kind.is_empty()).chain(labelled).collect()
    }
}

/// Returns the name under which a contact is listed.
fn display_name(properties: &[ContactProperty]) -> Option<String> {
    NAME_SOURCES.iter().find_map(|&(name, parts)| {
        let values = &properties.iter().find(|property| property.name == name)?.values;
        let words = parts.iter().filter_map(|part| values.get(*part)).map(String::as_str);
        let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
        (!words.is_empty()).then(|| words.join(" "))
    })
}

impl ContactTable {
    fn warn(&mut self, subject: &str, reason: &str) {
        self.warnings.push(ImportProblem { subject: subject.into(), reason: reason.into() });
    }

    /// Names the columns that contain data but have no vCard property.
    fn report_unread_columns(&mut self, header: &Header, rows: &[Record]) {
        for (index, (column, title)) in
            header.columns.iter().zip(&header.row.record.fields).enumerate()
        {
            let has_value =
                |row: &Record| row.fields.get(index).is_some_and(|cell| !is_unset(cell));
            if column.is_none() && rows.iter().any(has_value) {
                let number = format!("column {}", index + 1);
                self.warn(
                    if title.is_empty() { &number } else { title },
                    "the column was not imported",
                );
            }
        }
    }

    /// Determines the order of days and months, and warns if it has to be guessed.
    fn date_order(&mut self, header: &Header, rows: &[Record]) -> DateOrder {
        let is_date = |column: Column| ["BDAY", "X-ANNIVERSARY"].contains(&column.property);
        let cells = rows.iter().flat_map(|row| header.columns.iter().zip(&row.fields));
        let mut cells = cells.filter(|it| it.0.is_some_and(is_date)).map(|it| it.1.as_str());
        DateOrder::detect(cells.clone()).unwrap_or_else(|| {
            if let Some(example) = cells.find(|cell| dates::is_ambiguous(cell)) {
                let reason = "dates like this one are ambiguous and were read as month/day/year";
                self.warn(example, reason);
            }
            DateOrder::MonthFirst
        })
    }

    fn add_row(&mut self, header: &Header, row: &Record, order: DateOrder) {
        let subject = format!("line {}", row.line);
        if row.fields.iter().skip(header.columns.len()).any(|cell| !cell.is_empty()) {
            self.warn(&subject, "the values after the last column were not imported");
        }
        let mut properties = Vec::new();
        for cells in header.cells(row) {
            let name = cells.column.property;
            match cells.values(order) {
                Ok(values) if values.iter().all(String::is_empty) => {}
                Ok(values) => {
                    properties.push(ContactProperty { name, types: cells.types(), values })
                }
                Err(value) => {
                    let expected = if name == "EMAIL" { "an email address" } else { "a full date" };
                    self.warn(
                        &subject,
                        &format!("“{value:.80}” was skipped, because it is not {expected}"),
                    );
                }
            }
        }
        let Some(full_name) = display_name(&properties) else {
            return self.warn(&subject, "the row was skipped, because it names no contact");
        };
        for (name, values) in [("N", vec![String::new(); 5]), ("FN", vec![full_name])] {
            if properties.iter().all(|property| property.name != name) {
                properties.insert(0, ContactProperty { name, types: Vec::new(), values });
            }
        }
        self.contacts.push(properties);
    }
}

/// Returns whether a file that begins with `head` is the export of an address book. This test is
/// stricter than that of [`parse`], because it is applied to files that nobody has selected.
pub(crate) fn is_address_book(head: &str) -> bool {
    Header::find(&Table::new(head)).is_some_and(|header| {
        header.has("N", 0) && header.has("N", 1) && (header.has("EMAIL", 0) || header.has("TEL", 0))
    })
}

/// Parses a table of contacts. Returns `None` if the text has no header row with known titles.
pub fn parse(text: &str) -> Result<Option<ContactTable>, String> {
    let source = Table::new(text);
    let Some(header) = Header::find(&source) else { return Ok(None) };
    let rows = source.rows_below(&header.row)?;
    let mut table = ContactTable::default();
    table.report_unread_columns(&header, &rows);
    let order = table.date_order(&header, &rows);
    rows.iter().for_each(|row| table.add_row(&header, row, order));
    Ok(Some(table))
}
