//! Prints API responses as tables or JSON.

use anyhow::Result;
use serde_json::Value;
use uuid::Uuid;

use super::{
    CliSession,
    layout::fitted,
    time::format_utc,
    units::{format_value, without_unit},
};

/// A table column: its heading and a function that selects its value, such as
/// `|user| json!(user.name)`.
pub(super) type TableColumn<T> = (&'static str, fn(&T) -> Value);

/// What a command prints whose writes had no effect.
pub(super) const NOTHING_CHANGED: &str = "Nothing was changed.";

/// The maximum width of a cell in characters. Longer values are truncated.
const MAX_CELL_WIDTH: usize = 60;

/// The fields that identify an object, which precede the others.
const LEADING_FIELDS: &[&str] = &["name", "display_name", "mail"];

/// The names that the API uses for times in milliseconds since the Unix epoch.
const TIME_FIELDS: &[&str] = &[
    "at",
    "began",
    "certificate_expires",
    "changed",
    "checked_at",
    "created",
    "ended",
    "ends",
    "expires",
    "first_sync",
    "joined",
    "last_backup",
    "last_sign_on",
    "last_sync",
    "last_used",
    "next",
    "not_after",
    "now",
    "oldest_queued",
    "password_changed",
    "password_set",
    "registered",
    "removed",
    "reported",
    "requested",
    "signatures_at",
    "since",
    "started",
];

/// A time in 1973. Smaller values are counts, because names such as `changed` are used for both.
const MIN_TIMESTAMP: u64 = 100_000_000_000;

impl CliSession {
    /// Prints `rows` as a table or, with `--json`, the `response` that they came from. `total` is
    /// the length of the whole list if the rows are one page of it. Empty columns are omitted.
    pub(super) fn print_rows<T>(
        &self,
        response: &Value,
        rows: &[T],
        total: Option<usize>,
        columns: &[TableColumn<T>],
    ) -> Result<()> {
        if self.json {
            return self.print_result(response);
        }
        if rows.is_empty() {
            say!("(none)");
            return Ok(());
        }
        let headings = columns.iter().map(|(heading, _)| (*heading).to_owned()).collect();
        let cells =
            |row| columns.iter().map(|(heading, select)| cell(heading, &select(row))).collect();
        let all: Vec<Vec<String>> =
            std::iter::once(headings).chain(rows.iter().map(cells)).collect();
        print_table(&without_empty_columns(&all));
        if let Some(total) = total.filter(|total| *total > rows.len()) {
            say!("({} of {total})", rows.len());
        }
        Ok(())
    }

    /// Prints an object, one field per line. After writes, it also says whether they had an effect.
    pub(super) fn print_object(&self, value: &Value) -> Result<()> {
        if self.json {
            return self.print_result(value);
        }
        let lines = field_lines(value, 0);
        if lines.is_empty() {
            say!("Nothing is configured.");
        }
        for line in lines {
            say!("{line}");
        }
        if self.client.take_changed() == Some(false) {
            say!("{NOTHING_CHANGED}");
        }
        Ok(())
    }

    /// Prints a success message, or that the writes since the previous message have changed nothing.
    /// With `--json`, it prints the resulting object with the field `changed`.
    pub(super) fn print_success(&self, text: &str, value: &Value) -> Result<()> {
        if self.json {
            let changed = self.client.take_changed().or(value.is_null().then_some(false));
            return print_json(&with_changed(value, changed));
        }
        let is_unchanged = self.client.take_changed() == Some(false);
        say!("{}", if is_unchanged { NOTHING_CHANGED } else { text });
        Ok(())
    }

    /// Works like [`Self::print_success`] for a text that is true and useful either way.
    pub(super) fn print_state(&self, text: &str, value: &Value) -> Result<()> {
        match self.client.take_changed() {
            Some(false) if !self.json => {
                self.print_success(&format!("{text} {NOTHING_CHANGED}"), value)
            }
            changed => {
                self.client.note_changed(changed);
                self.print_success(text, value)
            }
        }
    }

    fn print_result(&self, value: &Value) -> Result<()> {
        print_json(&with_changed(value, self.client.take_changed()))
    }
}

/// Adds the field `changed` to the result of a write, unless it has one that answers the question. The
/// time of an account's last change, which has that name in the API, becomes `changed_at`.
fn with_changed(value: &Value, changed: Option<bool>) -> Value {
    let (Some(changed), Value::Null | Value::Object(_)) = (changed, value) else {
        return value.clone();
    };
    let mut fields = value.as_object().cloned().unwrap_or_default();
    if let Some(at) = timestamp("changed", &value["changed"]) {
        fields.remove("changed");
        fields.insert("changed_at".to_owned(), at.into());
    }
    fields.entry("changed").or_insert(changed.into());
    Value::Object(fields)
}

fn print_json(value: &Value) -> Result<()> {
    say!("{}", serde_json::to_string_pretty(value)?);
    Ok(())
}

fn print_table(rows: &[Vec<String>]) {
    for line in table(rows) {
        say!("{line}");
    }
}

/// Removes the columns that have nothing below their heading.
fn without_empty_columns(rows: &[Vec<String>]) -> Vec<Vec<String>> {
    let is_used = |column: &usize| rows.iter().skip(1).any(|row| !row[*column].is_empty());
    let used: Vec<usize> = (0..rows.first().map_or(0, Vec::len)).filter(is_used).collect();
    rows.iter().map(|row| used.iter().map(|column| row[*column].clone()).collect()).collect()
}

/// Renders a table in which each column is as wide as its widest cell. The first row is the
/// heading.
pub(super) fn table(rows: &[Vec<String>]) -> Vec<String> {
    let columns = rows.first().map_or(0, Vec::len);
    let width = |column: usize| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max()
    };
    let widths: Vec<_> = (0..columns).map(|column| width(column).unwrap_or(0)).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths);
        let line: String = cells.map(|(cell, width)| format!("{cell:width$}  ")).collect();
        line.trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Renders an object, or a list of objects, with one field per line. Empty fields are omitted, and so
