//! Converts a message into a document for the full-text index.

use std::collections::HashSet;

use super::tokeniser::{ATTACHMENT_PREFIX, HEADER_PREFIX, RunKind, bigrams, push_term, runs};
use crate::read::{fold::fold, text::SearchableText};

/// The maximum size of the body text that is indexed.
pub(super) const MAX_TEXT_BYTES: usize = 200_000;
/// The maximum indexed size of each header field and of the attachment names.
const MAX_FIELD_BYTES: usize = 32_000;
/// The maximum size of the header that is stored.
pub(super) const MAX_HEADER_BYTES: usize = 64 << 10;
/// The maximum indexed size of one word.
pub(super) const MAX_WORD_BYTES: usize = 512;

/// The terms of a message.
pub(super) struct Document {
    /// The Subject, From, To, Cc, Bcc, body and attachment name columns.
    pub columns: [String; 7],
    /// The folded header.
    pub header: String,
    /// The header, the body or the attachment names were not indexed completely.
    pub partial: bool,
}

impl Document {
    /// Builds the document, and adds the words of the body and the attachment names to
    /// `vocabulary`.
    pub(super) fn parse(message: &[u8], vocabulary: &mut HashSet<String>) -> Self {
        let SearchableText { mut header, fields, body, names } = SearchableText::parse(message);
        let partial = header.len() > MAX_HEADER_BYTES;
        header.truncate(header.floor_char_boundary(MAX_HEADER_BYTES));
        let mut document = Self { columns: Default::default(), header, partial };
        let [head @ .., body_column, names_column] = &mut document.columns;
        for (column, field) in head.iter_mut().zip(&fields) {
            append_terms(truncate(field, MAX_FIELD_BYTES), HEADER_PREFIX, column, |_| {});
        }
        for (column, text, max) in
            [(body_column, &body, MAX_TEXT_BYTES), (names_column, &names, MAX_FIELD_BYTES)]
        {
            let is_complete = append_terms(&fold(truncate(text, max)), "", column, |word| {
                if !vocabulary.contains(word) {
                    vocabulary.insert(word.to_owned());
                }
            });
            document.partial |= !is_complete || text.len() > max;
        }
        document
    }

    /// Appends the text of the attachments to the body column. Its words are not added to the
    /// vocabulary, because IMAP does not search them.
    pub(super) fn add_attachment_text(&mut self, text: &str) {
        let [.., body, _] = &mut self.columns;
        append_terms(&fold(truncate(text, MAX_TEXT_BYTES)), ATTACHMENT_PREFIX, body, |_| {});
    }

    /// Returns the size of the terms and the header in bytes.
    pub(super) fn size(&self) -> usize {
        self.columns.iter().map(String::len).sum::<usize>() + self.header.len()
    }
}

/// Appends the terms of a folded text, and returns whether no word was truncated.
fn append_terms(
    folded: &str,
    prefix: &str,
    terms: &mut String,
    mut on_word: impl FnMut(&str),
) -> bool {
    let mut is_complete = true;
    for run in runs(folded) {
        if run.kind == RunKind::Bigram {
            bigrams(run.text).for_each(|(_, pair)| terms.extend([prefix, pair, " "]));
            continue;
        }
        let word = truncate(run.text, MAX_WORD_BYTES);
        is_complete &= word.len() == run.text.len();
        on_word(word);
        terms.push_str(prefix);
        push_term(word, terms);
        terms.push(' ');
    }
    is_complete
}

fn truncate(text: &str, max: usize) -> &str {
    text.get(..text.floor_char_boundary(max)).unwrap_or_default()
}
