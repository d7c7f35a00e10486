//! A strict parser for the address lists in originator fields. It rejects any input that could be
//! interpreted in two ways.

use super::token::{Token, Tokens};

/// Maximum number of addresses in one field.
const MAX_ADDRESSES: usize = 100;
/// Maximum number of comments nested in one comment. Some parsers track only a limited depth.
const MAX_COMMENTS: usize = 8;

/// Returns the addresses of a mailbox-list (RFC 5322 §3.4) as they are written. Returns `None` for
/// groups, unbalanced quotes, text that is neither a name nor an address, and encoded words with
/// characters that other parsers treat as delimiters.
pub fn mailbox_list(value: &str) -> Option<Vec<String>> {
    parse_list(value, false, MAX_ADDRESSES)
}

/// Like [`mailbox_list`], but parses an address-list, which may contain groups.
pub fn address_list(value: &str) -> Option<Vec<String>> {
    parse_list(value, true, usize::MAX)
}

/// The delimiter that ends a list element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Terminator {
    Value,
    Comma,
    Colon,
    Semicolon,
}

/// The content of a list element.
#[derive(Debug, PartialEq, Eq)]
enum Element {
    Empty,
    Phrase,
    Address(String),
}

fn parse_list(value: &str, groups: bool, limit: usize) -> Option<Vec<String>> {
    let mut tokens = Tokens::new(value);
    let mut addresses = Vec::new();
    // `after` is the terminator of the previous element.
    let (mut in_group, mut after) = (false, Terminator::Comma);
    loop {
        let (element, end) = parse_element(&mut tokens)?;
        match (element, end) {
            (Element::Phrase, Terminator::Colon)
                if groups && !in_group && after == Terminator::Comma =>
            {
                in_group = true
            }
            (Element::Address(address), _)
                if after != Terminator::Semicolon && end != Terminator::Colon =>
            {
                addresses.push(address)
            }
            // An empty element is valid only in an empty group and after a group.
            (Element::Empty, Terminator::Semicolon) if after == Terminator::Colon => {}
            (Element::Empty, Terminator::Comma | Terminator::Value)
                if after == Terminator::Semicolon => {}
            _ => return None,
        }
        match end {
            Terminator::Value if !in_group => return Some(addresses),
            Terminator::Semicolon if in_group => in_group = false,
            Terminator::Comma if addresses.len() < limit => {}
            Terminator::Colon if in_group && after == Terminator::Comma => {}
            _ => return None,
        }
        after = end;
    }
}

/// Parses an `addr-spec`, a `[phrase] <addr-spec>` or the name of a group.
fn parse_element(tokens: &mut Tokens<'_>) -> Option<(Element, Terminator)> {
    let (mut plain, mut angle) = (String::new(), None);
    let (mut words, mut gap, mut after_quotes) = (0, true, false);
    let end = loop {
        let Some(token) = tokens.next() else { break Terminator::Value };
        match token {
            Token::Special(',') => break Terminator::Comma,
            Token::Special(';') => break Terminator::Semicolon,
            Token::Special(':') => break Terminator::Colon,
            Token::Comment(text) if text.matches('(').count() > MAX_COMMENTS => return None,
            Token::Space | Token::Comment(_) => {
                gap = true;
                continue;
            }
            _ if angle.is_some() => return None,
            Token::Special('<') => angle = Some(parse_angle_addr(tokens)?),
            // A quoted string is a separate word, unless it is the local part.
            Token::Quoted(text) if gap && has_no_controls(text) => plain.push_str(text),
            Token::Word(text) if is_word(text) => plain.push_str(text),
            Token::Special('@') => plain.push('@'),
            _ => return None,
        }
        let is_word = matches!(token, Token::Word(_));
        words += usize::from(gap || (after_quotes && is_word));
        (gap, after_quotes) = (false, matches!(token, Token::Quoted(_)));
    };
    let element = match angle {
        // The address in angle brackets is accepted even if the display name contains another
        // address. That is typical of phishing, but it is also legal and common.
        Some(address) => Element::Address(address),
        None if words == 0 => Element::Empty,
        None if end == Terminator::Colon => Element::Phrase,
        None if words == 1 => Element::Address(plain),
        None => return None,
    };
    Some((element, end))
}

