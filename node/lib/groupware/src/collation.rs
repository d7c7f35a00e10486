//! Collations for text searches (RFC 4790, RFC 5051).

use posthouse_telephone::{NumberQuery, Position};
use unicode_normalization::UnicodeNormalization;

use crate::filter::{MatchType, TextMatch};

/// A text match that is prepared once and applied to many values.
pub(crate) struct TextMatcher<'f> {
    condition: &'f TextMatch,
    text: String,
    number: Option<&'f NumberQuery>,
}

impl<'f> TextMatcher<'f> {
    pub(crate) fn new(condition: &'f TextMatch) -> Self {
        let text = if condition.case_sensitive {
            condition.text.clone()
        } else {
            case_fold(&condition.text)
        };
        Self { condition, text, number: None }
    }

    /// Lets a value also match by its digits.
    pub(crate) fn or_number(self, number: Option<&'f NumberQuery>) -> Self {
        Self { number, ..self }
    }

    /// Returns whether any value of a property or parameter matches, with `negate` applied to the
    /// result.
    pub(crate) fn matches_any<'v>(&self, values: impl IntoIterator<Item = &'v str>) -> bool {
        let found = values.into_iter().any(|value| match self.condition.case_sensitive {
            true => self.matches(value),
            false => self.matches(&case_fold(value)),
        });
        found != self.condition.negate
    }

    fn matches(&self, value: &str) -> bool {
        let (has_text, position) = match self.condition.match_type {
            MatchType::Equals => (value == self.text, Position::Whole),
            MatchType::Contains => (value.contains(&self.text), Position::Anywhere),
            MatchType::StartsWith => (value.starts_with(&self.text), Position::Start),
            MatchType::EndsWith => (value.ends_with(&self.text), Position::End),
        };
        has_text || self.number.is_some_and(|number| number.matches(value, position))
    }
}

/// Folds case and Unicode normalisation differences. This folding also serves `i;ascii-casemap`,
/// because a search for "müller" should find "MÜLLER".
fn case_fold(text: &str) -> String {
    match text.is_ascii() {
        true => text.to_ascii_lowercase(),
        // The text is decomposed first and then lowercased: "ß" has no upper-case form of its own,
        // and "İ" would become two characters if it were decomposed later.
        false => text.nfkd().flat_map(char::to_lowercase).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matching_ignores_case_and_normalisation() {
        for (text, value, match_type, case_sensitive, expected) in [
            ("müller", "Jo MÜLLER", MatchType::Contains, false, true),
            ("mu\u{308}ller", "Müller", MatchType::Equals, false, true),
            ("muller", "Müller", MatchType::Contains, false, false),
            ("ANNA", "anna@example.org", MatchType::StartsWith, false, true),
            ("ORG", "anna@example.org", MatchType::EndsWith, false, true),
            ("ORG", "anna@example.org", MatchType::EndsWith, true, false),
            ("", "", MatchType::Equals, true, true),
        ] {
            for negate in [false, true] {
                let condition = TextMatch { text: text.into(), match_type, case_sensitive, negate };
                assert_eq!(
                    TextMatcher::new(&condition).matches_any([value]),
                    expected != negate,
                    "{text} in {value}"
                );
            }
        }
    }
}
