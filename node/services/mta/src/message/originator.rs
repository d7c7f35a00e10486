//! Parses the originator fields of a submitted message.
//!
//! Parsing is as strict as for external senders, so an ambiguous field is rejected. A malformed
//! field that contains only one address is taken to mean that address and is rewritten in valid
//! syntax.

use posthouse_mime::{
    Field, Header, MailAddress, decode_words, mailbox_list, parse_addresses, write_addresses,
};
use posthouse_smtp_proto::{Address, Rejection, Reply};

/// The fields that name the originator of a message, and their resent counterparts.
const ORIGINATOR_FIELDS: [&str; 2] = ["From", "Sender"];
const RESENT_FIELDS: [&str; 2] = ["Resent-From", "Resent-Sender"];

/// The content of one originator field.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Originator {
    /// The addresses as `local@domain`. The list is empty if the field is blank and must be
    /// removed.
    pub addresses: Vec<String>,
    /// The replacement value, if the field is malformed.
    pub rewritten: Option<String>,
}

/// The fields whose addresses must belong to the user, with their parsed content.
pub(super) struct Originators<'a>(Vec<(Field<'a>, Originator)>);

impl Originators<'_> {
    /// Returns the addresses of all fields.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.0.iter().flat_map(|(_, claim)| claim.addresses.iter().cloned()).collect()
    }

    /// Returns the address of the user who resends the message, if it is resent.
    pub(super) fn resender(&self) -> Option<String> {
        let resent = self.0.iter().filter(|(field, _)| is_resent(field.name));
        resent.flat_map(|(_, claim)| &claim.addresses).next().cloned()
    }

    /// Returns the content of this exact field, if it is one of the originator fields.
    pub(super) fn get(&self, field: &Field<'_>) -> Option<&Originator> {
        let is_same = |(one, _): &&(Field<'_>, Originator)| std::ptr::eq(one.raw, field.raw);
        self.0.iter().find(is_same).map(|(_, claim)| claim)
    }
}

/// Parses the originator fields. `sender` is the envelope sender, which supplies the address if a
/// field has only a display name.
///
/// A user who resends a message (RFC 5322 §3.6.6) must own only the addresses in the newest Resent
/// fields. [`super::CompletedMessage::resender`] tells the caller that From is unverified.
pub(super) fn read<'a>(
    header: &Header<'a>,
    sender: Option<&str>,
) -> Result<Originators<'a>, Rejection> {
    let read = |field: Field<'a>| {
        // A field that is not valid UTF-8 is rewritten, because clients differ in how they
        // interpret raw bytes in a legacy charset.
        let is_utf8 = std::str::from_utf8(field.value).is_ok();
        Ok((field, claim(field.name, &header.text(&field), is_utf8, sender)?))
    };
    let is_one = |names: [&str; 2], field: &Field<'_>| names.iter().any(|name| field.is(name));
    let newest = header
        .fields()
        .skip_while(|field| !is_resent(field.name))
        // The newest Resent fields end at the next Received field, because each hop adds its
        // Received field above the fields that it received.
        .take_while(|field| !field.is("Received"))
        .filter(|field| is_one(RESENT_FIELDS, field));
    let mut claims: Vec<_> = newest.map(read).collect::<Result<_, Rejection>>()?;
    if claims.iter().all(|(_, claim)| claim.addresses.is_empty()) {
        let authors = header.fields().filter(|field| is_one(ORIGINATOR_FIELDS, field)).map(read);
        claims.extend(authors.collect::<Result<Vec<_>, Rejection>>()?);
    }
    Ok(Originators(claims))
}

/// Returns whether a user may have resent the message, in which case a submission does not verify
/// its author.
pub(crate) fn may_be_resent(header: &Header<'_>) -> bool {
    RESENT_FIELDS.iter().any(|name| header.all(name).next().is_some())
}

fn is_resent(name: &str) -> bool {
    name.get(..7).is_some_and(|start| start.eq_ignore_ascii_case("resent-"))
}

