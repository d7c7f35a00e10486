//! The subject of a message as administrators see it.

use posthouse_mailbox::PRIVATE_SUBJECT;
use posthouse_mime::{
    Header,
    privacy::{has_private_header, is_private},
};

/// Returns the subject that message tracking and the queue may show. That of a private message is
/// withheld, so it can be neither read nor searched for.
pub fn subject_of(message: &[u8]) -> String {
    let header = Header::parse(message);
    // Each delivery calls this, and a message of plain text has no part to examine.
    let is_text = header.all("Content-Type").all(|field| {
        let value = header.text(&field).to_ascii_lowercase();
        matches!(value.split(';').next().map(str::trim), Some("text/plain" | "text/html"))
    });
    let is_withheld = if is_text { has_private_header(message) } else { is_private(message) };
    if is_withheld { PRIVATE_SUBJECT.to_owned() } else { header.subject().unwrap_or_default() }
}