/// are IDs whose names another field has.
pub(super) fn field_lines(value: &Value, indent: usize) -> Vec<String> {
    let margin = " ".repeat(indent);
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Array(items) if items.is_empty() => return vec![format!("{margin}(none)")],
        Value::Array(items) if items.iter().any(Value::is_object) => {
            let item_lines =
                |item: &Value| field_lines(item, indent).into_iter().chain([String::new()]);
            return items.iter().flat_map(item_lines).collect();
        }
        _ => return vec![format!("{margin}{}", text(value))],
    };
    let mut fields: Vec<(&String, &Value)> = fields.iter().collect();
    fields.sort_by_key(|(name, _)| {
        LEADING_FIELDS.iter().position(|first| *first == name.as_str()).unwrap_or(usize::MAX)
    });
    let mut lines = Vec::new();
    for (name, field) in fields {
        match field {
            _ if has_names(value, name) => {}
            Value::Null => {}
            Value::String(text) if text.is_empty() => {}
            Value::String(text) if text.contains('\n') => {
                lines.push(format!("{margin}{name}:"));
                lines.extend(block_lines(text, indent + 2));
            }
            Value::String(text) => lines.extend(fitted(&format!("{margin}{name}: "), text)),
            Value::Array(items) if items.is_empty() => {}
            Value::Array(items) if items.iter().all(|item| !item.is_object()) => {
                lines.push(format!("{margin}{name}: {}", text(field)));
            }
            Value::Array(_) | Value::Object(_) => {
                let inner = field_lines(field, indent + 2);
                if inner.iter().any(|line| !line.is_empty()) {
                    lines.push(format!("{margin}{name}:"));
                    lines.extend(inner);
                }
            }
            _ => {
                let (amount, short) = (format_value(name, field), without_unit(name));
                let is_short = amount.is_some() && value.get(short).is_none();
                let label = if is_short { short } else { name.as_str() };
                let shown = timestamp(name, field).map(format_utc).or(amount);
                lines.push(format!("{margin}{label}: {}", shown.unwrap_or_else(|| text(field))));
            }
        }
    }
    lines
}

/// Returns whether a field has IDs that another one names, as `domain_name` does for `domain`, and
/// `manager_names` for `managers`.
fn has_names(object: &Value, field: &str) -> bool {
    let is_id = |value: &Value| value.as_str().is_some_and(|text| Uuid::parse_str(text).is_ok());
    match &object[field] {
        Value::Array(ids) => {
            let names = &object[format!("{}_names", field.trim_end_matches('s'))];
            ids.iter().all(is_id) && names.as_array().is_some_and(|all| all.len() == ids.len())
        }
        id => is_id(id) && !text(&object[format!("{field}_name")]).is_empty(),
    }
}

/// Renders text of several lines. It is indented so that it cannot pass for other fields, except
/// for PEM data, which parsers accept only at the start of a line.
fn block_lines(text: &str, indent: usize) -> impl Iterator<Item = String> {
    let is_pem = text.starts_with("-----BEGIN ") && !text.contains(':');
    let margin = " ".repeat(if is_pem { 0 } else { indent });
    text.lines().map(move |line| format!("{margin}{}", sanitized(line)))
}

/// Returns the value of a field if it is a time in milliseconds since the Unix epoch.
fn timestamp(name: &str, value: &Value) -> Option<u64> {
    value.as_u64().filter(|value| *value >= MIN_TIMESTAMP && TIME_FIELDS.contains(&name))
}