/// Parses a field value. The field is rewritten unless `is_utf8` is set, because other software may
/// interpret the raw bytes differently.
fn claim(
    name: &str,
    value: &str,
    is_utf8: bool,
    sender: Option<&str>,
) -> Result<Originator, Rejection> {
    let claim = match parse_strict(value) {
        Some(list) if is_utf8 => Some(Originator { addresses: list, rewritten: None }),
        Some(list) => rewrite(&parse_addresses(value, usize::MAX), list),
        None => repair(value, sender),
    };
    claim.ok_or_else(|| {
        let text = format!("{name} is {:?}; write it as Name <name@example.net>", excerpt(value));
        Rejection::new(Reply::BadHeader, text)
    })
}

/// Interprets a malformed field that contains at most one address.
fn repair(value: &str, sender: Option<&str>) -> Option<Originator> {
    let (address, rest): (Vec<_>, Vec<_>) = parse_addresses(value, usize::MAX)
        .into_iter()
        .partition(|one| one.host.as_ref().is_some_and(|host| !host.is_empty()));
    let words = |one: MailAddress| one.name.or(one.mailbox).filter(|text| !text.is_empty());
    let rest = rest.into_iter().filter_map(words).collect::<Vec<_>>().join(", ");
    let (name, one) = match (address.as_slice(), value.matches('@').count()) {
        ([one], 1) => (one.name.clone().unwrap_or(rest), one.clone()),
        ([], 0) if rest.is_empty() => {
            return Some(Originator { addresses: Vec::new(), rewritten: None });
        }
        // Other software may treat an address inside an encoded word as the real address, so such a
        // field is rejected.
        ([], 0) if !decode_words(&rest).contains('@') => (rest, parse_addresses(sender?, 1).pop()?),
        _ => return None,
    };
    let found = parse_strict(&write_addresses(&[MailAddress { name: None, ..one }]))?;
    let mut one = parse_addresses(found.first()?, 1).pop()?;
    one.name = Some(name).filter(|name| one.mailbox.as_ref() != Some(name));
    rewrite(&[one], found)
}

/// Formats `list` as a valid field value and verifies that the result parses to the addresses that
/// were checked.
fn rewrite(list: &[MailAddress], addresses: Vec<String>) -> Option<Originator> {
    let value = write_addresses(list);
    let again = parse_strict(&value.replace("\r\n", ""));
    (again.as_ref() == Some(&addresses)).then_some(Originator { addresses, rewritten: Some(value) })
}

/// Returns the addresses of a value that is a valid, unambiguous mailbox list.
pub(crate) fn parse_strict(value: &str) -> Option<Vec<String>> {
    mailbox_list(value).and_then(|list| canonicalise(&list))
}

fn canonicalise(list: &[String]) -> Option<Vec<String>> {
    list.iter().map(|text| Some(Address::parse(text)?.address.to_string())).collect()
}

