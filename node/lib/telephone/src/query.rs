//! A search for a number.

use phonelib::{PhoneFormat, PhoneNumber};

use crate::{
    CountryCode,
    key::{EXTENSION_MARK, dialled, number_key},
};

/// Fewer digits without a prefix are an internal extension or a fragment, not a whole number.
const MIN_UNPREFIXED_DIGITS: usize = 7;
/// A longer search text is not a number.
const MAX_TEXT_BYTES: usize = 64;

/// Where the search text must occur in a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    Whole,
    Start,
    End,
    Anywhere,
}

/// A number or a part of one, prepared once for comparison with many [keys](number_key).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NumberQuery {
    /// The digits as they were typed.
    typed: String,
    /// The other forms of the number. Each has its own prefix, so it must begin a key.
    spellings: Vec<String>,
}

impl NumberQuery {
    /// Returns `None` unless the text consists of digits and the punctuation of numbers. `home` is
    /// the country of numbers in national form.
    pub fn parse(text: &str, home: Option<CountryCode>) -> Option<Self> {
        if !Self::is_number(text) {
            return None;
        }
        let (typed, key) = (dialled(text), number_key(text));
        let readings = readings(&key, home);
        let mut spellings = match readings.is_empty() {
            true => partial_spellings(&key, home),
            false => readings.iter().flat_map(|number| full_spellings(number, home)).collect(),
        };
        // Some telephones omit the `+` of a caller.
        spellings.push(if has_prefix(&key) { key } else { format!("+{key}") });
        spellings.retain(|spelling| *spelling != typed);
        spellings.sort_unstable();
        spellings.dedup();
        Some(Self { typed, spellings })
    }

    /// Returns whether [`Self::parse`] accepts the text.
    pub fn is_number(text: &str) -> bool {
        text.len() <= MAX_TEXT_BYTES
            && text.chars().all(|c| c.is_ascii_digit() || is_punctuation(c))
            && text.contains(|c: char| c.is_ascii_digit())
    }

    /// Returns whether a number matches, given its [`number_key`].
    pub fn matches_key(&self, key: &str, position: Position) -> bool {
        // A caller's number lacks the extension that a card may add to it.
        let number = key.split(EXTENSION_MARK).next().unwrap_or_default();
        let is_spelled = || self.spellings.iter().any(|one| one == number);
        let is_begun = || self.spellings.iter().any(|one| number.starts_with(one));
        match position {
            Position::Whole => number == self.typed || is_spelled(),
            Position::Start => number.starts_with(&self.typed) || is_begun(),
            Position::End => {
                number.ends_with(&self.typed) || key.ends_with(&self.typed) || is_spelled()
            }
            Position::Anywhere => key.contains(&self.typed) || is_begun(),
        }
    }

    /// Returns whether a number matches, given as it is written.
    pub fn matches(&self, number: &str, position: Position) -> bool {
        self.matches_key(&number_key(number), position)
    }

    /// Returns a text that the key of every matching number contains, for a substring index. It is
    /// the end that all forms have in common.
    pub fn index_text(&self) -> &str {
        let common = |spelling: &String| {
            let pairs = self.typed.bytes().rev().zip(spelling.bytes().rev());
            pairs.take_while(|(a, b)| a == b).count()
        };
        let length = self.spellings.iter().map(common).min().unwrap_or(self.typed.len());
        self.typed.get(self.typed.len() - length..).unwrap_or_default()
    }
}

/// Includes dashes, and the direction marks that come along when a number is copied on a phone.
fn is_punctuation(c: char) -> bool {
    c.is_whitespace()
        || matches!(c, '+' | '(' | ')' | '-' | '.' | '/' | '\u{2212}')
        || matches!(c, '\u{200e}'..='\u{2015}' | '\u{202a}'..='\u{202e}')
}

fn has_prefix(key: &str) -> bool {
    key.starts_with(['+', '0'])
}

/// Returns the valid numbers that a key can stand for.
fn readings(key: &str, home: Option<CountryCode>) -> Vec<PhoneNumber> {
    if key.starts_with('+') {
        return PhoneNumber::parse(key).into_iter().collect();
    }
    if !has_prefix(key) && key.len() < MIN_UNPREFIXED_DIGITS {
        return Vec::new();
    }
    let region = home.and_then(CountryCode::region);
    let national = region.and_then(|region| PhoneNumber::parse_with_country(key, region));
    let international = (!has_prefix(key)).then(|| PhoneNumber::parse(&format!("+{key}")));
    national.into_iter().chain(international.flatten()).collect()
}

fn full_spellings(number: &PhoneNumber, home: Option<CountryCode>) -> Vec<String> {
    let (country, digits) = (CountryCode::of(number.country()), number.e164());
    let without_plus = digits.trim_start_matches('+');
    let mut spellings = vec![digits.to_owned(), without_plus.to_owned()];
    // If no country is known, a stored national number can belong to any.
    if home.is_none_or(|home| home == country) {
        spellings.push(dialled(&number.format(PhoneFormat::National)));
        let significant = digits.strip_prefix(&country.to_string());
        let significant = significant.filter(|digits| digits.len() >= MIN_UNPREFIXED_DIGITS);
        spellings.extend(significant.map(str::to_owned));
    } else if home == Some(CountryCode::NORTH_AMERICA) {
        spellings.push(format!("011{without_plus}"));
    }
    spellings
}

/// Returns the other form of the beginning of a number. The library reads only whole numbers, so
/// the most common prefixes are assumed.
fn partial_spellings(key: &str, home: Option<CountryCode>) -> Vec<String> {
    let home = home.map(|home| home.to_string());
    let replace = |from: &str, to: &str| {
        key.strip_prefix(from).filter(|rest| !rest.is_empty()).map(|rest| format!("{to}{rest}"))
    };
    let national = || home.as_ref().and_then(|home| replace("0", home).or(replace(home, "0")));
    replace("00", "+").or_else(national).into_iter().collect()
}
