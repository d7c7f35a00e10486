//! Extracts the sender and subject of an item, so that a restore point can be searched without
//! reading bodies.

use posthouse_groupware::unescape_text;
use posthouse_mime::{MailEnvelope, MessageStructure, decode_words};

const MAX_LABEL_CHARS: usize = 200;

fn truncate(text: &str) -> String {
    text.trim().chars().take(MAX_LABEL_CHARS).collect()
}

/// Returns the sender and subject.
pub(super) fn from_envelope(envelope: &MailEnvelope) -> (String, String) {
    let from = envelope.from.iter().find_map(|from| {
        let address = format!("{}@{}", from.mailbox.as_ref()?, from.host.as_ref()?);
        Some(match &from.name {
            Some(name) => format!("{} <{address}>", decode_words(name)),
            None => address,
        })
    });
    let subject = decode_words(envelope.subject.as_deref().unwrap_or_default());
    (truncate(&from.unwrap_or_default()), truncate(&subject))
}

/// Returns the sender and subject of a message body, or the title of an event or contact.
pub(crate) fn from_body(body: &[u8]) -> (String, String) {
    if !body.get(..6).is_some_and(|first| first.eq_ignore_ascii_case(b"BEGIN:")) {
        return from_envelope(&MessageStructure::parse(body).envelope);
    }
    let text = String::from_utf8_lossy(body).replace("\r\n", "\n").replace("\n ", "");
    let title = text.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let name = name.split(';').next()?.to_ascii_uppercase();
        matches!(name.as_str(), "SUMMARY" | "FN").then_some(value)
    });
    (String::new(), truncate(&unescape_text(title.unwrap_or_default()).replace('\n', " ")))
}
