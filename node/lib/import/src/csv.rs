//! Parses and writes CSV as spreadsheet applications do: RFC 4180, but also with other separators.

use std::{borrow::Cow, io::Read};

use csv::{QuoteStyle, ReaderBuilder, StringRecord, Terminator, WriterBuilder};
use posthouse_text::Encoding;

use crate::spreadsheet::escape_formulas;

/// The maximum number of records in a file, not counting the header row.
const MAX_RECORDS: usize = 20_000;
/// The maximum number of fields in a record. Exports of mail servers have hundreds of columns.
const MAX_FIELDS: usize = 512;
/// The number of records that are searched for the header row. Headings and comments can precede it.
const MAX_HEADER_SEARCH_ROWS: usize = 30;
/// The field separators, most common first.
pub const SEPARATORS: [char; 4] = [';', ',', '\t', '|'];

/// The text of a file that contains a table.
#[derive(Debug)]
pub struct TableFile {
    pub text: String,
    /// The name of the charset, in lower case.
    pub charset: String,
    pub is_guessed: bool,
}

/// Decodes a table with [`posthouse_text::decode`]. The error message is meant for the person who
/// supplied the file.
pub fn decode(
    file: &[u8],
    declared: Option<&'static Encoding>,
    domain: &str,
) -> Result<TableFile, String> {
    if file.starts_with(b"PK\x03\x04") || file.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err("the file is a spreadsheet workbook, not a text file: save it as CSV".into());
    }
    let decoded = posthouse_text::decode(file, declared, domain);
    Ok(TableFile {
        charset: decoded.charset.name().to_ascii_lowercase(),
        is_guessed: decoded.is_guessed,
        text: decoded.into_text().map_err(|error| error.to_string())?,
    })
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The 1-based spreadsheet row number. Empty rows count, and a multi-line cell occupies one
    /// row.
    pub line: usize,
    /// The trimmed fields.
    pub fields: Vec<String>,
}

impl Record {
    /// Returns whether the row belongs to the beginning of another export with the same header.
    pub fn repeats(&self, header: &Self) -> bool {
        let cells = self.fields.iter().map(|cell| cell.trim_matches(['\u{feff}', '"']));
        cells.clone().next().is_some_and(|first| first.starts_with("#TYPE "))
            || cells.eq(header.fields.iter().map(String::as_str))
    }
}

/// The text of a table whose separator and header row are not known yet.
pub struct Table<'a> {
    text: Cow<'a, str>,
    declared_separator: Option<char>,
}

/// The result of [`Table::find_row`].
pub struct FoundRow {
    pub record: Record,
    /// The position of the row in the result of [`Table::records`].
    pub index: usize,
    separator: char,
}

impl<'a> Table<'a> {
    pub fn new(text: &'a str) -> Self {
        let (text, declared_separator) = normalise(text);
        Self { text, declared_separator }
    }

    /// Splits the first rows at each possible separator, and returns the first row with the highest
    /// score above 0. Callers find their header row by counting the titles that they know.
    pub fn find_row(&self, score: impl Fn(&[String]) -> usize) -> Option<FoundRow> {
        if self.is_binary() {
            return None;
        }
        let separators = match &self.declared_separator {
            Some(declared) => std::slice::from_ref(declared),
            None => SEPARATORS.as_slice(),
        };
        let mut best = None;
        let mut best_score = 0;
        for &separator in separators {
            // An error further down must not hide the header. `records` reports it.
            let records = read_records(&self.text, separator).map_while(Result::ok);
            for (index, record) in records.take(MAX_HEADER_SEARCH_ROWS).enumerate() {
                let row_score = score(&record.fields);
                if row_score > best_score {
                    best_score = row_score;
                    best = Some(FoundRow { record, index, separator });
                }
            }
        }
        best
    }

    /// Returns all non-empty rows, split at the same separator as `sample`. The error message is
    /// meant for the person who supplied the file.
    pub fn records(&self, sample: Option<&FoundRow>) -> Result<Vec<Record>, String> {
        self.check_is_text()?;
        let separator = sample.map(|row| row.separator).or(self.declared_separator);
        let records = read_records(&self.text, separator.unwrap_or(SEPARATORS[0]));
        within_limit(records.take(MAX_RECORDS + 2).collect::<Result<_, _>>()?)
    }

