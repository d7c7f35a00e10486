//! Converts a message into a document for the full-text index.

use std::collections::HashSet;

use super::terms::{HEAD, Kind, pairs, push_term, runs};
use crate::read::{fold::fold, text::Searchable};

/// The maximum size of the body text that is indexed.
pub(super) const MAX_TEXT: usize = 200_000;
/// The maximum indexed size of each header field and of the attachment names.
const MAX_FIELD: usize = 32_000;
/// The maximum indexed size of one word.
pub(super) const MAX_WORD: usize = 512;

/// The terms of a message.
#[derive(Default)]
pub(super) struct Document {
    /// The Subject, From, To, Cc, Bcc, body and attachment name columns.
    pub columns: [String; 7],
    /// The body or the attachment names contain words that were not indexed.
    pub partial: bool,
}

impl Document {
    /// Builds the document, and adds the words of the body and the attachment names to
    /// `vocabulary`.
    pub(super) fn of(message: &[u8], vocabulary: &mut HashSet<String>) -> Self {
        let Searchable { fields, body, names } = Searchable::of(message);
        let mut document = Self::default();
        let [head @ .., of_body, of_names] = &mut document.columns;
        for (column, field) in head.iter_mut().zip(&fields) {
            write(cut(field, MAX_FIELD), HEAD, column, |_| {});
        }
        for (column, text, most) in [(of_body, &body, MAX_TEXT), (of_names, &names, MAX_FIELD)] {
            let whole = write(&fold(cut(text, most)), "", column, |word| {
                if !vocabulary.contains(word) {
                    vocabulary.insert(word.to_owned());
                }
            });
            document.partial |= !whole || text.len() > most;
        }
        document
    }

    /// Returns the size of the terms in bytes.
    pub(super) fn size(&self) -> usize {
        self.columns.iter().map(String::len).sum()
    }
}

/// Appends the terms of a folded text, and returns whether no word was truncated.
fn write(folded: &str, mark: &str, terms: &mut String, mut seen: impl FnMut(&str)) -> bool {
    let mut whole = true;
    for run in runs(folded) {
        if run.kind == Kind::Paired {
            pairs(run.text).for_each(|(_, pair)| terms.extend([mark, pair, " "]));
            continue;
        }
        let word = cut(run.text, MAX_WORD);
        whole &= word.len() == run.text.len();
        seen(word);
        terms.push_str(mark);
        push_term(word, terms);
        terms.push(' ');
    }
    whole
}

fn cut(text: &str, most: usize) -> &str {
    text.get(..text.floor_char_boundary(most)).unwrap_or_default()
}
