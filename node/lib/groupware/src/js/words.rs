//! Looking for words in records.

use serde_json::Value;

use crate::{cards::Card, text::folded};

/// Of a field of a card that are searched: all cards of a book are in memory for it.
const MAX_LETTERS: usize = 2_000;

/// Words that somebody looks for: each of them has to be there, in any order and any case.
#[derive(Clone, Debug)]
pub struct Sought(Vec<String>);

impl Sought {
    /// Most words that count.
    const MAX: usize = 20;

    /// What stands between quotes is one word.
    pub fn new(text: &str) -> Self {
        let text = folded(text);
        let words = text.split('"').enumerate().flat_map(|(at, piece)| match at % 2 {
            0 => piece.split_whitespace().collect(),
            _ => vec![piece],
        });
        Self(words.take(Self::MAX).map(str::to_owned).collect())
    }

    /// Whether they are in these texts.
    pub fn is_in<'t>(&self, texts: impl IntoIterator<Item = &'t str>) -> bool {
        self.finds(&folded(&texts.into_iter().collect::<Vec<_>>().join("\n")))
    }

    fn finds(&self, folded: &str) -> bool {
        self.0.iter().all(|word| folded.contains(word.as_str()))
    }
}

/// Where in a card.
#[derive(Clone, Copy, Debug)]
pub enum Field {
    /// Names and nicknames.
    Name,
    /// Mail addresses.
    Email,
    /// Numbers.
    Phone,
    /// Company, department, title.
    Organization,
    /// Notes, keywords and postal addresses.
    Note,
}

/// What a card is found by.
#[derive(Clone, Debug)]
pub struct Words {
    /// Its `uid`.
    pub uid: String,
    /// Its `kind`.
    pub kind: String,
    /// Its `members`.
    pub members: Vec<String>,
    /// A line for each [`Field`], with tabs between its texts.
    text: String,
}

impl Words {
    /// The first text of the first [`Field`] is what it is called.
    pub fn new(uid: String, kind: &str, members: Vec<String>, fields: [Vec<&str>; 5]) -> Self {
        let line = |texts: Vec<&str>| {
            texts.join("\t").replace('\n', " ").chars().take(MAX_LETTERS).collect::<String>()
        };
        Self { uid, kind: kind.to_owned(), members, text: folded(&fields.map(line).join("\n")) }
    }

    /// Of a stored card.
    pub fn of(card: &Card<'_>) -> Self {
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
        let card = super::card(card);
        let of = |names: &[&str]| {
            let mut found = Vec::new();
            names.iter().for_each(|name| texts(&card[*name], &mut found));
            found
        };
        let keys = |name: &str| card[name].as_object().into_iter().flat_map(|all| all.keys());
        let fields = [
            card["name"]["full"].as_str().into_iter().chain(of(&["name", "nicknames"])).collect(),
            of(&["emails"]),
            of(&["phones"]),
            of(&["organizations", "titles"]),
            of(&["notes", "addresses"])
                .into_iter()
                .chain(keys("keywords").map(String::as_str))
                .collect(),
        ];
        let [uid, kind] = ["uid", "kind"].map(|name| card[name].as_str().unwrap_or_default());
        Self::new(uid.to_owned(), kind, keys("members").cloned().collect(), fields)
    }

    /// What cards are put in order by.
    pub fn shown(&self) -> &str {
        &self.text
    }

    /// Whether words are in a field, or anywhere.
    pub fn has(&self, field: Option<Field>, sought: &Sought) -> bool {
        match field {
            None => sought.finds(&self.text),
            Some(field) => {
                self.text.split('\n').nth(field as usize).is_some_and(|line| sought.finds(line))
            }
        }
    }
}