    /// Returns the lines that are not empty rows, with their numbers and without splitting them.
    pub fn lines(&self) -> Result<Vec<(usize, &str)>, String> {
        self.check_is_text()?;
        let is_empty =
            |line: &str| line.chars().all(|c| c.is_whitespace() || SEPARATORS.contains(&c));
        let lines = (1..).zip(self.text.lines()).filter(|(_, line)| !is_empty(line));
        within_limit(lines.take(MAX_RECORDS + 2).collect())
    }

    /// Returns the rows below the header. A file that was joined from several exports repeats the
    /// header and PowerShell's `#TYPE` line, and those are omitted.
    pub fn rows_below(&self, header: &FoundRow) -> Result<Vec<Record>, String> {
        let mut rows = self.records(Some(header))?;
        rows.retain(|row| row.line > header.record.line && !row.repeats(&header.record));
        Ok(rows)
    }

    fn is_binary(&self) -> bool {
        self.text.contains('\0')
    }

    fn check_is_text(&self) -> Result<(), String> {
        match self.is_binary() {
            true => Err("the file is not a text file: save the table as CSV".into()),
            false => Ok(()),
        }
    }
}

fn within_limit<T>(rows: Vec<T>) -> Result<Vec<T>, String> {
    if rows.len() > MAX_RECORDS + 1 {
        return Err(format!(
            "the file has more than {MAX_RECORDS} lines: split it into several files"
        ));
    }
    Ok(rows)
}

/// Converts line endings to line feeds and strips a leading `sep=;` line, which spreadsheets hide.
/// Returns the text and the separator that the line declares.
fn normalise(text: &str) -> (Cow<'_, str>, Option<char>) {
    let text = text.trim_start_matches('\u{feff}');
    let mut text = match text.contains('\r') {
        true => Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n")),
        false => Cow::Borrowed(text),
    };
    let first = text.split('\n').next().unwrap_or_default();
    let length = first.len() + 1;
    let named = first.trim_matches(['"', ' ']).to_lowercase();
    let separator = named.strip_prefix("sep=").and_then(|rest| rest.chars().next());
    let separator = separator.filter(char::is_ascii);
    if separator.is_some() {
        text = Cow::Owned(text.get(length..).unwrap_or_default().to_owned());
    }
    (text, separator)
}

/// Yields the non-empty rows of a normalised text. The caller stops at the first error.
fn read_records(text: &str, separator: char) -> impl Iterator<Item = Result<Record, String>> {
    // The reader closes an open quotation mark at the end without an error. It then takes the
    // appended zero, which no table contains, into that field.
    let mut reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator as u8)
        .terminator(Terminator::Any(b'\n'))
        .from_reader(text.as_bytes().chain(&b"\n\0"[..]));
    let (mut record, mut line) = (StringRecord::new(), 0);
    std::iter::from_fn(move || {
        loop {
            let start = reader.position().byte() as usize;
            if let Err(error) = reader.read_record(&mut record) {
                return Some(Err(error.to_string()));
            }
            let end = text.len().min(reader.position().byte() as usize);
            let consumed = text.get(start..end)?;
            let row = Some(consumed.trim_start_matches('\n')).filter(|row| !row.is_empty())?;
            // The reader skips empty rows, but spreadsheets number them.
            line += consumed.len() - row.len() + 1;
            let fields = match cells(&record, row, separator) {
                Ok(fields) => fields,
                Err(problem) => return Some(Err(format!("line {line}: {problem}"))),
            };
            // A table that was copied from Markdown can include the lines that enclose it.
            let is_fence = row.starts_with("```") && fields.len() == 1;
            if !is_fence && fields.iter().any(|field| !field.is_empty()) {
                return Some(Ok(Record { line, fields }));
            }
        }
    })
}

