//! Converts folded text into index terms, in the same way for messages and queries.
//!
//! The class of a character does not depend on its neighbours. A fragment of a word therefore
//! occurs in a text exactly if it occurs in one of the text's words, and IMAP search relies on
//! this.

use unicode_normalization::char::is_combining_mark;

/// Ends the unaccented word in a term. The exact spelling follows if it differs.
pub(super) const WORD_END: char = '_';
/// The prefix of terms from subjects and addresses, so that searches in these fields need not scan
/// the terms of all bodies.
pub(super) const HEADER_PREFIX: &str = "#";
/// The prefix of terms from the content of attachments, which keeps them out of IMAP searches.
pub(super) const ATTACHMENT_PREFIX: &str = "##";

/// The way in which a script is split into terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunKind {
    /// The script separates words with spaces.
    Word,
    /// The script has no word separators, so each character forms a term with the next one.
    Bigram,
}

/// A sequence of characters of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TextRun<'a> {
    pub kind: RunKind,
    /// The byte offset of the run in the text.
    pub at: usize,
    pub text: &'a str,
}

/// Splits a folded text into runs.
pub(super) fn runs(folded: &str) -> impl Iterator<Item = TextRun<'_>> {
    let mut from = 0;
    std::iter::from_fn(move || {
        let mut rest = folded.get(from..)?.char_indices();
        let (at, first) = rest.find_map(|(at, c)| Some((from + at, kind(c)?)))?;
        let end = rest.find(|(_, c)| kind(*c) != Some(first));
        from = end.map_or(folded.len(), |(end, _)| from + end);
        Some(TextRun { kind: first, at, text: folded.get(at..from)? })
    })
}

/// Returns the bigrams of a run, followed by its last character alone, each with its byte offset.
pub(super) fn bigrams(run: &str) -> impl Iterator<Item = (usize, &str)> {
    let ends = run.char_indices().map(|(at, _)| at).skip(2).chain([run.len(); 2]);
    run.char_indices().zip(ends).filter_map(|((at, _), end)| Some((at, run.get(at..end)?)))
}

/// Appends the term for a word. Accent-insensitive queries match its prefix, and IMAP search, which
/// is accent-sensitive, matches the whole term.
pub(super) fn push_term(word: &str, term: &mut String) {
    let start = term.len();
    push_unaccented(word, term);
    let differs = term.get(start..) != Some(word);
    term.push(WORD_END);
    if differs {
        term.push_str(word);
    }
}

/// Appends a word without its accents.
pub(super) fn push_unaccented(word: &str, plain: &mut String) {
    if word.is_ascii() {
        return plain.push_str(word);
    }
    for c in word.chars().filter(|c| !is_accent(*c)) {
        match c {
            'æ' => plain.push_str("ae"),
            'œ' => plain.push_str("oe"),
            'ø' => plain.push('o'),
            'ł' => plain.push('l'),
            'đ' | 'ð' => plain.push('d'),
            'ħ' => plain.push('h'),
            other => plain.push(other),
        }
    }
}

/// Returns the kind of a character, or `None` for a separator.
#[inline]
fn kind(c: char) -> Option<RunKind> {
    if c.is_ascii() {
        c.is_ascii_alphanumeric().then_some(RunKind::Word)
    } else {
        non_ascii_kind(c)
    }
}

/// This function is separate, so that the test for ASCII is inlined into the loops of [`runs`].
#[inline(never)]
fn non_ascii_kind(c: char) -> Option<RunKind> {
    let is_word_char = c.is_alphanumeric() || is_combining_mark(c) || is_accent(c);
    is_word_char.then(|| if uses_bigrams(c) { RunKind::Bigram } else { RunKind::Word })
}

/// Returns whether a character is a mark that users omit when typing. The vowel signs of Indic
/// scripts are letters, not accents.
fn is_accent(c: char) -> bool {
    match c {
        // The Arabic tatweel.
        '\u{640}' => true,
        // Combining accents, Hebrew and Arabic points, and variation selectors.
        '\u{300}'..='\u{6ff}' | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}' => {
            is_combining_mark(c)
        }
        '\u{fe00}'..='\u{fe0f}' => true,
        _ => false,
    }
}

fn uses_bigrams(c: char) -> bool {
    matches!(c,
        // Thai, Lao, Tibetan, Burmese, Korean (which folding decomposes into jamo) and Khmer.
        '\u{e00}'..='\u{11ff}' | '\u{1780}'..='\u{17ff}'
        // Chinese and Japanese.
        | '\u{2e80}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}'
    ) && !matches!(c, '\u{10a0}'..='\u{10ff}') // Georgian uses spaces.
}
