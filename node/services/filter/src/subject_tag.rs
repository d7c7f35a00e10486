//! Adds tags such as `[SPAM]` to the subject of a message, and removes them again.
//!
//! The original Subject field stays in the header under another name. It is restored byte for byte
//! when the message leaves the server, so that the sender's DKIM signature remains valid.

use posthouse_mime::{
    Field, Header,
    compose::{format_text, single_line},
    decode_words,
};

/// The text that is put before the name of the original Subject field.
const ORIGINAL_PREFIX: &str = "X-Posthouse-Original-";
const ORIGINAL_FIELD: &str = "X-Posthouse-Original-Subject";
/// The field that records that the original message had no Subject field.
const NO_SUBJECT_FIELD: &str = "X-Posthouse-No-Subject";
/// The prefixes by which mail clients recognise replies and forwards.
const REPLY_PREFIXES: [&str; 7] = ["re", "fw", "fwd", "aw", "wg", "sv", "antw"];

/// A subject tag. It is always in square brackets, because threading ignores such text (RFC 5256
/// §2.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubjectTag(String);

impl SubjectTag {
    /// Returns the tag for the text of a setting, or `None` if the text is empty.
    pub fn new(text: &str) -> Option<Self> {
        let text = single_line(&text.replace(['[', ']'], ""));
        (!text.is_empty()).then(|| Self(format!("[{text}]")))
    }
}

/// Returns the message with the tags in its subject, or `None` if it needs no change.
pub fn add(message: &[u8], tags: &[SubjectTag]) -> Option<Vec<u8>> {
    if tags.is_empty() {
        return None;
    }
    let header = Header::parse(message);
    if header.all("Subject").next().is_none() {
        let subject = subject_field(&with_tags("", tags));
        return Some([&subject, NO_SUBJECT_FIELD.as_bytes(), b": yes\r\n", message].concat());
    }
    let mut subjects = header.all("Subject").map(|field| subject_text(&header, &field));
    if subjects.all(|subject| with_tags(&subject, tags) == subject) {
        return None;
    }
    // Every Subject field is tagged, because clients differ in which duplicate they show.
    Some(replace_fields(message, &header, |field| {
        field.is("Subject").then(|| {
            let tagged = subject_field(&with_tags(&subject_text(&header, field), tags));
            [&tagged, ORIGINAL_PREFIX.as_bytes(), field.raw].concat()
        })
    }))
}

/// Reverses [`add`]. Returns `None` if the message was not tagged.
pub fn restore(message: &[u8]) -> Option<Vec<u8>> {
    let header = Header::parse(message);
    header.fields().find(|field| field.is(ORIGINAL_FIELD) || field.is(NO_SUBJECT_FIELD))?;
    Some(replace_fields(message, &header, |field| {
        if field.is(ORIGINAL_FIELD) {
            return field.raw.get(ORIGINAL_PREFIX.len()..).map(<[u8]>::to_vec);
        }
        (field.is("Subject") || field.is(NO_SUBJECT_FIELD)).then(Vec::new)
    }))
}

/// Removes the tags that a reply has inherited from the subject of a tagged message. Returns `None`
/// if there are none, or if the change would invalidate a DKIM signature.
pub fn remove(message: &[u8], tags: &[SubjectTag]) -> Option<Vec<u8>> {
    let header = Header::parse(message);
    let subject = subject_text(&header, &header.all("Subject").next()?);
    let untagged = without_tags(&subject, tags);
    let is_signed = header.all("DKIM-Signature").next().is_some();
    let replace = |field: &Field<'_>| field.is("Subject").then(|| subject_field(&untagged));
    (untagged != subject && !is_signed).then(|| replace_fields(message, &header, replace))
}

