//! Reads and validates an uploaded translation, which is a JSON object of keys and texts.

use posthouse_directory::NoticeTranslation;
use serde_json::{Map, Value};

use super::Text;
use crate::template;

/// Maximum size of one text in bytes.
const MAX_TEXT_BYTES: usize = 4096;
/// Maximum number of errors that are reported for one file.
const MAX_ERRORS: usize = 10;

/// Parses a translation file. An empty text counts as not translated.
pub fn parse_translation(json: &str) -> Result<NoticeTranslation, String> {
    let entries: Map<String, Value> = serde_json::from_str(json)
        .map_err(|error| format!("the file is not a JSON object of keys and texts: {error}"))?;
    let (mut translation, mut errors) = (NoticeTranslation::default(), Vec::new());
    for (key, value) in entries {
        match parse_entry(&key, &value) {
            Ok(Some(text)) => drop(translation.texts.insert(key, text)),
            Ok(None) => {}
            Err(error) => errors.push(format!("{key:.80}: {error}")),
        }
    }
    if errors.len() > MAX_ERRORS {
        let omitted = errors.split_off(MAX_ERRORS).len();
        errors.push(format!("and {omitted} more"));
    }
    match errors.is_empty() {
        true if translation.texts.is_empty() => Err("the file contains no texts".to_owned()),
        true => Ok(translation),
        false => Err(errors.join("; ")),
    }
}

fn parse_entry(key: &str, value: &Value) -> Result<Option<String>, String> {
    let text = Text::ALL.iter().find(|text| text.key() == key).ok_or("this key is unknown")?;
    let own = value.as_str().ok_or("the text must be a string")?.trim().replace("\r\n", "\n");
    if own.is_empty() {
        return Ok(None);
    }
    if own.len() > MAX_TEXT_BYTES {
        return Err(format!("the text is longer than {MAX_TEXT_BYTES} bytes"));
    }
    if own.contains(|c: char| c.is_control() && c != '\n') {
        return Err("the text contains a control character".to_owned());
    }
    check_placeholders(*text, &own)?;
    Ok(Some(own))
}

/// Checks that a translation has the same placeholders as the English text.
pub(super) fn check_placeholders(text: Text, own: &str) -> Result<(), String> {
    let expected = || template::placeholders(text.english());
    let used = || template::placeholders(own);
    if let Some(unknown) = used().find(|name| expected().all(|known| known != *name)) {
        let known = template::list(expected());
        let known = if known.is_empty() { "no placeholders" } else { &known };
        return Err(format!("the placeholder {{{unknown}}} is unknown (this text has {known})"));
    }
    match expected().find(|name| used().all(|own| own != *name)) {
        Some(missing) => Err(format!("the placeholder {{{missing}}} is missing")),
        None => Ok(()),
    }
}
