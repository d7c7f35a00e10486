//! SPF macro expansion (RFC 7208 §7).

use posthouse_net::percent;

/// A string that may contain macros.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MacroString(Vec<Segment>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Literal(String),
    Macro(Macro),
}

/// A macro such as `%{d2r-}`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Macro {
    letter: char,
    /// The letter is in upper case, so the expansion is URL-escaped.
    escaped: bool,
    /// The number of right-hand parts to keep.
    max_parts: usize,
    reversed: bool,
    delimiters: String,
}

impl MacroString {
    /// Parses a macro-string. If `is_explanation` is true, the letters that only explanations may
    /// use are also accepted.
    pub(super) fn parse(text: &str, is_explanation: bool) -> Option<Self> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some(at) = rest.find('%') {
            let (plain, after) = rest.split_at_checked(at)?;
            parts.push(Segment::Literal(plain.to_owned()));
            let (kind, after) = after.split_at_checked(2)?;
            rest = after;
            let plain = match kind {
                "%%" => "%",
                "%_" => " ",
                "%-" => "%20",
                "%{" => {
                    let (item, after) = after.split_once('}')?;
                    parts.push(Segment::Macro(Macro::parse(item, is_explanation)?));
                    rest = after;
                    continue;
                }
                _ => return None,
            };
            parts.push(Segment::Literal(plain.to_owned()));
        }
        parts.push(Segment::Literal(rest.to_owned()));
        Some(Self(parts))
    }

    /// Parses a domain-spec, which ends with a macro, or with a dot and a valid top-level label.
    pub(super) fn parse_domain_spec(text: &str) -> Option<Self> {
        let parsed = Self::parse(text, false)?;
        // The last segment is always a literal, and is empty after a macro.
        let end = match parsed.0.as_slice() {
            [.., _, Segment::Literal(end)] if end.is_empty() => return Some(parsed),
            [.., Segment::Literal(end)] => end.as_str(),
            _ => return None,
        };
        let (_, last) = end.strip_suffix('.').unwrap_or(end).rsplit_once('.')?;
        let is_toplabel = last.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
            && !last.starts_with('-')
            && !last.ends_with('-')
            && !last.chars().all(|c| c.is_ascii_digit());
        is_toplabel.then_some(parsed)
    }

    /// Returns whether the string uses the `p` macro, which costs DNS lookups.
    pub(super) fn needs_validated_name(&self) -> bool {
        self.0.iter().any(|part| matches!(part, Segment::Macro(Macro { letter: 'p', .. })))
    }

    /// Expands the macros. `value` returns the value for a macro letter.
    pub(super) fn expand(&self, value: impl Fn(char) -> String) -> String {
        let parts = self.0.iter().map(|part| match part {
            Segment::Literal(text) => text.clone(),
            Segment::Macro(item) => item.transform(&value(item.letter)),
        });
        parts.collect()
    }
}

impl Macro {
    fn parse(text: &str, is_explanation: bool) -> Option<Self> {
        let written = text.chars().next()?;
        let letter = written.to_ascii_lowercase();
        let letters = if is_explanation { "slodiphvcrt" } else { "slodiphv" };
        let rest = text.get(1..).filter(|_| letters.contains(letter))?;
        let end = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let (digits, rest) = rest.split_at_checked(end)?;
        let max_parts = match digits {
            "" => usize::MAX,
            // A number that overflows keeps all parts.
            digits => digits.parse().unwrap_or(usize::MAX),
        };
        let (reversed, delimiters) = match rest.strip_prefix(['r', 'R']) {
            Some(rest) => (true, rest),
            None => (false, rest),
        };
        let is_valid = max_parts > 0 && delimiters.chars().all(|c| ".-+,/_=".contains(c));
        let delimiters = if delimiters.is_empty() { "." } else { delimiters }.to_owned();
        let escaped = written.is_ascii_uppercase();
        is_valid.then_some(Self { letter, escaped, max_parts, reversed, delimiters })
    }

    fn transform(&self, value: &str) -> String {
        let mut parts: Vec<&str> = value.split(|c| self.delimiters.contains(c)).collect();
        if self.reversed {
            parts.reverse();
        }
        let kept = parts.split_off(parts.len().saturating_sub(self.max_parts)).join(".");
        if self.escaped { percent::encode(&kept) } else { kept }
    }
}