/// Formats a value for the column with this heading. Errors and remedies are never truncated.
fn cell(heading: &str, value: &Value) -> String {
    let is_diagnostic = ["ERROR", "PROBLEM", "REMEDY"].iter().any(|word| heading.contains(word));
    if is_diagnostic { text(value) } else { truncated(value) }
}

/// Formats a value and shortens it to the maximum width of a cell.
fn truncated(value: &Value) -> String {
    let mut text = text(value);
    if text.chars().count() > MAX_CELL_WIDTH {
        text = text.chars().take(MAX_CELL_WIDTH - 1).chain(['…']).collect();
    }
    text
}

/// Formats a value for display. Control characters in strings are replaced, because the strings may
/// be untrusted.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        Value::String(text) => sanitized(text),
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

/// Returns `text` with its control characters replaced.
pub(super) fn sanitized(text: &str) -> String {
    text.chars().map(sanitize_char).collect()
}

/// Replaces a control character with U+FFFD, so that untrusted text can neither send escape codes to
/// the terminal nor reverse the text that follows it.
pub fn sanitize_char(character: char) -> char {
    let sets_direction = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if character.is_control() || sets_direction { '\u{fffd}' } else { character }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn result_of_a_write_says_whether_it_changed_something() {
        let at = 1_700_000_000_000_u64;
        for (value, changed, expected) in [
            (json!(null), Some(true), json!({ "changed": true })),
            (json!({ "id": 1 }), Some(false), json!({ "id": 1, "changed": false })),
            (json!({ "changed": at }), Some(false), json!({ "changed": false, "changed_at": at })),
            (json!({ "changed": at }), None, json!({ "changed": at })),
            (json!({ "changed": 0 }), Some(true), json!({ "changed": 0 })),
            (json!([1]), Some(true), json!([1])),
        ] {
            assert_eq!(with_changed(&value, changed), expected);
        }
    }

    #[test]
    fn terminal_escape_codes_are_replaced() {
        assert_eq!(text(&Value::from("a\u{1b}[2Jb")), "a\u{fffd}[2Jb");
        assert_eq!(sanitized("a\u{202e}b\u{2067}"), "a\u{fffd}b\u{fffd}");
    }

    #[test]
    fn object_begins_with_its_name_and_omits_what_says_nothing() {
        let id = Uuid::from_u128(1);
        let object = json!({
            "bookers": [id], "domain": id, "domain_name": "a.test", "mail": "r@a.test",
            "manager_names": ["anna"], "managers": [id], "name": "r", "person": { "phone": "" },
            "window_days": 180,
        });
        let bookers = format!("bookers: {id}");
        let expected = [
            "name: r",
            "mail: r@a.test",
            bookers.as_str(),
            "domain_name: a.test",
            "manager_names: anna",
            "window: 180 days",
        ];
        assert_eq!(field_lines(&object, 0), expected);
    }

    #[test]
    fn column_is_omitted_only_if_it_is_empty_in_every_row() {
        let rows = [["A", "B", "C"], ["1", "", ""], ["2", "", "x"]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(table(&without_empty_columns(&rows)), ["A  C", "1", "2  x"]);
    }

    #[test]
    fn line_breaks_are_kept_and_pem_can_be_copied() {
        let object = json!({ "note": "a\r\nb: \u{1b}", "pem": "-----BEGIN X-----\nQQ==\n" });
        assert_eq!(
            field_lines(&object, 0),
            ["note:", "  a", "  b: \u{fffd}", "pem:", "-----BEGIN X-----", "QQ=="]
        );
    }

    #[test]
    fn long_cells_are_truncated_and_lists_are_joined() {
        assert_eq!(truncated(&Value::from("x".repeat(100))).chars().count(), MAX_CELL_WIDTH);
        assert_eq!(truncated(&Value::from(["y", "z"])), "y, z");
        assert_eq!(truncated(&Value::Null), "");
    }

    #[test]
    fn times_are_formatted_at_every_level() {
        let at = 1_700_000_000_000_u64;
        let list = json!([{ "created": at, "orders": { "next": at } }]);
        assert_eq!(
            field_lines(&list, 0),
            ["created: 2023-11-14T22:13:20Z", "orders:", "  next: 2023-11-14T22:13:20Z", ""]
        );
    }

    #[test]
    fn counts_and_sizes_are_not_formatted_as_times() {
        let object = json!({ "changed": 3, "quota_bytes": 1_700_000_000_000_u64 });
        assert_eq!(field_lines(&object, 0), ["changed: 3", "quota: 1.5 TiB"]);
    }

    #[test]
    fn errors_and_remedies_are_not_truncated() {
        let long = "x".repeat(100);
        for heading in ["LAST ERROR", "PROBLEM", "REMEDY"] {
            assert_eq!(cell(heading, &json!(long)), long);
        }
        assert!(cell("SUBJECT", &json!(long)).ends_with('…'));
    }
}
