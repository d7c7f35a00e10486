//! Fuzzes the full-text tokeniser and query parser.

use super::{Field, Words, document::Document};

/// Uses arbitrary bytes both as a message to index and as a query against it.
pub(crate) fn words(data: &[u8]) {
    let document = Document::of(data, &mut Default::default());
    assert!(document.columns.iter().all(|terms| !terms.contains(['"', '\n', '\0'])));
    let text = String::from_utf8_lossy(data);
    let words = Words { field: Field::Any, text: text.chars().take(40).collect() };
    if let Ok(expression) = words.expression() {
        let syntax = expression.split('"').step_by(2).flat_map(str::chars);
        assert!(syntax.into_iter().all(|c| "()*+ ANDOR".contains(c)), "{expression}");
    }
    let mut from = 0;
    for place in words.places(Field::Body, &text) {
        assert!(from <= place.start && text.get(place.clone()).is_some_and(|it| !it.is_empty()));
        from = place.end;
    }
}