/// Puts the tags first, or after a single reply prefix. Earlier occurrences are moved there, so
/// that a sender cannot hide the tag by including it at the end of a long subject.
fn with_tags(subject: &str, tags: &[SubjectTag]) -> String {
    let untagged = without_tags(subject, tags);
    let is_reply = |word: &str| REPLY_PREFIXES.iter().any(|one| one.eq_ignore_ascii_case(word));
    let (prefix, rest) = match untagged.split_once(':') {
        Some((word, rest)) if is_reply(word) => (format!("{word}: "), rest.trim_start()),
        _ => (String::new(), untagged.as_str()),
    };
    let tags: String = tags.iter().flat_map(|tag| [&tag.0, " "]).collect();
    format!("{prefix}{tags}{rest}").trim_end().to_owned()
}

fn without_tags(subject: &str, tags: &[SubjectTag]) -> String {
    let remove = |text: String, SubjectTag(tag): &SubjectTag| {
        text.replace(&format!("{tag} "), "").replace(tag, "")
    };
    tags.iter().fold(subject.to_owned(), remove).trim().to_owned()
}

fn subject_text(header: &Header<'_>, field: &Field<'_>) -> String {
    single_line(&decode_words(&header.text(field)))
}

fn subject_field(text: &str) -> Vec<u8> {
    format!("Subject: {}\r\n", format_text(text)).into_bytes()
}

/// Returns the message with each field replaced for which `replace` returns other bytes.
fn replace_fields(
    message: &[u8],
    header: &Header<'_>,
    replace: impl Fn(&Field<'_>) -> Option<Vec<u8>>,
) -> Vec<u8> {
    let (mut result, mut consumed) = (Vec::with_capacity(message.len()), 0);
    for line in header.lines() {
        let raw = line.map_or_else(|other| other, |field| field.raw);
        let replacement = line.ok().and_then(|field| replace(&field));
        result.extend_from_slice(replacement.as_deref().unwrap_or(raw));
        consumed += raw.len();
    }
    result.extend_from_slice(message.get(consumed..).unwrap_or_default());
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags() -> Vec<SubjectTag> {
        ["[SPAM]", " Extérieur\r\n"].into_iter().filter_map(SubjectTag::new).collect()
    }

    fn subjects(message: &[u8]) -> Vec<String> {
        let header = Header::parse(message);
        header.all("Subject").map(|field| subject_text(&header, &field)).collect()
    }

    #[test]
    fn tags_appear_once_after_the_reply_prefix_and_the_original_is_restored_exactly() {
        for (fields, expected) in [
            ("Subject: Offer\r\n", &["[SPAM] [Extérieur] Offer"][..]),
            ("SUBJECT:Re:  Re: a\r\n\tb\r\n", &["Re: [SPAM] [Extérieur] Re: a b"]),
            ("Subject: Note: =?iso-8859-1?q?J=F6rg?=\r\n", &["[SPAM] [Extérieur] Note: Jörg"]),
            ("Subject: hidden [SPAM]\r\n", &["[SPAM] [Extérieur] hidden"]),
            ("Subject: =?utf-8?q?a=0D=0ABcc:_x?=\r\n", &["[SPAM] [Extérieur] a Bcc: x"]),
            ("Subject: a\r\nSubject:\r\n", &["[SPAM] [Extérieur] a", "[SPAM] [Extérieur]"]),
            ("", &["[SPAM] [Extérieur]"]),
        ] {
            let message = format!("From: a@x.test\r\n{fields}To: b@y.test\r\n\r\nSubject: x\r\n");
            let tagged = add(message.as_bytes(), &tags()).unwrap();
            assert_eq!(subjects(&tagged), expected);
            assert_eq!(add(&tagged, &tags()), None, "{fields}");
            assert_eq!(String::from_utf8(restore(&tagged).unwrap()).unwrap(), message);
        }
    }

    #[test]
    fn tags_are_removed_from_replies_unless_they_are_signed() {
        let reply = "Subject: AW: [SPAM] [list] Offer\r\n\r\n[SPAM]\r\n";
        let untagged = remove(reply.as_bytes(), &tags()).unwrap();
        assert_eq!(untagged, b"Subject: AW: [list] Offer\r\n\r\n[SPAM]\r\n");
        assert_eq!(remove(&untagged, &tags()), None);
        assert_eq!(remove(format!("DKIM-Signature: v=1\r\n{reply}").as_bytes(), &tags()), None);
    }
}