fn parse_angle_addr(tokens: &mut Tokens<'_>) -> Option<String> {
    let mut address = String::new();
    loop {
        match tokens.next()? {
            Token::Special('>') => return Some(address.trim().to_owned()),
            Token::Special(mark @ ('@' | ':' | ',')) => address.push(mark),
            Token::Quoted(text) | Token::Word(text) => address.push_str(text),
            Token::Space => address.push(' '),
            _ => return None,
        }
    }
}

fn has_no_controls(text: &str) -> bool {
    !text.contains(|c: char| c.is_control() && c != '\t')
}

/// Returns whether the word is free of characters that another parser could treat as delimiters
/// inside an encoded word or an address literal.
fn is_word(text: &str) -> bool {
    !text.contains(|c: char| c.is_control() || "\\\"(),:;<>@ ".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_address_lists_are_rejected() {
        for (value, expected) in [
            ("a@x.test", Some(&["a@x.test"][..])),
            ("Anna <a@x.test>", Some(&["a@x.test"])),
            ("\"Example, Anna\" <a@x.test>, b@y.test", Some(&["a@x.test", "b@y.test"])),
            ("John Q. Public <a@x.test>", Some(&["a@x.test"])),
            ("(boss) a@x.test (really)", Some(&["a@x.test"])),
            ("=?utf-8?q?J=C3=BCrgen?= <a@x.test>", Some(&["a@x.test"])),
            ("Jürgen <a@x.test>", Some(&["a@x.test"])),
            ("\"b@y.test\" <a@x.test>", Some(&["a@x.test"])),
            ("\"a b\"@x.test", Some(&["\"a b\"@x.test"])),
            ("<A@X.TEST>", Some(&["A@X.TEST"])),
            ("=?utf-8?Q?Berg,_Anna?= <a@x.test>", None),
            ("a@x.test b@y.test", None),
            ("<a@x.test> <b@y.test>", None),
            ("<a@x.test> b@y.test", None),
            ("<a@x.test", None),
            ("<a@x.test<b@y.test>>", None),
            ("friends: a@x.test;", None),
            ("\"Anna <a@x.test>", None),
            ("Anna \"B\"x a@x.test", None),
            ("(a@x.test", None),
            ("a\u{0}@x.test", None),
            ("[,b@y.test,] <a@x.test>", None),
            ("b@y.test [IPv6:::1] <a@x.test>", None),
            ("<a@[IPv6:::1]>", Some(&["a@[IPv6:::1]"])),
            ("((((((((9))))))))) <a@x.test>", None),
        ] {
            let read = mailbox_list(value);
            let read: Option<Vec<&str>> =
                read.as_ref().map(|r| r.iter().map(String::as_str).collect());
            assert_eq!(read.as_deref(), expected, "{value:?}");
        }
        for (value, count) in [
            ("friends: a@x.test, B <b@x.test>;, c@x.test", Some(3)),
            ("undisclosed-recipients:;", Some(0)),
            ("a@x.test", Some(1)),
            ("friends: a@x.test", None),
            ("a: b: a@x.test;;", None),
            ("a@x.test; b@x.test", None),
            ("a@x.test,", None),
            ("", None),
        ] {
            assert_eq!(address_list(value).map(|list| list.len()), count, "{value:?}");
        }
        assert!(mailbox_list(&"a@x.test,".repeat(1000)).is_none());
        assert!(mailbox_list(&"(".repeat(100_000)).is_none());
        let unclosed = format!("{}x{}", "(".repeat(33), ")".repeat(32));
        assert!(mailbox_list(&format!("{unclosed} \"n) b@y.test (\" <a@x.test>")).is_none());
    }
}
