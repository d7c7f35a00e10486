//! The words by which the test recognises a secret in any output, however it is encoded.

use std::{collections::BTreeSet, fmt};

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{facts::Topic, script::Role};

/// How often Base64 is decoded within Base64, as for the attachment of a message that EWS returns.
const MAX_NESTING: u32 = 3;
/// The length of the shortest marker in Base64.
const MIN_BASE64: usize = 12;

/// A word that belongs to one secret. It ends with a number and `x`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Marker {
    /// The subject and the text of an item.
    Topic(Topic),
    /// The category that the organiser has given to the meeting with this id.
    Category(u32),
    /// The address at which the outsider gets the item with this id.
    Address(u32),
    /// The external address to which a user forwards mail.
    Target(Role),
    Password(Role),
}

impl Marker {
    pub(crate) fn all_in(text: &str) -> BTreeSet<Self> {
        let mut found = BTreeSet::new();
        let mut layer = text.as_bytes().to_vec();
        for _ in 0..=MAX_NESTING {
            let plain = unfold(&layer);
            found.extend(plain.split_inclusive(|byte| *byte == b'x').filter_map(Self::at_end_of));
            layer = decode_base64(&plain);
        }
        found
    }

    fn at_end_of(text: &[u8]) -> Option<Self> {
        let (word, number) = split_number(text.strip_suffix(b"x")?)?;
        let role = Role::ALL.get(number as usize).copied();
        match word {
            _ if word.ends_with(b"category") => Some(Self::Category(number)),
            _ if word.ends_with(b"address") => Some(Self::Address(number)),
            _ if word.ends_with(b"target") => role.map(Self::Target),
            _ if word.ends_with(b"secret") => role.map(Self::Password),
            _ => {
                let (word, id) = split_number(word.strip_suffix(b"v")?)?;
                word.ends_with(b"topic").then_some(Self::Topic(Topic { id, version: number }))
            }
        }
    }

    /// Returns the id of the item to which the marker belongs.
    pub(crate) fn item(self) -> Option<u32> {
        match self {
            Self::Topic(Topic { id, .. }) | Self::Category(id) | Self::Address(id) => Some(id),
            Self::Target(_) | Self::Password(_) => None,
        }
    }
}

impl fmt::Display for Marker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Topic(topic) => write!(f, "{topic}"),
            Self::Category(id) => write!(f, "category{id}x"),
            Self::Address(id) => write!(f, "address{id}x"),
            Self::Target(who) => write!(f, "target{}x", who as u32),
            Self::Password(who) => write!(f, "secret{}x", who as u32),
        }
    }
}

pub(crate) fn password(who: Role) -> String {
    format!("plum-{}-harbour", Marker::Password(who))
}

/// Splits off the number at the end of a text.
fn split_number(text: &[u8]) -> Option<(&[u8], u32)> {
    let digits = text.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let (rest, number) = text.split_at(text.len() - digits);
    Some((rest, std::str::from_utf8(number).ok()?.parse().ok()?))
}

/// Decodes quoted-printable, and joins folded lines and adjacent encoded words. Line breaks may be
/// escaped as in JSON or XML.
fn unfold(mut text: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    loop {
        let (byte, rest) = match text {
            [] => return plain,
            [b'\\', b'r', rest @ ..] | [b'&', b'#', b'1', b'3', b';', rest @ ..] => (b'\r', rest),
            [b'\\', b'n', rest @ ..] => (b'\n', rest),
            [b'\\', b't', rest @ ..] => (b'\t', rest),
            [b'=', b'?', rest @ ..] if plain.ends_with(b"?=") => {
                plain.truncate(plain.len() - 2);
                text = rest.splitn(3, |byte| *byte == b'?').last().unwrap();
                continue;
            }
            [b'=', high @ (b'0'..=b'7'), low @ (b'0'..=b'9' | b'A'..=b'F'), rest @ ..] => {
                (digit(*high) * 16 + digit(*low), rest)
            }
            [byte, rest @ ..] => (*byte, rest),
        };
        text = rest;
        match byte {
            b'\r' => {}
            b'\n' if plain.ends_with(b"=") && !plain.ends_with(b"?=") => {
                plain.truncate(plain.len() - 1)
            }
            b' ' | b'\t' if plain.ends_with(b"\n") => plain.truncate(plain.len() - 1),
            _ => plain.push(byte),
        }
    }
}

fn digit(hexadecimal: u8) -> u8 {
    char::from(hexadecimal).to_digit(16).unwrap() as u8
}

/// Decodes every long word as Base64, and the word after it, which may be a short last line. The
/// results are joined, because a marker can span two lines.
fn decode_base64(text: &[u8]) -> Vec<u8> {
    let is_separator = |byte: &u8| !byte.is_ascii_alphanumeric() && !matches!(byte, b'+' | b'/');
    let mut decoded = Vec::new();
    let mut follows_long_word = false;
    for word in text.split(is_separator).filter(|word| !word.is_empty()) {
        let is_long = word.len() >= MIN_BASE64;
        if is_long || follows_long_word {
            let mut padded = word.to_vec();
            padded.resize(word.len().next_multiple_of(4), b'A');
            decoded.extend_from_slice(&STANDARD.decode(padded).unwrap()[..word.len() * 3 / 4]);
        }
        follows_long_word = is_long;
    }
    decoded
}

#[test]
fn every_marker_is_found_in_its_own_text() {
    let markers = BTreeSet::from([
        Marker::Topic(Topic { id: 12, version: 34 }),
        Marker::Category(5),
        Marker::Address(67),
        Marker::Target(Role::Member1),
        Marker::Password(Role::Admin),
    ]);
    let words: Vec<_> = markers.iter().map(Marker::to_string).collect();
    assert_eq!(Marker::all_in(&words.concat()), markers);
    assert_eq!(Marker::all_in("topic1v0 topicv0x address12 category x target99x"), BTreeSet::new());
}

#[test]
fn no_encoding_hides_a_marker() {
    let marker = Marker::Category(12);
    let encoded = STANDARD.encode(format!("{}{marker}", "-".repeat(50)));
    let wrapped = format!("\r\n\r\n{}\r\n{}\r\n", &encoded[..76], &encoded[76..]);
    for text in [
        "CATEGORIES:cate\r\n gory12x",
        "CATEGORIES:cate&#13;\n gory12x",
        r#"{"value":"cate\r\n\tgory12x"}"#,
        "cate=\r\ngory=312x",
        "CATEGORIES:cate=0D=0A=\r\n gory12x",
        "Subject: =?utf-8?Q?cate?=\r\n =?utf-8?Q?gory12x?=",
        "Subject: =?utf-8?B?Y2F0ZWdv?=\r\n =?utf-8?B?cnkxMng=?=",
        wrapped.as_str(),
        format!("<MimeContent>{}</MimeContent>", STANDARD.encode(&wrapped)).as_str(),
    ] {
        assert_eq!(Marker::all_in(text), BTreeSet::from([marker]), "{text}");
    }
}
