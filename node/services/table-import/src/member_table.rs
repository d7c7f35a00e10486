//! Reads a table of mailing list members. A row that is not understood is reported, because a guess
//! could subscribe somebody who has opted out.

#[cfg(test)]
mod tests;

use std::collections::HashSet;

use posthouse_directory::{ListMember, MemberStatus};
use posthouse_import::{
    csv::{self, Record},
    spreadsheet::unescape_formulas,
};
use posthouse_mta::List;

use super::{
    member_columns::{MemberColumn, parse_flag, parse_status},
    table::one_line,
};

/// The reason why a row cannot be imported.
#[derive(Debug, thiserror::Error)]
pub enum RowError {
    #[error("there is no valid address")]
    NoAddress,
    #[error("there are several addresses: put each on its own line, or title one column Address")]
    SeveralAddresses,
    #[error("the name contains a control character")]
    ControlCharacter { address: String },
    #[error("the status {value:?} is unknown: use subscribed, pending, suspended or unsubscribed")]
    UnknownStatus { address: String, value: String },
    #[error("the meaning of {value:?} is unknown: add a header line, such as Address;Name;Status")]
    UnknownValue { address: String, value: String },
    #[error("the line has more fields than the header line: check the separators")]
    TooManyFields,
    #[error("the address is above the header line")]
    AboveHeader,
}

impl RowError {
    /// Returns the row's address, if it was identified before the error.
    pub(crate) fn address(&self) -> Option<&str> {
        match self {
            Self::ControlCharacter { address }
            | Self::UnknownStatus { address, .. }
            | Self::UnknownValue { address, .. } => Some(address),
            _ => None,
        }
    }
}

pub struct MemberRow {
    pub line: usize,
    pub member: Result<ListMember, RowError>,
}

pub struct MemberTable {
    pub unknown_columns: Vec<String>,
    pub rows: Vec<MemberRow>,
}

impl MemberTable {
    /// Parses a table with an optional header row. An error concerns the whole file.
    pub fn parse(text: &str) -> Result<Self, String> {
        let source = csv::Table::new(text);
        let header = source.find_row(score_header);
        let header_index = header.as_ref().map(|row| row.index);
        let sample = header.or_else(|| source.find_row(score_data));
        let mut records = source.records(sample.as_ref())?;
        for cell in records.iter_mut().flat_map(|record| &mut record.fields) {
            *cell = one_line(&unescape_formulas(cell));
        }
        match header_index.and_then(|at| records.split_at_checked(at)) {
            Some((above, [header, below @ ..])) => Self::with_header(above, header, below),
            _ => Ok(Self { unknown_columns: Vec::new(), rows: rows_without_header(&records) }),
        }
    }

    fn with_header(above: &[Record], header: &Record, below: &[Record]) -> Result<Self, String> {
        let titles = &header.fields;
        let below: Vec<_> = below.iter().filter(|row| !row.repeats(header)).collect();
        let columns = identify_columns(titles);
        let lists = below.iter().filter_map(|row| cell(&columns, row, MemberColumn::List));
        if lists.map(str::to_lowercase).collect::<HashSet<_>>().len() > 1 {
            return Err(
                "the file has the members of several groups: keep only the lines of one".into()
            );
        }
        let misplaced = above.iter().filter(|row| score_data(&row.fields) > 0);
        let misplaced =
            misplaced.map(|row| MemberRow { line: row.line, member: Err(RowError::AboveHeader) });
        let members = below
            .iter()
            .map(|row| MemberRow { line: row.line, member: read_by_title(&columns, row) });
        let unknown = titles
            .iter()
            .zip(&columns)
            .filter(|(title, column)| **column == MemberColumn::Unknown && !title.is_empty());
        Ok(Self {
            unknown_columns: unknown.map(|(title, _)| title.clone()).collect(),
            rows: misplaced.chain(members).collect(),
        })
    }
}

/// Scores a row as the header. A single word counts only if it is the title of an address column.
fn score_header(cells: &[String]) -> usize {
    let columns = || cells.iter().map(|cell| MemberColumn::from_title(cell));
    let has_address = columns().any(MemberColumn::is_address);
    // A row with a mistyped address can have a status that is also a title.
    let has_title = columns().any(|one| {
        matches!(
            one,
            MemberColumn::Name
                | MemberColumn::FullName
                | MemberColumn::Surname
                | MemberColumn::Status
        )
    });
    let is_header = has_address || (has_title && cells.len() > 1);
    if !is_header || cells.iter().any(|cell| cell.contains('@')) {
        return 0;
    }
    columns().filter(|column| *column != MemberColumn::Unknown).count() + usize::from(has_address)
}

/// Scores a row of a table without a header by its addresses, and by whether it has other cells.
fn score_data(cells: &[String]) -> usize {
    let has_bare_address = cells.iter().any(|cell| List::parse_address(cell).is_some());
    let addresses = cells.iter().filter_map(|cell| parse_mailbox(cell)).count();
    addresses + usize::from(has_bare_address && cells.len() > 1)
}