/// Returns the trimmed cells of a record. People type a space before an opening quotation mark, and
/// office applications substitute typographic marks. The reader knows neither, so the fields
/// between such marks are joined again.
fn cells(record: &StringRecord, row: &str, separator: char) -> Result<Vec<String>, String> {
    const NOT_CLOSED: &str = "a quotation mark is not closed";
    if record.as_slice().contains('\0') {
        return Err(NOT_CLOSED.into());
    }
    if record.len() > MAX_FIELDS {
        return Err(format!("the line has more than {MAX_FIELDS} fields"));
    }
    let fields: Vec<&str> = record.iter().collect();
    let is_bare = |field: &str| !row.contains(&format!("\"{}\"", field.replace('"', "\"\"")));
    let (mut cells, mut rest) = (Vec::new(), fields.as_slice());
    while let Some(first) = rest.first() {
        let is_spaced = !first.starts_with('"') && first.trim_start().starts_with('"');
        let is_typographic = first.trim_start().starts_with(['“', '„', '”']);
        let last = if is_spaced && is_bare(first) {
            let mut marks = 0_usize;
            let closes = |field: &&str| {
                marks += field.matches('"').count();
                marks.is_multiple_of(2)
            };
            Some(rest.iter().position(closes).ok_or(NOT_CLOSED)?)
        } else if is_typographic && is_bare(first) {
            rest.iter().position(|field| field.trim_end().ends_with(['”', '“']))
        } else {
            None
        };
        let (pieces, after) = rest.split_at(last.unwrap_or(0) + 1);
        let cell = pieces.join(separator.to_string().as_str());
        let inside = last.and_then(|_| {
            cell.trim().strip_prefix(['"', '“', '„', '”'])?.strip_suffix(['"', '”', '“'])
        });
        cells.push(match inside {
            Some(inside) => inside.trim().replace("\"\"", "\""),
            None => cell.trim().to_owned(),
        });
        rest = after;
    }
    Ok(cells)
}

