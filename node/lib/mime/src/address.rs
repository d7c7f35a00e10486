//! Parses address lists (RFC 5322 §3.4).

mod phrase;
mod strict;
pub(crate) mod token;
mod write;

use serde::{Deserialize, Serialize};

pub use phrase::encode;
pub(crate) use phrase::format_phrase;
pub use strict::{address_list, mailbox_list};
pub use write::write;

use token::{Token, Tokens, unquote};

/// Maximum number of comma-separated phrases without an address that are joined to the following
/// display name, as in `Berg, Anna <anna@example.net>`.
const MAX_BARE_PHRASES: usize = 2;

/// An address, or the start or end of a group (RFC 9051 §7.5.2: host is NIL).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailAddress {
    /// The display name.
    pub name: Option<String>,
    /// The local part. It is the group name at the start of a group, and `None` at the end of a
    /// group.
    pub mailbox: Option<String>,
    /// The domain. It is `None` at the start and end of a group.
    pub host: Option<String>,
}

/// Parses up to `limit` addresses from an unfolded field value. Encoded words are not decoded,
/// because IMAP's ENVELOPE returns them unchanged. Parsing never fails: text that is not an address
/// becomes an address without a domain. `crate::TOLERANCES` lists the accepted deviations from the
/// RFC.
pub fn parse_addresses(value: &str, limit: usize) -> Vec<MailAddress> {
    let mut parser = AddressParser::default();
    let mut tokens = Tokens::new(value);
    while parser.found.len() < limit {
        let Some(token) = tokens.next() else { break };
        match token {
            Token::Space => parser.gap = true,
            Token::Comment(_) => parser.comment(token),
            Token::Unclosed(text) if text.starts_with('(') => parser.comment(token),
            Token::Quoted(_) | Token::Unclosed(_) | Token::Word(_) => parser.word(&unquote(token)),
            Token::Special('<') => parser.angle(&mut tokens),
            Token::Special('@') => parser.at(),
            Token::Special(',') => parser.finish(true),
            Token::Special(';') => parser.semicolon(),
            Token::Special(':') if parser.phrase.eq_ignore_ascii_case("mailto") => {
                parser.phrase.clear()
            }
            Token::Special(':') if parser.at.is_none() => parser.open_group(),
            Token::Special('>') => {}
            Token::Special(other) => parser.word(other.encode_utf8(&mut [0; 4])),
        }
    }
    parser.finish(false);
    parser.close_at_end();
    parser.found.truncate(limit);
    parser.found
}

#[derive(Default)]
struct AddressParser {
    found: Vec<MailAddress>,
    /// The words of the current address, excluding comments and text in angle brackets.
    phrase: String,
    /// The offset of the last word in `phrase`.
    word: usize,
    /// Whitespace precedes the next token.
    gap: bool,
    comment: String,
    at: Option<AtSign>,
    /// The display name, local part and domain of an address in angle brackets.
    angle: Option<(String, String, String)>,
    /// The number of trailing entries of `found` that are phrases without an address.
    bare_phrases: usize,
    group: Option<Group>,
}

/// An `@` outside angle brackets. The fields are offsets into the phrase.
#[derive(Clone, Copy)]
struct AtSign {
    local: usize,
    at: usize,
    /// The end of the domain, once other text follows it.
    end: Option<usize>,
}

struct Group {
    start: usize,
    /// Whether the address of the group's first member is in angle brackets, which suggests that
    /// the group name is really part of a display name.
    named: bool,
}

impl AddressParser {
    fn word(&mut self, text: &str) {
        let gap = std::mem::take(&mut self.gap) && !self.phrase.is_empty();
        let domain_next = self.at.is_some_and(|at| at.at + 1 == self.phrase.len());
        if gap && !domain_next {
            if let Some(at) = &mut self.at {
                at.end.get_or_insert(self.phrase.len());
            }
            self.phrase.push(' ');
            self.word = self.phrase.len();
        }
        self.phrase.push_str(text);
    }

