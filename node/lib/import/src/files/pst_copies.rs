//! Pairs a message that was converted from MAPI properties with readpst's conversion of the same
//! item. The two have no bytes in common, apart from a few header fields.

use memchr::memmem;
use posthouse_mime::{Date, Header};

use super::pst::BOUNDARY;

/// Returns what identifies a message that readpst has written, or `None` for any other message.
pub fn identity_of_copy(message: &[u8]) -> Option<String> {
    memmem::find(Header::parse(message).bytes(), BOUNDARY)?;
    identities(message).into_iter().next()
}

/// Returns the identities that readpst's copy of a message may have, the most specific first.
pub fn identities(message: &[u8]) -> Vec<String> {
    let header = Header::parse(message);
    let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
    if let Some(id) = first("Message-ID").filter(|id| id.contains('@')) {
        return vec![format!("id {}", id.trim())];
    }
    // readpst does not know the code page of an ANSI file, and gives an unsent item no date.
    let subject = header.subject().unwrap_or_default().replace(|c: char| !c.is_ascii_graphic(), "");
    let date = first("Date").and_then(|date| Date::parse(&date));
    let dated = date.map(|date| format!("dated {} {subject}", date.seconds()));
    dated.into_iter().chain([format!("undated {subject}")]).collect()
}
