//! Wildmat patterns (RFC 3977 §4), with the character sets and escapes that XPAT clients use.

/// A list of patterns, of which the last one that matches decides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wildmat(Vec<(bool, Pattern)>);

impl Wildmat {
    pub fn parse(text: &str) -> Option<Self> {
        let parse = |item: &str| match item.strip_prefix('!') {
            Some(negated) => Some((false, Pattern::parse(negated)?)),
            None => Some((true, Pattern::parse(item)?)),
        };
        text.split(',').map(parse).collect::<Option<_>>().map(Self)
    }

    pub fn matches(&self, text: &str) -> bool {
        self.0.iter().rfind(|(_, pattern)| pattern.matches(text)).is_some_and(|item| item.0)
    }
}

/// A single pattern, in which a comma has no special meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern(Vec<Token>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    /// Any number of characters.
    Star,
    /// One character that is in one of the ranges or, if `negated`, in none of them.
    Set { negated: bool, ranges: Vec<(char, char)> },
}

impl Pattern {
    /// Returns `None` for an empty pattern, an unterminated set or a final backslash.
    pub fn parse(text: &str) -> Option<Self> {
        let (mut tokens, mut chars) = (Vec::new(), text.chars());
        let literal = |c| Token::Set { negated: false, ranges: vec![(c, c)] };
        while let Some(c) = chars.next() {
            tokens.push(match c {
                '*' => Token::Star,
                '?' => Token::Set { negated: true, ranges: Vec::new() },
                '[' => parse_set(&mut chars)?,
                '\\' => literal(chars.next()?),
                c => literal(c),
            });
        }
        (!tokens.is_empty()).then_some(Self(tokens))
    }

    /// Matches the whole text. A mismatch resumes only at the most recent star, so the time is
    /// bounded by the product of the two lengths.
    pub fn matches(&self, text: &str) -> bool {
        let (mut tokens, mut chars) = (self.0.iter(), text.chars());
        let mut last_star = None;
        loop {
            let is_match = match tokens.next() {
                Some(Token::Star) => {
                    last_star = Some((tokens.clone(), chars.clone()));
                    true
                }
                Some(Token::Set { negated, ranges }) => chars.next().is_some_and(|c| {
                    ranges.iter().any(|(low, high)| (*low..=*high).contains(&c)) != *negated
                }),
                None if chars.as_str().is_empty() => return true,
                None => false,
            };
            if !is_match {
                let Some((after_star, rest)) = &mut last_star else { return false };
                if rest.next().is_none() {
                    return false;
                }
                (tokens, chars) = (after_star.clone(), rest.clone());
            }
        }
    }
}

/// Parses a set after its `[`. A `]` in the first position is a member.
fn parse_set(chars: &mut std::str::Chars<'_>) -> Option<Token> {
    let negated = chars.as_str().starts_with('^') && chars.next().is_some();
    let mut ranges = Vec::new();
    loop {
        let low = chars.next()?;
        if low == ']' && !ranges.is_empty() {
            return Some(Token::Set { negated, ranges });
        }
        let is_range = chars.as_str().strip_prefix('-').is_some_and(|rest| !rest.starts_with(']'));
        ranges.push((low, if is_range { chars.nth(1)? } else { low }));
    }
}
