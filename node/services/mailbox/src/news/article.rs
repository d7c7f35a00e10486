//! Presents a stored message as an article (RFC 5536). Mail lacks some of the mandatory fields, so
//! they are added when it is read. The stored message is not changed.

use posthouse_mime::{Header, format_date};
use posthouse_store::{Item, Uid};

use super::Newsgroup;

/// The end of the Message-IDs that are generated for messages without a valid one.
pub(super) const GENERATED_ID_SUFFIX: &str = "@nntp.invalid>";

/// An article whose lines all end with CRLF. It is not dot-stuffed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Article {
    pub message_id: String,
    /// The header fields, without the empty line that follows them.
    pub head: Vec<u8>,
    pub body: Vec<u8>,
}

impl Article {
    pub(super) fn new(group: &Newsgroup, item: &Item, message: &[u8]) -> Self {
        let header = Header::parse(message);
        let own_id = message_id(&header);
        let id = own_id.clone().unwrap_or_else(|| format!("<{}{}", item.uid, id_suffix(group)));
        let mut head = Vec::with_capacity(header.bytes().len() + 256);
        for (name, value) in [
            ("Path", "not-for-mail"),
            ("Newsgroups", group.name()),
            ("From", "unknown@nntp.invalid"),
            ("Subject", "(no subject)"),
            ("Date", &format_date(item.received.seconds())),
        ] {
            if header.all(name).next().is_none() {
                head.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
            }
        }
        if own_id.is_none() {
            head.extend_from_slice(format!("Message-ID: {id}\r\n").as_bytes());
        }
        // Another server's article numbers would make a newsreader mark the wrong articles as read.
        for field in header.fields().filter(|field| !field.is("Xref")) {
            if own_id.is_none() && field.is("Message-ID") {
                head.extend_from_slice(b"X-Original-");
            }
            append_lines(&mut head, field.raw);
        }
        let mut body = Vec::with_capacity(message.len());
        append_lines(&mut body, message.get(header.bytes().len()..).unwrap_or_default());
        Self { message_id: id, head, body }
    }

    /// Returns the unfolded value of a header field or of the metadata item `:bytes` or `:lines`
    /// (RFC 3977 §8.1). The value is empty if the field is absent, and it has no control characters.
    pub fn field(&self, name: &str) -> String {
        let header = Header::from_bytes(&self.head);
        let value = match name.to_ascii_lowercase().as_str() {
            "message-id" => self.message_id.clone(),
            ":bytes" => (self.head.len() + 2 + self.body.len()).to_string(),
            ":lines" => self.body.iter().filter(|byte| **byte == b'\n').count().to_string(),
            _ => header.all(name).next().map(|field| header.text(&field)).unwrap_or_default(),
        };
        value.replace(char::is_control, " ")
    }
}

/// Returns whether a text has the syntax of RFC 3977 §3.6.
pub fn is_message_id(text: &str) -> bool {
    let inner = text.strip_prefix('<').and_then(|rest| rest.strip_suffix('>')).unwrap_or_default();
    (1..=248).contains(&inner.len()) && inner.bytes().all(|b| b.is_ascii_graphic() && b != b'>')
}

/// Returns the id in the Message-ID field if newsreaders accept it. Pan requires the `@`.
pub(super) fn message_id(header: &Header<'_>) -> Option<String> {
    let value = header.text(&header.all("Message-ID").next()?);
    let id = value.get(value.find('<')?..=value.find('>')?)?;
    (is_message_id(id) && id.contains('@')).then(|| id.to_owned())
}

fn id_suffix(group: &Newsgroup) -> String {
    format!(".{}.{}{GENERATED_ID_SUFFIX}", group.folder.id.0, group.owner.0.simple())
}

/// Returns the article number in a Message-ID that was generated for this group.
pub(super) fn number_in_generated_id(group: &Newsgroup, id: &str) -> Option<Uid> {
    id.strip_prefix('<')?.strip_suffix(&id_suffix(group))?.parse().ok().filter(|uid| *uid > 0)
}

/// Appends text with CRLF line endings. A NUL or a bare CR becomes a space, because NNTP cannot
/// transfer them (RFC 3977 §3.1.1).
fn append_lines(out: &mut Vec<u8>, text: &[u8]) {
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        out.extend(line.iter().map(|byte| if matches!(byte, 0 | b'\r') { b' ' } else { *byte }));
        out.extend_from_slice(b"\r\n");
    }
}