/// Formats one record, escaping fields that a spreadsheet would run as formulas. Reading the record
/// back with [`Table`] yields the fields still escaped, trimmed and without carriage returns.
pub fn line<'a>(fields: impl IntoIterator<Item = &'a str>) -> String {
    let mut line = Vec::new();
    WriterBuilder::new()
        .delimiter(b';')
        .quote_style(QuoteStyle::Always)
        .from_writer(&mut line)
        .write_record(fields.into_iter().map(escape_formulas))
        .expect("one record is written to memory");
    String::from_utf8(line).expect("the fields are text")
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};

    use super::*;

    fn parse(text: &str, separator: char) -> Result<Vec<Record>, String> {
        Table { declared_separator: Some(separator), ..Table::new(text) }.records(None)
    }

    fn fields(text: &str, separator: char) -> Vec<Vec<String>> {
        let records = parse(text, separator).unwrap();
        records.into_iter().map(|record| record.fields).collect()
    }

    #[test]
    fn common_csv_dialects_are_parsed() {
        for (separator, text) in [
            (';', "Name;FullName;Groups\nanna;Anna Berg;staff,sales\n"),
            (';', "\u{feff}Name;FullName;Groups\r\nanna;Anna Berg;staff,sales"),
            (';', "Name;FullName;Groups\ranna;Anna Berg;staff,sales\r"),
            (';', "sep=;\r\nName;FullName;Groups\ranna;Anna Berg;staff,sales\n\r\n"),
            (',', "Name,FullName,Groups\nanna,Anna Berg,\"staff,sales\"\n\n"),
            (',', "Name,FullName,Groups\nanna,“Anna Berg”,„staff,sales“\n"),
            (',', "Name, FullName, Groups\nanna, \"Anna Berg\" , \"staff,sales\"\n"),
            ('\t', "\nName\tFullName\tGroups\nanna\t Anna Berg \tstaff,sales\n"),
            (',', "\"Name\",\"FullName\",\"Groups\"\n\"anna\",\"Anna Berg\",\"staff,sales\"\n"),
        ] {
            let want =
                [vec!["Name", "FullName", "Groups"], vec!["anna", "Anna Berg", "staff,sales"]];
            assert_eq!(fields(text, separator), want, "{text:?}");
        }
    }

    #[test]
    fn quoted_fields_may_contain_separators_newlines_and_quotes() {
        let records = parse("a;b\n\"x;\"\"y\"\"\nz\";2\n\nq;r\n", ';').unwrap();
        assert_eq!(records[1].fields, ["x;\"y\"\nz", "2"]);
        assert_eq!((records[1].line, records[2].line), (2, 4), "rows of a spreadsheet");
        assert_eq!(fields("a,b\nit\"s,“Bob” Berg", ',')[1], ["it\"s", "“Bob” Berg"]);
    }

    #[test]
    fn records_round_trip() {
        let all = [["Name", "Full;Name"], ["anna", "Anna \"Ann\" Berg,\nBerlin"], ["", "“x”"]];
        let text: String = all.iter().map(|fields| line(fields.iter().copied())).collect();
        assert_eq!(fields(&text, ';'), all);
    }

    #[test]
    fn random_tables_round_trip_in_every_dialect() {
        let mut random = StdRng::seed_from_u64(49);
        for _ in 0..2_000 {
            let separator = *SEPARATORS.choose(&mut random).unwrap();
            let end = *["\n", "\r\n", "\r"].choose(&mut random).unwrap();
            let (mut table, mut text) = (Vec::new(), String::new());
            for _ in 0..random.random_range(1..5) {
                let mut fields = Vec::new();
                for _ in 0..random.random_range(1..6) {
                    let length = random.random_range(0..8);
                    let letters =
                        (0..length).filter_map(|_| b"ab1';,|\t\"\n .=".choose(&mut random));
                    // The prefix keeps rows non-empty, because empty rows are skipped.
                    let field = format!("ü{}", letters.map(|b| char::from(*b)).collect::<String>());
                    let is_plain = !field.contains([separator, '"', '\n']);
                    text += &match is_plain && random.random() {
                        true => field.clone(),
                        false => format!("\"{}\"", field.replace('"', "\"\"").replace('\n', end)),
                    };
                    text.push(separator);
                    fields.push(field.trim().to_owned());
                }
                text.pop();
                text += end;
                table.push(fields);
            }
            assert_eq!(self::fields(&text, separator), table, "{text:?}");
            // Truncated or corrupted input must be parsed or rejected without a panic.
            let cut = text.floor_char_boundary(random.random_range(0..text.len()));
            let broken = text[..cut].replacen('"', "“", random.random_range(0..3));
            let _ = parse(&broken, separator);
        }
    }

    #[test]
    fn invalid_csv_is_rejected_with_a_reason() {
        for (text, expected) in [
            ("a;b\n\"x;2\n", "line 2: a quotation mark is not closed"),
            ("\n\na;b\n\nx; \"2\ny;3", "line 5: a quotation mark is not closed"),
            ("PK\0\0", "not a text file"),
            (&";".repeat(MAX_FIELDS + 1), "more than 512 fields"),
            (&"a\n".repeat(MAX_RECORDS + 2), "split it into several files"),
        ] {
            let error = parse(text, ';').unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(parse("", ';').unwrap(), []);
        assert!(decode(b"PK\x03\x04\0\0", None, "").unwrap_err().contains("workbook"));
    }

    #[test]
    fn joined_exports_yield_only_their_data() {
        let export = |name: &str| format!("\u{feff}#TYPE User\r\n\"a\",\"b\"\r\n{name},x\r\n");
        let text = export("anna") + &export("ben") + "\u{feff}\"a\",\"b\"\ncarl,x";
        let table = Table::new(&text);
        let header = table.find_row(|cells| usize::from(cells == ["a", "b"])).unwrap();
        let rows = table.rows_below(&header).unwrap();
        let names: Vec<_> = rows.iter().map(|row| (row.line, row.fields[0].as_str())).collect();
        assert_eq!(names, [(3, "anna"), (6, "ben"), (8, "carl")]);
    }

    #[test]
    fn markdown_fences_are_skipped() {
        let records = Table::new("```csv\na;b\n```;c\n\"```\"\n```\n").records(None).unwrap();
        let lines: Vec<_> = records.iter().map(|record| record.line).collect();
        assert_eq!(lines, [2, 3, 4]);
    }

    #[test]
    fn the_first_row_with_the_most_titles_is_the_header() {
        let titles = |cells: &[String]| cells.iter().filter(|cell| cell.len() == 1).count();
        for (text, expected) in [
            ("a,b\nc,d", Some((',', 0))),
            ("a\n\n#TYPE x\na\tb", Some(('\t', 2))),
            ("Staff\na|b\n\"unclosed", Some(('|', 1))),
            ("sep=:\na;b;c\na:b", Some((':', 1))),
            ("anna;berg", None),
            ("a;b\n\0", None),
        ] {
            let found = Table::new(text).find_row(titles);
            assert_eq!(found.map(|row| (row.separator, row.index)), expected, "{text:?}");
        }
    }
}
