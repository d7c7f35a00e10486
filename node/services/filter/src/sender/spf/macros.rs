//! SPF macro expansion (RFC 7208 §7).

/// A string that may contain macros.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Text(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Plain(String),
    Gap(Gap),
}

/// A macro such as `%{d2r-}`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Gap {
    letter: char,
    /// The letter is in upper case, so the expansion is URL-escaped.
    escaped: bool,
    /// The number of right-hand parts to keep.
    pieces: usize,
    reversed: bool,
    separators: String,
}

impl Text {
    /// Parses a macro-string. If `is_explanation` is true, the letters that only explanations may
    /// use are also accepted.
    pub(super) fn parse(text: &str, explains: bool) -> Option<Self> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some(at) = rest.find('%') {
            let (plain, after) = rest.split_at_checked(at)?;
            parts.push(Part::Plain(plain.to_owned()));
            let (kind, after) = after.split_at_checked(2)?;
            rest = after;
            let plain = match kind {
                "%%" => "%",
                "%_" => " ",
                "%-" => "%20",
                "%{" => {
                    let (gap, after) = after.split_once('}')?;
                    parts.push(Part::Gap(Gap::parse(gap, explains)?));
                    rest = after;
                    continue;
                }
                _ => return None,
            };
            parts.push(Part::Plain(plain.to_owned()));
        }
        parts.push(Part::Plain(rest.to_owned()));
        Some(Self(parts))
    }

    /// Parses a domain-spec, which ends with a macro, or with a dot and a valid top-level label.
    pub(super) fn domain(text: &str) -> Option<Self> {
        let parsed = Self::parse(text, false)?;
        // The last segment is always a literal, and is empty after a macro.
        let end = match parsed.0.as_slice() {
            [.., _, Part::Plain(end)] if end.is_empty() => return Some(parsed),
            [.., Part::Plain(end)] => end.as_str(),
            _ => return None,
        };
        let (_, last) = end.strip_suffix('.').unwrap_or(end).rsplit_once('.')?;
        let is_word = last.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
            && !last.starts_with('-')
            && !last.ends_with('-')
            && !last.chars().all(|c| c.is_ascii_digit());
        is_word.then_some(parsed)
    }

    /// Returns whether the string uses the `p` macro, which costs DNS lookups.
    pub(super) fn wants_name(&self) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Gap(Gap { letter: 'p', .. })))
    }

    /// Expands the macros. `value` returns the value for a macro letter.
    pub(super) fn filled(&self, value: impl Fn(char) -> String) -> String {
        let parts = self.0.iter().map(|part| match part {
            Part::Plain(text) => text.clone(),
            Part::Gap(gap) => gap.cut(&value(gap.letter)),
        });
        parts.collect()
    }
}

impl Gap {
    fn parse(text: &str, explains: bool) -> Option<Self> {
        let written = text.chars().next()?;
        let letter = written.to_ascii_lowercase();
        let letters = if explains { "slodiphvcrt" } else { "slodiphv" };
        let rest = text.get(1..).filter(|_| letters.contains(letter))?;
        let end = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let (digits, rest) = rest.split_at_checked(end)?;
        let pieces = match digits {
            "" => usize::MAX,
            // A number that overflows keeps all parts.
            digits => digits.parse().unwrap_or(usize::MAX),
        };
        let (reversed, separators) = match rest.strip_prefix(['r', 'R']) {
            Some(rest) => (true, rest),
            None => (false, rest),
        };
        let is_right = pieces > 0 && separators.chars().all(|c| ".-+,/_=".contains(c));
        let separators = if separators.is_empty() { "." } else { separators }.to_owned();
        let escaped = written.is_ascii_uppercase();
        is_right.then_some(Self { letter, escaped, pieces, reversed, separators })
    }

    fn cut(&self, value: &str) -> String {
        let mut pieces: Vec<&str> = value.split(|c| self.separators.contains(c)).collect();
        if self.reversed {
            pieces.reverse();
        }
        let kept = pieces.split_off(pieces.len().saturating_sub(self.pieces)).join(".");
        if !self.escaped {
            return kept;
        }
        let mut out = String::new();
        for byte in kept.bytes() {
            match byte {
                b'-' | b'.' | b'_' | b'~' => out.push(char::from(byte)),
                _ if byte.is_ascii_alphanumeric() => out.push(char::from(byte)),
                _ => out.push_str(&format!("%{byte:02X}")),
            }
        }
        out
    }
}