    fn comment(&mut self, token: Token<'_>) {
        self.comment = unquote(token);
        self.gap = true;
    }

    fn at(&mut self) {
        if self.angle.is_some() {
            // A separator is missing, as in `<ann@x> ben@x`.
            let phrase = std::mem::take(&mut self.phrase);
            self.finish(false);
            self.phrase = phrase;
        } else if let Some(AtSign { end: Some(end), .. }) = self.at {
            // A separator is missing, as in `ann@x ben@x`.
            let next = self.phrase.split_off(end);
            let word = self.word.saturating_sub(end + 1);
            self.finish(false);
            self.phrase = next.trim_start().to_owned();
            self.word = word;
        }
        if self.at.is_none() {
            self.at = Some(AtSign { local: self.word, at: self.phrase.len(), end: None });
        }
        self.gap = false;
        self.phrase.push('@');
    }

    /// Parses the address between `<` and `>`, dropping any source route or `mailto:` prefix.
    fn angle(&mut self, tokens: &mut Tokens<'_>) {
        if self.angle.is_some() {
            // A separator is missing, as in `<ann@x> <ben@x>`.
            let phrase = std::mem::take(&mut self.phrase);
            self.finish(false);
            self.phrase = phrase;
        }
        let (mut local, mut text) = (None, String::new());
        loop {
            let before = tokens.clone();
            match tokens.next() {
                None | Some(Token::Special('>')) => break,
                // A comma or semicolon means that the closing `>` is missing, so the address ends
                // here. The exception is a source route, which contains commas and begins with `@`.
                Some(Token::Special(',' | ';'))
                    if local.as_ref().is_none_or(|l: &String| !l.is_empty()) =>
                {
                    *tokens = before;
                    break;
                }
                Some(Token::Special('<')) if local.is_none() && text.is_empty() => {}
                Some(Token::Special('<')) => {
                    *tokens = before;
                    break;
                }
                Some(Token::Space) => {}
                Some(token @ Token::Comment(_)) => self.comment = unquote(token),
                // The colon ends a source route or `mailto`.
                Some(Token::Special(':')) => (local, text) = (None, String::new()),
                Some(Token::Special('@')) if local.is_none() => {
                    local = Some(std::mem::take(&mut text))
                }
                Some(Token::Special(other)) => text.push(other),
                Some(token) => text.push_str(&unquote(token)),
            }
        }
        let (local, host) = match local {
            Some(local) => (local, text),
            None => split_address(text),
        };
        self.angle = Some((std::mem::take(&mut self.phrase), local, host));
        (self.at, self.word, self.gap) = (None, 0, false);
    }

    /// Completes the current address. `comma` is true if a comma ended it.
    fn finish(&mut self, comma: bool) {
        let phrase = std::mem::take(&mut self.phrase);
        let comment = std::mem::take(&mut self.comment);
        let at = self.at.take();
        (self.word, self.gap) = (0, false);
        let bare_phrases = std::mem::take(&mut self.bare_phrases);
        let or = |text: String, other: String| if text.is_empty() { other } else { text };
        let (name, mailbox, host) = match (self.angle.take(), at) {
            (Some((name, local, host)), _) => {
                if let Some(group) = &mut self.group {
                    group.named |= group.start + 1 + bare_phrases == self.found.len();
                }
                let name = self.join_bare_phrases(bare_phrases, name);
                (or(name, or(phrase, comment)), local, host)
            }
            (None, Some(AtSign { local, at, end })) => {
                let end = end.unwrap_or(phrase.len());
                let part = |from: usize, to: usize| phrase.get(from..to).unwrap_or_default().trim();
                let name = or(part(0, local).to_owned(), part(end, phrase.len()).to_owned());
                let (local, host) = (part(local, at), part(at + 1, end));
                // The address may be enclosed in single quotes, which have no meaning in a header.
                let inner = local.strip_prefix('\'').zip(host.strip_suffix('\''));
                let (local, host) = inner.unwrap_or((local, host));
                (or(name, comment), local.to_owned(), host.to_owned())
            }
            (None, None) if phrase.is_empty() => {
                self.bare_phrases = bare_phrases;
                return;
            }
            (None, None) => {
                let (local, host) = split_address(phrase);
                if comma && host.is_empty() {
                    self.bare_phrases = bare_phrases + 1;
                }
                (comment, local, host)
            }
        };
        let name = Some(name).filter(|name| !name.is_empty());
        self.found.push(MailAddress { name, mailbox: Some(mailbox), host: Some(host) });
    }

