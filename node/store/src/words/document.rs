//! A message as the index takes it.

use std::collections::HashSet;

use super::terms::{HEAD, Kind, pairs, push_term, runs};
use crate::read::{fold::fold, text::Searchable};

/// Bytes of a message's text that are indexed.
pub(super) const MAX_TEXT: usize = 200_000;
/// The same for each field, and for the names of attachments.
const MAX_FIELD: usize = 32_000;
/// The same for one word.
pub(super) const MAX_WORD: usize = 512;

/// The terms of a message.
#[derive(Default)]
pub(super) struct Document {
    /// Subject, from, to, cc, bcc, body, names of attachments.
    pub columns: [String; 7],
    /// Body and names have words that are not here.
    pub partial: bool,
}

impl Document {
    /// Adds the words of body and names to `vocabulary`.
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

    /// Bytes of its terms.
    pub(super) fn size(&self) -> usize {
        self.columns.iter().map(String::len).sum()
    }
}

/// Appends the terms of a folded text; whether no word was cut.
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
