//! Parses and writes CSV as spreadsheet applications do: RFC 4180, but also with other separators.

use std::borrow::Cow;

use crate::spreadsheet::escape_formulas;

/// The maximum number of records in a file, not counting the header row.
const MAX_RECORDS: usize = 20_000;
/// The maximum number of fields in a record. Exports of mail servers have hundreds of columns.
const MAX_FIELDS: usize = 512;
/// The number of records that are searched for the header row. Headings and comments can precede it.
const MAX_HEADER_SEARCH_ROWS: usize = 30;
/// The field separators, most common first.
pub const SEPARATORS: [char; 4] = [';', ',', '\t', '|'];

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
    if separator.is_some() {
        text = Cow::Owned(text.get(length..).unwrap_or_default().to_owned());
    }
    (text, separator)
}

/// Yields the non-empty rows of a normalised text, and ends after the first error.
fn read_records(mut rest: &str, separator: char) -> impl Iterator<Item = Result<Record, String>> {
    let mut line = 0;
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            line += 1;
            // A table that was copied from Markdown can include the lines that enclose it.
            let starts_with_fence = rest.starts_with("```");
            let (fields, after) = match record(std::mem::take(&mut rest), separator) {
                Ok(parsed) => parsed,
                Err(problem) => return Some(Err(format!("line {line}: {problem}"))),
            };
            rest = after;
            let is_fence = starts_with_fence && fields.len() == 1;
            if !is_fence && fields.iter().any(|field| !field.is_empty()) {
                return Some(Ok(Record { line, fields }));
            }
        }
        None
    })
}

/// Returns the fields of the first record and the remaining text.
fn record(text: &str, separator: char) -> Result<(Vec<String>, &str), String> {
    let (mut fields, mut rest) = (Vec::new(), text);
    loop {
        let (field, after) = field(rest, separator)?;
        fields.push(field.trim().to_owned());
        if fields.len() > MAX_FIELDS {
            return Err(format!("the line has more than {MAX_FIELDS} fields"));
        }
        match after.strip_prefix(separator) {
            Some(more) => rest = more,
            None => return Ok((fields, after.strip_prefix('\n').unwrap_or(after))),
        }
    }
}

/// Returns the first field and the remaining text, which is empty or starts with a separator or a
/// line feed.
fn field(text: &str, separator: char) -> Result<(Cow<'_, str>, &str), String> {
    let ends = [separator, '\n'];
    let start = text.trim_start_matches(|c: char| c.is_whitespace() && !ends.contains(&c));
    let Some(mut rest) = start.strip_prefix('"') else {
        if let Some(found) = typographically_quoted_field(start, ends) {
            return Ok(found);
        }
        let (field, after) = start.split_at(start.find(ends).unwrap_or(start.len()));
        return Ok((Cow::Borrowed(field), after));
    };
    let mut value = String::new();
    loop {
        let (inside, after) = rest.split_once('"').ok_or("a quotation mark is not closed")?;
        value.push_str(inside);
        match after.strip_prefix('"') {
            Some(more) => rest = more,
            None => {
                let (tail, after) = after.split_at(after.find(ends).unwrap_or(after.len()));
                value.push_str(tail);
                return Ok((Cow::Owned(value), after));
            }
        }
        value.push('"');
    }
}

/// Parses a field that is entirely enclosed in typographic quotation marks, which office
/// applications substitute for straight ones.
fn typographically_quoted_field(text: &str, ends: [char; 2]) -> Option<(Cow<'_, str>, &str)> {
    let inner = text.strip_prefix(['“', '„', '”'])?;
    let line = inner.split('\n').next().unwrap_or_default();
    line.match_indices(['”', '“']).find_map(|(at, mark)| {
        let after = inner.get(at + mark.len()..)?;
        let next = after.trim_start_matches(' ');
        (next.is_empty() || next.starts_with(ends)).then(|| (Cow::Borrowed(&inner[..at]), next))
    })
}

/// Formats one record, escaping fields that a spreadsheet would run as formulas. Reading the record
/// back with [`Table`] yields the fields still escaped, trimmed and without carriage returns.
pub fn line<'a>(fields: impl IntoIterator<Item = &'a str>) -> String {
    let quoted = fields
        .into_iter()
        .map(|field| format!("\"{}\"", escape_formulas(field).replace('"', "\"\"")));
    quoted.collect::<Vec<_>>().join(";") + "\n"
}

#[cfg(test)]
mod tests {
    use rand::{Rng as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};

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
        let all = [["Name", "Full;Name"], ["anna", "Anna \"Ann\" Berg,\nBerlin"], ["", "x"]];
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
            ("PK\0\0", "not a text file"),
            (&";".repeat(MAX_FIELDS + 1), "more than 512 fields"),
            (&"a\n".repeat(MAX_RECORDS + 2), "split it into several files"),
        ] {
            let error = parse(text, ';').unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(parse("", ';').unwrap(), []);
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