    /// Returns the display name, prefixed with the preceding phrases that unquoted commas separated
    /// from it.
    fn join_bare_phrases(&mut self, bare_phrases: usize, name: String) -> String {
        if bare_phrases == 0 || bare_phrases > MAX_BARE_PHRASES {
            return name;
        }
        let words = self.found.split_off(self.found.len().saturating_sub(bare_phrases));
        let words = words.into_iter().filter_map(|word| word.mailbox);
        words.chain([name]).filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
    }

    fn semicolon(&mut self) {
        self.finish(false);
        self.bare_phrases = 0;
        if self.group.take().is_some() {
            self.found.push(MailAddress::default());
        }
    }

    fn open_group(&mut self) {
        if self.group.is_some() {
            self.semicolon();
        }
        let name = std::mem::take(&mut self.phrase);
        self.comment.clear();
        (self.word, self.gap, self.bare_phrases) = (0, false, 0);
        self.group = Some(Group { start: self.found.len(), named: false });
        self.found.push(MailAddress { name: None, mailbox: Some(name), host: None });
    }

    /// Closes an unterminated group (`undisclosed-recipients:`), unless it is really a display name
    /// with a colon (`Scan: 2nd floor <scan@example.net>`).
    fn close_at_end(&mut self) {
        let Some(group) = self.group.take() else { return };
        if !group.named {
            self.found.push(MailAddress::default());
            return;
        }
        let start = self.found.remove(group.start).mailbox.unwrap_or_default();
        if let Some(first) = self.found.get_mut(group.start) {
            let name = first.name.take().unwrap_or_default();
            first.name = Some(format!("{start}: {name}").trim_end().to_owned());
        }
    }
}

