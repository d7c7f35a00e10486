//! Reads a file, and finds the errors that need no server.

mod fields;

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use toml::{
    Spanned,
    de::{DeTable, DeValue},
};

use crate::{
    MAX_FILE_BYTES, Model, SecretReference,
    api::ConfigError,
    errors::{Errors, shown, suggestion},
    kind::Naming,
    kinds::adapters::is_secret_setting,
    model::Key,
    shape::{Form, Shape},
    syntax,
    values::Packed,
    writer,
};

type Node<'a> = Spanned<DeValue<'a>>;

/// The objects of a file.
#[derive(Default)]
pub(crate) struct File {
    pub(crate) entries: BTreeMap<Key, Entry>,
    pub(crate) errors: Errors,
}

/// What a file says about one object.
#[derive(Default)]
pub(crate) struct Entry {
    /// The name as it is written.
    pub(crate) name: String,
    pub(crate) line: Option<usize>,
    /// The valid fields, without the secrets.
    pub(crate) fields: Packed,
    pub(crate) secrets: Vec<(String, Secret)>,
    /// The lines of the fields by their dotted keys, and of references by `@` and their text.
    lines: Vec<(Box<str>, usize)>,
    pub(crate) has_errors: bool,
}

pub(crate) enum Secret {
    Reference(SecretReference),
    /// The name that goes with a password.
    Text(String),
}

impl Entry {
    /// Returns the line of a field or a reference, or else that of the object.
    pub(crate) fn line_of(&self, key: &str) -> Option<usize> {
        let is_meant = |known: &str| known == key || known.rsplit('.').next() == Some(key);
        self.lines.iter().find(|(known, _)| is_meant(known)).map(|(_, line)| *line).or(self.line)
    }
}

struct Reader<'a> {
    model: &'a Model,
    /// The offsets at which the lines of the text end.
    line_ends: &'a [usize],
    /// The offset of the part that is being read.
    start: usize,
    file: File,
    /// The object that is being read, and its TOML key.
    entry: Entry,
    object: String,
    /// Whether a part could not be read without the others.
    needs_whole_text: bool,
}

impl Model {
    /// Returns the errors that need no server: syntax, unknown keys, types, bounds and literal
    /// secrets.
    pub fn check(&self, text: &str) -> Vec<ConfigError> {
        self.read(text).errors.into_list()
    }

    pub(crate) fn read(&self, text: &str) -> File {
        if text.len() > MAX_FILE_BYTES {
            let message = format!("the file is larger than {} MiB", MAX_FILE_BYTES >> 20);
            let mut file = File::default();
            file.errors.add(|| ConfigError {
                line: None,
                key: String::new(),
                message,
                remedy: None,
            });
            return file;
        }
        let text = syntax::with_plain_line_ends(text);
        let line_ends: Vec<_> = text.match_indices('\n').map(|(offset, _)| offset).collect();
        let read = |parts: &[&str]| {
            let mut reader = Reader {
                model: self,
                line_ends: &line_ends,
                start: 0,
                file: File::default(),
                entry: Entry::default(),
                object: String::new(),
                needs_whole_text: false,
            };
            parts.iter().for_each(|part| reader.read_part(part));
            (parts.len() == 1 || !reader.needs_whole_text).then_some(reader.file)
        };
        read(&syntax::parts(&text)).or_else(|| read(&[&text])).unwrap_or_default()
    }
}

