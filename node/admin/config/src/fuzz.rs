//! Fuzzing entry points. Each one panics if an invariant is violated.

use serde_json::json;

use crate::{Model, difference, secret_references, syntax, writer};

/// Reads arbitrary bytes as a file, and writes them as a name and a value.
///
/// Errors are bounded and name lines that exist, and what is written is read back unchanged.
pub fn file(model: &Model, data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let errors = model.check(&text);
    let lines = 1..=text.split('\n').count();
    assert!(errors.len() <= 101);
    assert!(errors.iter().filter_map(|error| error.line).all(|line| lines.contains(&line)));
    drop(secret_references(&text));
    assert!(difference("relay", Some(&text), Some(&text)).fields.is_empty());

    let fields = json!({ "text": text, "list": [text], "rules": [{ "text": text }] });
    let mut written = String::new();
    writer::push_table(&mut written, &writer::key(&text), &fields);
    assert!(!written.contains(|c: char| c.is_control() && !matches!(c, '\n' | '\t')));
    let read = syntax::parse(&syntax::with_plain_line_ends(&written));
    assert_eq!(read, Some(json!({ text: fields })));
}
