//! Fuzzes the full-text tokeniser and query parser.

use super::{FullTextQuery, SearchField, document::Document};

/// Uses arbitrary bytes both as a message to index and as a query against it.
pub(crate) fn index_and_query(data: &[u8]) {
    let document = Document::parse(data, &mut Default::default());
    assert!(document.columns.iter().all(|terms| !terms.contains(['"', '\n', '\0'])));
    let text = String::from_utf8_lossy(data);
    let query = FullTextQuery { field: SearchField::Any, text: text.chars().take(40).collect() };
    if let Ok(expression) = query.expression() {
        let syntax = expression.split('"').step_by(2).flat_map(str::chars);
        assert!(syntax.into_iter().all(|c| "()*+ ANDOR".contains(c)), "{expression}");
    }
    let mut from = 0;
    for range in query.match_ranges(SearchField::Body, &text) {
        assert!(from <= range.start && text.get(range.clone()).is_some_and(|it| !it.is_empty()));
        from = range.end;
    }
}
