//! Maps between JMAP keywords (RFC 8621 §4.1.1) and the flags in the store.

use posthouse_store::{Flags, Keyword};
use serde_json::Value;

use crate::codec::{Object, SetError};

const SYSTEM_FLAGS: [(&str, u8); 4] = [
    ("$seen", Flags::SEEN),
    ("$answered", Flags::ANSWERED),
    ("$flagged", Flags::FLAGGED),
    ("$draft", Flags::DRAFT),
];

pub(super) fn parse(word: &str) -> Option<Keyword> {
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"(){]%*\"\\".contains(&byte);
    let word = Some(word.to_ascii_lowercase())
        .filter(|word| !word.is_empty() && word.bytes().all(is_allowed))?;
    let system = SYSTEM_FLAGS.iter().find(|(name, _)| *name == word);
    Some(system.map_or(Keyword::Word(word), |(_, bit)| Keyword::System(*bit)))
}

pub(super) fn add(flags: &mut Flags, word: &str) -> Result<(), SetError> {
    match parse(word) {
        Some(Keyword::System(bit)) => flags.system |= bit,
        Some(Keyword::Word(word)) if word.len() <= Flags::MAX_KEYWORD_BYTES => {
            flags.keywords.push(word)
        }
        _ => return Err(SetError::invalid_property("keywords", "this keyword is not allowed")),
    }
    match flags.keywords.len() > Flags::MAX_KEYWORDS {
        true => Err(too_many()),
        false => Ok(()),
    }
}

pub(super) fn too_many() -> SetError {
    SetError::new(
        "tooManyKeywords",
        format!("at most {} keywords are allowed", Flags::MAX_KEYWORDS),
    )
}

/// Converts the complete `keywords` property to flags.
pub(super) fn to_flags(keywords: &Value) -> Result<Flags, SetError> {
    let mut flags = Flags::default();
    match keywords {
        Value::Null => {}
        Value::Object(all) if all.values().all(|value| *value == true) => {
            all.keys().try_for_each(|word| add(&mut flags, word))?;
        }
        _ => {
            return Err(SetError::invalid_property(
                "keywords",
                "each keyword must have the value true",
            ));
        }
    }
    Ok(flags)
}

pub(super) fn from_flags(flags: &Flags) -> Value {
    let system =
        SYSTEM_FLAGS.iter().filter(|(_, bit)| flags.system & bit != 0).map(|(name, _)| *name);
    let custom = flags
        .keywords
        .iter()
        .map(String::as_str)
        .filter(|word| matches!(parse(word), Some(Keyword::Word(_))));
    system
        .chain(custom)
        .map(|word| (word.to_ascii_lowercase(), Value::Bool(true)))
        .collect::<Object>()
        .into()
}
