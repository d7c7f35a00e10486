//! Names with gaps that each message fills (RFC 7208 §7).

/// A text with gaps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Text(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Plain(String),
    Gap(Gap),
}

/// `%{d2r-}` and the like.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Gap {
    letter: char,
    /// Written in upper case: for a URL.
    escaped: bool,
    /// How many pieces stay, from the right.
    pieces: usize,
    reversed: bool,
    separators: String,
}

impl Text {
    /// Reads a text. `explains`: the letters that only explanations may have are right, too.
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

    /// Reads a name: it ends with a gap, or with a dot and a word that can be the last one in DNS.
    pub(super) fn domain(text: &str) -> Option<Self> {
        let parsed = Self::parse(text, false)?;
        // the last part is always plain, and empty behind a gap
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

    /// Whether it asks for the proven name of the client, which costs questions.
    pub(super) fn wants_name(&self) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Gap(Gap { letter: 'p', .. })))
    }

    /// Fills the gaps.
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
            // more than fit into a number are all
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