/// Returns a short ASCII excerpt of a field value for use in a reply.
pub(super) fn excerpt(value: &str) -> String {
    let text = decode_words(value);
    let plain = text.chars().map(|c| if c.is_ascii_graphic() || c == ' ' { c } else { '?' });
    plain.take(60).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_field_is_repaired_unless_ambiguous() {
        let read = |value: &str| claim("From", value, true, Some("anna@x.test"));
        for (value, addresses, rewritten) in [
            ("Anna <anna@x.test>", &["anna@x.test"][..], None),
            ("a@x.test, \"B, C\" <b@y.test>", &["a@x.test", "b@y.test"], None),
            ("Berg, Anna <anna@x.test>", &["anna@x.test"], Some("\"Berg, Anna\" <anna@x.test>")),
            (
                "=?utf-8?Q?Berg,_Anna?= <anna@x.test>",
                &["anna@x.test"],
                Some("\"Berg, Anna\" <anna@x.test>"),
            ),
            (
                "Scan: 2nd floor <anna@x.test>",
                &["anna@x.test"],
                Some("\"Scan: 2nd floor\" <anna@x.test>"),
            ),
            ("anna@x.test;", &["anna@x.test"], Some("anna@x.test")),
            ("anna@x.test,", &["anna@x.test"], Some("anna@x.test")),
            ("<mailto:anna@x.test>", &["anna@x.test"], Some("anna@x.test")),
            ("Anna anna@x.test", &["anna@x.test"], Some("Anna <anna@x.test>")),
            ("Anna <anna@x.test", &["anna@x.test"], Some("Anna <anna@x.test>")),
            ("\"odd name\"@x.test;", &["\"odd name\"@x.test"], Some("\"odd name\"@x.test")),
            ("anna", &["anna@x.test"], Some("anna@x.test")),
            ("Scanner, 2nd floor", &["anna@x.test"], Some("\"Scanner, 2nd floor\" <anna@x.test>")),
            ("\"Scanner\" <>", &["anna@x.test"], Some("Scanner <anna@x.test>")),
            ("", &[], None),
            ("<>", &[], None),
        ] {
            let claim = read(value).unwrap();
            assert_eq!(
                (&claim.addresses[..], claim.rewritten.as_deref()),
                (&addresses.iter().map(ToString::to_string).collect::<Vec<_>>()[..], rewritten),
                "{value}"
            );
        }
        for value in [
            "a@x.test b@y.test",
            "<a@x.test> <b@y.test>",
            "a@x.test; b@y.test",
            "<a@x.test<b@y.test>>",
            "<@r.test:a@x.test>",
            "\"a@x.test, b@y.test\" (b@y.test",
            "(a@x.test",
            "\"Anna <a@x.test>",
            "a\u{0}@x.test",
            "a@x.test@y.test",
            "a@",
            "=?utf-8?q?b=40y.test?=",
            "[,b@y.test,] <a@x.test>",
        ] {
            let refusal = read(value).unwrap_err();
            assert_eq!(refusal.reply, Reply::BadHeader, "{value}");
            let detail = refusal.detail.unwrap_or_default();
            assert!(detail.starts_with("From is \"") && detail.is_ascii(), "{detail}");
        }
        assert!(claim("From", "anna", true, None).is_err());
    }

    #[test]
    fn raw_legacy_charset_bytes_are_re_encoded() {
        const KIND: &[u8] = b"\r\nContent-Type: text/plain; charset=";
        for (field, charset, value) in [
            // The byte 0x5c is a backslash in ASCII and the second byte of a character in Shift
            // JIS.
            (
                &b"(\x83\x5c) \"x) b@y.test (\" <a@x.test>"[..],
                "shift_jis",
                "\"x) b@y.test (\" <a@x.test>",
            ),
            (b"J\xfcrgen <a@x.test>, c@x.test", "", "=?utf-8?Q?J=C3=BCrgen?= <a@x.test>, c@x.test"),
        ] {
            let message = [b"From: ", field, KIND, charset.as_bytes(), b"\r\n\r\n"].concat();
            let claims = read(&Header::parse(&message), None).unwrap();
            assert_eq!(claims.0[0].1.rewritten.as_deref(), Some(value), "{charset}");
            assert_eq!(claims.addresses()[0], "a@x.test");
        }
    }

    #[test]
    fn newest_resent_block_takes_precedence() {
        for (fields, expected) in [
            ("From: a@x.test\r\nSender: b@x.test\r\n", &["a@x.test", "b@x.test"][..]),
            ("Resent-From: a@x.test\r\nFrom: b@x.test\r\n", &["a@x.test"]),
            (
                "From: b@x.test\r\nResent-Date: x\r\nresent-from: a@x.test\r\nResent-Sender: c@x.test\r\n",
                &["a@x.test", "c@x.test"],
            ),
            ("Resent-From: a@x.test\r\nReceived: x\r\nResent-From: b@x.test\r\n", &["a@x.test"]),
            // In these cases no field names a resender.
            ("Resent-To: a@x.test\r\nFrom: b@x.test\r\n", &["b@x.test"]),
            ("Resent-From:\r\nFrom: b@x.test\r\n", &["b@x.test"]),
            ("Resent-From: <>\r\nFrom: b@x.test\r\n", &["b@x.test"]),
            (
                "Resent-To: a@x.test\r\nReceived: x\r\nResent-From: a@x.test\r\nFrom: b@x.test\r\n",
                &["b@x.test"],
            ),
        ] {
            let message = format!("{fields}\r\n");
            let claims = read(&Header::parse(message.as_bytes()), Some("s@x.test")).unwrap();
            assert_eq!(claims.addresses(), expected, "{fields}");
        }
    }
}
