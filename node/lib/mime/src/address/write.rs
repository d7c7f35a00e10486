//! Formats address lists according to RFC 5322 §3.4.

use super::phrase::{self, is_atom, quote};
use crate::MailAddress;

/// The width at which a list is folded, so that a line with the field name stays within the
/// recommended length (RFC 5322 §2.1.1).
const FOLD_WIDTH: usize = 66;

/// Formats an address list as a folded field value. Non-ASCII display names become encoded words.
pub fn write(list: &[MailAddress]) -> String {
    let (mut out, mut line, mut in_group, mut first) = (String::new(), 0, false, true);
    for address in list {
        if address.host.is_none() && address.mailbox.is_none() {
            if std::mem::take(&mut in_group) {
                out.push(';');
            }
            continue;
        }
        let mut text = format_address(address);
        if !std::mem::take(&mut first) {
            out.push(',');
            let is_long = line + text.len() > FOLD_WIDTH;
            out.push_str(if is_long { "\r\n\t" } else { " " });
            line = if is_long { 0 } else { line + 2 };
        }
        if address.host.is_none() {
            text.push_str(": ");
            (in_group, first) = (true, true);
        }
        line += text.len();
        out.push_str(&text);
    }
    if in_group {
        out.push(';');
    }
    out
}

fn format_address(address: &MailAddress) -> String {
    let mailbox = address.mailbox.as_deref().unwrap_or_default();
    let Some(host) = &address.host else { return phrase::format_phrase(mailbox) };
    let local = if is_dot_atom(mailbox) { mailbox.to_owned() } else { quote(mailbox) };
    let spec = if host.is_empty() { local } else { format!("{local}@{host}") };
    match address.name.as_deref().map(phrase::format_phrase) {
        Some(name) if !name.is_empty() => format!("{name} <{spec}>"),
        _ => spec,
    }
}

fn is_dot_atom(text: &str) -> bool {
    text.split('.').all(|atom| !atom.is_empty() && is_atom(atom))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_addresses;

    #[test]
    fn recovered_addresses_are_written_conformantly_and_round_trip() {
        for (value, written) in [
            ("ann@x.test; ben@x.test", "ann@x.test, ben@x.test"),
            ("Berg, Anna <anna@x.test>", "\"Berg, Anna\" <anna@x.test>"),
            (
                "=?utf-8?Q?B=C3=A4r,_Anna?= <anna@x.test>",
                "=?utf-8?Q?B=C3=A4r=2C_Anna?= <anna@x.test>",
            ),
            ("=?utf-8?Q?Berg,_Anna?= <anna@x.test>", "\"Berg, Anna\" <anna@x.test>"),
            ("Jürgen <j@x.test>", "=?utf-8?Q?J=C3=BCrgen?= <j@x.test>"),
            ("Scan: 2nd floor <scan@x.test>", "\"Scan: 2nd floor\" <scan@x.test>"),
            ("\"a b\"@x.test", "\"a b\"@x.test"),
            ("friends: a@x.test b@x.test;, c@x.test", "friends: a@x.test, b@x.test;, c@x.test"),
            ("undisclosed-recipients:", "undisclosed-recipients: ;"),
            ("say \"hi\\\\\" <a@x.test>", "\"say hi\\\\\" <a@x.test>"),
        ] {
            let list = parse_addresses(value, 100);
            assert_eq!(write(&list), written, "{value}");
            let again = parse_addresses(written, 100);
            let plain = |list: &[MailAddress]| -> Vec<_> {
                list.iter()
                    .map(|a| {
                        (
                            a.name.as_deref().map(crate::decode_words),
                            a.mailbox.clone(),
                            a.host.clone(),
                        )
                    })
                    .collect()
            };
            assert_eq!(plain(&again), plain(&list), "{written}");
        }
        let long = write(&parse_addresses(&"somebody@example.test;".repeat(50), 100));
        assert!(
            long.split("\r\n").all(|line| line.len() <= 78)
                && parse_addresses(&long.replace("\r\n", ""), 100).len() == 50
        );
    }
}