/// Returns the meaning of each column. Only the best address column is used.
fn identify_columns(titles: &[String]) -> Vec<MemberColumn> {
    let mut columns: Vec<_> = titles.iter().map(|title| MemberColumn::from_title(title)).collect();
    let mut addresses: Vec<_> = columns.iter_mut().filter(|column| column.is_address()).collect();
    addresses.sort();
    for (rank, column) in addresses.into_iter().enumerate() {
        *column = if rank == 0 { MemberColumn::Address } else { MemberColumn::Unknown };
    }
    columns
}

/// Returns the cells that have a meaning and are not empty.
fn cells<'a>(
    columns: &'a [MemberColumn],
    row: &'a Record,
    meaning: MemberColumn,
) -> impl Iterator<Item = &'a str> {
    let all = columns.iter().zip(&row.fields);
    all.filter(move |(column, cell)| **column == meaning && !cell.is_empty())
        .map(|(_, cell)| cell.as_str())
}

fn cell<'a>(
    columns: &'a [MemberColumn],
    row: &'a Record,
    meaning: MemberColumn,
) -> Option<&'a str> {
    cells(columns, row, meaning).next()
}

fn read_by_title(columns: &[MemberColumn], row: &Record) -> Result<ListMember, RowError> {
    if row.fields.iter().skip(columns.len()).any(|cell| !cell.is_empty()) {
        return Err(RowError::TooManyFields);
    }
    let has_title = columns.contains(&MemberColumn::Address);
    let source = if has_title { MemberColumn::Address } else { MemberColumn::Unknown };
    let mut member = only_mailbox(cells(columns, row, source))?;
    for (at, column) in columns.iter().enumerate() {
        let cell = row.fields.get(at).map_or("", String::as_str);
        let status = column.status(cell).ok_or_else(|| RowError::UnknownStatus {
            address: member.address.clone(),
            value: cell.to_owned(),
        })?;
        member.status = stricter(member.status, status);
    }
    with_name(member, &full_name(columns, row))
}

fn full_name(columns: &[MemberColumn], row: &Record) -> String {
    let get = |meaning| cell(columns, row, meaning);
    if let Some(name) = get(MemberColumn::FullName) {
        return name.to_owned();
    }
    let given = get(MemberColumn::GivenName).unwrap_or_default();
    // Beside a given name, `Name` is either the surname or the full name.
    let rest = get(MemberColumn::Surname).or(get(MemberColumn::Name)).unwrap_or_default();
    let rest = rest.strip_prefix(&format!("{given} ")).unwrap_or(rest);
    format!("{given} {rest}").trim().to_owned()
}

fn rows_without_header(records: &[Record]) -> Vec<MemberRow> {
    // A single line of addresses is a recipient list that was copied from a mail client.
    if let [Record { line, fields }] = records
        && fields.iter().all(|cell| cell.is_empty() || cell.contains('@'))
    {
        let row =
            |cell| MemberRow { line: *line, member: read_by_value(std::slice::from_ref(cell)) };
        return fields.iter().filter(|cell| !cell.is_empty()).map(row).collect();
    }
    records
        .iter()
        .map(|row| MemberRow { line: row.line, member: read_by_value(&row.fields) })
        .collect()
}

/// Reads an address, an optional status and an optional name, in any order.
fn read_by_value(cells: &[String]) -> Result<ListMember, RowError> {
    let mut member = only_mailbox(cells.iter().map(String::as_str))?;
    let mut name = "";
    for cell in cells.iter().filter(|cell| !cell.is_empty() && parse_mailbox(cell).is_none()) {
        match parse_status(cell) {
            Some(status) => member.status = stricter(member.status, status),
            None if name.is_empty() && parse_flag(cell).is_none() => name = cell,
            None => {
                return Err(RowError::UnknownValue {
                    address: member.address,
                    value: cell.clone(),
                });
            }
        }
    }
    with_name(member, name)
}

fn only_mailbox<'a>(cells: impl Iterator<Item = &'a str>) -> Result<ListMember, RowError> {
    let mut found = cells.filter_map(parse_mailbox);
    let first = found.next().ok_or(RowError::NoAddress)?;
    match found.all(|other| other.address == first.address) {
        true => Ok(first),
        false => Err(RowError::SeveralAddresses),
    }
}

/// Parses `anna@x.test` or `Anna Berg <anna@x.test>`.
fn parse_mailbox(cell: &str) -> Option<ListMember> {
    let named = cell.strip_suffix('>').and_then(|rest| rest.split_once('<'));
    let (name, address) = named.unwrap_or(("", cell));
    let address = List::parse_address(address.trim_start_matches("mailto:"))?;
    let name = name.trim_matches([' ', '"']).to_owned();
    let has_other_address = name.contains('@') && !name.eq_ignore_ascii_case(&address);
    (!has_other_address).then_some(ListMember { address, name, status: MemberStatus::Subscribed })
}

fn with_name(mut member: ListMember, name: &str) -> Result<ListMember, RowError> {
    if !name.is_empty() {
        member.name = name.to_owned();
    }
    match member.name.contains(char::is_control) {
        true => Err(RowError::ControlCharacter { address: member.address }),
        false => Ok(member),
    }
}

/// Returns the status that prevails if a table gives two for one address.
pub(crate) fn stricter(one: MemberStatus, other: MemberStatus) -> MemberStatus {
    if one == MemberStatus::Subscribed || other == MemberStatus::Unsubscribed { other } else { one }
}