/// Splits an address that was quoted as a whole into local part and domain. Any other text is
/// treated as a local part.
fn split_address(text: String) -> (String, String) {
    let bare = text.trim_matches('\'');
    match bare.split_once('@') {
        Some((local, host)) if !bare.contains(' ') && !local.is_empty() && !host.is_empty() => {
            (local.to_owned(), host.to_owned())
        }
        _ => (text, String::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(value: &str) -> Vec<String> {
        let part = |part: &Option<String>| part.clone().unwrap_or("-".into());
        parse_addresses(value, 100)
            .iter()
            .map(|one| format!("{}|{}|{}", part(&one.name), part(&one.mailbox), part(&one.host)))
            .collect()
    }

    #[test]
    fn address_lists() {
        for (value, expected) in [
            ("ada@x.example", vec!["-|ada|x.example"]),
            ("Ada <ada@x.example>, bob@y", vec!["Ada|ada|x.example", "-|bob|y"]),
            ("\"Love, Ada\" <ada@x>", vec!["Love, Ada|ada|x"]),
            ("=?utf-8?q?J=C3=BCrgen?= <j@x>", vec!["=?utf-8?q?J=C3=BCrgen?=|j|x"]),
            ("ada@x (Ada \\(home\\))", vec!["Ada (home)|ada|x"]),
            ("<@a,@b:ada@x>", vec!["-|ada|x"]),
            ("\"a b\"@x", vec!["-|a b|x"]),
            ("ada @ x", vec!["-|ada|x"]),
            ("a@[IPv6:2001:db8::1], b@y", vec!["-|a|[IPv6:2001:db8::1]", "-|b|y"]),
            (
                "friends: a@x, B <b@x>;, c@y",
                vec!["-|friends|-", "-|a|x", "B|b|x", "-|-|-", "-|c|y"],
            ),
            ("friends: Ada <ada@x>;", vec!["-|friends|-", "Ada|ada|x", "-|-|-"]),
            ("undisclosed-recipients:;", vec!["-|undisclosed-recipients|-", "-|-|-"]),
            ("nobody", vec!["-|nobody|"]),
            ("<>", vec!["-||"]),
            (", ,", vec![]),
            ("", vec![]),
            ("\"never closed <a@b>", vec!["-|never closed <a@b>|"]),
            ("a@b@c", vec!["-|a|b@c"]),
        ] {
            assert_eq!(render(value), expected, "{value}");
        }
    }

    #[test]
    fn malformed_address_lists_are_recovered() {
        for (value, expected) in [
            ("ann@x; ben@x", vec!["-|ann|x", "-|ben|x"]),
            ("ann@x;", vec!["-|ann|x"]),
            ("Ann <ann@x>; Ben <ben@x>;", vec!["Ann|ann|x", "Ben|ben|x"]),
            ("ann@x ben@x", vec!["-|ann|x", "-|ben|x"]),
            ("ann@x Ben Sato ben@x", vec!["-|ann|x", "Ben Sato|ben|x"]),
            ("<ann@x> <ben@x>", vec!["-|ann|x", "-|ben|x"]),
            ("Ann <ann@x> Ben <ben@x>", vec!["Ann|ann|x", "Ben|ben|x"]),
            ("<ann@x> ben@x", vec!["-|ann|x", "-|ben|x"]),
            (
                "Berg, Anna <anna@x>, Sato, Ken <ken@x>",
                vec!["Berg, Anna|anna|x", "Sato, Ken|ken|x"],
            ),
            ("=?utf-8?Q?Berg,_Anna?= <anna@x>", vec!["=?utf-8?Q?Berg,_Anna?=|anna|x"]),
            ("=?utf-8?Q?Berg, Anna?= <anna@x>", vec!["=?utf-8?Q?Berg, Anna?=|anna|x"]),
            ("Scan: 2nd floor <scan@x>", vec!["Scan: 2nd floor|scan|x"]),
            ("undisclosed-recipients:", vec!["-|undisclosed-recipients|-", "-|-|-"]),
            ("Anna anna@x", vec!["Anna|anna|x"]),
            ("anna@x <anna@x>", vec!["anna@x|anna|x"]),
            ("<mailto:anna@x>", vec!["-|anna|x"]),
            ("mailto:anna@x", vec!["-|anna|x"]),
            ("'anna@x'", vec!["-|anna|x"]),
            ("\"anna@x\"", vec!["-|anna|x"]),
            ("Anna <anna@x", vec!["Anna|anna|x"]),
            ("Anna <anna@x, Ben <ben@x>", vec!["Anna|anna|x", "Ben|ben|x"]),
            ("<<anna@x>>, ben@x", vec!["-|anna|x", "-|ben|x"]),
        ] {
            assert_eq!(render(value), expected, "{value}");
        }
    }

    #[test]
    fn half_a_million_addresses_stop_at_the_limit() {
        let value = "a@b,".repeat(500_000);
        assert_eq!(parse_addresses(&value, 5000).len(), 5000);
        let groups = "g:a@b;".repeat(10_000);
        assert_eq!(parse_addresses(&groups, 5000).len(), 5000);
        for hostile in [
            "(", "=?a?q?", "=?a?q?x ", "a ", "<", "a@b c ", "\"", "[", "=?a?q?x?", "<a@", "'", "@",
            "a, ",
        ] {
            let value = hostile.repeat((1 << 20) / hostile.len()) + "?=";
            let started = cpu_time::ThreadTime::now();
            assert!(parse_addresses(&value, 5000).len() <= 5000);
            assert!(started.elapsed().as_secs() < 5, "{hostile}: {:?}", started.elapsed());
        }
    }
}
