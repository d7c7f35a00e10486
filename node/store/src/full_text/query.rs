//! Parses full-text queries. User input never becomes FTS5 syntax: only terms reach the index, and
//! they contain no quotes.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::tokeniser::{
    ATTACHMENT_PREFIX, HEADER_PREFIX, RunKind, WORD_END, bigrams, push_term, push_unaccented, runs,
};
use crate::{
    Refusal, TextField,
    read::fold::{fold, fold_into},
};

/// A shorter word matches as a prefix only in subjects and addresses, because nearly every body
/// would match.
const MIN_BODY_PREFIX_CHARS: usize = 3;
/// The length of the prefix of a text in which matches are highlighted.
const MAX_HIGHLIGHT_BYTES: usize = 1 << 20;

/// The part of a message in which a query searches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SearchField {
    /// All of the other fields.
    Any,
    Subject,
    /// The display names and addresses in From.
    From,
    /// The display names and addresses in To.
    To,
    /// The display names and addresses in Cc.
    Cc,
    /// The display names and addresses in Bcc.
    Bcc,
    /// The text of all parts, and the text that has been extracted from attachments.
    Body,
    /// The file names of attachments.
    FileName,
}

impl From<TextField> for SearchField {
    fn from(field: TextField) -> Self {
        match field {
            TextField::Text => Self::Any,
            TextField::Subject => Self::Subject,
            TextField::From => Self::From,
            TextField::To => Self::To,
            TextField::Cc => Self::Cc,
            TextField::Bcc => Self::Bcc,
            TextField::Body => Self::Body,
            TextField::FileName => Self::FileName,
        }
    }
}

/// A full-text query. Every word must match as a word prefix, and a quoted phrase must match whole
/// words in sequence. Case and accents are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FullTextQuery {
    pub field: SearchField,
    /// The query as the user typed it. A blank query matches every message, and one with only
    /// punctuation matches none.
    pub text: String,
}

/// A sequence of consecutive terms.
#[derive(Debug, PartialEq, Eq)]
struct Phrase {
    /// The terms, each with whether it matches as a prefix.
    terms: Vec<(String, bool)>,
    /// The phrase ends with a prefix shorter than [`MIN_BODY_PREFIX_CHARS`].
    short: bool,
}

impl FullTextQuery {
    /// The maximum length of a query.
    pub const MAX_BYTES: usize = 1024;
    /// The maximum number of words in a query.
    pub const MAX_WORDS: usize = 64;
    /// The maximum number of full-text conditions in one email query.
    pub const MAX_CONDITIONS: usize = 32;

    /// Returns the ascending, disjoint byte ranges at which the query's words occur in a text.
    /// `field` says which part of the message the text is, such as [`SearchField::Subject`] or
    /// [`SearchField::Body`]. A query for a different field has no matches.
    pub fn match_ranges(&self, field: SearchField, text: &str) -> Vec<Range<usize>> {
        if ![SearchField::Any, field].contains(&self.field) {
            return Vec::new();
        }
        let (found, mut ranges) = (terms_with_ranges(text), Vec::new());
        for phrase in self.phrases().unwrap_or_default() {
            let wanted = phrase.terms(!matches!(field, SearchField::Body | SearchField::FileName));
            for row in found.windows(wanted.len()) {
                let fit = row.iter().zip(&wanted).all(|((term, _), (wanted, is_prefix))| {
                    term == wanted || *is_prefix && term.starts_with(wanted)
                });
                if let (true, Some((_, first)), Some((term, last))) = (fit, row.first(), row.last())
                {
                    // If the query matched only the first character of a bigram, the range ends
                    // after that character.
                    let alone = !term.contains(WORD_END)
                        && wanted.last().is_some_and(|(wanted, _)| wanted != term);
                    let width = text.get(last.start..).and_then(|rest| rest.chars().next());
                    let end = width.filter(|_| alone).map(|c| last.start + c.len_utf8());
                    ranges.push(first.start..end.unwrap_or(last.end));
                }
            }
        }
        ranges.sort_unstable_by_key(|range| range.start);
        ranges.dedup_by(|next, range| {
            let touches = next.start <= range.end;
            if touches {
                range.end = range.end.max(next.end);
            }
            touches
        });
        ranges
    }

    /// Returns the FTS5 expression, which is empty if the query has no words.
    pub(super) fn expression(&self) -> Result<String, Refusal> {
        let each = self.phrases()?.into_iter().map(|phrase| {
            let [header, text, attachment] =
                [HEADER_PREFIX, "", ATTACHMENT_PREFIX].map(|prefix| phrase.to_expression(prefix));
            match self.field {
                SearchField::Any => format!("({header} OR {text} OR {attachment})"),
                SearchField::Subject => format!("subject : {header}"),
                SearchField::From => format!("sender : {header}"),
                SearchField::To => format!("recipient : {header}"),
                SearchField::Cc => format!("cc : {header}"),
                SearchField::Bcc => format!("bcc : {header}"),
                SearchField::Body => format!("body : ({text} OR {attachment})"),
                SearchField::FileName => format!("names : {text}"),
            }
        });
        Ok(each.collect::<Vec<_>>().join(" AND "))
    }

    /// Like [`Self::expression`], for the text of attachments alone.
    pub(super) fn attachment_expression(&self) -> Result<String, Refusal> {
        let each = self.phrases()?.into_iter().map(|it| it.to_expression(ATTACHMENT_PREFIX));
        Ok(each.map(|phrase| format!("body : {phrase}")).collect::<Vec<_>>().join(" AND "))
    }

