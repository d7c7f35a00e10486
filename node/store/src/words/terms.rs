//! From folded text to the terms of the index, the same way for messages and questions.
//!
//! What a character is does not depend on its neighbours. So a piece of a word is in a text exactly if it is in one of the text's
//! words, which is what IMAP's search counts on.

use unicode_normalization::char::is_combining_mark;

/// Ends a word in a term; its spelling follows if that differs from its plain form.
pub(super) const END: char = '_';
/// Begins terms of subjects and people: whoever looks there does not wade through those of all bodies.
pub(super) const HEAD: &str = "#";

/// How a script sets words apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// By spaces.
    Word,
    /// Not at all: each character is a term together with the next one.
    Paired,
}

/// Characters of one kind in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run<'a> {
    pub kind: Kind,
    /// Where it begins in the text.
    pub at: usize,
    pub text: &'a str,
}

/// The runs of a folded text.
pub(super) fn runs(folded: &str) -> impl Iterator<Item = Run<'_>> {
    let mut from = 0;
    std::iter::from_fn(move || {
        let mut rest = folded.get(from..)?.char_indices();
        let (at, first) = rest.find_map(|(at, c)| Some((from + at, kind(c)?)))?;
        let end = rest.find(|(_, c)| kind(*c) != Some(first));
        from = end.map_or(folded.len(), |(end, _)| from + end);
        Some(Run { kind: first, at, text: folded.get(at..from)? })
    })
}

/// Each character of a run with the next one, the last one alone; and where they begin in it.
pub(super) fn pairs(run: &str) -> impl Iterator<Item = (usize, &str)> {
    let ends = run.char_indices().map(|(at, _)| at).skip(2).chain([run.len(); 2]);
    run.char_indices().zip(ends).filter_map(|((at, _), end)| Some((at, run.get(at..end)?)))
}

/// Appends the term of a word. Its beginning is found by people, who do not mind accents; all of it by IMAP, which does.
pub(super) fn push_term(word: &str, term: &mut String) {
    let start = term.len();
    push_plain(word, term);
    let differs = term.get(start..) != Some(word);
    term.push(END);
    if differs {
        term.push_str(word);
    }
}

/// Appends a word without its accents.
pub(super) fn push_plain(word: &str, plain: &mut String) {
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

/// `None`: it stands between words.
fn kind(c: char) -> Option<Kind> {
    if c.is_ascii() {
        return c.is_ascii_alphanumeric().then_some(Kind::Word);
    }
    let counts = c.is_alphanumeric() || is_combining_mark(c) || is_accent(c);
    counts.then(|| if is_paired(c) { Kind::Paired } else { Kind::Word })
}

/// What people leave out when they type. The vowel signs of Indian scripts are letters, not accents.
fn is_accent(c: char) -> bool {
    match c {
        // a soft hyphen, the Arabic stretch, joiners
        '\u{ad}' | '\u{640}' | '\u{200c}' | '\u{200d}' => true,
        // accents, points of Hebrew and Arabic, selectors of variants
        '\u{300}'..='\u{6ff}' | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}' => {
            is_combining_mark(c)
        }
        '\u{fe00}'..='\u{fe0f}' => true,
        _ => false,
    }
}

fn is_paired(c: char) -> bool {
    matches!(c,
        // Thai, Lao, Tibetan, Burmese, Korean (which folding takes apart); Khmer
        '\u{e00}'..='\u{11ff}' | '\u{1780}'..='\u{17ff}'
        // Chinese and Japanese
        | '\u{2e80}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}'
    ) && !matches!(c, '\u{10a0}'..='\u{10ff}') // Georgian has spaces
}
