//! Text search in JSCalendar and JSContact records.

use posthouse_telephone::{CountryCode, NumberQuery, Position, number_key};
use posthouse_text::fold_accents;
use serde_json::Value;

use crate::vcard::Card;

/// The number of characters of each card field that are searched. All cards of an address book are
/// held in memory for the search.
const MAX_FIELD_CHARS: usize = 2_000;

/// The terms of a search. All of them must occur, in any order. Case and accents are ignored.
#[derive(Clone, Debug)]
pub struct SearchTerms {
    words: Vec<String>,
    /// The whole query as a telephone number, which also finds a card that lacks the words.
    number: Option<NumberQuery>,
}

impl SearchTerms {
    /// The maximum number of terms. Further terms are ignored.
    const MAX_TERMS: usize = 20;

    /// Splits a query into terms. A quoted phrase is one term.
    pub fn new(text: &str) -> Self {
        let text = fold_accents(text);
        let words = text.split('"').enumerate().flat_map(|(at, piece)| match at % 2 {
            0 => piece.split_whitespace().collect(),
            _ => vec![piece],
        });
        Self { words: words.take(Self::MAX_TERMS).map(str::to_owned).collect(), number: None }
    }

    /// Works like [`Self::new`], but a telephone number also finds cards by their digits. `country`
    /// is that of numbers in national form.
    pub fn with_numbers(text: &str, country: Option<CountryCode>) -> Self {
        Self {
            number: NumberQuery::parse(text.trim().trim_matches('"'), country),
            ..Self::new(text)
        }
    }

    /// Returns whether the terms can find a telephone number by its digits.
    pub fn is_number(&self) -> bool {
        self.number.is_some()
    }

    /// Returns whether all terms occur in `texts`.
    pub fn matches<'t>(&self, texts: impl IntoIterator<Item = &'t str>) -> bool {
        self.matches_folded(&fold_accents(&texts.into_iter().collect::<Vec<_>>().join("\n")))
    }

    fn matches_folded(&self, folded: &str) -> bool {
        self.words.iter().all(|word| folded.contains(word.as_str()))
    }
}

/// A searchable field of a card.
#[derive(Clone, Copy, Debug)]
pub enum CardField {
    /// Names and nicknames.
    Name,
    /// Email addresses.
    Email,
    /// Telephone numbers.
    Phone,
    /// Company, department and job title.
    Organization,
    /// Notes, keywords and postal addresses.
    Note,
}

/// The searchable content of a card.
#[derive(Clone, Debug)]
pub struct CardSearchText {
    pub uid: String,
    pub kind: String,
    /// The UIDs of a group's members.
    pub members: Vec<String>,
    /// The text to search: one line for each [`CardField`], with tabs between the field's values.
    text: String,
    /// The key of each telephone number, with tabs between them.
    number_keys: Box<str>,
}

impl CardSearchText {
    /// Builds the search text. The first value of the first [`CardField`] is the display name.
    pub fn new(uid: String, kind: &str, members: Vec<String>, fields: [Vec<&str>; 5]) -> Self {
        let line = |texts: Vec<&str>| {
            texts.join("\t").replace('\n', " ").chars().take(MAX_FIELD_CHARS).collect::<String>()
        };
        let [_, _, numbers, ..] = &fields;
        let keys: Vec<_> = numbers.iter().map(|number| number_key(number)).collect();
        let number_keys = line(keys.iter().map(String::as_str).collect()).into();
        let text = fold_accents(&fields.map(line).join("\n"));
        Self { uid, kind: kind.to_owned(), members, text, number_keys }
    }

    pub fn from_card(card: &Card<'_>) -> Self {
        fn texts<'v>(value: &'v Value, found: &mut Vec<&'v str>) {
            match value {
                Value::String(text) => found.push(text),
                Value::Array(all) => all.iter().for_each(|one| texts(one, found)),
                Value::Object(all) => {
                    all.iter()
                        .filter(|(name, _)| *name != "kind")
                        .for_each(|(_, one)| texts(one, found));
                }
                _ => {}
            }
        }
        let card = super::card_to_json(card);
        let texts_of = |names: &[&str]| {
            let mut found = Vec::new();
            names.iter().for_each(|name| texts(&card[*name], &mut found));
            found
        };
        let keys = |name: &str| card[name].as_object().into_iter().flat_map(|all| all.keys());
        let fields = [
            card["name"]["full"]
                .as_str()
                .into_iter()
                .chain(texts_of(&["name", "nicknames"]))
                .collect(),
            texts_of(&["emails"]),
            texts_of(&["phones"]),
            texts_of(&["organizations", "titles"]),
            texts_of(&["notes", "addresses"])
                .into_iter()
                .chain(keys("keywords").map(String::as_str))
                .collect(),
        ];
        let [uid, kind] = ["uid", "kind"].map(|name| card[name].as_str().unwrap_or_default());
        Self::new(uid.to_owned(), kind, keys("members").cloned().collect(), fields)
    }

    /// Returns the key by which cards are sorted.
    pub fn sort_key(&self) -> &str {
        &self.text
    }

    /// Returns whether the terms are a telephone number, or a part of one, that the card has.
    pub fn has_number(&self, terms: &SearchTerms) -> bool {
        terms.number.as_ref().is_some_and(|number| {
            self.number_keys.split('\t').any(|key| number.matches_key(key, Position::Anywhere))
        })
    }

    /// Returns whether the terms occur in `field`, or in the whole card if `field` is `None`.
    pub fn matches(&self, field: Option<CardField>, terms: &SearchTerms) -> bool {
        match field {
            None | Some(CardField::Phone) if self.has_number(terms) => true,
            None => terms.matches_folded(&self.text),
            Some(field) => self
                .text
                .split('\n')
                .nth(field as usize)
                .is_some_and(|line| terms.matches_folded(line)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_ignores_accents() {
        for (typed, name, is_found) in [
            ("muller", "Jo Müller", true),
            ("MÜLLER", "Jo Muller", true),
            ("mu\u{308}ller", "Jo Müller", true),
            ("zoe weiss", "Zoë Weiß", true),
            ("lukasz soren", "Łukasz Søren", true),
            ("miller", "Jo Müller", false),
            ("ガード", "カート", false),
        ] {
            let terms = SearchTerms::new(typed);
            let fields = [vec![name], vec![], vec![], vec![], vec![]];
            let card = CardSearchText::new(String::new(), "individual", Vec::new(), fields);
            assert_eq!(card.matches(Some(CardField::Name), &terms), is_found, "{typed}");
            assert_eq!(terms.matches([name]), is_found, "{typed}");
        }
    }
}