    fn phrases(&self) -> Result<Vec<Phrase>, Refusal> {
        let too_long = || Refusal::Limit("words in a search".into());
        if self.text.len() > Self::MAX_BYTES {
            return Err(too_long());
        }
        let (folded, mut phrases) = (fold(&self.text), Vec::new());
        if runs(&folded).count() > Self::MAX_WORDS {
            return Err(too_long());
        }
        let mut rest = folded.trim_start();
        while !rest.is_empty() {
            let (fragment, whole, tail) = split_first_phrase(rest);
            phrases.extend(Phrase::parse(fragment, whole).filter(|new| !phrases.contains(new)));
            rest = tail.trim_start();
        }
        Ok(phrases)
    }
}

/// Splits off the first quoted phrase or space-delimited word. Returns it, whether its last word
/// must match whole, and the rest. An unclosed quote is treated as still being typed.
fn split_first_phrase(text: &str) -> (&str, bool, &str) {
    let is_quote = |c: char| matches!(c, '"' | '«' | '»');
    let cut = |text, end: usize| {
        let (fragment, rest) = str::split_at(text, end);
        (fragment, true, rest.strip_prefix(|_: char| true).unwrap_or_default())
    };
    let is_escaped = |text: &str, at: usize| {
        text.bytes().take(at).rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
    };
    if let Some(inner) = text.strip_prefix(is_quote) {
        let end = inner.match_indices(is_quote).find(|(at, _)| !is_escaped(inner, *at));
        return end.map_or((inner, false, ""), |(end, _)| cut(inner, end));
    }
    // A single quote counts only in pairs, because it may be an apostrophe.
    if let Some(inner) = text.strip_prefix('\'')
        && let Some(end) = inner.find("' ").or(inner.strip_suffix('\'').map(str::len))
    {
        return cut(inner, end);
    }
    let (fragment, rest) = text.split_once(' ').unwrap_or((text, ""));
    (fragment, false, rest)
}

impl Phrase {
    fn parse(folded: &str, whole: bool) -> Option<Self> {
        // A run of accents without a base letter counts as a term only between words. `kept` is the
        // number of terms without any such runs at the end.
        let (mut terms, mut last, mut kept) = (Vec::new(), None, 0);
        for run in runs(folded) {
            if run.kind == RunKind::Bigram {
                terms.extend(bigrams(run.text).map(|(_, pair)| (pair.to_owned(), false)));
            } else {
                let mut plain = String::new();
                push_unaccented(run.text, &mut plain);
                if plain.is_empty() {
                    terms.extend(last.map(|_| (WORD_END.to_string(), true)));
                    continue;
                }
                plain.push(WORD_END);
                terms.push((plain, true));
            }
            (last, kept) = (Some(run), terms.len());
        }
        terms.truncate(kept);
        let (last, mut short) = (last?, false);
        let (term, is_prefix) = terms.last_mut()?;
        match last.kind {
            RunKind::Word if whole => {}
            RunKind::Word => {
                term.pop();
                short = term.chars().count() < MIN_BODY_PREFIX_CHARS;
            }
            // A single character is searched as a prefix, because in the message it may start a
            // bigram. After a longer run, the term for the last character alone is dropped, because
            // the run may continue in the message.
            RunKind::Bigram if term == last.text => *is_prefix = true,
            RunKind::Bigram => drop(terms.pop()),
        }
        Some(Self { terms, short })
    }

    /// Returns the terms as they are searched in subjects and addresses (`is_header`) or in the
    /// other fields.
    fn terms(&self, is_header: bool) -> Vec<(String, bool)> {
        let mut terms = self.terms.clone();
        if let Some((last, _)) = terms.last_mut().filter(|_| self.short && !is_header) {
            last.push(WORD_END);
        }
        terms
    }

    fn to_expression(&self, prefix: &str) -> String {
        let each = self.terms(prefix == HEADER_PREFIX).into_iter();
        let each = each.map(|(term, is_prefix)| {
            format!("\"{prefix}{term}\"{}", if is_prefix { " *" } else { "" })
        });
        each.collect::<Vec<_>>().join(" + ")
    }
}

/// Returns the terms of an unfolded text with their byte ranges.
fn terms_with_ranges(text: &str) -> Vec<(String, Range<usize>)> {
    // `from` maps each folded byte to the range of its source character.
    let (mut folded, mut from) = (Vec::new(), Vec::new());
    for (at, c) in text.char_indices().take_while(|(at, _)| *at < MAX_HIGHLIGHT_BYTES) {
        fold_into(c.encode_utf8(&mut [0; 4]), &mut folded);
        from.resize(folded.len(), (at, at + c.len_utf8()));
    }
    let range =
        |at: usize, fragment: &str| Some(from.get(at)?.0..from.get(at + fragment.len() - 1)?.1);
    let (folded, mut found) = (String::from_utf8(folded).unwrap_or_default(), Vec::new());
    for run in runs(&folded) {
        if run.kind == RunKind::Bigram {
            let each = bigrams(run.text);
            found.extend(
                each.filter_map(|(at, pair)| Some((pair.to_owned(), range(run.at + at, pair)?))),
            );
        } else {
            let mut term = String::new();
            push_term(run.text, &mut term);
            found.extend(range(run.at, run.text).map(|range| (term, range)));
        }
    }
    found
}