impl Reader<'_> {
    fn line<T>(&self, at: &Spanned<T>) -> usize {
        self.line_at(at.span().start)
    }

    fn line_at(&self, offset: usize) -> usize {
        self.line_ends.partition_point(|end| *end < self.start + offset) + 1
    }

    /// Reports an error of the field `path` of the present object.
    fn fail(&mut self, line: usize, path: &str, why: impl FnOnce() -> (String, Option<String>)) {
        self.entry.has_errors = true;
        let object = &self.object;
        self.file.errors.add(|| {
            let separator = if object.is_empty() || path.is_empty() { "" } else { "." };
            let key = format!("{object}{separator}{path}").chars().take(500).collect();
            let (message, remedy) = why();
            ConfigError { line: Some(line), key, message, remedy }
        });
    }

    fn read_part(&mut self, text: &str) {
        self.object.clear();
        let (root, errors) = DeTable::parse_recoverable(text);
        let mut reported = None;
        for error in &errors {
            // The error's `Display` would quote the line, which can have a secret.
            let line = self.line_at(error.span().map_or(0, |span| span.start));
            if reported.replace(line) != Some(line) {
                self.fail(line, "", || explain(error, text));
            }
        }
        self.needs_whole_text |= !errors.is_empty();
        for (name, value) in root.get_ref().iter().filter(|_| errors.is_empty()) {
            self.read_section(name.get_ref(), self.line(name), value);
        }
        self.start += text.len();
    }

    fn read_section(&mut self, name: &str, line: usize, value: &Node<'_>) {
        let model = self.model;
        self.object = writer::key(name);
        let Some((position, section)) = model.children(None).find(|(_, one)| one.name() == name)
        else {
            let known = model.children(None).map(|(_, one)| one.name());
            let message = format!("there is no section {}", shown(name));
            return self.fail(line, "", || (message, suggestion(name, known)));
        };
        match value.get_ref().as_table() {
            _ if section.kind.naming == Naming::None => self.read_object(position, "", line, value),
            Some(table) if section.is_settings() => self.read_settings(position, "", table),
            Some(table) => {
                for (name, value) in table {
                    self.read_object(position, name.get_ref(), self.line(name), value);
                }
            }
            None => {
                let remedy = format!("Write each object as [{name}.\"NAME\"].");
                self.fail(line, "", || ("a table of names is expected".into(), Some(remedy)));
            }
        }
    }

    fn begin(&mut self, position: usize, name: &str, line: usize) {
        self.object = self.model.sections[position].key_text(name);
        self.entry = Entry { name: name.trim().to_owned(), line: Some(line), ..Entry::default() };
    }

    fn finish(&mut self, section: usize, line: usize, fields: Value) {
        let key = self.model.key(section, &self.entry.name);
        if let Some(Entry { name, line: Some(other), .. }) = self.file.entries.get(&key) {
            // A table is read in the order of its keys, not of its lines.
            let (first, second) = (line.min(*other), line.max(*other));
            if second != line {
                self.object = self.model.sections[section].key_text(name);
            }
            self.needs_whole_text = true;
            return self.fail(second, "", || {
                (format!("this is the same object as in line {first}"), None)
            });
        }
        let mut entry = Entry { fields: Packed::new(fields), ..std::mem::take(&mut self.entry) };
        entry.lines.shrink_to_fit();
        entry.secrets.shrink_to_fit();
        self.file.entries.insert(key, entry);
    }

    /// A name may be one quoted key, or several bare ones.
    fn read_settings(&mut self, position: usize, prefix: &str, table: &DeTable<'_>) {
        for (name, value) in table {
            let (line, name) = (self.line(name), format!("{prefix}{}", name.get_ref()));
            let given = syntax::to_json(value.get_ref());
            let is_reference = given.get("env").or(given.get("file")).is_some();
            if let Some(inner) = value.get_ref().as_table().filter(|_| !is_reference) {
                self.read_settings(position, &format!("{name}."), inner);
                continue;
            }
            self.begin(position, &name, line);
            let is_secret = is_reference || is_secret_setting(&name.to_lowercase(), &given);
            let form = if is_secret { Form::Secret { may_be_text: false } } else { Form::Setting };
            let value = self.read_value(&Shape::new(form), "", value, false);
            self.finish(position, line, value.map(|value| ("value", value)).into_iter().collect());
        }
    }

    fn read_object(&mut self, position: usize, name: &str, line: usize, value: &Node<'_>) {
        let (model, section) = (self.model, &self.model.sections[position]);
        self.begin(position, name, line);
        if let Some(form) = malformed_name(section.kind.naming, name.trim()) {
            let message = "this is not a valid name".to_owned();
            return self.fail(line, "", || (message, Some(format!("Write {form}."))));
        }
        let Some(table) = value.get_ref().as_table() else {
            return self.fail(line, "", || ("a table is expected".into(), None));
        };
        let children: Vec<_> = model.children(Some(position)).map(|(_, one)| one.name()).collect();
        let fields: Map<_, _> = self.read_fields(&section.shape, "", table, &children, false);
        self.finish(position, line, fields.into());
        for (child, section) in model.children(Some(position)) {
            if let Some((key, value)) = table.get_key_value(section.name()) {
                self.read_object(child, name, self.line(key), value);
            }
        }
    }
}

/// Returns the message of a syntax error, and the remedy if the mistake is a usual one.
fn explain(error: &toml::de::Error, text: &str) -> (String, Option<String>) {
    let (message, span) = (error.message(), error.span().unwrap_or_default());
    let (head, tail) = text.split_at_checked(span.start).unwrap_or_default();
    let line = [head.rsplit('\n').next(), tail.lines().next()].map(Option::unwrap_or_default);
    let has = |wanted: &[char]| line.iter().any(|part| part.contains(wanted));
    let remedy = if message.starts_with("duplicate key") {
        let name = shown(text.get(span).unwrap_or_default().trim_matches(['"', '\'']));
        let remedy = "Write each table and each field once, and merge what they contain.";
        return (format!("{name} is defined twice"), Some(remedy.to_owned()));
    } else if has(&['\u{a0}', '\u{202f}']) {
        Some("This line has a non-breaking space. Replace it with an ordinary one.")
    } else if message.contains("unquoted key") && has(&['@']) {
        Some("Put a name with @ or a dot in quotes, as in [users.\"name@example.com\"].")
    } else if has(&['\\']) {
        Some("Put a text with backslashes in single quotes, as in 'C:\\folder', or double them.")
    } else {
        None
    };
    (message.to_owned(), remedy.map(str::to_owned))
}

/// Returns the form that a name should have, unless it has it.
fn malformed_name(naming: Naming, name: &str) -> Option<&'static str> {
    let is_pair = name.rsplit_once('@').is_some_and(|(a, b)| !a.is_empty() && !b.is_empty());
    let is_text = !matches!(name, "" | "." | "..") && !name.contains(char::is_control);
    match naming {
        Naming::None => None,
        Naming::Account | Naming::Holder if !is_pair => {
            Some("the name as \"name@domain\", in quotes")
        }
        Naming::Login if !is_pair => Some("the name as \"user@host\", in quotes"),
        _ => (!is_text || name.len() > 512).then_some("a short name on one line"),
    }
}
